//! Copies of a node's directory, as a backup or another machine has them.

use std::cell::RefCell;

use cartwheel_memory_store::{Image, MemoryStore};

/// The copy of a directory that lies beside it.
#[derive(Default)]
pub struct DiskSnapshot(RefCell<Option<Image>>);

impl DiskSnapshot {
    /// What the directory holds now is kept, in place of an earlier copy.
    pub fn make(&self, store: &MemoryStore) {
        *self.0.borrow_mut() = Some(store.snapshot());
    }

    /// The copy; empty if none was made.
    pub fn image(&self) -> Image {
        self.0.borrow().clone().unwrap_or_default()
    }

    /// The copy takes the place of the directory, which is kept as the copy: a second time, the
    /// lives of both have gone on from one past. False if there is no copy.
    pub fn swap_with_snapshot(&self, store: &MemoryStore) -> bool {
        let mut copy = self.0.borrow_mut();
        let Some(older) = copy.take() else {
            return false;
        };
        *copy = Some(store.snapshot());
        store.restore(older);
        true
    }
}
