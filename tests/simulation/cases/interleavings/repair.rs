//! Anti-entropy and tombstone GC, by the state machines that the jobs `repair`, `gc` and `scrub` drive.
//!
//! An exchange pulls the whole slice, without a descent of the Merkle trees. It reads the peer at one instant, and
//! merges at a later one.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::anti_entropy::gc::{SliceClock, SliceClocks};
use cartwheel::anti_entropy::merkle::TreeNode;
use cartwheel::anti_entropy::repair::{ContentsRead, Exchanged, PullRounds, Pulling, RecordsReply, Scrub};
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, PulledRecord};
use cartwheel::time::Moment;
use cartwheel::version::{Origin, Record};

use super::node::id;
use super::world::World;

/// An exchange whose records are in flight.
pub struct Pulled {
    node: usize,
    peer: usize,
    began: Moment,
    /// A restart of the node's replica or another layout ends the exchange.
    starts: u32,
    view: usize,
    records: Vec<Bytes>,
    exchanged: Exchanged,
}

impl World {
    /// Begins an exchange of some node with its next peer.
    pub fn exchange_at_random(&mut self) {
        let node = self.draw_node();
        let peers = self.ring(node).exchange_peers(id(node), &self.members);
        if self.nodes[node].is_exchanging {
            return;
        }
        self.nodes[node].exchanges += 1;
        let peer = peers[self.nodes[node].exchanges % peers.len()].0 as usize;
        // A peer shows records that are written, and that its crash would still lose.
        self.nodes[peer].store.write_queued();
        if let Some(pulled) = self.begin_exchange(node, peer) {
            self.send(peer, node, |world| world.end_exchange(pulled));
        }
    }

    /// Begins an exchange of the job `repair`, unless the node has one in flight.
    pub fn begin_exchange(&mut self, node: usize, peer: usize) -> Option<Pulled> {
        if self.nodes[node].is_exchanging {
            return None;
        }
        let pulled = self.pull(node, peer)?;
        self.nodes[node].is_exchanging = true;
        Some(pulled)
    }

    /// Merges the records, counts the exchange for the node's GC round, and scrubs.
    pub fn end_exchange(&mut self, pulled: Pulled) {
        let Pulled { node, peer, began, .. } = pulled;
        self.nodes[node].is_exchanging = false;
        let Some(exchanged) = self.merge(pulled) else {
            return;
        };
        self.nodes[node].replica.exchanged(id(peer), began, exchanged.readable.iter().copied());
        let ring = self.ring(node);
        if self.nodes[node].collector.follow(&ring, &self.members) {
            let watermark = self.nodes[node].collector.watermark().clone();
            self.nodes[node].publish(Arc::new(watermark));
        }
        if let Some(round) = self.nodes[node].collector.exchanged((&ring, &self.members), id(peer), began, exchanged) {
            self.join_clocks(node, round.own_origins[0], &round.closed);
            let watermark = self.nodes[node].collector.watermark().clone();
            self.nodes[node].publish(Arc::new(watermark));
        }
        self.scrub(node);
    }

    /// Reads the clock and the records of a peer; `None` if the peer is out of reach, or the node is no owner.
    pub fn pull(&self, node: usize, peer: usize) -> Option<Pulled> {
        let slice = self.key.slice();
        let owns = |at: usize, owner: usize| self.ring(at).placement(slice).owners().contains(&id(owner));
        if self.is_cut[node][peer] || !owns(node, node) {
            return None;
        }
        let own = Arc::new(self.nodes[node].replica.clock(slice));
        let mut exchanged = Exchanged {
            own_origins: vec![self.nodes[node].replica.origin()],
            origins: vec![self.nodes[peer].replica.origin()],
            own: SliceClocks::from([(slice, Arc::clone(&own))]),
            knows_all: true,
            view: self.ring(peer).layout().view(),
            ..Exchanged::default()
        };
        let mut records = Vec::new();
        if owns(peer, peer) && owns(peer, node) {
            let theirs = Arc::new(self.nodes[peer].replica.clock(slice));
            records = self.pull_records((node, &own), (peer, &theirs));
            exchanged.clocks.insert(slice, Arc::clone(&theirs));
            exchanged.complete.insert(slice, theirs);
            exchanged.readable.insert(slice);
        } else if self.nodes[peer].record(&self.key).is_some() {
            exchanged.stands_in.insert(slice);
        }
        let starts = self.nodes[node].starts;
        Some(Pulled { node, peer, began: self.now(), starts, view: self.nodes[node].view, records, exchanged })
    }

    /// The records that the node has to merge. An empty record stands for a purged tombstone.
    fn pull_records(
        &self,
        (node, own): (usize, &Arc<SliceClock>),
        (peer, theirs): (usize, &Arc<SliceClock>),
    ) -> Vec<Bytes> {
        let mut records = Vec::new();
        let mut rounds = PullRounds::new(&[TreeNode::root(self.key.slice())]);
        while let Some((detail, tree_nodes)) = rounds.next_round() {
            let mut pulling = Pulling::new(0);
            for tree_node in tree_nodes {
                let mut contents = ContentsRead::new(tree_node, 0, Arc::clone(theirs)).telling(detail, Arc::clone(own));
                let read = self.nodes[node].read(&contents.range());
                pulling.add(contents.read(&read).expect("one record fits one read"));
            }
            while let Some(pull) = pulling.next() {
                let mut reply = RecordsReply::new(pull, 0, Arc::clone(&self.nodes[peer].watermark));
                while let Some(range) = reply.range() {
                    reply.read(self.nodes[peer].read(&range));
                }
                let reply = reply.finish(0);
                pulling.take(&reply, 0).expect("the peer is read at one instant");
                records.extend(reply.records.into_iter().map(|(_, record)| record));
            }
            let doubtful = pulling.doubtful(0);
            if !doubtful.obsolete.is_empty() {
                records.push(Record::new().encode());
            }
            rounds.ended(doubtful);
        }
        records
    }

    /// Merges the records and then the clock of the peer; `None` if the exchange has ended before.
    pub fn merge(&mut self, pulled: Pulled) -> Option<Exchanged> {
        let Pulled { node, began, starts, view, records, exchanged, .. } = pulled;
        let is_late = self.now().since(began) > self.message_life;
        if is_late || starts != self.nodes[node].starts || view != self.nodes[node].view {
            return None;
        }
        for record in records {
            let clock = Arc::clone(&exchanged.clocks[&self.key.slice()]);
            let action = Action::Exchange(Box::new(PulledRecord { record, clock }));
            self.execute(node, None, OperationId::default(), action);
        }
        self.join_clocks(node, exchanged.own_origins[0], &exchanged.complete);
        Some(exchanged)
    }

    fn join_clocks(&mut self, node: usize, origin: Origin, clocks: &SliceClocks) {
        let clocks = Vec::from_iter(clocks.clone());
        self.synced(node, |replica, effects| replica.join_clocks(origin, &clocks, effects));
    }

    fn scrub(&mut self, node: usize) {
        let mut scrub = Scrub::default();
        let read = self.nodes[node].read(&scrub.range(false));
        let scrubbed = scrub.read(&read, &self.nodes[node].watermark);
        self.nodes[node].collector.await_origins(scrubbed.awaited);
        if !scrubbed.purgeable.is_empty() {
            let clock = Arc::clone(&self.nodes[node].watermark[&self.key.slice()]);
            self.execute(node, None, OperationId::default(), Action::Purge(clock));
            self.sync(node);
            self.purges += usize::from(self.nodes[node].record(&self.key).is_none());
        }
    }
}
