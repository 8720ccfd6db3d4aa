//! The progress that each node publishes by gossip.

use serde::{Deserialize, Serialize};

use crate::ring::layout::{Revision, View};

/// A node's progress through the layout changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LayoutProgress {
    /// The view that the node has saved.
    pub view: View,
    /// The newest epoch whose transfers to the node are complete.
    pub copied: u64,
    /// The newest epoch that the node has confirmed as an old member. The node can no longer vote to cancel that epoch.
    pub confirmed: u64,
    /// The newest stable epoch in which the node has drained all slices that it does not own.
    pub drained_epoch: u64,
    /// The lineage of the node's layout.
    pub lineage: u64,
    /// The revision of the node's cluster metadata.
    pub metadata: u32,
}

impl LayoutProgress {
    /// The revision of the layout that the node has saved.
    pub fn revision(&self) -> Revision {
        Revision { epoch: self.view.epoch, metadata: self.metadata }
    }
}
