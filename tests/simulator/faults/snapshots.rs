//! Snapshots of all nodes from one moment, to which the whole cluster goes back.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel_memory_store::Image;

use super::{Ledger, Replacements};

/// The least time for which all nodes are down while their volumes are restored.
pub(super) const RESTORE_TIME: Duration = Duration::from_secs(1);

/// The directories of all nodes, with what the simulator knew of them.
pub struct Snapshots {
    pub(super) at: Duration,
    pub(super) images: Vec<Image>,
    pub(super) ledger: Ledger,
    pub(super) replacements: Replacements,
    /// The length of the history's list of metadata.
    pub(super) revisions: usize,
    pub(super) lost: BTreeSet<u64>,
}
