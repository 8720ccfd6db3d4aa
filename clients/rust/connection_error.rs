//! Connection errors.

use std::io;
use std::time::Duration;

use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::frame::{Flags, FrameError};
use cartwheel_wire::message::{DecodeError, Kind};
use tokio_rustls::rustls;

/// Reason why the connection to an endpoint ended or could not be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// The endpoint did not accept the connection.
    #[error("can't connect: {source}")]
    Connect {
        /// The error of the operating system.
        source: io::Error,
    },
    /// The callback for user and password has failed.
    #[error("can't get the credentials: {source}")]
    Credentials {
        /// The error of the callback.
        source: io::Error,
    },
    /// The TLS handshake failed: one side does not trust the other's certificate, or the node has no TLS.
    #[error("TLS handshake failed: {cause}")]
    Tls {
        /// The error of rustls.
        cause: rustls::Error,
    },
    /// The connection or its handshake timed out.
    #[error("no connection and handshake within {after:?}")]
    NotWelcomed {
        /// The timeout.
        after: Duration,
    },
    /// The node refused the connection.
    #[error("the node refused the connection: {refusal}")]
    Refused {
        /// Why the node refused the connection.
        refusal: RequestError,
    },
    /// The node closed the connection.
    #[error("the node closed the connection{}", shown(*.unread))]
    Closed {
        /// Received bytes of an incomplete frame.
        unread: usize,
    },
    /// Reading or writing failed.
    #[error("the connection failed: {source}")]
    Broken {
        /// The error of the operating system.
        source: io::Error,
    },
    /// A request timed out, and the node sent no data at all on this connection meanwhile.
    #[error("the node has sent nothing for {quiet:?}")]
    Silent {
        /// Time without data from the node.
        quiet: Duration,
    },
    /// The node violated the protocol.
    #[error("invalid reply: {cause}")]
    BadAnswer {
        /// The violation.
        #[from]
        cause: BadAnswer,
    },
    /// The first attempt to connect has not finished yet.
    #[error("still connecting")]
    NotAnswered,
}

impl ConnectionError {
    /// The TLS error that an IO error wraps, or else the IO error as `otherwise` wraps it.
    pub(crate) fn of(source: io::Error, otherwise: fn(io::Error) -> Self) -> Self {
        match source.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(cause) => Self::Tls { cause: cause.clone() },
            None => otherwise(source),
        }
    }
    /// Whether the node is stopping, and has started no request that it has not answered.
    pub(crate) fn is_drained(&self) -> bool {
        matches!(self, Self::Refused { refusal: RequestError::NotServing { .. } })
    }

    /// Whether the node belongs to another cluster than the client.
    pub(crate) fn is_wrong_cluster(&self) -> bool {
        matches!(self, Self::Refused { refusal: RequestError::WrongCluster { .. } })
    }

    /// Whether the node has reached its connection limit.
    pub(crate) fn is_node_full(&self) -> bool {
        let full = |refusal: &RequestError| matches!(refusal, RequestError::TooManyConnections { .. });
        matches!(self, Self::Refused { refusal, .. } if full(refusal))
    }
}

fn shown(unread: usize) -> String {
    match unread {
        0 => String::new(),
        _ => format!(", {unread} bytes into a frame"),
    }
}

/// Violation of the protocol by a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BadAnswer {
    /// The bytes are not a valid frame, have another protocol version, or exceed the frame size limit.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// A frame that is not a reply: nodes send no requests to clients, and no chunks.
    #[error("a frame with flags {:#06b} is not a reply", .flags.0)]
    NotAnAnswer {
        /// The flags of the frame.
        flags: Flags,
    },
    /// A reply to another kind of request.
    #[error("reply of kind {answered} to a request of kind {asked}")]
    WrongKind {
        /// Kind of the request.
        asked: Kind,
        /// Kind in the reply.
        answered: Kind,
    },
    /// A reply whose body can't be decoded as its message kind.
    #[error(transparent)]
    Body(#[from] DecodeError),
    /// A `Welcome` without a valid cluster id.
    #[error("the cluster id has {len} bytes, expected 16")]
    ClusterIdLength {
        /// Length of the id in bytes.
        len: usize,
    },
    /// A batch with more or fewer outcomes than items.
    #[error("{answered} outcomes for {asked} items")]
    Outcomes {
        /// Number of items sent.
        asked: usize,
        /// Number of outcomes received.
        answered: usize,
    },
}
