//! Requests to an extension's actor, from any thread.
//!
//! A sender waits on its own event loop, while the actor's work runs on the extension's thread. An actor that blocks
//! delays only its own requests.

use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler};
use cartwheel::message::Message;
use cartwheel::message::client::RequestError;
use tokio::sync::oneshot;

use super::answered_in::with_incarnation;
use super::request::Request;
use super::runtime_state::RuntimeState;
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
        let slot = self.state.slot(bytes);
        let slot = slot.ok_or_else(RequestError::overloaded)?;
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
