//! The age of a store, by which peers detect a rollback.

use serde::{Deserialize, Serialize};

use crate::node::{IncarnationId, StoreId};

/// A moment in the life of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreAge {
    pub store: StoreId,
    /// The number of the start of its node.
    pub start: u64,
    /// The incarnation since that start: a copy may have had another one with the same number.
    pub incarnation: IncarnationId,
    /// The anti-entropy exchanges since that start.
    pub exchanges: u64,
}

impl StoreAge {
    pub fn is_before(self, other: Self) -> bool {
        self.store == other.store && (self.start, self.exchanges) < (other.start, other.exchanges)
    }
}
