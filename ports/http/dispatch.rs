//! From a request to its handler: route, origin, login and permission.

use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use cartwheel::config::host_of;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{BucketCreate, Login, Password, RequestError};
use cartwheel::message::hello::Hello;
use cartwheel::message::{Kind, Message};
use cartwheel_actors::runtime::tls::Security;
use cartwheel_actors::{Caller, Gateway};
use hyper::body::Incoming;
use hyper::header::{
    ALLOW, AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, HeaderValue, X_CONTENT_TYPE_OPTIONS,
};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, StatusCode};
use percent_encoding::percent_decode_str;

use crate::body::Response;
use crate::call::Call;
use crate::problem::Problem;
use crate::route::{Action, Route};
use crate::routes::{ROUTES, with_time};
use crate::service::Peer;
use crate::shared::Shared;
use crate::timeout::Timeout;

/// The policy of every response but the console's: a stored value runs no script, and has an origin of its own.
const SANDBOX: &str = "sandbox; default-src 'none'; frame-ancestors 'none'";

impl Peer {
    /// Logs in, or reuses the connection's last login if `Authorization` is unchanged and that login is still valid.
    async fn caller(&self, gateway: &Gateway, headers: &HeaderMap) -> Result<Caller, RequestError> {
        let header = headers.get(AUTHORIZATION);
        let is_valid = |(own, caller): &(Option<HeaderValue>, Caller)| {
            own.as_ref() == header && gateway.authorize(caller, Hello::KIND, None).is_ok()
        };
        let (header, caller) = match self.login.take().filter(is_valid) {
            Some(known) => known,
            None => {
                // Boxed, so that the future of every request does not have the size of a login.
                let login = Box::pin(gateway.login(self.address, &self.security, login(headers)?));
                (header.cloned(), login.await?)
            }
        };
        self.login.replace(Some((header, caller.clone())));
        Ok(caller)
    }
}

pub async fn respond(shared: &Shared, peer: &Peer, head: Parts, body: &mut Incoming) -> Response {
    let mut response = dispatch(shared, peer, head, body).await.unwrap_or_else(Problem::into_response);
    let headers = response.headers_mut();
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static(SANDBOX));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn dispatch(shared: &Shared, peer: &Peer, head: Parts, body: &mut Incoming) -> Result<Response, Problem> {
    let is_plaintext = peer.security == Security::Plaintext;
    if is_plaintext && shared.tls.as_ref().is_some_and(|tls| !tls.accepts_plaintext()) {
        return Err(RequestError::TlsRequired.into());
    }
    if head.headers.contains_key("x-amz-target") {
        let detail = "this is the HTTP port: the DynamoDB API has the port of listen.dynamodb";
        return Err(Problem::new(StatusCode::NOT_FOUND, "UnknownPath", detail));
    }
    let path = head.uri.path();
    // hyper leaves the body out of the response to HEAD.
    let method = if head.method == Method::HEAD { &Method::GET } else { &head.method };
    let mut routes = ROUTES.iter().filter(|route| route.method == method);
    let Some((route, (bucket, key))) = routes.find_map(|route| Some((route, route.parameters(path)?))) else {
        return Ok(no_route(path));
    };
    let bucket = percent_decode_str(bucket).decode_utf8_lossy().into_owned();
    let key: Vec<u8> = percent_decode_str(key).collect();
    let (kind, handler) = match route.action {
        Action::Open(handler) => return handler(shared, &key),
        Action::Guarded(kind, handler) => (kind, handler),
    };
    let is_api = path.starts_with("/api/") || path.starts_with("/v1/");
    // Scrapers and load balancers use names that the node does not know, and no foreign page can steer them.
    let checks_host = is_plaintext && (is_api || is_of_a_browser(&head.headers));
    check(&head.headers, checks_host.then_some(&shared.hosts))?;
    if is_api && shared.gateway.get().is_none() {
        Box::pin(shared.wait_for_start()).await;
    }
    let gateway = shared.gateway()?;
    let mut caller = peer.caller(gateway, &head.headers).await?;
    gateway.begin_trace(&mut caller);
    authorize(gateway, &caller, kind, route.has_bucket().then_some(&bucket))?;
    let is_key_value = path.starts_with("/v1/");
    let timeout = Timeout::of_query(head.uri.query().unwrap_or_default())?;
    let handled = handler(Call {
        shared,
        gateway,
        caller: caller.clone(),
        has_left: &*peer.has_left,
        head,
        body: Some(body),
        bucket,
        key: key.into(),
        timeout,
    });
    let response = handled.await.unwrap_or_else(Problem::into_response);
    gateway.end_trace(&caller, "http", || {
        route.name.map_or_else(|| format!("{} {}", route.method, route.path), str::to_owned)
    });
    Ok(if is_key_value { with_time(response, gateway.time()) } else { response })
}

fn authorize(gateway: &Gateway, caller: &Caller, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
    // The body of a new bucket names the bucket, so `Gateway::ask` checks that permission.
    if kind == BucketCreate::KIND {
        return Ok(());
    }
    let authorized = gateway.authorize(caller, kind, bucket);
    authorized.inspect_err(|error| gateway.audit_refusal(caller, kind, error))
}

fn no_route(path: &str) -> Response {
    let routes = ROUTES.iter().filter(|route| route.parameters(path).is_some());
    let methods =
        routes.map(|route: &Route| if route.method == Method::GET { "GET, HEAD" } else { route.method.as_str() });
    let methods = methods.collect::<Vec<_>>().join(", ");
    let Some(allowed) = HeaderValue::from_str(&methods).ok().filter(|allowed| !allowed.is_empty()) else {
        return Problem::new(StatusCode::NOT_FOUND, "UnknownPath", "/api/v1/openapi.json lists all paths")
            .into_response();
    };
    let mut response =
        Problem::new(StatusCode::METHOD_NOT_ALLOWED, "WrongMethod", format!("use {methods}")).into_response();
    response.headers_mut().insert(ALLOW, allowed);
    response
}

/// The login of HTTP Basic authentication (RFC 7617).
pub fn login(headers: &HeaderMap) -> Result<Option<Login>, RequestError> {
    let parse = |header: &HeaderValue| {
        let (scheme, encoded) = header.to_str().ok()?.split_once(' ')?;
        let text = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
        let (user, password) = text.split_once(':').filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        Some(Login { user: user.to_owned(), password: Password(password.to_owned()) })
    };
    let invalid = || RequestError::Unauthenticated { cause: "use HTTP Basic authentication".to_owned() };
    headers.get(AUTHORIZATION).map(|header| parse(header).ok_or_else(invalid)).transpose()
}

/// A page can change these headers, but not remove `Accept-Language`.
fn is_of_a_browser(headers: &HeaderMap) -> bool {
    ["accept-language", "origin", "referer", "sec-fetch-site"].into_iter().any(|name| headers.contains_key(name))
        || headers.get("user-agent").is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
}

/// Refuses the requests that a browser makes for a page of another origin. A browser adds a client certificate or a saved
/// password to such requests by itself, and without TLS no login is needed at all.
///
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
