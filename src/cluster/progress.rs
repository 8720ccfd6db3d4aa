//! The progress that each node publishes by gossip.

use serde::{Deserialize, Serialize};

use crate::layout::{Revision, View};

/// How far a node has come with the changes of the layout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Progress {
    /// The view that it has saved.
    pub view: View,
    /// The newest epoch whose new slices it has copied.
    pub copied: u64,
    /// The newest epoch that it has confirmed as an old member: it can't cancel that change any more.
    pub confirmed: u64,
    /// The newest settled epoch in which it has handed on all records of slices that it does not own.
    pub drained_epoch: u64,
    /// The lineage of its layout.
    pub lineage: u64,
    /// The revision of its cluster metadata.
    pub metadata: u32,
}

impl Progress {
    /// The turn of the layout that the node has saved.
    pub fn revision(&self) -> Revision {
        Revision {
            epoch: self.view.epoch,
            metadata: self.metadata,
        }
    }
}
