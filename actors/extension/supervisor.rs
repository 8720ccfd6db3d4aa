//! The supervisor of an extension's actor, on the extension's thread.
//!
//! The supervisor restarts an extension's actor like any actor of the node, but with a separate budget and a growing
//! backoff. After too many failures the extension stops while the node continues.
//!
//! actix runs the futures that handlers return outside the actor's context, in the current `LocalSet`. Each incarnation
//! has its own `LocalSet`, so that all these futures end with the incarnation, and waiting senders get an error.

use std::convert::Infallible;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::{Poll, ready};

use actix::dev::ContextFut;
use actix::{Actor, ActorContext, Context, Supervised};
use cartwheel::util::RestartBudget;
use futures::future::{FutureExt, LocalBoxFuture};
use tokio::sync::oneshot;
use tokio::task::LocalSet;

use super::runtime_state::RuntimeState;
use crate::failpoints::Failpoint;
use crate::runtime::Clock;
use crate::supervision::{End, Supervision, poll, reason};

/// Runs one actor through all its incarnations.
pub(super) struct ExtensionSupervisor<A> {
    pub(super) state: Arc<RuntimeState>,
    pub(super) make: Box<dyn Fn() -> A>,
    pub(super) restarts: RestartBudget,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) failpoint: Failpoint,
    pub(super) supervision: Arc<Supervision>,
}

/// Marks the extension as ended even if its thread was stopped or its supervisor panicked.
struct EndMarker(Arc<RuntimeState>);

impl Drop for EndMarker {
    fn drop(&mut self) {
        self.0.ended_unless_known("the extension's thread has stopped, or its supervisor has panicked");
    }
}

/// The end of an incarnation.
enum Exit {
    /// A failpoint caused the panic, which doesn't count against the restart budget.
    Planned,
    Failed(String),
}

impl<A> ExtensionSupervisor<A>
where
    A: Actor<Context = Context<A>> + Supervised,
{
    /// Runs the actor until its restart budget is spent. `consumer` sends the events of a change feed, and is polled
    /// only while the actor runs; `started` is dropped when the factory has returned or panicked.
    pub(super) async fn run(
        mut self,
        context: Context<A>,
        mut consumer: LocalBoxFuture<'static, Infallible>,
        started: oneshot::Sender<Infallible>,
    ) {
        let _marker = EndMarker(Arc::clone(&self.state));
        let Some(actor) = self.make_first(started).await else {
            return;
        };
        let mut actor = context.into_future(actor);
        let mut tasks = LocalSet::new();
        loop {
            let incarnation = async {
                tokio::select! {
                    biased;
                    exit = poll_fn(|task| self.poll(&mut actor, task)) => exit,
                    never = &mut consumer => match never {},
                }
            };
            let exit = tasks.run_until(incarnation).await;
            drop_caught(tasks);
            tasks = LocalSet::new();
            if !self.restart(&mut actor, &tasks, exit).await {
                break;
            }
        }
        // Drop the consumer first: ending the actor may take arbitrarily long.
        drop(consumer);
        self.end(actor);
    }

    fn end(&self, mut actor: ContextFut<A, Context<A>>) {
        let tasks = LocalSet::new();
        let _entered = tasks.enter();
        // Poll the actor a last time before dropping it: a panic during another panic would abort the process.
        actor.ctx().stop();
        let _ = poll_fn(|task| poll(&mut actor, &self.failpoint, task)).now_or_never();
        actor.ctx().terminate();
        drop_caught(actor);
    }

    async fn make_first(&mut self, started: oneshot::Sender<Infallible>) -> Option<A> {
        let mut started = Some(started);
        loop {
            match catch_unwind(AssertUnwindSafe(&self.make)) {
                Ok(actor) => {
                    self.state.running();
                    return Some(actor);
                }
                Err(panic) => {
                    drop(started.take());
                    let cause = format!("the factory panicked: {}", reason(panic));
                    if !self.back_off(cause).await {
                        return None;
                    }
                }
            }
        }
    }

    fn poll(&self, actor: &mut ContextFut<A, Context<A>>, task: &mut std::task::Context<'_>) -> Poll<Exit> {
        if self.state.is_over(task.waker()) {
            let cause = "a future of the actor panicked".to_owned();
            return Poll::Ready(Exit::Failed(cause));
        }
        Poll::Ready(match ready!(poll(actor, &self.failpoint, task)) {
            End::Panicked { planned: true, .. } => Exit::Planned,
            End::Panicked { reason, .. } => Exit::Failed(format!("the actor panicked: {reason}")),
            End::Stopped => Exit::Failed("the actor stopped itself".to_owned()),
        })
    }

    /// Starts the next incarnation of the actor in a new `LocalSet`. Returns false if the actor is not restarted.
    async fn restart(&mut self, actor: &mut ContextFut<A, Context<A>>, tasks: &LocalSet, exit: Exit) -> bool {
        let mut failure = match exit {
            Exit::Failed(cause) => Some(cause),
            Exit::Planned => {
                self.supervision.count_restart(self.state.name);
                None
            }
        };
        loop {
            if let Some(cause) = failure.take()
                && !self.back_off(cause).await
            {
                return false;
            }
            let restart = || {
                let _entered = tasks.enter();
                actor.restart()
            };
            match catch_unwind(AssertUnwindSafe(restart)) {
                Ok(true) => {
                    self.state.restarted();
                    return true;
                }
                Ok(false) => failure = Some("the actor has no address left".to_owned()),
                Err(panic) => {
                    let reason = reason(panic);
                    failure = Some(format!("the actor panicked in its restart: {reason}"));
                }
            }
        }
    }

    /// Backs off after a failure. Returns false if the restart budget is spent.
    async fn back_off(&mut self, cause: String) -> bool {
        let (extension, restarts) = (self.state.name, self.restarts.failed(self.clock.now()));
        let (failures, delay) = (self.restarts.recent(), self.restarts.delay());
        if !restarts {
            let cause = format!("{failures} failures in a short time, the last: {cause}");
            tracing::error!(extension, cause, "extension ended; the node continues");
            self.state.ended(cause);
            return false;
        }
        tracing::error!(
            extension,
            cause,
            delay_ms = delay.as_millis(),
            failures,
            "extension failed: restart after a delay"
        );
        self.state.backing_off(delay, cause);
        tokio::time::sleep(delay).await;
        self.state.starting();
        true
    }
}

/// Drops a value whose drop may panic.
fn drop_caught<T>(value: T) {
    let dropped = catch_unwind(AssertUnwindSafe(|| drop(value)));
    dropped.unwrap_or_else(|panic| drop(reason(panic)));
}
