//! Outgoing batches of a burst, by peer.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::consensus::messages::register::{AcceptorBatch, AcceptorItem};
use cartwheel::gossip::failure::Ranking;
use cartwheel::message::Message;
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{Forward, ForwardItem, ReplicaGet, ReplicaGetItem, ReplicaPut, ReplicaPutItem};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::View;
use cartwheel::time::WallTime;

use crate::bridge::{Link, ShardLinks};
use crate::failpoints::{Step, step};
use crate::frames::{Closed, Compressor, RELAYED_LENS, RelayStore, packed};

/// The items for peers that a coordinator collects during a burst, to be sent in frames of limited size.
#[derive(Debug, Default)]
pub struct PeerBatches {
    peers: BTreeMap<NodeId, PeerBatch>,
    items: usize,
    /// The number of relayed records, by which the owners of a zone take turns as relays.
    relays: usize,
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

    /// Shortens what goes to remote zones: compresses each value, and sends each record to a zone only once. Returns the
    /// bytes that the compression has saved, and those that the relays have saved.
    pub fn shorten(&mut self, node: NodeId, ring: &Ring, ranking: &Ranking, relayed: &RelayStore) -> (u64, u64) {
        let (layout, mut compressor) = (ring.layout(), Compressor::default());
        // The copies of one record share their buffer. Its address differs between runs, so it must not decide any order.
        let (mut groups, mut group_of) = (Vec::<Vec<(NodeId, &mut Bytes)>>::new(), BTreeMap::new());
        for (peer, batch) in self.peers.iter_mut().filter(|(peer, _)| ranking.is_remote(layout, node, **peer)) {
            for item in &mut batch.forwards {
                compressor.request(&mut item.body);
            }
            let accepts = batch.acceptor.iter_mut().filter_map(|item| item.request.record_mut());
            for record in batch.puts.iter_mut().map(|item| &mut item.record).chain(accepts) {
                compressor.record(record);
                if RELAYED_LENS.contains(&record.len()) {
                    let group =
                        *group_of.entry((layout.zone(*peer), record.as_ptr(), record.len())).or_insert(groups.len());
                    groups.resize_with(groups.len().max(group + 1), Vec::new);
                    groups[group].push((*peer, record));
                }
            }
        }
        let mut relay_saved_bytes = 0;
        for copies in groups.into_iter().filter(|copies| copies.len() > 1) {
            let healthy = Vec::from_iter(copies.iter().map(|(peer, _)| *peer).filter(|peer| ranking.is_healthy(*peer)));
            if healthy.is_empty() {
                continue;
            }
            self.relays += 1;
            let relay = healthy[self.relays % healthy.len()];
            let Some((marked, reference)) = relayed.offer(copies[0].1, relay) else {
                break;
            };
            relay_saved_bytes += (copies.len() - 1) * (copies[0].1.len() - reference.len());
            for (peer, record) in copies {
                record.clone_from(if peer == relay { &marked } else { &reference });
            }
        }
        (compressor.saved_bytes, relay_saved_bytes as u64)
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
    fn send(&mut self, view: View, sent: WallTime, link: &Link) -> Result<(), Closed> {
        let puts = std::mem::take(&mut self.puts);
        let gets = std::mem::take(&mut self.gets);
        let forwards = std::mem::take(&mut self.forwards);
        let acceptor_len = |item: &AcceptorItem| item.request.payload_len() + item.address.key.len();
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
