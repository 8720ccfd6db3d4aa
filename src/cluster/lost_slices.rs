//! The slices in which a majority of the owners has lost its data (CONSENSUS.md, "Lost slices").
//!
//! The registers of such a slice may lack acknowledged writes, so a lock could be granted twice. They are refused until
//! an operator accepts the loss. The slices are in the metadata, and so stay lost across restarts and layout changes.

use std::collections::BTreeSet;

use crate::failpoints::{self, PlantedBug};
use crate::message::client::{ErrorKind, RequestError};
use crate::ring::Ring;
use crate::ring::layout::Epoch;
use crate::store::SliceId;

impl Ring {
    pub fn lost_slices(&self) -> &BTreeSet<SliceId> {
        &self.layout().state().epoch.metadata.lost_slices
    }

    /// The names of the linearizable buckets that have lost slices.
    pub fn buckets_with_lost_slices(&self) -> Vec<String> {
        let keyspaces = BTreeSet::from_iter(self.lost_slices().iter().map(|slice| slice.keyspace));
        let buckets =
            self.buckets().filter(|bucket| bucket.is_linearizable() && keyspaces.contains(&bucket.keyspace()));
        buckets.map(|bucket| bucket.name.clone()).collect()
    }

    /// Refuses a request for a register of a lost slice.
    pub fn check_not_lost(&self, slice: SliceId) -> Result<(), RequestError> {
        if !self.lost_slices().contains(&slice) || failpoints::is_planted(PlantedBug::ServeLostSlices) {
            return Ok(());
        }
        let message = "a majority of the key's owners has lost its data, so linearizable keys may lack writes: restore a backup, or run `cartwheel cluster accept-data-loss`";
        Err(RequestError::Other { kind: ErrorKind::Retry, message: message.to_owned() })
    }

    /// The layout in which these slices are lost too; `None` if they are.
    pub fn with_lost_slices(&self, slices: &BTreeSet<SliceId>) -> Option<Epoch> {
        let epoch = &self.layout().state().epoch;
        (!slices.is_subset(self.lost_slices())).then(|| epoch.revised(|metadata| metadata.lost_slices.extend(slices)))
    }

    /// The layout without lost slices; `None` if there are none.
    pub fn with_accepted_loss(&self) -> Option<Epoch> {
        let epoch = &self.layout().state().epoch;
        (!self.lost_slices().is_empty()).then(|| epoch.revised(|metadata| metadata.lost_slices.clear()))
    }
}
