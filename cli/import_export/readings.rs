//! The channel from the thread that reads a source. It carries batches, since a wake-up costs more than an item.

use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::{Item, Outcome, Position};

/// A batch is full at these bytes.
const BATCH_LEN: usize = 128 * 1024;
const BATCHES_AHEAD: usize = 8;

/// The memory of a reading besides its bytes.
const OVERHEAD: usize = 256;

#[derive(Debug)]
pub struct Reading {
    /// The item, or the outcome of an item that can't be read.
    pub item: Result<Item, Outcome>,
    /// The position to resume from once this item and all earlier items are imported.
    pub position: Option<Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    InBatches,
    /// For a pipe, whose next item may come much later.
    AtOnce,
}

pub struct ReadingSender {
    batches: Sender<Vec<Reading>>,
    delivery: Delivery,
    open: Vec<Reading>,
    open_len: usize,
}

pub struct Readings {
    batches: Receiver<Vec<Reading>>,
    current: std::vec::IntoIter<Reading>,
}

/// The import has ended.
pub struct Ended;

pub fn readings(delivery: Delivery) -> (ReadingSender, Readings) {
    let (sender, batches) = channel(BATCHES_AHEAD);
    let sender = ReadingSender { batches: sender, delivery, open: Vec::new(), open_len: 0 };
    (sender, Readings { batches, current: Default::default() })
}

impl ReadingSender {
    /// Blocks while the import is behind.
    pub fn send(&mut self, reading: Reading) -> Result<(), Ended> {
        self.open_len += OVERHEAD + reading.item.as_ref().map_or(0, |item| item.key.len() + item.len() as usize);
        self.open.push(reading);
        if self.delivery == Delivery::InBatches && self.open_len < BATCH_LEN {
            return Ok(());
        }
        self.flush()
    }

    pub fn flush(&mut self) -> Result<(), Ended> {
        self.open_len = 0;
        self.batches.blocking_send(std::mem::take(&mut self.open)).map_err(|_| Ended)
    }
}

impl Readings {
    pub async fn next(&mut self) -> Option<Reading> {
        while self.current.as_slice().is_empty() {
            self.current = self.batches.recv().await?.into_iter();
        }
        self.current.next()
    }

    #[cfg(test)]
    pub fn all(mut self) -> Vec<Reading> {
        std::iter::from_fn(|| futures::executor::block_on(self.next())).collect()
    }
}
