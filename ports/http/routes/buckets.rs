//! The list, creation, changes and sizes of buckets.

use cartwheel::bucket::{Bucket, BucketDurability, RedisAtomicity, ValueType};
use cartwheel::key::BucketId;
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::{FEED_RETENTION_DEFAULT_MS, N_DEFAULT};
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketDescription, BucketEdit, BucketList, BucketSize, BucketSizes, BucketUpdate,
};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::units::{self, BadUnit};
use cartwheel::version::ConflictRule;
use cartwheel_items::Members;
use hyper::Method;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::body::Response;
use crate::call::Call;
use crate::known_fields;
use crate::problem::Problem;
use crate::route::{Action, Content, Handler, Route};
use crate::ttl::Ttl;
use crate::view::kind_of;

/// The bucket that a request means.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MeantBucket {
    /// The id from the list of buckets. With an id, a retry never deletes keys that were written after the first attempt.
    id: Option<BucketId>,
    /// Go on although members are down. A member that is only cut off loses the puts that it takes until it is back.
    #[serde(default)]
    force: bool,
}

#[derive(Serialize, JsonSchema)]
struct ListedBucket {
    bucket: Bucket,
    /// `table`, `redis`, `linearizable`, `lww`, `set`, `counter`, `map` or `siblings`.
    kind: &'static str,
    /// Only for a bucket that was deleted or truncated with a history: until when `cartwheel restore` can undo that, in
    /// milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    restorable_until_ms: Option<u64>,
}

impl ListedBucket {
    fn of(BucketDescription { bucket }: BucketDescription) -> Self {
        let restorable_until_ms = bucket.kept_until().map(|time| time.0);
        Self { kind: kind_of(&bucket), restorable_until_ms, bucket }
    }
}

const TRUNCATE: &str = "Delete all keys of a bucket; only a bucket with a history can be restored, for its retention";
const DELETE: &str = "Delete a bucket with its keys; only a bucket with a history can be restored, for its retention";

pub fn routes() -> Vec<Route> {
    let list = Action::Guarded(BucketList::KIND, |call| Box::pin(list(call)));
    let create = Action::Guarded(BucketCreate::KIND, |call| Box::pin(create(call)));
    let sizes = Action::Guarded(BucketSizes::KIND, |call| Box::pin(sizes(call)));
    vec![
        Route::new(Method::GET, "/api/v1/buckets", "The buckets", list).replies::<Vec<ListedBucket>>(),
        Route::new(Method::POST, "/api/v1/buckets", "Create a bucket", create)
            .body(Content::json::<NewBucket>())
            .replies::<BucketDescription>(),
        change_route("/api/v1/buckets/{bucket}/update", "Change the policy of a bucket", |call| Box::pin(update(call)))
            .body(Content::json::<PolicyChanges>()),
        change_route("/api/v1/buckets/{bucket}/truncate", TRUNCATE, |call| {
            Box::pin(remove(call, BucketEdit::Truncate))
        })
        .body(Content::json::<MeantBucket>()),
        change_route("/api/v1/buckets/{bucket}/delete", DELETE, |call| Box::pin(remove(call, BucketEdit::Delete)))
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

async fn list(call: Call<'_>) -> Result<Response, Problem> {
    let buckets = call.ask(&BucketList::ALL).await?;
    call.ok(&Vec::from_iter(buckets.into_iter().map(ListedBucket::of)))
}

async fn create(mut call: Call<'_>) -> Result<Response, Problem> {
    let bucket = parsed::<NewBucket>(with_underscores(call.json().await?)?)?.policy()?;
    call.ok(&call.ask(&BucketCreate { bucket, request: 0 }).await?)
}

#[derive(Deserialize, JsonSchema)]
struct BucketBody(#[schemars(with = "Map<String, Value>")] Members<Value>);

/// A body whose fields may have hyphens, as the options of the command line do.
fn with_underscores(BucketBody(Members(body)): BucketBody) -> Result<Value, Problem> {
    let mut fields = Map::new();
    for (name, value) in body {
        if fields.insert(name.replace('-', "_"), value).is_some() {
            return Err(Problem::bad_request(format!("invalid body: `{name}` is given in two spellings")));
        }
    }
    Ok(fields.into())
}

/// Checks the fields by the schema, since serde can't refuse the unknown fields of a flattened struct.
fn parsed<T: DeserializeOwned + JsonSchema>(body: Value) -> Result<T, Problem> {
    known_fields::check::<T>(body.to_string().as_bytes())?;
    serde_json::from_value(body).map_err(|error| Problem::bad_request(format!("invalid body: {error}")))
}

/// The fields of [`NewBucket`] that never change.
const FIXED_FIELDS: [&str; 9] =
    ["name", "keyspace", "conflict", "linearizable", "durability", "ordered", "partitioned", "value_type", "type"];

async fn update(mut call: Call<'_>) -> Result<Response, Problem> {
    let body = with_underscores(call.json().await?)?;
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
    let PolicyChanges { mut update, words, ttl_delay } = parsed(body)?;
    update.ttl_ms = words.ttl_ms(update.ttl_ms)?;
    update.quota_bytes = words.quota_bytes(update.quota_bytes)?;
    update.history_ms = words.history_ms(update.history_ms)?;
    update.feed_retention_ms = words.feed_retention_ms(update.feed_retention_ms)?;
    // `feed` alone must not reset the retention of an existing feed to the default.
    if words.feed == Some(true)
        && update.feed_retention_ms.is_none()
        && !call.gateway.bucket(&call.bucket, 0).await?.has_feed()
    {
        update.feed_retention_ms = Some(FEED_RETENTION_DEFAULT_MS);
    }
    let delay_ms = ttl_delay.map(|text| if text == NONE { Ok(0) } else { duration_ms("ttl_delay", &text) });
    update.ttl_delay_ms = agreed(["ttl_delay", "ttl_delay_ms"], delay_ms.transpose()?, update.ttl_delay_ms)?;
    let (name, change) = (call.bucket.clone(), BucketEdit::Update(update));
    call.ok(&call.ask(&BucketChange { name, id: None, change, force: false, request: 0 }).await?)
}

async fn remove(mut call: Call<'_>, change: BucketEdit) -> Result<Response, Problem> {
    let MeantBucket { id, force } = call.json().await?;
    call.ok(&call.ask(&BucketChange { name: call.bucket.clone(), id, change, force, request: 0 }).await?)
}

/// The command line's word for no quota and no delay.
const NONE: &str = "none";

/// The command line's words for settings that also have a field in milliseconds or bytes.
#[derive(Deserialize, JsonSchema)]
struct Words {
    /// Whether the bucket has a change feed; by default with a retention of one day.
    feed: Option<bool>,
    /// How long a cursor of the change feed stays valid, such as `1d`; turns the feed on.
    feed_retention: Option<String>,
    /// The time to live of a write that sets none, such as `30m`, or `never`.
    ttl: Option<String>,
    /// The size of one copy above which puts are refused, such as `10GiB`, or `none`.
    quota: Option<String>,
    /// How long a linearizable bucket or a table keeps every change, such as `7d`; `off` deletes the history.
    history: Option<String>,
}

impl Words {
    fn ttl_ms(&self, given: Option<u64>) -> Result<Option<u64>, Problem> {
        let ttl = self.ttl.as_deref().map(str::parse::<Ttl>).transpose();
        let ttl = ttl.map_err(|error| Problem::bad_request(error.to_string()))?;
        agreed(["ttl", "ttl_ms"], ttl.map(|ttl| ttl.0), given)
    }

    fn quota_bytes(&self, given: Option<u64>) -> Result<Option<u64>, Problem> {
        let expected = "`quota` is a size above zero, such as 10GiB, or `none`";
        let bytes = match self.quota.as_deref().map(|text| (text, units::size(text))) {
            None => None,
            Some((NONE, _)) => Some(0),
            Some((_, Ok(0))) => return Err(Problem::bad_request(expected)),
            Some((_, size)) => Some(size.map_err(|bad| Problem::bad_request(bad.or_expected(expected)))?),
        };
        agreed(["quota", "quota_bytes"], bytes, given)
    }

    fn history_ms(&self, given: Option<u64>) -> Result<Option<u64>, Problem> {
        let history_ms = match self.history.as_deref() {
            None => None,
            Some("off") => Some(0),
            Some(text) => Some(duration_ms("history", text).map_err(|error| error.with_hint("`off` is no history"))?),
        };
        agreed(["history", "history_ms"], history_ms, given)
    }

    /// `None` unless the request has a retention, or turns the feed off.
    fn feed_retention_ms(&self, given: Option<u64>) -> Result<Option<u64>, Problem> {
        let retention = self.feed_retention.as_deref().map(|text| duration_ms("feed_retention", text));
        let retention_ms = agreed(["feed_retention", "feed_retention_ms"], retention.transpose()?, given)?;
        let name = if given.is_some() { "feed_retention_ms" } else { "feed_retention" };
        let has_feed = agreed(["feed", name], self.feed, retention_ms.map(|ms| ms > 0))?;
        Ok(if has_feed == Some(false) { Some(0) } else { retention_ms })
    }
}

fn duration_ms(name: &str, text: &str) -> Result<u64, Problem> {
    let bad = match units::millis(text) {
        Ok(ms @ 1..) => return Ok(ms),
        Ok(0) => BadUnit::NoDuration,
        Err(bad) => bad,
    };
    Err(Problem::bad_request(bad.or_expected(&format!("`{name}` is a duration with its unit, such as 12h or 2d"))))
}

/// The value of a setting that has two names.
fn agreed<T: PartialEq>(names: [&str; 2], first: Option<T>, second: Option<T>) -> Result<Option<T>, Problem> {
    if first.is_some() && second.is_some() && first != second {
        let [first, second] = names;
        return Err(Problem::bad_request(format!("`{first}` and `{second}` contradict each other: leave one out")));
    }
    Ok(first.or(second))
}

/// The new values of the settings of a bucket. A setting that is left out keeps its value.
#[derive(Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields, rename = "BucketUpdate")]
struct PolicyChanges {
    #[serde(flatten)]
    update: BucketUpdate,
    #[serde(flatten)]
    words: Words,
    /// How long the items of a table stay readable after their expiry, such as `2d`, or `none`.
    ttl_delay: Option<String>,
}

/// The fields of `Bucket`, and the command line's words for them. A field that is left out gets the default of
/// `cartwheel bucket create`.
#[derive(Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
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
    history_ms: Option<u64>,
    quota_bytes: Option<u64>,
    rate_limit: Option<u32>,
    redis_database: Option<u8>,
    redis_atomicity: Option<RedisAtomicity>,
    /// The same as `value_type`.
    r#type: Option<ValueType>,
    /// True is the same as the conflict rule `linearizable`.
    linearizable: Option<bool>,
    #[serde(flatten)]
    words: Words,
}

impl NewBucket {
    pub fn policy(self) -> Result<Bucket, Problem> {
        let default = Bucket::default_bucket(self.n.unwrap_or(N_DEFAULT));
        let value_type = agreed(["type", "value_type"], self.r#type, self.value_type)?.unwrap_or(default.value_type);
        let by_conflict = self.conflict.map(|conflict| conflict == ConflictRule::Linearizable);
        let conflict = match agreed(["linearizable", "conflict"], self.linearizable, by_conflict)? {
            Some(true) => ConflictRule::Linearizable,
            _ => self.conflict.unwrap_or(default.conflict),
        };
        let retention_ms = if self.words.feed == Some(true) { FEED_RETENTION_DEFAULT_MS } else { 0 };
        let feed_retention_ms = self.words.feed_retention_ms(self.feed_retention_ms)?;
        let history_ms = self.words.history_ms(self.history_ms)?.unwrap_or(default.history_ms);
        if history_ms > 0 && self.words.feed == Some(false) {
            return Err(Problem::bad_request("`feed` and `history` contradict each other: a history needs the feed"));
        }
        Ok(Bucket {
            name: self.name,
            keyspace: self.keyspace,
            r: self.r.unwrap_or(default.r),
            w: self.w.unwrap_or(default.w),
            pr: self.pr.unwrap_or(default.pr),
            pw: self.pw.unwrap_or(default.pw),
            dw: self.dw.unwrap_or(default.dw),
            strict: self.strict.unwrap_or(default.strict),
            conflict,
            durability: self.durability.unwrap_or(default.durability),
            key_len_max: self.key_len_max.unwrap_or(default.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(default.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(default.siblings_max),
            ttl_ms: self.words.ttl_ms(self.ttl_ms)?.unwrap_or(default.ttl_ms),
            ordered: self.ordered.unwrap_or(default.ordered),
            partitioned: self.partitioned.unwrap_or(default.partitioned),
            value_type,
            stamp_on_arrival: self.stamp_on_arrival.unwrap_or(default.stamp_on_arrival),
            feed_retention_ms: feed_retention_ms.unwrap_or(retention_ms),
            history_ms,
            quota_bytes: self.words.quota_bytes(self.quota_bytes)?.unwrap_or(default.quota_bytes),
            rate_limit: self.rate_limit.unwrap_or(default.rate_limit),
            redis_database: self.redis_database,
            table: None,
            redis_atomicity: self.redis_atomicity.unwrap_or(default.redis_atomicity),
            ..default
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(fields: &str) -> Result<Bucket, String> {
        let body = serde_json::from_str(&format!(r#"{{"name":"b",{fields}}}"#)).unwrap();
        let policy = with_underscores(body).and_then(parsed::<NewBucket>).and_then(NewBucket::policy);
        policy.map_err(|problem| problem.detail().to_owned())
    }

    #[test]
    fn the_words_of_the_command_line_mean_the_fields_of_a_policy() {
        for (words, fields) in [
            (r#""type":"map""#, r#""value_type":"map""#),
            (r#""linearizable":true"#, r#""conflict":"linearizable""#),
            (r#""linearizable":false,"conflict":"lww""#, r#""conflict":"lww""#),
            (r#""feed":true"#, r#""feed_retention_ms":86400000"#),
            (r#""feed":true,"feed-retention":"1m""#, r#""feed_retention_ms":60000"#),
            (r#""ttl":"30m","quota":"10GiB""#, r#""ttl_ms":1800000,"quota_bytes":10737418240"#),
            (r#""history":"7d""#, r#""history_ms":604800000"#),
            (r#""history":"off""#, r#""history_ms":0"#),
            (r#""ttl":"never","quota":"none","feed":false,"rate-limit":5"#, r#""rate_limit":5"#),
        ] {
            assert_eq!(policy(words).unwrap(), policy(fields).unwrap(), "{words}");
        }
    }

    #[test]
    fn contradictions_and_unknown_fields_are_refused() {
        for (fields, cause) in [
            (r#""type":"set","value_type":"map""#, "contradict"),
            (r#""linearizable":true,"conflict":"lww""#, "contradict"),
            (r#""linearizable":false,"conflict":"linearizable""#, "contradict"),
            (r#""feed":false,"feed_retention":"1d""#, "contradict"),
            (r#""feed":true,"feed_retention_ms":0"#, "contradict"),
            (r#""ttl":"1s","ttl_ms":5"#, "contradict"),
            (r#""feed-retention":"1d","feed_retention":"2d""#, "two spellings"),
            (r#""history":"off","history_ms":60000"#, "contradict"),
            (r#""history":"7d","feed":false"#, "contradict"),
            (r#""history":"7""#, "`off`"),
            (r#""quota":"much""#, "10GiB"),
            (r#""fed":true"#, "`feed`, "),
        ] {
            let error = policy(fields).unwrap_err();
            assert!(error.contains(cause), "{fields}: {error}");
        }
    }
}
