//! The owners whose replies form the quorums of a slice (CONSENSUS.md, "Layout changes").

use std::collections::BTreeSet;

use super::ballot::Stage;
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::keyspace::Keyspace;
use crate::message::client::RequestError;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Layout, Phase, PreferenceList};
use crate::ring::quorum::Places;
use crate::store::SliceId;

/// The acceptors of a slice in one stage, by place. Force-removed owners have no place.
#[derive(Clone, Debug)]
pub struct Voters {
    pub stage: Stage,
    nodes: PreferenceList,
    /// The owners, or the old owners in a layout change. Only they propose, in the order of their places.
    pub proposers: Places,
    /// How many of the proposers a quorum needs.
    pub required: u8,
    /// The new owners in a layout change, of whom a quorum needs a majority too.
    joint: Places,
}

impl Voters {
    pub fn of(layout: &Layout, slice: SliceId) -> Self {
        let stage = Stage::of(layout.view());
        let change = layout.old_and_new(slice.partition, slice.keyspace);
        let is_joint = layout.view().phase != Phase::Announced;
        let is_left = |node: &NodeId| !layout.lost().contains(node);
        let Some((old, new)) = change.filter(|(old, _)| !is_joint || old.iter().any(is_left)) else {
            let (nodes, owners) = layout.preference_list(slice.partition, slice.keyspace);
            let proposers = first(nodes.len().min(owners.into()));
            return Self {
                stage,
                nodes: nodes.clone(),
                proposers,
                required: majority(proposers),
                joint: Places::default(),
            };
        };
        let mut nodes: Vec<_> = old.iter().copied().filter(is_left).collect();
        let proposers = first(nodes.len());
        let mut required = majority(first(old.len()));
        let mut joint = Places::default();
        if is_joint {
            // Fewer owners are left only if the operator has accepted the loss of their writes.
            required = required.min(proposers.len());
            nodes.extend(new.iter().filter(|node| !old.contains(node)));
            (0..nodes.len()).filter(|place| new.contains(&nodes[*place])).for_each(|place| joint.insert(place));
        }
        Self { stage, nodes: nodes.into(), proposers, required, joint }
    }

    /// The owners that may propose, in order.
    pub fn proposer_nodes(&self) -> &[NodeId] {
        &self.nodes[..usize::from(self.proposers.len())]
    }

    /// The same voters, with the proposers in `last` moved behind the other proposers. The quorums stay the same.
    #[must_use]
    pub fn with_last(self, last: &[NodeId]) -> Self {
        let mut nodes = Vec::from_iter(self.all().iter().map(|place| self.nodes[place]));
        nodes[..usize::from(self.proposers.len())].sort_by_key(|node| last.contains(node));
        let mut joint = Places::default();
        for (place, node) in nodes.iter().enumerate() {
            if self.place(*node).is_some_and(|former| self.joint.contains(former)) {
                joint.insert(place);
            }
        }
        Self { nodes: nodes.into(), joint, ..self }
    }

    pub fn all(&self) -> Places {
        self.proposers.or(self.joint)
    }

    pub fn node(&self, place: usize) -> NodeId {
        self.nodes[place]
    }

    pub fn place(&self, node: NodeId) -> Option<usize> {
        self.all().iter().find(|place| self.nodes[*place] == node)
    }

    pub fn places(&self, passes: impl Fn(NodeId) -> bool) -> Places {
        let mut places = Places::default();
        self.all().iter().filter(|place| passes(self.nodes[*place])).for_each(|place| places.insert(place));
        places
    }

    pub fn is_quorum(&self, places: Places) -> bool {
        let has_new_owners = self.joint.is_empty()
            || places.and(self.joint).len() >= majority(self.joint)
            || failpoints::is_planted(PlantedBug::SkipJointQuorum);
        places.and(self.proposers).len() >= self.required && has_new_owners
    }
}

fn first(owners: usize) -> Places {
    Places::first(u8::try_from(owners).unwrap_or(u8::MAX))
}

fn majority(owners: Places) -> u8 {
    owners.len() / 2 + 1
}

impl Ring {
    /// Checks that these nodes include a quorum of every slice of a keyspace.
    pub fn check_majorities(&self, keyspace: Keyspace, nodes: &BTreeSet<NodeId>) -> Result<(), RequestError> {
        for partition in (0..=u16::MAX).take(self.layout().partitions()).map(PartitionId) {
            let voters = Voters::of(self.layout(), SliceId { partition, keyspace });
            let places = voters.places(|node| nodes.contains(&node));
            if !voters.is_quorum(places) {
                let (required, owners) = (voters.required, voters.all().len());
                return Err(RequestError::OwnersDown { required, up: places.len(), owners });
            }
        }
        Ok(())
    }

    /// The slices that can hold registers, and in which a node is an acceptor.
    pub fn register_slices(&self, node: NodeId) -> Vec<SliceId> {
        let keyspaces: BTreeSet<_> =
            self.buckets().filter(|bucket| bucket.is_linearizable()).map(|bucket| bucket.keyspace()).collect();
        if keyspaces.is_empty() {
            return Vec::new();
        }
        let votes = |slice| Voters::of(self.layout(), slice).place(node).is_some();
        self.slices().filter(|slice| keyspaces.contains(&slice.keyspace) && votes(*slice)).collect()
    }

    /// Whether the owners that pass `is_lost` may have all copies of an acknowledged write to a register of the slice.
    pub fn loses_majority(&self, slice: SliceId, is_lost: impl Fn(NodeId) -> bool) -> bool {
        let owners = self.layout().readers_and_lost(slice.partition, slice.keyspace);
        2 * owners.iter().filter(|owner| is_lost(**owner)).count() > owners.len()
    }

    /// The linearizable buckets in which some slice [loses its majority](Self::loses_majority).
    pub fn buckets_without_majority(&self, is_lost: impl Fn(NodeId) -> bool) -> Vec<String> {
        let keyspaces: BTreeSet<_> =
            self.slices().filter(|slice| self.loses_majority(*slice, &is_lost)).map(|slice| slice.keyspace).collect();
        self.buckets()
            .filter(|bucket| bucket.is_linearizable() && keyspaces.contains(&bucket.keyspace()))
            .map(|bucket| bucket.name.clone())
            .collect()
    }

    /// Whether a node owns a slice in an epoch of its layout, whatever the phase: its peers may be in a later phase.
    pub fn is_acceptor(&self, slice: SliceId, node: NodeId) -> bool {
        let layout = self.layout();
        layout.new_owners(slice.partition, slice.keyspace).contains(&node)
            || layout.old_and_new(slice.partition, slice.keyspace).is_some_and(|(old, _)| old.contains(&node))
    }
}
