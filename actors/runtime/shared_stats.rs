//! Values that actors change in place and every thread reads.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A value whose lock is held only as long as a copy takes, so that readers never wait for an actor. Unlike a
/// [`Snapshot`](super::Snapshot), it is updated without an allocation.
#[derive(Debug, Default)]
pub struct Locked<T>(Mutex<T>);

impl<T> Locked<T> {
    pub fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    /// Locks the value. Release the guard at once.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stats: for reporting only, never for decisions.
pub type SharedStats<T> = Locked<T>;
