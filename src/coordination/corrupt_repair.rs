//! The repair of a corrupt record, behind an operation that met one (REPLICATION.md, sections 4 and 5).
//!
//! An owner whose record is corrupt refuses everything but this repair, and counts again from it on. So
//! the repair has to hold all that was ever acknowledged with this owner's help: each such value is on
//! W − 1 other owners, and the merge of any N − W + 1 others has it.

use bytes::Bytes;

use super::read_merge::ReadMerge;
use super::step::Step;
use crate::message::client::ClientReply;
use crate::replica::{RecordReply, ReplicaReply};

/// Reads all other owners again: a reply from before the record was found corrupt may lack what this
/// owner has acknowledged since.
#[derive(Debug, Default)]
pub(super) struct CorruptRepair {
    merge: ReadMerge,
}

impl CorruptRepair {
    pub(super) fn start<C>(step: &mut Step<'_, C>) -> Self {
        // Those that still copy the slice lack records.
        let others = step
            .common
            .replica_set
            .readers()
            .without(step.common.corrupt);
        for place in others.iter() {
            // An owner that can't be asked has not replied; the count at the end tells.
            let _asked = step.send_get(place, None);
        }
        let mut repair = Self::default();
        repair.send_once_complete(step);
        repair
    }

    pub(super) fn on_reply<C>(
        &mut self,
        place: usize,
        reply: ReplicaReply,
        step: &mut Step<'_, C>,
    ) {
        match reply {
            ReplicaReply::Got(record) => {
                if !step.get_ended(place) {
                    return;
                }
                if !matches!(record, RecordReply::Failed(_)) {
                    // A malformed record is left out, and does not count.
                    self.merge.take(place, record);
                }
                self.send_once_complete(step);
            }
            ReplicaReply::Stored(_) => {
                step.put_ended(place);
            }
            ReplicaReply::Prepared(_)
            | ReplicaReply::Refused(_)
            | ReplicaReply::GotWithLeaf(..)
            | ReplicaReply::Outranked(_)
            | ReplicaReply::Processed(_) => {}
        }
    }

    /// Lets a task of this node go on that has asked for the repair. Other repairs have no client any more.
    pub(super) fn release<C>(step: &mut Step<'_, C>) {
        step.reply(Ok(ClientReply::Encoded(Bytes::new())));
    }

    /// Waits for every owner that can reply: one that coordinates a write knows of it before any other.
    fn send_once_complete<C>(&mut self, step: &mut Step<'_, C>) {
        if !step.common.gets.is_empty() {
            return;
        }
        Self::release(step);
        self.merge.update(step.common.target.bucket.conflict);
        let target = &step.common.target;
        let owners = target.placement.readers_and_lost();
        let w = target.bucket.w.least(owners);
        let readers = target.readers().len();
        let corrupt_readers = step.common.corrupt.and(step.common.replica_set.readers());
        // An owner of the other epoch may have acknowledged a write that only its coordinator has so far. So it needs
        // all readers, and waits until those are repaired.
        let (repaired, needed) = match corrupt_readers.is_empty() {
            false => (
                corrupt_readers,
                enough(owners.into(), w, readers.saturating_sub(1)),
            ),
            true => (step.common.corrupt, readers),
        };
        if self.merge.sound() < needed {
            return;
        }
        let record = self.merge.encoded();
        for place in repaired.iter() {
            // The next operation that meets the record tries again.
            let _sent = step.send_repair(place, &record);
        }
    }
}

/// N − W + 1 by the bucket's own W, whatever a request asks for. If there are not so many others that are left, then all
/// of them, which have everything but what this owner or a lost one alone had acknowledged.
fn enough(owners: usize, w: u8, others: usize) -> usize {
    let all_but_w = owners.saturating_sub(usize::from(w));
    (all_but_w + 1).min(others).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_other_owners_that_hold_everything_acknowledged() {
        let enough_of_five = [enough(5, 3, 4), enough(5, 2, 4)];
        assert_eq!([enough(3, 2, 2), enough(3, 3, 2)], [2, 1]);
        assert_eq!(enough_of_five, [3, 4]);
        assert_eq!(enough(5, 3, 3), 3, "one is lost, and may have had a write");
        assert_eq!(
            [enough(3, 1, 2), enough(1, 1, 0)],
            [2, 1],
            "W = 1 can't be repaired whole"
        );
    }
}
