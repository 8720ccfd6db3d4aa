//! The write-ahead log that the commit thread writes.

use cartwheel::store::{Batch, StoreError};

pub(crate) trait Journal {
    /// Writes the batches to the kernel in order. Each batch is atomic in a crash.
    fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError>;

    /// Syncs everything written to the disk.
    fn sync(&self) -> Result<(), StoreError>;
}
