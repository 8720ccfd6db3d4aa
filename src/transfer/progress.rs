//! How far a node is with the records of the slices that it takes over or rebuilds, and what it waits for.

use std::collections::BTreeMap;

use crate::background::{Delivered, DeliveryRate};
use crate::message::client::{TransferDescription, TransferWait};
use crate::node::NodeId;
use crate::time::Moment;

/// The copy of a node's new slices from their old owners, one after the other.
#[derive(Clone, Debug, Default)]
pub struct Transfer {
    /// The old owner whose records it copies now.
    from: Option<NodeId>,
    /// The records that it has of those of the last old owner.
    records: u64,
    /// All of them.
    of_records: u64,
    rate: DeliveryRate,
    /// Whether clients' requests slow it down.
    makes_way: bool,
    /// Why old owners could not send all.
    failed: BTreeMap<NodeId, String>,
    /// Whether an operator has paused the comparisons, of which the copy consists.
    pub is_paused: bool,
}

impl Transfer {
    /// Notes that the copy from an old owner begins: the records that this node has, and those that the old owner has.
    pub fn begin(&mut self, from: NodeId, records: u64, of_records: u64) {
        self.from = Some(from);
        self.records = records.min(of_records);
        self.of_records = of_records;
    }

    /// Notes records that are stored.
    pub fn stored(&mut self, stored: Delivered, makes_way: bool, now: Moment) {
        if self.from.is_some() {
            let records = u64::from(stored.delivered);
            self.records = (self.records + records).min(self.of_records);
            self.rate.add(records, now);
            self.makes_way = makes_way;
        }
    }

    /// Notes the end of a comparison with a peer.
    pub fn end(&mut self, peer: NodeId, error: Option<String>) {
        self.from = self.from.filter(|from| *from != peer);
        match error {
            Some(error) => _ = self.failed.insert(peer, error),
            None => _ = self.failed.remove(&peer),
        }
    }

    /// The copy at this time: of so many slices it lacks `missing`, which these nodes had.
    pub fn describe(
        &self,
        (missing, slices): (usize, usize),
        old_owners: &[NodeId],
        now: Moment,
    ) -> TransferDescription {
        let per_second = self.rate.per_second(now);
        let left = self.of_records - self.records;
        TransferDescription {
            from: self.from,
            slices: slices as u32,
            copied_slices: (slices - missing) as u32,
            records: self.records,
            of_records: self.of_records,
            per_second,
            eta_ms: (left * 1000).checked_div(per_second),
            waits_for: self.waits_for(old_owners),
        }
    }

    fn waits_for(&self, old_owners: &[NodeId]) -> TransferWait {
        let failed = self.failed.iter();
        let mut failed = failed.filter(|(node, _)| old_owners.contains(node));
        match (self.from, failed.next()) {
            (Some(_), _) if self.makes_way => TransferWait::Clients,
            (Some(from), _) => TransferWait::Records { from },
            (None, _) if self.is_paused => TransferWait::Paused,
            (None, Some((from, error))) => TransferWait::Retry {
                from: *from,
                error: error.clone(),
            },
            (None, None) => TransferWait::Turn,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const OLD: [NodeId; 2] = [NodeId(1), NodeId(2)];

    fn stored(delivered: u32) -> Delivered {
        let tried = delivered;
        Delivered { tried, delivered }
    }

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    #[test]
    fn a_copy_names_what_is_left_and_how_long_that_takes() {
        let mut transfer = Transfer::default();
        transfer.begin(OLD[0], 100, 1100);
        transfer.stored(stored(400), false, at(1));
        let described = transfer.describe((3, 4), &OLD, at(3));
        assert_eq!((described.copied_slices, described.slices), (1, 4));
        assert_eq!((described.records, described.of_records), (500, 1100));
        assert_eq!((described.per_second, described.eta_ms), (200, Some(3000)));
        assert_eq!(described.waits_for, TransferWait::Records { from: OLD[0] });
    }

    #[test]
    fn a_copy_waits_for_one_thing() {
        let mut transfer = Transfer::default();
        let waits_for = |transfer: &Transfer| transfer.describe((1, 1), &OLD, at(1)).waits_for;
        assert_eq!(waits_for(&transfer), TransferWait::Turn);
        transfer.begin(OLD[0], 0, 10);
        transfer.stored(stored(1), true, at(1));
        assert_eq!(waits_for(&transfer), TransferWait::Clients);
        transfer.end(OLD[0], Some("the link is down".to_owned()));
        transfer.end(NodeId(9), Some("no old owner".to_owned()));
        let (from, error) = (OLD[0], "the link is down".to_owned());
        assert_eq!(waits_for(&transfer), TransferWait::Retry { from, error });
        transfer.end(OLD[0], None);
        assert_eq!(waits_for(&transfer), TransferWait::Turn);
        transfer.is_paused = true;
        assert_eq!(waits_for(&transfer), TransferWait::Paused);
    }
}
