//! Writer of a connection: sends all queued frames in one write.

use std::io;

use bytes::BytesMut;
use cartwheel_wire::message::frame::Frame;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::{Connection, outbox_weight};
use crate::connection_error::ConnectionError;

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
            // TLS keeps the bytes that the socket does not take at once.
            stream.flush().await?;
            buffer.clear();
            self.outbox_bytes.add_permits(weight);
        }
        Ok(())
    }
}
