//! Refuses the requests that a browser makes for a page of another origin.
//!
//! A browser adds a client certificate or a saved password to such requests by itself, and without TLS no login is
//! needed at all.

use std::net::IpAddr;

use cartwheel::config::host_of;
use cartwheel::failpoints::{self, PlantedBug};
use hyper::{HeaderMap, StatusCode};

use crate::problem::Problem;

/// `hosts` are the allowed host names; `None` with TLS, where the certificate limits the names.
pub fn check(headers: &HeaderMap, hosts: Option<&[String]>) -> Result<(), Problem> {
    let header = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let host = header("host").unwrap_or_default();
    let is_foreign = match (header("sec-fetch-site"), header("origin")) {
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => origin.split_once("://").is_none_or(|(_, origin)| origin != host),
        (None, None) => false,
    };
    if is_foreign && !failpoints::is_planted(PlantedBug::ServeAnyOrigin) {
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "ForeignOrigin",
            "a page of another origin may not use this API",
        ));
    }
    // DNS rebinding makes a foreign page the same origin, but under the foreign name.
    let name = host_of(host);
    let is_own = |hosts: &[String]| hosts.iter().any(|own| own.eq_ignore_ascii_case(name));
    if name.is_empty() || name.parse::<IpAddr>().is_ok() || hosts.is_none_or(is_own) {
        return Ok(());
    }
    Err(Problem::new(
        StatusCode::FORBIDDEN,
        "ForeignHost",
        format!("to serve the host {name:?}, add it to listen.http_hosts"),
    ))
}
