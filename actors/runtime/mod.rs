//! The runtime of a node. Network, clock, entropy, shards and store are parameters, so that the same
//! actors run on a machine and in a simulation. Mailboxes, snapshots and shared stats connect the
//! actors.

mod change_log;
mod client_memory;
mod clock;
mod completions;
mod delay_gauge;
mod entropy;
mod job_threads;
mod mailbox;
mod metadata;
mod network;
mod passwords;
mod resolver;
mod retries;
mod shards;
mod snapshot;
mod store_reader;
mod store_rebuild;
mod table_stats;
pub mod tls;
mod trace;

use std::sync::Arc;

use cartwheel::config::TlsMode;
use cartwheel::node::NodeId;
use cartwheel::store::ReplicaStore;

use self::tls::Tls;

pub(crate) use change_log::NodeLog;
pub use client_memory::{Account, ClientMemory, Reservation};
pub use clock::{Clock, MonotonicClock};
pub(crate) use completions::{Completions, Sink};
pub(crate) use delay_gauge::ShardDelays;
pub use entropy::{EntropySource, OsEntropy, SeededEntropy};
pub use job_threads::JobThreads;
pub(crate) use mailbox::{Mailbox, post, post_to};
pub(crate) use metadata::read_metadata;
pub use network::{Arriving, HasClosed, Listener, Network, Stream, TcpNetwork};
pub(crate) use passwords::Passwords;
pub use retries::{retry, retry_all};
pub use shards::{ArbiterShards, LocalShards, Shards};
pub(crate) use snapshot::Snapshot;
pub use snapshot::{Locked, SharedStats};
pub(crate) use store_reader::StoreReader;
pub(crate) use store_rebuild::StoreRebuild;
pub use table_stats::TableStats;
pub use trace::Trace;
pub(crate) use trace::{Traced, micros};

/// The parameters of a node.
#[derive(Clone)]
pub struct Runtime {
    pub network: Arc<dyn Network>,
    /// Monotonic and wall time.
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn EntropySource>,
    pub shards: Arc<dyn Shards>,
    pub store: Arc<dyn ReplicaStore>,
    /// `None` for plaintext connections.
    pub tls: Option<Arc<Tls>>,
}

impl Runtime {
    /// Connects to a node. With TLS, fails unless its certificate is that of a node, and of `expected` if given.
    pub(crate) async fn connect(&self, address: &str, expected: Option<NodeId>) -> std::io::Result<Box<dyn Stream>> {
        let stream = self.network.connect(address.to_owned()).await?;
        match self.tls.as_ref().filter(|tls| tls.mode != TlsMode::Allowed) {
            Some(tls) => tls.connect(stream, expected).await,
            None => Ok(stream),
        }
    }
}
