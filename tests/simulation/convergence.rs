//! Anti-entropy between full Merkle trees. The random mix runs each mechanism of convergence alone.

use crate::seeds::seeds;

#[test]
fn comparisons_of_full_trees_bring_each_change_and_take_nothing_else() {
    for seed in seeds() {
        crate::cases::full_trees::simulation(seed).run().assert_clean();
    }
}
