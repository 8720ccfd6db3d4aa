//! The drain of a stopping node: its sessions end so that no request is left in doubt.
//!
//! A session stops reading, answers the requests that it has started, and sends `NotServing` as its last frame. The
//! other side may then send its unanswered requests to another node, as after GOAWAY in HTTP/2 (RFC 9113, section 6.8).

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::admission::ListenerKind;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use tokio::io::ReadHalf;
use tokio::time::{sleep, timeout};

use super::accept::ConnectionState;
use super::refusals::last_frame;
use crate::frames::{FrameReader, Outbox};
use crate::runtime::{Locked, Stream};

/// How long the sessions of one listener may take to end. Few requests have a longer timeout.
const SESSIONS_TIMEOUT: Duration = Duration::from_secs(6);

/// How long a session waits for the other side to close, which could otherwise lose the last frame to a reset.
const LINGER: Duration = Duration::from_millis(500);

const POLL: Duration = Duration::from_millis(5);

#[derive(Clone, Copy)]
pub enum Stage {
    Serving = 1,
    /// Probes fail, and requests are still served.
    Unready,
    ClosingClients,
    ClosingPeers,
}

/// The stage of a node between its start and its stop, and its open sessions.
#[derive(Default)]
pub struct Drain {
    /// A [`Stage`], or zero while the node starts.
    stage: AtomicU8,
    begun: tokio::sync::SetOnce<()>,
    clients: Sessions,
    peers: Sessions,
}

type Sessions = Locked<Vec<Weak<Session>>>;

/// A session that a drain waits for, until this value is dropped.
pub struct Session(Arc<ConnectionState>);

impl Drain {
    pub fn enter(&self, stage: Stage) {
        self.stage.fetch_max(stage as u8, Ordering::SeqCst);
        if !self.is_serving() {
            let _already = self.begun.set(());
        }
    }

    /// Waits until the node is about to stop.
    pub async fn begun(&self) {
        self.begun.wait().await;
    }

    pub fn is_serving(&self) -> bool {
        self.stage.load(Ordering::SeqCst) == Stage::Serving as u8
    }

    pub fn is_closing(&self, listener_kind: ListenerKind) -> bool {
        self.stage.load(Ordering::SeqCst) >= self.of(listener_kind).0 as u8
    }

    /// Adds a session, which a drain tells through [`ConnectionState::replaced`]. Check [`Self::is_closing`] afterwards.
    pub(super) fn add(&self, listener_kind: ListenerKind, state: &Arc<ConnectionState>) -> Arc<Session> {
        let (session, mut sessions) = (Arc::new(Session(Arc::clone(state))), self.of(listener_kind).1.lock());
        // Remove ended sessions only when the list is full, which keeps the amortized cost constant.
        if sessions.len() == sessions.capacity() {
            sessions.retain(|session| session.strong_count() > 0);
            let len = sessions.len();
            sessions.reserve(len);
        }
        sessions.push(Arc::downgrade(&session));
        session
    }

    /// Ends the sessions of clients, and then those of peers. Returns how many sessions did not end in time.
    pub async fn close(&self) -> usize {
        self.close_sessions(ListenerKind::Client).await + self.close_sessions(ListenerKind::Bridge).await
    }

    async fn close_sessions(&self, listener_kind: ListenerKind) -> usize {
        let (stage, sessions) = self.of(listener_kind);
        self.enter(stage);
        let sessions = sessions.lock().clone();
        sessions.iter().filter_map(Weak::upgrade).for_each(|session| session.0.replace());
        let open = || sessions.iter().filter(|session| session.strong_count() > 0).count();
        let ended = async {
            while open() > 0 {
                sleep(POLL).await;
            }
        };
        timeout(SESSIONS_TIMEOUT, ended).await.map_or_else(|_| open(), |()| 0)
    }

    fn of(&self, listener_kind: ListenerKind) -> (Stage, &Sessions) {
        match listener_kind {
            ListenerKind::Client => (Stage::ClosingClients, &self.clients),
            ListenerKind::Bridge => (Stage::ClosingPeers, &self.peers),
        }
    }
}

pub fn stopping(node: NodeId) -> RequestError {
    RequestError::NotServing { node, cause: "it is stopping".to_owned() }
}

/// Ends a session that reads no more requests. `written` writes the outbox until the outbox is closed.
pub(super) async fn end_session(
    node: NodeId,
    outbox: &Outbox,
    reader: &mut FrameReader<ReadHalf<Box<dyn Stream>>>,
    written: impl Future<Output = ()>,
) {
    let answered = async {
        // A long reply is sent in chunks, which the last frame would overtake.
        while outbox.is_busy() && !outbox.is_closed() && !failpoints::is_planted(PlantedBug::DrainWithoutWaiting) {
            sleep(POLL).await;
        }
        // The push fails only if the connection is closed already.
        let _ = outbox.push(&last_frame(stopping(node)));
        outbox.close();
    };
    let told = async {
        futures::join!(answered, written);
        sleep(LINGER).await;
    };
    tokio::select! {
        biased;
        () = told => {}
        () = reader.drain() => {}
    }
}
