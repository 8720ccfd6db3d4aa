//! Another API over HTTP, on a port of its own.

use std::cell::RefCell;
use std::net::IpAddr;

use cartwheel_actors::Caller;
use cartwheel_actors::runtime::HasClosed;
use cartwheel_actors::runtime::tls::Security;
use futures::future::LocalBoxFuture;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::http::request::Parts;

use crate::body::Response;

/// Answers all requests of a port. The server provides the connections, with their limits, timeouts and TLS.
pub trait Service: Send + Sync {
    fn respond<'a>(&'a self, peer: &'a Peer, head: Parts, body: &'a mut Incoming) -> LocalBoxFuture<'a, Response>;
}

/// The other end of a connection.
pub struct Peer {
    pub address: IpAddr,
    pub security: Security,
    pub has_left: HasClosed,
    /// The connection's last login with its `Authorization` header. Its later requests skip the throttle of logins, where
    /// they would wait behind the wrong passwords of other clients at the same address.
    pub login: RefCell<Option<(Option<HeaderValue>, Caller)>>,
}
