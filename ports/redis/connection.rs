//! One connection, from its TLS handshake to its end. It executes all commands that have arrived as one batch.
//!
//! The connection goes on reading while replies wait, since a client may send a whole pipeline before it reads.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel::admission::Protocol;
use cartwheel::limits::{HALF_FRAME_TIMEOUT, SESSION_ANSWER_BYTES_MAX};
use cartwheel_actors::runtime::tls::Accepted;
use cartwheel_actors::runtime::{Arriving, Stream};
use cartwheel_actors::{ConnectionState, Slot, grow_input, refuse_protocol, shrink_input};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::parser::Parser;
use crate::session::Session;
use crate::shared::Shared;
use cartwheel_redis::Failure;
use cartwheel_redis::errors::OVER_SHARE;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a closing connection waits for the client to close first. A TCP reset could discard the last replies.
const LINGER: Duration = Duration::from_millis(200);

/// With more bytes of unread replies than this, a connection is safe from eviction, and its memory use is recounted
/// after each socket write.
const SMALL_OUTPUT_LEN: usize = 16 * 1024;

/// The most commands of a batch.
const BATCH_MAX: usize = 256;

/// The most bytes of unfinished commands and unread replies before a login.
const ANONYMOUS_BYTES_MAX: usize = 16 * 1024;

/// Serves a connection until it ends. `slot` counts the connection towards the port's connection limit, at which a new
/// connection may evict an idle one. A connection over the limit gets only a brief time for its handshake, and then an
/// error.
pub async fn serve(shared: Arc<Shared>, arriving: Box<dyn Arriving>, slot: Slot) {
    let (address, port) = (arriving.address(), arriving.port());
    let opened = async {
        let stream = arriving.attach().await.ok()?;
        let Accepted { stream, security } = match &shared.tls {
            Some(tls) => {
                tls.accept(stream).await.inspect_err(|error| shared.gateway.audit_handshake(address, error)).ok()?
            }
            None => Accepted::plaintext(stream),
        };
        Some((stream, Session::open(&shared, (address, port).into(), security).await))
    };
    let opened = tokio::select! {
        biased;
        opened = timeout(if slot.is_admitted() { HANDSHAKE_TIMEOUT } else { LINGER }, opened) => opened.ok().flatten(),
        () = slot.state.replaced() => None,
    };
    let Some((stream, mut session)) = opened else {
        return;
    };
    shared.stats.lock().connections += 1;
    if !slot.is_admitted() {
        shared.stats.lock().rejected_connections += 1;
        session.close_with("ERR max number of clients reached".into()).await;
    }
    let mut connection = Connection {
        shared: &shared,
        stream,
        session,
        input: BytesMut::new(),
        peak_input_len: 0,
        parser: Parser::default(),
        postponed: None,
    };
    if connection.run(&slot.state).await.is_ok() {
        let _ = timeout(HANDSHAKE_TIMEOUT, connection.close()).await;
    }
}

struct Connection<'a> {
    shared: &'a Shared,
    stream: Box<dyn Stream>,
    session: Session<'a>,
    input: BytesMut,
    peak_input_len: usize,
    parser: Parser,
    /// The command, or the protocol error, with which the next batch begins.
    postponed: Option<Result<Vec<Bytes>, Failure>>,
}

impl Connection<'_> {
    /// Reads and executes batches until the client, the session or the server ends the connection.
    async fn run(&mut self, state: &ConnectionState) -> io::Result<()> {
        let (shared, client) = (self.shared, Arc::clone(&self.session.client));
        let mut ending = pin!(async {
            tokio::select! {
                biased;
                _ = shared.closed.wait() => {}
                _ = client.killed.wait() => {}
                () = state.replaced() => {}
            }
        });
        let mut has_backlog = false;
        let mut is_first = true;
        while !self.session.is_closing {
            let may_execute = self.check_memory().await;
            // A connection may idle, but one that is blocked by its unread replies holds memory, and so times out.
            let stuck =
                async { if may_execute { std::future::pending().await } else { sleep(HALF_FRAME_TIMEOUT).await } };
            tokio::select! {
                biased;
                () = &mut ending => break,
                is_open = poll_fn(|task| self.poll_io(task, may_execute, has_backlog)) => if !is_open? { break },
                () = stuck => return Err(io::ErrorKind::TimedOut.into()),
            }
            // The first bytes show whether a client of another protocol has come to the wrong port.
            if is_first && let Some(refusal) = Protocol::Redis.refusal_of(&self.input) {
                refuse_protocol(&refusal, &mut self.stream).await;
                break;
            }
            is_first = false;
            if may_execute {
                // A busy connection is not evicted. A client that has not logged in gets no such protection.
                state.set_busy(self.session.is_logged_in(), shared.clock.now());
                has_backlog = self.execute().await;
                let stays_busy = self.session.is_subscribed() || self.session.output.len() > SMALL_OUTPUT_LEN;
                state.set_busy(stays_busy, shared.clock.now());
            }
        }
        Ok(())
    }

    /// Charges the connection's buffers to its client, and closes a connection that can't get below its limit. Returns
    /// false while the client must read its replies before further commands run.
    async fn check_memory(&mut self) -> bool {
        let postponed: usize = self.postponed.iter().flatten().flatten().map(Bytes::len).sum();
        let unfinished = self.input.len() + self.parser.held() + postponed;
        let unread = self.session.output.len();
        let is_over = !self.session.count_memory(unfinished + unread);
        if !self.session.is_logged_in() && unfinished + unread > ANONYMOUS_BYTES_MAX {
            self.session.close_with("ERR Protocol error: unauthenticated bulk length".into()).await;
        } else if is_over && unread == 0 {
            self.session.close_with(OVER_SHARE.into()).await;
        }
        let needs_room = unread > SMALL_OUTPUT_LEN && self.session.has_leftover() && !self.session.has_room_to_read();
        !is_over && !needs_room && unread < SESSION_ANSWER_BYTES_MAX
    }

    /// Writes replies and, if `may_execute`, reads input and notifications. `has_backlog` says that the input may still
    /// hold commands. Ready with true once there may be work, and with false once the client has closed its side.
    fn poll_io(&mut self, task: &mut Context<'_>, may_execute: bool, has_backlog: bool) -> Poll<io::Result<bool>> {
        let unread = self.session.output.len();
        let _ = self.poll_write(task)?;
        let has_freed_memory = self.session.output.len() < unread && (unread > SMALL_OUTPUT_LEN || !may_execute);
        if has_freed_memory || self.session.is_closing || (may_execute && has_backlog) {
            return Poll::Ready(Ok(true));
        }
        if !may_execute {
            return Poll::Pending;
        }
        grow_input(&mut self.input);
        if let Poll::Ready(len) = pin!(self.stream.read_buf(&mut self.input)).poll(task)? {
            self.session.input_bytes += len as u64;
            return Poll::Ready(Ok(len > 0));
        }
        // Take further notifications only once all output is written, which bounds the memory of a slow subscriber.
        if self.session.output.len() > 0 {
            Poll::Pending
        } else {
            self.session.poll_notifications(task).map(|()| Ok(true))
        }
    }

    fn poll_write(&mut self, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Session { output, output_bytes, .. } = &mut self.session;
        while output.len() > 0 {
            match ready!(Pin::new(&mut self.stream).poll_write(task, output.front()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                len => {
                    output.written(len);
                    *output_bytes += len as u64;
                }
            }
        }
        Pin::new(&mut self.stream).poll_flush(task)
    }

    /// Runs one batch. Returns true if there may be further commands, in the session or in the input.
    async fn execute(&mut self) -> bool {
        self.peak_input_len = self.peak_input_len.max(self.input.len());
        let mut has_backlog = true;
        self.session.begin_batch();
        if self.session.has_leftover() {
            Box::pin(self.session.run_leftover()).await;
        } else {
            let is_cut_short = self.parse_batch().await;
            self.session.run_batch().await;
            has_backlog = is_cut_short || self.session.has_leftover();
        }
        self.session.end_batch();
        shrink_input(&mut self.input, &mut self.peak_input_len);
        if self.session.has_notifications() {
            // More notifications are pending. Let other connections run first.
            tokio::task::yield_now().await;
        }
        tokio::task::coop::consume_budget().await;
        has_backlog
    }

    /// Gives the session the commands of one batch. Returns true if the input may hold further commands.
    async fn parse_batch(&mut self) -> bool {
        let unread = self.session.output.len();
        let mut room = BATCH_MAX;
        while room > 0 && !self.session.is_closing {
            let Some(parsed) = self.postponed.take().or_else(|| self.parser.next(&mut self.input).transpose()) else {
                break;
            };
            if self.session.must_postpone(&parsed).await {
                self.postponed = Some(parsed);
                return true;
            }
            match parsed {
                Ok(words) => self.session.accept(words).await,
                Err(failure) => self.session.close_with(failure).await,
            }
            // New output means that a command such as `KEYS` has run at once. That command may have used up the batch's
            // time or much memory, so the batch ends.
            room = if self.session.output.len() > unread || self.session.is_batch_full() { 0 } else { room - 1 };
        }
        room == 0
    }

    /// Writes the last replies, and then discards input until the client closes too, for at most [`LINGER`].
    async fn close(&mut self) -> io::Result<()> {
        poll_fn(|task| self.poll_write(task)).await?;
        self.stream.shutdown().await?;
        timeout(LINGER, tokio::io::copy(&mut self.stream, &mut tokio::io::sink())).await?.map(drop)
    }
}
