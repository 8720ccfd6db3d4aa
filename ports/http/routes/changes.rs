//! The change feed over HTTP: a long poll, and server-sent events (HTML standard, section 9.2).

use std::convert::Infallible;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use cartwheel::message::Message;
use cartwheel::message::client::{EventKind, RequestError, Watch, Watched, WatchedKeys};
use cartwheel_actors::{Caller, Gateway};
use futures::{StreamExt, stream};
use http_body_util::{Either, StreamBody};
use hyper::body::Frame;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{Encoding, Format, decoded};
use super::values::{AnyJson, JsonKey, Values};
use crate::body::{Response, response, to_json};
use crate::call::Call;
use crate::encoder::Encoder;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};
use crate::view::View;

const EVENT_STREAM: &str = "text/event-stream";

/// Both are below the timeouts of common proxies.
const WAIT_DEFAULT_MS: u32 = 5000;
const WAIT_MAX_MS: u32 = 50_000;

/// The default time for a page, after the wait.
const PAGE_MS: u32 = 5000;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct WatchQuery {
    /// The cursor of the previous batch, from any node. Without a cursor, the watch first reads all keys.
    cursor: String,
    /// Watch only the keys with this prefix.
    prefix: String,
    /// Watch only this key.
    key: Option<String>,
    /// Watch only one share of the partitions, as INDEX/COUNT, such as 0/4.
    share: Option<String>,
    /// Without a cursor, leave out the keys that exist already.
    from_now: bool,
    /// The most events of a batch, up to 1000.
    limit: u32,
    /// The longest wait for an event: 5000 by default, and at most 50000.
    wait_ms: Option<u32>,
    /// The format of the values.
    format: Format,
    /// The encoding of prefix and key, for bytes that are not UTF-8.
    encoding: Option<Encoding>,
}

/// One batch of a watch. A batch without events is a heartbeat.
#[derive(Serialize, JsonSchema)]
struct Changes {
    events: Vec<Event>,
    /// The position after these events.
    cursor: String,
    /// Whether the watch has no backlog.
    is_caught_up: bool,
}

/// The latest state of a key.
#[derive(Serialize, JsonSchema)]
struct Event {
    key: JsonKey,
    /// With `format=json`, the key attributes of a table's item.
    #[serde(skip_serializing_if = "Option::is_none")]
    attributes: Option<AnyJson>,
    kind: EventKind,
    #[serde(flatten)]
    values: Values,
    /// In a linearizable bucket, the version as decimal text.
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
}

pub fn routes() -> Vec<Route> {
    let poll = Action::Guarded(Watch::KIND, |call| Box::pin(poll(call)));
    let poll = Route::new(Method::GET, "/v1/buckets/{bucket}/changes", "Wait for the next changes", poll);
    let events = Action::Guarded(Watch::KIND, |call| Box::pin(events(call)));
    let events = Route::new(Method::GET, "/v1/buckets/{bucket}/events", "Stream changes as server-sent events", events)
        .header("Last-Event-ID", "A cursor, which overrides the parameter.")
        .responds(
            200,
            "A message for each batch, with its cursor as the id. An event `problem` ends the stream.",
            Content::of(EVENT_STREAM),
        );
    vec![
        poll.query::<WatchQuery>().replies::<Changes>().named("watch"),
        events.query::<WatchQuery>().named("stream_events"),
    ]
}

/// The watch of a request, and the view for its events.
async fn watch_of(call: &Call<'_>) -> Result<(Watch, Option<View>), Problem> {
    let query: WatchQuery = call.query()?;
    if query.key.is_some() && !query.prefix.is_empty() {
        return Err(Problem::bad_request("give a key or a prefix, not both"));
    }
    let text = query.key.as_ref().unwrap_or(&query.prefix).as_bytes();
    let bucket = call.policy().await?;
    let prefix = match query.encoding {
        Some(Encoding::Base64url) => decoded(&BASE64_URL_SAFE_NO_PAD, text, "the key or prefix")?,
        None if query.key.is_some() => View::of(&bucket).stored_key(text)?,
        None => Bytes::copy_from_slice(text),
    };
    let share = query.share.as_deref().map(WatchedKeys::parse_share).transpose().map_err(Problem::bad_request)?;
    let cursor = call.header("last-event-id")?.unwrap_or(&query.cursor);
    let watch = Watch {
        bucket: call.bucket.clone(),
        cursor: decoded(&BASE64_URL_SAFE_NO_PAD, cursor.as_bytes(), "the cursor")?,
        keys: WatchedKeys { prefix, is_key: query.key.is_some(), share },
        from_now: query.from_now,
        limit: query.limit,
        wait_ms: query.wait_ms.unwrap_or(WAIT_DEFAULT_MS).min(WAIT_MAX_MS),
    };
    Ok((watch, query.format.view(&bucket)))
}

async fn poll(call: Call<'_>) -> Result<Response, Problem> {
    let (watch, view) = watch_of(&call).await?;
    let timeout_ms = watch.wait_ms.saturating_add(call.timeout.or(PAGE_MS));
    let changes = Changes::of(call.gateway.ask(&call.caller, &watch, timeout_ms).await?, view.as_ref());
    call.reply_with_values(StatusCode::OK, changes.values_len(), changes).await
}

/// Streams server-sent events. A batch is read only after the last one was taken, so a slow reader holds one batch.
async fn events(call: Call<'_>) -> Result<Response, Problem> {
    // A retryable error goes out with status 200: after any other status, a browser would never reconnect.
    let retry_later = |error| Ok(response(StatusCode::OK, EVENT_STREAM, problem(error)));
    let (watch, view) = match watch_of(&call).await {
        Err(error) if error.status() == StatusCode::SERVICE_UNAVAILABLE.as_u16() => return retry_later(error),
        watch => watch?,
    };
    let wait_ms = watch.wait_ms.max(100);
    let (gateway, encoder) = (call.gateway.clone(), call.shared.encoder.clone());
    let page_ms = call.timeout.or(PAGE_MS);
    let mut reader = EventReader { gateway, encoder, caller: call.caller, watch, view, page_ms };
    // The first batch does not wait for events, so that a permanent error can become the status of the response.
    let first = match reader.next_message(0).await {
        Err(error) if error.is_retryable() => return retry_later(error.into()),
        first => first?,
    };
    let rest = stream::unfold(Some(reader), move |reader| async move {
        let mut reader = reader?;
        match reader.next_message(wait_ms).await {
            Ok(message) => Some((message, Some(reader))),
            Err(error) => Some((problem(error.into()), None)),
        }
    });
    let frames = stream::iter([first]).chain(rest).map(|bytes| Ok::<_, Infallible>(Frame::data(bytes)));
    let mut response =
        response(StatusCode::OK, EVENT_STREAM, "").map(|_| Either::Right(StreamBody::new(frames.boxed_local())));
    // nginx would otherwise keep the messages until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

/// The watch behind one stream of server-sent events.
struct EventReader {
    gateway: Gateway,
    encoder: Encoder,
    caller: Caller,
    watch: Watch,
    view: Option<View>,
    page_ms: u32,
}

impl EventReader {
    /// The next batch as one message, which is a heartbeat if no event arrives within `wait_ms`.
    async fn next_message(&mut self, wait_ms: u32) -> Result<Bytes, RequestError> {
        self.watch.wait_ms = wait_ms;
        let watched = self.gateway.ask(&self.caller, &self.watch, wait_ms.saturating_add(self.page_ms)).await?;
        self.watch.cursor = watched.cursor.clone();
        let changes = Changes::of(watched, self.view.as_ref());
        let values_len = changes.values_len();
        let encode = move || {
            let mut json = Vec::from(to_json(&changes));
            // A line break would end the data. Stored JSON can have line breaks only between its tokens.
            json.retain(|byte| !matches!(byte, b'\n' | b'\r'));
            [b"data: ", &json[..], b"\nid: ", changes.cursor.as_bytes(), b"\n\n"].concat().into()
        };
        let account = self.caller.account();
        let message = self.encoder.run(account, values_len, encode).await?;
        // No check for room: the watch has passed one for this batch. The bytes count until the client has read them.
        Ok(account.hold(message.len()).attach_to(message))
    }
}

fn problem(error: Problem) -> Bytes {
    [b"event: problem\ndata: ", &to_json(&error)[..], b"\n\n"].concat().into()
}

impl Changes {
    fn of(Watched { events, cursor, is_caught_up, .. }: Watched, view: Option<&View>) -> Self {
        let events = events.into_iter().map(|event| Event {
            key: JsonKey::new(&event.key),
            attributes: AnyJson::of_key(&event.key, view),
            kind: event.kind,
            version: event.state.version.map(|version| version.to_string()),
            values: Values::new(event.state.values, &event.state.context, None, view),
        });
        Self { events: events.collect(), cursor: BASE64_URL_SAFE_NO_PAD.encode(cursor), is_caught_up }
    }

    fn values_len(&self) -> usize {
        self.events.iter().map(|event| event.values.values_len()).sum()
    }
}
