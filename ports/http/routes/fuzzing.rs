//! The parsers of the HTTP port, for `tests/fuzz/http.rs`.

use hyper::header::{AUTHORIZATION, HOST, ORIGIN};
use hyper::{HeaderMap, Uri};

use super::ROUTES;
use super::buckets::NewBucket;
use super::options::KeyQuery;
use crate::dispatch;

/// Parses the lines of a text as a URL, the headers `Authorization`, `Host` and `Origin`, and a new bucket.
pub fn parse_parameters(text: &str) {
    let mut lines = text.lines();
    if let Some(Ok(uri)) = lines.next().map(str::parse::<Uri>) {
        std::hint::black_box(ROUTES.iter().filter_map(|route| route.parameters(uri.path())).count());
        let query = serde_urlencoded::from_str::<KeyQuery>(uri.query().unwrap_or_default());
        let _ = query.map(|query| query.expiry());
    }
    let headers = [AUTHORIZATION, HOST, ORIGIN].into_iter().zip(&mut lines);
    let headers: HeaderMap = headers.filter_map(|(name, line)| Some((name, line.parse().ok()?))).collect();
    let _ = (dispatch::login(&headers), dispatch::check(&headers, Some(&[])));
    if let Some(Ok(bucket)) = lines.next().map(serde_json::from_str::<NewBucket>) {
        let _ = bucket.policy().map(|policy| policy.resolved().check(3));
    }
}
