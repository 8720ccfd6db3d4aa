//! One copy of a record for each remote zone (PEER_MESSAGES.md, "Relayed records").
//!
//! ```text
//!   coordinator ══ record ═════► relay ◄─ fetch ─┐
//!               ── reference ──► other owner ────┘   if that fails: a fetch from the coordinator's node
//! ```
//!
//! Every owner gets its own request, and replies on its own link, so quorums, credits and hints know nothing of relays.
//!
//! ```text
//!   record     0xc2 | number u64 | the record, perhaps compressed
//!   reference  0xc3 | number u64 | relay u64 | length u32
//! ```
//!
//! If the relay returned the other owners' acknowledgements, a slow relay would silence its whole zone.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use cartwheel::node::{IncarnationId, NodeId};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::runtime::Locked;

/// Neither a record nor a compressed record begins with these bytes.
const RECORD_MARKER: u8 = 0xc2;
const REFERENCE_MARKER: u8 = 0xc3;

/// A shorter record saves less than its fetch costs. A longer one takes over half of [`RELAY_WAIT`] at 50 Mbit/s.
pub const RELAYED_LENS: RangeInclusive<usize> = 512..=320 * 1024;

/// The most bytes of records that a node keeps for fetches as a sender, and again as a relay.
const KEPT_BYTES_MAX: usize = 32 * 1024 * 1024;
const KEPT_FOR: Duration = Duration::from_secs(2);

/// How long a relay waits for a record whose reference has overtaken it.
pub const RELAY_WAIT: Duration = Duration::from_millis(100);

/// Stands for a record that the receiver must fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference {
    pub number: u64,
    pub relay: NodeId,
    pub len: usize,
}

impl Reference {
    /// Parses a reference; `None` if `bytes` are a record.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.strip_prefix(&[REFERENCE_MARKER])?;
        let (number, relay) = (rest.try_get_u64().ok()?, NodeId(rest.try_get_u64().ok()?));
        Some(Self { number, relay, len: rest.try_get_u32().ok()? as usize })
    }

    fn to_bytes(self) -> Bytes {
        let mut bytes = vec![REFERENCE_MARKER];
        bytes.put_u64(self.number);
        bytes.put_u64(self.relay.0);
        bytes.put_u32(self.len as u32);
        bytes.into()
    }
}

/// The recent records that this node has sent to relays, or has received as a relay.
pub struct RelayStore {
    node: NodeId,
    next_number: AtomicU64,
    sent: Locked<Kept>,
    received: Locked<Kept>,
    arrived: Notify,
}

#[derive(Default)]
struct Kept {
    /// By sender and number.
    records: BTreeMap<(NodeId, u64), Bytes>,
    /// The oldest first.
    order: VecDeque<((NodeId, u64), Instant)>,
    bytes: usize,
}

impl Kept {
    fn insert(&mut self, id: (NodeId, u64), record: Bytes) {
        self.bytes += record.len();
        self.bytes -= self.records.insert(id, record).map_or(0, |former| former.len());
        self.order.push_back((id, Instant::now()));
    }

    /// Drops the records that are too old, and then the oldest beyond `bytes_max`.
    fn trim(&mut self, bytes_max: usize) {
        while let Some(&(oldest, at)) = self.order.front()
            && (self.bytes > bytes_max || at.elapsed() > KEPT_FOR)
        {
            self.order.pop_front();
            self.bytes -= self.records.remove(&oldest).map_or(0, |record| record.len());
        }
    }
}

impl RelayStore {
    /// The numbers begin at the random incarnation id, so that a relay has no record of an earlier run under a new number.
    pub fn new(node: NodeId, incarnation: IncarnationId) -> Self {
        Self {
            node,
            next_number: AtomicU64::new(incarnation.0),
            sent: Locked::default(),
            received: Locked::default(),
            arrived: Notify::new(),
        }
    }

    /// Keeps a record of this node. Returns what to send to the relay, and what to the other owners of its zone; `None`
    /// if there is no room, since an earlier record may still be fetched.
    pub fn offer(&self, record: &Bytes, relay: NodeId) -> Option<(Bytes, Bytes)> {
        let mut sent = self.sent.lock();
        sent.trim(usize::MAX);
        if sent.bytes + record.len() > KEPT_BYTES_MAX {
            return None;
        }
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let mut marked = Vec::with_capacity(9 + record.len());
        marked.put_u8(RECORD_MARKER);
        marked.put_u64(number);
        marked.put_slice(record);
        let marked = Bytes::from(marked);
        sent.insert((self.node, number), marked.slice(9..));
        Some((marked, Reference { number, relay, len: record.len() }.to_bytes()))
    }

    /// If `bytes` are a record for a relay, keeps the record, and leaves only the record in `bytes`.
    #[inline]
    pub fn take_in(&self, sender: NodeId, bytes: &mut Bytes) {
        if bytes.first() == Some(&RECORD_MARKER) && bytes.len() > 9 {
            bytes.advance(1);
            let number = bytes.get_u64();
            // A slice would keep the whole buffer of the connection alive.
            let (record, mut received) = (Bytes::copy_from_slice(bytes), self.received.lock());
            received.insert((sender, number), record);
            received.trim(KEPT_BYTES_MAX);
            self.arrived.notify_waiters();
        }
    }

    /// The records of a sender with these numbers, each empty if it does not arrive within [`RELAY_WAIT`].
    pub async fn records(self: Arc<Self>, sender: NodeId, numbers: Vec<u64>) -> Vec<Bytes> {
        let until = Instant::now() + if sender == self.node { Duration::ZERO } else { RELAY_WAIT };
        loop {
            let mut arrived = pin!(self.arrived.notified());
            arrived.as_mut().enable();
            let records = {
                let kept = if sender == self.node { self.sent.lock() } else { self.received.lock() };
                Vec::from_iter(
                    numbers.iter().map(|number| kept.records.get(&(sender, *number)).cloned().unwrap_or_default()),
                )
            };
            if !records.iter().any(Bytes::is_empty)
                || Instant::now() >= until
                || timeout_at(until, arrived).await.is_err()
            {
                return records;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(node: u64) -> Arc<RelayStore> {
        Arc::new(RelayStore::new(NodeId(node), IncarnationId(u64::MAX)))
    }

    #[tokio::test(start_paused = true)]
    async fn a_fetch_waits_for_a_record_that_its_reference_has_overtaken() {
        let (sender, relay, record) = (store(1), store(2), Bytes::from(vec![7; 600]));
        let (mut marked, reference) = sender.offer(&record, NodeId(2)).unwrap();
        let reference = Reference::parse(&reference).unwrap();
        assert_eq!((reference.relay, reference.len, Reference::parse(&marked)), (NodeId(2), 600, None));
        let arrives = async {
            tokio::time::sleep(RELAY_WAIT / 2).await;
            relay.take_in(NodeId(1), &mut marked);
        };
        let (fetched, ()) = tokio::join!(Arc::clone(&relay).records(NodeId(1), vec![reference.number, 5]), arrives);
        assert_eq!((fetched, marked), (vec![record.clone(), Bytes::new()], record));
    }

    #[tokio::test(start_paused = true)]
    async fn a_sender_without_room_relays_nothing_until_its_records_are_old() {
        let (sender, record) = (store(1), Bytes::from(vec![7; KEPT_BYTES_MAX / 16]));
        assert_eq!((0..20).filter_map(|_| sender.offer(&record, NodeId(2))).count(), 16);
        tokio::time::sleep(2 * KEPT_FOR).await;
        assert!(sender.offer(&record, NodeId(2)).is_some());
    }
}
