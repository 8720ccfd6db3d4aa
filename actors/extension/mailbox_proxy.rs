//! Requests to an extension's actor, from any thread.
//!
//! A sender waits on its own event loop, while the actor's work runs on the extension's thread. An actor that blocks
//! delays only its own requests.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{self, Wake, Waker};

use actix::{Actor, Addr, Context, Handler};
use cartwheel::message::Message;
use cartwheel::message::client::RequestError;
use futures::task::AtomicWaker;
use tokio::sync::oneshot;
use tokio::task::unconstrained;

use super::runtime_state::{Incarnation, RuntimeState};
use crate::runtime::Shards;

/// The mailbox of an extension's actor, for senders on any thread.
pub(super) struct MailboxProxy<A: Actor> {
    pub(super) state: Arc<RuntimeState>,
    pub(super) shards: Arc<dyn Shards>,
    pub(super) address: Addr<A>,
}

impl<A: Actor> Clone for MailboxProxy<A> {
    fn clone(&self) -> Self {
        Self { state: Arc::clone(&self.state), shards: Arc::clone(&self.shards), address: self.address.clone() }
    }
}

impl<A: Actor<Context = Context<A>>> MailboxProxy<A> {
    /// Sends a request of `bytes` bytes to the actor. The request holds its quota slot until the handler has ended,
    /// even if the sender stops waiting.
    pub(super) async fn request<M>(self, message: M, bytes: usize) -> Result<M::Reply, RequestError>
    where
        A: Handler<Request<M>>,
        M: Message + Send + 'static,
        M::Reply: Send + 'static,
    {
        if let Some(refusal) = self.state.refusal() {
            return Err(refusal);
        }
        let slot = self.state.slot(bytes).ok_or_else(RequestError::overloaded)?;
        let incarnation = self.state.incarnation();
        let (sender, receiver) = oneshot::channel();
        let proxy = self.clone();
        self.run(move || async move {
            // Skip the request if its sender has stopped waiting while the extension was busy.
            if !sender.is_closed() {
                let outcome = proxy.send(Request(message)).await;
                drop(slot);
                // The sender may have stopped waiting.
                let _ = sender.send(outcome.and_then(|reply| reply));
            }
        });
        let received = receiver.await;
        received.unwrap_or_else(|_| Err(self.state.request_lost(incarnation)))
    }

    /// Sends a message to the actor. Call this only on the extension's thread.
    pub(super) async fn send<T>(&self, message: T) -> Result<T::Result, RequestError>
    where
        A: Handler<T>,
        T: actix::Message + Send + 'static,
        T::Result: Send,
    {
        let sent = self.address.send(message);
        let (reply, incarnation) = with_incarnation(&self.state, sent).await;
        reply.map_err(|_| self.state.request_lost(incarnation))
    }

    /// Runs `work` on the extension's thread.
    pub(super) fn run<F>(&self, work: impl FnOnce() -> F + Send + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        let begin = move || {
            actix_rt::spawn(work());
        };
        self.shards.run_extension(self.state.name, Box::new(begin));
    }
}
/// A request to an extension's actor, from this node, another node or a client.
///
/// Errors specific to the extension belong in the reply type; `RequestError` is for failures common to
/// all requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request<M>(pub M);

impl<M: Message + 'static> actix::Message for Request<M>
where
    M::Reply: 'static,
{
    type Result = Result<M::Reply, RequestError>;
}

// Finds out which incarnation of an extension's actor replied to a message, or dropped the message.
//
// A message may stay in the mailbox across a restart, and the sender may see the reply even later. The sender's waker
// is called at the moment of the reply or the drop, so the waker records the incarnation.

/// Waits for a reply, and also returns the incarnation that has sent the reply or dropped the message.
pub(super) async fn with_incarnation<F: Future>(state: &Arc<RuntimeState>, reply: F) -> (F::Output, Incarnation) {
    let witness = Witness::new(state);
    let waker = Waker::from(Arc::clone(&witness));
    // Disable tokio's task budget: a spent budget would call the waker again, after the message was dropped.
    let mut reply = pin!(unconstrained(reply));
    let reply = poll_fn(|task| {
        witness.waiting.register(task.waker());
        reply.as_mut().poll(&mut task::Context::from_waker(&waker))
    });
    let reply = reply.await;
    let incarnation = witness.incarnation.load(Ordering::Relaxed);
    (reply, Incarnation(incarnation))
}

struct Witness {
    state: Arc<RuntimeState>,
    /// The incarnation at the last call of the waker.
    incarnation: AtomicU64,
    waiting: AtomicWaker,
}

impl Witness {
    fn new(state: &Arc<RuntimeState>) -> Arc<Self> {
        Arc::new(Self {
            state: Arc::clone(state),
            incarnation: AtomicU64::new(state.incarnation().0),
            waiting: AtomicWaker::new(),
        })
    }
}

impl Wake for Witness {
    fn wake(self: Arc<Self>) {
        let Incarnation(incarnation) = self.state.incarnation();
        self.incarnation.store(incarnation, Ordering::Relaxed);
        self.waiting.wake();
    }
}

#[cfg(test)]
mod tests {
    use cartwheel::node::NodeId;
    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_dropped_message_belongs_to_the_incarnation_that_dropped_it() {
        let state = RuntimeState::new(NodeId(1), "watched");
        let (sender, receiver) = oneshot::channel::<()>();
        let mut waiting = Box::pin(with_incarnation(&state, receiver));
        assert!(waiting.as_mut().now_or_never().is_none());
        state.restarted();
        drop(sender);
        state.restarted();
        let (reply, incarnation) = waiting.now_or_never().expect("it was dropped");
        assert!(reply.is_err());
        assert!(incarnation == Incarnation(1), "neither where it was sent nor where the sender looked");
    }
}
