//! AWS Signature Version 4 (IAM User Guide, "Create a signed AWS API request").

use std::borrow::Cow;
use std::time::UNIX_EPOCH;

use cartwheel::time::WallTime;
use cartwheel_dynamodb_api::{Error, ErrorName};
use hyper::header::{AUTHORIZATION, DATE};
use hyper::http::request::Parts;
use ring::digest::{SHA256, digest};
use ring::hmac::{self, HMAC_SHA256};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// How far the date of a signature may be from the cluster time.
const SKEW_MAX_MS: u64 = 15 * 60 * 1000;

/// The limit on the header `Authorization`, in bytes.
const HEADER_LEN_MAX: usize = 2048;

/// The fields of the header `Authorization`.
pub struct Signature<'a> {
    pub access_key: &'a str,
    /// `DAY/REGION/SERVICE/aws4_request`.
    pub scope: &'a str,
    pub region: &'a str,
    signed_headers: &'a str,
    tag: &'a str,
}

impl<'a> Signature<'a> {
    pub fn of(head: &'a Parts) -> Result<Self, Error> {
        let Some(header) = head.headers.get(AUTHORIZATION) else {
            return Err(Error::new(ErrorName::MissingAuthenticationToken, "Request is missing Authentication Token"));
        };
        Self::parse(header.to_str().unwrap_or_default()).ok_or_else(|| {
            incomplete(
                "Authorization header requires AWS4-HMAC-SHA256 with 'Credential', 'SignedHeaders' and 'Signature'",
            )
        })
    }

    fn parse(header: &'a str) -> Option<Self> {
        if header.len() > HEADER_LEN_MAX {
            return None;
        }
        let fields = header.strip_prefix(ALGORITHM)?;
        let field = |name| fields.split(',').find_map(|field| field.trim().strip_prefix(name));
        let (access_key, scope) = field("Credential=")?.split_once('/')?;
        let region = scope.split('/').nth(1)?;
        Some(Self { access_key, scope, region, signed_headers: field("SignedHeaders=")?, tag: field("Signature=")? })
    }

    /// Checks all that needs no secret and no body.
    pub fn check(&self, head: &Parts, now: WallTime) -> Result<(), Error> {
        // A repeated name would multiply the work of the canonical request.
        if !self.signed_headers.split(';').is_sorted_by(|one, next| one < next)
            || self.signed_headers.bytes().any(|byte| byte.is_ascii_uppercase())
        {
            return Err(incomplete("'SignedHeaders' must be distinct, in lower case and sorted"));
        }
        // `x-amz-target` names the operation: unsigned, it would let a signed body be replayed as another operation.
        for name in ["host", "x-amz-target"] {
            if !self.signed_headers.split(';').any(|signed| signed == name) {
                return Err(incomplete(&format!("'{name}' must be a 'SignedHeader' in the AWS Authorization")));
            }
        }
        let date = date_of(head);
        let signed_ms =
            time_of(&date).ok_or_else(|| incomplete("'X-Amz-Date' or 'Date' must have the form 20270102T150405Z"))?;
        if self.scope != format!("{:.8}/{}/dynamodb/aws4_request", date, self.region) {
            let message = "Credential should be scoped to the day of 'X-Amz-Date', and to the service 'dynamodb'";
            return Err(Error::new(ErrorName::InvalidSignature, message));
        }
        let offset_ms = signed_ms.abs_diff(now.0);
        if offset_ms > SKEW_MAX_MS {
            let state = if signed_ms < now.0 { "expired" } else { "not yet current" };
            let message = format!(
                "Signature {state}: {date} is {} s from the time of the cluster, and the limit is 15 min; correct the clock",
                offset_ms / 1000
            );
            return Err(Error::new(ErrorName::InvalidSignature, message));
        }
        Ok(())
    }

    pub fn signing_key(&self, secret: &str) -> hmac::Key {
        let mut key = hmac::Key::new(HMAC_SHA256, format!("AWS4{secret}").as_bytes());
        for part in self.scope.split('/') {
            key = hmac::Key::new(HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref());
        }
        key
    }

    /// Whether one of the keys has signed a `POST /` without a query.
    pub fn is_by(&self, keys: &[hmac::Key], head: &Parts, body: &[u8]) -> bool {
        let mut request = Vec::with_capacity(512);
        request.extend(b"POST\n/\n\n");
        for name in self.signed_headers.split(';') {
            request.extend(name.as_bytes());
            request.push(b':');
            for (position, value) in head.headers.get_all(name).iter().enumerate() {
                if position > 0 {
                    request.push(b',');
                }
                push_trimmed(&mut request, value.as_bytes());
            }
            request.push(b'\n');
        }
        for part in [b"\n", self.signed_headers.as_bytes(), b"\n", &hash_of(body)] {
            request.extend(part);
        }
        let mut signed = format!("{ALGORITHM}\n{}\n{}\n", date_of(head), self.scope).into_bytes();
        signed.extend(hash_of(&request));
        let mut tag = [0; 32];
        hex::decode_to_slice(self.tag, &mut tag).is_ok()
            && keys.iter().any(|key| hmac::verify(key, &signed, &tag).is_ok())
    }
}

/// SHA-256 in hexadecimal.
fn hash_of(bytes: &[u8]) -> [u8; 64] {
    let mut text = [0; 64];
    // The only error is a wrong length.
    let _ = hex::encode_to_slice(digest(&SHA256, bytes), &mut text);
    text
}

/// Appends a header's value with single spaces between its words.
fn push_trimmed(request: &mut Vec<u8>, value: &[u8]) {
    for (position, word) in value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).enumerate() {
        if position > 0 {
            request.push(b' ');
        }
        request.extend(word);
    }
}

/// The date of a signature in the basic format of ISO 8601. A client may send it as `Date`, also in the format of HTTP.
fn date_of(head: &Parts) -> Cow<'_, str> {
    let header = head.headers.get("x-amz-date").or(head.headers.get(DATE));
    let date = header.and_then(|date| date.to_str().ok()).unwrap_or_default();
    if !head.headers.contains_key("x-amz-date")
        && let Ok(time) = httpdate::parse_http_date(date)
    {
        return humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':'], "").into();
    }
    date.into()
}

/// Parses `20270102T150405Z` to milliseconds since 1970. Header text is ASCII, so the slicing can't panic.
fn time_of(date: &str) -> Option<u64> {
    if date.len() != 16 {
        return None;
    }
    let extended = [&date[..4], "-", &date[4..6], "-", &date[6..11], ":", &date[11..13], ":", &date[13..]].concat();
    Some(humantime::parse_rfc3339(&extended).ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

fn incomplete(message: &str) -> Error {
    Error::new(ErrorName::IncompleteSignature, message)
}
