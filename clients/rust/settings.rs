//! Client settings, shared by all its parts.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::version::RequestId;
use futures::future::join_all;
use rand::rngs::{StdRng, SysRng};
use rand::{Rng, SeedableRng};
use tokio::time::timeout;

use crate::connect::Connect;
use crate::connection::Handshake;
use crate::hedging::safety::LinearizableBuckets;
use crate::request_counts::SentCounters;

/// The settings of a client. Only the endpoints change: with the addresses of names, and with discovered members.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The endpoints passed to the builder, in order.
    pub(crate) given: Vec<Arc<str>>,
    /// The endpoints that each given endpoint stands for.
    pub(crate) resolved: Vec<Vec<Arc<str>>>,
    /// The resolved endpoints, plus the endpoints of discovered members.
    pub(crate) endpoints: Vec<Arc<str>>,
    /// The zone whose nodes are preferred.
    pub(crate) zone: Option<String>,
    /// Total number of connections; one per endpoint if it is not given.
    pub(crate) connections: Option<usize>,
    /// Timeout of a request with all its attempts.
    pub(crate) timeout: Duration,
    pub(crate) attempt_timeout: Duration,
    pub(crate) retries: u32,
    pub(crate) hedging: bool,
    pub(crate) linearizable: Arc<LinearizableBuckets>,
    pub(crate) counters: Arc<SentCounters>,
    pub(crate) handshake: Arc<Handshake>,
    pub(crate) connect: Arc<dyn Connect>,
    pub(crate) entropy: Arc<SharedEntropy>,
}

impl Settings {
    pub(crate) fn has_names(&self) -> bool {
        self.given.iter().any(|endpoint| self.connect.resolve(endpoint).is_some())
    }

    /// These settings with the current addresses of all names; `None` if no address has changed. A name that does not
    /// resolve keeps its addresses.
    pub(crate) async fn resolved_again(&self) -> Option<Self> {
        let lookups = self.given.iter().zip(&self.resolved).map(async |(endpoint, known)| {
            let Some(lookup) = self.connect.resolve(endpoint) else {
                return known.clone();
            };
            match timeout(self.handshake.patience, lookup).await {
                Ok(Ok(found)) if !found.is_empty() => found.into_iter().map(Arc::from).collect(),
                _ => known.clone(),
            }
        });
        let resolved: Vec<Vec<Arc<str>>> = join_all(lookups).await;
        (resolved != self.resolved).then(|| Self { endpoints: resolved.concat(), resolved, ..self.clone() })
    }

    pub(crate) fn with_endpoints(&self, endpoints: Vec<Arc<str>>) -> Self {
        Self { endpoints, ..self.clone() }
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Settings")
            .field("endpoints", &self.endpoints)
            .field("connections", &self.connections)
            .field("timeout", &self.timeout)
            .field("attempt_timeout", &self.attempt_timeout)
            .field("retries", &self.retries)
            .finish_non_exhaustive()
    }
}
/// The default generator, seeded once by the operating system.
pub(crate) struct SystemEntropy(StdRng);

impl SystemEntropy {
    /// Creates the generator; returns `None` if the operating system provides no seed.
    pub(crate) fn new() -> Option<Self> {
        StdRng::try_from_rng(&mut SysRng).ok().map(Self)
    }
}

impl Entropy for SystemEntropy {
    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}

pub(crate) struct SharedEntropy(Mutex<Box<dyn Entropy + Send>>);

impl SharedEntropy {
    pub(crate) fn new(source: Box<dyn Entropy + Send>) -> Self {
        Self(Mutex::new(source))
    }

    /// Generates a unique id for a write; all retries of the write use this id.
    pub(crate) fn request_id(&self) -> RequestId {
        RequestId::new(self.lock().next_u128())
    }

    /// Generates a seed for the jitter of one request's backoff delays.
    pub(crate) fn seed(&self) -> u64 {
        self.lock().next_u64()
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Box<dyn Entropy + Send>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entropy for &SharedEntropy {
    fn next_u64(&mut self) -> u64 {
        self.lock().next_u64()
    }
}

impl fmt::Debug for SharedEntropy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("SharedEntropy(…)")
    }
}
