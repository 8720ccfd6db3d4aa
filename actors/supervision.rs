//! Supervision that survives panics.
//!
//! actix's own supervisor does not restart an actor that panicked. This supervisor polls the actor's context itself and
//! catches the unwind: address, mailbox and queued messages survive, and only the message being handled is lost.
//! `restarting` gets the old struct, so `restarting` has to rebuild all state.
//!
//! Extensions have a separate supervisor (`extension/supervisor.rs`), since an extension's failures must not end the
//! node.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, ready};

use actix::dev::ContextFut;
use actix::{Actor, Addr, Context, Supervised};
use cartwheel::util::{RestartBudget, RestartRule};

use crate::failpoints::{Failpoint, Failpoints};
use crate::runtime::{Clock, Mailbox, SharedStats};

/// State shared by the supervisors of a node.
pub struct Supervision {
    budget: RestartRule,
    clock: Arc<dyn Clock>,
    /// Restarts by the name of the actor.
    restarts: SharedStats<BTreeMap<&'static str, u64>>,
    failpoints: Failpoints,
    /// Called with the name of an actor whose restart budget is spent.
    exhausted: Box<dyn Fn(&'static str) + Send + Sync>,
}

impl Supervision {
    /// Creates supervision with a restart budget. `exhausted` is called when an actor has spent the budget, and decides
    /// whether the node ends.
    pub fn new(
        budget: RestartRule,
        clock: Arc<dyn Clock>,
        exhausted: impl Fn(&'static str) + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            budget,
            clock,
            restarts: SharedStats::default(),
            failpoints: Failpoints::default(),
            exhausted: Box::new(exhausted),
        })
    }

    /// The number of restarts of all actors. An extension's restart counts only if a failpoint caused the panic.
    pub fn restarts(&self) -> u64 {
        self.restarts.lock().values().sum()
    }

    pub(crate) fn restarts_by_actor(&self) -> BTreeMap<&'static str, u64> {
        self.restarts.lock().clone()
    }

    pub(crate) fn count_restart(&self, actor: &'static str) {
        *self.restarts.lock().entry(actor).or_default() += 1;
    }

    #[cfg(feature = "failpoints")]
    pub fn failpoints(&self) -> &Failpoints {
        &self.failpoints
    }

    pub(crate) fn failpoint(&self, actor: &'static str) -> Failpoint {
        self.failpoints.add(actor)
    }

    /// Starts an actor on the event loop of the caller.
    pub fn start<A>(self: &Arc<Self>, name: &'static str, mailbox: Mailbox<A>, actor: A)
    where
        A: Actor<Context = Context<A>> + Supervised,
    {
        self.start_while(name, mailbox, actor, || true);
    }

    /// Like `start`, for an actor that may end permanently when no longer needed.
    pub fn start_while<A>(
        self: &Arc<Self>,
        name: &'static str,
        mailbox: Mailbox<A>,
        actor: A,
        is_needed: impl Fn() -> bool + 'static,
    ) where
        A: Actor<Context = Context<A>> + Supervised,
    {
        self.restarts.lock().entry(name).or_default();
        actix_rt::spawn(Supervisor {
            name,
            address: mailbox.address(),
            actor: mailbox.into_context().into_future(actor),
            failpoint: self.failpoint(name),
            supervision: Arc::clone(self),
            recent: RestartBudget::new(self.budget),
            is_needed: Box::new(is_needed),
        });
    }
}

struct Supervisor<A: Actor<Context = Context<A>> + Supervised> {
    name: &'static str,
    actor: ContextFut<A, Context<A>>,
    /// Keeps the actor restartable. actix does not restart an actor that has no address left, so an actor that receives
    /// no messages, like a link, would end at its first panic.
    address: Addr<A>,
    failpoint: Failpoint,
    supervision: Arc<Supervision>,
    recent: RestartBudget,
    is_needed: Box<dyn Fn() -> bool>,
}

impl<A: Actor<Context = Context<A>> + Supervised> Future for Supervisor<A> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, task: &mut std::task::Context<'_>) -> Poll<()> {
        loop {
            let Self { actor, failpoint, .. } = &mut *self;
            let end = ready!(poll(actor, failpoint, task));
            if let End::Panicked { reason, .. } = end {
                tracing::error!(actor = self.name, panic = reason, "actor panicked");
            } else if !(self.is_needed)() {
                self.failpoint.end();
                return Poll::Ready(());
            }
            let now = self.supervision.clock.now();
            if !self.recent.failed(now) {
                tracing::error!(actor = self.name, "restart budget spent");
                (self.supervision.exhausted)(self.name);
                return Poll::Ready(());
            }
            let actor = &mut self.actor;
            match catch_unwind(AssertUnwindSafe(|| actor.restart())) {
                Ok(true) => {}
                // A failed restart is treated like a spent restart budget.
                Ok(false) => {
                    let reachable = self.address.connected();
                    tracing::error!(actor = self.name, reachable, "actor did not restart");
                    (self.supervision.exhausted)(self.name);
                    return Poll::Ready(());
                }
                Err(panic) => {
                    let panic = reason(panic);
                    tracing::error!(actor = self.name, panic, "actor panicked in its restart");
                    (self.supervision.exhausted)(self.name);
                    return Poll::Ready(());
                }
            }
            self.supervision.count_restart(self.name);
        }
    }
}

/// The end of an actor's incarnation.
pub(crate) enum End {
    /// The actor stopped itself.
    Stopped,
    /// The actor panicked. `planned` is true if a failpoint caused the panic.
    Panicked { reason: String, planned: bool },
}

/// Polls an actor and catches its panic. Returns `Ready` when the actor has stopped or panicked.
pub(crate) fn poll<A: Actor<Context = Context<A>>>(
    actor: &mut ContextFut<A, Context<A>>,
    failpoint: &Failpoint,
    task: &mut std::task::Context<'_>,
) -> Poll<End> {
    let (polled, planned) = failpoint.poll(task, |task| Pin::new(actor).poll(task));
    match polled {
        Ok(polled) => polled.map(|()| End::Stopped),
        Err(panic) => {
            let reason = reason(panic);
            Poll::Ready(End::Panicked { reason, planned })
        }
    }
}

/// Extracts the text of a panic. Dropping the panic's payload may panic again, repeatedly.
pub(crate) fn reason(panic: Box<dyn Any + Send>) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    let text = text.unwrap_or("no text").to_owned();
    if let Err(again) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
        std::mem::forget(again);
    }
    text
}
