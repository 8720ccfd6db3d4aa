//! The health of a store.

use std::sync::OnceLock;

use cartwheel::store::{StoreError, StoreOperation};

pub(crate) const THREAD_ENDED: &str = "a thread of the store has ended";

/// A store is healthy until its first failure, and then stays failed.
#[derive(Default)]
pub(crate) struct Health {
    failure: OnceLock<StoreError>,
}

impl Health {
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Fails the store permanently. Returns the cause of the store's first failure.
    pub(crate) fn end(&self, cause: StoreError) -> StoreError {
        self.failure.get_or_init(|| cause).clone()
    }

    /// Fails the store because its threads have ended.
    pub(crate) fn abandon(&self, why: &str) -> StoreError {
        self.end(StoreError { operation: StoreOperation::Write, cause: why.to_owned() })
    }
}
