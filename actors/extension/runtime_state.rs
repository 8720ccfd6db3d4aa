//! The runtime state of an extension: its phase, its quota, its restarts.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use cartwheel::admission::extension::Quota;
use cartwheel::message::client::{ExtensionState, RequestError};
use cartwheel::node::NodeId;
use futures::task::AtomicWaker;
use tokio::time::Instant;

/// A consumer counts as stalled after this time without progress, which is longer than any failover.
const STALLED_AFTER: Duration = Duration::from_secs(30);

/// An idle share reports progress every few seconds. After this time its consumer does not run, and so is behind.
const SILENT_AFTER: Duration = Duration::from_secs(10);

/// The state of one extension, shared by all threads of the node.
pub(super) struct RuntimeState {
    pub(super) node: NodeId,
    pub(super) name: &'static str,
    phase: Mutex<Phase>,
    quota: Mutex<Quota>,
    restarts: AtomicU64,
    /// Whether the running actor has lost a message in a future that runs outside the actor's context.
    lost: AtomicBool,
    waker: AtomicWaker,
    shares: crate::runtime::Locked<BTreeMap<u16, ShareProgress>>,
}

/// The progress of one share of a consumed feed. A share of another node counts as caught up.
struct ShareProgress {
    advanced: Instant,
    /// The last error since the share has advanced.
    error: Option<String>,
    behind_since: Option<Instant>,
}

impl ShareProgress {
    fn lag(&self) -> Duration {
        match self.behind_since {
            Some(since) => since.elapsed(),
            None if self.advanced.elapsed() > SILENT_AFTER => self.advanced.elapsed(),
            None => Duration::ZERO,
        }
    }
}

enum Phase {
    /// The actor is being built, or is restarting.
    Starting,
    Running,
    BackingOff {
        delay: Duration,
        cause: String,
    },
    Ended {
        cause: String,
    },
}

/// An incarnation of an extension's actor: the number of restarts before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Incarnation(pub(super) u64);

impl RuntimeState {
    pub(super) fn new(node: NodeId, name: &'static str) -> Arc<Self> {
        Arc::new(Self {
            node,
            name,
            phase: Mutex::new(Phase::Starting),
            quota: Mutex::default(),
            restarts: AtomicU64::new(0),
            lost: AtomicBool::new(false),
            waker: AtomicWaker::new(),
            shares: Default::default(),
        })
    }

    /// The error for requests while the actor is unavailable.
    pub(super) fn refusal(&self) -> Option<RequestError> {
        let name = self.name;
        let cause = match &*self.phase() {
            Phase::Running => return None,
            Phase::Starting => format!("extension {name} has not started yet"),
            Phase::BackingOff { delay, cause } => {
                format!("extension {name} restarts in {delay:?}; last failure: {cause}")
            }
            Phase::Ended { cause } => format!("extension {name} has ended: {cause}"),
        };
        let node = self.node;
        Some(RequestError::NotServing { node, cause })
    }

    /// The extension's state for the node's status; `None` if the actor can report its state itself.
    pub(super) fn state(&self) -> Option<ExtensionState> {
        match &*self.phase() {
            Phase::Running | Phase::Starting => self.stalled(),
            Phase::BackingOff { delay, cause } => Some(ExtensionState::BackingOff {
                delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
                cause: cause.clone(),
            }),
            Phase::Ended { cause } => Some(ExtensionState::Ended { cause: cause.clone() }),
        }
    }

    pub(super) fn progressed(&self, share: u16, is_caught_up: bool) {
        let (mut shares, now) = (self.shares.lock(), Instant::now());
        let since = shares.get(&share).and_then(|progress| progress.behind_since).unwrap_or(now);
        let behind_since = if is_caught_up { None } else { Some(since) };
        shares.insert(share, ShareProgress { advanced: now, error: None, behind_since });
    }

    /// Records that a share has events to handle.
    pub(super) fn fell_behind(&self, share: u16) {
        if let Some(progress) = self.shares.lock().get_mut(&share) {
            progress.behind_since.get_or_insert_with(Instant::now);
        }
    }

    pub(super) fn failed_to_consume(&self, share: u16, error: String) {
        self.fell_behind(share);
        self.shares.lock().entry(share).and_modify(|progress| progress.error = Some(error));
    }

    /// The lag of the slowest share; `None` if the extension consumes no feed.
    pub(super) fn lag_ms(&self) -> Option<u64> {
        self.shares.lock().values().map(|progress| progress.lag().as_millis() as u64).max()
    }

    fn stalled(&self) -> Option<ExtensionState> {
        let shares = self.shares.lock();
        let slowest = shares.values().min_by_key(|progress| progress.advanced)?;
        let idle = slowest.advanced.elapsed();
        if idle <= STALLED_AFTER {
            return None;
        }
        let cause = slowest.error.clone().unwrap_or_else(|| "its handler has not returned".to_owned());
        Some(ExtensionState::Stalled { for_ms: idle.as_millis() as u64, cause })
    }

    /// Takes a slot for a request of `bytes` bytes, if the quota allows. Dropping the slot returns it to the quota.
    pub(super) fn slot(self: &Arc<Self>, bytes: usize) -> Option<Slot> {
        self.quota().take(bytes).then(|| Slot { state: Arc::clone(self), bytes })
    }

    pub(super) fn restarts(&self) -> u64 {
        self.restarts.load(Ordering::Relaxed)
    }

    pub(super) fn incarnation(&self) -> Incarnation {
        Incarnation(self.restarts())
    }

    /// Records that an incarnation dropped a message without a reply, and returns the error for the message's sender.
    /// If that incarnation's actix context still runs, a future outside the context has panicked, and the incarnation
    /// must end.
    pub(super) fn request_lost(&self, incarnation: Incarnation) -> RequestError {
        if incarnation == self.incarnation() {
            self.lost.store(true, Ordering::Relaxed);
            self.waker.wake();
        }
        RequestError::CallLost { node: self.node, extension: self.name.to_owned() }
    }

    /// Whether this incarnation must end because of a lost message. Wakes `waker` when a message is lost.
    pub(super) fn is_over(&self, waker: &Waker) -> bool {
        self.waker.register(waker);
        self.lost.load(Ordering::Relaxed)
    }

    pub(super) fn starting(&self) {
        *self.phase() = Phase::Starting;
    }

    pub(super) fn running(&self) {
        *self.phase() = Phase::Running;
    }

    pub(super) fn restarted(&self) {
        self.restarts.fetch_add(1, Ordering::Relaxed);
        self.lost.store(false, Ordering::Relaxed);
        self.running();
    }

    pub(super) fn backing_off(&self, delay: Duration, cause: String) {
        *self.phase() = Phase::BackingOff { delay, cause };
    }

    pub(super) fn ended(&self, cause: String) {
        *self.phase() = Phase::Ended { cause };
    }

    /// Marks the extension as `Ended` with this cause, unless an earlier cause is recorded.
    pub(super) fn ended_unless_known(&self, cause: &str) {
        let mut phase = self.phase();
        if !matches!(*phase, Phase::Ended { .. }) {
            let cause = cause.to_owned();
            *phase = Phase::Ended { cause };
        }
    }

    fn phase(&self) -> MutexGuard<'_, Phase> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn quota(&self) -> MutexGuard<'_, Quota> {
        self.quota.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The slot of a request in the extension's quota.
pub(super) struct Slot {
    state: Arc<RuntimeState>,
    bytes: usize,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.state.quota().release(self.bytes);
    }
}
