//! One member, as two registers: the node itself writes its profile, operators write its state.
//!
//! Each of the two registers keeps its greatest value, so merges of member entries are commutative, associative and
//! idempotent.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::MemberState;
use crate::gossip::failure::Distances;
use crate::message::hello::VersionRange;
use crate::node::{IncarnationId, NodeId};
use crate::ring::layout::LayoutProgress;
use crate::store::DiskUsage;
use crate::version::Generation;

/// An entry of the member list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub node: NodeId,
    /// The newest command of an operator.
    pub command: StateCommand,
    /// The newest profile; `None` until the node has started for the first time.
    pub published: Option<PublishedProfile>,
}

impl Member {
    /// A member in this state that no operator command has changed yet.
    pub fn new(node: NodeId, state: MemberState) -> Self {
        let command = StateCommand::new(0, state);
        Self { node, command, published: None }
    }

    /// Keeps the newer value of each register. Returns whether either register has changed.
    pub fn merge(&mut self, other: Self) -> bool {
        let newer = other.command > self.command || other.published > self.published;
        if other.command > self.command {
            self.command = other.command;
        }
        self.published = self.published.take().max(other.published);
        newer
    }

    /// An upper bound on the encoded length of the entry.
    pub fn encoded_len(&self) -> usize {
        let profile = self.published.as_ref().map(|published| &published.profile);
        let texts = profile.map(|own| own.client.len() + own.bridge.len() + own.zone.len());
        let decided = self.command.settings.zone.as_ref().map(String::len);
        let zones = profile.into_iter().flat_map(|own| own.distances.0.keys());
        let distances: usize = zones.map(|zone| DISTANCE_LEN + zone.len()).sum();
        let is_large =
            |own: &&Profile| own.generation.is_some() || own.released_epoch.is_some() || !own.neighbours.is_empty();
        let neighbours = profile.filter(is_large).map_or(0, |own| LARGE_CLUSTER_LEN + 9 * own.neighbours.len());
        NUMBERS_LEN + texts.unwrap_or(0) + decided.unwrap_or(0) + distances + neighbours
    }

    /// The member's share of the data, relative to the other members.
    pub fn capacity(&self) -> u32 {
        let published = self.published.as_ref().map(|own| own.profile.capacity);
        self.command.settings.capacity.or(published).unwrap_or(1)
    }

    /// The member's failure domain; empty if there is only one zone.
    pub fn zone(&self) -> &str {
        let published = self.published.as_ref().map(|own| &own.profile.zone);
        let zone = self.command.settings.zone.as_ref().or(published);
        zone.map_or("", String::as_str)
    }

    /// A copy of the entry without the profile, and with the next command number. State and settings stay the same.
    #[must_use]
    pub fn next_command(&self) -> Self {
        let mut command = self.command.clone();
        command.number = command.number.saturating_add(1);
        Self { node: self.node, command, published: None }
    }

    /// The same member with another state. `replaces` is kept only if the member stays active.
    #[must_use]
    pub fn next_state(&self, state: MemberState) -> Self {
        let mut next = self.next_command();
        next.command.state = state;
        if state != MemberState::Active {
            next.command.settings.replaces = None;
        }
        next
    }
}

/// The most bytes of an encoded member, not counting the contents of strings: numbers of up to nine bytes each, field
/// names, and the headers of maps and strings.
const NUMBERS_LEN: usize = 560;

/// The same for one distance, including the name and header of the field.
const DISTANCE_LEN: usize = 24;

/// The same for the three fields of a large cluster, not counting the ids of the neighbours.
const LARGE_CLUSTER_LEN: usize = 56;

/// An operator's latest command on a member. Of two concurrent commands, the command with the later [`MemberState`]
/// wins. Removal wins over every other command: the member's writes may be abandoned already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateCommand {
    /// The number of commands on this member, including this command.
    pub number: u64,
    pub state: MemberState,
    pub settings: MemberSettings,
}

/// The settings that operators have given a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MemberSettings {
    /// Overrides the published capacity.
    pub capacity: Option<u32>,
    /// Overrides the published zone.
    pub zone: Option<String>,
    /// The member whose partitions this member takes over when it joins.
    pub replaces: Option<NodeId>,
}

impl StateCommand {
    pub fn new(number: u64, state: MemberState) -> Self {
        Self { number, state, settings: MemberSettings::default() }
    }

    fn rank(&self) -> (bool, u64, MemberState, &MemberSettings) {
        let is_removed = self.state == MemberState::Removed;
        (is_removed, self.number, self.state, &self.settings)
    }
}

impl Ord for StateCommand {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl PartialOrd for StateCommand {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PublishedProfile {
    pub version: ProfileVersion,
    pub profile: Profile,
}

/// The facts that a node publishes of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Profile {
    /// The node's address for clients.
    pub client: String,
    /// The node's address for other nodes.
    pub bridge: String,
    /// Whether `bridge` comes from `node.bridge`, while `cluster.members` has no address or an older address for the
    /// node. If true, `bridge` overrides the address that other nodes have configured.
    pub own_bridge: bool,
    /// The node's failure domain, such as a rack; empty if there is only one zone.
    pub zone: String,
    /// The node's share of the data, relative to the other members.
    pub capacity: u32,
    pub progress: LayoutProgress,
    /// The node's disk usage when it last crossed a watermark; `None` while free space is above all watermarks.
    pub low_disk: Option<DiskUsage>,
    /// The protocol versions that the node speaks.
    pub versions: VersionRange,
    /// The node's round trips to the other zones.
    #[serde(default, skip_serializing_if = "Distances::is_empty")] // Only in maps.
    pub distances: Distances,
    /// In a large cluster: the neighbours to which the node is connected, in either direction.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")] // Only in maps.
    pub neighbours: BTreeSet<NodeId>,
    /// In a large cluster: the generation of the node's new origins.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub generation: Option<Generation>,
    /// In a large cluster: the newest epoch in which the node had no record of a preference list that it has left.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub released_epoch: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProfileVersion {
    /// The run of the process that published the profile.
    pub life: Life,
    /// The number of profiles that the same run has published before.
    pub change: u32,
}

/// One run of a node's process. Later runs compare greater than earlier runs.
///
/// Runs are ordered by generation, since a random id has no order and a wall clock can jump. A node starts with
/// generation 1, and advances its generation when a peer reports an earlier run. Two live processes with one node id
/// would overtake each other for ever, so peers refuse the second process (`admission/handshake.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Life {
    /// A number that is greater than the generation of every earlier run that a peer remembers.
    pub generation: u64,
    pub incarnation: IncarnationId,
}

impl Life {
    pub fn first(incarnation: IncarnationId) -> Self {
        Self { generation: 1, incarnation }
    }

    /// The life of this process after it learns of another run of the same node; unchanged if `other` is older.
    #[must_use]
    pub fn after(self, other: Self) -> Self {
        if other.incarnation == self.incarnation || other < self {
            return self;
        }
        let generation = other.generation.saturating_add(1);
        Self { generation, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_incarnation_supersedes_any_earlier_one_that_it_learns_of() {
        let [former, own] = [9, 2].map(|id| Life::first(IncarnationId(id)));
        let later = own.after(former);
        assert!(later > former);
        assert_eq!(later.after(former), later);
        assert_eq!(later.after(own), later, "the same process");
        assert_eq!(former.after(own), former, "already later");
    }
}
