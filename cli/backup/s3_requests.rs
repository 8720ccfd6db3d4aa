//! The HTTP requests to S3: they time out only if they stall, are retried for minutes, and fail with their cause.
//!
//! The client of object_store 0.14 limits the time of a whole request, however steady its progress. Its read timeout is
//! no remedy, since in reqwest 0.13 that also runs while a body is sent.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use cartwheel_client::rustls;
use futures::{StreamExt, stream};
use http_body_util::BodyExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use reqwest::{Body, StatusCode};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::output;

/// How long a request may move no byte. On a slow link, socket buffers hide the progress of an upload's last megabytes.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request is retried after its first failure; far less if the server has never answered, as after a typo.
const RETRY_TIME: Duration = Duration::from_secs(300);
const FIRST_CONTACT_TIME: Duration = Duration::from_secs(5);

const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(8);
const NOTE_EVERY: Duration = Duration::from_secs(15);
const CHUNK_LEN: usize = 64 * 1024;

#[derive(Debug)]
pub struct PatientConnector;

#[derive(Debug)]
struct PatientClient {
    client: reqwest::Client,
    allows_http: bool,
    has_answered: AtomicBool,
    noted: Mutex<Option<Instant>>,
}

enum AttemptError {
    Transient(String),
    Lasting(String),
}

impl HttpConnector for PatientConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        // An error means that the process has a default provider already.
        #[allow(deprecated, reason = "ring lacks post-quantum key exchange, but is the provider of all our TLS")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let allowed = options.get_config_value(&ClientConfigKey::AllowHttp).unwrap_or_default();
        let allows_http = ["true", "1", "yes", "y", "on"].contains(&&*allowed.to_lowercase());
        let builder =
            || reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT).http1_only().https_only(!allows_http);
        let client = builder()
            .build()
            .or_else(|error| if allows_http { builder().tls_certs_only([]).build() } else { Err(error) });
        let client = client.map_err(|error| object_store::Error::Generic {
            store: "S3",
            source: format!("{}: install the package ca-certificates, or set SSL_CERT_FILE", root_cause(&error)).into(),
        })?;
        Ok(HttpClient::new(PatientClient {
            client,
            allows_http,
            has_answered: AtomicBool::new(false),
            noted: Mutex::new(None),
        }))
    }
}

#[async_trait::async_trait]
impl HttpService for PatientClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let server = request.uri().authority().map_or("S3", |authority| authority.as_str());
        let failed =
            |cause: String| HttpError::new(HttpErrorKind::Unknown, io::Error::other(format!("{server}: {cause}")));
        if request.uri().scheme_str() == Some("http") && !self.allows_http {
            return Err(failed("the endpoint has no TLS: use https, or set AWS_ALLOW_HTTP=true".to_owned()));
        }
        let (mut first_failure, mut backoff) = (None, BACKOFF_MIN);
        loop {
            let cause = match self.attempt(request.clone()).await {
                Ok(response) => return Ok(response),
                Err(AttemptError::Lasting(cause)) => return Err(failed(cause)),
                Err(AttemptError::Transient(cause)) => cause,
            };
            let limit = if self.has_answered.load(Ordering::Relaxed) { RETRY_TIME } else { FIRST_CONTACT_TIME };
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= limit {
                return Err(failed(format!("{cause}, also after retries for {} s", limit.as_secs())));
            }
            self.note(&format!("{server}: {cause}; retrying for up to {} s", limit.as_secs()));
            sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
            backoff = BACKOFF_MAX.min(backoff * 2);
        }
    }
}

impl PatientClient {
    async fn attempt(&self, request: HttpRequest) -> Result<HttpResponse, AttemptError> {
        let progress = Arc::new(Notify::new());
        let stalled = async { while timeout(STALL_TIMEOUT, progress.notified()).await.is_ok() {} };
        tokio::select! {
            biased;
            response = self.exchange(request, &progress) => response,
            () = stalled => Err(AttemptError::Transient(format!("no byte has moved for {} s", STALL_TIMEOUT.as_secs()))),
        }
    }

    async fn exchange(&self, request: HttpRequest, progress: &Arc<Notify>) -> Result<HttpResponse, AttemptError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(|error| AttemptError::Lasting(error.to_string()))?.to_bytes();
        let mut request = self.client.request(head.method, head.uri.to_string()).headers(head.headers);
        if !body.is_empty() {
            request = request.body(watched(body, Arc::clone(progress)));
        }
        let mut response = request.send().await?;
        self.has_answered.store(true, Ordering::Relaxed);
        let (status, mut body) = (response.status(), Vec::new());
        while let Some(chunk) = response.chunk().await? {
            progress.notify_one();
            body.extend_from_slice(&chunk);
        }
        if is_transient(status, &body) {
            let error = if status.is_success() { " with an error" } else { "" };
            return Err(AttemptError::Transient(format!("the server answers {status}{error}")));
        }
        let mut whole = HttpResponse::new(body.into());
        (*whole.status_mut(), *whole.headers_mut()) = (status, response.headers().clone());
        Ok(whole)
    }

    fn note(&self, text: &str) {
        let mut noted = self.noted.lock().unwrap_or_else(PoisonError::into_inner);
        if noted.is_none_or(|noted| noted.elapsed() >= NOTE_EVERY) {
            *noted = Some(Instant::now());
            output::note(text);
        }
    }
}

/// Whether a later attempt may get another reply. S3 ends an idle upload with the status 400, and may report an error
/// after it has sent the status 200.
fn is_transient(status: StatusCode, body: &[u8]) -> bool {
    // No file of a backup begins with a tag, and a listing escapes the names of its files.
    let document = str::from_utf8(body).ok().filter(|text| text.trim_start().starts_with('<')).unwrap_or_default();
    let has_code = |code| document.contains(&format!("<Code>{code}</Code>"));
    match status.as_u16() {
        // The server lacks the operation.
        501 => false,
        408 | 429 | 500.. => true,
        _ => ["RequestTimeout", "InternalError", "SlowDown"].into_iter().any(has_code),
    }
}

/// A body that reports each chunk that the connection takes. A short body keeps its length, which S3 requires.
fn watched(body: Bytes, progress: Arc<Notify>) -> Body {
    if body.len() <= CHUNK_LEN {
        return body.into();
    }
    Body::wrap_stream(stream::iter((0..body.len()).step_by(CHUNK_LEN)).map(move |at| {
        progress.notify_one();
        Ok::<_, io::Error>(body.slice(at..body.len().min(at + CHUNK_LEN)))
    }))
}

impl From<reqwest::Error> for AttemptError {
    fn from(error: reqwest::Error) -> Self {
        match root_cause(&error) {
            // An IO error hides the type of the TLS error in it.
            cause if cause.contains("certificate") => {
                Self::Lasting(format!("{cause}: check AWS_ENDPOINT, or name the server's CA in SSL_CERT_FILE"))
            }
            cause if error.is_builder() => Self::Lasting(format!("{cause}: check AWS_ENDPOINT")),
            _ if error.is_timeout() && error.is_connect() => {
                Self::Transient(format!("no connection within {} s", CONNECT_TIMEOUT.as_secs()))
            }
            cause => Self::Transient(cause),
        }
    }
}

pub fn root_cause(error: &dyn Error) -> String {
    iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_server_are_retried_whatever_their_status() {
        let error = |code| format!("<?xml version=\"1.0\"?>\n<Error><Code>{code}</Code></Error>");
        for (status, body, is_retried) in [
            (520, String::new(), true),
            (200, error("InternalError"), true),
            (200, error("SlowDown"), true),
            (400, error("RequestTimeout"), true),
            (501, error("NotImplemented"), false),
            (403, error("AccessDenied"), false),
            (200, format!("a value with {}", error("InternalError")), false),
        ] {
            assert_eq!(
                is_transient(StatusCode::from_u16(status).unwrap(), body.as_bytes()),
                is_retried,
                "{status} {body}"
            );
        }
    }
}
