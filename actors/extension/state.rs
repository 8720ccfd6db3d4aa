//! The state of an extension in the status of its node.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, Message, MessageResponse};
use cartwheel::message::client::{ExtensionState, ExtensionStatus};
use futures::future::{FutureExt, LocalBoxFuture};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::mailbox_proxy::MailboxProxy;
use super::runtime_state::RuntimeState;

/// Asks an extension's actor for its state.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "State")]
pub struct Inspect;

/// The state of an extension's actor: a few named values, ordered by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, MessageResponse)]
pub struct State(BTreeMap<String, String>);

impl State {
    /// An empty state.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a value.
    pub fn with(mut self, name: &str, value: impl Display) -> Self {
        self.0.insert(name.to_owned(), value.to_string());
        self
    }
}

/// How long a status request waits for the state of one extension.
const INSPECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Asks one extension for its state.
pub(crate) struct Inspection {
    runtime: Arc<RuntimeState>,
    inspect: Box<InspectFn>,
    /// Allows one `Inspect` at a time, so that requests don't pile up at a blocked extension.
    permit: Arc<Semaphore>,
}

type InspectFn = dyn Fn(oneshot::Sender<State>, OwnedSemaphorePermit) + Send + Sync;

/// Reads an actor's state, on the extension's thread.
pub(super) type Show<A> = fn(MailboxProxy<A>) -> LocalBoxFuture<'static, Option<State>>;

pub(super) fn show<A>(mailbox: MailboxProxy<A>) -> LocalBoxFuture<'static, Option<State>>
where
    A: Actor<Context = Context<A>> + Handler<Inspect>,
{
    async move { mailbox.send(Inspect).await.ok() }.boxed_local()
}

impl Inspection {
    /// Without `show`, the status only says whether the actor is blocked.
    pub(super) fn new<A>(mailbox: MailboxProxy<A>, show: Option<Show<A>>) -> Self
    where
        A: Actor<Context = Context<A>>,
    {
        let runtime = Arc::clone(&mailbox.state);
        let inspect = move |reply: oneshot::Sender<State>, permit| {
            let here = mailbox.clone();
            mailbox.run(move || async move {
                let state = match show {
                    Some(show) => show(here).await,
                    None => Some(State::new()),
                };
                drop(permit);
                // The sender may have stopped waiting.
                let _ = state.map(|state| reply.send(state));
            });
        };
        Self { runtime, inspect: Box::new(inspect), permit: Arc::new(Semaphore::new(1)) }
    }

    /// The extension's name and restart count, read without a message to the actor.
    pub(crate) fn restarts(&self) -> (&'static str, u64) {
        (self.runtime.name, self.runtime.restarts())
    }

    /// The extension's entry in the node's status.
    pub(crate) async fn status(&self) -> ExtensionStatus {
        let state = match self.runtime.state() {
            Some(state) => state,
            None => self.inspect().await,
        };
        let (name, restarts) = self.restarts();
        ExtensionStatus { name: name.to_owned(), restarts, state, lag_ms: self.runtime.lag_ms() }
    }

    async fn inspect(&self) -> ExtensionState {
        match tokio::time::timeout(INSPECT_TIMEOUT, self.shown()).await {
            Ok(Some(State(values))) => ExtensionState::Shown(values.into_iter().collect()),
            // Read the state again: the `Inspect` request may have made the actor fail.
            _ => self.runtime.state().unwrap_or(ExtensionState::Silent),
        }
    }

    async fn shown(&self) -> Option<State> {
        let permit = Arc::clone(&self.permit).acquire_owned().await.ok()?;
        let (reply, shown) = oneshot::channel();
        (self.inspect)(reply, permit);
        shown.await.ok()
    }
}
