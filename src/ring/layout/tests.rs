use super::*;

fn member(node: u64) -> LayoutMember {
    LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() }
}

fn layout(members: u64) -> Layout {
    Layout::first((1..=members).map(member).collect(), 8)
}

/// Three members, of which the first gives its place in every partition to a fourth.
fn change(phase: Phase) -> Layout {
    let (node, since) = (NodeId(1), 2);
    change_with(phase, vec![FormerMember { node, since }])
}

/// The same, and the first is lost unless it is listed as one that has left.
fn change_with(phase: Phase, decommissioned: Vec<FormerMember>) -> Layout {
    let former = layout(3).state.epoch;
    let mut epoch = former.clone();
    (epoch.number, epoch.members) = (2, (2..=4).map(member).collect());
    epoch.owners.iter_mut().flatten().filter(|node| **node == NodeId(1)).for_each(|node| *node = NodeId(4));
    epoch.decommissioned = decommissioned;
    let former = Some(former);
    Layout::new(LayoutState { epoch, phase, former })
}

#[test]
fn every_preference_list_names_every_member_once() {
    for list in layout(5).preference_lists() {
        let mut nodes = list.to_vec();
        nodes.sort();
        nodes.dedup();
        assert_eq!(nodes.len(), 5);
    }
}

#[test]
fn fallbacks_in_zones_without_an_owner_come_first() {
    let zone = |node: NodeId| node.0 % 4;
    let mut state = layout(12).state;
    let candidate = |member: &LayoutMember| claim::Candidate {
        node: member.node,
        capacity: 1,
        zone: zone(member.node).to_string(),
    };
    state.epoch.candidates = state.epoch.members.iter().map(candidate).collect();
    let owners = state.epoch.owners.iter_mut();
    owners.for_each(|owners| owners.truncate(2));
    for list in Layout::new(state).preference_lists() {
        for four in list.chunks(4) {
            let zones = BTreeSet::from_iter(four.iter().copied().map(zone));
            assert_eq!(zones.len(), 4, "{list:?}");
        }
    }
}

#[test]
fn shares_differ_by_one_partition_at_most() {
    let layout = layout(5);
    let shares =
        (1..=5).map(|node| layout.preference_lists().iter().filter(|list| list[..3].contains(&NodeId(node))).count());
    let shares: Vec<usize> = shares.collect();
    let least = shares.iter().min().unwrap();
    assert!(shares.iter().max().unwrap() - least <= 3, "{shares:?}");
}

#[test]
fn reads_move_to_the_new_owners_while_writes_go_to_all() {
    let (old, new, both) = ([1, 2, 3], [2, 3, 4], [1, 2, 3, 4]);
    for (phase, readers, owners) in [
        (Phase::Announced, old, &old[..]),
        (Phase::WritingBoth, old, &both[..]),
        (Phase::Copying, old, &both[..]),
        (Phase::ReadingNew, new, &both[..]),
        (Phase::Closing, new, &both[..]),
        (Phase::Stable, new, &new[..]),
    ] {
        let placement = change(phase).placement(PartitionId(0), Keyspace(3));
        let sorted = |nodes: &[NodeId]| {
            let mut nodes: Vec<_> = nodes.iter().map(|node| node.0).collect();
            nodes.sort();
            nodes
        };
        assert_eq!(sorted(placement.readers()), readers, "{phase:?}");
        assert_eq!(sorted(placement.owners()), owners, "{phase:?}");
    }
}

#[test]
fn a_layout_has_the_members_of_both_epochs_during_a_rebalance() {
    let nodes = |layout: Layout| -> Vec<u64> { layout.members().iter().map(|member| member.node.0).collect() };
    assert_eq!(nodes(change(Phase::Copying)), [1, 2, 3, 4]);
    let state = change(Phase::Closing).state.in_phase(Phase::Stable);
    assert_eq!(nodes(Layout::new(state)), [2, 3, 4]);
}

#[test]
fn force_removed_owners_are_left_out_of_reads_and_writes() {
    let placement = |phase| change_with(phase, Vec::new()).placement(PartitionId(0), Keyspace(3));
    for (phase, readers, owners) in [
        (Phase::Announced, &[2, 3][..], &[2, 3, 4][..]),
        (Phase::Copying, &[2, 3], &[2, 3, 4]),
        (Phase::ReadingNew, &[4, 2, 3], &[4, 2, 3]),
    ] {
        let [readers, owners] = [readers, owners].map(|nodes| nodes.iter().copied().map(NodeId).collect::<Vec<_>>());
        let placement = placement(phase);
        assert_eq!(placement.readers(), readers, "{phase:?}");
        assert_eq!(placement.owners(), owners, "{phase:?}");
        assert_eq!(placement.readers_and_lost(), 3, "{phase:?}");
        assert!(!placement.nodes.contains(&NodeId(1)), "{phase:?}");
    }
}

#[test]
fn new_owners_take_over_at_once_if_all_old_owners_are_force_removed() {
    let placement = change_with(Phase::Announced, Vec::new()).placement(PartitionId(0), Keyspace(1));
    assert_eq!(placement.owners(), [NodeId(4)]);
}
