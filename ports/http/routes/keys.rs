//! Reads of the key-value API.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::message::Message;
use cartwheel::message::client::Part;
use cartwheel::message::client::{Get, Got, Locate, Located, QuorumOptions, RequestError, Sibling};
use cartwheel::quorum::QuorumKind;
use cartwheel_actors::KeyCall;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};

use super::contexts::{CONTEXT, GivenContext, ReadContext, original_tag};
use super::options::KeyQuery;
use super::values::{Elements, Values};
use crate::body::{JSON, Response, hold, response, whole};
use crate::call::Call;
use crate::problem::{Problem, with_version};
use crate::route::ANY;
use crate::route::{Action, Content, Route};

pub const IF_NONE_MATCH: &str = "if-none-match";

pub const KEY_PATH: &str = "/v1/buckets/{bucket}/keys/{key}";

pub fn routes() -> Vec<Route> {
    let get = |path, summary, kind, handler| Route::new(Method::GET, path, summary, Action::Guarded(kind, handler));
    vec![
        get(KEY_PATH, "Read a key", Get::KIND, |call| {
            Box::pin(read(call))
        })
        .query::<KeyQuery>()
        .named("get_key").with_key_headers().header(CONTEXT, "A context whose writes the read must see.")
 .header(IF_NONE_MATCH, "The ETag of an earlier read: answer 304 if the key is unchanged since.")
 .responds(304, "The key is unchanged.", None)
        .responds(
            200,
            "The value with its content type, and the headers Cartwheel-Context, ETag and, if it expires, Cartwheel-Expires-Ms. In a linearizable bucket, Cartwheel-Version and ETag have the version. In JSON, a set is {\"elements\": [...], \"context\": ...}, and a counter is a number.",
            Content::of(ANY),
        )
        .responds(
            300,
            "Siblings: merge them, and put the result with the context.",
            Content::json::<Values>(),
        )
        .responds(
            404,
            "The key or the bucket does not exist; the title says which.",
            None,
        ),
        get(
            "/api/v1/buckets/{bucket}/keys/{key}",
            "Read a key with the coordinator's trace",
            Get::KIND,
            |call| Box::pin(explain(call)),
        )
        .query::<KeyQuery>()
        .replies::<Values>().named("explain_key"),
        get(
            "/api/v1/buckets/{bucket}/owners/{key}",
            "The partition and owners of a key",
            Locate::KIND,
            |call| Box::pin(locate(call)),
        )
        .query::<KeyQuery>()
        .replies::<Located>().named("locate_key"),
    ]
}

/// Reads the key of the path: see [`fetch`].
async fn get(call: &Call<'_>, query: &KeyQuery, explain: bool) -> Result<(Got, bool), Problem> {
    let options = QuorumOptions { explain, ..query.options().for_read() };
    let (context, options) = match GivenContext::of(call)? {
        GivenContext::Whole(context) => (context, options),
        // Without the context, only a strict read of a majority sees what an earlier read has shown.
        GivenContext::Digest(_) if options.r == QuorumKind::All => (Bytes::new(), options),
        GivenContext::Digest(_) => (Bytes::new(), QuorumOptions { r: QuorumKind::Quorum, strict: true, ..options }),
    };
    let mut key_call = query.begin(call)?;
    key_call.options = options;
    fetch(&mut key_call, context, query.element.clone().map(|element| Part::Elements(vec![element.into()]))).await
}

/// Sends a get. The flag is true if the record is too large for one reply, so that only some siblings are returned.
pub async fn fetch(key_call: &mut KeyCall<'_>, context: Bytes, part: Option<Part>) -> Result<(Got, bool), Problem> {
    match key_call.get(context, part).await {
        Ok(got) => Ok((got, false)),
        Err(RequestError::RecordTooLarge { values, context, .. }) => {
            Ok((Got { values, context, explain: None, from_fallbacks: false, version: None }, true))
        }
        Err(error) => Err(error.into()),
    }
}

async fn read(call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    let (Got { values, context, version, .. }, has_more) = get(&call, &query, false).await?;
    let headers = ReadContext::new(&call, &query.key(&call)?, &context);
    let tag =
        (!values.is_empty()).then(|| version.map_or_else(|| headers.tag(values.len()), |version| version.to_string()));
    let is_known = tag.as_ref().is_some_and(|tag| is_known(&call, tag));
    let value_type = call.gateway.bucket(&call.bucket, 0).await?.value_type;
    let expires_ms =
        values.first().filter(|_| values.len() == 1 && value_type != ValueType::Set).and_then(|value| value.expires_ms);
    let mut response = match &values[..] {
        [] => Problem::new(StatusCode::NOT_FOUND, "NotFound", "the key has no value").into_response(),
        _ if is_known => {
            let mut response = Response::new(whole(Bytes::new()));
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            response
        }
        elements if value_type == ValueType::Set && !has_more => call.ok(&Elements::new(elements, &context))?,
        [total] if value_type == ValueType::Counter => response(StatusCode::OK, JSON, total.value.clone()),
        [Sibling { value, attributes, .. }] if !has_more => {
            let mut response =
                response(StatusCode::OK, "application/octet-stream", hold(call.caller.account(), value.clone())?);
            let content_type = attributes.as_ref().and_then(|own| HeaderValue::from_str(&own.content_type).ok());
            if let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty()) {
                response.headers_mut().insert(CONTENT_TYPE, content_type);
            }
            response
        }
        _ => {
            let siblings = Values::new(values, &context, None);
            call.reply_with_values(StatusCode::MULTIPLE_CHOICES, siblings.values_len(), siblings).await?
        }
    };
    if let Some(expires_ms) = expires_ms {
        response.headers_mut().insert("cartwheel-expires-ms", expires_ms.into());
    }
    Ok(with_version(headers.add_to(response, tag.as_deref()), version))
}

/// Whether `If-None-Match` has this entity tag, by the weak comparison of RFC 9110.
fn is_known(call: &Call<'_>, tag: &str) -> bool {
    let lists = call.head.headers.get_all(IF_NONE_MATCH).into_iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|given| given == "*" || original_tag(given) == Some(tag))
}

async fn explain(call: Call<'_>) -> Result<Response, Problem> {
    let (Got { values, context, explain, version, .. }, _) = get(&call, &call.query()?, true).await?;
    let values = Values::new(values, &context, explain);
    Ok(with_version(call.reply_with_values(StatusCode::OK, values.values_len(), values).await?, version))
}

async fn locate(call: Call<'_>) -> Result<Response, Problem> {
    let key = call.query::<KeyQuery>()?.key(&call)?;
    call.ok(&call.ask(&Locate { bucket: call.bucket.clone(), key }).await?)
}
