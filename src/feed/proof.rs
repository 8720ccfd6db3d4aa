//! Detects that the cluster has lost states that a watch has already reported, as after a rollback to disk snapshots
//! (REPLICATION.md, "Change feed").
//!
//! After a page with events, the cursor records where each member's change log ends. Such a log end is a *witness*. For
//! each reported value or delete, a majority of the key's owners have a log entry at or before their witness.
//!
//! To *prove* a cursor is to confirm that the logs still reach its witnesses. If the witnesses of a majority of a
//! partition's owners are lost, a reported state may be lost too, and the cursor is stale.

use std::collections::BTreeSet;

use super::cursor::{Cursor, Witness, stale};
use super::page::Excerpts;
use crate::failpoints::{self, PlantedBug};
use crate::message::client::RequestError;
use crate::node::NodeId;

impl Excerpts<'_> {
    /// Whether the members' replies for a page already confirm every witness of the cursor. If so, a page without
    /// events needs no second round of requests for [`Self::prove`].
    pub fn show_witnesses(&self, cursor: &Cursor) -> bool {
        // Only its witness tells `Cursor::skip` which logs are a member's.
        for (node, log_page) in &self.by_member {
            if !log_page.reply.logs.is_empty() && !cursor.witnesses.contains_key(node) {
                return false;
            }
        }
        cursor.witnesses.iter().all(|(node, witness)| {
            let Some(log_page) = self.by_member.get(node) else {
                return false;
            };
            // A rollback requires a restart, which begins a new log. So a member that still writes to the witness's log
            // was not rolled back, even if a cached reply shows an earlier end of that log.
            log_page.reply.current == witness.log
                || log_page.reply.logs.iter().any(|log| log.id == witness.log && log.last >= witness.last)
        })
    }

    /// Checks the cursor's witnesses against the replies to [`Cursor::wanted_proof`].
    ///
    /// Fails with `StaleCursor` if the witnesses of a majority of a partition's owners are lost. Fails with
    /// `OwnersDown` if that depends on members that have not replied.
    pub fn prove(&self, cursor: &Cursor) -> Result<(), RequestError> {
        // A witness is unproven if no reply confirms it. An unproven witness is lost if there is no reply left to wait
        // for: the witness's node has replied already, or has left the cluster.
        let mut unproven = BTreeSet::new();
        let mut lost = BTreeSet::new();
        for (node, witness) in &cursor.witnesses {
            if self.knows(*witness) {
                continue;
            }
            unproven.insert(*node);
            if self.by_member.contains_key(node) || !self.is_member(*node) {
                lost.insert(*node);
            }
        }
        if unproven.is_empty() {
            return Ok(());
        }
        let mut outcome = Ok(());
        for slice in self.scope.slices() {
            let placement = self.scope.ring.placement(slice);
            let readers = placement.readers();
            let required = readers.len() / 2 + 1;
            let is_majority_lost = count_among(&lost, readers, cursor) >= required;
            // A cursor from before the cluster grew may have too few witnesses for a majority, so a cursor is also
            // stale if all its witnesses are lost.
            if is_majority_lost || lost.len() == cursor.witnesses.len() {
                return Err(stale(
                    "is from the future: most owners of a partition were rolled back or have lost their disks",
                ));
            }
            // Without a sign of a loss, members that are down must not block the partitions of other owners.
            let unproven_owners = if lost.is_empty() {
                readers.iter().filter(|owner| unproven.contains(*owner)).count()
            } else {
                count_among(&unproven, readers, cursor)
            };
            if unproven_owners >= required {
                // Don't return yet: a later partition may show that the cursor is stale, which no retry can fix.
                let up = (readers.len() - unproven_owners) as u8;
                outcome = Err(RequestError::OwnersDown { required: required as u8, up, owners: readers.len() as u8 });
            }
        }
        outcome
    }

    /// Records in the cursor where the newest log of each replying member ends. The members must have been asked after
    /// the page's gets finished, so that their logs include every write that the gets returned.
    pub fn witness(&self, cursor: &mut Cursor) {
        // A member that has not replied keeps its old witness, since the member may belong to the majority that holds a
        // reported state.
        cursor.witnesses.retain(|node, _| self.is_member(*node) && !self.by_member.contains_key(node));
        for (node, log_page) in &self.by_member {
            let Some(newest) = log_page.reply.logs.last() else {
                continue;
            };
            let witness = Witness { log: newest.id, last: newest.last };
            cursor.witnesses.insert(*node, witness);
        }
    }

    /// Whether any member confirms that the witness's log has reached the witness's position.
    fn knows(&self, witness: Witness) -> bool {
        if failpoints::is_planted(PlantedBug::TrustUnknownLogs) && !self.has_reply_from_store_of(witness.log) {
            return true;
        }
        let mut known = self.by_member.values().flat_map(|log_page| &log_page.reply.known);
        known.any(|end| end.id == witness.log && end.last >= witness.last)
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.scope.ring.layout().members().iter().any(|member| member.node == node)
    }
}

/// Counts the `owners` of a partition that are among `suspects`, the nodes whose witnesses are lost or unproven.
///
/// A suspect may have handed the partition over since its witness, whether or not it is still a member, and the ring
/// does not tell which partitions it owned. The count assumes the worst: each owner without a witness in the cursor has
/// replaced one suspect that is no owner, and counts in its place.
fn count_among(suspects: &BTreeSet<NodeId>, owners: &[NodeId], cursor: &Cursor) -> usize {
    let suspect_owners = owners.iter().filter(|owner| suspects.contains(*owner)).count();
    let other_suspects = suspects.len() - suspect_owners;
    let owners_without_witness = owners.iter().filter(|owner| !cursor.witnesses.contains_key(*owner)).count();
    suspect_owners + owners_without_witness.min(other_suspects)
}

#[cfg(test)]
mod tests {

    use bytes::Bytes;

    use super::*;
    use crate::feed::messages::{Changes, KnownEnd};
    use crate::feed::{LogPage, Scope};
    use crate::version::LogId;

    /// Asks about a cursor with the `witnesses` of some nodes. The members that are `up` know the witnesses of the nodes
    /// in `known`, and earlier ends of the other logs.
    fn ask<T>(
        scope: Scope,
        witnesses: &[u64],
        up: &[u64],
        known: &[u64],
        question: fn(Excerpts<'_>, Cursor) -> T,
    ) -> T {
        let mut cursor = Cursor::new(&scope, 1, 20);
        let mut ends = Vec::new();
        for node in witnesses {
            cursor.witnesses.insert(NodeId(*node), Witness { log: LogId(*node), last: 512 });
            ends.push(KnownEnd { id: LogId(*node), last: if known.contains(node) { 512 } else { 256 }, told: 20 });
        }
        let reply = Changes {
            view: scope.ring.layout().view(),
            lacking: Vec::new(),
            time: 20,
            current: LogId(9),
            logs: Vec::new(),
            blocks: Vec::new(),
            rest: Bytes::new(),
            is_whole: true,
            known: ends,
            sums: Vec::new(),
            records: Vec::new(),
        };
        let by_member = up
            .iter()
            .map(|node| {
                (
                    NodeId(*node),
                    LogPage {
                        reply: reply.clone(),
                        entries: Vec::new(),
                        ends_before_start: false,
                        ignored: Default::default(),
                    },
                )
            })
            .collect();
        question(Excerpts { scope: &scope, by_member, ranking: Default::default(), now: 20, grace: 0 }, cursor)
    }

    /// The proof among the members 1 to 3.
    fn proof(witnesses: &[u64], up: &[u64], known: &[u64]) -> &'static str {
        proof_in(Scope::example(3), witnesses, up, known)
    }

    /// The proof among the members 1 to 5, for a watch of one partition whose owners are 1 to 3.
    fn proof_of_one_partition(witnesses: &[u64], up: &[u64], known: &[u64]) -> &'static str {
        let mut scope = Scope::example(5);
        scope.keys.share = Some((0, 4));
        proof_in(scope, witnesses, up, known)
    }

    fn proof_in(scope: Scope, witnesses: &[u64], up: &[u64], known: &[u64]) -> &'static str {
        match ask(scope, witnesses, up, known, |excerpts, cursor| excerpts.prove(&cursor)) {
            Ok(()) => "valid",
            Err(RequestError::StaleCursor { .. }) => "stale",
            Err(_) => "undecided",
        }
    }

    #[test]
    fn a_cursor_keeps_the_witness_of_a_member_that_has_not_replied() {
        let kept = ask(Scope::example(3), &[1, 2, 3, 4], &[1, 2], &[], |excerpts, mut cursor| {
            excerpts.witness(&mut cursor);
            Vec::from_iter(cursor.witnesses.into_keys())
        });
        assert_eq!(kept, [NodeId(3)]);
    }

    #[test]
    fn a_cursor_is_stale_once_a_majority_of_its_witnesses_is_lost() {
        assert_eq!(proof(&[1, 2, 3], &[1, 2, 3], &[1, 2]), "valid");
        assert_eq!(proof(&[1, 2], &[1, 2, 3], &[1]), "valid");
        assert_eq!(proof(&[1, 2, 3], &[1, 2, 3], &[1]), "stale");
        assert_eq!(proof(&[1], &[1, 2, 3], &[]), "stale");
    }

    #[test]
    fn a_cursor_waits_for_a_member_that_is_down_only_if_its_witness_decides() {
        assert_eq!(proof(&[1, 2, 3], &[1, 2], &[1, 2]), "valid");
        assert_eq!(proof(&[1, 2, 3], &[1, 2], &[1, 3]), "valid");
        assert_eq!(proof(&[1, 2, 3], &[1, 2], &[1]), "undecided");
    }

    #[test]
    fn the_witnesses_of_former_members_count_for_the_owners_that_have_none() {
        assert_eq!(proof(&[1, 4, 5], &[1, 2, 3], &[1, 4]), "valid");
        assert_eq!(proof(&[1, 4, 5], &[1, 2, 3], &[1]), "stale");
        assert_eq!(proof(&[1, 2, 3, 4, 5], &[1, 2, 3], &[1, 2, 3]), "valid");
    }

    #[test]
    fn a_lost_witness_counts_after_its_member_has_handed_the_partition_over() {
        let all = [1, 2, 3, 4, 5];
        // Node 3 has no witness, and may have replaced node 4.
        assert_eq!(proof_of_one_partition(&[1, 2, 4], &all, &[1]), "stale");
        assert_eq!(proof_of_one_partition(&[1, 2, 4], &[1, 2, 3, 5], &[1]), "undecided");
        assert_eq!(proof_of_one_partition(&[1, 2, 4], &all, &[1, 2]), "valid");
        // Nodes 2 and 3 may have replaced nodes 4 and 5.
        assert_eq!(proof_of_one_partition(&[1, 4, 5], &all, &[1]), "stale");
    }

    #[test]
    fn members_that_are_only_down_block_no_partition_of_other_owners() {
        assert_eq!(proof_of_one_partition(&[1, 4, 5], &[1, 2, 3], &[1]), "valid");
    }
}
