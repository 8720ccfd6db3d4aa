//! Anti-entropy between full Merkle trees. The random mix runs each mechanism of convergence alone.

use crate::seeds::assert_clean;

#[test]
fn anti_entropy_on_full_merkle_trees_delivers_each_change_and_loses_nothing() {
    assert_clean(crate::cases::full_trees::simulation);
}

#[test]
fn anti_entropy_delivers_changes_that_fill_several_replies() {
    assert_clean(crate::cases::full_trees::with_large_values);
}
