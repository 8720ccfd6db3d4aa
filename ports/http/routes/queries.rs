//! Queries of the key-value API.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use cartwheel::message::Message;
use cartwheel::message::client::{Queried, Query};
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{Encoding, Format, decoded};
use super::values::VersionedValues;
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Route};
use crate::view::{BadKey, View};

const LIMIT_DEFAULT: u32 = 100;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct SortKeyRange {
    /// The field `next` of the previous page of the same query.
    cursor: String,
    /// The items of the page, clamped to 1 to 1000; by default 100.
    limit: Option<u32>,
    /// Read only the sort keys with this prefix.
    prefix: String,
    /// The least sort key of the range.
    start: String,
    /// The sort key before which the range ends.
    end: String,
    /// Begin with the greatest sort key.
    reverse: bool,
    /// The format of the values.
    format: Format,
    /// The encoding of the stored partition key, prefix, start and end, for bytes that are not UTF-8.
    encoding: Option<Encoding>,
}

/// Items in the byte order of their sort keys. A page has `limit` items, or 1 MiB, or it is the last.
#[derive(Serialize, JsonSchema)]
struct QueryPage {
    items: Vec<VersionedValues>,
    /// The cursor of the next page, which may be empty; null on the last page.
    next: Option<String>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(Query::KIND, |call| Box::pin(query(call)));
    let route = Route::new(Method::GET, "/v1/buckets/{bucket}/partitions/{key}", "Query a partition key", action);
    vec![route.query::<SortKeyRange>().replies::<QueryPage>().named("query")]
}

async fn query(call: Call<'_>) -> Result<Response, Problem> {
    let range: SortKeyRange = call.query()?;
    let bucket = call.policy().await?;
    let bytes = |text: &[u8], name: &str, stored: fn(&View, &[u8]) -> Result<Bytes, BadKey>| match range.encoding {
        Some(Encoding::Base64url) => decoded(&BASE64_URL_SAFE_NO_PAD, text, name),
        None => Ok(stored(&View::of(&bucket).beside(&call.key), text)?),
    };
    let query = Query {
        bucket: call.bucket.clone(),
        partition_key: bytes(&call.key, "the partition key", View::stored_partition_key)?,
        prefix: bytes(range.prefix.as_bytes(), "the prefix", View::stored_sort_key)?,
        start: bytes(range.start.as_bytes(), "the start", View::stored_sort_key)?,
        end: bytes(range.end.as_bytes(), "the end", View::stored_sort_key)?,
        reverse: range.reverse,
        cursor: decoded(&BASE64_URL_SAFE_NO_PAD, range.cursor.as_bytes(), "the cursor")?,
        limit: range.limit.unwrap_or(LIMIT_DEFAULT),
        accepts_progress: None,
    };
    let Queried { items, next, .. } = call.ask(&query).await?;
    let view = range.format.view(&bucket);
    let items = Vec::from_iter(items.into_iter().map(|item| VersionedValues::new(&item.key, item.got, view.as_ref())));
    let values_len = items.iter().map(VersionedValues::values_len).sum();
    let next = (!next.is_empty()).then(|| BASE64_URL_SAFE_NO_PAD.encode(&next));
    call.reply_with_values(StatusCode::OK, values_len, QueryPage { items, next }).await
}
