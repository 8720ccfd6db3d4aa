//! Frames: the header and body of every message, between client and node and between nodes.
//!
//! ```text
//!   length u32 | version u8 | kind u16 | flags u8 | call id u64 | remaining ms u32 | body …
//!   └ counts what follows it                        all integers big-endian
//! ```
//!
//! The parser works on bytes, without a socket, and does not treat an incomplete frame as an error. The parser checks a
//! frame's length against the limit before allocating any memory.

use bytes::{BufMut, Bytes, BytesMut};

use super::Kind;

/// The version of the frame header. The version of the messages is negotiated in the handshake.
pub const FRAME_VERSION: u8 = 1;

/// Bytes of the length field.
pub const LENGTH_LEN: usize = 4;

/// Bytes before the body, the length field included.
pub const HEADER_LEN: usize = LENGTH_LEN + 16;

/// The bits of the flags byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags(pub u8);

impl Flags {
    pub const REQUEST: Self = Self(0);
    /// A retry: the same request bytes may have been sent before.
    pub const REPEATED: Self = Self(16);
    /// The reply to the request with the same call id.
    pub const REPLY: Self = Self(1);
    /// A reply whose body is an error.
    pub const ERROR: Self = Self(1 | 2);
    /// A chunk of a larger frame; more chunks follow under the same call id.
    pub const CHUNK: Self = Self(4);
    /// The last chunk of a larger frame.
    pub const LAST_CHUNK: Self = Self(4 | 8);

    fn is_known(self) -> bool {
        matches!(self, Self::REQUEST | Self::REPEATED | Self::REPLY | Self::ERROR | Self::CHUNK | Self::LAST_CHUNK)
    }

    /// Whether this is a reply, with or without an error.
    pub fn is_reply(self) -> bool {
        self.0 & Self::REPLY.0 != 0
    }

    pub fn is_error(self) -> bool {
        self.0 & Self::ERROR.0 == Self::ERROR.0
    }

    pub fn is_chunk(self) -> bool {
        self.0 & Self::CHUNK.0 != 0
    }

    pub fn is_last_chunk(self) -> bool {
        self.0 & Self::LAST_CHUNK.0 == Self::LAST_CHUNK.0
    }
}

/// One message on the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Kind of the body.
    pub kind: Kind,
    /// Request, reply, error or chunk.
    pub flags: Flags,
    /// The id that pairs a reply with its request; zero for batches whose items carry their own operation ids.
    pub call: u64,
    /// How long the sender will still wait for the reply; zero leaves the timeout to the receiver. In a reply to a
    /// client, this field carries the [epoch](Self::epoch) instead.
    pub remaining_ms: u32,
    /// The message as MessagePack.
    pub body: Bytes,
}

/// Result of parsing the front of a buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parsed {
    /// More bytes are needed.
    Incomplete {
        /// Length of the buffer at which parsing can continue.
        wanted: usize,
    },
    /// A frame, whose bytes were removed from the buffer.
    Frame(Frame),
}

/// Header of an incomplete frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Begun {
    /// Kind of the body.
    pub kind: Kind,
    pub call: u64,
    /// Length of the frame, with header and length field.
    pub len: usize,
}

impl Frame {
    /// Writes the node's layout epoch into this reply, in the field `remaining_ms`. A larger epoch than fits is capped.
    #[must_use]
    pub fn in_epoch(self, epoch: u64) -> Self {
        let remaining_ms = u32::try_from(epoch).unwrap_or(u32::MAX);
        Self { remaining_ms, ..self }
    }

    /// A lower bound of the epoch of the node that sent this reply; zero if the reply has no epoch.
    pub fn epoch(&self) -> u64 {
        self.remaining_ms.into()
    }

    /// Reads the header at the front of a buffer that holds an incomplete frame.
    pub fn begun(buffer: &[u8]) -> Option<Begun> {
        let header = buffer.first_chunk::<HEADER_LEN>()?;
        Some(Begun {
            kind: Kind(u16::from_be_bytes([header[5], header[6]])),
            call: u64::from_be_bytes(field(header, 8)),
            len: LENGTH_LEN + u32::from_be_bytes(field(header, 0)) as usize,
        })
    }

    /// Takes one frame from the front of the buffer, if the buffer holds a complete frame.
    ///
    /// After an error the state of the stream is unknown, so the caller must close the connection.
    pub fn parse(buffer: &mut BytesMut, limit: u32) -> Result<Parsed, FrameError> {
        let Some(length) = Self::length(buffer, limit)? else {
            return Ok(Parsed::Incomplete { wanted: LENGTH_LEN });
        };
        let wanted = LENGTH_LEN + length;
        if buffer.len() < HEADER_LEN.min(wanted) {
            return Ok(Parsed::Incomplete { wanted });
        }
        Self::check_header(buffer)?;
        if buffer.len() < wanted {
            return Ok(Parsed::Incomplete { wanted });
        }
        Ok(Parsed::Frame(Self::take(buffer, wanted)))
    }

    fn length(buffer: &BytesMut, limit: u32) -> Result<Option<usize>, FrameError> {
        let Some(field) = buffer.first_chunk::<LENGTH_LEN>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*field);
        if length > limit {
            return Err(FrameError::TooLong { length, limit });
        }
        let length = length as usize;
        if length < HEADER_LEN - LENGTH_LEN {
            return Err(FrameError::TooShort { length });
        }
        Ok(Some(length))
    }

    fn check_header(buffer: &BytesMut) -> Result<(), FrameError> {
        let version = buffer[LENGTH_LEN];
        if version != FRAME_VERSION {
            return Err(FrameError::UnknownVersion { version });
        }
        let flags = buffer[LENGTH_LEN + 3];
        if !Flags(flags).is_known() {
            return Err(FrameError::UnknownFlags { flags });
        }
        Ok(())
    }

    fn take(buffer: &mut BytesMut, wanted: usize) -> Self {
        let bytes = buffer.split_to(wanted).freeze();
        Self {
            kind: Kind(u16::from_be_bytes([bytes[5], bytes[6]])),
            flags: Flags(bytes[7]),
            call: u64::from_be_bytes(field(&bytes, 8)),
            remaining_ms: u32::from_be_bytes(field(&bytes, 16)),
            body: bytes.slice(HEADER_LEN..),
        }
    }

    pub fn encode(&self, buffer: &mut BytesMut) {
        let length = HEADER_LEN - LENGTH_LEN + self.body.len();
        buffer.reserve(LENGTH_LEN + length);
        buffer.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        buffer.put_u8(FRAME_VERSION);
        buffer.put_u16(self.kind.0);
        buffer.put_u8(self.flags.0);
        buffer.put_u64(self.call);
        buffer.put_u32(self.remaining_ms);
        buffer.put_slice(&self.body);
    }
}

fn field<const LEN: usize>(bytes: &[u8], at: usize) -> [u8; LEN] {
    let mut field = [0; LEN];
    field.copy_from_slice(&bytes[at..at + LEN]);
    field
}

/// An invalid frame. The receiver closes the connection that carried the frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The length is over the limit.
    #[error("a frame of {length} bytes is over the limit of {limit}")]
    TooLong { length: u32, limit: u32 },
    /// The length is less than that of a header.
    #[error("a frame of {length} bytes is shorter than its header of 16")]
    TooShort { length: usize },
    /// The frame has an unsupported protocol version.
    #[error("protocol version {version} is not supported, only {FRAME_VERSION}")]
    UnknownVersion { version: u8 },
    /// Undefined flags.
    #[error("unknown flags {flags}: a request has 0, a repeated one 16, a reply 1 or 3, a chunk 4 or 12")]
    UnknownFlags { flags: u8 },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Frame {
        Frame { kind: Kind(17), flags: Flags::REPLY, call: 42, remaining_ms: 1_500, body: Bytes::from_static(b"body") }
    }

    fn encoded() -> BytesMut {
        let mut buffer = BytesMut::new();
        example().encode(&mut buffer);
        buffer
    }

    #[test]
    fn parsing_takes_one_frame_and_leaves_the_bytes_after_it() {
        let mut buffer = encoded();
        buffer.put_slice(b"next");
        let parsed = Frame::parse(&mut buffer, 100);
        assert_eq!(parsed, Ok(Parsed::Frame(example())));
        assert_eq!(&buffer[..], b"next");
    }

    #[test]
    fn an_incomplete_frame_has_kind_call_and_length_in_its_header() {
        let whole = encoded();
        let Frame { kind, call, .. } = example();
        let len = whole.len();
        assert_eq!(Frame::begun(&whole[..HEADER_LEN - 1]), None);
        let begun = Some(Begun { kind, call, len });
        assert_eq!(Frame::begun(&whole[..HEADER_LEN]), begun);
    }

    #[test]
    fn every_prefix_is_incomplete() {
        let whole = encoded();
        for len in 0..whole.len() {
            let mut prefix = BytesMut::from(&whole[..len]);
            let parsed = Frame::parse(&mut prefix, 100);
            std::assert_matches!(parsed, Ok(Parsed::Incomplete { .. }), "{len}");
            assert_eq!(prefix.len(), len, "an incomplete frame stays in the buffer");
        }
    }

    #[test]
    fn a_long_frame_is_refused_from_its_first_four_bytes() {
        let mut buffer = BytesMut::from(&u32::MAX.to_be_bytes()[..]);
        let expected = FrameError::TooLong { length: u32::MAX, limit: 100 };
        assert_eq!(Frame::parse(&mut buffer, 100), Err(expected));
    }

    #[test]
    fn another_version_is_refused_before_the_body_arrives() {
        let mut buffer = BytesMut::from(&encoded()[..HEADER_LEN]);
        buffer[LENGTH_LEN] = 9;
        let expected = FrameError::UnknownVersion { version: 9 };
        assert_eq!(Frame::parse(&mut buffer, 100), Err(expected));
    }

    #[test]
    fn undefined_flags_are_refused() {
        for flags in 0..=u8::MAX {
            let mut buffer = encoded();
            buffer[LENGTH_LEN + 3] = flags;
            let refused = Frame::parse(&mut buffer, 100).err();
            let known = [0, 1, 3, 4, 12, 16].contains(&flags);
            let expected = (!known).then_some(FrameError::UnknownFlags { flags });
            assert_eq!(refused, expected);
        }
    }

    #[test]
    fn a_short_length_is_refused() {
        let mut short = BytesMut::from(&3_u32.to_be_bytes()[..]);
        let expected = FrameError::TooShort { length: 3 };
        assert_eq!(Frame::parse(&mut short, 100), Err(expected));
    }
}
