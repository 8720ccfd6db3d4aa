//! Operations on sets, counters and expiries.

use bytes::Bytes;
use cartwheel::message::Message;
use cartwheel::message::client::{Operation, Put, PutDone};
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::contexts::acknowledged;
use super::keys::{IF_NONE_MATCH, KEY_PATH};
use super::options::{KeyQuery, expiry};
use super::values::JsonKey;
use super::writes::{IDEMPOTENCY_KEY, IF_MATCH, begin, check_retry_time, problem};
use crate::body::{JSON, Response, to_json, whole};
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

/// One operation on a key.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Update {
    /// Adds elements to a set.
    Add(ElementList),
    /// Removes elements from a set.
    Remove(ElementList),
    /// Adds a number to a counter. After an error of the kind `OutcomeUnknown`, a retry may count twice.
    Increment(i64),
    /// Adds a number in a linearizable bucket, unless the total would pass the bound: a maximum, or a minimum for a negative `delta`.
    #[serde(rename = "increment_within")]
    IncrementWithin { delta: i64, bound: i64 },
    /// Gives the value of a key a new time to live, such as `30m`, or `never`.
    Expire(String),
}

/// One element, or 1 to 256 of them.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string, an object with the field `base64`, or an array of these")]
enum ElementList {
    Several(Vec<JsonKey>),
    One(JsonKey),
}

impl ElementList {
    fn into_bytes(self) -> Result<Vec<Bytes>, Problem> {
        match self {
            Self::One(element) => Ok(vec![element.into_bytes()?]),
            Self::Several(elements) => elements.into_iter().map(JsonKey::into_bytes).collect(),
        }
    }
}

/// The result of an operation, as a read quorum saw it.
#[derive(Serialize, JsonSchema)]
struct Updated {
    /// How many of the elements the set had; after `expire`, 1 if the key had a value and 0 otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<u32>,
    /// The total after an increment.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<i64>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Put::KIND, |call| Box::pin(post(call)));
    let route = Route::new(Method::POST, KEY_PATH, "Change a set, a counter or an expiry", action)
        .query::<KeyQuery>()
        .header(IDEMPOTENCY_KEY, "A unique text: requests with the same text, key and operation are one write. Only an add, a remove, and an increment in a linearizable bucket have one.")
        .body(Content::json::<Update>())
        .replies::<Updated>()
        .with_key_headers()
        .named("update_key");
    vec![route]
}

async fn post(mut call: Call<'_>) -> Result<Response, Problem> {
    if call.header(IF_MATCH)?.or(call.header(IF_NONE_MATCH)?).is_some() {
        return Err(Problem::bad_request("an operation on a set, a counter or an expiry has no condition"));
    }
    let query: KeyQuery = call.query()?;
    let hint = "the body is exactly one operation: add, remove, increment, increment_within or expire";
    let update = call.json::<Update>().await.map_err(|problem| problem.with_hint(hint))?;
    let is_increment = matches!(update, Update::Increment(_) | Update::IncrementWithin { .. });
    let mut key_call = begin(&call, &query)?;
    check_retry_time(&call, &*key_call.bucket().await?)?;
    let found = |context, version, found| (context, version, Updated { found: Some(found), total: None });
    let counted = |done: PutDone| (done.context, done.version, Updated { found: None, total: done.total });
    let outcome = match update {
        Update::Add(elements) => {
            let added = key_call.put(Operation::Add(elements.into_bytes()?), query.expiry()?).await;
            added.map(|done| found(done.context, done.version, done.found))
        }
        Update::Remove(elements) => {
            key_call.remove(elements.into_bytes()?).await.map(|done| found(done.context, done.version, done.found))
        }
        Update::Increment(delta) => key_call.put(Operation::Increment(delta), query.expiry()?).await.map(counted),
        Update::IncrementWithin { delta, bound } => {
            key_call.put(Operation::IncrementWithin { delta, bound }, query.expiry()?).await.map(counted)
        }
        Update::Expire(ttl) => {
            let expired = key_call.expire(expiry(&ttl)?).await;
            expired.map(|done| {
                done.map_or_else(|| found(Bytes::new(), None, 0), |done| found(done.context, done.version, 1))
            })
        }
    };
    match outcome.map_err(|error| problem(&key_call, error)) {
        Ok((context, version, updated)) => {
            let mut response = acknowledged(&call, key_call.key(), &context, version).map(|_| whole(to_json(&updated)));
            *response.status_mut() = StatusCode::OK;
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
            Ok(response)
        }
        Err(problem) if is_increment && problem.is_in_doubt() => Ok(without_retry(problem)),
        Err(problem) => Err(problem),
    }
}

/// Some HTTP clients resend any request whose response has `Retry-After`.
fn without_retry(problem: Problem) -> Response {
    let mut response = problem.into_response();
    response.headers_mut().remove(RETRY_AFTER);
    response
}
