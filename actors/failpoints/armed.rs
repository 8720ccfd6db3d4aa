//! Failpoints in builds with the feature.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Context;

use futures::task::AtomicWaker;

use super::Step;

thread_local! {
    // The trigger of the actor being polled. A poll stays on one thread and polls don't nest, so `step` needs no
    // argument to identify the actor.
    static ARMED: Cell<Trigger> = const { Cell::new(Trigger::NONE) };
}

/// A panic at a step.
#[derive(Clone, Copy)]
struct Trigger {
    step: Step,
    /// The number of steps until the panic; 0 if no panic is armed.
    left: u64,
    fired: bool,
}

impl Trigger {
    const NONE: Self = Self { step: Step::ReplicaCommands, left: 0, fired: false };
}

/// Counts one step of the polled actor, and panics if the actor's trigger has reached this step.
pub(crate) fn step(step: Step) {
    let armed = ARMED.get();
    if armed.left > 0 && armed.step == step {
        let left = armed.left - 1;
        let fired = left == 0;
        ARMED.set(Trigger { step, left, fired });
        assert!(!fired, "failpoint reached: panic at a step");
    }
}

/// The failpoints of a node's actors, in the order in which the actors were started.
#[derive(Default)]
pub struct Failpoints(Mutex<Vec<(&'static str, Failpoint)>>);

impl Failpoints {
    /// Registers an actor that is started.
    pub(crate) fn add(&self, actor: &'static str) -> Failpoint {
        let failpoint = Failpoint(Arc::default());
        self.all().push((actor, failpoint.clone()));
        failpoint
    }

    pub fn actors(&self) -> Vec<&'static str> {
        self.all().iter().map(|(actor, _)| *actor).collect()
    }

    /// Whether the actor with this index has ended permanently.
    pub fn has_ended(&self, index: usize) -> bool {
        self.get(index).0.ended.load(Ordering::Relaxed)
    }

    /// Wakes the actor with this index, and makes the actor panic at that poll.
    pub fn panic_soon(&self, index: usize) {
        let Failpoint(state) = self.get(index);
        state.due.store(true, Ordering::Relaxed);
        state.waker.wake();
    }

    /// Makes the actor with this index panic at the `count`th step of a kind of work.
    pub fn panic_at(&self, index: usize, step: Step, count: u64) {
        let (left, fired) = (count, false);
        self.get(index).0.replace(Trigger { step, left, fired });
    }

    /// Whether the actor has panicked at the armed step.
    pub fn has_fired(&self, index: usize) -> bool {
        self.get(index).0.trigger().fired
    }

    /// Cancels the actor's armed panic. Returns whether the actor had already panicked at the armed step.
    pub fn disarm(&self, index: usize) -> bool {
        self.get(index).0.replace(Trigger::NONE).fired
    }

    fn get(&self, index: usize) -> Failpoint {
        self.all()[index].1.clone()
    }

    fn all(&self) -> MutexGuard<'_, Vec<(&'static str, Failpoint)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
pub(crate) struct Failpoint(Arc<State>);

struct State {
    due: AtomicBool,
    ended: AtomicBool,
    waker: AtomicWaker,
    trigger: Mutex<Trigger>,
}

impl Default for State {
    fn default() -> Self {
        Self {
            due: AtomicBool::new(false),
            ended: AtomicBool::new(false),
            waker: AtomicWaker::new(),
            trigger: Mutex::new(Trigger::NONE),
        }
    }
}

impl Failpoint {
    /// Records that the actor has ended permanently.
    pub(crate) fn end(&self) {
        self.0.ended.store(true, Ordering::Relaxed);
    }

    /// Polls an actor and catches its panic; the returned flag says whether a failpoint caused the panic.
    pub(crate) fn poll<T>(
        &self,
        task: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> T,
    ) -> (Result<T, Box<dyn Any + Send>>, bool) {
        let Self(state) = self;
        state.waker.register(task.waker());
        let due = state.due.swap(false, Ordering::Relaxed);
        let before = state.replace(Trigger::NONE);
        ARMED.set(before);
        let polled = catch_unwind(AssertUnwindSafe(|| {
            assert!(!due, "failpoint reached: panic at a poll");
            poll(task)
        }));
        let after = ARMED.replace(Trigger::NONE);
        state.replace(after);
        (polled, due || after.fired && !before.fired)
    }
}

impl State {
    fn trigger(&self) -> MutexGuard<'_, Trigger> {
        self.trigger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replace(&self, trigger: Trigger) -> Trigger {
        std::mem::replace(&mut *self.trigger(), trigger)
    }
}
