//! Transactions and snapshot reads of the key-value API.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketKey, Get, GetSnapshot, ItemAction, ItemCondition, Transact, TransactItem};
use cartwheel::version::RequestId;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{Format, expiry};
use super::values::{AnyJson, VersionedValues};
use super::writes::IDEMPOTENCY_KEY;
use crate::body::Response;
use crate::call::{Call, VALUES_JSON_LEN_MAX};
use crate::problem::Problem;
use crate::route::{Action, Content, Route};
use crate::view::View;

/// 1 to 1000 items with distinct keys, of linearizable buckets.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Transaction {
    items: Vec<TransactionItem>,
}

/// A key with at most one condition, and at most one of `put`, `delete` and `increment`. Without any of these three, the
/// item only checks its condition.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TransactionItem {
    bucket: String,
    /// A string, `{"base64": …}`, or an object with the key attributes of a table.
    key: AnyJson,
    /// The version that the key must have, as decimal text; "0" for no value.
    #[serde(alias = "if-version")]
    if_version: Option<String>,
    /// The value that the key must have, byte for byte, in any form of `put`.
    #[serde(alias = "if-value")]
    if_value: Option<AnyJson>,
    /// True if the key must have a value, and false if it must have none.
    #[serde(alias = "if-exists")]
    if_exists: Option<bool>,
    /// True if the key must have no value; false is no condition.
    #[serde(alias = "if-absent")]
    if_absent: Option<bool>,
    /// The value to store: a string, `{"base64": …}`, or other JSON but null, which is stored as its text.
    put: Option<AnyJson>,
    /// With `put`, the media type of the value; for JSON, `application/json` by default.
    #[serde(alias = "content-type")]
    content_type: Option<String>,
    /// True to delete the key.
    delete: Option<bool>,
    /// The number to add to decimal text.
    increment: Option<i64>,
    /// With `increment`, the greatest total, or the least for a negative number.
    bound: Option<i64>,
    /// With `put` or `increment`, the time to live, such as `30m`, or `never`. The default is that of the bucket.
    ttl: Option<String>,
}

/// One result for each item, in order.
#[derive(Serialize, JsonSchema)]
struct Committed {
    items: Vec<CommittedItem>,
}

#[derive(Serialize, JsonSchema)]
struct CommittedItem {
    /// The version of the key after the transaction, as decimal text; "0" without a value.
    version: String,
    /// The total after an increment.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<i64>,
}

/// 1 to 1000 distinct keys of linearizable buckets.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SnapshotKeys {
    keys: Vec<SnapshotKey>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SnapshotKey {
    bucket: String,
    /// A string, `{"base64": …}`, or an object with the key attributes of a table.
    key: AnyJson,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct SnapshotQuery {
    /// The format of the values.
    format: Format,
}

/// The keys as they all were at one instant, in order.
#[derive(Serialize, JsonSchema)]
struct Snapshot {
    items: Vec<VersionedValues>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Transact::KIND, |call| Box::pin(transact(call)));
    let transact = Route::new(Method::POST, "/v1/transactions", "Change several keys, all or none", action)
        .header(IDEMPOTENCY_KEY, "A unique text: within ten minutes, a user's transactions with the same text are one.")
        .body(Content::json::<Transaction>())
        .replies::<Committed>()
        .named("transact");
    let action = Action::Guarded(GetSnapshot::KIND, |call| Box::pin(snapshot(call)));
    let snapshot = Route::new(Method::POST, "/v1/snapshots", "Read several keys at one instant", action)
        .query::<SnapshotQuery>()
        .body(Content::json::<SnapshotKeys>())
        .replies::<Snapshot>()
        .named("get_snapshot");
    vec![transact, snapshot]
}

async fn transact(mut call: Call<'_>) -> Result<Response, Problem> {
    let given = call.header(IDEMPOTENCY_KEY)?.filter(|text| !text.is_empty()).map(RequestId::of_text);
    let Transaction { items } = call.json_within(VALUES_JSON_LEN_MAX).await?;
    let mut message = Transact { items: Vec::new(), request: given.unwrap_or_else(|| call.gateway.request_id()) };
    for (index, item) in items.into_iter().enumerate() {
        let view = View::of(&*readable_bucket(&call, &item.bucket).await?);
        message
            .items
            .push(item.into_message(&view).map_err(|problem| problem.with_hint(&format!("see item {index}")))?);
    }
    let results = match call.ask(&message).await {
        Ok(transacted) => transacted.items,
        Err(error) if error.is_ambiguous() && given.is_none() => return Ok(Problem::from(error).without_retry()),
        Err(error) => return Err(error.into()),
    };
    let items = results.into_iter().map(|item| CommittedItem { version: item.version.to_string(), total: item.total });
    call.ok(&Committed { items: items.collect() })
}

/// The policy of an item's bucket. The node checks the item's role later, but parses nothing for a user without any.
async fn readable_bucket(call: &Call<'_>, name: &str) -> Result<Arc<Bucket>, Problem> {
    let bucket = call.gateway.bucket(name, call.timeout.ms).await?;
    if bucket.table.is_some() {
        call.gateway.authorize(&call.caller, Get::KIND, Some(name))?;
    }
    Ok(bucket)
}

impl TransactionItem {
    fn into_message(self, view: &View) -> Result<TransactItem, Problem> {
        let key = self.key.into_key(view)?;
        let if_exists = match (self.if_exists, self.if_absent) {
            (Some(exists), Some(is_absent)) if exists == is_absent => {
                return Err(Problem::bad_request("if_exists and if_absent contradict each other"));
            }
            (_, Some(true)) => Some(false),
            (if_exists, _) => if_exists,
        };
        let condition = match (self.if_version, self.if_value, if_exists) {
            (None, None, None) => None,
            (Some(version), None, None) => match version.parse() {
                Ok(version) => Some(ItemCondition::Version(version)),
                Err(_) => return Err(Problem::bad_request("if_version is a version as decimal text, or \"0\"")),
            },
            (None, Some(value), None) => Some(ItemCondition::Value(value.into_stored(None, &key, view)?.0)),
            (None, None, Some(true)) => Some(ItemCondition::Exists),
            (None, None, Some(false)) => Some(ItemCondition::Version(0)),
            _ => {
                return Err(Problem::bad_request(
                    "an item has at most one of if_version, if_value, if_exists and if_absent",
                ));
            }
        };
        let has_ttl = self.ttl.is_some();
        let action = match (self.put, self.content_type, self.delete.unwrap_or(false), self.increment, self.bound) {
            (None, None, false, None, None) if !has_ttl => ItemAction::Check,
            (None, None, true, None, None) if !has_ttl => ItemAction::Delete,
            (None, None, false, Some(delta), bound) => ItemAction::Increment { delta, bound },
            (Some(value), content_type, false, None, None) => {
                let (value, attributes) = value.into_stored(content_type, &key, view)?;
                ItemAction::Store { value, attributes }
            }
            _ => {
                return Err(Problem::bad_request(
                    "an item has at most one action: put, with content_type and ttl; delete; or increment, with bound and ttl",
                ));
            }
        };
        let expiry = self.ttl.as_deref().map(expiry).transpose()?;
        Ok(TransactItem { bucket: self.bucket, key, condition, action, expiry })
    }
}

async fn snapshot(mut call: Call<'_>) -> Result<Response, Problem> {
    let SnapshotQuery { format } = call.query()?;
    let SnapshotKeys { keys } = call.json_within(VALUES_JSON_LEN_MAX).await?;
    let mut message = GetSnapshot { keys: Vec::new(), update: None };
    let mut views = Vec::new();
    for SnapshotKey { bucket, key } in keys {
        let policy = readable_bucket(&call, &bucket).await?;
        views.push(format.view(&policy));
        message.keys.push(BucketKey { bucket, key: key.into_key(&View::of(&policy))? });
    }
    let got = call.ask(&message).await?.items;
    let mut items = Vec::new();
    for ((key, view), got) in message.keys.iter().zip(&views).zip(got) {
        items.push(VersionedValues::new(&key.key, got, view.as_ref()));
    }
    let values_len = items.iter().map(VersionedValues::values_len).sum();
    call.reply_with_values(StatusCode::OK, values_len, Snapshot { items }).await
}
