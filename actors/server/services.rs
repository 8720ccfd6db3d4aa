//! Services shared by the sessions of a node.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use bytes::Bytes;
use cartwheel::admission::extension::Kinds;
use cartwheel::cluster::auth::{audited, bucket_of};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::{ANSWER_FRAME_LEN_MAX, MESSAGE_LEN_MAX, RANGE_BYTES_MAX, WATCH_BYTES_MAX};
use cartwheel::message::client::{AskExtension, GetSnapshot, HistoryRead, Transact};
use cartwheel::message::client::{
    Get, List, ListItems, MetadataExport, Put, Query, RequestError, Role, Scan, UserList, Watch,
};
use cartwheel::message::frame::HEADER_LEN;
use cartwheel::message::hello::{PROTOCOL_VERSIONS, VersionRange};
use cartwheel::message::{Kind, Message, decode_exact, encode_as};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Authority;
use cartwheel::store::ReplicaError;
use cartwheel::time::WallTime;
use cartwheel::version::ContextSecret;

use super::drain::Drain;
use crate::auth::{Authenticator, Caller};
use crate::bridge::Envelope;
use crate::bridge::{Links, PeerConnections, PeerIdentity, Peers, Router};
use crate::cluster::{LayoutSyncActor, SyncBuckets};
use crate::gossip::{ClusterClock, Members};
use crate::ring::StoreRefusal;
use crate::runtime::tls::{Accepted, Tls};
use crate::runtime::{StoreRebuild, Stream, micros, post};
use crate::shard::ShardDispatcher;

pub struct Services {
    /// The ids of cluster, node and store, for handshakes.
    pub identity: PeerIdentity,
    pub cluster_clock: ClusterClock,
    pub tls: Option<Arc<Tls>>,
    pub auth: Arc<Authenticator>,
    pub secret: ContextSecret,
    pub drain: Arc<Drain>,
    /// Whether the store is rebuilding, and may lack acknowledged writes.
    pub rebuild: Arc<StoreRebuild>,
    pub store_refusal: StoreRefusal,
    /// The longest time that a record may be in flight between two nodes.
    pub record_life: Duration,
    pub shards: Arc<ShardDispatcher>,
    /// The handlers of requests that don't go to a shard.
    pub router: Arc<Router>,
    /// The kinds that extensions handle.
    pub extensions: Arc<Kinds>,
    /// Fetches buckets from peers.
    pub layout_sync: Addr<LayoutSyncActor>,
    pub members: Members,
    pub peers: Peers,
    pub links: Links,
    pub peer_connections: Arc<PeerConnections>,
    pub connections_max: u32,
    pub redis: Arc<crate::runtime::SharedStats<cartwheel::cluster::health::RedisNotices>>,
    pub tables: Arc<crate::runtime::SharedStats<crate::runtime::TableStats>>,
    pub scheduler: crate::background::SchedulerHandle,
    pub transactions: Arc<crate::coordination::transaction::Transactions>,
    pub queries: Arc<crate::coordination::Queries>,
}

impl Services {
    /// Answers the TLS handshake of a connection, if the node has TLS. `None` if the handshake fails.
    pub async fn secure(&self, stream: Box<dyn Stream>, address: IpAddr) -> Option<Accepted> {
        let Some(tls) = &self.tls else {
            return Some(Accepted::plaintext(stream));
        };
        let accepted = tls.accept(stream).await;
        accepted.inspect_err(|error| self.auth.audit_handshake(address, error)).ok()
    }

    /// Handles a client's request for the node itself, if the client may send it. Commands go to the audit log.
    pub async fn handle_client(
        &self,
        caller: &Caller,
        kind: Kind,
        body: Bytes,
        remaining_ms: u32,
        is_repeated: bool,
    ) -> Result<Bytes, RequestError> {
        if kind != AskExtension::KIND {
            return self.authorize_and_handle(caller, kind, body, remaining_ms, is_repeated).await;
        }
        // The request goes on as the extension's own message, so the role and the quota of that message apply.
        self.auth.authorize(caller, kind, None)?;
        self.require_version(kind)?;
        let AskExtension { extension, request, json } = decode_exact(kind, &body).map_err(RequestError::malformed)?;
        let declared = self.extensions.named(&extension, &request)?;
        // A caller without the role gets nothing parsed, and learns no field.
        self.authorize(caller, declared.kind, None)?;
        let body = (declared.request_of_json)(&json)?;
        let reply = self.authorize_and_handle(caller, declared.kind, body, remaining_ms, is_repeated).await?;
        unless_too_large(encode_as(kind, &(declared.json_of_reply)(&reply)?), CLIENT_REPLY_LEN_MAX)
    }

    fn authorize(&self, caller: &Caller, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        match self.extensions.needs(kind) {
            Some((role, bucket)) => self.auth.authorize(caller, kind_for(role), Some(bucket)),
            None => self.auth.authorize(caller, kind, bucket),
        }
    }

    fn require_version(&self, kind: Kind) -> Result<(), RequestError> {
        if let Some(entry) = kind.entry() {
            self.shards.ring.read().require_version(entry.since, entry.name)?;
        }
        Ok(())
    }

    async fn authorize_and_handle(
        &self,
        caller: &Caller,
        kind: Kind,
        body: Bytes,
        remaining_ms: u32,
        is_repeated: bool,
    ) -> Result<Bytes, RequestError> {
        check_backup_version(kind, caller.version, self.shards.ring.read().active_version())?;
        let bucket = bucket_of(kind, &body)?;
        let authorized = self.authorize(caller, kind, bucket.as_deref());
        let command = audited(kind, &body);
        let outcome = match authorized.and_then(|()| self.limit_listings(kind, bucket.as_deref())) {
            Ok(()) => {
                // Log before the command runs: the node may not live to log the outcome.
                command.iter().for_each(|command| caller.audit(command, "received"));
                let authority = Some(Authority { principal: caller.principal.clone(), kind, bucket: bucket.clone() });
                let envelope = Envelope {
                    is_repeated,
                    authority,
                    account: Some(Arc::clone(caller.account())),
                    trace: caller.trace.clone(),
                    ..self.envelope(remaining_ms)
                };
                let _page = match kind {
                    List::KIND | ListItems::KIND | Scan::KIND | Query::KIND => {
                        Some(caller.account().reserve_read(RANGE_BYTES_MAX, envelope.wait / 2, || Ok(())).await?)
                    }
                    HistoryRead::KIND => {
                        Some(caller.account().reserve_read(WATCH_BYTES_MAX, envelope.wait / 2, || Ok(())).await?)
                    }
                    _ => None,
                };
                let began = self.shards.clock.now();
                let handled = self.handle(kind, body, envelope, CLIENT_REPLY_LEN_MAX).await;
                self.count_time(caller, kind, bucket.as_deref(), self.shards.clock.now().since(began));
                handled
            }
            Err(error) => Err(error),
        };
        if kind == Watch::KIND && outcome.is_ok() {
            // The role may have been revoked during the long poll.
            self.auth.authorize(caller, kind, bucket.as_deref())?;
        }
        command.iter().for_each(|command| caller.audit_outcome(command, outcome.as_ref().err()));
        outcome
    }

    pub(super) fn count_time(&self, caller: &Caller, kind: Kind, bucket: Option<&str>, duration: Duration) {
        let page = match kind {
            Query::KIND => "query",
            Scan::KIND => "scan",
            List::KIND | ListItems::KIND => "list",
            Transact::KIND | GetSnapshot::KIND => {
                return caller.trace.count(|costs| costs.transactions_us += micros(duration));
            }
            _ => return,
        };
        self.shards.meter.log.pages.lock().entry(page).or_default().count(duration);
        caller.trace.count(|costs| costs.ranges_us += micros(duration));
        if let Some(name) = bucket {
            caller.trace.name(name, None);
        }
    }

    /// Ends the trace of a request, which goes to the slow log if it has used data and was slow.
    pub(super) fn end_trace(&self, caller: &Caller, port: &str, operation: impl FnOnce() -> String) {
        if let Some(traced) = caller.trace.end() {
            self.shards.meter.log.add(port, operation, caller.account(), traced);
        }
    }

    /// A page of a listing or a query counts as one request for the rate limit of its bucket.
    pub(super) fn limit_listings(&self, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        let ShardDispatcher { ring, meter, clock, .. } = &*self.shards;
        if matches!(kind, List::KIND | ListItems::KIND | Scan::KIND | Query::KIND)
            && let Some(name) = bucket
            && let Ok(bucket) = ring.read().bucket(name)
        {
            meter.take_token(bucket, clock.now())?;
        }
        Ok(())
    }

    pub fn envelope(&self, remaining_ms: u32) -> Envelope {
        Envelope::within(self.shards.time_limit(remaining_ms))
    }

    /// Handles a request for the node itself within the time that its sender waits. The reply has no more than
    /// `len_max` bytes.
    pub async fn handle(
        &self,
        kind: Kind,
        body: Bytes,
        envelope: Envelope,
        len_max: usize,
    ) -> Result<Bytes, RequestError> {
        self.require_version(kind)?;
        let wait = envelope.wait;
        let handled = tokio::time::timeout(wait, self.router.encoded(kind, body, envelope)).await;
        let outcome = handled.unwrap_or_else(|_| Err(RequestError::no_reply_within(wait)));
        outcome.and_then(|body| unless_too_large(body, len_max))
    }

    /// Refuses records that were sent too long ago.
    pub fn check_age(&self, sent: WallTime) -> Result<(), ReplicaError> {
        let age_ms = self.cluster_clock.age_ms(sent);
        let life_ms = self.record_life.as_millis() as u64;
        if age_ms > life_ms && !failpoints::is_planted(PlantedBug::IgnoreMaxWriteAge) {
            Err(ReplicaError::Late { age_ms, life_ms })
        } else {
            Ok(())
        }
    }

    /// Fetches the buckets of a peer that seems to know a bucket that this node does not.
    pub fn sync_buckets(&self, peer: NodeId) {
        post(&self.layout_sync, SyncBuckets(peer));
    }
}

/// The longest body of a reply to a client.
pub const CLIENT_REPLY_LEN_MAX: usize = ANSWER_FRAME_LEN_MAX as usize - HEADER_LEN;

/// The longest body of a reply to a peer.
pub const PEER_REPLY_LEN_MAX: usize = MESSAGE_LEN_MAX - HEADER_LEN;

/// Refuses a reply over the size limit. Only an extension can produce such a reply.
fn unless_too_large(body: Bytes, limit: usize) -> Result<Bytes, RequestError> {
    if body.len() > limit {
        return Err(RequestError::AnswerTooLarge { len: body.len() as u64, limit: limit as u64 });
    }
    Ok(body)
}

/// A message that needs exactly this role.
fn kind_for(role: Role) -> Kind {
    match role {
        Role::Read => Get::KIND,
        Role::Write => Put::KIND,
        Role::Backup => MetadataExport::KIND,
        Role::Admin => UserList::KIND,
    }
}
/// Refuses the metadata to a program that lacks the active cluster version: its backup would lack settings of buckets, or
/// have records in a form that its format does not allow.
fn check_backup_version(kind: Kind, version: u16, active: u16) -> Result<(), RequestError> {
    if kind == MetadataExport::KIND && version < active {
        let offered = VersionRange { max: version, ..PROTOCOL_VERSIONS };
        return Err(RequestError::UnsupportedVersion {
            offered,
            supported: VersionRange { min: active, ..PROTOCOL_VERSIONS },
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_over_the_frame_limit_is_refused_with_its_length() {
        let longest = CLIENT_REPLY_LEN_MAX;
        assert!(unless_too_large(Bytes::from(vec![0; longest]), longest).is_ok());
        let (len, limit) = (longest as u64 + 1, longest as u64);
        let refused = unless_too_large(Bytes::from(vec![0; longest + 1]), longest);
        assert_eq!(refused, Err(RequestError::AnswerTooLarge { len, limit }));
    }
}
