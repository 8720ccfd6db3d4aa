//! The session of a peer: the peer's requests go to the replicas and coordinators of this node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::admission::{ListenerKind, is_shut_out};
use cartwheel::coordination::{ClientRequest, KeyRequest, check_forwarded_write};

use cartwheel::consensus::messages::register::{AcceptorBatch, AcceptorItem, AcceptorReplies, AcceptorReply};
use cartwheel::message::client::RequestError;
use cartwheel::message::frame::Frame;
use cartwheel::message::{Message, Path, Sender, decode, encode};
use cartwheel::node::{IncarnationId, NodeId, OperationId};
use cartwheel::replica::messages::{
    Forward, ForwardItem, Forwarded, ForwardedItem, ReplicaGet, ReplicaGot, ReplicaPut, ReplicaStored,
};
use cartwheel::replica::{Action, Command, RecordReply};
use cartwheel::ring::{Ring, Target};
use cartwheel::store::Address;
use cartwheel::store::Durability;
use cartwheel::store::ReplicaError;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::sync::Semaphore;

use super::accept::ConnectionState;
use super::drain::end_session;
use super::relay_fetches::fetch_relayed;
use super::services::{CLIENT_REPLY_LEN_MAX, PEER_REPLY_LEN_MAX, Services};
use crate::bridge::{CALL_CREDITS, Upkeep, class_of};
use crate::frames::{FrameReader, Outbox, Reference, ReplyTo, decompress, reply_frame, write_out};
use crate::replica::Requester;
use crate::runtime::Stream;
use crate::shard::{CommandBatch, RequestBatch};
use cartwheel::version::Record;

/// Serves a peer after the handshake, until the connection ends.
pub async fn serve_peer(
    services: Arc<Services>,
    (peer, incarnation): (NodeId, IncarnationId),
    mut reader: FrameReader<ReadHalf<Box<dyn Stream>>>,
    write: WriteHalf<Box<dyn Stream>>,
    state: Arc<ConnectionState>,
) {
    let _open = services.drain.add(ListenerKind::Bridge, &state);
    if services.drain.is_closing(ListenerKind::Bridge) {
        state.replace();
    }
    let is_on_demand = services.peers.link(peer).is_some_and(|link| link.upkeep() == Upkeep::OnDemand);
    // The peer may have learned of a new bucket while disconnected from this node.
    if !is_on_demand {
        services.sync_buckets(peer);
    }
    let outbox = Arc::new(Outbox::between_nodes());
    if services.peer_connections.add(peer, incarnation, &outbox) {
        services.links.reconnect(peer);
    }
    let at_address = services.peers.link(peer).and_then(|link| link.incarnation());
    if at_address.is_some_and(|other| other != incarnation) {
        // The peer was admitted while nothing replied at its address, but another process replies there now.
        return;
    }
    let session = PeerSession {
        services,
        peer,
        incarnation,
        outbox: Arc::clone(&outbox),
        calls: CALL_CREDITS.map(|credits| Arc::new(Semaphore::new(credits as usize))),
    };
    let served = async {
        let mut frames = Vec::new();
        loop {
            session.take(&mut frames);
            if let Err(error) = reader.frames(&mut frames).await {
                return error;
            }
        }
    };
    let mut written = std::pin::pin!(write_out(&outbox, write));
    tokio::select! {
        biased;
        () = state.replaced() => {}
        error = served => {
            if !is_on_demand {
                tracing::info!(%peer, %error, "peer connection ended");
            }
            return outbox.close();
        }
        () = &mut written => return,
    }
    end_session(session.services.identity.node, &outbox, &mut reader, written).await;
    outbox.close();
}

#[derive(Clone)]
struct PeerSession {
    services: Arc<Services>,
    peer: NodeId,
    incarnation: IncarnationId,
    outbox: Arc<Outbox>,
    /// Credits for calls in flight. Batches are counted separately.
    calls: [Arc<Semaphore>; CALL_CREDITS.len()],
}

impl PeerSession {
    fn take(&self, frames: &mut Vec<Frame>) {
        let shards = &self.services.shards;
        let ring = shards.ring.read();
        if self.is_shut_out(&ring) {
            // The peer learns the reason when it reconnects.
            self.outbox.close();
            return frames.clear();
        }
        let mut commands = shards.commands();
        let mut requests = shards.requests();
        for frame in frames.drain(..) {
            match frame.kind {
                ReplicaPut::KIND => self.puts(&frame, &ring, &mut commands),
                ReplicaGet::KIND => self.gets(&frame, &ring, &mut commands),
                AcceptorBatch::KIND => self.acceptor_requests(&frame, &ring, &mut commands),
                Forward::KIND => self.forwards(&frame, &mut requests),
                _ => self.call(frame),
            }
        }
        commands.send();
        requests.send();
    }

    /// Whether this connection must close. With TLS, a node that has left keeps only the links of its last process,
    /// which may still be draining.
    fn is_shut_out(&self, ring: &Ring) -> bool {
        let gossip = self.services.members.current();
        let last = || Some(gossip.list().get(self.peer)?.published.as_ref()?.version.life.incarnation);
        is_shut_out(self.peer, ring.layout(), gossip.list())
            || self.services.auth.is_on && ring.has_left(self.peer, gossip.list()) && last() != Some(self.incarnation)
    }

    fn puts(&self, frame: &Frame, ring: &Ring, commands: &mut CommandBatch<'_>) {
        let Some(ReplicaPut { view, mut items, sent }) = self.decoded::<ReplicaPut>(frame) else {
            return;
        };
        let mut relayed = Vec::from_iter(items.extract_if(.., |item| self.is_reference(&mut item.record)));
        if !relayed.is_empty() {
            let session = self.clone();
            // The peer's credits bound these tasks.
            actix_rt::spawn(async move {
                fetch_relayed(&session.services, session.peer, relayed.iter_mut().map(|item| &mut item.record)).await;
                let (ring, mut commands) = (session.services.shards.ring.current(), session.services.shards.commands());
                session.store(ReplicaPut { view, items: relayed, sent }, &ring, &mut commands);
                commands.send();
            });
        }
        self.store(ReplicaPut { view, items, sent }, ring, commands);
    }

    /// Whether the peer has sent a record only to its relay. If this node is the relay, keeps the record for the fetches.
    fn is_reference(&self, record: &mut Bytes) -> bool {
        self.services.shards.relayed.take_in(self.peer, record);
        Reference::parse(record).is_some()
    }

    fn store(&self, ReplicaPut { view, mut items, sent }: ReplicaPut, ring: &Ring, commands: &mut CommandBatch<'_>) {
        if let Err(error) = items.iter_mut().try_for_each(|item| decompress(&mut item.record)) {
            return self.close_for(&error);
        }
        // A peer in another phase of a layout change may use other owners. Accept its records, and hand them off later.
        let is_late = view != ring.layout().view();
        let (age, mut failed) = (self.services.check_age(sent), Vec::new());
        for item in items {
            let target = self.target(ring, &item.address, is_late || item.stands_in_for.is_some());
            match age.clone().and(target) {
                Ok(_) if Reference::parse(&item.record).is_some() => {
                    failed.push((item.operation, ReplicaError::Unreachable))
                }
                Ok(target) if is_late && !ring.may_hold(self.services.identity.node, &target.placement.nodes, view) => {
                    failed.push((item.operation, ReplicaError::NotOwner));
                }
                Ok(target) => {
                    let synced = target.bucket.durability.is_synced() || item.synced;
                    let action = Action::of_put(item.record, item.reason);
                    // A non-owner stores a hint, so that handoff delivers the record to the current owners.
                    let other = target.owners().first().copied();
                    let stands_in_for = item.stands_in_for.or(other);
                    let command = Command {
                        stands_in_for: stands_in_for.filter(|_| !self.owns(&target)),
                        ..self.command(item.operation, &target, synced, action)
                    };
                    commands.push(target.shard(self.services.shards.shards()), command);
                }
                Err(error) => failed.push((item.operation, error)),
            }
        }
        if !failed.is_empty() {
            self.sync_if_unknown(failed.iter().map(|(_, error)| error));
            let (view, stored) = (ring.layout().view(), Vec::new());
            self.reply::<ReplicaPut>(&ReplicaStored { outranked: Vec::new(), view, stored, failed });
        }
    }

    fn gets(&self, frame: &Frame, ring: &Ring, commands: &mut CommandBatch<'_>) {
        let Some(ReplicaGet { view, items }) = self.decoded::<ReplicaGet>(frame) else {
            return;
        };
        let (is_late, mut failed) = (view != ring.layout().view(), Vec::new());
        for item in items {
            match self.target(ring, &item.address, is_late || item.fallback) {
                // A rebuilding node refuses the read, because the node may own the key in the peer's layout.
                Ok(target) if is_late && !self.owns(&target) && self.services.rebuild.is_rebuilding() => {
                    failed.push((item.operation, ReplicaError::Rebuilding));
                }
                Ok(target) => {
                    let synced = target.bucket.durability.is_synced();
                    let action = Action::Read(item.summary);
                    let command = self.command(item.operation, &target, synced, action);
                    commands.push(target.shard(self.services.shards.shards()), command);
                }
                Err(error) => failed.push((item.operation, error)),
            }
        }
        if !failed.is_empty() {
            self.sync_if_unknown(failed.iter().map(|(_, error)| error));
            let view = ring.layout().view();
            let items = failed.into_iter().map(|(operation, error)| (operation, RecordReply::Failed(error))).collect();
            self.reply::<ReplicaGet>(&ReplicaGot { view, items });
        }
    }

    fn acceptor_requests(&self, frame: &Frame, ring: &Ring, commands: &mut CommandBatch<'_>) {
        let Some(AcceptorBatch { view, sent, mut items }) = self.decoded::<AcceptorBatch>(frame) else {
            return;
        };
        let is_reference =
            |item: &mut AcceptorItem| item.request.record_mut().is_some_and(|record| self.is_reference(record));
        let mut relayed = Vec::from_iter(items.extract_if(.., is_reference));
        if !relayed.is_empty() {
            let session = self.clone();
            actix_rt::spawn(async move {
                let records = relayed.iter_mut().filter_map(|item| item.request.record_mut());
                fetch_relayed(&session.services, session.peer, records).await;
                let (ring, mut commands) = (session.services.shards.ring.current(), session.services.shards.commands());
                session.ask_acceptors(AcceptorBatch { view, sent, items: relayed }, &ring, &mut commands);
                commands.send();
            });
        }
        self.ask_acceptors(AcceptorBatch { view, sent, items }, ring, commands);
    }

    fn ask_acceptors(
        &self,
        AcceptorBatch { view, sent, mut items }: AcceptorBatch,
        ring: &Ring,
        commands: &mut CommandBatch<'_>,
    ) {
        if let Err(error) = items.iter_mut().filter_map(|item| item.request.record_mut()).try_for_each(decompress) {
            return self.close_for(&error);
        }
        let ahead = Vec::from_iter(items.extract_if(.., |item| has_later_history(item, ring)));
        if !ahead.is_empty() {
            let session = self.clone();
            actix_rt::spawn(async move {
                let shards = &session.services.shards;
                let is_known = |ring: &Ring| !ahead.iter().any(|item| has_later_history(item, ring));
                let Ok(ring) = shards.unknown.buckets.ring_with(is_known).await else {
                    // The sender keeps a poll and its credit until each acceptor has replied, or its link is down.
                    let failed =
                        |item: &AcceptorItem| (item.operation, AcceptorReply::Failed(ReplicaError::Unreachable));
                    let items = ahead.iter().map(failed).collect();
                    return session.reply::<AcceptorBatch>(&AcceptorReplies { items });
                };
                let mut commands = shards.commands();
                session.queue_at_acceptors(AcceptorBatch { view, sent, items: ahead }, &ring, &mut commands);
                commands.send();
            });
        }
        self.queue_at_acceptors(AcceptorBatch { view, sent, items }, ring, commands);
    }

    fn queue_at_acceptors(&self, batch: AcceptorBatch, ring: &Ring, commands: &mut CommandBatch<'_>) {
        let AcceptorBatch { view, sent, items } = batch;
        if view.epoch > ring.layout().view().epoch {
            self.services.sync_buckets(self.peer);
        }
        let age = self.services.check_age(sent);
        let mut failed = Vec::new();
        for AcceptorItem { operation, address, stage, request, knows_deletion } in items {
            // The replica checks whether it is an acceptor in this stage. It refuses a truncated bucket, and only its
            // promise tells whether the write is in doubt.
            let bucket = ring.bucket_of(address.bucket).or_else(|| ring.truncated(address.bucket));
            let target = bucket.map(|bucket| ring.target(bucket, &address.key)).ok_or(ReplicaError::UnknownBucket);
            match age.clone().and(target) {
                Ok(_) if request.as_accept().is_some_and(|(record, _)| Reference::parse(record).is_some()) => {
                    failed.push((operation, ReplicaError::Unreachable));
                }
                // The sender would acknowledge a write that no read finds (HISTORY.md, rule 19).
                Ok(target)
                    if target.bucket.is_deleted()
                        && knows_deletion.is_none()
                        && !cartwheel::failpoints::is_planted(
                            cartwheel::failpoints::PlantedBug::WriteADeletedBucket,
                        ) =>
                {
                    let is_in_doubt = request.as_accept().is_some();
                    let closed = ReplicaError::bucket_closed_in(ring.active_version());
                    let error = if is_in_doubt { closed } else { ReplicaError::UnknownBucket };
                    failed.push((operation, error));
                }
                Ok(target) => {
                    let command = self.command(operation, &target, true, Action::Acceptor(stage, request));
                    commands.push(target.shard(self.services.shards.shards()), command);
                }
                Err(error) => failed.push((operation, error)),
            }
        }
        if !failed.is_empty() {
            self.sync_if_unknown(failed.iter().map(|(_, error)| error));
            let items =
                failed.into_iter().map(|(operation, error)| (operation, AcceptorReply::Failed(error))).collect();
            self.reply::<AcceptorBatch>(&AcceptorReplies { items });
        }
    }

    /// Fetches the peer's buckets if the peer has named a bucket that this node does not know.
    fn sync_if_unknown<'a>(&self, mut errors: impl Iterator<Item = &'a ReplicaError>) {
        if errors.any(|error| *error == ReplicaError::UnknownBucket) {
            self.services.sync_buckets(self.peer);
        }
    }

    /// Locates a record that this node owns, or holds as a fallback.
    fn target(&self, ring: &Ring, address: &Address, fallback: bool) -> Result<Target, ReplicaError> {
        let bucket = ring.bucket_of(address.bucket).ok_or(ReplicaError::UnknownBucket)?;
        let target = ring.target(bucket, &address.key);
        if fallback || self.owns(&target) { Ok(target) } else { Err(ReplicaError::NotOwner) }
    }

    fn owns(&self, target: &Target) -> bool {
        target.owners().contains(&self.services.identity.node)
    }

    fn command(&self, operation: OperationId, target: &Target, synced: bool, action: Action) -> Command<Requester> {
        Command {
            requester: Requester::Peer(Arc::clone(&self.outbox)),
            operation,
            key: target.stored.clone(),
            rule: target.bucket.conflict,
            durability: if synced { Durability::Synced } else { Durability::Buffered },
            stands_in_for: None,
            action,
        }
    }

    fn forwards(&self, frame: &Frame, requests: &mut RequestBatch<'_>) {
        let Some(Forward { sent, mut items }) = self.decoded::<Forward>(frame) else {
            return;
        };
        if let Err(error) = items.iter_mut().try_for_each(|item| decompress(&mut item.body)) {
            return self.close_for(&error);
        }
        let (age_ms, mut refused) = (self.services.cluster_clock.age_ms(sent), Vec::new());
        for item in items {
            match self.forwarded(&item, age_ms) {
                Ok(request) => requests.push(request),
                Err(error) => refused.push(ForwardedItem { operation: item.operation, outcome: Err(error) }),
            }
        }
        if !refused.is_empty() {
            self.reply::<Forward>(&Forwarded { items: refused });
        }
    }

    fn forwarded(&self, item: &ForwardItem, age_ms: u64) -> Result<ClientRequest<ReplyTo>, RequestError> {
        let key_request = KeyRequest::decode(item.kind, &item.body)?;
        if key_request.is_write() {
            check_forwarded_write(age_ms, Duration::from_millis(item.remaining_ms.into()))?;
        }
        let shards = &self.services.shards;
        if shards.ring.current().bucket(key_request.bucket()).is_err() {
            self.services.sync_buckets(self.peer);
        }
        self.outbox.request_received(0);
        let outbox = Arc::clone(&self.outbox);
        Ok(ClientRequest {
            client: ReplyTo::peer(shards.node, outbox, item.kind, item.operation),
            deadline: shards.deadline(item.remaining_ms),
            repeated: item.repeated,
            forwarded_by: Some(self.peer),
            is_relayed: item.relayed == Some(true),
            key_request,
        })
    }

    /// Handles a frame that is not a batch, as a call with one reply. Calls over the peer's credits are refused.
    fn call(&self, frame: Frame) {
        let (services, outbox) = (Arc::clone(&self.services), Arc::clone(&self.outbox));
        let of_extensions = frame.kind.is_of_extensions();
        let known = match frame.kind.entry() {
            Some(entry) => entry.sender != Sender::Client && entry.path == Path::Cold,
            None => services.extensions.are_for_nodes(frame.kind),
        };
        if !known {
            let unknown = Err(RequestError::UnknownKind { kind: frame.kind.0 });
            let _ = outbox.push(&reply_frame(frame.kind, frame.call, unknown));
            return;
        }
        let len_max = if of_extensions { CLIENT_REPLY_LEN_MAX } else { PEER_REPLY_LEN_MAX };
        let Ok(credit) = Arc::clone(&self.calls[class_of(frame.kind)]).try_acquire_owned() else {
            let overloaded = Err(RequestError::overloaded());
            let _ = outbox.push(&reply_frame(frame.kind, frame.call, overloaded));
            return;
        };
        actix_rt::spawn(async move {
            let handled = services.handle(frame.kind, frame.body, services.envelope(frame.remaining_ms), len_max);
            let outcome = handled.await;
            // Release the credit before replying, because the peer may send its next call at once.
            drop(credit);
            // A closed connection needs no reply.
            let _ = outbox.push(&reply_frame(frame.kind, frame.call, outcome));
        });
    }

    fn decoded<M: Message>(&self, frame: &Frame) -> Option<M> {
        match decode(frame.kind, &frame.body) {
            Ok(message) => Some(message),
            Err(error) => {
                self.close_for(&error);
                None
            }
        }
    }

    /// Closes the connection after a malformed message. Otherwise the peer would wait for replies that can't come.
    fn close_for(&self, error: &dyn std::error::Error) {
        tracing::error!(peer = %self.peer, %error, "malformed message: connection closed");
        self.outbox.close();
    }

    fn reply<M: Message>(&self, reply: &M::Reply) {
        // A closed connection needs no reply.
        let _ = self.outbox.push(&reply_frame(M::KIND, 0, Ok(encode(reply))));
    }
}

/// Whether an Accept has a change or an intent of a history that this node has not heard of, and so might not log.
fn has_later_history(item: &AcceptorItem, ring: &Ring) -> bool {
    let Some((record, _)) = item.request.as_accept().filter(|(record, _)| Record::is_unresolved(record)) else {
        return false;
    };
    let is_unlogged = |bucket: &&Arc<cartwheel::bucket::Bucket>| !bucket.has_change_log();
    let bucket = ring.bucket_of(item.address.bucket).filter(is_unlogged);
    bucket.is_some_and(|bucket| cartwheel::consensus::register::history_of(record) > bucket.history_number)
}
