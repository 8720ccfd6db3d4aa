//! Repair of a corrupt record, after an operation has found it (REPLICATION.md, "Get" and "Slice clocks and GC").
//!
//! An owner with a corrupt record refuses all requests for the key until the record is repaired. The repaired owner
//! counts towards quorums again, so the repair must contain every write that the owner has acknowledged. Each
//! acknowledged write is on W − 1 other owners, so merging the records of any N − W + 1 other owners recovers it.

use bytes::Bytes;

use super::read_merge::ReadMerge;
use super::step::Step;
use crate::message::client::ClientReply;
use crate::replica::{RecordReply, ReplicaReply};

/// The repair of a corrupt record, which reads the key again from all other owners. Replies from before the corruption
/// was found may lack writes that the corrupt owner has acknowledged since.
#[derive(Debug, Default)]
pub(super) struct CorruptRepair {
    merge: ReadMerge,
}

impl CorruptRepair {
    pub(super) fn start<C>(step: &mut Step<'_, C>) -> Self {
        // Skip owners that are still receiving the slice: they lack records.
        let others = step.common.replica_set.readers().without(step.common.corrupt);
        for place in others.iter() {
            // An owner that can't be asked counts as an owner that has not replied.
            let _asked = step.send_get(place, None);
        }
        let mut repair = Self::default();
        repair.send_once_complete(step);
        repair
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: ReplicaReply, step: &mut Step<'_, C>) {
        match reply {
            ReplicaReply::Got(record) => {
                if !step.get_ended(place) {
                    return;
                }
                if !matches!(record, RecordReply::Failed(_)) {
                    // A malformed record is left out of the merge, and does not count as a reply.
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
            | ReplicaReply::Processed(_)
            | ReplicaReply::Acceptor(_)
            | ReplicaReply::Proposed(_) => {}
        }
    }

    /// Replies to the local task that requested the repair, if any. A client has its reply before the repair starts.
    pub(super) fn release<C>(step: &mut Step<'_, C>) {
        step.reply(Ok(ClientReply::Encoded(Bytes::new())));
    }

    /// Sends the repair once all reachable owners have replied, if enough replies are valid. A quorum of replies could
    /// miss a new write that only its coordinator has.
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
        // During a transfer, an owner in the other epoch may have acknowledged a write that only the coordinator also
        // has. Repairing such an owner needs the records of all owners that serve reads, and none may be corrupt.
        let (repaired, needed) = if corrupt_readers.is_empty() {
            (step.common.corrupt, readers)
        } else {
            (corrupt_readers, enough(owners.into(), w, readers.saturating_sub(1)))
        };
        if self.merge.sound() < needed {
            return;
        }
        let record = self.merge.encoded();
        for place in repaired.iter() {
            // If the send fails, the next operation on the key retries the repair.
            let _sent = step.send_repair(place, &record);
        }
    }
}

/// The number of other owners that a repair must read: N − W + 1 with the bucket's W, or all if fewer remain. The
/// remaining owners have every write, except writes acknowledged only by the corrupt or a force-removed owner.
fn enough(owners: usize, w: u8, others: usize) -> usize {
    let all_but_w = owners.saturating_sub(usize::from(w));
    (all_but_w + 1).min(others).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_of_a_corrupt_record_needs_enough_owners_to_overlap_every_write_quorum() {
        let enough_of_five = [enough(5, 3, 4), enough(5, 2, 4)];
        assert_eq!([enough(3, 2, 2), enough(3, 3, 2)], [2, 1]);
        assert_eq!(enough_of_five, [3, 4]);
        assert_eq!(enough(5, 3, 3), 3, "one is lost, and may have had a write");
        assert_eq!([enough(3, 1, 2), enough(1, 1, 0)], [2, 1], "W = 1 can't be repaired whole");
    }
}
