//! What nodes tell each other of the members.

use cartwheel::gossip::membership::{
    Beat, Life, Member, MemberState, MemberVersions, Profile, ProfileVersion, PublishedProfile, StateCommand,
};
use cartwheel::gossip::messages::membership::{MembersCheck, MembersPull, MembersPulled, MembersPush};
use cartwheel::node::{IncarnationId, NodeId};
use cartwheel::ring::layout::LayoutProgress;
use cartwheel::ring::layout::{Phase, View};

use super::{Example, ONLY_VERSION_1, reply, request};

pub fn examples() -> Vec<Example> {
    let pulled = MembersPulled { newer: members(), digest: vec![versions()] };
    let pull = MembersPull { digest: vec![versions(), unknown()] };
    let push = MembersPush { newer: members() };
    vec![
        request("a member that is heard, and one that never started", pull),
        reply::<MembersPull>("a member in each state", pulled),
        request("a checksum", MembersCheck { node: NodeId(1), checksum: 0x0102_0304_0506_0708 }),
        reply::<MembersCheck>("the same list", true),
        request("of a large cluster", MembersPush { newer: vec![of_a_large_cluster()] }),
        request("a member in each state", push),
        reply::<MembersPush>("done", ()),
    ]
}

fn states() -> Vec<MemberState> {
    vec![MemberState::Joining, MemberState::Active, MemberState::Leaving, MemberState::Removed]
}

fn members() -> Vec<Member> {
    let states = (1..).zip(states());
    let members = states.map(|(node, state)| Member {
        node: NodeId(node),
        command: StateCommand::new(2, state),
        published: (node > 1).then(published),
    });
    members.collect()
}

fn published() -> PublishedProfile {
    let profile = Profile {
        low_disk: None,
        client: "10.0.0.2:7400".to_owned(),
        bridge: "10.0.0.2:7401".to_owned(),
        own_bridge: true,
        zone: "rack-1".to_owned(),
        capacity: 1,
        progress: LayoutProgress {
            view: View { epoch: 2, phase: Phase::Copying },
            copied: 1,
            confirmed: 1,
            drained_epoch: 0,
            lineage: 0,
            metadata: 0,
        },
        versions: ONLY_VERSION_1,
        distances: Default::default(),
        neighbours: Default::default(),
        generation: None,
        released_epoch: None,
    };
    let version = ProfileVersion { life: life(), change: 0 };
    PublishedProfile { version, profile }
}

fn life() -> Life {
    Life { generation: 3, incarnation: IncarnationId(0x0123_4567_89ab_cdef) }
}

fn versions() -> MemberVersions {
    let (life, count) = (life(), 70_000);
    MemberVersions { profile: Some(published().version), beat: Some(Beat { life, count }), ..unknown() }
}

fn unknown() -> MemberVersions {
    let (number, state) = (0, MemberState::Active);
    MemberVersions { node: NodeId(2), command: StateCommand::new(number, state), profile: None, beat: None }
}

fn of_a_large_cluster() -> Member {
    let mut member = members().into_iter().find(|member| member.published.is_some()).expect("one has started");
    if let Some(published) = &mut member.published {
        published.profile.neighbours = [NodeId(4), NodeId(9)].into();
        published.profile.generation = Some(cartwheel::version::Generation(3));
        published.profile.released_epoch = Some(2);
    }
    member
}

#[cfg(test)]
mod tests {
    use super::super::variants::assert_all_shown;
    use super::*;

    #[test]
    fn every_state_of_a_member_has_an_example() {
        assert_all_shown(&states());
    }
}
