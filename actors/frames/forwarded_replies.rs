//! Replies of one burst to requests that other nodes have forwarded.

use std::sync::Arc;

use cartwheel::limits::{REPLICA_BATCH_ITEMS_MAX, REPLICA_BATCH_LEN_MAX};
use cartwheel::message::{Message, encode};
use cartwheel::replica::messages::{Forward, Forwarded, ForwardedItem};

use super::outbox::Outbox;
use super::reply_frame;

/// Replies grouped by connection. Each connection gets one frame, or several frames if the replies are long.
#[derive(Debug, Default)]
pub struct ForwardedReplies {
    peers: Vec<(Arc<Outbox>, Vec<ForwardedItem>)>,
}

impl ForwardedReplies {
    pub(super) fn push(&mut self, outbox: Arc<Outbox>, item: ForwardedItem) {
        let known = |(known, _): &&mut (Arc<Outbox>, _)| Arc::ptr_eq(known, &outbox);
        match self.peers.iter_mut().find(known) {
            Some((_, items)) => items.push(item),
            None => self.peers.push((outbox, vec![item])),
        }
    }

    /// Sends all collected replies.
    pub fn send(&mut self) {
        for (outbox, items) in self.peers.drain(..) {
            for items in packed(items, reply_len) {
                send_forwarded(&outbox, items);
            }
        }
    }
}

/// A coordinator that panics in the middle of a burst still sends the replies collected so far.
impl Drop for ForwardedReplies {
    fn drop(&mut self) {
        self.send();
    }
}

pub(super) fn send_forwarded(outbox: &Outbox, items: Vec<ForwardedItem>) {
    let (count, body) = (items.len(), encode(&Forwarded { items }));
    // The push fails only if the connection is closed, and the peer then counts its requests as failed.
    let _ = outbox.push(&reply_frame(Forward::KIND, 0, Ok(body)));
    (0..count).for_each(|_| outbox.request_answered(0));
}

/// The size of a reply. An error that carries siblings can be as large as the reply to a read.
fn reply_len(item: &ForwardedItem) -> usize {
    match &item.outcome {
        Ok(body) => body.len(),
        Err(error) => error.values_len(),
    }
}
/// The overhead of an item in a batch, in bytes: ids, lengths and MessagePack markers.
const ITEM_OVERHEAD: usize = 48;

/// Splits items into batches of bounded count and length, in order. An item over the length limit gets a batch of its
/// own.
pub fn packed<T>(items: Vec<T>, len: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let all: usize = items.iter().map(|item| len(item) + ITEM_OVERHEAD).sum();
    if (1..=REPLICA_BATCH_ITEMS_MAX).contains(&items.len()) && all <= REPLICA_BATCH_LEN_MAX {
        return vec![items];
    }
    let mut batches: Vec<Vec<T>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let cost = len(&item) + ITEM_OVERHEAD;
        match batches.last_mut() {
            Some(batch) if batch.len() < REPLICA_BATCH_ITEMS_MAX && bytes + cost <= REPLICA_BATCH_LEN_MAX => {
                bytes += cost;
                batch.push(item);
            }
            _ => {
                bytes = cost;
                batches.push(vec![item]);
            }
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_capped_in_count_and_bytes_and_keep_the_order() {
        let lens: Vec<usize> = (0..1000).map(|at| if at == 500 { 1 << 20 } else { at }).collect();
        let batches = packed(lens.clone(), |len| *len);
        for batch in &batches {
            let bytes: usize = batch.iter().map(|len| len + ITEM_OVERHEAD).sum();
            assert!(batch.len() <= REPLICA_BATCH_ITEMS_MAX);
            assert!(batch.len() == 1 || bytes <= REPLICA_BATCH_LEN_MAX, "{bytes}");
        }
        assert_eq!(batches.concat(), lens);
    }
}
