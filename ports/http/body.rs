//! The bodies of requests and responses, which count against their client's share of memory.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel_actors::runtime::Account;
use futures::stream::LocalBoxStream;
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::StatusCode;
use hyper::body::{Body, Frame, Incoming};

use crate::problem::Problem;

pub type Response = hyper::Response<ResponseBody>;
type ResponseBody = Either<Full<Bytes>, StreamBody<Frames>>;
type Frames = LocalBoxStream<'static, Result<Frame<Bytes>, Infallible>>;

const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for the rest of a refused body, and the most bytes of it. Beyond these, the connection is closed.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
const DISCARD_LEN_MAX: u64 = 1024 * 1024;

/// Reads a body of at most `limit` bytes. Its bytes count for the account from their arrival until they are dropped.
pub async fn read(account: &Arc<Account>, body: &mut Incoming, limit: usize) -> Result<Bytes, Problem> {
    let timed_out =
        || Problem::new(StatusCode::REQUEST_TIMEOUT, "BodyTimedOut", format!("no whole body within {READ_TIMEOUT:?}"));
    tokio::time::timeout(READ_TIMEOUT, collect(account, body, limit)).await.map_err(|_| timed_out())?
}

async fn collect(account: &Arc<Account>, body: &mut Incoming, limit: usize) -> Result<Bytes, Problem> {
    let mut bytes = Vec::new();
    let held = account.hold(0);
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
            if !account.has_room(capacity - bytes.capacity()) {
                return Err(RequestError::overloaded().into());
            }
            held.set(capacity);
            bytes.reserve_exact(capacity - bytes.len());
        }
        // Copy at once: even a frame of one byte keeps a whole read buffer alive.
        bytes.extend_from_slice(data);
    }
    held.set(bytes.len());
    Ok(held.attach_to(bytes.into_boxed_slice().into()))
}

/// Skips the rest of a body, and returns whether it has ended soon, so that the connection can be reused.
pub(crate) async fn discard(body: &mut Incoming) -> bool {
    if body.is_end_stream() {
        return true;
    }
    let skip = async {
        let mut len = 0;
        while body.size_hint().lower().saturating_add(len) <= DISCARD_LEN_MAX {
            match body.frame().await {
                Some(Ok(frame)) => len += frame.data_ref().map_or(0, Bytes::len) as u64,
                Some(Err(_)) => return false,
                None => return true,
            }
        }
        false
    };
    tokio::time::timeout(DISCARD_TIMEOUT, skip).await.unwrap_or(false)
}

/// Counts the body of a response until the client has read it. Fails with `Overloaded` if the client has no room.
pub fn hold(account: &Arc<Account>, body: Bytes) -> Result<Bytes, RequestError> {
    Ok(account.reserve(body.len())?.attach_to(body))
}

pub fn whole(body: Bytes) -> ResponseBody {
    Either::Left(Full::new(body))
}

pub fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(whole(body.into()));
    *response.status_mut() = status;
    // The response to a get has more headers than fit by default.
    response.headers_mut().reserve(8);
    response.headers_mut().insert(hyper::header::CONTENT_TYPE, hyper::header::HeaderValue::from_static(content_type));
    response
}

pub const NOT_TEXT: &str = "the text is not UTF-8, nor intact UTF-16 with a byte order mark: send it as UTF-8";

/// JSON as an editor may have saved it, without a byte order mark; `None` if it has a malformed character.
pub fn decoded(json: &[u8]) -> Option<Cow<'_, str>> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(json);
    (!is_malformed).then_some(text)
}

pub fn to_json(value: &impl serde::Serialize) -> Bytes {
    // No type of the API has a map whose keys are not text, so encoding can't fail.
    serde_json::to_vec(value).unwrap_or_default().into()
}

pub const JSON: &str = "application/json";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_removed_and_malformed_text_is_refused() {
        assert_eq!(decoded(b"\xef\xbb\xbf1").as_deref(), Some("1"));
        assert_eq!(decoded(b"\xff\xfe1\0").as_deref(), Some("1"));
        assert_eq!(decoded(b"\xef\xbb\xbf\"caf\xe9\""), None);
        assert_eq!(decoded(b"\xff\xfe\"\0\x3d\xd8\"\0"), None);
    }
}
