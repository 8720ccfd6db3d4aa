//! Writes of the key-value API.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::message::Message;
use cartwheel::message::client::{Condition, Delete, Got, Operation, Part, Put, RequestError, Store};
use cartwheel::version::{Attributes, ConflictRule, RequestId};
use cartwheel_actors::{KeyCall, KeyError};
use hyper::{Method, StatusCode};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::contexts::{CONTEXT, GivenContext, ReadContext, TAG_LEN_MAX, acknowledged, original_tag};
use super::keys::{IF_NONE_MATCH, KEY_PATH};
use super::options::{KeyQuery, TIME, time_of};
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, BINARY, Content, Route};
use crate::view::View;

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
            .header(TIME, "Required for a write without If-Match to a last-writer-wins bucket without stamp_on_arrival: the header Cartwheel-Time of a response of the last minute and since the bucket was created or truncated, so that a delayed write loses to later writes, with status 409. Or `arrival`, if a delayed write may replace later writes.")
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
            "Write a value; without a context or `replace` it becomes a sibling",
            Action::Guarded(Put::KIND, |call| Box::pin(put(call))),
        )
        .body(Content::of(BINARY))
        .named("put_key"),
        write(
            Method::DELETE,
            "Delete a key, or the values that a context covers; the header Cartwheel-Found counts them",
            Action::Guarded(Delete::KIND, |call| Box::pin(delete(call))),
        )
        .named("delete_key"),
    ]
}

async fn put(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    let bucket = query.resolve_key(&mut call).await?;
    let body = call.body.take();
    let mut key_call = begin(&call, &query)?;
    let (condition, context) = condition_and_context(&call, &mut key_call, query.if_absent).await?;
    if query.replace && (query.if_absent || has_context(&call)) {
        return Err(Problem::bad_request("`replace` has no context and no condition: leave out one of them"));
    }
    check_time(&call, &bucket, condition.as_ref())?;
    let attributes =
        |content_type: &str| Box::new(Attributes { content_type: content_type.to_owned(), metadata: Vec::new() });
    let attributes = call.header("content-type")?.map(attributes);
    let mut value = match body {
        Some(body) => crate::body::read(call.caller.account(), body, VALUE_LEN_CEILING as usize).await?,
        None => Bytes::new(),
    };
    if bucket.table.is_some() {
        let (_, item) = View::of(&bucket).stored_item(Some(&call.key), &value)?;
        value = crate::body::hold(call.caller.account(), item)?;
    }
    let done = if query.replace {
        key_call.replace(value, attributes, query.expiry()?).await
    } else {
        key_call.put(Operation::Store(Store { value, attributes, context, condition }), query.expiry()?).await
    };
    let done = done.map_err(|error| problem(&key_call, error))?;
    Ok(acknowledged(&call, key_call.key(), &done.context, done.version))
}

async fn delete(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    let bucket = query.resolve_key(&mut call).await?;
    let mut key_call = begin(&call, &query)?;
    let (condition, context) = condition_and_context(&call, &mut key_call, false).await?;
    check_time(&call, &bucket, condition.as_ref())?;
    // An empty context, as a read of a missing key returns it, must not delete a later value.
    let deleted = if has_context(&call) || bucket.conflict == ConflictRule::Lww {
        key_call.delete(context, condition).await
    } else {
        key_call.delete_all().await
    };
    let deleted = deleted.map_err(|error| problem(&key_call, error))?;
    let mut response = acknowledged(&call, key_call.key(), &deleted.context, deleted.version);
    response.headers_mut().insert("cartwheel-found", deleted.found.into());
    Ok(response)
}

fn has_context(call: &Call<'_>) -> bool {
    [CONTEXT, IF_MATCH, IF_NONE_MATCH].into_iter().any(|name| call.head.headers.contains_key(name))
}

/// The write to the key of the path, with the client's timestamp and idempotency key.
pub fn begin<'a>(call: &'a Call<'_>, query: &KeyQuery) -> Result<KeyCall<'a>, Problem> {
    begin_at(call, query, call.key.clone(), call.timeout.ms)
}

pub fn begin_at<'a>(call: &'a Call<'_>, query: &KeyQuery, key: Bytes, timeout_ms: u32) -> Result<KeyCall<'a>, Problem> {
    check_headers(call)?;
    let mut key_call = query.begin_at(call, key, timeout_ms)?;
    key_call.time = time_of(call)?;
    // A new timestamp makes a new write, which replicas must not take for a retry.
    let seed = key_call.time.map_or(0, |time| time.0);
    let text = call.header(IDEMPOTENCY_KEY)?.filter(|text| !text.is_empty());
    key_call.idempotency_key = text.map(|text| RequestId::new(xxh3_128_with_seed(text.as_bytes(), seed)));
    Ok(key_call)
}

/// Refuses headers that would change the meaning of a write if they were ignored.
fn check_headers(call: &Call<'_>) -> Result<(), Problem> {
    let unsupported = ["if-unmodified-since", "content-range", "content-encoding"];
    match unsupported.into_iter().find(|name| call.head.headers.contains_key(*name)) {
        Some(name) => Err(Problem::bad_request(format!(
            "the header {name} is not supported: a write has no condition on time, and stores its whole body as it is"
        ))),
        None => Ok(()),
    }
}

/// Requires `Cartwheel-Time` for a last-writer-wins write. A node can't tell how long a write was delayed in a proxy or
/// a network partition, so only the client or the bucket may choose the time of arrival as the timestamp. `If-Match`
/// fails after a later write, and needs no timestamp; `If-None-Match` needs one, since it holds again after a delete.
pub fn check_time(call: &Call<'_>, bucket: &Bucket, condition: Option<&Condition>) -> Result<(), Problem> {
    check_retry_time(call, bucket)?;
    let needs_time = bucket.conflict == ConflictRule::Lww && !bucket.stamp_on_arrival;
    if !needs_time || condition == Some(&Condition::Unchanged) || call.head.headers.contains_key(TIME) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::PRECONDITION_REQUIRED,
        "TimeRequired",
        format!(
            "the bucket {0} is last-writer-wins: add the header `Cartwheel-Time: {1}` (every response has the time); or, if a delayed write may replace later writes, add `Cartwheel-Time: arrival` or run `cartwheel bucket update {0} --stamp-on-arrival`",
            call.bucket,
            call.gateway.time().0
        ),
    ))
}

/// Requires a timestamp beside an `Idempotency-Key` in a linearizable bucket: a register tells by the timestamp of a
/// retry whether it may have forgotten the first attempt.
pub fn check_retry_time(call: &Call<'_>, bucket: &Bucket) -> Result<(), Problem> {
    let headers = &call.head.headers;
    if bucket.is_linearizable() && headers.contains_key(IDEMPOTENCY_KEY) && time_of(call)?.is_none() {
        let detail = format!(
            "in a linearizable bucket, all attempts with one Idempotency-Key need the same header `Cartwheel-Time: {}` (every response has the time)",
            call.gateway.time().0
        );
        return Err(Problem::new(StatusCode::PRECONDITION_REQUIRED, "TimeRequired", detail));
    }
    Ok(())
}

/// Maps a write's error to a problem. An outranked client timestamp is a conflict: a retry with it would lose again.
pub fn problem(key_call: &KeyCall<'_>, error: KeyError) -> Problem {
    match (error, key_call.time) {
        (KeyError::Request(RequestError::Outranked { .. }), Some(_)) => Problem::new(
            StatusCode::CONFLICT,
            "Outranked",
            "a write with a later or the same timestamp has won, perhaps an earlier attempt of this write without an Idempotency-Key: to replace it, write again with the Cartwheel-Time of this response",
        ),
        (KeyError::Request(RequestError::WrongStamp { offset_ms, .. }), None) => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "WrongStamp",
            format!(
                "the coordinator refused this node's timestamp, which is {offset_ms} ms from the time of the cluster; the bucket may just have been created or truncated: retry"
            ),
        ),
        (error, _) => error.into(),
    }
}
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";
pub const IF_MATCH: &str = "if-match";

pub fn described(route: Route) -> Route {
    let route = route
        .header(IF_MATCH, "The ETag of an earlier response: write only if the key is unchanged since. Or `*`: replace the values that the key has, and fail if it has none.")
        .responds(412, "The condition does not hold. In a linearizable bucket, the ETag is the present version.", None);
    if route.method == Method::PUT {
        route.header(IF_NONE_MATCH, "`*`: write only if the key has no value.")
    } else {
        route
    }
}

/// The condition of a put or a delete, and its context.
pub async fn condition_and_context(
    call: &Call<'_>,
    key_call: &mut KeyCall<'_>,
    if_absent: bool,
) -> Result<(Option<Condition>, Bytes), Problem> {
    let given = GivenContext::of(call)?;
    let (condition, given) = match (call.header(IF_MATCH)?, call.header(IF_NONE_MATCH)?.or(if_absent.then_some("*"))) {
        (None, None) => (None, given),
        (None, Some("*")) if call.head.method == Method::PUT => (Some(Condition::Absent), given),
        (Some("*"), None) if call.header(CONTEXT)?.is_none() && call.header(IDEMPOTENCY_KEY)?.is_some() => {
            return Err(Problem::bad_request(
                "`If-Match: *` without a context has no Idempotency-Key, since each attempt replaces the values that it finds: send the ETag of a read instead",
            ));
        }
        // The context is the condition already, and a read could find the effect of an earlier attempt.
        (Some("*"), None) if call.header(CONTEXT)?.is_some() && key_call.bucket().await?.is_linearizable() => {
            (Some(Condition::Unchanged), given)
        }
        (Some("*"), None) => {
            let got = read(key_call).await?;
            if got.values.is_empty() {
                return Err(RequestError::ConditionFailed { exists: false, version: got.version, value: None }.into());
            }
            (
                got.version.map(|_| Condition::Unchanged),
                if call.header(CONTEXT)?.is_some() { given } else { GivenContext::Whole(got.context) },
            )
        }
        // A numeric tag is a version, since the base64 of a context begins with a letter.
        (Some(tag), None) => match original_tag(tag).and_then(|tag| tag.parse().ok()) {
            Some(version) => (Some(Condition::Version(version)), given),
            None => (Some(Condition::Unchanged), context_in(tag, &given)?),
        },
        _ => {
            return Err(Problem::bad_request(
                "If-None-Match must be `*`; it and `if_absent` are for a PUT without If-Match",
            ));
        }
    };
    match given {
        GivenContext::Whole(context) => Ok((condition, context)),
        GivenContext::Digest(given) => match read(key_call).await? {
            got if ReadContext::new(call, key_call.key(), &got.context).digest() == given => {
                Ok((condition, got.context))
            }
            got if condition.is_some() => Err(RequestError::condition_failed(!got.values.is_empty()).into()),
            _ => Err(Problem::new(
                StatusCode::CONFLICT,
                "ContextOutdated",
                "Cartwheel-Context is the digest of a long context, and the key has changed since: read the key again, or replace all its values with `If-Match: *` and no context",
            )),
        },
    }
}

fn context_in(tag: &str, header: &GivenContext) -> Result<GivenContext, Problem> {
    let text = original_tag(tag).and_then(|tag| tag.split('.').next());
    let text = text.ok_or_else(|| {
        Problem::bad_request("If-Match must be `*`, or one ETag of an earlier response with its quotes")
    })?;
    let tagged = GivenContext::parse(text, "If-Match")?;
    match header {
        // The two headers of one response differ if the context is long.
        GivenContext::Whole(context) if (1..=TAG_LEN_MAX).contains(&context.len()) && *header != tagged => {
            Err(Problem::bad_request("If-Match and Cartwheel-Context differ: send If-Match alone"))
        }
        _ => Ok(tagged),
    }
}

/// A strict read of the head of the key, for its context and whether it has a value.
async fn read(key_call: &mut KeyCall<'_>) -> Result<Got, RequestError> {
    let is_strict = std::mem::replace(&mut key_call.options.strict, true);
    let got = key_call.get(Bytes::new(), Some(Part::Head)).await;
    key_call.options.strict = is_strict;
    got
}
