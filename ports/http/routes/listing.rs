//! Listings of the key-value API.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel::message::Message;
use cartwheel::message::client::{ErrorKind, List, QuorumOptions, RequestError, Scan, Scanned};
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::multi_get::get_all;
use super::options::{Encoding, Format, decoded};
use super::values::{AnyJson, JsonKey, Values};
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Route};
use crate::timeout::Deadline;
use crate::view::View;

/// The most keys of a page with values, unless the request sets a limit.
const ENTRIES_DEFAULT: u32 = 100;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct ListQuery {
    /// The field `next` of the previous page of the same listing.
    cursor: String,
    /// The most keys and common prefixes of the page, clamped to 1 to 1000: by default 1000, and 100 with `values`.
    limit: Option<u32>,
    /// List only the keys with this prefix. Prefix, start, end, reverse and delimiter need an ordered bucket.
    prefix: String,
    /// The least key of the range.
    start: String,
    /// The key before which the range ends.
    end: String,
    /// Begin with the greatest key.
    reverse: bool,
    /// List the keys that contain this text after the prefix once, as their common prefix.
    delimiter: String,
    /// Read the values of the keys too, at most 32 MiB for a page.
    values: bool,
    /// Return a page even if too few owners of some partitions reply, and name those in `incomplete`.
    partial: bool,
    /// The format of the values.
    format: Format,
    /// The encoding of prefix, start, end and delimiter, for bytes that are not UTF-8.
    encoding: Option<Encoding>,
}

/// Keys in byte order if the bucket is ordered, else in the order of their hashes. A page may be empty although further
/// pages follow.
#[derive(Serialize, JsonSchema)]
struct Page {
    keys: Vec<JsonKey>,
    /// For a table with `format=json`, the key attributes of each key, in the order of the keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Vec<AnyJson>>")]
    attributes: Option<Vec<Option<AnyJson>>>,
    /// The values of each key, in the order of the keys, if they were requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<Vec<Values>>,
    /// The common prefixes, if the request has a delimiter.
    #[serde(skip_serializing_if = "Option::is_none")]
    prefixes: Option<Vec<JsonKey>>,
    /// The cursor of the next page; null on the last page.
    next: Option<String>,
    /// With `partial`, the partitions for which too few owners replied: their keys may be missing.
    incomplete: Vec<u16>,
}

pub fn routes() -> Vec<Route> {
    let action = Action::Guarded(List::KIND, |call| Box::pin(list(call)));
    let route = Route::new(Method::GET, "/v1/buckets/{bucket}/keys", "List keys", action);
    vec![route.query::<ListQuery>().replies::<Page>().named("list_keys")]
}

impl ListQuery {
    fn has_range(&self) -> bool {
        let texts = [&self.prefix, &self.start, &self.end, &self.delimiter];
        self.reverse || texts.iter().any(|text| !text.is_empty())
    }

    fn scan(&self, bucket: &str) -> Result<Scan, Problem> {
        let bytes = |text: &str, name: &str| match self.encoding {
            Some(Encoding::Base64url) => decoded(&BASE64_URL_SAFE_NO_PAD, text.as_bytes(), name),
            None => Ok(Bytes::copy_from_slice(text.as_bytes())),
        };
        let limit = if self.values { ENTRIES_DEFAULT } else { LIST_LIMIT_MAX };
        Ok(Scan {
            bucket: bucket.to_owned(),
            prefix: bytes(&self.prefix, "the prefix")?,
            start: bytes(&self.start, "the start")?,
            end: bytes(&self.end, "the end")?,
            reverse: self.reverse,
            delimiter: bytes(&self.delimiter, "the delimiter")?,
            cursor: decoded(&BASE64_URL_SAFE_NO_PAD, self.cursor.as_bytes(), "the cursor")?,
            limit: self.limit.unwrap_or(limit),
        })
    }
}

async fn list(call: Call<'_>) -> Result<Response, Problem> {
    let query: ListQuery = call.query()?;
    let bucket = call.policy().await?;
    let (view, deadline) = (query.format.view(&bucket), call.timeout.start());
    let Scanned { keys, prefixes, next, incomplete } = page(&call, &query, &bucket).await?;
    if !incomplete.is_empty() && !query.partial {
        let message = format!(
            "too few owners of {} partitions replied, so keys may be missing: retry, or set partial=true",
            incomplete.len()
        );
        return Err(RequestError::Other { kind: ErrorKind::Retry, message }.into());
    }
    let (keys, values) = if query.values {
        let (keys, values) = with_values(&call, &keys, view.as_ref(), deadline).await?;
        (keys, Some(values))
    } else {
        (keys, None)
    };
    let values_len = values.iter().flatten().map(Values::values_len).sum();
    let table = view.filter(View::is_table);
    let page = Page {
        keys: as_json(&keys),
        attributes: table.map(|view| keys.iter().map(|key| AnyJson::of_key(key, Some(&view))).collect()),
        values,
        prefixes: (!query.delimiter.is_empty()).then(|| as_json(&prefixes)),
        next: (!next.is_empty()).then(|| BASE64_URL_SAFE_NO_PAD.encode(&next)),
        incomplete,
    };
    call.reply_with_values(StatusCode::OK, values_len, page).await
}

fn as_json(keys: &[Bytes]) -> Vec<JsonKey> {
    keys.iter().map(|key| JsonKey::new(key)).collect()
}

async fn page(call: &Call<'_>, query: &ListQuery, bucket: &Bucket) -> Result<Scanned, Problem> {
    let scan = query.scan(&call.bucket)?;
    if query.has_range() || bucket.ordered {
        return Ok(call.ask(&scan).await?);
    }
    let Scan { bucket, cursor, limit, .. } = scan;
    let listed = call.ask(&List { bucket, cursor, limit }).await?;
    Ok(Scanned { keys: listed.keys, prefixes: Vec::new(), next: listed.next, incomplete: listed.incomplete })
}

/// Reads the keys, and leaves out the keys that no longer have a value.
async fn with_values(
    call: &Call<'_>,
    keys: &[Bytes],
    view: Option<&View>,
    deadline: Deadline,
) -> Result<(Vec<Bytes>, Vec<Values>), Problem> {
    let (mut found, mut values) = (Vec::new(), Vec::new());
    for (key, got) in keys.iter().zip(get_all(call, keys, QuorumOptions::default(), deadline).await?) {
        if !got.values.is_empty() {
            found.push(key.clone());
            values.push(Values::new(got.values, &got.context, None, view));
        }
    }
    Ok((found, values))
}
