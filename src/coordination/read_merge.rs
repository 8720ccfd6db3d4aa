//! The merge of the records that a key's owners have returned to a read.

use bytes::Bytes;

use crate::message::client::ExplainStep;
use crate::replica::RecordReply;
use crate::version::{ConflictRule, Digest, Dot, History, Record};

/// Whether all owners have the same record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Agreed,
    Differ,
}

/// The replies of a read by place, and the merge of their records.
#[derive(Debug, Default)]
pub(super) struct ReadMerge {
    replies: Vec<Reply>,
    /// The digest that was sent to the other owners.
    compared: Option<Digest>,
    /// The merged record as of the last call of `update`.
    merged: Record,
    encoded: Option<Bytes>,
    merged_digest: Option<Digest>,
    merged_replies: usize,
}

#[derive(Debug)]
struct Reply {
    place: usize,
    /// The record's digest; `None` if the owner has no record, or its record does not decode.
    digest: Option<Digest>,
    /// The owner's record; `None` if there is no digest, or the owner replied `Same`.
    record: Option<Bytes>,
    same: bool,
    undecodable: bool,
}

impl ReadMerge {
    /// Adds a reply. Returns false if its record is malformed.
    pub(super) fn take(&mut self, place: usize, reply: RecordReply) -> bool {
        let (digest, record, same) = match reply {
            RecordReply::Same => (self.compared, None, true),
            RecordReply::Absent | RecordReply::Failed(_) => (None, None, false),
            RecordReply::Record(record) => match Record::digest_of(&record) {
                Ok(digest) => (Some(digest), Some(record), false),
                Err(_) => return false,
            },
        };
        self.push(place, digest, record, same);
        true
    }

    fn push(&mut self, place: usize, digest: Option<Digest>, record: Option<Bytes>, same: bool) {
        if self.has_replied(place) {
            self.replies.retain(|reply| reply.place != place);
            // Restart the merge without this replica's earlier reply, whose versions may be obsolete now.
            (self.merged, self.merged_digest) = (Record::new(), None);
            self.merged_replies = 0;
        }
        self.replies.push(Reply { place, digest, record, same, undecodable: false });
    }

    /// Returns the digest of the reply at `place`, and remembers it as the digest that a later `Same` reply stands for.
    pub(super) fn compare_with(&mut self, place: usize) -> Option<Digest> {
        self.compared = self.reply(place)?.digest;
        self.compared
    }

    /// Notes that the merged record was sent to a replica, so that the replica no longer counts as stale.
    pub(super) fn sent_merged(&mut self, place: usize) {
        let merged = self.merged_digest;
        let sent = self.replies.iter_mut().filter(|reply| reply.place == place);
        sent.for_each(|reply| (reply.digest, reply.undecodable) = (merged, false));
    }

    pub(super) fn has_replied(&self, place: usize) -> bool {
        self.reply(place).is_some()
    }

    /// Whether a reply has arrived since the last call of `update`.
    pub(super) fn has_news(&self) -> bool {
        self.merged_replies < self.replies.len()
    }

    /// Merges the replies received so far. The merge is cheap if all replies are equal.
    pub(super) fn update(&mut self, rule: ConflictRule) -> Verdict {
        let before = self.merged_digest;
        for at in self.merged_replies..self.replies.len() {
            self.merge(at, rule);
        }
        self.merged_replies = self.replies.len();
        if before != self.merged_digest {
            self.encoded = None;
        }
        let whole = self.merged_digest;
        let agrees = |reply: &Reply| reply.digest == whole && !reply.undecodable;
        if self.replies.iter().all(agrees) { Verdict::Agreed } else { Verdict::Differ }
    }

    fn merge(&mut self, at: usize, rule: ConflictRule) {
        let reply = &mut self.replies[at];
        let Some(record) = &reply.record else {
            return;
        };
        if reply.digest == self.merged_digest {
            return;
        }
        // The checksum was verified when the digest was read, so this record was encoded wrongly. Treat the record as
        // different from every other reply.
        let Ok(record) = Record::decode(record) else {
            reply.digest = None;
            reply.undecodable = true;
            return;
        };
        let first = self.merged_digest.is_none();
        if first {
            self.merged = record;
            self.merged_digest = reply.digest;
        } else {
            self.merged.merge(&record, rule);
            self.merged_digest = Some(self.merged.digest());
        }
    }

    /// The number of owners whose replies could be merged.
    pub(super) fn sound(&self) -> usize {
        self.replies.iter().filter(|reply| !reply.undecodable).count()
    }

    pub(super) fn covers(&self, seen: &History) -> bool {
        self.merged.history().includes(seen)
    }

    /// The greatest dots of `seen` that the merged record does not cover.
    pub(super) fn lacking(&self, seen: &History) -> Vec<Dot> {
        let counters = seen.covered().map(|(origin, counter)| Dot { origin, counter });
        let history = self.merged.history();
        // A single dot does not imply the earlier dots of its origin.
        let lacks = |dot: &Dot| history.up_to(dot.origin) < dot.counter;
        let singles = seen.dots().filter(|dot| !history.contains(*dot));
        counters.filter(lacks).chain(singles).collect()
    }

    pub(super) fn holds_merged(&self, place: usize) -> bool {
        let holds = |reply: &Reply| reply.digest == self.merged_digest && !reply.undecodable;
        self.reply(place).is_some_and(holds)
    }

    pub(super) fn is_stale(&self, place: usize) -> bool {
        self.has_replied(place) && !self.holds_merged(place)
    }

    pub(super) fn record(&self) -> &Record {
        &self.merged
    }

    /// The merged record as bytes, encoded once.
    pub(super) fn encoded(&mut self) -> Bytes {
        // Keep the feed dot of an equal reply, so that the read repair causes no new event in the change feed.
        let equal = self.replies.iter().filter_map(|reply| reply.record.as_ref());
        let mut equal = equal.filter(|record| Record::digest_unchecked(record) == self.merged_digest);
        let encode = || Record::with_feed_dot(self.merged.encode(), equal.find_map(|record| Record::feed_dot(record)));
        self.encoded.get_or_insert_with(encode).clone()
    }

    pub(super) fn explain(&self, place: usize) -> ExplainStep {
        match self.reply(place) {
            Some(Reply { same: true, .. }) => ExplainStep::Same,
            Some(Reply { record: Some(record), .. }) => {
                let record = Record::decode(record).unwrap_or_default();
                ExplainStep::Answered(record.dots().collect())
            }
            _ => ExplainStep::Absent,
        }
    }

    fn reply(&self, place: usize) -> Option<&Reply> {
        self.replies.iter().find(|reply| reply.place == place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::Extras;
    use crate::version::{Dot, Origin, RequestId, Stamp, Value, Version};

    fn record(origin: u64) -> Bytes {
        let version = Version {
            aliases: Vec::new(),
            extras: Extras::default(),
            repeated: false,
            dot: Dot { origin: Origin(origin), counter: 1 },
            request: RequestId::new(u128::from(origin)),
            stamp: Stamp::ZERO,
            value: Value::Live { bytes: Bytes::from_static(b"v"), attributes: None },
        };
        let mut record = Record::new();
        record.write(version, ConflictRule::Siblings);
        record.encode()
    }

    fn merge_of(replies: Vec<RecordReply>) -> ReadMerge {
        let mut merge = ReadMerge::default();
        for (place, reply) in replies.into_iter().enumerate() {
            assert!(merge.take(place, reply));
            if place == 0 {
                merge.compare_with(place);
            }
        }
        merge
    }

    #[test]
    fn matching_digests_or_all_absent_replies_need_no_read_repair() {
        let mut same = merge_of(vec![RecordReply::Record(record(1)), RecordReply::Same]);
        assert_eq!(same.update(ConflictRule::Siblings), Verdict::Agreed);
        let mut none = merge_of(vec![RecordReply::Absent, RecordReply::Absent]);
        assert_eq!(none.update(ConflictRule::Siblings), Verdict::Agreed);
        assert!(none.holds_merged(0));
    }

    #[test]
    fn read_repair_targets_every_owner_that_lacks_a_version() {
        let mut merge =
            merge_of(vec![RecordReply::Absent, RecordReply::Record(record(1)), RecordReply::Record(record(2))]);
        assert_eq!(merge.update(ConflictRule::Siblings), Verdict::Differ);
        assert!((0..3).all(|place| merge.is_stale(place)));
        assert_eq!(merge.record().siblings(), 2);
    }

    #[test]
    fn a_late_reply_with_a_new_version_changes_the_merged_record() {
        let mut merge = merge_of(vec![RecordReply::Record(record(1))]);
        assert_eq!(merge.update(ConflictRule::Siblings), Verdict::Agreed);
        let first = merge.encoded();
        assert!(!merge.has_news());
        assert!(merge.take(2, RecordReply::Record(record(2))));
        assert!(merge.has_news());
        assert_eq!(merge.update(ConflictRule::Siblings), Verdict::Differ);
        assert_ne!(merge.encoded(), first);
    }

    /// Another owner may reply before the one whose digest is compared.
    #[test]
    fn a_digest_match_with_a_stale_reply_needs_read_repair_too() {
        let mut merge = merge_of(vec![RecordReply::Absent]);
        assert!(merge.take(1, RecordReply::Record(record(1))));
        assert!(merge.take(2, RecordReply::Same));
        assert_eq!(merge.update(ConflictRule::Siblings), Verdict::Differ);
        assert!(merge.is_stale(2));
    }

    #[test]
    fn read_repair_is_repeated_when_a_late_reply_changes_the_merged_record() {
        let absent = RecordReply::Absent;
        let mut merge = merge_of(vec![absent, RecordReply::Record(record(1))]);
        merge.update(ConflictRule::Siblings);
        merge.sent_merged(0);
        assert!(!merge.is_stale(0));
        assert!(merge.take(2, RecordReply::Record(record(2))));
        merge.update(ConflictRule::Siblings);
        assert!((0..3).all(|place| merge.is_stale(place)));
    }
}
