//! Values that actors change in place and every thread reads.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A value under a lock that nobody holds for longer than a copy takes, so that readers never wait for an
/// actor. A change allocates nothing, unlike that of a [`Snapshot`](super::Snapshot).
#[derive(Debug, Default)]
pub struct Locked<T>(Mutex<T>);

impl<T> Locked<T> {
    /// A lock with a first value.
    pub fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    /// The value, to be read or changed at once.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Statistics, which decide nothing.
pub type SharedStats<T> = Locked<T>;
