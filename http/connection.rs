//! One HTTP/1.1 connection, from its TLS handshake to its end.

use std::convert::Infallible;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use cartwheel::admission::{Activity, Connection};
use cartwheel::time::Moment;
use cartwheel_actors::runtime::tls::Accepted;
use cartwheel_actors::runtime::{Clock, MonotonicClock};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::dispatch::{Peer, respond};
use crate::shared::Shared;
use crate::socket::Socket;

/// A connection ends if no request has begun or ended for this long: it is idle, sends its request too slowly, or does
/// not read its response. No request takes as long.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The timeout of the TLS handshake, and then of the head of the first request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an idle connection outlives the listener. A request that a proxy is just sending would be left in doubt.
const LINGER: Duration = Duration::from_millis(500);

/// The longest head of a request: the longest context in base64, the longest key percent-encoded, and other headers.
const HEAD_LEN_MAX: usize = 160 * 1024;

/// The activity of a connection, for the table that selects connections to evict.
pub struct ConnectionState {
    clock: Arc<MonotonicClock>,
    /// When a request has last begun or ended, in microseconds; zero before the first request.
    active: AtomicU64,
    is_busy: AtomicBool,
    evicted: Notify,
}

impl ConnectionState {
    pub fn new(clock: Arc<MonotonicClock>) -> Self {
        Self { clock, active: AtomicU64::new(0), is_busy: AtomicBool::new(false), evicted: Notify::new() }
    }

    pub fn evict(&self) {
        self.evicted.notify_one();
    }

    fn set_busy(&self, is_busy: bool) {
        self.is_busy.store(is_busy, Relaxed);
        self.active.store(self.clock.now().as_micros().max(1), Relaxed);
    }

    async fn timed_out(&self) {
        loop {
            sleep(HANDSHAKE_TIMEOUT).await;
            let active = self.active.load(Relaxed);
            if active == 0 || self.clock.now().since(Moment::from_micros(active)) > IDLE_TIMEOUT {
                return;
            }
        }
    }
}

impl Connection for ConnectionState {
    fn activity(&self, _: Moment) -> Activity {
        match self.active.load(Relaxed) {
            0 => Activity::Silent,
            _ if self.is_busy.load(Relaxed) => Activity::Busy,
            active => Activity::Idle(Moment::from_micros(active)),
        }
    }
}

pub async fn serve(shared: Rc<Shared>, stream: TcpStream, address: IpAddr, state: &ConnectionState) {
    // A failure means that the connection is closed already.
    let _ = stream.set_nodelay(true);
    let socket = Socket::new(stream);
    let served = async {
        let Accepted { stream, security } = match &shared.tls {
            Some(tls) => {
                let accepted = timeout(HANDSHAKE_TIMEOUT, tls.accept(Box::new(socket.clone()))).await.ok()?;
                accepted
                    .inspect_err(|error| {
                        shared.gateway.get().iter().for_each(|gateway| gateway.audit_handshake(address, error))
                    })
                    .ok()?
            }
            None => Accepted::plaintext(Box::new(socket.clone())),
        };
        let peer = Peer { address, security, socket, login: Default::default() };
        let service = service_fn(|request| async {
            state.set_busy(true);
            shared.used.store(state.active.load(Relaxed), Relaxed);
            let mut response = respond(&shared, &peer, request).await;
            if shared.gateway.get().is_some_and(|gateway| !gateway.is_serving()) {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            state.set_busy(false);
            Ok::<_, Infallible>(response)
        });
        let mut http = http1::Builder::new();
        http.header_read_timeout(None).max_buf_size(HEAD_LEN_MAX);
        let mut connection = std::pin::pin!(http.serve_connection(TokioIo::new(stream), service));
        let closing = async {
            shared.closed.wait().await;
            sleep(LINGER).await;
        };
        tokio::select! {
            biased;
            ended = connection.as_mut() => return ended.ok(),
            () = state.timed_out() => return None,
            () = closing => connection.as_mut().graceful_shutdown(),
        }
        connection.await.ok()
    };
    tokio::select! {
        biased;
        _ = served => {}
        () = state.evicted.notified() => {}
    }
}
