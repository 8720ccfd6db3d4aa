//! Outgoing batches of a burst, by peer.

use std::collections::BTreeMap;

use cartwheel::failure::Ranking;
use cartwheel::layout::View;
use cartwheel::message::Message;
use cartwheel::message::register::{AcceptorBatch, AcceptorItem, AcceptorRequest};
use cartwheel::message::replica::{Forward, ForwardItem, ReplicaGet, ReplicaGetItem, ReplicaPut, ReplicaPutItem};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::time::WallTime;

use crate::bridge::{Link, ShardLinks};
use crate::failpoints::{Step, step};
use crate::frames::{COMPRESSION_SINCE, Closed, Compressor, packed};

/// The items for peers that a coordinator collects during a burst, to be sent in frames of limited size.
#[derive(Debug, Default)]
pub struct PeerBatches {
    peers: BTreeMap<NodeId, PeerBatch>,
    items: usize,
}

#[derive(Debug, Default)]
struct PeerBatch {
    puts: Vec<ReplicaPutItem>,
    gets: Vec<ReplicaGetItem>,
    forwards: Vec<ForwardItem>,
    acceptor: Vec<AcceptorItem>,
}

impl PeerBatches {
    pub fn put(&mut self, peer: NodeId, item: ReplicaPutItem) {
        self.peer(peer).puts.push(item);
    }

    pub fn get(&mut self, peer: NodeId, item: ReplicaGetItem) {
        self.peer(peer).gets.push(item);
    }

    pub fn forward(&mut self, peer: NodeId, item: ForwardItem) {
        self.peer(peer).forwards.push(item);
    }

    pub fn ask_acceptor(&mut self, peer: NodeId, item: AcceptorItem) {
        self.peer(peer).acceptor.push(item);
    }

    pub fn is_empty(&self) -> bool {
        self.items == 0
    }

    /// Compresses the values for the peers that are in another zone, and at least a millisecond away: between racks,
    /// CPU time is dearer than bytes. Returns the bytes saved.
    pub fn compress(&mut self, node: NodeId, ring: &Ring, ranking: &Ranking) -> u64 {
        let mut compressor = Compressor::default();
        for (peer, batch) in &mut self.peers {
            if ranking.round_trip(*peer).is_zero() || ring.active_version() < COMPRESSION_SINCE {
                continue;
            }
            if ring.layout().are_in_different_zones(node, *peer) {
                batch.compress(&mut compressor);
            }
        }
        compressor.saved_bytes
    }

    /// Sends all batches, stamped with the cluster time `now`. Returns the peers whose link is down.
    pub fn send(&mut self, view: View, now: WallTime, links: &ShardLinks) -> Vec<NodeId> {
        self.items = 0;
        let mut unsent = Vec::new();
        for (peer, batch) in &mut self.peers {
            step(Step::PeerBatches);
            let sent = links.get(peer).map(|link| batch.send(view, now, link));
            if sent != Some(Ok(())) {
                unsent.push(*peer);
            }
        }
        unsent
    }

    fn peer(&mut self, peer: NodeId) -> &mut PeerBatch {
        self.items += 1;
        self.peers.entry(peer).or_default()
    }
}

impl PeerBatch {
    fn compress(&mut self, compressor: &mut Compressor) {
        for item in &mut self.puts {
            compressor.record(&mut item.record);
        }
        for item in &mut self.acceptor {
            if let AcceptorRequest::Accept(record, _) = &mut item.request {
                compressor.record(record);
            }
        }
        for item in &mut self.forwards {
            compressor.request(&mut item.body);
        }
    }

    fn send(&mut self, view: View, sent: WallTime, link: &Link) -> Result<(), Closed> {
        let puts = std::mem::take(&mut self.puts);
        let gets = std::mem::take(&mut self.gets);
        let forwards = std::mem::take(&mut self.forwards);
        let acceptor_len = |item: &AcceptorItem| item.request.record_len() + item.address.key.len();
        send_packed(link, std::mem::take(&mut self.acceptor), acceptor_len, |items| AcceptorBatch {
            view,
            sent,
            items,
        })?;
        let put_len = |item: &ReplicaPutItem| item.record.len() + item.address.key.len();
        send_packed(link, puts, put_len, |items| ReplicaPut { view, sent, items })?;
        let get_len = |item: &ReplicaGetItem| item.address.key.len();
        send_packed(link, gets, get_len, |items| ReplicaGet { view, items })?;
        send_packed(link, forwards, |item| item.body.len(), |items| Forward { sent, items })
    }
}

fn send_packed<T, M: Message>(
    link: &Link,
    items: Vec<T>,
    len: impl Fn(&T) -> usize,
    message: impl Fn(Vec<T>) -> M,
) -> Result<(), Closed> {
    for batch in packed(items, len) {
        let count = batch.len();
        link.send(&message(batch), count)?;
    }
    Ok(())
}
