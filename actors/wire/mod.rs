//! Connections as streams of frames: reading, queueing, writing, and reply handles.

mod batch_reply;
mod byte_budget;
mod forwarded_replies;
mod frame_reader;
mod frames;
mod outbox;
mod packing;
mod reply_to;
mod writer;

pub use batch_reply::BatchReply;
pub use byte_budget::ByteBudget;
pub use forwarded_replies::ForwardedReplies;
pub use frame_reader::{FrameReader, ReadError};
pub use frames::{reply_frame, request_frame};
pub use outbox::{Closed, Outbox};
pub use packing::packed;
pub use reply_to::ReplyTo;
pub use writer::{send, write_out};
