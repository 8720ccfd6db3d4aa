//! Batches: many keys in one frame, each with its own outcome.
//!
//! A batch of any length is split into parts within the nodes' limits. Only the items that were refused temporarily are
//! retried.

mod delete;
mod get;
mod part;
mod put;

use cartwheel_wire::limits::BATCH_ITEMS_MAX;
use cartwheel_wire::message::Message;
use cartwheel_wire::message::client::{Outcomes, RequestError};
use futures::stream::{StreamExt, iter};
use part::Part;

use crate::attempts::Effect;
use crate::error::Error;
use crate::exchange::Exchange;
use crate::time_limit::TimeLimit;
use crate::write_clock::WriteClock;

pub use delete::{DeleteBatch, DeleteItem};
pub use get::GetBatch;
pub use put::{PutBatch, PutItem};

/// Maximum size of the items in one part; a larger item is sent alone. Larger parts would delay the
/// other requests on the connection.
const PART_LEN_MAX: usize = 1024 * 1024;

/// Maximum number of a batch's parts in flight: enough that the nodes never wait for the next part.
const PARTS_AT_ONCE: usize = 4;

pub(crate) trait Item: Clone + Send + Sync + 'static {
    /// The message with several items.
    type Batch: Message<Reply = Outcomes<Self::Done>> + Send + Sync;
    /// The successful outcome in the reply.
    type Done: Send;
    /// The successful outcome for the caller.
    type Output: Send;
    const EFFECT: Effect;

    fn batch(items: Vec<Self>) -> Self::Batch;

    /// Converts an item's outcome for the caller. `in_doubt` means that an earlier attempt may have been applied too.
    fn output(done: Self::Done, in_doubt: bool) -> Self::Output;

    /// Gives the item a new timestamp if the node's refusal asks for one, and returns whether it did.
    fn restamps(&mut self, _refusal: &RequestError, _in_doubt: bool, _clock: &WriteClock) -> bool {
        false
    }

    /// Approximate size in a frame, in bytes.
    fn len(&self) -> usize;
}

impl Exchange {
    /// Sends the items and returns their outcomes in the same order.
    pub(crate) async fn ask_batch<I: Item>(
        &self,
        items: Vec<I>,
        repeated: bool,
        time: TimeLimit,
    ) -> Vec<Result<I::Output, Error>> {
        let parts = cut(items).into_iter().map(|items| {
            let exchange = self.clone();
            async move { Part::new(items, &exchange.settings).ask(&exchange, repeated, time).await }
        });
        iter(parts).buffered(PARTS_AT_ONCE).concat().await
    }
}

/// Splits the items, in order, into parts within `BATCH_ITEMS_MAX` and `PART_LEN_MAX`.
fn cut<I: Item>(items: Vec<I>) -> Vec<Vec<I>> {
    let mut parts: Vec<Vec<I>> = Vec::new();
    let mut len = 0;
    for item in items {
        len += item.len();
        match parts.last_mut() {
            Some(part) if part.len() < BATCH_ITEMS_MAX && len <= PART_LEN_MAX => part.push(item),
            _ => {
                len = item.len();
                parts.push(vec![item]);
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel_wire::message::client::{Get, QuorumOptions};

    use super::*;

    fn read(key_len: usize) -> Get {
        Get {
            bucket: String::new(),
            key: Bytes::from(vec![0; key_len]),
            context: Bytes::new(),
            options: QuorumOptions::default(),
            part: None,
        }
    }

    fn lens(parts: &[Vec<Get>]) -> Vec<usize> {
        parts.iter().map(Vec::len).collect()
    }

    #[test]
    fn parts_are_limited_in_items_and_bytes() {
        assert_eq!(lens(&cut(vec![read(1); 2_100])), [1024, 1024, 52]);
        let half = PART_LEN_MAX / 2 - 1_000;
        assert_eq!(lens(&cut(vec![read(half); 5])), [2, 2, 1]);
        let large = [read(1), read(2 * PART_LEN_MAX), read(1)];
        assert_eq!(lens(&cut(large.to_vec())), [1, 1, 1]);
        assert!(cut::<Get>(Vec::new()).is_empty());
    }
}
