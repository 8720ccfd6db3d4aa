//! A link: the sending side of one connection to one peer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::config::Config;
use cartwheel::consensus::messages::transaction::AttemptProbe;
use cartwheel::feed::messages::ChangesRead;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::gossip::membership::PeerAddresses;
use cartwheel::gossip::messages::clock::ClockQuery;
use cartwheel::gossip::messages::probe::Probe;
use cartwheel::limits::{
    BACKGROUND_CREDITS, EXTENSION_CREDITS, FEED_CREDITS, MESSAGE_LEN_MAX, QUERY_CREDITS, RELAY_CREDITS,
};
use cartwheel::message::frame::HEADER_LEN;
use cartwheel::message::hello::VersionRange;
use cartwheel::message::{Kind, Message, encode, encode_as};
use cartwheel::node::{ClusterId, IncarnationId, NodeId, StoreId};
use cartwheel::replica::messages::RelayedRecords;
use cartwheel::replica::query_messages::ReplicaQuery;
use tokio::sync::{Notify, oneshot};

use super::call_error::CallError;
use crate::frames::{Closed, Outbox, request_frame};

/// The identity that a node shows to its peers.
#[derive(Clone, Debug)]
pub struct PeerIdentity {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub store: StoreId,
    pub incarnation: IncarnationId,
    /// The address of the node's bridge listener.
    pub address: String,
    /// The settings that all nodes must share.
    pub settings: FixedSettings,
    pub versions: VersionRange,
}

impl PeerIdentity {
    pub fn new(config: &Config, store: StoreId, incarnation: IncarnationId, versions: VersionRange) -> Self {
        Self {
            cluster: config.cluster.id,
            node: config.node.id,
            store,
            incarnation,
            address: config.bridge_address().to_owned(),
            settings: config.fixed_settings(),
            versions,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct LinkOptions {
    /// The timeout of connect and handshake together.
    pub connect_timeout: Duration,
    /// The longest silence of a peer while requests are outstanding.
    pub idle_timeout: Duration,
    /// The initial reconnect backoff.
    pub reconnect_min: Duration,
    pub reconnect_max: Duration,
}

type Answer = oneshot::Receiver<Result<Bytes, CallError>>;

/// Whether a link stays open while it is idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upkeep {
    /// The link opens for a request, and closes when it is idle. A closed link counts as up until an opening fails.
    OnDemand,
    /// The link stays open.
    Kept,
    /// The link stays open, and carries this node's gossip and clock queries.
    Watched,
}

/// The sending side of one connection to one peer. A `LinkActor` connects the link.
pub struct Link {
    pub(super) peer: NodeId,
    addresses: Mutex<PeerAddresses>,
    pub(super) lane: u16,
    pub(super) identity: PeerIdentity,
    pub(super) options: LinkOptions,
    /// `None` while the link is down.
    connected: Mutex<Option<Connected>>,
    upkeep: Mutex<Upkeep>,
    pub(super) outstanding: AtomicU32,
    next_call: AtomicU64,
    has_ended: AtomicBool,
    pub(super) is_shut_out: AtomicBool,
    /// Wakes the actor from its reconnect backoff.
    pub(super) changed: Notify,
}

/// The state of one connection. Dropping it fails the calls in flight.
pub(super) struct Connected {
    pub outbox: Arc<Outbox>,
    pub calls: PendingCalls,
    /// `None` while a link on demand is closed or opening. Its requests wait in the outbox meanwhile.
    pub process: Option<PeerProcess>,
}

/// The process that has accepted a connection.
#[derive(Clone, Copy)]
pub(super) struct PeerProcess {
    pub incarnation: IncarnationId,
    /// The newest protocol version that both nodes speak.
    pub version: u16,
}

impl Connected {
    pub(super) fn closed() -> Self {
        Self { outbox: Arc::new(Outbox::between_nodes()), calls: PendingCalls::default(), process: None }
    }
}

impl Link {
    pub fn new(
        (peer, upkeep): (NodeId, Upkeep),
        addresses: &[&str],
        lane: u16,
        identity: PeerIdentity,
        options: LinkOptions,
    ) -> Arc<Self> {
        Arc::new(Self {
            peer,
            addresses: Mutex::new(PeerAddresses::new(addresses)),
            lane,
            identity,
            options,
            connected: Mutex::new((upkeep == Upkeep::OnDemand).then(Connected::closed)),
            upkeep: Mutex::new(upkeep),
            outstanding: AtomicU32::new(0),
            next_call: AtomicU64::new(1),
            has_ended: AtomicBool::new(false),
            is_shut_out: AtomicBool::new(false),
            changed: Notify::new(),
        })
    }

    pub fn peer(&self) -> NodeId {
        self.peer
    }

    /// The address that the link is connected to, or else the next address to try.
    pub fn address(&self) -> String {
        self.addresses().current().to_owned()
    }

    pub(super) fn addresses(&self) -> MutexGuard<'_, PeerAddresses> {
        self.addresses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the peer's known addresses, and reconnects if necessary.
    pub(super) fn go_to(&self, addresses: &[&str]) {
        let is_open = self.is_open();
        let has_moved = self.addresses().replace(addresses, is_open);
        // A closed link on demand has nothing to end.
        if has_moved && (is_open || !self.is_up()) {
            self.disconnect();
        }
    }

    /// Lets a link that is down also try this address, until the peer's known addresses are updated.
    pub fn also_try(&self, address: &str) {
        if !self.is_up() && self.addresses().add(address) {
            self.disconnect();
        }
    }

    pub fn upkeep(&self) -> Upkeep {
        *self.upkeep.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_upkeep(&self, upkeep: Upkeep) {
        let former = std::mem::replace(&mut *self.upkeep.lock().unwrap_or_else(PoisonError::into_inner), upkeep);
        if former == Upkeep::OnDemand && upkeep != Upkeep::OnDemand && !self.is_open() {
            self.changed.notify_one();
        }
    }

    /// Closes a link on demand unless a request is in flight, and returns whether it has done so. The link stays up.
    pub(super) fn close_if_idle(&self) -> bool {
        let mut connected = self.connected();
        let is_idle = self.upkeep() == Upkeep::OnDemand && self.outstanding.load(Ordering::Relaxed) == 0;
        if is_idle {
            *connected = Some(Connected::closed());
        }
        is_idle
    }

    /// Closes the link permanently.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
        self.disconnect();
    }

    /// Records the address of a new connection. Returns whether the link should still use that address.
    pub(super) fn reached(&self, address: &str) -> bool {
        !self.has_ended() && self.addresses().reached(address)
    }

    /// Whether the link is closed permanently.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Whether the peer refuses this node as one that has left the cluster.
    pub fn is_shut_out(&self) -> bool {
        self.is_shut_out.load(Ordering::Relaxed)
    }

    fn disconnect(&self) {
        if let Some(outbox) = self.outbox() {
            outbox.close();
        }
        self.changed.notify_one();
    }

    /// Whether the link takes requests: it is open, or will open on demand.
    pub fn is_up(&self) -> bool {
        self.connected().is_some()
    }

    pub fn is_open(&self) -> bool {
        self.process().is_some()
    }

    /// Whether requests wait for a link on demand to open.
    pub fn is_opening(&self) -> bool {
        self.connected().as_ref().is_some_and(|own| own.process.is_none() && own.outbox.unwritten() > 0)
    }

    fn process(&self) -> Option<PeerProcess> {
        self.connected().as_ref()?.process
    }

    /// Sends a batch of `items` items; the replies go to the coordinator.
    pub fn send<M: Message>(&self, message: &M, items: usize) -> Result<(), Closed> {
        let connected = self.connected();
        let outbox = Arc::clone(&connected.as_ref().ok_or(Closed)?.outbox);
        // Count the items under the lock, or the link could close as idle before they are in the outbox.
        self.outstanding.fetch_add(u32::try_from(items).unwrap_or(u32::MAX), Ordering::Relaxed);
        drop(connected);
        outbox.push(&request_frame(M::KIND, 0, 0, encode(message)))
    }

    /// The incarnation of the process at the peer's address, if the link is open.
    pub fn incarnation(&self) -> Option<IncarnationId> {
        Some(self.process()?.incarnation)
    }

    /// The newest protocol version that both nodes speak, if the link is open.
    pub fn version(&self) -> Option<u16> {
        Some(self.process()?.version)
    }

    /// Whether the peer still replies. The timeout is half the handshake timeout, because a handshake waits for the
    /// result.
    pub async fn is_responsive(&self) -> bool {
        let wait = self.options.connect_timeout / 2;
        let reply = self.call(ClockQuery::KIND, encode_as(ClockQuery::KIND, &ClockQuery {}), wait).await;
        matches!(reply, Ok(_) | Err(CallError::Refused(_)))
    }

    /// Sends a request that every live peer replies to at once. The probe needs no credit, because even a refusal
    /// proves that the peer is alive.
    pub(super) fn probe(&self) {
        let Some(outbox) = self.outbox() else {
            return;
        };
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        // A connection that has ended needs no probe.
        let _ = outbox.push(&request_frame(ClockQuery::KIND, call, 0, encode_as(ClockQuery::KIND, &ClockQuery {})));
    }

    /// Closes the connection to an incarnation that does not reply.
    pub fn break_off(&self, incarnation: IncarnationId) {
        if let Some(own) = self.connected().as_ref()
            && own.process.is_some_and(|process| process.incarnation == incarnation)
        {
            own.outbox.close();
        }
    }

    pub(super) fn outbox(&self) -> Option<Arc<Outbox>> {
        let connected = self.connected();
        connected.as_ref().map(|own| Arc::clone(&own.outbox))
    }

    /// Sends a call and waits for the reply, if a credit for this class of calls is free.
    pub async fn call(&self, kind: Kind, body: Bytes, wait: Duration) -> Result<Bytes, CallError> {
        let peer = self.peer;
        let reply = self.ask(kind, body, wait)?;
        match tokio::time::timeout(wait, reply).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(_)) => Err(CallError::Unreachable { peer }),
            Err(_) => Err(CallError::TimedOut { peer, wait }),
        }
    }

    fn ask(&self, kind: Kind, body: Bytes, wait: Duration) -> Result<Answer, CallError> {
        let (peer, len, limit) = (self.peer, body.len(), MESSAGE_LEN_MAX - HEADER_LEN);
        if len > limit {
            // The peer would close the connection on an oversized call, failing all other requests in flight.
            return Err(CallError::CallTooLarge { peer, len, limit });
        }
        let call = self.next_call.fetch_add(1, Ordering::Relaxed);
        let (sender, reply) = oneshot::channel();
        let mut connected = self.connected();
        let Some(Connected { outbox, calls, .. }) = &mut *connected else {
            return Err(CallError::Unreachable { peer });
        };
        let opened = calls.open(call, kind, sender);
        opened.map_err(|CreditsSpent { limit }| CallError::CreditsSpent { peer, limit })?;
        let remaining = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        // Count the call before sending it, because the reply may arrive at once.
        self.outstanding.fetch_add(1, Ordering::Relaxed);
        let sent = outbox.push(&request_frame(kind, call, remaining, body));
        sent.map_err(|Closed| CallError::Unreachable { peer })?;
        Ok(reply)
    }

    pub(super) fn connected(&self) -> MutexGuard<'_, Option<Connected>> {
        self.connected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn answered(&self, items: usize) {
        let items = u32::try_from(items).unwrap_or(u32::MAX);
        let subtract = |outstanding: u32| Some(outstanding.saturating_sub(items));
        let relaxed = Ordering::Relaxed;
        let _ = self.outstanding.try_update(relaxed, relaxed, subtract);
    }
}

// The calls in flight on one connection, and their credits. Extensions, change feeds, probes, relays and queries
// have their own credits, so that no class of calls blocks another.
//
// A credit is released when the reply arrives or the connection ends. A caller that stops waiting does not release its
// credit, because the peer is still working on the call.

/// The credits of each class of calls.
pub(crate) const CALL_CREDITS: [u32; 6] =
    [BACKGROUND_CREDITS, EXTENSION_CREDITS, FEED_CREDITS, PROBE_CREDITS, RELAY_CREDITS, QUERY_CREDITS];

/// A monitor has one probe in flight, and may have abandoned some in a restart.
const PROBE_CREDITS: u32 = 4;

pub(crate) fn class_of(kind: Kind) -> usize {
    match kind {
        ChangesRead::KIND => 2,
        Probe::KIND => 3,
        RelayedRecords::KIND => 4,
        ReplicaQuery::KIND | AttemptProbe::KIND => 5,
        _ => kind.is_of_extensions().into(),
    }
}

/// The caller that waits for a reply.
pub(super) type Waiting = oneshot::Sender<Result<Bytes, CallError>>;

/// The calls in flight, by id. Dropping this struct fails the calls.
#[derive(Default)]
pub(super) struct PendingCalls {
    waiting: BTreeMap<u64, (Kind, Waiting)>,
    in_flight: [u32; CALL_CREDITS.len()],
}

/// All credits of the call's class are in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CreditsSpent {
    pub limit: u32,
}

impl PendingCalls {
    /// Takes a credit for a call.
    pub(super) fn open(&mut self, call: u64, kind: Kind, waiting: Waiting) -> Result<(), CreditsSpent> {
        let limit = CALL_CREDITS[class_of(kind)];
        if self.in_flight[class_of(kind)] >= limit {
            return Err(CreditsSpent { limit });
        }
        self.in_flight[class_of(kind)] += 1;
        self.waiting.insert(call, (kind, waiting));
        Ok(())
    }

    /// Releases the credit of a completed call, and returns its caller.
    pub(super) fn close(&mut self, call: u64) -> Option<Waiting> {
        let (kind, waiting) = self.waiting.remove(&call)?;
        self.in_flight[class_of(kind)] -= 1;
        Some(waiting)
    }
}

#[cfg(test)]
mod tests;
