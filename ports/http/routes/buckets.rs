//! Changes and sizes of buckets.

use cartwheel::bucket::{Bucket, BucketDurability, RedisAtomicity, ValueType};
use cartwheel::key::BucketId;
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::Message;
use cartwheel::message::client::{BucketChange, BucketDescription, BucketEdit, BucketSize, BucketSizes, BucketUpdate};
use cartwheel::quorum::QuorumKind;
use cartwheel::version::ConflictRule;
use hyper::Method;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Handler, Route};

/// The bucket that a request means.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MeantBucket {
    /// The id from the list of buckets. With an id, a retry never deletes keys that were written after the first attempt.
    id: Option<BucketId>,
}

pub fn routes() -> Vec<Route> {
    let sizes = Action::Guarded(BucketSizes::KIND, |call| Box::pin(sizes(call)));
    vec![
        change_route("/api/v1/buckets/{bucket}/update", "Change the policy of a bucket", |call| Box::pin(update(call)))
            .body(Content::json::<BucketUpdate>()),
        change_route("/api/v1/buckets/{bucket}/truncate", "Delete all keys of a bucket", |call| {
            Box::pin(remove(call, BucketEdit::Truncate))
        })
        .body(Content::json::<MeantBucket>()),
        change_route("/api/v1/buckets/{bucket}/delete", "Delete a bucket with its keys", |call| {
            Box::pin(remove(call, BucketEdit::Delete))
        })
        .body(Content::json::<MeantBucket>()),
        Route::new(Method::GET, "/api/v1/buckets/sizes", "The keys and bytes of each bucket", sizes)
            .replies::<Vec<BucketSize>>(),
    ]
}

fn change_route(path: &'static str, summary: &'static str, handler: Handler) -> Route {
    let action = Action::Guarded(BucketChange::KIND, handler);
    Route::new(Method::POST, path, summary, action).replies::<Vec<BucketDescription>>()
}

async fn sizes(call: Call<'_>) -> Result<Response, Problem> {
    call.ok(&call.ask(&BucketSizes {}).await?)
}

/// The fields of [`NewBucket`] that never change.
const FIXED_FIELDS: [&str; 7] = ["name", "keyspace", "conflict", "durability", "ordered", "partitioned", "value_type"];

async fn update(mut call: Call<'_>) -> Result<Response, Problem> {
    let body: serde_json::Value = call.json().await?;
    if body.get("n").is_some() {
        let cause = "`n` follows the replication of the bucket's keyspace: stage a change of replication in the layout";
        return Err(Problem::bad_request(cause.to_owned()));
    }
    for field in FIXED_FIELDS {
        if body.get(field).is_some() {
            return Err(Problem::bad_request(format!(
                "`{field}` is fixed when a bucket is created: create another bucket, and copy the keys"
            )));
        }
    }
    let update =
        serde_json::from_value(body).map_err(|error| Problem::bad_request(format!("invalid body: {error}")))?;
    send(&call, None, BucketEdit::Update(update)).await
}

async fn remove(mut call: Call<'_>, change: BucketEdit) -> Result<Response, Problem> {
    let MeantBucket { id } = call.json().await?;
    send(&call, id, change).await
}

async fn send(call: &Call<'_>, id: Option<BucketId>, change: BucketEdit) -> Result<Response, Problem> {
    let name = call.bucket.clone();

    call.ok(&call.ask(&BucketChange { name, id, change, request: 0 }).await?)
}
/// The fields of `Bucket`. A field that is left out gets the default of `cartwheel bucket create`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewBucket {
    name: String,
    n: Option<u8>,
    keyspace: Option<Keyspace>,
    r: Option<QuorumKind>,
    w: Option<QuorumKind>,
    pr: Option<u8>,
    pw: Option<u8>,
    dw: Option<u8>,
    strict: Option<bool>,
    conflict: Option<ConflictRule>,
    durability: Option<BucketDurability>,
    key_len_max: Option<u32>,
    value_len_max: Option<u32>,
    siblings_max: Option<u32>,
    ttl_ms: Option<u64>,
    ordered: Option<bool>,
    partitioned: Option<bool>,
    value_type: Option<ValueType>,
    stamp_on_arrival: Option<bool>,
    feed_retention_ms: Option<u64>,
    quota_bytes: Option<u64>,
    rate_limit: Option<u32>,
    redis_database: Option<u8>,
    redis_atomicity: Option<RedisAtomicity>,
}

impl NewBucket {
    pub fn policy(self) -> Bucket {
        let default = Bucket::default_bucket(self.n.unwrap_or(N_DEFAULT));
        let value_type = self.value_type.unwrap_or(default.value_type);
        Bucket {
            name: self.name,
            keyspace: self.keyspace,
            r: self.r.unwrap_or(default.r),
            w: self.w.unwrap_or(default.w),
            pr: self.pr.unwrap_or(default.pr),
            pw: self.pw.unwrap_or(default.pw),
            dw: self.dw.unwrap_or(default.dw),
            strict: self.strict.unwrap_or(default.strict),
            conflict: self.conflict.unwrap_or(default.conflict),
            durability: self.durability.unwrap_or(default.durability),
            key_len_max: self.key_len_max.unwrap_or(default.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(default.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(default.siblings_max),
            ttl_ms: self.ttl_ms.unwrap_or(default.ttl_ms),
            ordered: self.ordered.unwrap_or(default.ordered),
            partitioned: self.partitioned.unwrap_or(default.partitioned),
            value_type,
            stamp_on_arrival: self.stamp_on_arrival.unwrap_or(default.stamp_on_arrival),
            feed_retention_ms: self.feed_retention_ms.unwrap_or(default.feed_retention_ms),
            quota_bytes: self.quota_bytes.unwrap_or(default.quota_bytes),
            rate_limit: self.rate_limit.unwrap_or(default.rate_limit),
            redis_database: self.redis_database,
            table: None,
            redis_atomicity: self.redis_atomicity.unwrap_or(default.redis_atomicity),
            ..default
        }
    }
}
