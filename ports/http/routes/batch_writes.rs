//! Batches of writes to one bucket. Each item succeeds or fails by itself.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::message::Message;
use cartwheel::message::client::{Condition, ErrorKind, Expiry, Operation, Put, Store};
use cartwheel::version::ConflictRule;
use futures::StreamExt;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::contexts::{CONTEXT, GivenContext};
use super::keys::IF_NONE_MATCH;
use super::multi_get::{REQUESTS_AT_ONCE, check_count};
use super::options::{KeyQuery, TIME, expiry};
use super::updates::{DecodedUpdate, KeyUpdate, MapChanges, Outcome, Update, Updated};
use super::values::AnyJson;
use super::writes::{IDEMPOTENCY_KEY, IF_MATCH, begin_at, check_retry_time, check_time, problem};
use crate::body::{JSON, Response, response, to_json};
use crate::call::{Call, VALUES_JSON_LEN_MAX};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};
use crate::timeout::Deadline;
use crate::view::View;

/// Up to 1024 items with distinct keys.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Writes<U> {
    items: Vec<WriteItem<U>>,
}

/// A key with exactly one of `put`, `delete` and `update`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct WriteItem<U> {
    /// A string, `{"base64": …}`, or an object with the key attributes of a table.
    key: AnyJson,
    /// The value to store: a string, `{"base64": …}`, or other JSON but null, which is stored as its text.
    put: Option<AnyJson>,
    /// With `put`, the media type of the value; for JSON, `application/json` by default.
    #[serde(alias = "content-type")]
    content_type: Option<String>,
    /// With `put`, true to replace all values of the key. Without this or a context, the value becomes a sibling.
    replace: Option<bool>,
    /// True to delete the key, or the values that the context covers.
    delete: Option<bool>,
    /// A change of a set, a counter, a map or an expiry: the body of a POST to the key.
    update: Option<U>,
    /// With `put` or `delete`, the context of the values to replace, from an earlier response.
    context: Option<String>,
    /// With `put`, true if the key must have no value.
    #[serde(alias = "if-absent")]
    if_absent: Option<bool>,
    /// True if the key must be unchanged since the read of the context.
    #[serde(alias = "if-unchanged")]
    if_unchanged: Option<bool>,
    /// In a linearizable bucket, the version that the key must have, as decimal text.
    #[serde(alias = "if-version")]
    if_version: Option<String>,
    /// The time to live, such as `30m`, or `never`. The default is the parameter `ttl`, or that of the bucket.
    ttl: Option<String>,
}

/// An item after its checks.
struct Write {
    key: Bytes,
    change: Change,
    expiry: Option<Expiry>,
}

enum Change {
    Store(Store),
    Replace(Store),
    /// Without a context, all values are deleted.
    Delete(Option<Bytes>, Option<Condition>),
    Update(DecodedUpdate),
}

/// One result for each item, in order. If any item has failed, it has the fields of an error too.
#[derive(Serialize, JsonSchema)]
struct WriteResults {
    #[serde(flatten)]
    failure: Option<Problem>,
    items: Vec<WriteResult>,
}

#[derive(Default, Serialize, JsonSchema)]
struct WriteResult {
    /// Why the item has failed. Only the kind `OutcomeUnknown` means that it may have been applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Problem>,
    /// The context that covers the write.
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<String>,
    /// In a linearizable bucket, the version after the write or at a failed condition, as decimal text.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(flatten)]
    updated: Updated,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Put::KIND, |call| Box::pin(write(call)));
    let route = Route::new(Method::POST, "/v1/buckets/{bucket}/writes", "Write several keys, each by itself", action)
        .query::<KeyQuery>()
        .header(IDEMPOTENCY_KEY, "A unique text, which counts for each item as it does for a single write.")
        .header(TIME, "The timestamp of all items, where a single write needs one.")
        .body(Content::json::<Writes<KeyUpdate>>())
        .replies::<WriteResults>()
        .responds(409, "Some items have failed, and the others are applied.", Content::json::<WriteResults>())
        .responds(428, "The writes need the header that the error names.", None)
        .named("write_keys");
    vec![route]
}

async fn write(mut call: Call<'_>) -> Result<Response, Problem> {
    let query: KeyQuery = call.query()?;
    query.check_for_a_batch()?;
    if [CONTEXT, IF_MATCH, IF_NONE_MATCH].into_iter().any(|name| call.head.headers.contains_key(name)) {
        return Err(Problem::bad_request("a batch has its contexts and conditions in its items, and not in headers"));
    }
    let bucket = call.policy().await?;
    let writes = if bucket.value_type == ValueType::Map {
        parse::<MapChanges>(&mut call, &bucket, &query, KeyUpdate::OfMap).await?
    } else {
        parse::<Update>(&mut call, &bucket, &query, KeyUpdate::One).await?
    };
    // A bad header fails the request, and not each item.
    begin_at(&call, &query, Bytes::new(), 0)?;

    let deadline = call.timeout.start();
    let outcomes = futures::stream::iter(writes).map(|write| write.run(&call, &query, &bucket, deadline));
    let items: Vec<_> = outcomes.buffered(REQUESTS_AT_ONCE).map(WriteResult::new).collect().await;
    let failure = failure_of(&items);
    let status = if failure.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    // Some items are applied, so no lack of memory may turn the response into a refusal.
    let body = to_json(&WriteResults { failure, items });
    Ok(response(status, JSON, call.caller.account().hold(body.len()).attach_to(body)))
}

/// Checks all items, before any is written.
async fn parse<U: DeserializeOwned + JsonSchema>(
    call: &mut Call<'_>,
    bucket: &Bucket,
    query: &KeyQuery,
    update_of: fn(U) -> KeyUpdate,
) -> Result<Vec<Write>, Problem> {
    let Writes::<U> { items } = call.json_within(VALUES_JSON_LEN_MAX).await?;
    check_count(items.len())?;
    let (view, default_expiry) = (View::of(bucket), query.expiry()?);
    let (mut writes, mut keys) = (Vec::new(), BTreeSet::new());
    for (index, item) in items.into_iter().enumerate() {
        let with_index = |problem: Problem| problem.with_hint(&format!("see item {index}"));
        let mut write = item.into_write(&view, update_of).map_err(with_index)?;
        if !keys.insert(write.key.clone()) {
            return Err(with_index(Problem::bad_request("the items run in no order, so each needs another key")));
        }
        match &write.change {
            Change::Store(Store { condition, .. }) | Change::Delete(_, condition) => {
                check_time(call, bucket, condition.as_ref())?;
            }
            Change::Replace(_) => check_time(call, bucket, None)?,
            Change::Update(_) => check_retry_time(call, bucket)?,
        }
        write.expiry = write.expiry.or(default_expiry);
        writes.push(write);
    }
    Ok(writes)
}

/// The error of a batch with a failed item. Its status is one after which no proxy or library sends the request again.
fn failure_of(items: &[WriteResult]) -> Option<Problem> {
    let errors = Vec::from_iter(items.iter().filter_map(|item| item.error.as_ref()));
    let (failed, all, cause) = (errors.len(), items.len(), errors.first()?.detail());
    let detail = format!("{} of {all} items are applied, and {failed} have an error; the first: {cause}", all - failed);
    let problem = Problem::new(StatusCode::CONFLICT, "BatchFailed", detail);
    if errors.iter().any(|error| error.is_in_doubt()) {
        return Some(problem.with_kind(ErrorKind::OutcomeUnknown));
    }
    Some(problem)
}

impl<U> WriteItem<U> {
    fn condition(&self) -> Result<Option<Condition>, Problem> {
        match (self.if_absent == Some(true), self.if_unchanged == Some(true), &self.if_version) {
            (false, false, None) => Ok(None),
            (true, false, None) if self.put.is_some() => Ok(Some(Condition::Absent)),
            (false, true, None) if self.context.is_some() => Ok(Some(Condition::Unchanged)),
            (false, false, Some(version)) => match version.parse() {
                Ok(version) => Ok(Some(Condition::Version(version))),
                Err(_) => Err(Problem::bad_request("if_version is a version as decimal text")),
            },
            _ => Err(Problem::bad_request(
                "an item has at most one condition: if_absent with put, if_unchanged with a context, or if_version",
            )),
        }
    }

    fn into_write(self, view: &View, update_of: fn(U) -> KeyUpdate) -> Result<Write, Problem> {
        let condition = self.condition()?;
        let key = self.key.into_key(view)?;
        let context = match self.context.map(|text| GivenContext::parse(&text, "the context")).transpose()? {
            Some(GivenContext::Digest(_)) => {
                return Err(Problem::bad_request("the context is a digest: take a whole one from a read of a batch"));
            }
            Some(GivenContext::Whole(context)) => Some(context),
            None => None,
        };
        let is_guarded = context.is_some() || condition.is_some();
        let (deletes, replaces) = (self.delete == Some(true), self.replace == Some(true));
        let is_for_a_put = replaces || self.content_type.is_some();
        let change = match (self.put, deletes, self.update) {
            (Some(value), false, None) if !(replaces && is_guarded) => {
                let (value, attributes) = value.into_stored(self.content_type, &key, view)?;
                let store = Store { value, attributes, context: context.unwrap_or_default(), condition };
                if replaces { Change::Replace(store) } else { Change::Store(store) }
            }
            (None, true, None) if !is_for_a_put && self.ttl.is_none() => Change::Delete(context, condition),
            (None, false, Some(update)) if !is_for_a_put && !is_guarded => {
                let update = update_of(update).decode()?;
                if self.ttl.is_some() && !update.takes_ttl() {
                    return Err(Problem::bad_request("a removal and `expire` take no ttl"));
                }
                Change::Update(update)
            }
            _ => {
                return Err(Problem::bad_request(
                    "an item has exactly one action: put, with `replace` or else a context or a condition; delete, with a context or a condition; or update",
                ));
            }
        };
        Ok(Write { key, change, expiry: self.ttl.as_deref().map(expiry).transpose()? })
    }
}

impl Write {
    async fn run(
        self,
        call: &Call<'_>,
        query: &KeyQuery,
        bucket: &Bucket,
        deadline: Deadline,
    ) -> Result<Outcome, Problem> {
        let Self { key, change, expiry } = self;
        let mut key_call = begin_at(call, query, key, deadline.next_ms()?)?;
        let put = match change {
            Change::Update(update) => return update.apply(&mut key_call, expiry).await,
            Change::Store(store) => key_call.put(Operation::Store(store), expiry).await,
            Change::Replace(Store { value, attributes, .. }) => key_call.replace(value, attributes, expiry).await,
            Change::Delete(context, condition) => {
                let deleted = if context.is_some() || condition.is_some() || bucket.conflict == ConflictRule::Lww {
                    key_call.delete(context.unwrap_or_default(), condition).await
                } else {
                    key_call.delete_all().await
                };
                let done = deleted.map_err(|error| problem(&key_call, error))?;
                return Ok((done.context, done.version, Updated { found: Some(done.found), total: None }));
            }
        };
        let done = put.map_err(|error| problem(&key_call, error))?;
        Ok((done.context, done.version, Updated::default()))
    }
}

impl WriteResult {
    fn new(outcome: Result<Outcome, Problem>) -> Self {
        let as_text = |version: Option<u64>| version.map(|version| version.to_string());
        match outcome {
            Ok((context, version, updated)) => {
                Self { error: None, context: Some(BASE64_STANDARD.encode(context)), version: as_text(version), updated }
            }
            Err(error) => Self { version: as_text(error.version()), error: Some(error), ..Self::default() },
        }
    }
}
