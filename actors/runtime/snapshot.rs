//! Values written by one actor and read by every thread.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::{ArcSwap, Guard};
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

/// A shared value that is replaced as a whole. Readers never wait, and keep the version that they loaded.
#[derive(Debug)]
pub struct Snapshot<T>(Arc<ArcSwap<T>>, Arc<Notify>);

impl<T> Snapshot<T> {
    pub fn new(value: T) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(value)), Arc::default())
    }

    pub fn current(&self) -> Arc<T> {
        self.0.load_full()
    }

    /// Borrows the newest value briefly; cheaper than [`Self::current`].
    pub fn read(&self) -> Guard<Arc<T>> {
        self.0.load()
    }

    /// Updates a reader's cached copy.
    pub fn update(&self, kept: &mut Arc<T>) {
        let newest = self.read();
        if !Arc::ptr_eq(&newest, kept) {
            *kept = Arc::clone(&newest);
        }
    }

    /// Replaces the value. Only the actor that owns the snapshot may call this.
    pub fn replace(&self, value: T) {
        self.0.store(Arc::new(value));
        self.1.notify_waiters();
    }

    /// Resolves at the first replacement after this call. Call it before reading the value, so that no change is missed.
    pub fn changed(&self) -> OwnedNotified {
        Arc::clone(&self.1).notified_owned()
    }
}

impl<T> Clone for Snapshot<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0), Arc::clone(&self.1))
    }
}

impl<T: Default> Default for Snapshot<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}
/// A value that is locked only for the time of a copy, so that readers never wait for a busy actor. Unlike a
/// `Snapshot`, the value is updated without an allocation.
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
