//! Operations on sets, counters, maps and expiries.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::map::JSON_STRING;
use cartwheel::message::Message;
use cartwheel::message::client::{Expiry, MapUpdate, Operation, Put};
use cartwheel_actors::KeyCall;
use cartwheel_items::Members;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::contexts::acknowledged;
use super::keys::{IF_NONE_MATCH, KEY_PATH};
use super::options::{KeyQuery, expiry};
use super::values::{AnyJson, Given, JsonKey};
use super::writes::{IDEMPOTENCY_KEY, IF_MATCH, begin, check_retry_time, problem};
use crate::body::{JSON, Response, to_json, whole};
use crate::call::{Call, VALUES_JSON_LEN_MAX};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

/// The body of a request, whose form depends on the type of the bucket.
#[derive(JsonSchema)]
#[serde(untagged)]
pub enum KeyUpdate {
    One(Update),
    OfMap(MapChanges),
}

/// Changes of the fields of a map, which are applied together: first the removal, and then the others.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MapChanges {
    /// The new values of fields: each a string, `{"base64": …}`, or other JSON, which is stored as its text.
    #[schemars(with = "Option<BTreeMap<String, AnyJson>>")]
    set: Option<Members<AnyJson>>,
    /// The numbers to add to counters. After an error of the kind `OutcomeUnknown`, a retry may count twice.
    #[schemars(with = "Option<BTreeMap<String, i64>>")]
    increment: Option<Members<i64>>,
    /// The names of the fields to remove.
    remove: Option<ElementList>,
}

/// One operation on a key.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Update {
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
pub enum ElementList {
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
#[derive(Default, Serialize, JsonSchema)]
pub struct Updated {
    /// How many of the elements the set had, or how many of the fields to remove the map had; after `expire`, 1 if the key had a value and 0 otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<u32>,
    /// The total after an increment; in a map, only if exactly one counter was incremented.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<i64>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Put::KIND, |call| Box::pin(post(call)));
    let route = Route::new(Method::POST, KEY_PATH, "Change a set, a counter, a map or an expiry", action)
        .query::<KeyQuery>()
        .header(IDEMPOTENCY_KEY, "A unique text: requests with the same text, key and operation are one write. Only an add, a remove, an update of a map without an increment, and an increment in a linearizable bucket have one.")
        .body(Content::json::<KeyUpdate>())
        .replies::<Updated>()
        .with_key_headers()
        .named("update_key");
    vec![route]
}

async fn post(mut call: Call<'_>) -> Result<Response, Problem> {
    if call.header(IF_MATCH)?.or(call.header(IF_NONE_MATCH)?).is_some() {
        return Err(Problem::bad_request("an operation on a set, a counter, a map or an expiry has no condition"));
    }
    let query: KeyQuery = call.query()?;
    let bucket = query.resolve_key(&mut call).await?;
    let update = if bucket.value_type == ValueType::Map {
        let changes = call.json_within(VALUES_JSON_LEN_MAX).await;
        KeyUpdate::OfMap(changes.map_err(|problem| problem.with_hint(MAP_HINT))?)
    } else {
        let hint = "the bucket holds no maps, so the body is exactly one operation: add, remove, increment, increment_within or expire";
        KeyUpdate::One(call.json().await.map_err(|problem| problem.with_hint(hint))?)
    };
    let mut key_call = begin(&call, &query)?;
    check_retry_time(&call, &bucket)?;
    let update = update.decode()?;
    let has_increment = update.has_increment();
    match update.apply(&mut key_call, query.expiry()?).await {
        Ok((context, version, updated)) => {
            let mut response = acknowledged(&call, key_call.key(), &context, version).map(|_| whole(to_json(&updated)));
            *response.status_mut() = StatusCode::OK;
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
            Ok(response)
        }
        Err(problem) if has_increment && problem.is_in_doubt() => Ok(problem.without_retry()),
        Err(problem) => Err(problem),
    }
}

const MAP_HINT: &str =
    r#"an update of a map is any part of {"set": {"note": "x"}, "increment": {"milk": 2}, "remove": ["eggs"]}"#;

/// An update whose parts are decoded.
pub enum DecodedUpdate {
    Put(Operation),
    Remove(Vec<Bytes>),
    Expire(Expiry),
    /// The names of the fields to remove, and the other changes.
    OfMap(Vec<Bytes>, MapUpdate),
}

/// The context and the version of a write, and the body of its response.
pub type Outcome = (Bytes, Option<u64>, Updated);

impl KeyUpdate {
    pub fn decode(self) -> Result<DecodedUpdate, Problem> {
        Ok(match self {
            Self::One(Update::Add(elements)) => DecodedUpdate::Put(Operation::Add(elements.into_bytes()?)),
            Self::One(Update::Remove(elements)) => DecodedUpdate::Remove(elements.into_bytes()?),
            Self::One(Update::Increment(delta)) => DecodedUpdate::Put(Operation::Increment(delta)),
            Self::One(Update::IncrementWithin { delta, bound }) => {
                DecodedUpdate::Put(Operation::IncrementWithin { delta, bound })
            }
            Self::One(Update::Expire(ttl)) => DecodedUpdate::Expire(expiry(&ttl)?),
            Self::OfMap(changes) => changes.decode()?,
        })
    }
}

impl MapChanges {
    fn decode(self) -> Result<DecodedUpdate, Problem> {
        let removed = self.remove.map(ElementList::into_bytes).transpose()?.unwrap_or_default();
        let mut update = MapUpdate {
            increments: self.increment.into_iter().flat_map(|counters| counters.0).collect(),
            ..MapUpdate::default()
        };
        for (name, value) in self.set.into_iter().flat_map(|values| values.0) {
            let value = value.given()?;
            if matches!(value, Given::Text(_)) {
                update.content_types.get_or_insert_default().insert(name.clone(), JSON_STRING.to_owned());
            }
            update.values.push((name, value.into_bytes()));
        }
        if !update.values.is_empty() || !update.increments.is_empty() {
            Ok(DecodedUpdate::OfMap(removed, update))
        } else if !removed.is_empty() {
            Ok(DecodedUpdate::Remove(removed))
        } else {
            Err(Problem::bad_request("the update changes no field").with_hint(MAP_HINT))
        }
    }
}

impl DecodedUpdate {
    fn has_increment(&self) -> bool {
        match self {
            Self::Put(operation) => !matches!(operation, Operation::Add(_)),
            Self::OfMap(_, update) => !update.increments.is_empty(),
            Self::Remove(_) | Self::Expire(_) => false,
        }
    }

    pub fn takes_ttl(&self) -> bool {
        matches!(self, Self::Put(_) | Self::OfMap(..))
    }

    pub async fn apply(self, key_call: &mut KeyCall<'_>, ttl: Option<Expiry>) -> Result<Outcome, Problem> {
        let found = |context, version, found| (context, version, Updated { found: Some(found), total: None });
        let outcome = match self {
            Self::Put(add @ Operation::Add(_)) => {
                key_call.put(add, ttl).await.map(|done| found(done.context, done.version, done.found))
            }
            Self::Put(increment) => {
                let done = key_call.put(increment, ttl).await;
                done.map(|done| (done.context, done.version, Updated { found: None, total: done.total }))
            }
            Self::Remove(elements) => {
                key_call.remove(elements).await.map(|done| found(done.context, done.version, done.found))
            }
            Self::Expire(expiry) => key_call.expire(expiry).await.map(|done| match done {
                Some(done) => found(done.context, done.version, 1),
                None => found(Bytes::new(), None, 0),
            }),
            Self::OfMap(removed, update) => {
                let done = key_call.update_map(removed, update, ttl).await;
                done.map(|done| (done.context, done.version, Updated { found: Some(done.found), total: done.total }))
            }
        };
        outcome.map_err(|error| problem(key_call, error))
    }
}
