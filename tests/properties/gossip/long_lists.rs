//! Lists of several hundred kilobytes, which take many messages.

use cartwheel::gossip::membership::{Life, Member, MemberState, ProfileVersion, PublishedProfile};
use cartwheel::limits::GOSSIP_LEN_MAX;
use cartwheel::node::{IncarnationId, NodeId};

use super::network::{Network, profile};

/// Members that are known by their profiles alone.
const MEMBERS: u64 = 1000;

/// A member with a long entry.
fn member(node: u64, zone_len: usize, change: u32) -> Member {
    let life = Life::first(IncarnationId(node));
    let mut profile = profile(node);
    profile.zone = "z".repeat(zone_len);
    let version = ProfileVersion { life, change };
    let mut member = Member::new(NodeId(node), MemberState::Active);
    member.published = Some(PublishedProfile { version, profile });
    member
}

/// Whether every node has an entry of a member.
fn know(network: &Network, member: u64) -> bool {
    let mut nodes = network.nodes.keys();
    nodes.all(|node| network.state(*node, member).is_some())
}

#[test]
fn a_large_gossip_entry_does_not_starve_the_others() {
    for seed in 0..5 {
        let mut network = Network::configured(seed, 3);
        network.rounds(12);
        let all = 100..100 + MEMBERS;
        let mut members: Vec<Member> = all.clone().map(|node| member(node, 400, 0)).collect();
        members.push(member(50, 5 * GOSSIP_LEN_MAX, 0));
        let len: usize = members.iter().map(Member::encoded_len).sum();
        assert!(len > 800_000, "{len}");
        network.nodes.get_mut(&1).unwrap().merge(members);
        let messages = (len / GOSSIP_LEN_MAX) as u64;
        let know_all = |network: &Network| all.clone().all(|member| know(network, member));
        network.rounds_until(4 * messages, know_all);
        network.rounds_until(4 * messages, Network::agree);
    }
}

/// The changes of a round fill more than one message.
#[test]
fn constantly_changing_gossip_entries_do_not_starve_the_others() {
    for seed in 0..5 {
        let mut network = Network::configured(seed, 2);
        network.rounds(12);
        let last = vec![member(1000, 400, 0)];
        network.nodes.get_mut(&1).unwrap().merge(last);
        for change in 0..40 {
            let changed = (100..400).map(|node| member(node, 400, change));
            network.nodes.get_mut(&1).unwrap().merge(changed.collect());
            network.round();
        }
        assert!(know(&network, 1000));
    }
}
