//! Anti-entropy between full Merkle trees. The random mix runs each mechanism of convergence alone.

use crate::seeds::seeds;

#[test]
fn anti_entropy_on_full_merkle_trees_delivers_each_change_and_loses_nothing() {
    for seed in seeds() {
        crate::cases::full_trees::simulation(seed).run().assert_clean();
    }
}
