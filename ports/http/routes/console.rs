//! The static files of the console.

use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue};
use hyper::{Method, StatusCode};

use crate::body::{Response, response};
use crate::problem::Problem;
use crate::route::{Action, Route};

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

macro_rules! files {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("../console/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files!(
    "index.html",
    "api.js",
    "buckets.js",
    "dom.js",
    "history.js",
    "icon.svg",
    "jobs.js",
    "key_history.js",
    "keys.js",
    "main.js",
    "maps.js",
    "nodes.js",
    "overview.js",
    "query.js",
    "ring.js",
    "slow.js",
    "style.css",
    "tables.js",
    "values.js"
);

/// These routes list no responses, which keeps them out of the OpenAPI document.
pub fn routes() -> Vec<Route> {
    vec![
        Route::new(Method::GET, "/", "The console", Action::Open(|_, _| file(b"index.html"))),
        Route::new(Method::GET, "/console/{key}", "A file of the console", Action::Open(|_, name| file(name))),
    ]
}

fn file(wanted: &[u8]) -> Result<Response, Problem> {
    let found = FILES.iter().find(|(name, _)| name.as_bytes() == wanted);
    let (name, text) =
        found.ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "UnknownPath", "the console has no such file"))?;
    let content_type = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let mut response = response(StatusCode::OK, content_type, *text);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    Ok(response)
}
