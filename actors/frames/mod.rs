//! Connections as streams of frames: reading, queueing, writing, and reply handles.

mod batch_reply;
mod compression;
mod forwarded_replies;
mod frame_reader;
mod input_buffer;
mod outbox;
mod relay;
mod reply_to;
mod writer;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::message::frame::{Flags, Frame};
use cartwheel::message::{Kind, encode};

pub use batch_reply::{BatchReply, ITEM_LEN};
pub use compression::{Compressor, decompress};
pub use forwarded_replies::ForwardedReplies;
pub use forwarded_replies::packed;
pub use frame_reader::{FrameReader, ReadError};
pub use input_buffer::{grow_input, shrink_input};
pub use outbox::{Closed, Outbox};
pub use relay::{RELAY_WAIT, RELAYED_LENS, Reference, RelayStore};
pub use reply_to::ReplyTo;
pub(crate) use reply_to::values_len;
pub use writer::{send, write_out};
/// Builds a request frame. Batches use the call id 0, since their items carry their own ids.
pub fn request_frame(kind: Kind, call: u64, remaining_ms: u32, body: Bytes) -> Frame {
    Frame { kind, flags: Flags::REQUEST, call, remaining_ms, body }
}

/// A reply frame: the encoded reply, or an error.
pub fn reply_frame(kind: Kind, call: u64, outcome: Result<Bytes, RequestError>) -> Frame {
    let (flags, body) = match outcome {
        Ok(body) => (Flags::REPLY, body),
        Err(error) => (Flags::ERROR, encode(&error)),
    };
    Frame { kind, flags, call, remaining_ms: 0, body }
}
