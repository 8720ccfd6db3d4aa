//! Transactions and snapshot reads of the key-value API.

use bytes::Bytes;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketKey, GetSnapshot, ItemAction, ItemCondition, Transact, TransactItem};
use cartwheel::version::{Attributes, RequestId};
use hyper::header::RETRY_AFTER;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::expiry;
use super::values::{JsonKey, VersionedValues};
use super::writes::IDEMPOTENCY_KEY;
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

/// The longest body of a transaction: one value of the default limit in base64, and more.
const BODY_LEN_MAX: usize = 2 * 1024 * 1024;

/// 1 to 1000 items with distinct keys, of linearizable buckets.
#[derive(Deserialize, JsonSchema)]
struct Transaction {
    items: Vec<TransactionItem>,
}

/// A key with at most one condition, and at most one of `put`, `delete` and `increment`. Without any of these three, the
/// item only checks its condition.
#[derive(Deserialize, JsonSchema)]
struct TransactionItem {
    bucket: String,
    key: JsonKey,
    /// The version that the key must have, as decimal text; "0" for no value.
    if_version: Option<String>,
    /// The value that the key must have.
    if_value: Option<JsonKey>,
    /// True if the key must have a value, and false if it must have none.
    if_exists: Option<bool>,
    /// The value to store.
    put: Option<JsonKey>,
    /// With `put`, the media type of the value.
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
struct SnapshotKeys {
    keys: Vec<SnapshotKey>,
}

#[derive(Deserialize, JsonSchema)]
struct SnapshotKey {
    bucket: String,
    key: JsonKey,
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
        .body(Content::json::<SnapshotKeys>())
        .replies::<Snapshot>()
        .named("get_snapshot");
    vec![transact, snapshot]
}

async fn transact(mut call: Call<'_>) -> Result<Response, Problem> {
    let given = call.header(IDEMPOTENCY_KEY)?.filter(|text| !text.is_empty()).map(RequestId::of_text);
    let Transaction { items } = call.json_within(BODY_LEN_MAX).await?;
    let mut message = Transact { items: Vec::new(), request: given.unwrap_or_else(|| call.gateway.request_id()) };
    for (index, item) in items.into_iter().enumerate() {
        message.items.push(item.into_message().map_err(|problem| problem.with_hint(&format!("see item {index}")))?);
    }
    let results = match call.ask(&message).await {
        Ok(transacted) => transacted.items,
        // Some HTTP clients resend any request whose response has `Retry-After`.
        Err(error) if error.is_ambiguous() && given.is_none() => {
            let mut response = Problem::from(error).into_response();
            response.headers_mut().remove(RETRY_AFTER);
            return Ok(response);
        }
        Err(error) => return Err(error.into()),
    };
    let items = results.into_iter().map(|item| CommittedItem { version: item.version.to_string(), total: item.total });
    call.ok(&Committed { items: items.collect() })
}

impl TransactionItem {
    fn into_message(self) -> Result<TransactItem, Problem> {
        let condition = match (self.if_version, self.if_value, self.if_exists) {
            (None, None, None) => None,
            (Some(version), None, None) => match version.parse() {
                Ok(version) => Some(ItemCondition::Version(version)),
                Err(_) => return Err(Problem::bad_request("if_version is a version as decimal text, or \"0\"")),
            },
            (None, Some(value), None) => Some(ItemCondition::Value(value.into_bytes()?)),
            (None, None, Some(true)) => Some(ItemCondition::Exists),
            (None, None, Some(false)) => Some(ItemCondition::Version(0)),
            _ => return Err(Problem::bad_request("an item has at most one of if_version, if_value and if_exists")),
        };
        let has_ttl = self.ttl.is_some();
        let action = match (self.put, self.content_type, self.delete.unwrap_or(false), self.increment, self.bound) {
            (None, None, false, None, None) if !has_ttl => ItemAction::Check,
            (None, None, true, None, None) if !has_ttl => ItemAction::Delete,
            (None, None, false, Some(delta), bound) => ItemAction::Increment { delta, bound },
            (Some(value), content_type, false, None, None) => {
                let attributes =
                    content_type.map(|content_type| Box::new(Attributes { content_type, metadata: Vec::new() }));
                ItemAction::Store { value: value.into_bytes()?, attributes }
            }
            _ => {
                return Err(Problem::bad_request(
                    "an item has at most one action: put, with content_type and ttl; delete; or increment, with bound and ttl",
                ));
            }
        };
        let expiry = self.ttl.as_deref().map(expiry).transpose()?;
        Ok(TransactItem { bucket: self.bucket, key: self.key.into_bytes()?, condition, action, expiry })
    }
}

async fn snapshot(mut call: Call<'_>) -> Result<Response, Problem> {
    let SnapshotKeys { keys } = call.json_within(BODY_LEN_MAX).await?;
    let mut message = GetSnapshot { keys: Vec::new(), update: None };
    for SnapshotKey { bucket, key } in keys {
        message.keys.push(BucketKey { bucket, key: key.into_bytes()? });
    }
    let got = call.ask(&message).await?.items;
    let keys = message.keys.into_iter().map(|key| key.key);
    let items = Vec::from_iter(keys.zip(got).map(|(key, got): (Bytes, _)| VersionedValues::new(&key, got)));
    let values_len = items.iter().map(VersionedValues::values_len).sum();
    call.reply_with_values(StatusCode::OK, values_len, Snapshot { items }).await
}
