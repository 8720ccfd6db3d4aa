//! Contexts in the headers `Cartwheel-Context` and `ETag`, which must fit the 4 kB that nginx has for all headers.
//!
//! A header holds the context in base64 if that is short enough. Otherwise it holds a shortened context, or else
//! the digest of that: `~` and 32 hex digits. A write with a digest reads the key again to get the context.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel::limits::CONTEXT_LEN_MIN;
use cartwheel::version::Context;
use hyper::StatusCode;
use hyper::header::{ETAG, HeaderName, HeaderValue};
use xxhash_rust::xxh3::xxh3_128;

use super::options::decoded;
use crate::body::{Response, whole};
use crate::call::Call;
use crate::problem::{Problem, with_version};

pub const CONTEXT: &str = "cartwheel-context";

// A name that is given as text is parsed and copied for each response.
static CONTEXT_NAME: HeaderName = HeaderName::from_static(CONTEXT);

/// The longest context in `Cartwheel-Context`. The longest content type takes another 2 kB.
const HEADER_LEN_MAX: usize = 1024;

/// The longest context in an entity tag.
pub const TAG_LEN_MAX: usize = 96;

const DIGEST_MARK: char = '~';

/// A context in a request.
#[derive(Debug, PartialEq, Eq)]
pub enum GivenContext {
    Whole(Bytes),
    Digest(String),
}

impl GivenContext {
    /// The header `Cartwheel-Context`; an empty context if there is none.
    pub fn of(call: &Call<'_>) -> Result<Self, Problem> {
        Self::parse(call.header(CONTEXT)?.unwrap_or_default(), "Cartwheel-Context")
    }

    pub fn parse(text: &str, header: &str) -> Result<Self, Problem> {
        if text.starts_with(DIGEST_MARK) {
            return Ok(Self::Digest(text.to_owned()));
        }
        decoded(&BASE64_STANDARD, text.as_bytes(), header).map(Self::Whole)
    }
}

/// What the headers of a read's response hold of its context.
pub struct ReadContext<'a> {
    whole: &'a Bytes,
    /// The part that stays the same while the key is unchanged.
    stable: Bytes,
}

impl<'a> ReadContext<'a> {
    pub fn new(call: &Call<'_>, key: &[u8], whole: &'a Bytes) -> Self {
        Self { whole, stable: shortened(call, key, whole, Context::without_dedup_ids) }
    }

    pub fn digest(&self) -> String {
        digest(&self.stable)
    }

    /// The unquoted entity tag. It includes any number of values other than 1, since an expiry changes no context.
    pub fn tag(&self, values: usize) -> String {
        let tag = if self.stable.len() <= TAG_LEN_MAX { BASE64_STANDARD.encode(&self.stable) } else { self.digest() };
        if values == 1 { tag } else { format!("{tag}.{values}") }
    }

    pub fn add_to(&self, response: Response, tag: Option<&str>) -> Response {
        with_context(response, self.whole, &self.stable, tag)
    }
}

/// Hashes a context without its signature: while the cluster changes its secret, nodes sign one context differently.
fn digest(context: &[u8]) -> String {
    format!("{DIGEST_MARK}{:032x}", xxh3_128(context.get(CONTEXT_LEN_MIN..).unwrap_or_default()))
}

fn shortened(call: &Call<'_>, key: &[u8], context: &Bytes, shorten: fn(Context) -> Context) -> Bytes {
    let shortened = (context.len() > TAG_LEN_MAX).then(|| call.gateway.shortened(&call.bucket, key, context, shorten));
    shortened.flatten().unwrap_or_else(|| context.clone())
}

/// An entity tag as the node has sent it. Proxies that compress make a tag weak, or append a suffix such as `-gzip`.
pub fn original_tag(tag: &str) -> Option<&str> {
    let tag = tag.trim();
    let tag = tag.strip_prefix("W/").unwrap_or(tag).strip_prefix('"')?.strip_suffix('"')?;
    tag.split('-').next().filter(|tag| !tag.contains('"'))
}

fn with_context(mut response: Response, whole: &[u8], short: &[u8], tag: Option<&str>) -> Response {
    let fitting = [whole, short].into_iter().find(|context| context.len() <= HEADER_LEN_MAX);
    let text = fitting.map_or_else(|| digest(short), |context| BASE64_STANDARD.encode(context));
    if let Ok(text) = HeaderValue::try_from(text) {
        response.headers_mut().insert(CONTEXT_NAME.clone(), text);
    }
    if let Some(Ok(tag)) = tag.map(|tag| HeaderValue::try_from(["\"", tag, "\""].concat())) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

/// The response to an acknowledged write. It has no entity tag if even the shortened context is too long for one, since
/// no read would match the digest.
pub fn acknowledged(call: &Call<'_>, key: &[u8], context: &Bytes, version: Option<u64>) -> Response {
    let mut response = Response::new(whole(Bytes::new()));
    *response.status_mut() = StatusCode::NO_CONTENT;
    let short = shortened(call, key, context, Context::without_replaced);
    let tag = (short.len() <= TAG_LEN_MAX).then(|| BASE64_STANDARD.encode(&short));
    with_version(with_context(response, context, &short, tag.as_deref()), version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_etag_is_recognised_behind_a_proxy_that_compresses() {
        for tag in [r#""AQ+/""#, r#"W/"AQ+/""#, r#""AQ+/-gzip""#, r#" W/"AQ+/-zstd""#] {
            assert_eq!(original_tag(tag), Some("AQ+/"));
        }
        assert_eq!((original_tag("AQ+/"), original_tag(r#""a", "b""#)), (None, None));
    }
}
