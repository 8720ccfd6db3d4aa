//! The age of a store, by which peers detect a rollback.

use serde::{Deserialize, Serialize};

use crate::node::{IncarnationId, StoreId};

/// A moment in the life of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreAge {
    pub store: StoreId,
    /// The sequence number of the node's start on this store.
    pub start: u64,
    /// The process of that start. A copy of the store may have had another process with the same start number.
    pub incarnation: IncarnationId,
    /// The number of anti-entropy exchanges since the node's start.
    pub exchanges: u64,
}

impl StoreAge {
    pub fn is_before(self, other: Self) -> bool {
        self.store == other.store && (self.start, self.exchanges) < (other.start, other.exchanges)
    }
}
