//! Writes of the key-value API. The node acts as the client of decision 72: it stamps a write once, on arrival.

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::message::Message;
use cartwheel::message::client::{Delete, Put, RequestError};
use cartwheel_wire::version::{Attributes, Issued, RequestId, Stamp, write_id};
use hyper::{Method, StatusCode};
use xxhash_rust::xxh3::xxh3_128;

use super::conditions::{condition_and_context, described};
use super::keys::KEY_PATH;
use super::options::{CONTEXT, KeyQuery, with_context};
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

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
                "A unique text: requests with the same text, key, context and value are one write.",
            )
            .responds(
                204,
                "Acknowledged; the header Cartwheel-Context covers the write.",
                None,
            )
    };
    vec![
        write(
            Method::PUT,
            "Write a value; without a context it becomes a sibling",
            Action::Guarded(Put::KIND, |call| Box::pin(put(call))),
        )
        .body(Content::of("application/octet-stream")),
        write(
            Method::DELETE,
            "Delete the values that a context covers",
            Action::Guarded(Delete::KIND, |call| Box::pin(delete(call))),
        ),
    ]
}

async fn put(mut call: Call<'_>) -> Result<Response, Problem> {
    check_headers(&call)?;
    let query: KeyQuery = call.query()?;
    let attributes = |content_type: &str| {
        Box::new(Attributes {
            content_type: content_type.to_owned(),
            metadata: Vec::new(),
        })
    };
    let (condition, context) = condition_and_context(&call)?;
    let mut put = Put {
        bucket: call.bucket.clone(),
        key: query.key(&call)?,
        context,
        attributes: call.header("content-type")?.map(attributes),
        value: call.bytes(VALUE_LEN_CEILING as usize).await?,
        request: RequestId(rand::random()),
        options: query.options().for_write(),
        issued: Some(issue(&call)),
        ttl_ms: query.ttl_ms()?,
        condition,
        update: None,
    };
    let given = given_id(&call)?;
    put.request = given.map_or(put.request, |given| write_id::of_put(given, &put));
    write(
        &call,
        KeyRequest::Put(put),
        given.is_some(),
        query.timeout_ms,
    )
    .await
}

async fn delete(call: Call<'_>) -> Result<Response, Problem> {
    check_headers(&call)?;
    let query: KeyQuery = call.query()?;
    let (condition, context) = condition_and_context(&call)?;
    let mut delete = Delete {
        bucket: call.bucket.clone(),
        key: query.key(&call)?,
        context,
        request: RequestId(rand::random()),
        options: query.options().for_write(),
        issued: Some(issue(&call)),
        condition,
    };
    let given = given_id(&call)?;
    delete.request = given.map_or(delete.request, |given| write_id::of_delete(given, &delete));
    write(
        &call,
        KeyRequest::Delete(delete),
        given.is_some(),
        query.timeout_ms,
    )
    .await
}

/// Refuses headers that would change the meaning of a write if they were ignored.
pub fn check_headers(call: &Call<'_>) -> Result<(), Problem> {
    let unsupported = ["if-unmodified-since", "content-range", "content-encoding"];
    match unsupported
        .into_iter()
        .find(|name| call.head.headers.contains_key(*name))
    {
        Some(name) => Err(Problem::bad_request(format!(
            "the header {name} is not supported: a write has no condition on time, and stores its whole body as it is"
        ))),
        None => Ok(()),
    }
}

pub fn issue(call: &Call<'_>) -> Issued {
    Issued {
        stamp: Stamp::next(call.gateway.time(), Stamp::ZERO),
        is_final: false,
    }
}

pub fn given_id(call: &Call<'_>) -> Result<Option<RequestId>, Problem> {
    let text = call
        .header(IDEMPOTENCY_KEY)?
        .filter(|text| !text.is_empty());
    Ok(text.map(|text| RequestId::new(xxh3_128(text.as_bytes()))))
}

/// Sends a write, and sends it once more if it has lost to a later stamp. A node can't tell the first request with an
/// idempotency key from a retry, so each counts as `repeated`.
pub async fn write(
    call: &Call<'_>,
    mut request: KeyRequest,
    repeated: bool,
    timeout_ms: u32,
) -> Result<Response, Problem> {
    let send = async |request, repeated| {
        call.gateway
            .request(&call.caller, request, repeated, timeout_ms)
            .await
    };
    let reply = match send(request.clone(), repeated).await {
        Err(RequestError::Outranked { context, .. }) => {
            make_final(&mut request, context);
            send(request.clone(), true)
                .await
                .map_err(|error| Problem::from(error).in_doubt())?
        }
        outcome => outcome?,
    };
    let context = match request {
        KeyRequest::Delete(_) => reply.into_deleted().map(|done| done.context),
        _ => reply.into_put().map(|done| done.context),
    };
    let context = context.map_err(|error| Problem::bad_request(error.to_string()).in_doubt())?;
    let mut response = Response::default();
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(with_context(response, &context))
}

fn make_final(request: &mut KeyRequest, outranking: Bytes) {
    if let KeyRequest::Put(Put {
        issued: Some(issued),
        context,
        ..
    })
    | KeyRequest::Delete(Delete {
        issued: Some(issued),
        context,
        ..
    }) = request
    {
        (issued.is_final, *context) = (true, outranking);
    }
}
