//! The hook by which the simulator records the gets, puts, deletes and lists of a bucket. No stable interface.

use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::QuorumOptions;
use cartwheel_wire::version::{Attributes, RequestId};

use crate::error::Error;
use crate::list::Page;
use crate::object::{Context, Object, Written};

/// Sees each call before it is sent, and may change its options.
pub trait Hook: Debug + Send + Sync {
    /// Returns the callback for the replies. A cancelled request drops it.
    fn begin(&self, call: Call<'_>) -> Ending;
}

/// Takes one reply for each request of a call.
pub type Ending = Box<dyn FnOnce(Vec<Reply<'_>>) + Send>;

/// One request, or a batch, with all its attempts.
pub struct Call<'a> {
    /// The requests, in their order.
    pub requests: Vec<Request<'a>>,
    /// Whether the requests are sent as a batch.
    pub is_batch: bool,
    /// The options of all requests.
    pub options: &'a mut QuorumOptions,
    /// `None` for the timeout of the client.
    pub timeout: &'a mut Option<Duration>,
}

/// A request, with what its caller has set.
#[allow(missing_docs, reason = "the builders of the requests describe these fields")]
pub enum Request<'a> {
    Get { key: &'a [u8], context: &'a Context },
    Put { key: &'a [u8], context: &'a Context, id: Option<RequestId>, value: &'a [u8], attributes: &'a mut Attributes },
    Delete { key: &'a [u8], context: &'a Context, id: Option<RequestId> },
    List { cursor: &'a Bytes, limit: u32 },
}

/// The outcome of a request.
pub enum Reply<'a> {
    /// Of a get.
    Object(&'a mut Result<Object, Error>),
    /// Of a put or a delete.
    Written(&'a mut Result<Written, Error>),
    /// Of a list.
    Page(&'a mut Result<Page, Error>),
}

/// Passes the outcomes of a call to its hook, if it has one.
pub(crate) fn end<'a, T>(ending: Option<Ending>, outcomes: &'a mut [T], reply: fn(&'a mut T) -> Reply<'a>) {
    if let Some(ending) = ending {
        ending(outcomes.iter_mut().map(reply).collect());
    }
}
