//! Errors as `application/problem+json` (RFC 9457).

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel::message::client::{ErrorKind, RequestError};
use cartwheel_actors::KeyError;
use hyper::StatusCode;
use hyper::header::{ETAG, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use schemars::JsonSchema;
use serde::Serialize;

use crate::body::{Response, response, to_json};
use crate::view::BadKey;

pub const PROBLEM_JSON: &str = "application/problem+json";

/// An error. Only the kind `OutcomeUnknown` means that a write may have been applied.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Problem {
    /// The name of the error, as in docs/reference/CLIENT_MESSAGES.md.
    title: String,
    status: u16,
    detail: String,
    kind: ErrorKind,
    /// After a failed condition in a linearizable bucket, the present value in base64. The header ETag has its version.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// After a failed transaction, the index of the item that has failed, from 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<u32>,
    #[serde(skip)]
    version: Option<u64>,
}

impl Problem {
    /// An error of the HTTP request itself.
    pub fn new(status: StatusCode, title: &str, detail: impl Into<String>) -> Self {
        let kind = match status {
            StatusCode::FORBIDDEN => ErrorKind::NotAllowed,
            StatusCode::CONFLICT => ErrorKind::Conflict,
            StatusCode::SERVICE_UNAVAILABLE => ErrorKind::Retry,
            _ => ErrorKind::FixRequest,
        };
        Self {
            title: title.to_owned(),
            status: status.as_u16(),
            detail: detail.into(),
            kind,
            value: None,
            item: None,
            version: None,
        }
    }

    pub fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "BadRequest", detail)
    }

    /// Appends the hint to the detail, if this is a [`Self::bad_request`].
    pub fn with_hint(mut self, hint: &str) -> Self {
        if self.title == "BadRequest" {
            self.detail = format!("{}; {hint}", self.detail);
        }
        self
    }

    pub fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind, ..self }
    }

    pub fn version(&self) -> Option<u64> {
        self.version
    }

    pub fn status(&self) -> u16 {
        self.status
    }

    pub fn detail(&self) -> &str {
        &self.detail
    }

    pub fn is_in_doubt(&self) -> bool {
        self.kind == ErrorKind::OutcomeUnknown
    }

    /// The response to a request that must not be repeated. Some HTTP clients resend any request whose response has
    /// `Retry-After`.
    pub fn without_retry(self) -> Response {
        let mut response = self.into_response();
        response.headers_mut().remove(RETRY_AFTER);
        response
    }

    pub fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = with_version(response(status, PROBLEM_JSON, to_json(&self)), self.version);
        let (name, value) = match status {
            StatusCode::UNAUTHORIZED => (WWW_AUTHENTICATE, r#"Basic realm="Cartwheel", charset="UTF-8""#),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => (RETRY_AFTER, "1"),
            _ => return response,
        };
        response.headers_mut().insert(name, HeaderValue::from_static(value));
        response
    }
}

impl From<RequestError> for Problem {
    fn from(error: RequestError) -> Self {
        let (version, value) = match &error {
            RequestError::ConditionFailed { version, value, .. } => (*version, value.as_ref()),
            _ => (None, None),
        };
        Self {
            version,
            value: value.map(|value| BASE64_STANDARD.encode(value)),
            item: if let RequestError::TransactionFailed { item, .. } = error { Some(item) } else { None },
            title: name_of(&error),
            status: status_of(&error).as_u16(),
            detail: format!("{error}{}", error.advice_on_levels()),
            kind: error.kind(),
        }
    }
}

impl From<BadKey> for Problem {
    fn from(error: BadKey) -> Self {
        Self::bad_request(error.to_string())
    }
}

impl From<KeyError> for Problem {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Request(error) => error.into(),
            KeyError::InDoubt(error) => Self {
                status: StatusCode::SERVICE_UNAVAILABLE.as_u16(),
                kind: ErrorKind::OutcomeUnknown,
                ..error.into()
            },
            KeyError::ClientLeft => Self::new(StatusCode::REQUEST_TIMEOUT, "ClientLeft", error.to_string()),
            KeyError::Siblings(_) => Self::new(StatusCode::CONFLICT, "Siblings", error.to_string()),
            KeyError::NotIdempotent => Self::bad_request(
                "this operation has no Idempotency-Key, since a retry would be applied again: leave the header out, or write with the context of a read",
            ),
        }
    }
}

/// Adds the version of a key in a linearizable bucket, which is also its entity tag.
pub fn with_version(mut response: Response, version: Option<u64>) -> Response {
    if let Some(version) = version
        && let Ok(tag) = HeaderValue::try_from(format!("\"{version}\""))
    {
        response.headers_mut().insert(ETAG, tag);
        response.headers_mut().insert("cartwheel-version", version.into());
    }
    response
}

fn status_of(error: &RequestError) -> StatusCode {
    match error {
        RequestError::Unauthenticated { .. } => StatusCode::UNAUTHORIZED,
        RequestError::StaleCursor { .. } | RequestError::NotInHistory { .. } => StatusCode::GONE,
        RequestError::TlsRequired => StatusCode::BAD_REQUEST,
        RequestError::UnknownBucket { .. } => StatusCode::NOT_FOUND,
        RequestError::ValueTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        RequestError::ContextRequired => StatusCode::PRECONDITION_REQUIRED,
        RequestError::ConditionFailed { .. } => StatusCode::PRECONDITION_FAILED,
        RequestError::LayoutRefused { .. } | RequestError::RetryTooLate => StatusCode::CONFLICT,
        RequestError::RateLimited { .. } => StatusCode::TOO_MANY_REQUESTS,
        RequestError::QuotaExceeded { .. } | RequestError::DiskFull { .. } => StatusCode::INSUFFICIENT_STORAGE,
        _ => match error.kind() {
            ErrorKind::Retry | ErrorKind::RetryElsewhere | ErrorKind::OutcomeUnknown => StatusCode::SERVICE_UNAVAILABLE,
            ErrorKind::FixRequest => StatusCode::BAD_REQUEST,
            ErrorKind::Conflict => StatusCode::CONFLICT,
            ErrorKind::NotAllowed => StatusCode::FORBIDDEN,
        },
    }
}

/// The name of the variant: the first word of its `Debug` text, without formatting the siblings that may follow.
fn name_of(error: &RequestError) -> String {
    struct FirstWord(String);
    impl std::fmt::Write for FirstWord {
        fn write_str(&mut self, word: &str) -> std::fmt::Result {
            self.0.push_str(word);
            Err(std::fmt::Error)
        }
    }
    let mut name = FirstWord(String::new());
    let _ = std::fmt::write(&mut name, format_args!("{error:?}"));
    name.0
}
