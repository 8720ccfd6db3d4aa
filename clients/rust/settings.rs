//! Client settings, shared by all its parts.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::connect::Connect;
use crate::connection::Handshake;
use crate::entropy::SharedEntropy;
use futures::future::join_all;
use tokio::time::timeout;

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
    /// Timeout of one attempt.
    pub(crate) attempt_timeout: Duration,
    /// Maximum number of retries.
    pub(crate) retries: u32,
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
