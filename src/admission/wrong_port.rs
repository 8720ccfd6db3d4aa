//! The reply to a client at the port of another protocol, in the protocol that the client speaks.

use bytes::{Bytes, BytesMut};

use crate::message::client::RequestError;
use crate::message::frame::{FRAME_VERSION, Flags, Frame};
use crate::message::{Kind, encode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Native,
    Http,
    Redis,
}

impl Protocol {
    /// The protocol of a connection's first bytes; `None` if they don't tell.
    fn of(first: &[u8]) -> Option<Self> {
        let line = first.split(|byte| *byte == b'\r').next()?;
        match first {
            // A `Hello` is shorter than 64 KiB.
            [0, 0, _, _, FRAME_VERSION, ..] => Some(Self::Native),
            [b'*', b'1'..=b'9', ..] => Some(Self::Redis),
            _ if line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0") => Some(Self::Http),
            _ => None,
        }
    }

    /// The name of the protocol, and the setting for its port.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Native => ("the native protocol", "listen.client"),
            Self::Http => ("HTTP", "listen.http"),
            Self::Redis => ("the Redis protocol", "listen.redis"),
        }
    }

    /// The error to send before closing, in the client's protocol, if its `first` bytes are not of this port's
    /// protocol.
    pub fn refusal_of(self, first: &[u8]) -> Option<Bytes> {
        let spoken = Self::of(first).filter(|spoken| *spoken != self)?;
        let (served, _) = self.names();
        let (wanted, setting) = spoken.names();
        let cause = format!("this port of Cartwheel speaks {served}: for {wanted}, connect to the port of {setting}");
        Some(match spoken {
            Self::Native => {
                let body = encode(&RequestError::BadFrame { cause });
                let mut bytes = BytesMut::new();
                Frame { kind: Kind::NONE, flags: Flags::ERROR, call: 0, remaining_ms: 0, body }.encode(&mut bytes);
                bytes.freeze()
            }
            Self::Http => {
                let len = cause.len() + 1;
                format!("HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: {len}\r\n\r\n{cause}\n")
                    .into()
            }
            Self::Redis => format!("-ERR {cause}\r\n").into(),
        })
    }
}
