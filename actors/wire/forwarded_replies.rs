//! Replies of one burst to requests that other nodes have forwarded.

use std::sync::Arc;

use cartwheel::message::replica::{Forward, Forwarded, ForwardedItem};
use cartwheel::message::{Message, encode};

use super::frames::reply_frame;
use super::outbox::Outbox;
use super::packing::packed;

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
