//! What the policy of a bucket promises of one of its keys, and what excuses that it is not kept.
//!
//! W owners have what was acknowledged, and r of n answer a read: r + w − n of those who have it
//! are among them at least. In a buffered bucket an owner that loses power forgets what it has not
//! synced; which owner has forgotten what of which value is known exactly. So a read may miss
//! something only while that many owners have forgotten it, and it is lost for good only if W
//! have, and no acknowledgement has counted a synced copy.
//!
//! By zone, W owners are a majority in each zone, or in one. What each zone has acknowledged, every
//! zone shows; what one zone has, the clients of that zone see, and a run must have no others.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::ring::quorum::QuorumKind;

use crate::history::{BucketKey, DroppedIds, History, LostFact, UnsyncedLoss};

/// What is promised of one key.
pub(super) struct Promise<'a> {
    policy: &'a Bucket,
    /// The policy with each replication factor that the bucket may have had.
    policies: Vec<Bucket>,
    least_w: u8,
    /// Whether fallbacks count for its quorums: then two of them need not meet.
    has_fallbacks: bool,
    /// Whether a read writes back what owners lack.
    repairs_reads: bool,
    dropped_ids: Option<&'a DroppedIds>,
    unsynced_losses: Vec<&'a UnsyncedLoss>,
}

impl<'a> Promise<'a> {
    /// What a history knows of a key's bucket, and of what was forgotten of the key.
    pub(super) fn of(history: &'a History, key: &BucketKey) -> Option<Self> {
        let policy = history.buckets.get(&*key.bucket)?;
        let unsynced_losses = history.unsynced_losses.iter();
        Some(Self {
            policy,
            policies: history.policies_of(policy),
            least_w: history.least_w(policy),
            has_fallbacks: history.has_fallbacks(policy),
            repairs_reads: !history.without_read_repair,
            dropped_ids: history.dropped_ids.get(key),
            unsynced_losses: unsynced_losses.filter(|one| one.key == *key).collect(),
        })
    }

    /// Whether what a read has shown is shown by every later one: two reads have an owner in
    /// common, the first has written back what it has shown, and an owner shows nothing that it may
    /// forget.
    pub(super) fn shows_stay(&self) -> bool {
        let meet = match self.policy.r {
            QuorumKind::Count(_) => {
                self.policies.iter().all(|policy| 2 * policy.r.count() > policy.n) && !self.has_fallbacks
            }
            QuorumKind::Quorum | QuorumKind::All => !self.has_fallbacks,
            QuorumKind::Each => true,
            QuorumKind::Local => false,
        };
        meet && self.repairs_reads && self.policy.durability.is_synced()
    }

    /// What the key's owners have dropped of the ids that they remembered.
    pub(super) fn dropped_ids(&self) -> Option<&'a DroppedIds> {
        self.dropped_ids
    }

    /// Whether all who had to remember the id of a put have dropped it.
    pub(super) fn is_id_dropped(&self, value: &str) -> bool {
        let owners = self.dropped_ids.map_or(0, |ids| ids.owners(value, Duration::MAX));
        owners >= self.w()
    }

    /// The owners that answer a read and have what was acknowledged before.
    fn meet(&self) -> u8 {
        let meet = |Bucket { n, r, w, .. }: &Bucket| match (r, w) {
            (QuorumKind::Local, QuorumKind::Local | QuorumKind::Each) => 1,
            (QuorumKind::Each, QuorumKind::Local) => 1,
            (r, w) => (r.least(*n) + w.least(*n)).saturating_sub(*n),
        };
        self.policies.iter().map(meet).min().unwrap_or(0)
    }

    /// The least number of owners that have what was acknowledged.
    fn w(&self) -> usize {
        usize::from(self.least_w)
    }

    /// Whether an acknowledgement promises that it is synced.
    pub(super) fn is_synced(&self) -> bool {
        self.policy.durability.is_synced()
    }

    /// Whether a read of that time may lack what was acknowledged before.
    pub(super) fn excuses(&self, what: LostFact, value: &str, (asked, ended): (Duration, Duration)) -> bool {
        let meets = |one: &&&UnsyncedLoss| one.from <= ended && one.until.is_none_or(|until| asked <= until);
        self.owners(what, value, meets) >= usize::from(self.meet().max(1))
    }

    /// Whether it may be gone for good.
    pub(super) fn is_lost_unsynced(&self, what: LostFact, value: &str) -> bool {
        let open = |one: &&&UnsyncedLoss| one.until.is_none();
        self.owners(what, value, open) >= self.w()
    }

    /// How many owners have forgotten it.
    fn owners(&self, what: LostFact, value: &str, when: impl Fn(&&&'a UnsyncedLoss) -> bool) -> usize {
        let unsynced_losses = self.unsynced_losses.iter().filter(|one| one.what == what && one.value == value);
        let owners: BTreeSet<u64> = unsynced_losses.filter(when).map(|one| one.owner).collect();
        owners.len()
    }
}

#[cfg(test)]
mod tests;
