//! Task of a connection, from its handshake to its end: reader, writer and timer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel_wire::limits::ANSWER_FRAME_LEN_MAX;
use cartwheel_wire::message::decode;
use cartwheel_wire::message::frame::{Flags, Frame, Parsed};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until};

use super::{Connection, outbox_weight};
use crate::connect::Streams;
use crate::connection_error::{BadAnswer, ConnectionError};

impl Connection {
    /// Runs reader, writer and timer until one of them ends, and then ends every call in flight.
    pub(crate) async fn run(&self, streams: Streams, rest: BytesMut, patience: Duration) -> Arc<ConnectionError> {
        let cause = tokio::select! {
            biased;
            silent = self.watch(patience) => silent,
            unreadable = self.read(streams.read, rest) => unreadable,
            unwritable = self.write(streams.write) => unwritable,
        };
        let cause = Arc::new(cause);
        self.end(&cause);
        cause
    }
}
/// Minimum buffer space for one socket read: enough for hundreds of small replies.
const READ_LEN: usize = 64 * 1024;

/// Maximum buffer space reserved at once for a large reply, so that a corrupt length can't exhaust memory.
const READ_LEN_MAX: usize = 1024 * 1024;

/// The call id of an error for the whole connection.
const NO_CALL: u64 = 0;

impl Connection {
    /// Reads replies until the connection ends, and returns why it ended.
    pub(super) async fn read(&self, mut stream: impl AsyncRead + Unpin, mut buffer: BytesMut) -> ConnectionError {
        loop {
            let missing = match self.hand_out(&mut buffer) {
                Ok(missing) => missing,
                Err(error) => return error,
            };
            buffer.reserve(missing.clamp(READ_LEN, READ_LEN_MAX));
            let unread = buffer.len();
            match stream.read_buf(&mut buffer).await {
                Ok(0) => return ConnectionError::Closed { unread },
                Ok(_) => {}
                Err(source) => return ConnectionError::Broken { source },
            }
        }
    }

    /// Passes each complete frame in the buffer to its call. Returns how many bytes the next frame lacks.
    fn hand_out(&self, buffer: &mut BytesMut) -> Result<usize, ConnectionError> {
        let mut calls = self.calls();
        let missing = loop {
            match Frame::parse(buffer, ANSWER_FRAME_LEN_MAX) {
                Ok(Parsed::Frame(frame)) => calls.answer(check(frame)?),
                Ok(Parsed::Incomplete { wanted }) => break wanted.saturating_sub(buffer.len()),
                Err(cause) => return Err(BadAnswer::from(cause).into()),
            }
        };
        calls.received(Instant::now());
        Ok(missing)
    }
}

/// Passes on a reply to a call. Any other frame ends the connection, such as an error for the whole connection.
fn check(frame: Frame) -> Result<Frame, ConnectionError> {
    let flags = frame.flags;
    if flags != Flags::REPLY && flags != Flags::ERROR {
        return Err(BadAnswer::NotAnAnswer { flags }.into());
    }
    if frame.call == NO_CALL {
        let refusal = decode(frame.kind, &frame.body).map_err(BadAnswer::from)?;
        return Err(ConnectionError::Refused { refusal });
    }
    Ok(frame)
}

/// Number of bytes combined into one write. Larger writes gain little, as the system call no longer dominates the cost.
const WRITE_LEN: usize = 256 * 1024;

/// The write buffer is freed if a large value has grown it beyond this size.
const BUFFER_LEN_MAX: usize = 1024 * 1024;

impl Connection {
    /// Writes queued frames until the connection ends, and returns why it ended.
    pub(super) async fn write(&self, mut stream: impl AsyncWrite + Unpin) -> ConnectionError {
        let mut frames = Vec::new();
        let mut buffer = BytesMut::new();
        loop {
            self.calls().take_outbox(&mut frames);
            if frames.is_empty() {
                self.queued.notified().await;
                continue;
            }
            let written = self.write_all(&mut frames, &mut buffer, &mut stream);
            if let Err(source) = written.await {
                return ConnectionError::Broken { source };
            }
            if buffer.capacity() > BUFFER_LEN_MAX {
                buffer = BytesMut::new();
            }
        }
    }

    async fn write_all(
        &self,
        frames: &mut Vec<Frame>,
        buffer: &mut BytesMut,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let mut frames = frames.drain(..).peekable();
        while frames.peek().is_some() {
            let mut weight = 0;
            while buffer.len() < WRITE_LEN
                && let Some(frame) = frames.next()
            {
                frame.encode(buffer);
                weight += outbox_weight(&frame.body) as usize;
            }
            stream.write_all(buffer).await?;
            // Flush, since TLS buffers the bytes that the socket does not take at once.
            stream.flush().await?;
            buffer.clear();
            self.outbox_bytes.add_permits(weight);
        }
        Ok(())
    }
}

// Timer of a connection. All requests share one timer, since a timer per request would cost more CPU time than the
// request itself.

impl Connection {
    /// Ends calls at their deadlines. Returns an error when the node has sent nothing for `patience`.
    pub(super) async fn watch(&self, patience: Duration) -> ConnectionError {
        loop {
            self.next_deadline().await;
            let quiet = self.calls().expire(Instant::now());
            if quiet >= patience {
                return ConnectionError::Silent { quiet };
            }
        }
    }

    async fn next_deadline(&self) {
        loop {
            let armed = self.calls().armed();
            let Some(deadline) = armed else {
                self.rearmed.notified().await;
                continue;
            };
            tokio::select! {
                biased;
                () = sleep_until(deadline) => return,
                () = self.rearmed.notified() => {}
            }
        }
    }
}
