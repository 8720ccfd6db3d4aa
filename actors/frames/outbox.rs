//! The queue of outgoing frames of one connection.
//!
//! Any shard may push a frame; the connection's writer takes all queued frames and writes the frames with one system
//! call. A frame longer than a chunk is split, and its chunks are interleaved with other frames, so that a large record
//! doesn't delay small records. The senders' credits bound the queue.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use cartwheel::limits::{CHUNK_LEN, CHUNK_STREAMS_MAX, MESSAGE_LEN_MAX, SESSION_ANSWER_BYTES_MAX};
use cartwheel::message::Kind;
use cartwheel::message::frame::{Flags, Frame, HEADER_LEN};
use tokio::sync::Notify;

use super::input_buffer::KEPT_BUFFER_LEN;
use crate::runtime::{Account, Reservation};

pub const CHUNK_KIND: Kind = Kind::NONE;

/// Outgoing frames of one connection, and the requests in flight on it.
#[derive(Debug)]
pub struct Outbox {
    /// The most bytes of chunked frames that the remote side can reassemble at once; `None` if frames are never split.
    joined_max: Option<usize>,
    queue: Mutex<Queue>,
    ready: Notify,
    requests: AtomicU32,
    request_bytes: Reservation,
    answered: Notify,
    unwritten: Reservation,
    /// On a client connection: the epoch of the layout when the client's last request arrived.
    epoch: AtomicU64,
}

#[derive(Debug, Default)]
struct Queue {
    frames: BytesMut,
    cut: VecDeque<Cut>,
    cuts: u64,
    closed: bool,
}

/// A frame that is sent in chunks.
#[derive(Debug)]
struct Cut {
    stream: u64,
    /// The length of the whole frame.
    len: usize,
    rest: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed")]
pub struct Closed;

impl Outbox {
    /// The outbox of a connection between nodes, which splits long frames.
    pub fn between_nodes() -> Self {
        Self::new(Some(MESSAGE_LEN_MAX), &Arc::default())
    }

    /// The outbox of a client's connection, whose frames are never split.
    pub fn to_client(account: &Arc<Account>) -> Self {
        Self::new(None, account)
    }

    fn new(joined_max: Option<usize>, account: &Arc<Account>) -> Self {
        Self {
            joined_max,
            queue: Mutex::default(),
            ready: Notify::new(),
            requests: AtomicU32::new(0),
            request_bytes: account.hold(0),
            answered: Notify::new(),
            unwritten: account.hold(0),
            epoch: AtomicU64::new(0),
        }
    }

    pub fn push(&self, frame: &Frame) -> Result<(), Closed> {
        let mut queue = self.queue();
        if queue.closed {
            return Err(Closed);
        }
        if self.joined_max.is_some() && frame.body.len() > CHUNK_LEN {
            let mut whole = BytesMut::with_capacity(HEADER_LEN + frame.body.len());
            frame.encode(&mut whole);
            queue.cuts += 1;
            let (stream, rest) = (queue.cuts, whole.freeze());
            let len = rest.len();
            self.unwritten.add(len);
            queue.cut.push_back(Cut { stream, len, rest });
        } else {
            let before = queue.frames.len();
            frame.encode(&mut queue.frames);
            let len = queue.frames.len() - before;
            self.unwritten.add(len);
        }
        drop(queue);
        self.ready.notify_one();
        Ok(())
    }

    /// Waits for queued bytes and takes them. Returns `None` once the outbox is closed and empty.
    pub async fn take(&self) -> Option<Bytes> {
        loop {
            if let Some(bytes) = self.take_now() {
                return Some(bytes);
            }
            if self.queue().closed {
                return None;
            }
            self.ready.notified().await;
        }
    }

    /// Waits until bytes are queued, or the outbox is closed.
    pub async fn until_used(&self) {
        while self.unwritten() == 0 && !self.is_closed() {
            self.ready.notified().await;
        }
    }

    fn take_now(&self) -> Option<Bytes> {
        let mut queue = self.queue();
        // Take only one chunk: the next small frame waits until all bytes that are taken here are written.
        if let Some(mut cut) = queue.cut.pop_front() {
            let piece = cut.rest.split_to(cut.rest.len().min(CHUNK_LEN));
            self.unwritten.add(HEADER_LEN);
            chunk(cut.stream, piece, cut.rest.is_empty()).encode(&mut queue.frames);
            if !cut.rest.is_empty() {
                // Requeue this frame ahead of the frames whose sending has not begun, so that no more frames are
                // interleaved than the receiver can reassemble.
                queue.cut.push_front(cut);
                let begun = self.begun(&queue);
                queue.cut.make_contiguous()[..begun].rotate_left(1);
            }
        }
        // An idle client must not keep the buffer of a long reply, which no account counts.
        if self.joined_max.is_none() && queue.frames.len() > KEPT_BUFFER_LEN {
            return Some(std::mem::take(&mut queue.frames).freeze());
        }
        (!queue.frames.is_empty()).then(|| queue.frames.split().freeze())
    }

    /// How many chunked frames to interleave: as many from the front of the queue as the remote side can buffer
    /// together, and at least one. A partly sent frame stays in this group until its last chunk is sent.
    fn begun(&self, queue: &Queue) -> usize {
        let (mut joined, max) = (0, self.joined_max.unwrap_or(0));
        let fits = |cut: &&Cut| {
            joined += cut.len;
            joined <= max
        };
        queue.cut.iter().take(CHUNK_STREAMS_MAX).take_while(fits).count().max(queue.cut.len().min(1))
    }

    /// Records that bytes from `take` were written to the socket.
    pub fn wrote(&self, bytes: usize) {
        self.unwritten.release(bytes);
        self.answered.notify_one();
    }

    pub fn account(&self) -> &Arc<Account> {
        self.unwritten.account()
    }

    /// Whether the remote side has too many unread bytes for another large reply, whatever its share.
    pub fn is_full(&self) -> bool {
        self.unwritten() > SESSION_ANSWER_BYTES_MAX
    }

    /// Queued bytes that are not written yet.
    pub fn unwritten(&self) -> usize {
        self.unwritten.bytes()
    }

    /// Closes the outbox. Queued frames may still be written.
    pub fn close(&self) {
        self.queue().closed = true;
        self.ready.notify_one();
        self.answered.notify_one();
    }

    pub fn is_closed(&self) -> bool {
        self.queue().closed
    }

    /// Sets the epoch that replies to a client carry.
    pub fn set_epoch(&self, epoch: u64) {
        self.epoch.store(epoch, Ordering::Relaxed);
    }

    /// The epoch that replies to a client carry.
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Relaxed)
    }

    pub fn request_received(&self, bytes: usize) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.request_bytes.add(bytes);
    }

    pub fn request_answered(&self, bytes: usize) {
        self.requests.fetch_sub(1, Ordering::Relaxed);
        self.request_bytes.release(bytes);
        self.answered.notify_one();
    }

    /// The requests without a reply, and their bytes.
    pub fn requests_in_flight(&self) -> (u32, usize) {
        let requests = self.requests.load(Ordering::Relaxed);
        (requests, self.request_bytes.bytes())
    }

    /// Whether a request is in flight or a reply unwritten.
    pub fn is_busy(&self) -> bool {
        self.requests_in_flight().0 > 0 || self.unwritten() > 0
    }

    /// Waits until some request is answered.
    pub async fn some_answered(&self) {
        self.answered.notified().await;
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn chunk(stream: u64, body: Bytes, last: bool) -> Frame {
    Frame {
        kind: CHUNK_KIND,
        flags: if last { Flags::LAST_CHUNK } else { Flags::CHUNK },
        call: stream,
        remaining_ms: 0,
        body,
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;
    use crate::frames::frame_reader::{FrameReader, ReadError};

    fn frame(call: u64, chunks: usize) -> Frame {
        Frame {
            kind: Kind(64),
            flags: Flags::REQUEST,
            call,
            remaining_ms: 0,
            body: Bytes::from(vec![call as u8; chunks * CHUNK_LEN]),
        }
    }

    /// Sends frames of these lengths, in chunks, and returns the calls in the order received. Each end
    /// joins the given number of chunks.
    fn sent(lens: &[usize], outbox_joins: usize, reader_joins: usize) -> Result<Vec<u64>, ReadError> {
        let outbox = Outbox::new(Some(outbox_joins * CHUNK_LEN), &Arc::default());
        for (call, chunks) in lens.iter().enumerate() {
            outbox.push(&frame(call as u64, *chunks)).unwrap();
        }
        let mut bytes = BytesMut::new();
        while let Some(some) = outbox.take_now() {
            bytes.extend_from_slice(&some);
        }
        let limit = 2 * CHUNK_LEN as u32;
        let mut reader = FrameReader::joining(&bytes[..], limit, reader_joins * CHUNK_LEN);
        let mut frames = Vec::new();
        while frames.len() < lens.len() {
            let mut some = Vec::new();
            block_on(reader.frames(&mut some))?;
            frames.extend(some);
        }
        for Frame { call, body, .. } in &frames {
            let chunks = lens[*call as usize];
            assert_eq!(body, &frame(*call, chunks).body, "call {call}");
        }
        Ok(frames.iter().map(|frame| frame.call).collect())
    }

    #[test]
    fn a_short_frame_overtakes_a_long_one() {
        assert_eq!(sent(&[9, 2], 20, 20).unwrap(), [1, 0]);
    }

    #[test]
    fn a_small_frame_waits_for_one_chunk_however_many_long_frames_are_queued() {
        let outbox = Outbox::between_nodes();
        for call in 0..4 {
            outbox.push(&frame(call, 2)).unwrap();
        }
        assert_eq!(outbox.take_now().unwrap().len(), HEADER_LEN + CHUNK_LEN);
        let mut small = BytesMut::new();
        frame(9, 0).encode(&mut small);
        outbox.push(&frame(9, 0)).unwrap();
        assert!(outbox.take_now().unwrap().starts_with(&small));
    }

    #[test]
    fn interleaved_frames_never_exceed_what_the_receiver_joins() {
        let lens = [9, 9, 9, 2, 19, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3];
        let mut calls = sent(&lens, 20, 20).unwrap();
        calls.sort_unstable();
        assert_eq!(calls, (0..15).collect::<Vec<u64>>());
        let error = sent(&lens, 60, 20).unwrap_err();
        std::assert_matches!(error, ReadError::Chunk { .. }, "{error}");
    }

    #[test]
    fn a_frame_longer_than_the_receiver_joins_is_sent_alone() {
        assert_eq!(sent(&[30, 2], 20, 31).unwrap(), [0, 1]);
    }
}
