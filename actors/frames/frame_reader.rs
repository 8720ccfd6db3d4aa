//! Reads frames from a connection and reassembles chunked frames.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use cartwheel::limits::{
    CHUNK_STREAMS_MAX, HALF_FRAME_TIMEOUT, HELLO_FRAME_LEN_MAX, MEMORY_UNIT, MESSAGE_LEN_MAX, SESSION_READ_BYTES_MAX,
    SESSION_REQUESTS_MAX,
};
use cartwheel::message::Kind;
use cartwheel::message::frame::{Begun, Frame, FrameError, Parsed};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Instant, timeout_at};

use super::input_buffer::{KEPT_BUFFER_LEN, grow_input, shrink_input};
use crate::runtime::{Account, Reservation};

/// The size of one read from a busy peer: enough for a burst of small frames, or for some chunks.
const READ_LEN: usize = 64 * 1024;

/// A link counts as busy after a read of this length. The buffers of the other links stay small, or they would be half
/// of an idle node's heap.
const BUSY_READ_LEN: usize = KEPT_BUFFER_LEN / 2;

/// The most frames returned per call. After a large frame the buffer may hold megabytes of small frames, and the caller
/// checks its credits only between calls.
const FRAMES_AT_ONCE_MAX: usize = SESSION_REQUESTS_MAX as usize;

/// The most frames returned per call while the client is short of memory.
const FRAMES_WHILE_SHORT: usize = 16;

/// The most bytes of frames returned per call, not counting the last frame. The limit is needed because a batch can
/// hold two hundred requests per kilobyte.
const BYTES_AT_ONCE_MAX: usize = 4 * READ_LEN;

#[derive(Debug)]
pub struct FrameReader<R> {
    source: R,
    buffer: BytesMut,
    peak_len: usize,
    last_read_len: usize,
    limit: u32,
    chunks: Option<Chunks>,
    received: u64,
    /// On a client connection: the bytes of `buffer`.
    unfinished: Option<Reservation>,
    /// The remaining bytes of a dropped frame, which are still to be skipped.
    dropping: usize,
    /// The error to return after the caller has taken all earlier frames.
    broken: Option<ReadError>,
}

/// Incomplete chunked messages.
#[derive(Debug)]
struct Chunks {
    streams: BTreeMap<u64, BytesMut>,
    /// The total bytes of the incomplete messages.
    bytes: usize,
    bytes_max: usize,
}

/// An error while reading a connection. Every error except `OverBudget` ends the connection.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The remote side closed the connection, or the connection broke.
    #[error("connection closed: {0}")]
    Ended(#[from] std::io::Error),
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A reply arrived on a connection that accepts only requests.
    #[error("the frame of call {call} is flagged as a reply; only requests are accepted")]
    Reply { call: u64 },
    /// A client sent a chunk, which only nodes may do.
    #[error("the frame of call {call} is flagged as a chunk; clients must send whole frames")]
    ChunkOfClient { call: u64 },
    /// A client did not finish sending a frame in time.
    #[error(
        "incomplete frame: {bytes} bytes received within {} seconds",
        HALF_FRAME_TIMEOUT.as_secs()
    )]
    Unfinished {
        /// The bytes received.
        bytes: usize,
    },
    /// The client is over its share of memory. The frame is dropped, and the connection stays usable.
    #[error("the frame of call {call} is dropped: the client is over its share of this node's memory")]
    OverBudget { kind: Kind, call: u64 },
    /// The incomplete chunked messages exceed the limit of their number or of their bytes.
    #[error("too many chunks: {streams} streams (limit {CHUNK_STREAMS_MAX}), {bytes} bytes (limit {bytes_max})")]
    Chunk {
        /// The number of incomplete messages.
        streams: usize,
        /// The bytes of the incomplete messages.
        bytes: usize,
        /// The most bytes that incomplete messages may hold.
        bytes_max: usize,
    },
    /// Reassembled chunks that do not form a frame.
    #[error("joined chunks of {bytes} bytes are not a frame")]
    Joined { bytes: usize },
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Reads a client's connection. Frames are not chunked.
    pub fn from_client(source: R, limit: u32) -> Self {
        Self::new(source, limit, None)
    }

    /// Counts incomplete frames for a client that has logged in.
    pub fn count_for(&mut self, account: &Arc<Account>) {
        self.unfinished = Some(account.hold(0));
    }

    /// Reads a peer's connection: long frames come in chunks.
    pub fn from_node(source: R, limit: u32) -> Self {
        Self::joining(source, limit, MESSAGE_LEN_MAX)
    }

    /// Reads a connection with chunked frames, and holds at most `bytes_max` of chunks.
    pub fn joining(source: R, limit: u32, bytes_max: usize) -> Self {
        let chunks = Chunks { streams: BTreeMap::new(), bytes: 0, bytes_max };
        Self::new(source, limit, Some(chunks))
    }

    fn new(source: R, limit: u32, chunks: Option<Chunks>) -> Self {
        Self {
            source,
            buffer: BytesMut::new(),
            peak_len: 0,
            last_read_len: 0,
            limit,
            chunks,
            received: 0,
            unfinished: None,
            dropping: 0,
            broken: None,
        }
    }

    /// The bytes that are not parsed yet.
    pub fn buffered(&self) -> &[u8] {
        &self.buffer
    }

    pub fn received(&self) -> u64 {
        self.received
    }

    /// Waits for the first frame, under a lower length limit: a sender that has not identified itself gets little
    /// memory. Bytes after the first frame stay buffered for [`Self::frames`].
    pub async fn first_frame(&mut self) -> Result<Frame, ReadError> {
        loop {
            if let Parsed::Frame(frame) = Frame::parse(&mut self.buffer, HELLO_FRAME_LEN_MAX)? {
                return Ok(frame);
            }
            self.read().await?;
        }
    }

    /// Waits for at least one frame and takes all complete frames, up to a cap. If a protocol error follows some
    /// frames, this call returns the frames and the next call returns the error.
    pub async fn frames(&mut self, frames: &mut Vec<Frame>) -> Result<(), ReadError> {
        // Only the time that the node spends reading counts against the client's deadline for a frame.
        let mut deadline = None;
        loop {
            self.peak_len = self.peak_len.max(self.buffer.len());
            if self.broken.is_none() {
                self.broken = self.parse(frames).err();
            }
            if let Some(unfinished) = &mut self.unfinished {
                shrink_input(&mut self.buffer, &mut self.peak_len);
                unfinished.set(self.buffer.len());
            }
            if !frames.is_empty() {
                return Ok(());
            }
            if let Some(error) = self.broken.take() {
                return Err(error);
            }
            self.check_budget()?;
            self.read_until(&mut deadline).await?;
        }
    }

    /// Reads and discards bytes until the remote side closes. Closing earlier would reset the connection, and the last
    /// frame written could be lost.
    pub async fn drain(&mut self) {
        while self.read().await.is_ok() {
            self.buffer.clear();
        }
    }

    /// Drops a long incomplete frame if the client is over its share. Clients that waited instead could block each other.
    fn check_budget(&mut self) -> Result<(), ReadError> {
        let (Some(unfinished), Some(begun)) = (&mut self.unfinished, Frame::begun(&self.buffer)) else {
            return Ok(());
        };
        if unfinished.bytes() < MEMORY_UNIT || unfinished.account().has_room(0) {
            return Ok(());
        }
        self.dropping = begun.len.saturating_sub(self.buffer.len());
        // Replace the buffer, because clearing would not free the buffer's memory.
        self.buffer = BytesMut::new();
        unfinished.set(0);
        let Begun { kind, call, .. } = begun;
        Err(ReadError::OverBudget { kind, call })
    }

    /// Reads more bytes. While a client's frame is incomplete, the read fails at the frame's deadline.
    async fn read_until(&mut self, deadline: &mut Option<Instant>) -> Result<(), ReadError> {
        let between_frames = self.buffer.is_empty() && self.dropping == 0;
        if self.chunks.is_some() || between_frames {
            return self.read().await;
        }
        let began = || Instant::now() + HALF_FRAME_TIMEOUT;
        let deadline = *deadline.get_or_insert_with(began);
        match timeout_at(deadline, self.read()).await {
            Ok(read) => read,
            Err(_elapsed) => Err(ReadError::Unfinished { bytes: self.buffer.len() }),
        }
    }

    async fn read(&mut self) -> Result<(), ReadError> {
        // The buffer grows by received bytes, never by an announced length.
        let is_link = self.chunks.is_some();
        if is_link && self.last_read_len >= BUSY_READ_LEN {
            self.buffer.reserve(READ_LEN);
        } else {
            if is_link && self.buffer.is_empty() && self.buffer.capacity() > 2 * KEPT_BUFFER_LEN {
                self.buffer = BytesMut::new();
            }
            grow_input(&mut self.buffer);
        }
        let read = self.source.read_buf(&mut self.buffer).await?;
        self.last_read_len = read;
        self.received += read as u64;
        let dropped = self.dropping.min(self.buffer.len());
        self.buffer.advance(dropped);
        self.dropping -= dropped;
        match read {
            0 => Err(ReadError::Ended(std::io::ErrorKind::UnexpectedEof.into())),
            _ => Ok(()),
        }
    }

    fn parse(&mut self, frames: &mut Vec<Frame>) -> Result<(), ReadError> {
        let before = self.buffer.len();
        // Chunks may yield no frame, so the byte cap applies only once a complete frame was found.
        while (frames.is_empty() || before - self.buffer.len() < BYTES_AT_ONCE_MAX)
            && frames.len() < FRAMES_AT_ONCE_MAX
            && !(frames.len() == FRAMES_WHILE_SHORT && self.is_short_of_memory())
            && let Parsed::Frame(frame) = Frame::parse(&mut self.buffer, self.limit)?
        {
            if self.chunks.is_none() && frame.flags.is_reply() {
                return Err(ReadError::Reply { call: frame.call });
            }
            if frame.flags.is_chunk() {
                frames.extend(self.join(&frame)?);
            } else {
                frames.push(frame);
            }
        }
        Ok(())
    }

    fn is_short_of_memory(&self) -> bool {
        self.unfinished.as_ref().is_some_and(|unfinished| !unfinished.account().has_room(SESSION_READ_BYTES_MAX))
    }

    fn join(&mut self, chunk: &Frame) -> Result<Option<Frame>, ReadError> {
        match &mut self.chunks {
            Some(chunks) => chunks.join(chunk),
            None => Err(ReadError::ChunkOfClient { call: chunk.call }),
        }
    }
}

impl Chunks {
    /// Adds a chunk, and returns the frame after its last chunk. Memory grows by received bytes, not announced lengths.
    fn join(&mut self, chunk: &Frame) -> Result<Option<Frame>, ReadError> {
        let joined = self.streams.entry(chunk.call).or_default();
        joined.extend_from_slice(&chunk.body);
        self.bytes += chunk.body.len();
        let (streams, bytes, bytes_max) = (self.streams.len(), self.bytes, self.bytes_max);
        if streams > CHUNK_STREAMS_MAX || bytes > bytes_max {
            return Err(ReadError::Chunk { streams, bytes, bytes_max });
        }
        if !chunk.flags.is_last_chunk() {
            return Ok(None);
        }
        let mut whole = self.streams.remove(&chunk.call).unwrap_or_default();
        let bytes = whole.len();
        self.bytes -= bytes;
        let limit = u32::try_from(bytes).unwrap_or(u32::MAX);
        match Frame::parse(&mut whole, limit)? {
            Parsed::Frame(frame) if !frame.flags.is_chunk() && whole.is_empty() => Ok(Some(frame)),
            _ => Err(ReadError::Joined { bytes }),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel::message::frame::Flags;
    use futures::executor::block_on;
    use tokio::io::AsyncWriteExt;
    use tokio::time::{sleep, timeout};

    use super::*;

    fn encoded(calls: u64, len: usize) -> BytesMut {
        let mut bytes = BytesMut::new();
        for call in 0..calls {
            let frame =
                Frame { kind: Kind(16), flags: Flags::REQUEST, call, remaining_ms: 0, body: Bytes::from(vec![7; len]) };
            frame.encode(&mut bytes);
        }
        bytes
    }

    /// A large frame leaves capacity in the buffer for as many bytes of small ones behind it.
    #[test]
    fn a_burst_of_small_frames_is_returned_in_parts_within_the_credits() {
        let burst = 3 * FRAMES_AT_ONCE_MAX as u64 + 7;
        for len in [0, 5 * 1024] {
            let mut reader = FrameReader::from_client(&b""[..], 10_000);
            reader.buffer = encoded(burst, len);
            let mut calls = Vec::new();
            let mut frames = Vec::new();
            while block_on(reader.frames(&mut frames)).is_ok() {
                assert!(frames.len() <= FRAMES_AT_ONCE_MAX, "{}", frames.len());
                assert!(frames.len() * len < BYTES_AT_ONCE_MAX + len);
                calls.extend(frames.drain(..).map(|frame| frame.call));
            }
            assert_eq!(calls, (0..burst).collect::<Vec<u64>>(), "none is lost");
        }
    }

    #[test]
    fn a_complete_chunked_frame_is_returned_without_another_read() {
        let mut whole = BytesMut::new();
        whole.extend_from_slice(&encoded(1, 8 * BYTES_AT_ONCE_MAX));
        let mut chunks = BytesMut::new();
        while !whole.is_empty() {
            let body = whole.split_to(whole.len().min(READ_LEN)).freeze();
            let flags = if whole.is_empty() { Flags::LAST_CHUNK } else { Flags::CHUNK };
            let chunk = Frame { kind: Kind::NONE, flags, call: 1, remaining_ms: 0, body };
            chunk.encode(&mut chunks);
        }
        let mut reader = FrameReader::from_node(&b""[..], 2 * READ_LEN as u32);
        reader.buffer = chunks;
        let mut frames = Vec::new();
        block_on(reader.frames(&mut frames)).unwrap();
        assert_eq!(frames[0].body.len(), 8 * BYTES_AT_ONCE_MAX);
    }

    fn block_on_paused<F: Future>(future: F) -> F::Output {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(future)
    }

    #[test]
    fn an_incomplete_frame_times_out_and_an_idle_connection_does_not() {
        block_on_paused(async {
            let (mut client, node) = tokio::io::duplex(1000);
            let mut reader = FrameReader::from_client(node, 10_000);
            let mut frames = Vec::new();
            let silent = timeout(100 * HALF_FRAME_TIMEOUT, reader.frames(&mut frames));
            assert!(silent.await.is_err(), "a connection may be idle");
            let frame = encoded(1, 100);
            // Single bytes don't extend the deadline: it is that of the whole frame.
            let trickle = async {
                for byte in frame.iter() {
                    client.write_all(&[*byte]).await.unwrap();
                    sleep(HALF_FRAME_TIMEOUT / 50).await;
                }
            };
            let began = Instant::now();
            let (ended, ()) = futures::join!(reader.frames(&mut frames), trickle);
            let ended = ended.unwrap_err();
            std::assert_matches!(ended, ReadError::Unfinished { .. }, "{ended}");
            assert!(began.elapsed() >= HALF_FRAME_TIMEOUT);
        });
    }
}
