//! One HTTP/1.1 connection, from its TLS handshake to its end.

use std::cell::Cell;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};

use cartwheel::admission::Protocol;
use cartwheel_actors::runtime::Arriving;
use cartwheel_actors::runtime::tls::Accepted;
use cartwheel_actors::{ConnectionState, Slot, refuse_protocol};
use futures::StreamExt;
use http_body_util::{Either, StreamBody};
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, DATE, EXPECT, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::time::{sleep, timeout};

use crate::body::{self, Response};
use crate::dispatch::respond;
use crate::service::Peer;
use crate::shared::Shared;

/// A connection ends if no request has begun or ended for this long: it is idle, sends its request too slowly, or does
/// not read its response. No request takes as long.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The timeout of the TLS handshake, and then of the head of the first request.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an idle connection outlives the listener. A request that a proxy is just sending would be left in doubt.
const LINGER: Duration = Duration::from_millis(500);

/// How long a connection reads on after the response to a request that it has not read to its end.
const LINGERING_CLOSE: Duration = Duration::from_secs(30);

/// The longest head of a request: the longest context in base64, the longest key percent-encoded, and other headers.
const HEAD_LEN_MAX: usize = 160 * 1024;

/// Returns once the connection has sent no first request in time, or has been idle for `IDLE_TIMEOUT`.
async fn timed_out(shared: &Shared, state: &ConnectionState) {
    loop {
        sleep(HANDSHAKE_TIMEOUT).await;
        if state.last_active().is_none_or(|active| shared.clock.now().since(active) > IDLE_TIMEOUT) {
            return;
        }
    }
}

pub async fn serve(shared: Arc<Shared>, arriving: Box<dyn Arriving>, slot: Slot) {
    let (address, state) = (arriving.address(), &slot.state);
    let Ok((stream, has_left)) = arriving.attach_watched().await else {
        return;
    };
    let served = async {
        let Accepted { stream, security } = match &shared.tls {
            Some(tls) => {
                let accepted = timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await.ok()?;
                accepted
                    .inspect_err(|error| {
                        shared.gateway.get().iter().for_each(|gateway| gateway.audit_handshake(address, error))
                    })
                    .ok()?
            }
            None => Accepted::plaintext(stream),
        };
        // The reads of hyper are longer, and bypass this buffer.
        let mut stream = BufReader::with_capacity(4096, stream);
        // A client that is silent at first is left to hyper, and to the timeouts below.
        if let Ok(first) = timeout(LINGER, stream.fill_buf()).await
            && let Some(refusal) = Protocol::Http.refusal_of(first.ok()?)
        {
            refuse_protocol(&refusal, stream).await;
            return None;
        }
        let peer = Peer { address, security, has_left, login: Default::default() };
        let has_unread = Cell::new(false);
        let service = service_fn(|request| async {
            let now = shared.clock.now();
            state.set_busy(true, now);
            shared.used.store(now.as_micros().max(1), Relaxed);
            let response = exchange(&shared, &peer, request, &has_unread).await;
            state.set_busy(false, shared.clock.now());
            Ok::<_, Infallible>(keeping_alive(response, &shared, state))
        });
        let mut http = http1::Builder::new();
        // hyper would read the clock of the machine for the header `Date`.
        http.auto_date_header(false).header_read_timeout(None).max_buf_size(HEAD_LEN_MAX);
        let mut connection = Box::pin(http.serve_connection(TokioIo::new(&mut stream), service));
        let closing = async {
            shared.closed.wait().await;
            sleep(LINGER).await;
        };
        tokio::select! {
                    biased;
            _ = connection.as_mut() => {}
            () = timed_out(&shared, state) => return None,
            () = closing => {
                connection.as_mut().graceful_shutdown();
                return connection.await.ok();
            }
        }
        drop(connection);
        // Closing a socket with unread bytes resets it, and a client that is still sending would never read the response.
        if has_unread.get() {
            let _ = timeout(LINGERING_CLOSE, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        }
        Some(())
    };
    tokio::select! {
        biased;
        _ = served => {}
        () = state.replaced() => {}
    }
}

/// Answers one request, and says in the response whether the connection can take another one.
async fn exchange(shared: &Shared, peer: &Peer, request: Request<Incoming>, has_unread: &Cell<bool>) -> Response {
    let (head, mut body) = request.into_parts();
    let awaits_continue = head.headers.contains_key(EXPECT);
    let mut response = match &shared.service {
        Some(service) => service.respond(peer, head, &mut body).await,
        None => respond(shared, peer, head, &mut body).await,
    };
    // Reading would invite such a client to send the body that was just refused.
    let is_held_back = awaits_continue && response.status().as_u16() >= 400 && !hyper::body::Body::is_end_stream(&body);
    has_unread.set(is_held_back || !body::discard(&mut body).await);
    let gateway = shared.gateway.get();
    if has_unread.get() || gateway.is_some_and(|gateway| !gateway.is_serving()) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    // An AWS SDK corrects its clock by this date, so it is the cluster time.
    let time = gateway.map_or_else(|| shared.clock.wall(), |gateway| gateway.time());
    let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(time.0));
    response.headers_mut().extend(HeaderValue::try_from(date).map(|date| (DATE, date)));
    response
}

/// Each message of a stream counts as activity, so only a reader that stops reading times out.
fn keeping_alive(response: Response, shared: &Shared, state: &Arc<ConnectionState>) -> Response {
    response.map(|body| match body {
        Either::Right(frames) => {
            let (clock, state) = (Arc::clone(&shared.clock), Arc::clone(state));
            Either::Right(StreamBody::new(frames.inspect(move |_| state.set_busy(false, clock.now())).boxed_local()))
        }
        whole => whole,
    })
}
