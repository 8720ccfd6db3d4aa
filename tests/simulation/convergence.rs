//! Anti-entropy between full Merkle trees. The random mix runs each mechanism of convergence alone.

use crate::seeds::assert_clean;

#[test]
fn anti_entropy_on_full_merkle_trees_delivers_each_change_and_loses_nothing() {
    assert_clean(crate::cases::full_trees::simulation);
}
