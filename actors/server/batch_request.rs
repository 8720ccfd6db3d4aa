//! The items of a client's batch.

use cartwheel::coordination::KeyRequest;
use cartwheel::limits::BATCH_ITEMS_MAX;
use cartwheel::message::client::{CountedBatch, DeleteBatch, GetBatch, PutBatch, RequestError};
use cartwheel::message::frame::Frame;
use cartwheel::message::{Message, decode};

/// Bodies up to this length are decoded without first counting their items, since such a body holds at most some ten
/// thousand items.
const COUNTED_FROM: usize = 128 * 1024;

/// Counts the items of a long batch before decoding: an item may take only five bytes in a frame, but hundreds of bytes
/// in memory.
fn check_items(frame: &Frame) -> Result<(), RequestError> {
    if frame.body.len() <= COUNTED_FROM {
        return Ok(());
    }
    let counted = decode(frame.kind, &frame.body);
    let CountedBatch { items } = counted.map_err(RequestError::malformed)?;
    check_len(items.len())
}

fn check_len(items: usize) -> Result<(), RequestError> {
    if items > BATCH_ITEMS_MAX {
        let (items, limit) = (items as u64, BATCH_ITEMS_MAX as u64);
        return Err(RequestError::BatchTooLong { items, limit });
    }
    Ok(())
}

/// Decodes the requests of a batch, unless the batch has too many items.
pub fn key_requests(frame: &Frame) -> Result<Vec<KeyRequest>, RequestError> {
    check_items(frame)?;
    let (kind, body) = (frame.kind, &frame.body);
    let key_requests: Result<Vec<KeyRequest>, _> = match kind {
        GetBatch::KIND => decode(kind, body).map(|GetBatch { items }| items.into_iter().map(KeyRequest::Get).collect()),
        PutBatch::KIND => decode(kind, body).map(|PutBatch { items }| items.into_iter().map(KeyRequest::Put).collect()),
        _ => decode(kind, body).map(|DeleteBatch { items }| items.into_iter().map(KeyRequest::Delete).collect()),
    };
    let key_requests = key_requests.map_err(RequestError::malformed)?;
    check_len(key_requests.len())?;
    Ok(key_requests)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel::message::frame::Flags;

    use super::*;

    /// The items are malformed: decoded first, they would cause another error.
    #[test]
    fn a_batch_of_far_too_many_items_is_counted_before_it_is_decoded() {
        let mut body = vec![0x91, 0xdd];
        body.extend_from_slice(&500_000_u32.to_be_bytes());
        body.resize(body.len() + 500_000, 0xc0);
        let frame =
            Frame { kind: GetBatch::KIND, flags: Flags::REQUEST, call: 1, remaining_ms: 0, body: Bytes::from(body) };
        let (items, limit) = (500_000, BATCH_ITEMS_MAX as u64);
        let refused = RequestError::BatchTooLong { items, limit };
        assert_eq!(key_requests(&frame).err(), Some(refused));
    }
}
