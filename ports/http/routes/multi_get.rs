//! Reads of several keys of one bucket.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::BATCH_ITEMS_MAX;
use cartwheel::message::Message;
use cartwheel::message::client::{Get, Got, QuorumOptions, RequestError, Sibling};
use cartwheel::version::Attributes;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{Format, KeyQuery};
use super::values::{AnyJson, Elements, Fields, JsonKey, Values};
use crate::body::Response;
use crate::call::{Call, VALUES_JSON_LEN_MAX};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};
use crate::timeout::Deadline;
use crate::view::View;

/// The most requests of one batch in flight, so that it leaves credits to the other connections.
pub const REQUESTS_AT_ONCE: usize = 64;

/// The most bytes of values in one response, which is held in memory as a whole.
const VALUES_LEN_MAX: usize = 32 * 1024 * 1024;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct KeysToRead {
    /// Up to 1024 keys: each a string, `{"base64": …}`, or an object with the key attributes of a table.
    keys: Vec<AnyJson>,
}

/// One item for each key, in order, also for a key without a value.
#[derive(Serialize, JsonSchema)]
struct KeysRead {
    items: Vec<KeyRead>,
}

/// A key with `set`, `map` or `total` in a bucket of that type, and otherwise with `values` and `context`.
#[derive(Serialize, JsonSchema)]
struct KeyRead {
    key: JsonKey,
    /// With `format=json`, the key attributes of a table's item.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<AnyJson>,
    #[serde(flatten)]
    values: Option<Values>,
    #[serde(skip_serializing_if = "Option::is_none")]
    set: Option<Elements>,
    /// The fields of a map, as its GET returns them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Map<String, serde_json::Value>>")]
    map: Option<Fields>,
    /// The total of a counter, unless it has no value.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<AnyJson>,
    /// In a linearizable bucket, the version as decimal text; "0" without a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Get::KIND, |call| Box::pin(read(call)));
    let route = Route::new(Method::POST, "/v1/buckets/{bucket}/reads", "Read several keys", action);
    vec![route.query::<KeyQuery>().body(Content::json::<KeysToRead>()).replies::<KeysRead>().named("get_keys")]
}

async fn read(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    query.check_for_a_batch()?;
    let bucket = call.policy().await?;
    let given: KeysToRead = call.json_within(VALUES_JSON_LEN_MAX).await?;
    check_count(given.keys.len())?;
    let (view, mut keys) = (View::of(&bucket), Vec::new());
    for (index, key) in given.keys.into_iter().enumerate() {
        keys.push(key.into_key(&view).map_err(|problem| problem.with_hint(&format!("see key {index}")))?);
    }
    let replies = get_all(&call, &keys, query.options().for_read(), call.timeout.start()).await?;
    let (values_len, mut items) = (replies.iter().map(values_len).sum(), Vec::new());
    for (key, got) in keys.iter().zip(replies) {
        items.push(KeyRead::new(&bucket, key, got, query.format));
    }
    call.reply_with_values(StatusCode::OK, values_len, KeysRead { items }).await
}

pub fn check_count(count: usize) -> Result<(), Problem> {
    if count > BATCH_ITEMS_MAX {
        return Err(Problem::bad_request(format!("the batch has {count} keys: send at most {BATCH_ITEMS_MAX}")));
    }
    Ok(())
}

/// Reads keys of the path's bucket, and fails if any read does.
pub async fn get_all(
    call: &Call<'_>,
    keys: &[Bytes],
    options: QuorumOptions,
    deadline: Deadline,
) -> Result<Vec<Got>, Problem> {
    let (mut all, mut len) = (Vec::with_capacity(keys.len()), 0);
    let held = Arc::new(call.caller.account().hold(0));
    for keys in keys.chunks(REQUESTS_AT_ONCE) {
        let mut gets = Vec::with_capacity(keys.len());
        for key in keys {
            let (bucket, key) = (call.bucket.clone(), key.clone());
            gets.push(KeyRequest::Get(Get { bucket, key, context: Bytes::new(), options, part: None }));
        }
        for reply in call.gateway.send_all(&call.caller, &held, gets, false, deadline.next_ms()?).await {
            let got = match reply {
                Err(RequestError::RecordTooLarge { .. }) => return Err(too_large()),
                reply => reply?.into_got().map_err(RequestError::bad_reply)?,
            };
            len += values_len(&got);
            if len > VALUES_LEN_MAX {
                return Err(too_large());
            }
            all.push(got);
        }
    }
    Ok(all)
}

/// The memory of a reply. A set may have thousands of short values, and a value long attributes.
fn values_len(got: &Got) -> usize {
    let mut len = got.context.len();
    for sibling in &got.values {
        len += size_of::<Sibling>() + sibling.value.len() + sibling.attributes.as_deref().map_or(0, Attributes::len);
    }
    len
}

fn too_large() -> Problem {
    let detail = format!("the values are over {VALUES_LEN_MAX} bytes, or a key has too many: read fewer keys at once");
    Problem::new(StatusCode::BAD_REQUEST, "PageTooLarge", detail)
}

impl KeyRead {
    fn new(bucket: &Bucket, key: &[u8], got: Got, format: Format) -> Self {
        let view = format.view(bucket);
        let mut read = Self {
            key: JsonKey::new(key),
            attributes: AnyJson::of_key(key, view.as_ref()),
            values: None,
            set: None,
            map: None,
            total: None,
            version: got.version.map(|version| version.to_string()),
        };
        match bucket.value_type {
            ValueType::Set => read.set = Some(Elements::new(&got.values, &got.context)),
            ValueType::Map => read.map = Some(Fields::new(&got.values, &got.context, format)),
            ValueType::Counter => read.total = got.values.first().and_then(|total| AnyJson::of_total(&total.value)),
            ValueType::Bytes => read.values = Some(Values::new(got.values, &got.context, None, view.as_ref())),
        }
        read
    }
}
