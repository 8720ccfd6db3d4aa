//! Writes of the key-value API.
//!
//! A write without a timestamp in the header `Cartwheel-Time` is stamped on arrival: the node acts as the client of
//! decision 72, but only while the real client waits.

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::message::Message;
use cartwheel::message::client::{ClientReply, Condition, Delete, Put, RequestError};
use cartwheel_wire::version::{Attributes, ConflictRule, Issued, RequestId, Stamp, write_id};
use hyper::{Method, StatusCode};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::conditions::IDEMPOTENCY_KEY;
use super::conditions::{condition_and_context, described};
use super::contexts::{CONTEXT, acknowledged};
use super::keys::KEY_PATH;
use super::options::{KeyQuery, TIME, time_of};
use super::timeout::Timeout;
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::BINARY;
use crate::route::{Action, Content, Route};

pub fn routes() -> Vec<Route> {
    let write = |method, summary, action| {
        described(Route::new(method, KEY_PATH, summary, action))
            .query::<KeyQuery>()
            .header(
                CONTEXT,
                "The context of the values to replace or delete, from an earlier response.",
            )
            .header(
                IDEMPOTENCY_KEY,
                "A unique text: requests with the same text, key, context, value and Cartwheel-Time are one write.",
            )
            .header(TIME, "Required for a write without If-Match to a last-writer-wins bucket: the header Cartwheel-Time of a response of the last minute and since the bucket was created or truncated, so that a delayed write loses to later writes, with status 409. Or `arrival`, if a delayed write may replace later writes.")
            .responds(428, "The write needs the header that the error names.", None)
            .responds(
                204,
                "Acknowledged; the header Cartwheel-Context covers the write.",
                None,
            ).with_key_headers()
    };
    vec![
        write(
            Method::PUT,
            "Write a value; without a context it becomes a sibling",
            Action::Guarded(Put::KIND, |call| Box::pin(put(call))),
        )
        .body(Content::of(BINARY))
        .named("put_key"),
        write(
            Method::DELETE,
            "Delete the values that a context covers",
            Action::Guarded(Delete::KIND, |call| Box::pin(delete(call))),
        )
        .named("delete_key"),
    ]
}

async fn put(mut call: Call<'_>) -> Result<Response, Problem> {
    check_headers(&call)?;
    let query: KeyQuery = call.query()?;
    let attributes =
        |content_type: &str| Box::new(Attributes { content_type: content_type.to_owned(), metadata: Vec::new() });
    let mut timeout = Timeout::new(query.timeout_ms, call.gateway.default_timeout());
    let (condition, context) = condition_and_context(&call, &query, &mut timeout).await?;
    check_time(&call, condition, &mut timeout).await?;
    let mut put = Put {
        bucket: call.bucket.clone(),
        key: query.key(&call)?,
        context,
        attributes: call.header("content-type")?.map(attributes),
        value: call.bytes(VALUE_LEN_CEILING as usize).await?,
        request: RequestId(rand::random()),
        options: query.options().for_write(),
        issued: Some(issue(&call)?),
        ttl_ms: query.ttl_ms()?,
        condition,
        update: None,
        expires_ms: None,
    };
    let given = given_id(&call)?;
    put.request = given.map_or(put.request, |given| write_id::of_put(given, &put));
    write(&call, KeyRequest::Put(put), given.is_some(), timeout).await
}

async fn delete(call: Call<'_>) -> Result<Response, Problem> {
    check_headers(&call)?;
    let query: KeyQuery = call.query()?;
    let mut timeout = Timeout::new(query.timeout_ms, call.gateway.default_timeout());
    let (condition, context) = condition_and_context(&call, &query, &mut timeout).await?;
    check_time(&call, condition, &mut timeout).await?;
    let mut delete = Delete {
        bucket: call.bucket.clone(),
        key: query.key(&call)?,
        context,
        request: RequestId(rand::random()),
        options: query.options().for_write(),
        issued: Some(issue(&call)?),
        condition,
    };
    let given = given_id(&call)?;
    delete.request = given.map_or(delete.request, |given| write_id::of_delete(given, &delete));
    write(&call, KeyRequest::Delete(delete), given.is_some(), timeout).await
}

/// Refuses headers that would change the meaning of a write if they were ignored.
pub fn check_headers(call: &Call<'_>) -> Result<(), Problem> {
    let unsupported = ["if-unmodified-since", "content-range", "content-encoding"];
    match unsupported.into_iter().find(|name| call.head.headers.contains_key(*name)) {
        Some(name) => Err(Problem::bad_request(format!(
            "the header {name} is not supported: a write has no condition on time, and stores its whole body as it is"
        ))),
        None => Ok(()),
    }
}

/// A node can't tell how long a write was delayed in a proxy or a network partition, so only the client may choose the
/// time of arrival as the timestamp. `If-Match` fails after a later write, and needs no timestamp; `If-None-Match`
/// holds again after a delete.
async fn check_time(call: &Call<'_>, condition: Option<Condition>, timeout: &mut Timeout) -> Result<(), Problem> {
    // Every write waits for this lookup, so that its stamp is not older than a bucket that the node has just learned of.
    let bucket = timeout.spend(|ms| call.gateway.bucket(&call.bucket, ms));
    let is_lww = bucket.await?.conflict == ConflictRule::Lww;
    if !is_lww || condition == Some(Condition::Unchanged) || call.head.headers.contains_key(TIME) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::PRECONDITION_REQUIRED,
        "TimeRequired",
        format!(
            "the bucket {} is last-writer-wins: add the header `Cartwheel-Time: {}` (every response has the time), or `Cartwheel-Time: arrival` if a delayed write may replace later writes",
            call.bucket,
            call.gateway.time().0
        ),
    ))
}

pub fn issue(call: &Call<'_>) -> Result<Issued, Problem> {
    let time = time_of(call)?.unwrap_or_else(|| call.gateway.time());
    Ok(Issued { stamp: Stamp::next(time, Stamp::ZERO), is_final: false })
}

/// The request id of an idempotency key. A new timestamp makes a new write, which replicas must not take for a retry.
pub fn given_id(call: &Call<'_>) -> Result<Option<RequestId>, Problem> {
    let text = call.header(IDEMPOTENCY_KEY)?.filter(|text| !text.is_empty());
    let seed = time_of(call)?.map_or(0, |time| time.0);
    Ok(text.map(|text| RequestId::new(xxh3_128_with_seed(text.as_bytes(), seed))))
}

/// Sends a write, and sends it once more if the node's stamp has lost to a later stamp. A node can't tell the first
/// request with an idempotency key from a retry, so each counts as `repeated`.
pub async fn write(
    call: &Call<'_>,
    mut request: KeyRequest,
    repeated: bool,
    mut timeout: Timeout,
) -> Result<Response, Problem> {
    let reply = match send(call, &request, repeated, &mut timeout).await? {
        Err(error) if time_of(call)?.is_some() => return Err(of_client_stamp(error)),
        // The bucket was created or truncated after the write arrived. Only the client knows whether it has repeated
        // the write through another node meanwhile, so the node must not stamp the write again.
        Err(RequestError::WrongStamp { offset_ms, .. }) => {
            return Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "WrongStamp",
                format!(
                    "the coordinator refused this node's timestamp, which is {offset_ms} ms from the time of the cluster; the bucket may just have been created or truncated: retry"
                ),
            ));
        }
        Err(RequestError::Outranked { context, .. }) => {
            make_final(&mut request, context);
            let sent = send(call, &request, true, &mut timeout).await;
            sent.and_then(|outcome| Ok(outcome?)).map_err(Problem::in_doubt)?
        }
        outcome => outcome?,
    };
    let context = match request {
        KeyRequest::Delete(_) => reply.into_deleted().map(|done| done.context),
        _ => reply.into_put().map(|done| done.context),
    };
    let context = context.map_err(|error| Problem::from(RequestError::bad_reply(error)))?;
    Ok(acknowledged(call, request.key(), &context))
}

/// Sends one round of a write, unless the client has left: the client may have written a later value since.
///
/// The round has its stamp before the check, so the stamp is older than any write that follows the client's timeout.
async fn send(
    call: &Call<'_>,
    request: &KeyRequest,
    repeated: bool,
    timeout: &mut Timeout,
) -> Result<Result<ClientReply, RequestError>, Problem> {
    if call.socket.is_closed() {
        return Err(Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "ClientLeft",
            "the client has closed the connection: keep it open until the response",
        ));
    }
    let (gateway, request) = (&call.gateway, request.clone());
    let round = |ms| gateway.request(&call.caller, request, repeated, ms);
    Ok(timeout.spend(round).await)
}

/// The error of a write that the client has stamped. Only the client may stamp it again, so a plain retry is futile.
fn of_client_stamp(error: RequestError) -> Problem {
    match error {
        RequestError::Outranked { .. } => Problem::new(
            StatusCode::CONFLICT,
            "Outranked",
            "a write with a later or the same timestamp has won, perhaps an earlier attempt of this write without an Idempotency-Key: to replace it, write again with the Cartwheel-Time of this response",
        ),
        RequestError::WrongStamp { .. } => Problem::new(StatusCode::BAD_REQUEST, "WrongStamp", error.to_string()),
        _ => error.into(),
    }
}

fn make_final(request: &mut KeyRequest, outranking: Bytes) {
    if let KeyRequest::Put(Put { issued: Some(issued), context, .. })
    | KeyRequest::Delete(Delete { issued: Some(issued), context, .. }) = request
    {
        (issued.is_final, *context) = (true, outranking);
    }
}
