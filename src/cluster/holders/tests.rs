use std::sync::Arc;

use super::*;
use crate::bucket::Bucket;
use crate::cluster::Reports;
use crate::gossip::membership::{Life, Member, MemberState, Profile, ProfileVersion, PublishedProfile};
use crate::node::IncarnationId;
use crate::ring::layout::LayoutProgress;
use crate::ring::layout::{Layout, LayoutMember, LayoutState, Phase};

fn founded(members: u64, version: u16) -> Ring {
    let member = |id| LayoutMember { node: NodeId(id), client: String::new(), bridge: String::new() };
    let epoch = Epoch::founded((1..=members).map(member).collect(), 8, version);
    Ring::new(
        Arc::new(Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None })),
        [Bucket::default_bucket(3)],
    )
}

/// The nodes up to `members` are active, and take turns at the zones.
fn list(members: u64, zones: u64, released_epoch: Option<u64>) -> MemberList {
    let mut list = MemberList::default();
    for node in 1..=members {
        let version = ProfileVersion { life: Life::first(IncarnationId(1)), change: 0 };
        let zone = if zones > 1 { format!("zone-{}", node % zones) } else { String::new() };
        let profile = Profile { capacity: 1, zone, released_epoch, ..Profile::default() };
        let published = Some(PublishedProfile { version, profile });
        list.merge(Member { published, ..Member::new(NodeId(node), MemberState::Active) });
    }
    list
}

fn changed(ring: &Ring, list: &MemberList, phase: Phase) -> Ring {
    ring.with_layout(Layout::new(ring.layout().state().next(ring.plan(list).unwrap()).in_phase(phase)))
}

/// Whether the owners of each slice wait for all nodes that were in its preference list in `before`.
fn awaits_lists_of(before: &Ring, ring: &Ring, list: &MemberList) -> bool {
    ring.layout().members().iter().all(|owner| {
        ring.holders_beside(owner.node, list).into_iter().all(|(slice, holders)| {
            before.placement(slice).nodes.iter().all(|node| *node == owner.node || holders.contains(node))
        })
    })
}

#[test]
fn a_cluster_is_large_from_nine_members_and_version_2_on() {
    let lengths = [(8, 2), (9, 2), (40, 2), (40, 1)]
        .map(|(members, version)| founded(members, version).layout().preference_lists()[5].len());
    assert_eq!(lengths, [8, 8, 8, 40]);
    assert!(!founded(8, 2).layout().is_large() && founded(9, 2).layout().is_large());
}

#[test]
fn the_peers_of_a_node_do_not_grow_with_the_cluster() {
    for members in [32, 256] {
        assert_eq!(founded(members, 2).exchange_peers(NodeId(9), &list(members, 1, None)).len(), 9);
    }
}

#[test]
fn every_zone_has_a_fallback_of_every_slice() {
    for zones in [2, 3, 7] {
        let ring = changed(&founded(30, 2), &list(30, zones, None), Phase::Stable);
        for nodes in ring.layout().preference_lists() {
            assert_eq!(BTreeSet::from_iter(nodes.iter()).len(), 3 + zones.max(5) as usize);
            assert_eq!(BTreeSet::from_iter(nodes[3..].iter().map(|node| node.0 % zones)).len() as u64, zones);
        }
    }
}

#[test]
fn a_former_holder_counts_across_epochs_until_it_has_released_its_slices() {
    let first = founded(20, 2);
    let second = changed(&first, &list(21, 1, None), Phase::Stable);
    let third = changed(&second, &list(22, 1, None), Phase::Stable);
    assert!(awaits_lists_of(&first, &third, &list(22, 1, None)));
    assert!(awaits_lists_of(&second, &third, &list(22, 1, Some(2))));
    assert!(awaits_lists_of(&first, &second, &list(21, 1, Some(3))), "a release of an unknown epoch");
    assert!(!awaits_lists_of(&first, &second, &list(21, 1, Some(2))));
    let pruned = changed(&second, &list(22, 1, Some(2)), Phase::Stable);
    assert!(pruned.layout().state().epoch.former_holders.iter().all(|former| former.since == 3));
}

#[test]
fn a_cancellation_leaves_the_new_fallbacks_as_former_holders() {
    let open = changed(&founded(20, 2), &list(20, 4, None), Phase::Copying);
    let cancelled = open.with_layout(Layout::new(open.layout().state().next(open.cancellation(2).unwrap().unwrap())));
    let committed = open.with_layout(Layout::new(open.layout().state().clone().in_phase(Phase::Stable)));
    assert!(awaits_lists_of(&committed, &cancelled, &list(20, 4, None)));
}

#[test]
fn a_cluster_of_release_1_0_bounds_its_fallbacks_at_the_next_commit() {
    let old = founded(16, 1);
    assert!(!old.layout().is_large() && old.active_version() == crate::message::hello::CLUSTER_VERSIONS.min);
    let bounded = changed(&old, &list(16, 1, None), Phase::Stable);
    assert!(bounded.layout().is_large() && awaits_lists_of(&old, &bounded, &list(16, 1, None)));
}

#[test]
fn a_change_stays_announced_until_each_list_that_gets_a_node_knows_of_it() {
    let ring = changed(&founded(40, 2), &list(41, 1, None), Phase::Announced);
    let progress = LayoutProgress { view: ring.layout().view(), ..LayoutProgress::default() };
    let known_to = |nodes: Vec<NodeId>| Reports {
        progress: nodes.into_iter().map(|node| (node, progress)).collect(),
        ..Reports::default()
    };
    let mut gaining = BTreeSet::new();
    for moved in ring.moves() {
        gaining.extend(moved.gaining());
    }
    assert!(!ring.awaited(&known_to(gaining.iter().copied().collect())).is_empty());
    assert!(ring.awaited(&known_to(gaining.into_iter().chain((1..=40).step_by(8).map(NodeId)).collect())).is_empty());
}

#[test]
fn a_node_outside_the_list_stores_a_record_only_from_a_newer_view() {
    let ring = changed(&founded(20, 2), &list(21, 1, None), Phase::Stable);
    let may_hold = |node, epoch| ring.may_hold(NodeId(node), &[NodeId(1)], View { epoch, phase: Phase::Stable });
    assert_eq!([may_hold(1, 1), may_hold(2, 1), may_hold(2, 3)], [true, false, true]);
}

#[test]
fn a_bucket_fits_into_the_preference_lists() {
    let check = |ring: Ring, n| ring.check_list_length(&Bucket::default_bucket(n)).is_ok();
    assert_eq!([check(founded(20, 2), 8), check(founded(20, 2), 9), check(founded(20, 1), 9)], [true, false, true]);
}
