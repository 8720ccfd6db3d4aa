//! Hosts on which no node runs: its process has ended, or the machine has lost power.
//!
//! turmoil leaves whoever connects to a crashed host without an answer, as a machine without power
//! does. A machine that runs refuses instead. Existing connections are closed in both cases, where a
//! real machine without power would leave them silent.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Why no node runs on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// The process has ended; the machine refuses connections.
    Process,
    /// The machine has no power; nobody who connects gets an answer.
    Power,
    /// The process has ended, and a node of another cluster listens on its ports.
    Stranger,
}

/// The hosts on which no node runs.
#[derive(Default)]
pub struct Outages(Mutex<BTreeMap<String, Outage>>);

impl Outages {
    /// An outage begins; one that lasts already is replaced.
    pub fn begin(&self, host: &str, outage: Outage) {
        self.all().insert(host.to_owned(), outage);
    }

    /// The node of a host starts.
    pub fn end(&self, host: &str) {
        self.all().remove(host);
    }

    /// The outage of a host, if it has one.
    pub fn of(&self, host: &str) -> Option<Outage> {
        self.all().get(host).copied()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<String, Outage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
