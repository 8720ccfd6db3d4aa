//! Costs that must not grow with the cluster.

use cartwheel_simulation::scale::{Owners, measure};

use crate::cases::large_clusters;
use crate::seeds::assert_clean;

#[test]
fn a_node_that_is_down_blocks_tombstone_gc_only_where_it_is_or_was_in_the_preference_list() {
    assert_clean(large_clusters::gc_beside_a_node_that_is_down);
}

#[test]
fn a_link_that_has_closed_as_idle_is_not_down() {
    assert_clean(large_clusters::requests_over_closed_links);
}

#[test]
fn a_change_of_the_metadata_sends_only_what_has_changed() {
    assert_clean(large_clusters::changes_of_many_buckets);
}

/// With heartbeats, hint pulls and clock queries for all members, a node among 24 sends over 40 messages a second.
#[test]
fn an_idle_node_of_a_large_cluster_sends_little() {
    let costs = measure(24, Owners::Founded, || 0, |_| {}).unwrap();
    assert!(costs.idle_messages < 10.0 && costs.idle_bytes < 2000.0, "{costs:?}");
}
