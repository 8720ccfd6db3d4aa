//! The recent layout changes, which every epoch carries.

use std::collections::BTreeSet;

use super::Epoch;
use super::claim::Candidate;
use crate::keyspace::KeyspaceReplication;
use crate::limits::EPOCHS_KEPT_MAX;
use crate::node::NodeId;
use crate::ring::layout::{EpochRecord, MemberEvent};
use crate::time::WallTime;

impl Epoch {
    /// Appends this epoch's commit, made at the node `through`, to the history and the growths of `former`. If two
    /// nodes propose equal plans, only the chosen plan's record is kept.
    #[must_use]
    pub fn committed(
        mut self,
        former: &Self,
        moved: u32,
        (through, WallTime(committed_ms)): (NodeId, WallTime),
    ) -> Self {
        let mut history = former.history.clone();
        history.push(EpochRecord {
            epoch: self.number,
            committed_ms,
            through,
            moved,
            events: self.events_since(former),
            replication: self.replication_since(former),
        });
        let dropped = history.len().saturating_sub(EPOCHS_KEPT_MAX);
        history.drain(..dropped);
        self.history = history;
        self.growths = self.growths_after(former, committed_ms);
        self
    }

    /// Whether this epoch has cancelled the epoch before it.
    pub fn is_cancellation(&self) -> bool {
        self.has_cancelled(self.number.saturating_sub(1))
    }

    /// Whether the history shows that the change to an earlier epoch was cancelled.
    pub fn has_cancelled(&self, epoch: u64) -> bool {
        self.history.iter().any(|record| record.events == [MemberEvent::Cancelled { epoch }])
    }

    /// Whether two epochs have the same members, zones, capacities and owners. Their histories may differ.
    pub fn is_like(&self, other: &Self) -> bool {
        if self.candidates != other.candidates {
            return false;
        }
        let has_same_lists = self.owners == other.owners && self.fallbacks == other.fallbacks;
        self.members == other.members && has_same_lists && self.keyspaces == other.keyspaces
    }

    /// The capacity and the zone by which a member got its partitions. In the first epoch all members have the same
    /// share, and no zone.
    pub fn settings_of(&self, node: NodeId) -> Option<(u32, &str)> {
        let candidate = self.candidates.iter().find(|own| own.node == node);
        let is_member = self.members.iter().any(|member| member.node == node);
        candidate.map(|own| (own.capacity, own.zone.as_str())).or(is_member.then_some((1, "")))
    }

    fn events_since(&self, former: &Self) -> Vec<MemberEvent> {
        let has = |epoch: &Self, node| epoch.members.iter().any(|member| member.node == node);
        let nodes = |epoch: &Self| -> Vec<NodeId> { epoch.members.iter().map(|member| member.node).collect() };
        let joined = nodes(self).into_iter().filter(|node| !has(former, *node));
        let left = nodes(former).into_iter().filter(|node| !has(self, *node));
        let joined = joined.map(|node| MemberEvent::Joined { node });
        let left =
            left.map(
                |node| {
                    if self.lineage.has_lost(node) { MemberEvent::Lost { node } } else { MemberEvent::Left { node } }
                },
            );
        joined.chain(left).chain(self.settings_since(former)).collect()
    }

    fn replication_since(&self, former: &Self) -> Vec<KeyspaceReplication> {
        let mut changes = Vec::new();
        for keyspace in BTreeSet::from_iter(self.keyspaces.keys().chain(former.keyspaces.keys()).copied()) {
            let replication = self.replication(keyspace);
            if replication != former.replication(keyspace) {
                changes.push(KeyspaceReplication { keyspace, replication });
            }
        }
        changes
    }

    fn settings_since(&self, former: &Self) -> Vec<MemberEvent> {
        let mut events = Vec::new();
        for Candidate { node, capacity, zone } in &self.candidates {
            let (node, capacity) = (*node, *capacity);
            let Some((former_capacity, former_zone)) = former.settings_of(node) else {
                continue;
            };
            if former_capacity != capacity {
                events.push(MemberEvent::Capacity { node, capacity });
            }
            if former_zone != zone.as_str() {
                let zone = zone.clone();
                events.push(MemberEvent::Zone { node, zone });
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::layout::LayoutMember;

    fn epoch(number: u64, nodes: &[u64], capacity: u32) -> Epoch {
        let member = |node: &u64| LayoutMember { node: NodeId(*node), client: String::new(), bridge: String::new() };
        let candidate = |node: &u64| Candidate { node: NodeId(*node), capacity, zone: String::new() };
        Epoch {
            number,
            candidates: nodes.iter().map(candidate).collect(),
            ..Epoch::first(nodes.iter().map(member).collect(), 0)
        }
    }

    #[test]
    fn the_layout_history_records_the_member_changes_of_a_commit() {
        let (former, next) = (epoch(1, &[1, 2], 1), epoch(2, &[2, 3], 4));
        let next = next.committed(&former, 7, (NodeId(2), WallTime(9)));
        let [record] = &next.history[..] else {
            panic!("{:?}", next.history);
        };
        let (joined, left, node, capacity) = (NodeId(3), NodeId(1), NodeId(2), 4);
        let events = [
            MemberEvent::Joined { node: joined },
            MemberEvent::Left { node: left },
            MemberEvent::Capacity { node, capacity },
        ];
        assert_eq!(record.events, events);
        assert_eq!((record.epoch, record.moved), (2, 7));
        assert_eq!((record.committed_ms, record.through), (9, NodeId(2)));
    }

    #[test]
    fn the_layout_history_is_bounded() {
        let first = epoch(1, &[1], 1);
        let last = (2..200).fold(first, |former, number| {
            let by = (NodeId(1), WallTime(0));
            epoch(number, &[1], 1).committed(&former, 0, by)
        });
        assert_eq!(last.history.len(), EPOCHS_KEPT_MAX);
        assert_eq!(last.history.last().unwrap().epoch, 199);
    }

    #[test]
    fn the_first_commit_records_capacity_and_zone_changes() {
        let first = Epoch { candidates: Vec::new(), ..epoch(1, &[1, 2], 1) };
        let mut next = epoch(2, &[1, 2], 1);
        let (capacity, zone) = (3, "rack-2".to_owned());
        next.candidates[0].capacity = capacity;
        next.candidates[1].zone.clone_from(&zone);
        let events = [MemberEvent::Capacity { node: NodeId(1), capacity }, MemberEvent::Zone { node: NodeId(2), zone }];
        assert_eq!(next.events_since(&first), events);
    }
}
