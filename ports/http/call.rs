//! One request of a client who has logged in.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::Message;
use cartwheel::message::client::RequestError;
use cartwheel_actors::{Caller, Gateway};
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::body::{self, JSON, Response, response, to_json};
use crate::known_fields;
use crate::problem::Problem;
use crate::shared::Shared;
use crate::timeout::{Timeout, without_timeout};

const JSON_LEN_MAX: usize = 64 * 1024;

/// The longest JSON body with values: one value of the default limit in base64, and more.
pub const VALUES_JSON_LEN_MAX: usize = 2 * 1024 * 1024;

pub struct Call<'a> {
    pub shared: &'a Shared,
    pub gateway: &'a Gateway,
    pub caller: Caller,
    pub has_left: &'a dyn Fn() -> bool,
    pub head: Parts,
    pub body: Option<&'a mut Incoming>,
    /// The parameters of the path, percent-decoded; empty if the route has none. `key` is the rest of the path.
    pub bucket: String,
    pub key: Bytes,
    pub timeout: Timeout,
}

impl Call<'_> {
    pub async fn ask<M: Message>(&self, message: &M) -> Result<M::Reply, RequestError> {
        self.gateway.ask(&self.caller, message, self.timeout.ms).await
    }

    /// The policy of the path's bucket.
    pub async fn policy(&self) -> Result<Arc<Bucket>, RequestError> {
        self.gateway.bucket(&self.bucket, self.timeout.ms).await
    }

    pub fn query<Q: DeserializeOwned>(&self) -> Result<Q, Problem> {
        let query = serde_urlencoded::from_str(&without_timeout(self.head.uri.query().unwrap_or_default()));
        query.map_err(|error| Problem::bad_request(format!("invalid query: {error}")))
    }

    /// A header as text. A repeated header is refused: taking one of two contexts would be a guess.
    pub fn header(&self, name: &str) -> Result<Option<&str>, Problem> {
        let mut values = self.head.headers.get_all(name).iter();
        match (values.next().map(|value| value.to_str()), values.next()) {
            (Some(Err(_)), _) | (_, Some(_)) => {
                Err(Problem::bad_request(format!("the header {name} must be one line of ASCII")))
            }
            (value, None) => Ok(value.and_then(Result::ok)),
        }
    }

    pub async fn bytes(&mut self, limit: usize) -> Result<Bytes, Problem> {
        match self.body.take() {
            Some(body) => body::read(self.caller.account(), body, limit).await,
            None => Ok(Bytes::new()),
        }
    }

    /// The body, unparsed. The content type of JSON is required because no HTML form can send it.
    pub async fn json_bytes(&mut self, len_max: usize) -> Result<Bytes, Problem> {
        let media_type = self.header("content-type")?.and_then(|value| value.split(';').next());
        if !media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case(JSON)) {
            return Err(Problem::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "NotJson",
                "set Content-Type: application/json",
            ));
        }
        let bytes = self.bytes(len_max).await?;
        let text =
            body::decoded(&bytes).ok_or_else(|| Problem::bad_request(format!("invalid body: {}", body::NOT_TEXT)))?;
        let text = text.into_owned();
        Ok(self.caller.account().hold(text.len()).attach_to(text.into()))
    }

    /// The JSON object in the body.
    pub async fn json<T: DeserializeOwned + JsonSchema>(&mut self) -> Result<T, Problem> {
        self.json_within(JSON_LEN_MAX).await
    }

    pub async fn json_within<T: DeserializeOwned + JsonSchema>(&mut self, len_max: usize) -> Result<T, Problem> {
        let body = self.json_bytes(len_max).await?;
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err(Problem::bad_request("the body must be a JSON object"));
        }
        let mut reader = serde_json::Deserializer::from_slice(&body);
        let mut unknown = None;
        let value = serde_ignored::deserialize(&mut reader, |path| unknown = Some(path.to_string()))
            .and_then(|value| reader.end().map(|()| value));
        // An unknown field comes first: a misspelled field is also a missing one.
        // The check builds the schema, which a body without such a field need not pay for.
        if unknown.is_some() || value.is_ok() && memchr::memmem::find(&body, b"null").is_some() {
            known_fields::check::<T>(&body)?;
        }
        if let Some(path) = unknown {
            return Err(Problem::bad_request(format!("invalid body: unknown field {path}")));
        }
        value.map_err(|error| Problem::bad_request(format!("invalid body: {error}")))
    }

    pub fn reply(&self, status: StatusCode, value: &impl Serialize) -> Result<Response, Problem> {
        Ok(response(status, JSON, body::hold(self.caller.account(), to_json(value))?))
    }

    /// Like [`Self::reply`], for a body with `values_len` bytes of stored values, which may be megabytes.
    pub async fn reply_with_values(
        &self,
        status: StatusCode,
        values_len: usize,
        value: impl Serialize + Send + 'static,
    ) -> Result<Response, Problem> {
        let account = self.caller.account();
        // Check for room for the base64 before encoding, which would delay the long replies of other clients.
        drop(account.reserve(values_len / 3 * 4)?);
        let json = self.shared.encoder.run(account, values_len, move || to_json(&value)).await?;
        Ok(response(status, JSON, body::hold(account, json)?))
    }

    pub fn ok(&self, value: &impl Serialize) -> Result<Response, Problem> {
        self.reply(StatusCode::OK, value)
    }
}
