//! Quorums by zone.

use cartwheel_simulation::Simulation;

use crate::cases::{distant_zones, zones};
use crate::seeds::assert_clean;

/// How many writes were acknowledged in eight clean runs while the zones were together, and while they were apart.
fn acknowledged(case: fn(u64) -> Simulation) -> [u64; 2] {
    let mut acknowledged = [0; 2];
    for seed in 1..=8 {
        let report = case(seed).run();
        report.assert_clean();
        for (when, count) in ["together", "apart"].iter().zip(&mut acknowledged) {
            let what = format!("a write while the zones were {when}");
            *count += report.history.happened.get(&*what).unwrap_or(&0);
        }
    }
    acknowledged
}

#[test]
fn an_each_quorum_write_needs_every_zone_and_is_read_in_every_zone() {
    let [together, apart] = acknowledged(zones::each_quorum_under_partition);
    assert!(together > 500, "{together} writes");
    assert_eq!(apart, 0, "one zone can't have it");
}

#[test]
fn a_local_quorum_keeps_accepting_writes_while_the_zones_are_partitioned() {
    let [together, apart] = acknowledged(zones::local_quorum_under_partition);
    assert!(together > 500, "{together} writes");
    assert!(apart > 100, "{apart} writes");
}

#[test]
fn a_listing_takes_two_round_trips_between_zones_and_none_with_a_local_quorum() {
    assert_clean(distant_zones::listings);
}

#[test]
fn no_owner_of_a_remote_zone_proposes_while_the_near_ones_are_up() {
    assert_clean(distant_zones::one_remote_zone);
}

#[test]
fn values_are_compressed_between_zones_and_arrive_unchanged() {
    assert_clean(distant_zones::large_values);
}

#[test]
fn the_first_write_of_a_slice_finds_its_round_prepared() {
    assert_clean(distant_zones::first_writes);
}

#[test]
fn a_record_goes_to_a_remote_zone_once_unless_its_relay_fails() {
    assert_clean(distant_zones::relays);
}

#[test]
fn an_owner_with_hints_in_a_remote_zone_catches_up_from_its_own_zone() {
    assert_clean(distant_zones::hints_from_the_own_zone);
}

#[test]
fn anti_entropy_takes_missed_writes_from_the_own_zone() {
    assert_clean(distant_zones::repair_from_the_own_zone);
}
