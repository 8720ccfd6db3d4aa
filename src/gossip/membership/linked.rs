//! The peers that a node keeps links to.

use std::collections::{BTreeMap, BTreeSet};

use super::list::MemberList;
use super::member::Profile;
use crate::node::NodeId;

/// The members that each seed has last reported, with their bridge addresses.
pub type NamedBySeeds = BTreeMap<String, Vec<(NodeId, String)>>;

/// The peers that a node keeps links to: the owners of data, whatever their state, and all members that were not
/// removed. Each peer has one or more addresses, the likeliest first.
///
/// `owners` has the addresses from the layout, and `configured` has the addresses of the founding members.
pub fn linked_peers<'a>(
    own: NodeId,
    members: &'a MemberList,
    owners: &BTreeMap<NodeId, &'a str>,
    configured: &'a BTreeMap<NodeId, String>,
    named: &'a NamedBySeeds,
) -> BTreeMap<NodeId, Vec<&'a str>> {
    let listed = members.iter().map(|member| member.node).filter(|node| !members.is_lost(*node));
    let mut named_by_node = BTreeMap::<NodeId, Vec<&str>>::new();
    for (node, address) in named.values().flatten() {
        named_by_node.entry(*node).or_default().push(address);
    }
    let mut peers = BTreeMap::new();
    for node in BTreeSet::from_iter(listed.chain(owners.keys().copied())) {
        let published = members.get(node).and_then(|member| member.published.as_ref());
        let known = addresses(
            published.map(|published| &published.profile),
            named_by_node.get(&node).into_iter().flatten().copied(),
            configured.get(&node).map(String::as_str),
            owners.get(&node).copied(),
        );
        if node != own && !known.is_empty() {
            peers.insert(node, known);
        }
    }
    peers
}

/// A peer's distinct addresses in the order to try: from its profile, the seeds, the configuration, and the layout. A
/// configured address excludes those of profile and layout, unless the profile sets `own_bridge`: behind NAT each node
/// may need another address for a peer, and a cloned cluster must not reach the original.
fn addresses<'a>(
    profile: Option<&'a Profile>,
    named: impl Iterator<Item = &'a str>,
    configured: Option<&'a str>,
    of_layout: Option<&'a str>,
) -> Vec<&'a str> {
    let uses_stored = configured.is_none() || profile.is_some_and(|profile| profile.own_bridge);
    let all = profile.map(|profile| profile.bridge.as_str()).filter(|_| uses_stored).into_iter().chain(named);
    let all = all.chain(configured).chain(of_layout.filter(|_| uses_stored));
    let mut distinct = Vec::new();
    for address in all {
        if !distinct.contains(&address) {
            distinct.push(address);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gossip::membership::{Life, Member, MemberState, ProfileVersion, PublishedProfile};
    use crate::node::IncarnationId;

    fn member(node: u64, state: MemberState, bridge: &str) -> Member {
        let (life, change) = (Life::first(IncarnationId(1)), 0);
        let published = PublishedProfile {
            version: ProfileVersion { life, change },
            profile: Profile {
                bridge: bridge.to_owned(),
                own_bridge: bridge != "as it sees itself",
                ..Profile::default()
            },
        };
        Member { published: Some(published), ..Member::new(NodeId(node), state) }
    }

    #[test]
    fn a_node_links_to_every_peer_except_force_removed_non_owners() {
        use MemberState::{Active, Joining, Leaving, Removed};
        let mut members = MemberList::default();
        for member in [
            member(1, Active, "as it sees itself"),
            member(2, Active, "as it sees itself"),
            Member::new(NodeId(3), Active),
            member(4, Active, "moved"),
            member(5, Removed, "still an owner"),
            member(6, Joining, "new"),
            member(7, Leaving, "old"),
            member(8, Removed, "gone"),
        ] {
            members.merge(member);
        }
        let founding = (1..=4).map(|node| (NodeId(node), "configured".to_owned()));
        let owners = [2, 5, 9].map(|node| (NodeId(node), "of the layout"));
        let (configured, owners) = (founding.collect(), BTreeMap::from(owners));
        let named = [(3, "named"), (6, "new"), (7, "named"), (8, "named")];
        let named = named.map(|(node, address)| (NodeId(node), address.to_owned()));
        let named = NamedBySeeds::from([("seed".to_owned(), named.to_vec())]);
        let peers = linked_peers(NodeId(1), &members, &owners, &configured, &named);
        let expected = [
            (2, vec!["configured"]),
            (3, vec!["named", "configured"]),
            (4, vec!["moved", "configured"]),
            (5, vec!["still an owner", "of the layout"]),
            (6, vec!["new"]),
            (7, vec!["old", "named"]),
            (9, vec!["of the layout"]),
        ];
        let expected = expected.map(|(node, addresses)| (NodeId(node), addresses));
        assert_eq!(peers, BTreeMap::from(expected));
    }
}
