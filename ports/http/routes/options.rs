//! The query parameters and headers of the key-value API.

use std::sync::Arc;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::Expiry;
use cartwheel::message::client::QuorumOptions;
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::time::WallTime;
use cartwheel_actors::KeyCall;
use hyper::Method;
use hyper::header::HeaderName;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::ttl::Ttl;
use crate::view::View;

/// The cluster time in milliseconds since 1970: of a response, or the client's timestamp of a write.
pub const TIME: &str = "cartwheel-time";

// A name that is given as text is parsed and copied for each response.
static TIME_NAME: HeaderName = HeaderName::from_static(TIME);

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeyQuery {
    /// The replicas that must reply to a read.
    r: Option<QuorumKind>,
    /// The replicas that must acknowledge a write.
    w: Option<QuorumKind>,
    /// The replies to a read that must come from owners.
    pr: u8,
    /// The acknowledgements that must come from owners.
    pw: u8,
    /// The acknowledgements that must be synced to disk.
    dw: u8,
    /// Count only owners, and no fallbacks.
    strict: bool,
    /// Accept "not found" from fallbacks alone.
    notfound_ok: bool,
    /// The time to live of a write, such as `30m`, or `never`. The default is that of the bucket.
    ttl: Option<String>,
    /// For a PUT: replace all values of the key, without a context.
    pub replace: bool,
    /// For a PUT: write only if the key has no value, as with `If-None-Match: *`.
    #[serde(alias = "if-absent")]
    pub if_absent: bool,
    /// For a GET of a set or a map: read only this element or field, and answer 404 if the key lacks it.
    pub element: Option<String>,
    /// For a GET: the format of the values in the response.
    pub format: Format,
    /// The encoding of the stored key in the path, for keys such as `..`, which clients remove from a path.
    encoding: Option<Encoding>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    Base64url,
}

/// The format of the values in a response.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// Each value as it is stored.
    #[default]
    Base64,
    /// JSON as JSON and text as text. The items and keys of tables and the collections of Redis are decoded.
    Json,
}

impl Format {
    /// The view that decodes the keys and values of a response; `None` if they are returned as they are stored.
    pub fn view(self, bucket: &Bucket) -> Option<View> {
        (self == Self::Json).then(|| View::of(bucket))
    }
}

impl KeyQuery {
    pub fn options(&self) -> QuorumOptions {
        let Self { pr, pw, dw, strict, notfound_ok, .. } = *self;
        QuorumOptions {
            r: self.r.unwrap_or_default(),
            w: self.w.unwrap_or_default(),
            pr,
            pw,
            dw,
            strict,
            notfound_ok,
            explain: false,
        }
    }

    pub fn expiry(&self) -> Result<Option<Expiry>, Problem> {
        self.ttl.as_deref().map(expiry).transpose()
    }

    /// The operation on the key of the path, after [`Self::resolve_key`].
    pub fn begin<'a>(&self, call: &'a Call<'_>) -> Result<KeyCall<'a>, Problem> {
        self.begin_at(call, call.key.clone(), call.timeout.ms)
    }

    pub fn begin_at<'a>(&self, call: &'a Call<'_>, key: Bytes, timeout_ms: u32) -> Result<KeyCall<'a>, Problem> {
        let (is_put, is_read) = (call.head.method == Method::PUT, call.head.method.is_safe());
        if (self.replace || self.if_absent) && !is_put || self.element.is_some() && !is_read {
            return Err(Problem::bad_request("`replace` and `if_absent` are parameters of PUT, and `element` of GET"));
        }
        let mut key_call = call.gateway.key(&call.caller, &call.bucket, key, timeout_ms);
        key_call.options = self.options();
        key_call.has_left = Some(call.has_left);
        Ok(key_call)
    }

    /// Refuses the parameters that a batch has in its items.
    pub fn check_for_a_batch(&self) -> Result<(), Problem> {
        if self.replace || self.if_absent || self.element.is_some() || self.encoding.is_some() {
            let detail = "a batch takes no `element` or `encoding`, and has `replace` and `if_absent` in its items";
            return Err(Problem::bad_request(detail));
        }
        Ok(())
    }

    /// Replaces the key of the path by the stored key, and returns the policy of its bucket.
    pub async fn resolve_key(&self, call: &mut Call<'_>) -> Result<Arc<Bucket>, Problem> {
        let bucket = call.policy().await?;
        if let Some(Encoding::Base64url) = self.encoding {
            call.key = decoded(&BASE64_URL_SAFE_NO_PAD, &call.key, "the key")?;
        } else if bucket.table.is_some() {
            call.key = View::of(&bucket).stored_key(&call.key)?;
        }
        Ok(bucket)
    }
}

pub fn expiry(ttl: &str) -> Result<Expiry, Problem> {
    ttl.parse().map(Ttl::expiry).map_err(|error| Problem::bad_request(error.to_string()))
}

pub fn decoded(engine: &impl Engine, text: &[u8], name: &str) -> Result<Bytes, Problem> {
    let bytes =
        engine.decode(text).map_err(|error| Problem::bad_request(format!("{name} is not valid base64: {error}")))?;
    Ok(bytes.into())
}

/// The timestamp that the client has given to a write.
pub fn time_of(call: &Call<'_>) -> Result<Option<WallTime>, Problem> {
    let text = call.header(TIME)?.filter(|text| *text != "arrival");
    let time = text.map(|text| text.parse().map(WallTime));
    time.transpose().map_err(|_| {
        Problem::bad_request(
            "Cartwheel-Time is neither `arrival` nor a number of milliseconds: copy the time from a response",
        )
    })
}

pub fn with_time(mut response: Response, WallTime(time_ms): WallTime) -> Response {
    response.headers_mut().insert(TIME_NAME.clone(), time_ms.into());
    response
}
