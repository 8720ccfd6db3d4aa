//! The reply to a client's batch, filled slot by slot.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{BufMut, Bytes, BytesMut};
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, LONG_REPLY_LEN};
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::message::{Kind, encode};

use super::reply_to::ReplyTo;
use crate::runtime::{Account, Reservation};

/// The memory of a request or an item in flight, which may take only five bytes of its frame.
pub const ITEM_LEN: usize = 1024;

/// Holds the outcomes of a batch until every slot is filled, then replies to the client once.
#[derive(Debug)]
pub struct BatchReply {
    slots: Mutex<Slots>,
    account: Arc<Account>,
}

#[derive(Debug)]
struct Slots {
    outcomes: Vec<Option<Result<Bytes, RequestError>>>,
    missing: usize,
    /// Whether the items are reads.
    reads: bool,
    /// Bytes of values among the outcomes.
    bytes: usize,
    held: Reservation,
    reply_to: Option<ReplyTo>,
}

impl BatchReply {
    /// A batch of `items` slots whose reply goes to `reply_to`.
    pub fn new(items: usize, reply_to: ReplyTo) -> Arc<Self> {
        let mut outcomes = Vec::with_capacity(items);
        outcomes.resize_with(items, || None);
        let account = reply_to.account().cloned().unwrap_or_default();
        let slots = Mutex::new(Slots {
            held: account.hold(items * ITEM_LEN),
            outcomes,
            missing: items,
            reads: reply_to.is_read_batch(),
            bytes: 0,
            reply_to: Some(reply_to),
        });
        let batch = Self { slots, account };
        // An empty batch is complete at once.
        batch.reply_if_complete();
        Arc::new(batch)
    }

    pub(super) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// The kind of the batch and the number of its items, if only one item has no outcome yet.
    pub(super) fn about_to_end(&self) -> Option<(Kind, usize)> {
        let slots = self.slots();
        if slots.missing != 1 {
            return None;
        }
        Some((slots.reply_to.as_ref()?.client_kind()?, slots.outcomes.len()))
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.slots().reply_to.as_ref().is_some_and(ReplyTo::is_abandoned)
    }

    /// Refuses a read of `len` bytes that would take the values of the batch beyond `limit`, unless it is the first value.
    pub(super) fn check_room(&self, len: usize, limit: usize) -> Result<(), RequestError> {
        let slots = self.slots();
        if slots.reads && slots.bytes > 0 && slots.bytes + len > limit {
            return Err(RequestError::AnswerTooLarge {
                len: (slots.bytes + len) as u64,
                limit: limit.max(slots.bytes) as u64,
            });
        }
        Ok(())
    }

    /// Stores the outcome of one item, and replies after the last. The item has `reserved` bytes from before its read.
    pub(super) fn fill(&self, slot: usize, outcome: Result<Bytes, RequestError>, reserved: usize) {
        {
            let mut slots = self.slots();
            let outcome = slots.unless_too_large(outcome, reserved);
            slots.outcomes[slot] = Some(outcome);
            slots.missing -= 1;
        }
        self.reply_if_complete();
    }

    fn reply_if_complete(&self) {
        let mut slots = self.slots();
        if slots.missing > 0 {
            return;
        }
        let outcomes: Vec<_> = slots.outcomes.iter().flatten().collect();
        let body = joined(&outcomes);
        slots.outcomes.clear();
        slots.held.set(0);
        if let Some(mut reply_to) = slots.reply_to.take() {
            // Each item has passed the memory check, so the whole reply counts as reserved.
            reply_to.reserved = Some(Box::new(self.account.hold(body.len())));
            reply_to.reply(Ok(ClientReply::Encoded(body)));
        }
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Slots {
    /// Refuses an outcome that would make the batch's reply too large; the client must read the key in another batch.
    /// The first outcome always fits, so each batch returns at least one value. Only reads and errors that carry values
    /// are refused, never acknowledged writes.
    fn unless_too_large(
        &mut self,
        outcome: Result<Bytes, RequestError>,
        reserved: usize,
    ) -> Result<Bytes, RequestError> {
        let bytes = match &outcome {
            Ok(reply) if self.reads => reply.len(),
            Ok(_) => 0,
            Err(error) => error.values_len(),
        };
        let (len, limit) = (self.bytes + bytes, CLIENT_FRAME_LEN_MAX);
        // The reply to a batch of writes is sent even under backpressure, so errors with values are refused here.
        let full = outcome.is_err() && self.reply_to.as_ref().is_some_and(ReplyTo::is_full);
        if bytes > 0 && (full || self.bytes > 0 && len > limit as usize) {
            let (len, limit) = (len as u64, u64::from(limit));
            return Err(RequestError::AnswerTooLarge { len, limit });
        }
        if len >= LONG_REPLY_LEN && bytes > reserved && !self.held.account().has_room(bytes) {
            return Err(RequestError::overloaded());
        }
        self.held.add(bytes);
        self.bytes = len;
        outcome
    }
}

/// Builds the encoded `Outcomes` from already encoded bodies. `Outcomes` is an array whose only element is the array of
/// items, and each item is a map with one entry, `Ok` or `Err`.
fn joined(outcomes: &[&Result<Bytes, RequestError>]) -> Bytes {
    let mut body = BytesMut::new();
    body.put_u8(0x91);
    put_array_len(&mut body, outcomes.len());
    for outcome in outcomes {
        body.put_u8(0x81);
        match outcome {
            Ok(reply) => {
                body.put_slice(b"\xa2Ok");
                body.put_slice(reply);
            }
            Err(error) => {
                body.put_slice(b"\xa3Err");
                body.put_slice(&encode(error));
            }
        }
    }
    body.freeze()
}

fn put_array_len(body: &mut BytesMut, len: usize) {
    match u16::try_from(len) {
        Ok(len @ 0..16) => body.put_u8(0x90 | len as u8),
        Ok(len) => {
            body.put_u8(0xdc);
            body.put_u16(len);
        }
        Err(_) => {
            body.put_u8(0xdd);
            body.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel::message::client::{Outcomes, PutDone, Sibling};
    use cartwheel::message::{Kind, decode};

    use super::*;

    #[test]
    fn an_outcome_that_no_longer_fits_the_reply_is_refused() {
        let mut slots = Slots {
            outcomes: Vec::new(),
            missing: 0,
            reads: true,
            bytes: 0,
            held: Arc::<Account>::default().hold(0),
            reply_to: None,
        };
        let large = Bytes::from(vec![0; CLIENT_FRAME_LEN_MAX as usize + 1]);
        assert_eq!(slots.unless_too_large(Ok(large.clone()), 0), Ok(large));
        let refused = RequestError::AnswerTooLarge {
            len: u64::from(CLIENT_FRAME_LEN_MAX) + 2,
            limit: u64::from(CLIENT_FRAME_LEN_MAX),
        };
        let small = Bytes::from_static(b"s");
        assert_eq!(slots.unless_too_large(Ok(small), 0), Err(refused));
        let other = RequestError::ContextRequired;
        assert_eq!(slots.unless_too_large(Err(other.clone()), 0), Err(other));
        let with_values = RequestError::RecordTooLarge {
            siblings: 1,
            bytes: 5,
            bytes_max: 4,
            values: vec![Sibling { value: Bytes::from_static(b"value"), attributes: None, expires_ms: None }],
            context: Bytes::new(),
        };
        let refused = RequestError::AnswerTooLarge {
            len: u64::from(CLIENT_FRAME_LEN_MAX) + 6,
            limit: u64::from(CLIENT_FRAME_LEN_MAX),
        };
        assert_eq!(slots.unless_too_large(Err(with_values.clone()), 0), Err(refused));
        slots.reads = false;
        let written = Bytes::from_static(b"written");
        assert_eq!(slots.unless_too_large(Ok(written.clone()), 0), Ok(written));
        let refused = slots.unless_too_large(Err(with_values), 0);
        std::assert_matches!(refused, Err(RequestError::AnswerTooLarge { .. }));
    }

    #[test]
    fn joined_bodies_decode_as_the_outcomes_of_the_batch() {
        let done = PutDone {
            context: Bytes::from_static(b"seen"),
            explain: None,
            found: 0,
            total: None,
            version: None,
            replies: None,
        };
        for len in [1, 15, 16, 300] {
            let mut outcomes = vec![Ok(encode(&done)); len];
            outcomes[0] = Err(RequestError::ContextRequired);
            let outcomes: Vec<_> = outcomes.iter().collect();
            let body = joined(&outcomes);
            let read: Outcomes<PutDone> = decode(Kind(21), &body).unwrap();
            assert_eq!(read.items.len(), len);
            assert_eq!(read.items[0], Err(RequestError::ContextRequired));
            assert!(read.items[1..].iter().all(|item| *item == Ok(done.clone())));
        }
    }
}
