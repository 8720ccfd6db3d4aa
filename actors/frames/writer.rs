//! The writer of a connection.

use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::outbox::Outbox;

/// How long a write to the socket may stall while bytes are queued. The time equals the longest request timeout: a
/// client that has not read for that long is no longer waiting for a reply, and its queue only wastes memory.
const STALLED_AFTER: Duration = Duration::from_secs(60);

/// Writes an outbox to its connection until the outbox is closed, or the connection breaks or stalls.
pub async fn write_out(outbox: &Outbox, write: impl AsyncWrite + Unpin) {
    write_within(outbox, write, STALLED_AFTER).await;
}

/// Writes bytes and flushes them: TLS keeps the bytes that the socket does not take at once.
pub async fn send(write: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> std::io::Result<()> {
    write.write_all(bytes).await?;
    write.flush().await
}

async fn write_within(outbox: &Outbox, mut write: impl AsyncWrite + Unpin, stalled: Duration) {
    while let Some(mut bytes) = outbox.take().await {
        let len = bytes.len();
        while !bytes.is_empty() {
            // A timer is only set if the socket does not take the bytes at once.
            match tokio::time::timeout(stalled, write.write_buf(&mut bytes)).await {
                Ok(Ok(written)) if written > 0 => {}
                _ => return outbox.close(),
            }
        }
        if !matches!(tokio::time::timeout(stalled, write.flush()).await, Ok(Ok(()))) {
            return outbox.close();
        }
        outbox.wrote(len);
    }
    outbox.close();
    // A failure here means that the connection is closed already.
    let _ = tokio::time::timeout(stalled, write.shutdown()).await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use cartwheel::message::Kind;
    use cartwheel::message::frame::{Flags, Frame};
    use tokio::io::AsyncReadExt;

    use super::*;

    const STALLED: Duration = Duration::from_millis(200);

    fn outbox(len: usize) -> Outbox {
        let outbox = Outbox::to_client(&Arc::default());
        let frame =
            Frame { kind: Kind(16), flags: Flags::REPLY, call: 1, remaining_ms: 0, body: Bytes::from(vec![7; len]) };
        outbox.push(&frame).unwrap();
        outbox
    }

    fn block_on<F: Future>(future: F) -> F::Output {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        runtime.unwrap().block_on(future)
    }

    /// Otherwise each such client would hold its replies, 64 MiB and more, for ever.
    #[test]
    fn a_stalled_connection_is_closed() {
        let (ours, theirs) = tokio::io::duplex(100);
        let outbox = outbox(1000);
        let written = write_within(&outbox, ours, STALLED);
        block_on(async { tokio::time::timeout(STALLED * 20, written).await }).unwrap();
        assert!(outbox.is_closed());
        drop(theirs);
    }

    #[test]
    fn a_slow_reader_gets_every_byte() {
        let (ours, mut theirs) = tokio::io::duplex(100);
        let outbox = outbox(1000);
        let slow = async {
            let mut read = vec![0; 100];
            let mut came = 0;
            // Longer in total than a connection may stall.
            while came < 1000 {
                tokio::time::sleep(STALLED / 5).await;
                came += theirs.read(&mut read).await.unwrap();
            }
            outbox.close();
        };
        let written = write_within(&outbox, ours, STALLED);
        block_on(async { futures::join!(written, slow) });
        assert_eq!(outbox.unwritten(), 0);
    }
}
