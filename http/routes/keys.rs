//! Reads of the key-value API.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel::message::Message;
use cartwheel::message::client::{
    Get, Got, List, Locate, Located, QuorumOptions, RequestError, Sibling,
};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::options::{CONTEXT, KeyQuery, context_of, decoded, with_context};
use super::values::{JsonKey, Values};
use crate::body::{Response, response};
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Content, Route};

pub const KEY_PATH: &str = "/v1/buckets/{bucket}/keys/{key}";

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ListQuery {
    /// The field `next` of the previous page.
    #[serde(default)]
    cursor: String,
    /// The most keys of the page.
    limit: Option<u32>,
}

/// Keys in the order of their hashes. A page may be empty although further pages follow.
#[derive(Serialize, JsonSchema)]
struct Page {
    keys: Vec<JsonKey>,
    /// The cursor of the next page; null on the last page.
    next: Option<String>,
    /// The partitions for which too few owners replied: their keys may be missing.
    incomplete: Vec<u16>,
}

pub fn routes() -> Vec<Route> {
    let get = |path, summary, kind, handler| {
        Route::new(Method::GET, path, summary, Action::Guarded(kind, handler))
    };
    vec![
        get(KEY_PATH, "Read a key", Get::KIND, |call| {
            Box::pin(read(call))
        })
        .query::<KeyQuery>()
        .header(CONTEXT, "A context whose writes the read must see.")
        .responds(
            200,
            "The value with its content type, and the header Cartwheel-Context.",
            Content::of("*/*"),
        )
        .responds(
            300,
            "Siblings: merge them, and put the result with the context.",
            Content::json::<Values>(),
        )
        .responds(
            404,
            "The key or the bucket does not exist; the title says which.",
            None,
        ),
        get(
            "/v1/buckets/{bucket}/keys",
            "List keys",
            List::KIND,
            |call| Box::pin(list(call)),
        )
        .query::<ListQuery>()
        .replies::<Page>(),
        get(
            "/api/v1/buckets/{bucket}/keys/{key}",
            "Read a key with the coordinator's trace",
            Get::KIND,
            |call| Box::pin(explain(call)),
        )
        .query::<KeyQuery>()
        .replies::<Values>(),
        get(
            "/api/v1/buckets/{bucket}/owners/{key}",
            "The partition and owners of a key",
            Locate::KIND,
            |call| Box::pin(locate(call)),
        )
        .query::<KeyQuery>()
        .replies::<Located>(),
    ]
}

/// Reads a key. A record that is too large for one reply gives some of its siblings, and true.
async fn get(call: &Call<'_>, explain: bool) -> Result<(Got, bool), Problem> {
    let query: KeyQuery = call.query()?;
    let options = QuorumOptions {
        explain,
        ..query.options().for_read()
    };
    let get = Get {
        bucket: call.bucket.clone(),
        key: query.key(call)?,
        context: context_of(call)?,
        options,
    };
    match call
        .gateway
        .request(&call.caller, KeyRequest::Get(get), false, query.timeout_ms)
        .await
    {
        Ok(reply) => Ok((
            reply.into_got().map_err(|error| RequestError::Malformed {
                kind: Get::KIND.0,
                cause: error.cause,
            })?,
            false,
        )),
        Err(RequestError::RecordTooLarge {
            values, context, ..
        }) => Ok((
            Got {
                values,
                context,
                explain: None,
                from_fallbacks: false,
            },
            true,
        )),
        Err(error) => Err(error.into()),
    }
}

async fn read(call: Call<'_>) -> Result<Response, Problem> {
    let (
        Got {
            values, context, ..
        },
        has_more,
    ) = get(&call, false).await?;
    let response = match &values[..] {
        [] => {
            Problem::new(StatusCode::NOT_FOUND, "NotFound", "the key has no value").into_response()
        }
        [Sibling { value, attributes }] if !has_more => {
            let mut response = response(
                StatusCode::OK,
                "application/octet-stream",
                call.shared.bodies.hold(value.clone())?,
            );
            let content_type = attributes
                .as_ref()
                .and_then(|own| HeaderValue::from_str(&own.content_type).ok());
            if let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty())
            {
                response.headers_mut().insert(CONTENT_TYPE, content_type);
            }
            response
        }
        _ => call.reply(
            StatusCode::MULTIPLE_CHOICES,
            &Values::new(values, &context, None),
        )?,
    };
    Ok(with_context(response, &context))
}

async fn explain(call: Call<'_>) -> Result<Response, Problem> {
    let (
        Got {
            values,
            context,
            explain,
            ..
        },
        _,
    ) = get(&call, true).await?;
    call.ok(&Values::new(values, &context, explain))
}

async fn locate(call: Call<'_>) -> Result<Response, Problem> {
    let key = call.query::<KeyQuery>()?.key(&call)?;
    call.ok(&call
        .ask(&Locate {
            bucket: call.bucket.clone(),
            key,
        })
        .await?)
}

async fn list(call: Call<'_>) -> Result<Response, Problem> {
    let ListQuery { cursor, limit } = call.query()?;
    let cursor = decoded(&BASE64_URL_SAFE_NO_PAD, cursor.as_bytes(), "the cursor")?;
    let listed = call
        .ask(&List {
            bucket: call.bucket.clone(),
            cursor,
            limit: limit.unwrap_or(LIST_LIMIT_MAX),
        })
        .await?;
    call.ok(&Page {
        keys: listed.keys.iter().map(|key| JsonKey::new(key)).collect(),
        next: (!listed.next.is_empty()).then(|| BASE64_URL_SAFE_NO_PAD.encode(&listed.next)),
        incomplete: listed.incomplete,
    })
}
