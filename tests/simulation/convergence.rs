//! The owners of every key have the same record in the end, by each mechanism alone.

use cartwheel_simulation::campaign::{
    ANTI_ENTROPY_ALONE, HINTS_ALONE, Kind, READ_REPAIR_ALONE, SEEDS_FOR_SOMETIMES, campaign,
};

use crate::seeds::seeds;

#[test]
fn hints_alone_bring_owners_all_that_they_have_missed() {
    hold(HINTS_ALONE);
}

#[test]
fn one_read_of_each_key_brings_owners_all_that_they_have_missed() {
    hold(READ_REPAIR_ALONE);
}

#[test]
fn anti_entropy_alone_brings_owners_all_that_they_have_missed_without_any_read() {
    hold(ANTI_ENTROPY_ALONE);
}

#[test]
fn comparisons_of_full_trees_bring_each_change_and_take_nothing_else() {
    for seed in seeds() {
        crate::cases::full_trees::simulation(seed)
            .run()
            .assert_clean();
    }
}

fn hold(kind: Kind) {
    for (kind, totals) in campaign(&[kind], 1..SEEDS_FOR_SOMETIMES + 1, 1, || {}) {
        let red: Vec<_> = totals.red.values().cloned().collect();
        assert!(red.is_empty(), "{}", red.join("\n"));
        assert_eq!(totals.never_happened(kind), [""; 0], "{}", kind.name);
    }
}
