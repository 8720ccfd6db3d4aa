//! The histories that buckets have for the time of a backup or an export (HISTORY.md, "Temporary histories").

use std::collections::BTreeSet;

use crate::bucket::is_of_nodes;
use crate::entropy::Entropy;
use crate::key::BucketId;
use crate::limits::{LEASES_MAX, LEASES_OF_BUCKET_MAX, TEMPORARY_HISTORIES_MAX};
use crate::message::client::RequestError;
use crate::message::hello::VERSION_OF_2_0;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, FeedState, LeasedHistories, Metadata};

impl Ring {
    /// The layout in which these buckets have a temporary history; `None` if the lease exists, or no bucket gets one.
    pub fn with_history_lease(&self, lease: u64, names: &[String]) -> Result<Option<Epoch>, RequestError> {
        self.require_version(VERSION_OF_2_0, "a temporary history")?;
        self.check_not_restoring()?;
        let leases = &self.leases().histories;
        if leases.contains_key(&lease) {
            return Ok(None);
        }
        if leases.len() >= LEASES_MAX {
            let cause = format!("{LEASES_MAX} backups and exports are running: wait for their end");
            return Err(RequestError::LayoutRefused { cause });
        }
        let mut count = self.buckets().filter(|bucket| bucket.has_temporary_history()).count();
        let mut buckets = BTreeSet::new();
        for name in names {
            let Ok(bucket) = self.bucket(name) else { continue };
            let needs_one = bucket.is_linearizable() && !bucket.has_history() && !is_of_nodes(name);
            if needs_one && (bucket.logs_changes() || count < TEMPORARY_HISTORIES_MAX) && buckets.insert(bucket.id) {
                count += usize::from(!bucket.logs_changes());
            }
        }
        if buckets.is_empty() {
            return Ok(None);
        }
        if leases.values().filter(|own| own.buckets == buckets).count() >= LEASES_OF_BUCKET_MAX {
            let cause = format!("{LEASES_OF_BUCKET_MAX} copies of these buckets are running: wait for their end");
            return Err(RequestError::LayoutRefused { cause });
        }
        let leased = LeasedHistories { buckets, renewals: 0 };
        Ok(Some(self.revised(|metadata| drop(metadata.leases.histories.insert(lease, leased)))))
    }

    /// The buckets of a lease that have a temporary history.
    pub fn leased_buckets(&self, lease: u64) -> BTreeSet<BucketId> {
        let mut buckets = self.leases().histories.get(&lease).map(|own| own.buckets.clone()).unwrap_or_default();
        buckets.retain(|id| self.bucket_of(*id).is_some_and(|bucket| bucket.has_temporary_history()));
        buckets
    }

    /// The layout in which acceptors refuse the writes that lack the histories of a lease; `None` if they do so already.
    pub fn with_fence(&self, lease: u64) -> Option<Epoch> {
        let buckets = self.leased_buckets(lease);
        let is_fenced = buckets.is_subset(&self.leases().fenced);
        (!is_fenced).then(|| self.revised(|metadata| metadata.leases.fenced.extend(buckets)))
    }

    /// `None` if the lease has ended.
    pub fn with_renewed_lease(&self, lease: u64) -> Option<Epoch> {
        let mut leased = self.leases().histories.get(&lease)?.clone();
        leased.renewals += 1;
        Some(self.revised(|metadata| drop(metadata.leases.histories.insert(lease, leased))))
    }

    pub fn without_history_lease(&self, lease: u64) -> Option<Epoch> {
        self.leases().histories.get(&lease)?;
        Some(self.revised(|metadata| drop(metadata.leases.histories.remove(&lease))))
    }

    pub(super) fn revised(&self, change: impl FnOnce(&mut Metadata)) -> Epoch {
        self.layout.state().epoch.revised(change)
    }
}

impl Metadata {
    /// Gives exactly the leased buckets a temporary history, and forgets the loads whose buckets were deleted.
    pub(super) fn follow_leases(&mut self, entropy: &mut dyn Entropy) {
        let leased = BTreeSet::from_iter(self.leases.histories.values().flat_map(|own| own.buckets.iter().copied()));
        let (mut temporary, mut loading) = (BTreeSet::new(), BTreeSet::new());
        for position in 0..self.buckets.len() {
            let bucket = &self.buckets[position];
            let (id, has_feed) = (bucket.id, bucket.has_feed());
            let is_wanted = leased.contains(&id) && !bucket.has_history();
            if bucket.is_loading() {
                loading.insert(id);
            }
            if is_wanted {
                temporary.insert(id);
            }
            if bucket.has_temporary_history() == is_wanted {
                continue;
            }
            self.buckets[position].set_temporary_history(is_wanted);
            if !has_feed {
                self.feeds.retain(|(own, _)| *own != id);
                self.feeds.extend(is_wanted.then(|| (id, FeedState { nonce: entropy.next_u64(), kept_from: 0 })));
            }
        }
        self.leases.fenced.retain(|id| temporary.contains(id));
        self.leases.loads.retain(|id, _| loading.contains(id));
    }
}
