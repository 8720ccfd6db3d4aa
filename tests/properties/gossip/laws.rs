//! The laws of the member list: merges commute, associate, and change nothing when they are repeated.

use cartwheel::gossip::membership::{
    Life, Member, MemberList, MemberState, MemberVersions, Profile, ProfileVersion, PublishedProfile, StateCommand,
};
use cartwheel::limits::MEMBERS_MAX;
use cartwheel::node::{IncarnationId, NodeId};
use proptest::prelude::*;

fn lists() -> impl Strategy<Value = Vec<Member>> {
    prop::collection::vec(members(), 0..12)
}

fn members() -> impl Strategy<Value = Member> {
    let command = (0..3_u64, states());
    let command = command.prop_map(|(number, state)| StateCommand::new(number, state));
    let parts = (1..5_u64, command, prop::option::of(profiles()));
    parts.prop_map(|(node, command, published)| Member { node: NodeId(node), command, published })
}

fn states() -> impl Strategy<Value = MemberState> {
    prop::sample::select(vec![MemberState::Joining, MemberState::Active, MemberState::Leaving, MemberState::Removed])
}

/// Profiles of one version may differ: then the laws hold all the same.
fn profiles() -> impl Strategy<Value = PublishedProfile> {
    let numbers = (1..3_u64, 1..3_u64, 0..2_u32, 1..3_u32);
    numbers.prop_map(|(generation, incarnation, change, capacity)| {
        let incarnation = IncarnationId(incarnation);
        let life = Life { generation, incarnation };
        let profile = Profile { capacity, ..Profile::default() };
        let version = ProfileVersion { life, change };
        PublishedProfile { version, profile }
    })
}

fn merged<'a>(lists: impl IntoIterator<Item = &'a Vec<Member>>) -> MemberList {
    let mut merged = MemberList::default();
    for member in lists.into_iter().flatten() {
        merged.merge(member.clone());
    }
    merged
}

fn versions(list: &MemberList) -> Vec<MemberVersions> {
    let versions = list.iter().map(|member| MemberVersions {
        node: member.node,
        command: member.command.clone(),
        profile: member.published.as_ref().map(|own| own.version),
        beat: None,
    });
    versions.collect()
}

proptest! {
    #[test]
    fn member_list_merges_are_commutative_associative_and_idempotent(
        one in lists(),
        two in lists(),
        three in lists(),
    ) {
        let all = merged([&one, &two, &three]);
        prop_assert_eq!(&merged([&three, &two, &one]), &all);
        prop_assert_eq!(&merged([&two, &one, &three, &one, &two]), &all);
        let last = merged([&two, &three]);
        let last: Vec<Member> = last.iter().cloned().collect();
        prop_assert_eq!(&merged([&one, &last]), &all);
    }

    #[test]
    fn a_merge_reports_whether_it_changed_the_member_list(one in lists(), two in lists()) {
        let mut list = merged([&one]);
        for member in two {
            let before = list.clone();
            let news = list.merge(member);
            prop_assert_eq!(news, list != before);
        }
    }

    /// However small a message is, every entry gets its turn.
    #[test]
    fn messages_of_any_size_bring_a_peer_up_to_date(
        one in lists(),
        two in lists(),
        budget in 0..500_usize,
        random in any::<u64>(),
    ) {
        let (mut list, newer) = (merged([&one]), merged([&one, &two]));
        loop {
            let part = newer.newer_than(&versions(&list), budget, random);
            let len: usize = part.iter().map(Member::encoded_len).sum();
            prop_assert!(len <= budget || part.len() == 1);
            if part.is_empty() {
                break;
            }
            for member in part {
                prop_assert!(list.merge(member), "no entry is sent in vain");
            }
        }
        prop_assert_eq!(versions(&list), versions(&newer));
    }
}

#[test]
fn a_full_list_keeps_the_same_members_in_any_order() {
    let members = 1..=MEMBERS_MAX as u64 + 3;
    let members: Vec<Member> = members.map(|node| Member::new(NodeId(node), MemberState::Active)).collect();
    let reversed: Vec<Member> = members.iter().rev().cloned().collect();
    let list = merged([&members]);
    assert_eq!(list, merged([&reversed]));
    assert_eq!(list.iter().count(), MEMBERS_MAX);
}
