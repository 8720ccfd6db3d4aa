//! The session of a client.
//!
//! The session takes all complete frames from a socket read, and sends each shard one message with that shard's
//! requests. The session stops reading while the connection's credits are spent.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::ListenerKind;
use cartwheel::coordination::{ClientRequest, KeyRequest};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::{BATCH_ITEMS_MAX, SESSION_BYTES_MAX, SESSION_REQUESTS_MAX};
use cartwheel::message::client::{ClientReply, CountedBatch, DeleteBatch, GetBatch, PutBatch, RequestError};
use cartwheel::message::frame::{Flags, Frame};
use cartwheel::message::{Kind, Message, Path, Sender, TableEntry, decode};
use cartwheel::node::NodeId;
use tokio::io::{ReadHalf, WriteHalf};

use super::accept::ConnectionState;
use super::drain::end_session;
use super::refusals::{REPLACED_TIMEOUT, bad_frame, dismiss, last_frame};
use super::services::Services;
use crate::auth::Caller;
use crate::frames::{BatchReply, FrameReader, ITEM_LEN, Outbox, ReadError, ReplyTo, reply_frame, write_out};
use crate::runtime::Stream;
use crate::runtime::Trace;
use crate::shard::RequestBatch;

type Reader = FrameReader<ReadHalf<Box<dyn Stream>>>;

/// The backpressure after a batch was refused for lack of memory. A refusal frees its credits at once, so a client that
/// ignores it would keep the thread decoding batches.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_millis(250);

/// Serves a client after the handshake, until the connection ends.
pub async fn serve_client(
    services: Arc<Services>,
    caller: Caller,
    mut reader: Reader,
    write: WriteHalf<Box<dyn Stream>>,
    state: Arc<ConnectionState>,
    welcome: &Frame,
) {
    reader.count_for(caller.account());
    let outbox = Arc::new(Outbox::to_client(caller.account()));
    state.set_client(&outbox, services.shards.clock.now());
    // The push can't fail, because a new outbox is open.
    let _ = outbox.push(welcome);
    let session = Session { services, caller, outbox: Arc::clone(&outbox), state, has_refused: Cell::new(false) };
    session.run(reader, write).await;
    let in_flight = outbox.requests_in_flight().0 > 0;
    if in_flight && failpoints::is_planted(PlantedBug::WaitForDeadClient) {
        std::future::pending::<()>().await;
    }
}

struct Session {
    services: Arc<Services>,
    caller: Caller,
    outbox: Arc<Outbox>,
    state: Arc<ConnectionState>,
    /// Whether a batch of the last read was refused for lack of memory.
    has_refused: Cell<bool>,
}

impl Session {
    async fn run(self, mut reader: Reader, write: WriteHalf<Box<dyn Stream>>) {
        let drain = &self.services.drain;
        let _open = drain.add(ListenerKind::Client, &self.state);
        if drain.is_closing(ListenerKind::Client) {
            return end_session(self.node(), &self.outbox, &mut reader, write_out(&self.outbox, write)).await;
        }
        let read = async {
            let mut frames = Vec::new();
            loop {
                self.take(&mut frames);
                if self.has_refused.take() {
                    tokio::time::sleep(PAUSE_AFTER_REFUSAL).await;
                }
                self.credits().await;
                match reader.frames(&mut frames).await {
                    Ok(()) => {}
                    Err(ReadError::OverBudget { kind, call }) => {
                        // A closed connection needs no reply.
                        let overloaded = Err(RequestError::overloaded());
                        let _ = self.outbox.push(&reply_frame(kind, call, overloaded));
                    }
                    Err(error) => {
                        // Answer the requests that came before the bad frame first.
                        self.all_answered(&error).await;
                        return error;
                    }
                }
            }
        };
        let mut write = std::pin::pin!(write_out(&self.outbox, write));
        let error = tokio::select! {
            biased;
            error = read => Some(error),
            () = &mut write => return,
            () = self.state.replaced() => None,
        };
        match error {
            Some(ReadError::Ended(_)) => {}
            Some(error) => {
                // Queued replies are still sent.
                let last = last_frame(bad_frame(&error));
                tokio::select! {
                    biased;
                    () = self.state.replaced() => {}
                    () = dismiss(&self.outbox, &last, &mut reader, write) => {}
                }
            }
            None if drain.is_closing(ListenerKind::Client) || self.has_lost_its_login() => {
                end_session(self.node(), &self.outbox, &mut reader, write).await
            }
            None => self.end_replaced(write).await,
        }
        self.outbox.close();
    }

    /// Ends a connection that was evicted for a new connection, and sends the client an error.
    async fn end_replaced(&self, written: impl Future<Output = ()>) {
        let _ = self.outbox.push(&last_frame(self.services.limit_error(ListenerKind::Client)));
        self.outbox.close();
        let _ = tokio::time::timeout(REPLACED_TIMEOUT, written).await;
    }

    /// Waits until the connection has credits.
    async fn credits(&self) {
        loop {
            let (requests, bytes) = self.outbox.requests_in_flight();
            let bytes = bytes + self.outbox.unwritten();
            // Only a reply ends the wait. The reader drops an unfinished request that is over the share by itself.
            let is_over_its_share = self.outbox.is_busy() && !self.outbox.account().has_room(0);
            let spent = requests >= SESSION_REQUESTS_MAX || bytes >= SESSION_BYTES_MAX || is_over_its_share;
            if !spent || self.outbox.is_closed() {
                return;
            }
            self.outbox.some_answered().await;
        }
    }

    /// Waits for the replies to all requests in flight, unless the client has closed the connection. Every request has
    /// a deadline, so the wait always ends.
    async fn all_answered(&self, error: &ReadError) {
        let gone = matches!(error, ReadError::Ended(_));
        while !gone && !self.outbox.is_closed() && self.outbox.requests_in_flight().0 > 0 {
            self.outbox.some_answered().await;
        }
    }

    fn has_lost_its_login(&self) -> bool {
        self.services.auth.has_ended(&self.caller)
    }

    fn take(&self, frames: &mut Vec<Frame>) {
        if self.has_lost_its_login() {
            // The session ends as in a drain, so that the client logs in again, perhaps with a new password.
            frames.clear();
            return self.state.replace();
        }
        self.state.active(self.services.shards.clock.now());
        let view = self.services.shards.ring.read().layout().view();
        self.outbox.set_epoch(view.epoch);
        let mut requests = self.services.shards.requests();
        for frame in frames.drain(..) {
            self.dispatch(frame, &mut requests);
        }
        requests.send();
    }

    fn dispatch(&self, frame: Frame, requests: &mut RequestBatch<'_>) {
        let bytes = ITEM_LEN + frame.body.len();
        self.outbox.request_received(bytes);
        let outbox = Arc::clone(&self.outbox);
        let reply_to = ReplyTo::client(self.node(), outbox, frame.kind, frame.call, bytes);
        let Some(TableEntry { sender, path, .. }) = frame.kind.entry() else {
            return self.extension_request(reply_to, frame);
        };
        match (sender, path) {
            (_, Path::Handshake) => reply_to.reply(Err(RequestError::HelloExpected)),
            (Sender::Client, Path::Hot) => match KeyRequest::decode(frame.kind, &frame.body) {
                Ok(key_request) => self.request(reply_to, key_request, &frame, requests),
                Err(error) => reply_to.reply(Err(error)),
            },
            (Sender::Client, Path::Batch) => self.batch(reply_to, &frame, requests),
            (Sender::Client | Sender::Anyone, Path::Cold) => self.handle(reply_to, frame),
            _ => reply_to.reply(Err(unknown(frame.kind))),
        }
    }

    fn extension_request(&self, reply_to: ReplyTo, frame: Frame) {
        if self.services.extensions.are_for_clients(frame.kind) {
            return self.handle(reply_to, frame);
        }
        reply_to.reply(Err(unknown(frame.kind)));
    }

    fn request(&self, reply_to: ReplyTo, key_request: KeyRequest, frame: &Frame, requests: &mut RequestBatch<'_>) {
        let (kind, bucket) = key_request.needed_role();
        if let Err(error) = self.services.auth.authorize(&self.caller, kind, bucket) {
            return reply_to.reply(Err(error));
        }
        requests.push(ClientRequest {
            client: reply_to,
            key_request,
            deadline: self.services.shards.deadline(frame.remaining_ms),
            repeated: frame.flags == Flags::REPEATED,
            forwarded_by: None,
            is_relayed: false,
        });
    }

    fn batch(&self, reply_to: ReplyTo, frame: &Frame, requests: &mut RequestBatch<'_>) {
        if self.has_refused.get() {
            return reply_to.reply(Err(RequestError::overloaded()));
        }
        let key_requests = match key_requests(frame) {
            Ok(key_requests) => key_requests,
            Err(error) => return reply_to.reply(Err(error)),
        };
        if let Err(error) = self.outbox.account().reserve(ITEM_LEN * key_requests.len()) {
            self.has_refused.set(true);
            return reply_to.reply(Err(error));
        }
        let batch = BatchReply::new(key_requests.len(), reply_to);
        for (slot, key_request) in key_requests.into_iter().enumerate() {
            let slot = ReplyTo::batch_slot(self.node(), Arc::clone(&batch), slot);
            self.request(slot, key_request, frame, requests);
        }
    }

    /// Handles a request for the node itself, as opposed to a request for a key.
    fn handle(&self, reply_to: ReplyTo, frame: Frame) {
        let (services, mut caller) = (Arc::clone(&self.services), self.caller.clone());
        caller.trace = Trace::begin(services.shards.clock.now());
        actix_rt::spawn(async move {
            let handled = services.handle_client(
                &caller,
                frame.kind,
                frame.body,
                frame.remaining_ms,
                frame.flags == Flags::REPEATED,
            );
            reply_to.reply(handled.await.map(ClientReply::Encoded));
            services.end_trace(&caller, "native", || frame.kind.entry().map_or("", |entry| entry.name).to_owned());
        });
    }

    fn node(&self) -> NodeId {
        self.services.identity.node
    }
}

fn unknown(Kind(kind): Kind) -> RequestError {
    RequestError::UnknownKind { kind }
}
/// Bodies up to this length are decoded without first counting their items, since such a body holds at most some ten
/// thousand items.
const COUNTED_FROM: usize = 128 * 1024;

/// Counts the items of a long batch before decoding: an item may take only five bytes in a frame, but hundreds of bytes
/// in memory.
fn check_items(frame: &Frame) -> Result<(), RequestError> {
    if frame.body.len() <= COUNTED_FROM {
        return Ok(());
    }
    let counted = decode(frame.kind, &frame.body);
    let CountedBatch { items } = counted.map_err(RequestError::malformed)?;
    check_len(items.len())
}

fn check_len(items: usize) -> Result<(), RequestError> {
    if items > BATCH_ITEMS_MAX {
        let (items, limit) = (items as u64, BATCH_ITEMS_MAX as u64);
        return Err(RequestError::BatchTooLong { items, limit });
    }
    Ok(())
}

/// Decodes the requests of a batch, unless the batch has too many items.
pub fn key_requests(frame: &Frame) -> Result<Vec<KeyRequest>, RequestError> {
    check_items(frame)?;
    let (kind, body) = (frame.kind, &frame.body);
    let key_requests: Result<Vec<KeyRequest>, _> = match kind {
        GetBatch::KIND => decode(kind, body).map(|GetBatch { items }| items.into_iter().map(KeyRequest::Get).collect()),
        PutBatch::KIND => decode(kind, body).map(|PutBatch { items }| items.into_iter().map(KeyRequest::Put).collect()),
        _ => decode(kind, body).map(|DeleteBatch { items }| items.into_iter().map(KeyRequest::Delete).collect()),
    };
    let key_requests = key_requests.map_err(RequestError::malformed)?;
    check_len(key_requests.len())?;
    Ok(key_requests)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel::message::frame::Flags;

    use super::*;

    /// The items are malformed: decoded first, they would cause another error.
    #[test]
    fn a_batch_of_far_too_many_items_is_counted_before_it_is_decoded() {
        let mut body = vec![0x91, 0xdd];
        body.extend_from_slice(&500_000_u32.to_be_bytes());
        body.resize(body.len() + 500_000, 0xc0);
        let frame =
            Frame { kind: GetBatch::KIND, flags: Flags::REQUEST, call: 1, remaining_ms: 0, body: Bytes::from(body) };
        let (items, limit) = (500_000, BATCH_ITEMS_MAX as u64);
        let refused = RequestError::BatchTooLong { items, limit };
        assert_eq!(key_requests(&frame).err(), Some(refused));
    }
}
