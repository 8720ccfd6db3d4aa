//! The owners of each keyspace in one epoch (REPLICATION.md, "Keyspaces").
//!
//! A new bucket joins the keyspace with the number of its n, whatever replicas that keyspace has now. The buckets that
//! applications create with the defaults then get the operator's replication, and are not missing from a new zone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::key::PartitionId;
use crate::keyspace::{Keyspace, Replication};
use crate::node::NodeId;

use super::{Epoch, PreferenceList};

/// A keyspace whose replication a layout has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceLayout {
    pub replication: Replication,
    /// For a replication by zone, the owners of each partition in order of preference. Empty for any other keyspace,
    /// which takes the first n of [`Epoch::owners`].
    pub owners: Vec<Vec<NodeId>>,
}

impl Epoch {
    pub fn replication(&self, keyspace: Keyspace) -> Replication {
        match self.keyspaces.get(&keyspace) {
            Some(layout) => layout.replication.clone(),
            None => Replication::Total(keyspace.initial_n()),
        }
    }

    pub fn n(&self, keyspace: Keyspace) -> u8 {
        match self.keyspaces.get(&keyspace) {
            Some(layout) => layout.replication.n(),
            None => keyspace.initial_n(),
        }
    }

    /// The replication that the next commit gives a keyspace.
    pub fn next_replication(&self, keyspace: Keyspace) -> Replication {
        match self.staged_replication.get(&keyspace) {
            Some(staged) => staged.clone(),
            None => self.replication(keyspace),
        }
    }

    /// The owners that the claim has chosen for a slice. They are fewer than n if a later bucket has a larger n.
    pub fn claimed_owners(&self, partition: usize, keyspace: Keyspace) -> &[NodeId] {
        if let Some(layout) = self.keyspaces.get(&keyspace)
            && let Some(owners) = layout.owners.get(partition)
        {
            return owners;
        }
        let shared = &self.owners[partition];
        &shared[..shared.len().min(self.n(keyspace).into())]
    }

    /// Whether a linearizable bucket has n = 1, so that one store chooses its values.
    pub(super) fn has_unreplicated_registers(&self, buckets: &[crate::bucket::Bucket]) -> bool {
        buckets.iter().any(|bucket| bucket.is_linearizable() && self.n(bucket.keyspace()) == 1)
    }
}

/// The preference lists of all slices in one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PreferenceLists {
    pub(super) shared: Vec<PreferenceList>,
    /// The keyspaces whose replication was changed: the number of owners, and the lists unless they are the shared ones.
    changed: BTreeMap<Keyspace, (u8, Vec<PreferenceList>)>,
}

impl PreferenceLists {
    pub(super) fn new(epoch: &Epoch) -> Self {
        let mut changed = BTreeMap::new();
        for (keyspace, layout) in &epoch.keyspaces {
            let mut owners = layout.replication.n();
            // A zone that has lost members has fewer owners, and no fallback of another zone takes their place.
            if let Some(first) = layout.owners.first() {
                owners = owners.min(u8::try_from(first.len()).unwrap_or(u8::MAX));
            }
            changed.insert(*keyspace, (owners, epoch.with_fallbacks(&layout.owners)));
        }
        Self { shared: epoch.with_fallbacks(&epoch.owners), changed }
    }

    /// The preference lists of a keyspace by partition, and how many nodes at the front of each are owners, at most.
    #[inline]
    pub(super) fn of_keyspace(&self, keyspace: Keyspace) -> (&[PreferenceList], u8) {
        match self.changed.get(&keyspace) {
            None => (&self.shared, keyspace.initial_n()),
            Some((owners, lists)) if lists.is_empty() => (&self.shared, *owners),
            Some((owners, lists)) => (lists, *owners),
        }
    }

    /// The preference list of a slice, and how many nodes at its front are owners, at most.
    #[inline]
    pub(super) fn of(&self, partition: PartitionId, keyspace: Keyspace) -> (&PreferenceList, u8) {
        let (lists, owners) = self.of_keyspace(keyspace);
        (&lists[usize::from(partition.0) % lists.len()], owners)
    }

    pub(super) fn owners(&self, partition: PartitionId, keyspace: Keyspace) -> &[NodeId] {
        let (list, owners) = self.of(partition, keyspace);
        &list[..list.len().min(owners.into())]
    }
}
