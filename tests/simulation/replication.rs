//! Changes of a keyspace's replication.

use crate::cases::replication;
use crate::seeds::assert_clean;

#[test]
fn a_cluster_grows_to_a_second_data_centre_and_retires_the_first_with_its_cursors_intact() {
    assert_clean(replication::data_centre_is_added_and_retired);
}

#[test]
fn a_forced_commit_drops_a_lost_data_centre_from_the_replication() {
    assert_clean(replication::data_centre_is_lost);
}

#[test]
fn the_owners_that_stay_when_n_falls_have_every_acknowledged_write() {
    assert_clean(replication::shrink_beside_stale_owners);
}

#[test]
fn a_write_needs_a_majority_of_the_new_owners_while_n_rises() {
    assert_clean(replication::growth_needs_the_larger_quorum);
}

#[test]
fn a_staged_replication_does_not_block_the_force_removal_of_a_lost_member() {
    assert_clean(replication::member_is_lost_while_a_growth_is_staged);
}
