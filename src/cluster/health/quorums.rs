//! Whether requests would get their quorums, by the [`Tracker`] that counts the replies of real requests.

use std::collections::{BTreeMap, BTreeSet};

use crate::bucket::Bucket;
use crate::failpoints::{self, PlantedBug};
use crate::keyspace::Keyspace;
use crate::message::Access;
use crate::message::client::{QuorumOptions, RingDescription};
use crate::node::NodeId;
use crate::ring::layout::Zoning;
use crate::ring::quorum::{Places, Quorum, QuorumState, Tracker, Zones};

/// The nodes that take part in requests.
#[derive(Default)]
pub(super) struct Serving {
    /// The nodes that run. Clients may be at any of them, and no fallback stands in for them.
    pub(super) up: BTreeSet<NodeId>,
    pub(super) reading: BTreeSet<NodeId>,
    pub(super) writing: BTreeSet<NodeId>,
    pub(super) counts_fallbacks: bool,
}

pub(super) struct Quorums<'a> {
    ring: &'a RingDescription,
    serving: Serving,
    zoning: Zoning,
    /// One member of each zone that has a member up.
    coordinators: Vec<NodeId>,
    /// The results so far, by keyspace and quorum: a thousand buckets have few policies.
    known: Vec<((Keyspace, Quorum), Vec<usize>)>,
}

impl<'a> Quorums<'a> {
    pub(super) fn new(ring: &'a RingDescription, serving: Serving) -> Self {
        let mut names = Vec::from_iter(ring.members.iter().map(|member| (member.node, member.zone.as_str())));
        let up = names.iter().filter(|(node, _)| serving.up.contains(node));
        let coordinators = BTreeMap::from_iter(up.map(|(node, zone)| (*zone, *node))).into_values().collect();
        if failpoints::is_planted(PlantedBug::JudgeWithoutZones) {
            names.clear();
        }
        Self { ring, serving, zoning: Zoning::of_names(&names), coordinators, known: Vec::new() }
    }

    /// The partitions in which a get or a put of the bucket fails, for the clients of some zone.
    pub(super) fn failing_partitions(&mut self, bucket: &Bucket) -> Vec<usize> {
        // `quorum` below refuses only a request's overrides, so it can't fail with the default options.
        let keyspace = bucket.keyspace();
        let (lists, n) = self.ring.preference_lists(keyspace);
        // The ring is that of the newest epoch, whose n a bucket has only once the new owners serve reads.
        let Ok(quorum) = bucket.with_n(n).quorum(&QuorumOptions::default(), n) else {
            return Vec::new();
        };
        if let Some((_, failing)) = self.known.iter().find(|(policy, _)| *policy == (keyspace, quorum)) {
            return failing.clone();
        }
        let mut failing = Vec::new();
        for (partition, list) in lists.iter().enumerate() {
            let nodes @ (owners, _) = list.split_at(list.len().min(n.into()));
            let is_served = |coordinator: &NodeId| {
                let zones = self.zoning.zones(owners, *coordinator);
                self.is_met(&quorum, Access::Read, nodes, &zones) && self.is_met(&quorum, Access::Write, nodes, &zones)
            };
            if self.coordinators.is_empty() || !self.coordinators.iter().all(is_served) {
                failing.push(partition);
            }
        }
        self.known.push(((keyspace, quorum), failing.clone()));
        failing
    }

    /// Simulates a read or a write of one partition, and returns whether it gets its quorum. `others` are the
    /// fallbacks.
    fn is_met(&self, quorum: &Quorum, access: Access, (owners, others): (&[NodeId], &[NodeId]), zones: &Zones) -> bool {
        let Serving { up, reading, writing, counts_fallbacks } = &self.serving;
        let (able, level, required, of_owners, is_sloppy) = if access == Access::Read {
            // Fallbacks alone would answer a read without the stored values.
            (reading, quorum.r, quorum.read_quorum(), quorum.pr.max(1), quorum.reads_from_fallbacks())
        } else {
            (writing, quorum.w, quorum.write_quorum(), quorum.pw, quorum.writes_to_fallbacks())
        };
        let places = Places::first(owners.len() as u8);
        let mut tracker =
            Tracker::new(places, required).of_owners(of_owners).with_majorities(zones.majorities(level, places));
        let mut fallbacks = others.iter().filter(|node| able.contains(node));
        for (place, owner) in owners.iter().enumerate() {
            if able.contains(owner) {
                tracker.acknowledge(place);
            } else if is_sloppy && *counts_fallbacks && !up.contains(owner) && fallbacks.next().is_some() {
                tracker.acknowledge_by_fallback(place);
            }
        }
        tracker.progress() == QuorumState::Met
    }
}
