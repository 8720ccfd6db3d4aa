//! Reads of the key-value API.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::message::Message;
use cartwheel::message::client::Part;
use cartwheel::message::client::{Get, Got, Locate, Located, QuorumOptions, RequestError, Sibling};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel_actors::KeyCall;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};

use super::contexts::{CONTEXT, GivenContext, ReadContext, original_tag};
use super::options::KeyQuery;
use super::values::{Elements, Fields, Values};
use crate::body::{JSON, Response, hold, response, whole};
use crate::call::Call;
use crate::problem::{Problem, with_version};
use crate::route::ANY;
use crate::route::{Action, Content, Route};
use crate::view::View;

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
            "The value with its content type, and the headers Cartwheel-Context, ETag and, if it expires, Cartwheel-Expires-Ms. In a linearizable bucket, Cartwheel-Version and ETag have the version. In JSON, a set is {\"elements\": [...], \"context\": ...}, a map is {\"values\": {...}, \"counters\": {...}, \"context\": ...}, and a counter is a number.",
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
async fn fetch(key_call: &mut KeyCall<'_>, context: Bytes, part: Option<Part>) -> Result<(Got, bool), Problem> {
    match key_call.get(context, part).await {
        Ok(got) => Ok((got, false)),
        Err(RequestError::RecordTooLarge { values, context, .. }) => {
            Ok((Got { values, context, explain: None, from_fallbacks: false, version: None }, true))
        }
        Err(error) => Err(error.into()),
    }
}

async fn read(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    let bucket = query.resolve_key(&mut call).await?;
    let (value_type, view) = (bucket.value_type, query.format.view(&bucket));
    let (Got { values, context, version, .. }, has_more) = get(&call, &query, false).await?;
    let headers = ReadContext::new(&call, &call.key, &context);
    let tag =
        (!values.is_empty()).then(|| version.map_or_else(|| headers.tag(values.len()), |version| version.to_string()));
    let is_known = tag.as_ref().is_some_and(|tag| is_known(&call, tag));
    let is_one_value = values.len() == 1 && !matches!(value_type, ValueType::Set | ValueType::Map);
    let expires_ms = values.first().filter(|_| is_one_value).and_then(|value| value.expires_ms);
    let mut response = match &values[..] {
        [] => Problem::new(StatusCode::NOT_FOUND, "NotFound", "the key has no value").into_response(),
        _ if is_known => {
            let mut response = Response::new(whole(Bytes::new()));
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            response
        }
        elements if value_type == ValueType::Set && !has_more => call.ok(&Elements::new(elements, &context))?,
        [total] if value_type == ValueType::Counter => response(StatusCode::OK, JSON, total.value.clone()),
        fields if value_type == ValueType::Map && !has_more => {
            let fields = Fields::new(fields, &context, query.format);
            call.reply_with_values(StatusCode::OK, fields.values_len(), fields).await?
        }
        [value] if !has_more => one_value(&call, value, view).await?,
        _ => {
            let siblings = Values::new(values, &context, None, view.as_ref());
            call.reply_with_values(StatusCode::MULTIPLE_CHOICES, siblings.values_len(), siblings).await?
        }
    };
    if let Some(expires_ms) = expires_ms {
        response.headers_mut().insert("cartwheel-expires-ms", expires_ms.into());
    }
    Ok(with_version(headers.add_to(response, tag.as_deref()), version))
}

/// The response whose body is the value. With a view, the item of a table and a Redis collection are decoded.
async fn one_value(call: &Call<'_>, sibling: &Sibling, view: Option<View>) -> Result<Response, Problem> {
    let account = call.caller.account();
    if let Some(view) = view {
        let Sibling { value, attributes, .. } = sibling.clone();
        let decode = move || Bytes::from(view.value_json(&value, attributes.as_deref()).unwrap_or_default());
        let json = call.shared.encoder.run(account, sibling.value.len(), decode).await?;
        if !json.is_empty() {
            return Ok(response(StatusCode::OK, JSON, hold(account, json)?));
        }
    }
    let mut response = response(StatusCode::OK, "application/octet-stream", hold(account, sibling.value.clone())?);
    let content_type = sibling.attributes.as_ref().and_then(|own| HeaderValue::from_str(&own.content_type).ok());
    if let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty()) {
        response.headers_mut().insert(CONTENT_TYPE, content_type);
    }
    Ok(response)
}

/// Whether `If-None-Match` has this entity tag, by the weak comparison of RFC 9110.
fn is_known(call: &Call<'_>, tag: &str) -> bool {
    let lists = call.head.headers.get_all(IF_NONE_MATCH).into_iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|given| given == "*" || original_tag(given) == Some(tag))
}

async fn explain(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    let view = query.format.view(&*query.resolve_key(&mut call).await?);
    let (Got { values, context, explain, version, .. }, _) = get(&call, &query, true).await?;
    let values = Values::new(values, &context, explain, view.as_ref());
    Ok(with_version(call.reply_with_values(StatusCode::OK, values.values_len(), values).await?, version))
}

async fn locate(mut call: Call<'_>) -> Result<Response, Problem> {
    call.query::<KeyQuery>()?.resolve_key(&mut call).await?;
    call.ok(&call.ask(&Locate { bucket: call.bucket.clone(), key: call.key.clone() }).await?)
}
