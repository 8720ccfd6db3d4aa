//! Proofs of convergence: the time up to which a node has every write that the other owners of a slice had.
//!
//! Under write load the Merkle trees of two owners are seldom equal at any instant. But a complete exchange proves that
//! the node has processed every write that the peer had when the exchange began. Once each owner has completed an
//! exchange with each other owner, all owners agree on the writes from before the earliest of these exchanges.

use std::collections::BTreeMap;

use super::Exchanged;
use crate::message::client::SliceProof;
use crate::node::NodeId;
use crate::store::SliceId;
use crate::time::Moment;

/// The start of the last complete exchange, by slice and peer.
#[derive(Debug, Default)]
pub struct Proofs(BTreeMap<(SliceId, NodeId), Moment>);

impl Proofs {
    /// Notes a finished exchange that began at `began`.
    pub fn exchanged(&mut self, peer: NodeId, began: Moment, exchanged: &Exchanged) {
        let slices = exchanged.complete.keys();
        self.0.extend(slices.map(|slice| ((*slice, peer), began)));
    }

    /// The proof of convergence for a slice with the replication factor `n`, whose other owners are `others`.
    pub fn of(&self, slice: SliceId, n: u8, others: &[NodeId], now: Moment) -> SliceProof {
        let starts: Option<Vec<_>> = others.iter().map(|peer| self.0.get(&(slice, *peer)).copied()).collect();
        // There is no proof unless every other owner has had a complete exchange.
        let earliest = starts.map(|starts| starts.into_iter().fold(now, Moment::min));
        SliceProof {
            partition: slice.partition.0,
            n,
            keyspace: slice.keyspace.unless_named_by(n),
            owners: u8::try_from(others.len() + 1).unwrap_or(u8::MAX),
            complete_ms: earliest.map(|began| now.since(began).as_millis() as u64),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::anti_entropy::gc::SliceClocks;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;

    #[test]
    fn convergence_of_a_slice_dates_from_the_least_recently_repaired_peer() {
        let at = |seconds| Moment::default().after(Duration::from_secs(seconds));
        let slice = SliceId { partition: PartitionId(1), keyspace: Keyspace(3) };
        let age = |proofs: &Proofs| proofs.of(slice, 3, &[NodeId(2), NodeId(3)], at(10)).complete_ms;
        let clocks = SliceClocks::from([(slice, Default::default())]);
        let partial = Exchanged { clocks: clocks.clone(), ..Exchanged::default() };
        let complete = Exchanged { complete: clocks, ..partial.clone() };
        let mut proofs = Proofs::default();
        proofs.exchanged(NodeId(2), at(4), &complete);
        assert_eq!(age(&proofs), None, "node 3 is missing");
        proofs.exchanged(NodeId(3), at(6), &complete);
        proofs.exchanged(NodeId(2), at(8), &partial);
        assert_eq!(age(&proofs), Some(6000));
        proofs.exchanged(NodeId(2), at(9), &complete);
        assert_eq!(age(&proofs), Some(4000));
    }
}
