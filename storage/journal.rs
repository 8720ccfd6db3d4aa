//! The write-ahead log that the commit thread writes.

use cartwheel::store::{Batch, StoreError};

pub(crate) trait Journal {
    /// Writes the batches to the kernel, in their order; a crash keeps all or none of a batch.
    fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError>;

    /// Syncs everything written to the disk.
    fn sync(&self) -> Result<(), StoreError>;
}
