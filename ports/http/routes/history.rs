//! The history of a bucket over HTTP.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use cartwheel::limits::HISTORY_REQUEST_TIME;
use cartwheel::message::Message;
use cartwheel::message::client::{ChangeCause, HistoryRead, KeyChange};
use cartwheel::time::WallTime;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{Encoding, Format, decoded};
use super::values::{AnyJson, JsonKey, VersionedValue};
use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Route};
use crate::times::TypedTime;
use crate::view::View;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct HistoryQuery {
    /// The cursor of the previous page, from any node. Without a cursor, the read begins at `since` or the oldest change.
    cursor: String,
    /// Leave out the changes before a time in UTC, such as 2027-01-05T14:01:00Z; without a cursor, also before an age,
    /// such as 10m.
    since: Option<String>,
    /// Leave out the changes of all other keys. The nodes still read those changes, so add `since`.
    key: Option<String>,
    /// The most changes of a page, up to 1000.
    limit: u32,
    /// The format of the values.
    format: Format,
    /// The encoding of the stored key, for bytes that are not UTF-8.
    encoding: Option<Encoding>,
}

/// One page of a history, which may be empty although further changes follow.
#[derive(Serialize, JsonSchema)]
struct HistoryPage {
    /// The changes of one key are in the order in which they took effect.
    changes: Vec<Change>,
    /// The position after these changes.
    cursor: String,
    /// Whether the read has reached the end of the history, which a change joins shortly after its write.
    is_caught_up: bool,
}

/// One change of one key.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "KeyChange")]
struct Change {
    /// A segment and an index in that segment, as SEGMENT.INDEX. This pair of numbers rises within a history.
    position: String,
    /// The cluster time in milliseconds since 1970. All changes of a transaction have the same time.
    time_ms: u64,
    key: JsonKey,
    /// With `format=json`, the key attributes of a table's item.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<AnyJson>,
    cause: ChangeCause,
    /// Absent if the key had no value.
    #[serde(skip_serializing_if = "Option::is_none")]
    old: Option<VersionedValue>,
    /// Absent after a delete or an expiry.
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<VersionedValue>,
}

pub fn routes() -> Vec<Route> {
    let read = Action::Guarded(HistoryRead::KIND, |call| Box::pin(read(call)));
    let read = Route::new(Method::GET, "/v1/buckets/{bucket}/history", "Read the changes in a bucket's history", read);
    vec![read.query::<HistoryQuery>().replies::<HistoryPage>().named("read_history")]
}

async fn read(call: Call<'_>) -> Result<Response, Problem> {
    let query: HistoryQuery = call.query()?;
    let bucket = call.policy().await?;
    let key = match (&query.key, query.encoding) {
        (None, _) => None,
        (Some(key), Some(Encoding::Base64url)) => Some(decoded(&BASE64_URL_SAFE_NO_PAD, key.as_bytes(), "the key")?),
        (Some(key), None) => Some(View::of(&bucket).stored_key(key.as_bytes())?),
    };
    let request = HistoryRead {
        bucket: call.bucket.clone(),
        cursor: decoded(&BASE64_URL_SAFE_NO_PAD, query.cursor.as_bytes(), "the cursor")?,
        from_ms: query.since_ms(call.gateway.time())?,
        key,
        limit: query.limit,
    };
    let page =
        call.gateway.ask(&call.caller, &request, call.timeout.or(HISTORY_REQUEST_TIME.as_millis() as u32)).await?;
    let view = query.format.view(&bucket);
    let changes = Vec::from_iter(page.changes.into_iter().map(|change| Change::of(change, view.as_ref())));
    let values = changes.iter().flat_map(|change| change.old.iter().chain(&change.new));
    let values_len = values.map(VersionedValue::value_len).sum();
    let cursor = BASE64_URL_SAFE_NO_PAD.encode(page.cursor);
    let page = HistoryPage { changes, cursor, is_caught_up: page.is_caught_up };
    call.reply_with_values(StatusCode::OK, values_len, page).await
}

impl HistoryQuery {
    /// Zero for all changes.
    fn since_ms(&self, WallTime(now_ms): WallTime) -> Result<u64, Problem> {
        let Some(text) = &self.since else {
            return Ok(0);
        };
        match text.parse().map_err(|bad| Problem::bad_request(format!("invalid `since`: {bad}")))? {
            TypedTime::Exact(time_ms) => Ok(time_ms.max(1)),
            // Beside a cursor, an age would skip the changes since the previous page.
            TypedTime::Age(_) if !self.cursor.is_empty() => Ok(0),
            TypedTime::Age(age_ms) => Ok(now_ms.saturating_sub(age_ms).max(1)),
            TypedTime::Local(_) | TypedTime::OfDay(_) => Err(Problem::bad_request(
                "`since` may be in UTC or in your time zone: add the date and the zone, as in 2027-01-05T14:01:00Z",
            )),
        }
    }
}

impl Change {
    fn of(change: KeyChange, view: Option<&View>) -> Self {
        let (segment, index) = change.position;
        Self {
            position: format!("{segment}.{index}"),
            time_ms: change.time_ms,
            key: JsonKey::new(&change.key),
            attributes: AnyJson::of_key(&change.key, view),
            cause: change.cause,
            old: change.old.map(|old| VersionedValue::new(old, change.old_version, view)),
            new: change.new.map(|new| VersionedValue::new(new, change.new_version, view)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_counts_only_without_a_cursor() {
        let since_ms =
            |query| serde_urlencoded::from_str::<HistoryQuery>(query).unwrap().since_ms(WallTime(90_000)).ok();
        assert_eq!(since_ms(""), Some(0));
        assert_eq!(since_ms("since=1m"), Some(30_000));
        assert_eq!(since_ms("since=1m&cursor=AA"), Some(0));
        assert_eq!(since_ms("since=1970-01-01T00:00:07Z&cursor=AA"), Some(7000));
        assert_eq!(since_ms("since=never"), None);
    }
}
