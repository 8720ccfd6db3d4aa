use std::sync::Arc;

use super::*;
use crate::bucket::Bucket;
use crate::message::client::StagedChange::{Capacity, Clear, RemoveWithData, Replace, Zone};
use crate::ring::layout::{Epoch, Layout, LayoutState, Phase};

const NEW: NodeId = NodeId(6);

/// Five members, and a node that waits.
fn list() -> MemberList {
    let mut list = MemberList::default();
    for node in 1..=5 {
        list.merge(Member::new(NodeId(node), MemberState::Active));
    }
    list.merge(Member::new(NEW, MemberState::Joining));
    list
}

/// The members have their fair shares.
fn ring() -> Ring {
    let member =
        |node| crate::ring::layout::LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let mut first = list();
    first.merge(staged_state(&first, NodeId(5), MemberState::Leaving));
    let layout = Layout::first((1..=5).map(member).collect(), 6);
    let ring = Ring::new(Arc::new(layout), [Bucket::default_bucket(3)]);
    let ring = followed(&ring, ring.plan(&first).unwrap());
    followed(&ring, ring.plan(&with_new_address(list())).unwrap())
}

/// Node 5 has left, and needs an address to join.
fn with_new_address(mut list: MemberList) -> MemberList {
    let members: Vec<Member> = list.iter().cloned().collect();
    for mut member in members {
        member.published = Some(published());
        list.merge(member);
    }
    list
}

fn published() -> crate::gossip::membership::PublishedProfile {
    use crate::gossip::membership::{Life, Profile, ProfileVersion, PublishedProfile};
    let life = Life::first(crate::node::IncarnationId(1));
    PublishedProfile {
        version: ProfileVersion { life, change: 0 },
        profile: Profile { capacity: 1, ..Profile::default() },
    }
}

fn followed(ring: &Ring, epoch: Epoch) -> Ring {
    ring.with_layout(Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None }))
}

fn staged_state(list: &MemberList, node: NodeId, state: MemberState) -> Member {
    list.get(node).unwrap().next_state(state)
}

fn after(ring: &Ring, list: &MemberList, change: &StagedChange) -> MemberList {
    let mut list = list.clone();
    for member in ring.stage(&list, change, &[]).unwrap() {
        list.merge(member);
    }
    list
}

fn share(epoch: &Epoch, node: u64) -> usize {
    epoch.owners.iter().flatten().filter(|owner| **owner == NodeId(node)).count()
}

#[test]
fn a_replacement_node_gets_exactly_the_partitions_of_the_old_member() {
    let (ring, list) = (ring(), with_new_address(list()));
    let old = NodeId(2);
    for is_lost in [false, true] {
        let new = NEW;
        let next = after(&ring, &list, &Replace { old, new, is_lost });
        let next = ring.plan(&next).unwrap();
        let renamed = |node: &NodeId| if *node == old { new } else { *node };
        let before = ring.layout.state().epoch.owners.iter();
        let expected: Vec<Vec<NodeId>> = before.map(|owners| owners.iter().map(renamed).collect()).collect();
        assert_eq!(next.owners, expected);
    }
}

#[test]
fn a_staged_replacement_survives_a_capacity_change_but_not_a_decommission() {
    let (ring, list) = (ring(), with_new_address(list()));
    let (old, node, is_lost) = (NodeId(2), NEW, false);
    let list = after(&ring, &list, &Replace { old, new: node, is_lost });
    let list = after(&ring, &list, &Capacity { node, capacity: 2 });
    let replaces = |state| staged_state(&list, node, state).command.settings.replaces;
    assert_eq!(replaces(MemberState::Active), Some(old));
    assert_eq!(replaces(MemberState::Leaving), None);
}

#[test]
fn replacing_a_dead_node_with_the_last_replica_requires_accepting_data_loss() {
    let (mut ring, list) = (ring(), with_new_address(list()));
    ring.insert(Bucket { id: crate::key::BucketId(7), name: "carts".to_owned(), ..Bucket::default_bucket(1) });
    let (old, new, is_lost) = (NodeId(2), NEW, true);
    let replace = Replace { old, new, is_lost };
    let refused = ring.stage(&list, &replace, &[]).unwrap_err().to_string();
    assert!(refused.starts_with("node-2 has the last copy"), "{refused}");
    let list = after(&ring, &list, &RemoveWithData { node: old });
    let next = ring.plan(&after(&ring, &list, &replace)).unwrap();
    assert_eq!(share(&next, 6), share(&ring.layout.state().epoch, 2));
}

#[test]
fn a_dead_node_cannot_be_replaced_while_all_other_owners_rebuild() {
    let (ring, list) = (ring(), with_new_address(list()));
    let (old, new, is_lost) = (NodeId(2), NEW, true);
    let replace = Replace { old, new, is_lost };
    assert!(ring.stage(&list, &replace, &[NodeId(1)]).is_ok());
    let refused = ring.stage(&list, &replace, &[1, 3, 4, 5].map(NodeId)).unwrap_err().to_string();
    assert!(refused.contains("are not rebuilt yet"), "{refused}");
}

#[test]
fn only_a_new_node_can_replace_a_member() {
    let (ring, list) = (ring(), list());
    let replace = |old, new| {
        let (old, new, is_lost) = (NodeId(old), NodeId(new), false);
        ring.stage(&list, &Replace { old, new, is_lost }, &[])
    };
    let (old, new) = (NEW, NodeId(1));
    assert_eq!(replace(6, 1), Err(StageError::NothingToReplace { old, new }));
    assert_eq!(replace(1, 2), Err(StageError::AlreadyMember { new: NodeId(2) }));
    let unknown = UnknownMember { node: NodeId(9) };
    assert_eq!(replace(1, 9), Err(unknown.into()));
}

#[test]
fn a_staged_capacity_changes_the_shares() {
    let (ring, list) = (ring(), with_new_address(list()));
    let (node, capacity) = (NodeId(1), 2);
    let next = after(&ring, &list, &Capacity { node, capacity });
    let next = ring.plan(&next).unwrap();
    assert_eq!(share(&next, 1), 64, "two of six shares, once in each partition");
    assert_eq!(share(&next, 2), 32);
    let zero = Capacity { node, capacity: 0 };
    assert_eq!(ring.stage(&list, &zero, &[]), Err(StageError::Capacity(0)));
}

#[test]
fn owners_are_in_different_staged_zones() {
    let (ring, mut list) = (ring(), with_new_address(list()));
    for node in 1..=5 {
        let zone = if node < 4 { "a" } else { "b" }.to_owned();
        let node = NodeId(node);
        list = after(&ring, &list, &Zone { node, zone });
    }
    let next = ring.plan(&list).unwrap();
    let has_both = |owners: &Vec<NodeId>| owners.iter().any(|node| node.0 > 3);
    assert!(next.owners.iter().all(has_both));
}

#[test]
fn clearing_drops_what_was_staged_since_the_last_commit() {
    let (ring, list) = (ring(), with_new_address(list()));
    let (node, capacity) = (NodeId(1), 3);
    let committed = after(&ring, &list, &Capacity { node, capacity });
    let ring = followed(&ring, ring.plan(&committed).unwrap());

    let staged = after(&ring, &committed, &Capacity { node, capacity: 5 });
    let (old, new, is_lost) = (NodeId(2), NEW, false);
    let staged = after(&ring, &staged, &Replace { old, new, is_lost });
    let cleared = after(&ring, &staged, &Clear);
    let commands = |list: &MemberList| -> Vec<_> {
        list.iter().map(|member| member.command.clone()).map(|own| (own.state, own.settings)).collect()
    };
    assert_eq!(commands(&cleared), commands(&committed));
    assert_eq!(ring.stage(&cleared, &Clear, &[]), Ok(Vec::new()));
}

/// Else it would bring back the members of an epoch that is over.
#[test]
fn a_node_with_an_outdated_layout_refuses_clear_and_force_remove() {
    let ring = ring();
    let own = ring.layout().view().epoch;
    let mut news = staged_state(&list(), NodeId(2), MemberState::Active);
    let mut published = published();
    published.profile.progress.view.epoch = own + 1;
    news.published = Some(published);
    let mut list = list();
    list.merge(news);
    let newest = own + 1;
    let outdated = StageError::Outdated { own, newest };
    assert_eq!(ring.stage(&list, &Clear, &[]), Err(outdated.clone()));
    let remove = |list| ring.check_plain_removal(list, NodeId(1), &[]);
    assert_eq!(remove(&list), Err(outdated));
    assert_eq!(remove(&self::list()), Ok(()));
}
