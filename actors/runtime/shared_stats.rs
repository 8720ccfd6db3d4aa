//! Values that actors change in place and every thread reads.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A value that is locked only for the time of a copy, so that readers never wait for a busy actor. Unlike a
/// [`Snapshot`](super::Snapshot), the value is updated without an allocation.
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

/// Shared stats, which serve only for reporting, never for decisions.
pub type SharedStats<T> = Locked<T>;
