//! Client settings, shared by all its parts.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::connect::Connect;
use crate::connection::Handshake;
use crate::entropy::SharedEntropy;

/// The settings of a client. Only the endpoints change, when a client that follows the layout discovers members.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The endpoints passed to the builder, in order.
    pub(crate) given: Vec<Arc<str>>,
    /// The given endpoints, plus the endpoints of discovered members.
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
    pub(crate) fn with_endpoints(&self, endpoints: Vec<Arc<str>>) -> Self {
        Self {
            endpoints,
            ..self.clone()
        }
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
