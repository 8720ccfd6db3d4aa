//! Connection to one node, with many requests in flight and replies in any order.
//!
//! ```text
//!   call ──▶ credits ──▶ outbox ──▶ writer ══▶ node
//!     ▲                                          ║
//!     └── reply, by call id ◀─── reader ◀════════╝       timer: expired calls, silent nodes
//! ```
//!
//! A connection's reader, writer and timer all run in one task. A caller queues its frame and waits. The writer
//! combines all queued frames into one write, and the reader passes each reply to its caller. Memory is bounded: the
//! node's credits limit the requests in flight, and [`OUTBOX_LEN_MAX`] limits the queued bytes.

mod calls;
mod open;
mod run;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::Kind;
use cartwheel_wire::message::frame::{Flags, Frame, HEADER_LEN};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::attempt::{AttemptError, Failure};
use crate::connection_error::ConnectionError;
use crate::error::Error;
use calls::{Calls, Entered, Lost};

pub(crate) use open::{Credentials, Handshake, Opened};

/// Maximum total size of queued requests, somewhat more than the longest frame. Callers wait while the queue is full.
const OUTBOX_LEN_MAX: usize = 12 * 1024 * 1024;

/// With more unwritten bytes than this, a new request waits for the network rather than for the node.
const BACKLOG_LEN: usize = 64 * 1024;

/// A connection after its handshake.
#[derive(Debug)]
pub(crate) struct Connection {
    /// Maximum length of a frame to the node.
    frame_limit: u32,
    /// Credits for further requests in flight.
    credits: Semaphore,
    /// Free bytes in the outbox.
    outbox_bytes: Semaphore,
    calls: Mutex<Calls>,
    /// Notified when the outbox is no longer empty.
    queued: Notify,
    /// Notified when a new call's deadline is earlier than the timer.
    rearmed: Notify,
}

impl Connection {
    /// Sends a request and waits for its reply, or for the deadline.
    pub(crate) async fn call(
        &self,
        kind: Kind,
        flags: Flags,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Frame, Failure> {
        let _credit = self.acquire(&self.credits, 1, deadline).await?;
        let weight = outbox_weight(&body);
        let bytes = self.acquire(&self.outbox_bytes, weight, deadline).await?;
        let entered = self.enter(kind, flags, body, deadline)?;
        // The writer returns these permits when the frame is written.
        bytes.forget();
        self.wait(entered).await
    }

    /// Whether the connection has ended; the connection's task may not have noticed yet.
    pub(crate) fn has_ended(&self) -> bool {
        self.credits.is_closed()
    }

    /// Whether the node has sent data within the time `recent`, or large requests are still being written.
    pub(crate) fn is_transferring(&self, recent: Duration) -> bool {
        let has_backlog = self.outbox_bytes.available_permits() + BACKLOG_LEN < OUTBOX_LEN_MAX;
        has_backlog || self.calls().quiet_for(Instant::now()) < recent
    }

    pub(crate) fn check_len(&self, body: &Bytes) -> Result<(), Error> {
        // The limit excludes the four bytes of the length field.
        let len = (HEADER_LEN - 4 + body.len()) as u64;
        let limit = u64::from(self.frame_limit);
        if len > limit { Err(Error::RequestTooLong { len, limit }) } else { Ok(()) }
    }

    async fn acquire<'a>(
        &self,
        semaphore: &'a Semaphore,
        permits: u32,
        deadline: Instant,
    ) -> Result<SemaphorePermit<'a>, Failure> {
        if let Ok(permit) = semaphore.try_acquire_many(permits) {
            return Ok(permit);
        }
        match timeout_at(deadline, semaphore.acquire_many(permits)).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_closed)) => Err(Failure::unsent(self.end_cause().into())),
            Err(_elapsed) => Err(Failure::unsent(AttemptError::NoReply)),
        }
    }

    fn end_cause(&self) -> Arc<ConnectionError> {
        self.calls().ended().cloned().unwrap_or_else(|| Arc::new(ConnectionError::Closed { unread: 0 }))
    }

    fn enter(&self, kind: Kind, flags: Flags, body: Bytes, deadline: Instant) -> Result<Entered, Failure> {
        let now = Instant::now();
        if deadline <= now {
            return Err(Failure::unsent(AttemptError::NoReply));
        }
        let entered = self.calls().enter(kind, flags, body, now, deadline);
        let entered = entered.map_err(|cause| Failure::unsent(cause.into()))?;
        if entered.wake_writer {
            self.queued.notify_one();
        }
        if entered.wake_timer {
            self.rearmed.notify_one();
        }
        Ok(entered)
    }

    async fn wait(&self, entered: Entered) -> Result<Frame, Failure> {
        let mut entry = Entry { connection: self, call: Some(entered.call) };
        let outcome = entered.answer.await;
        // The call has ended, so the guard has nothing to remove.
        entry.call = None;
        let cause = match outcome {
            Ok(Ok(frame)) => return Ok(frame),
            Ok(Err(Lost::Broken(cause))) if cause.is_drained() => {
                return Err(Failure::unsent(cause.into()));
            }
            Ok(Err(Lost::Broken(cause))) => AttemptError::Connection(cause),
            // `Err`: the connection's task was dropped with the client.
            Ok(Err(Lost::Expired)) | Err(_) => AttemptError::NoReply,
        };
        Err(Failure { cause, sent: true })
    }

    /// Ends every call in flight and refuses new calls.
    fn end(&self, cause: &Arc<ConnectionError>) {
        self.calls().end(cause);
        self.credits.close();
        self.outbox_bytes.close();
    }

    fn calls(&self) -> MutexGuard<'_, Calls> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outbox capacity that a frame uses. An oversized frame uses the whole outbox, and is sent alone.
fn outbox_weight(body: &Bytes) -> u32 {
    u32::try_from((HEADER_LEN + body.len()).min(OUTBOX_LEN_MAX)).unwrap_or(u32::MAX)
}

/// Guard that removes a call from the table when its caller stops waiting.
struct Entry<'a> {
    connection: &'a Connection,
    call: Option<u64>,
}

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        if let Some(call) = self.call {
            self.connection.calls().forget(call);
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_wire::message::hello::Welcome;
    use cartwheel_wire::node::{IncarnationId, NodeId, StoreId};
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_cancelled_call_is_removed_and_returns_its_credit() {
        let welcome = Welcome {
            version: 1,
            time_ms: 0,
            cluster: Vec::new(),
            node: NodeId(1),
            store: StoreId(1),
            incarnation: IncarnationId(3),
            credits: 1,
            frame_limit: 100,
            state: cartwheel_wire::message::hello::RebuildState::Complete,
            remembered: None,
            growth: None,
            generation: Default::default(),
            time_unverified: false,
        };
        let connection = Connection::new(welcome);
        for _ in 0..2 {
            let deadline = Instant::now() + Duration::from_secs(1);
            let call = connection.call(Kind(16), Flags::REQUEST, Bytes::new(), deadline);
            assert!(call.now_or_never().is_none(), "the call is dropped while it waits");
            assert_eq!(connection.credits.available_permits(), 1);
            assert_eq!(connection.calls().in_flight(), 0);
        }
    }
}
