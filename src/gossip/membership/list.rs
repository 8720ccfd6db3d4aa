//! The member list: a CRDT that nodes compare by versions and send in parts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::MemberState;
use super::heartbeats::Beat;
use super::member::{Member, ProfileVersion, StateCommand};
use crate::limits::MEMBERS_MAX;
use crate::message::{DecodeError, decode_stored, encode, encode_stored};
use crate::node::NodeId;

/// Every member that a node knows, including removed members.
///
/// The list holds at most [`MEMBERS_MAX`] entries, and keeps the lowest ids. Merges stay commutative and associative at
/// that limit, since every node drops the same entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberList {
    /// Copied on a change, since each gossip round publishes a clone of the list.
    members: Arc<BTreeMap<NodeId, Member>>,
    /// The members that the layout has force-removed. This set is not gossiped: two halves of a cluster may have
    /// force-removed each other, and a node that knows both must not tell either half that it is removed.
    force_removed: BTreeSet<NodeId>,
}

/// The versions of one member as a node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberVersions {
    pub node: NodeId,
    /// The newest operator command on the member. The whole command is sent, since it is as short as a version.
    pub command: StateCommand,
    /// The version of the member's newest profile.
    pub profile: Option<ProfileVersion>,
    pub beat: Option<Beat>,
}

impl MemberList {
    /// The key of the member list in the column family of node metadata.
    pub const KEY: &'static [u8] = b"members";

    pub fn to_bytes(&self) -> Bytes {
        encode_stored(&self.iter().collect::<Vec<_>>())
    }

    pub fn parse(stored: &[u8]) -> Result<Vec<Member>, DecodeError> {
        decode_stored(stored)
    }

    pub fn get(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    /// All entries, in the order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// A hash of the versions of all entries.
    pub fn checksum(&self) -> u64 {
        let versions =
            self.iter().map(|member| (member.node, &member.command, member.published.as_ref().map(|own| own.version)));
        xxh3_64(&encode(&Vec::from_iter(versions)))
    }

    /// The members that own data, or will own data in the next layout.
    pub fn active(&self) -> impl Iterator<Item = &Member> {
        let active = |member: &&Member| member.command.state == MemberState::Active;
        self.iter().filter(active).filter(|member| !self.is_lost(member.node))
    }

    /// Whether a node was force-removed. Such a node never returns, and writes that only that node had are lost.
    pub fn is_lost(&self, node: NodeId) -> bool {
        let removed = |member: &Member| member.command.state == MemberState::Removed;
        self.force_removed.contains(&node) || self.get(node).is_some_and(removed)
    }

    /// Records the members that the layout has force-removed.
    pub fn force_remove(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.force_removed.extend(nodes);
    }

    /// Merges an entry. Returns whether the list changed.
    pub fn merge(&mut self, member: Member) -> bool {
        let node = member.node;
        let members = Arc::make_mut(&mut self.members);
        let news = match members.get_mut(&node) {
            Some(known) => known.merge(member),
            None => members.insert(node, member).is_none(),
        };
        if members.len() > MEMBERS_MAX {
            members.pop_last();
        }
        news && members.contains_key(&node)
    }

    /// The entries that are newer than in `digest` (sorted by id), up to `budget` bytes. The selection starts at a
    /// random position, so that no entry starves. An entry over the budget is sent alone, and delays no other entry.
    pub fn newer_than(&self, digest: &[MemberVersions], budget: usize, random: u64) -> Vec<Member> {
        let is_newer = |own: &&Member| {
            let known = digest.binary_search_by_key(&own.node, |known| known.node);
            known.map_or(true, |at| digest[at].lacks(own))
        };
        let mut newer: Vec<&Member> = self.iter().filter(is_newer).collect();
        let start = random.checked_rem(newer.len() as u64).unwrap_or(0);
        newer.rotate_left(usize::try_from(start).unwrap_or(0));
        let mut len = 0;
        newer.retain(|member| {
            let fits = len == 0 || len + member.encoded_len() <= budget;
            len += if fits { member.encoded_len() } else { 0 };
            fits
        });
        newer.into_iter().cloned().collect()
    }
}

impl MemberVersions {
    /// Whether these versions equal the versions of `member`.
    pub fn are_of(&self, member: &Member) -> bool {
        let profile = member.published.as_ref().map(|published| published.version);
        (self.node, &self.command, self.profile) == (member.node, &member.command, profile)
    }

    /// Whether `member` has a newer command or profile than these versions.
    fn lacks(&self, member: &Member) -> bool {
        let profile = member.published.as_ref().map(|published| published.version);
        member.command > self.command || profile > self.profile
    }
}
