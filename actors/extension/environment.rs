//! The environment of a node's extensions.

use std::sync::Arc;

use cartwheel::store::ReplicaStore;
use cartwheel::util::RestartRule;

use crate::runtime::Shards;
use crate::supervision::Supervision;

/// Supervision, store and threads for extensions.
pub struct Environment {
    /// Counts restarts.
    pub supervision: Arc<Supervision>,
    /// Stores the extensions' column families.
    pub store: Arc<dyn ReplicaStore>,
    /// Runs each extension on its own thread.
    pub shards: Arc<dyn Shards>,
    /// The restart budget of each extension.
    pub rule: RestartRule,
}
