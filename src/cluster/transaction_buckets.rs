//! The buckets for transaction records, which come and go in the metadata revisions of the buckets that need them. A
//! transaction therefore never waits for a majority of the members.

use std::collections::BTreeSet;

use crate::bucket::Bucket;
use crate::entropy::Entropy;
use crate::keyspace::Keyspace;
use crate::layout::Epoch;
use crate::ring::Ring;
use crate::transaction::Plan;

impl Ring {
    /// `next` with a bucket of transaction records in each keyspace that has a linearizable bucket, and without those
    /// whose records can decide no intent any more.
    pub fn with_transaction_buckets(&self, mut next: Epoch, entropy: &mut dyn Entropy) -> Epoch {
        let metadata = &mut next.metadata;
        // Until a restore ends, the cluster must equal its backup.
        if metadata.restoring.is_some() {
            return next;
        }
        let mut keyspaces = BTreeSet::new();
        let mut existing = Vec::new();
        for bucket in &metadata.buckets {
            if bucket.holds_transactions() {
                existing.push((bucket.keyspace(), bucket.id));
            } else if bucket.is_linearizable() {
                keyspaces.insert(bucket.keyspace());
            }
        }
        for (keyspace, id) in existing {
            let may_have_intents = |other: &Keyspace| Plan::record_rank(*other) <= Plan::record_rank(keyspace);
            if !keyspaces.iter().any(may_have_intents) {
                metadata.buckets.retain(|bucket| bucket.id != id);
                metadata.note_deleted(id);
            }
        }
        for keyspace in keyspaces {
            let mut records = Bucket::of_transactions(keyspace);
            if metadata.buckets.iter().all(|bucket| bucket.name != records.name) {
                let known = self.buckets().map(|bucket| &**bucket).chain(&metadata.buckets);
                records.id = Self::new(self.layout.clone(), known.cloned()).fresh_id(&records, entropy);
                metadata.buckets.push(records);
            }
        }
        next
    }
}
