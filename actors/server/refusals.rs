//! The last frame of a refused, evicted or broken connection: an error that tells the client why the connection ends.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::ListenerKind;
use cartwheel::limits::{BRIDGE_CONNECTIONS_MAX, CLIENT_FRAME_LEN_MAX, HALF_FRAME_TIMEOUT};
use cartwheel::message::client::RequestError;
use cartwheel::message::frame::Frame;
use cartwheel::message::hello::Hello;
use cartwheel::message::{Kind, Message};
use tokio::io::{AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};

use super::services::Services;
use crate::frames::{FrameReader, Outbox, ReadError, reply_frame, write_out};
use crate::runtime::Stream;
use crate::runtime::tls::Accepted;

/// The timeout for sending an error to a refused connection.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for the last frame of an evicted connection.
pub const REPLACED_TIMEOUT: Duration = Duration::from_millis(100);

/// Sends the refusal of [`Protocol::refusal_of`](cartwheel::admission::Protocol::refusal_of), and closes the connection.
pub async fn refuse_protocol(refusal: &[u8], mut write: impl AsyncWrite + Unpin) {
    let leaving = async {
        write.write_all(refusal).await?;
        write.shutdown().await
    };
    // The connection ends whether or not the client reads the refusal.
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, leaving).await;
}

pub fn bad_frame(error: &ReadError) -> RequestError {
    let cause = error.to_string();
    RequestError::BadFrame { cause }
}

/// The last frame of a connection: an error that is not the reply to any request.
pub fn last_frame(error: RequestError) -> Frame {
    reply_frame(Kind::NONE, 0, Err(error))
}

/// Writes a last frame and waits until the client has closed as well: if the node closed first, a client
/// that is still sending would lose the frame.
pub async fn dismiss(
    outbox: &Outbox,
    last: &Frame,
    reader: &mut FrameReader<ReadHalf<Box<dyn Stream>>>,
    written: impl Future<Output = ()>,
) {
    // The push fails only if the connection is closed already.
    let _ = outbox.push(last);
    outbox.close();
    let leaving = async {
        futures::join!(written, reader.drain());
    };
    // A client that neither reads nor closes is cut off.
    let _ = tokio::time::timeout(HALF_FRAME_TIMEOUT, leaving).await;
}

/// Refuses a connection over the connection limit, with an error in reply to the connection's `Hello`.
pub async fn refuse(services: &Services, listener_kind: ListenerKind, stream: Box<dyn Stream>, address: IpAddr) {
    let refusing = async {
        let Some(Accepted { stream, .. }) = services.secure(stream, address).await else {
            return;
        };
        let (read, write) = tokio::io::split(stream);
        let mut reader = FrameReader::from_client(read, CLIENT_FRAME_LEN_MAX);
        if let Ok(first) = reader.first_frame().await {
            let refusal = reply_frame(Hello::KIND, first.call, Err(services.limit_error(listener_kind)));
            refuse_with(&refusal, &mut reader, write).await;
        }
    };
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, refusing).await;
}

/// Replies to `Hello` with an error, and ends the connection.
pub async fn refuse_with(
    refusal: &Frame,
    reader: &mut FrameReader<ReadHalf<Box<dyn Stream>>>,
    write: WriteHalf<Box<dyn Stream>>,
) {
    let outbox = Arc::new(Outbox::to_client(&Arc::default()));
    dismiss(&outbox, refusal, reader, write_out(&outbox, write)).await;
}

impl Services {
    /// The error for a connection that is refused or evicted at the connection limit.
    pub fn limit_error(&self, listener_kind: ListenerKind) -> RequestError {
        match listener_kind {
            ListenerKind::Client => RequestError::TooManyConnections { limit: u64::from(self.connections_max) },
            ListenerKind::Bridge => RequestError::NotServing {
                node: self.identity.node,
                cause: format!("connection limit for nodes reached ({BRIDGE_CONNECTIONS_MAX})"),
            },
        }
    }
}
