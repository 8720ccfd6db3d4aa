//! Reader of a connection: passes each complete frame to its call.

use bytes::BytesMut;
use cartwheel_wire::limits::ANSWER_FRAME_LEN_MAX;
use cartwheel_wire::message::decode;
use cartwheel_wire::message::frame::{Flags, Frame, Parsed};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::Instant;

use super::Connection;
use crate::connection_error::{BadAnswer, ConnectionError};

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
