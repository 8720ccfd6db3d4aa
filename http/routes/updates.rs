//! Operations on sets and counters.

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::message::Message;
use cartwheel::message::client::{Delete, Get};
use cartwheel::message::client::{Put, Update};
use cartwheel_wire::version::{RequestId, write_id};
use hyper::Method;
use hyper::header::RETRY_AFTER;
use schemars::JsonSchema;
use serde::Deserialize;

use super::conditions::IDEMPOTENCY_KEY;
use super::conditions::IF_MATCH;
use super::contexts::acknowledged;
use super::keys::IF_NONE_MATCH;
use super::keys::KEY_PATH;
use super::keys::fetch;
use super::options::KeyQuery;
use super::timeout::Timeout;
use super::values::JsonKey;
use super::writes::{check_headers, given_id, issue, write};
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

/// One operation on a set or a counter.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Operation {
    /// Adds an element to a set.
    Add(JsonKey),
    /// Removes an element from a set.
    Remove(JsonKey),
    /// Adds a number to a counter. After an error of the kind `OutcomeUnknown`, a retry may count twice.
    Increment(i64),
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Put::KIND, |call| Box::pin(post(call)));
    let route = Route::new(Method::POST, KEY_PATH, "Change a set or a counter", action)
        .query::<KeyQuery>()
        .header(
            IDEMPOTENCY_KEY,
            "A unique text: requests with the same text, key and operation are one write. An increment has none.",
        )
        .body(Content::json::<Operation>())
        .responds(204, "Acknowledged.", None)
        .with_key_headers()
        .named("update_key");
    vec![route]
}

async fn post(mut call: Call<'_>) -> Result<Response, Problem> {
    check_headers(&call)?;
    if call.header(IF_MATCH)?.or(call.header(IF_NONE_MATCH)?).is_some() {
        return Err(Problem::bad_request("an operation on a set or a counter has no condition"));
    }
    let query: KeyQuery = call.query()?;
    let hint = "the body is exactly one operation: add, remove or increment";
    let operation = call.json::<Operation>().await;
    let operation = operation.map_err(|problem| problem.with_hint(hint))?;
    let mut timeout = Timeout::new(query.timeout_ms, call.gateway.default_timeout());
    // The stamp must not be older than a bucket that the node has just learned of.
    let bucket = timeout.spend(|ms| call.gateway.bucket(&call.bucket, ms));
    bucket.await?;
    let (update, value) = match operation {
        Operation::Add(element) => (Update::Add, element.into_bytes()?),
        Operation::Increment(delta) => (Update::Increment(delta), Bytes::new()),
        Operation::Remove(element) => {
            return remove(&call, &query, element.into_bytes()?, timeout).await;
        }
    };
    let (given, is_increment) = (given_id(&call)?, matches!(update, Update::Increment(_)));
    if is_increment && given.is_some() {
        return Err(Problem::bad_request("an increment has no Idempotency-Key: a repeated increment counts twice"));
    }
    let mut put = Put {
        bucket: call.bucket.clone(),
        key: query.key(&call)?,
        value,
        context: Bytes::new(),
        request: RequestId(rand::random()),
        attributes: None,
        options: query.options().for_write(),
        issued: Some(issue(&call)?),
        ttl_ms: query.ttl_ms()?,
        condition: None,
        update: Some(update),
        expires_ms: None,
    };
    put.request = given.map_or(put.request, |given| write_id::of_put(given, &put));
    match write(&call, KeyRequest::Put(put), given.is_some(), timeout).await {
        Err(problem) if is_increment && problem.is_in_doubt() => Ok(without_retry(problem)),
        outcome => outcome,
    }
}

/// Reads the element's adds, and deletes them unless the client has left meanwhile: it may have added the element again.
async fn remove(call: &Call<'_>, query: &KeyQuery, element: Bytes, mut timeout: Timeout) -> Result<Response, Problem> {
    let (bucket, key) = (call.bucket.clone(), query.key(call)?);
    let request = given_id(call)?.map(|given| write_id::of_remove(given, &bucket, &key, &element));
    let get = Get {
        bucket: bucket.clone(),
        key: key.clone(),
        context: Bytes::new(),
        options: query.options().for_read(),
        element: Some(element),
    };
    let issued = Some(issue(call)?);
    let (got, _) = timeout.spend(|ms| fetch(call, get, ms)).await?;
    if got.values.is_empty() && request.is_none() {
        return Ok(acknowledged(call, &key, &got.context));
    }
    let delete = Delete {
        bucket,
        key,
        context: got.context,
        request: request.unwrap_or_else(|| RequestId(rand::random())),
        options: query.options().for_write(),
        issued,
        condition: None,
    };
    write(call, KeyRequest::Delete(delete), request.is_some(), timeout).await
}

/// Some HTTP clients resend any request whose response has `Retry-After`.
fn without_retry(problem: Problem) -> Response {
    let mut response = problem.into_response();
    response.headers_mut().remove(RETRY_AFTER);
    response
}
