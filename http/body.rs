//! The bodies of requests and responses, within one budget of memory for all connections.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use futures::stream::LocalBoxStream;
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::StatusCode;
use hyper::body::{Body, Frame, Incoming};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::problem::Problem;

pub type Response = hyper::Response<ResponseBody>;
type ResponseBody = Either<Full<Bytes>, StreamBody<Frames>>;
type Frames = LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>;

/// A body up to this length is not counted: the limit of connections bounds the memory of such bodies.
const UNCOUNTED_LEN: usize = 64 * 1024;

const READ_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct BodyBudget {
    free: Arc<Semaphore>,
    bytes: u32,
}

/// Bytes that count against the budget until their last reference is dropped.
struct Counted(Bytes, #[allow(dead_code)] Vec<OwnedSemaphorePermit>);

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl BodyBudget {
    pub fn new(bytes: u32) -> Self {
        Self { free: Arc::new(Semaphore::new(bytes as usize)), bytes }
    }

    /// Reads a body of at most `limit` bytes. Its bytes count against the budget from their arrival until they are dropped.
    pub async fn read(&self, body: Incoming, limit: usize) -> Result<Bytes, Problem> {
        let timed_out = || {
            Problem::new(StatusCode::REQUEST_TIMEOUT, "BodyTimedOut", format!("no whole body within {READ_TIMEOUT:?}"))
        };
        tokio::time::timeout(READ_TIMEOUT, self.collect(body, limit)).await.map_err(|_| timed_out())?
    }

    async fn collect(&self, mut body: Incoming, limit: usize) -> Result<Bytes, Problem> {
        let (mut bytes, mut permits) = (Vec::new(), Vec::new());
        let too_large =
            || Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "BodyTooLarge", format!("the limit is {limit} bytes"));
        if body.size_hint().lower() > limit as u64 {
            return Err(too_large());
        }
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| Problem::bad_request(format!("can't read the body: {error}")))?;
            let Some(data) = frame.data_ref() else {
                continue;
            };
            let len = bytes.len() + data.len();
            if len > limit {
                return Err(too_large());
            }
            if len > bytes.capacity() {
                let capacity = len.max(2 * bytes.capacity()).min(limit);
                permits.extend(self.reserve(capacity - bytes.capacity())?);
                bytes.reserve_exact(capacity - bytes.len());
            }
            // Copy at once: even a frame of one byte keeps a whole read buffer alive.
            bytes.extend_from_slice(data);
        }
        Ok(counted(bytes.into_boxed_slice().into(), permits))
    }

    /// Counts the body of a response until the client has read it.
    pub fn hold(&self, body: Bytes) -> Result<Bytes, RequestError> {
        let permit = self.reserve(body.len())?;
        Ok(counted(body, permit.into_iter().collect()))
    }

    fn reserve(&self, len: usize) -> Result<Option<OwnedSemaphorePermit>, RequestError> {
        let reserve = || Arc::clone(&self.free).try_acquire_many_owned(len.min(self.bytes as usize) as u32);
        (len > UNCOUNTED_LEN).then(reserve).transpose().map_err(|_| RequestError::overloaded())
    }
}

fn counted(body: Bytes, permits: Vec<OwnedSemaphorePermit>) -> Bytes {
    if permits.is_empty() { body } else { Bytes::from_owner(Counted(body, permits)) }
}

pub fn whole(body: Bytes) -> ResponseBody {
    Either::Left(Full::new(body))
}

pub fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(whole(body.into()));
    *response.status_mut() = status;
    // The response to a get has seven headers, one more than fit by default.
    response.headers_mut().reserve(8);
    response.headers_mut().insert(hyper::header::CONTENT_TYPE, hyper::header::HeaderValue::from_static(content_type));
    response
}

pub fn to_json(value: &impl serde::Serialize) -> Bytes {
    // No type of the API has a map whose keys are not text, so encoding can't fail.
    serde_json::to_vec(value).unwrap_or_default().into()
}

pub const JSON: &str = "application/json";
