//! Finds out which incarnation of an extension's actor replied to a message, or dropped the message.
//!
//! A message may stay in the mailbox across a restart, and the sender may see the reply even later. The sender's waker
//! is called at the moment of the reply or the drop, so the waker records the incarnation.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Wake, Waker};

use futures::task::AtomicWaker;
use tokio::task::unconstrained;

use super::runtime_state::{Incarnation, RuntimeState};

/// Waits for a reply, and also returns the incarnation that has sent the reply or dropped the message.
pub(super) async fn with_incarnation<F: Future>(state: &Arc<RuntimeState>, reply: F) -> (F::Output, Incarnation) {
    let witness = Witness::new(state);
    let waker = Waker::from(Arc::clone(&witness));
    // Disable tokio's task budget: a spent budget would call the waker again, after the message was dropped.
    let mut reply = pin!(unconstrained(reply));
    let reply = poll_fn(|task| {
        witness.waiting.register(task.waker());
        reply.as_mut().poll(&mut Context::from_waker(&waker))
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
