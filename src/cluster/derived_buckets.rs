//! The buckets that the nodes keep for other buckets: for transaction records, for index entries, for all tables, and
//! for histories.
//!
//! They come and go in the metadata revisions of the buckets that need them, so no transaction and no write of an item
//! waits for a majority of the members.

use std::collections::{BTreeMap, BTreeSet};

use crate::bucket::Bucket;
use crate::coordination::transaction::Plan;
use crate::entropy::Entropy;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, Metadata};

impl Ring {
    /// `next` with exactly the derived buckets that its other buckets need. Every proposed revision passes through here.
    pub fn with_derived_buckets(&self, mut next: Epoch, entropy: &mut dyn Entropy) -> Epoch {
        let metadata = &mut next.metadata;
        // Until a restore ends, the cluster must equal its backup.
        if metadata.restoring.is_some() {
            return next;
        }
        metadata.follow_leases(entropy);
        metadata.purge_surplus_streams();
        let mut missing = needed_buckets(metadata);
        let mut unused = Vec::new();
        for bucket in metadata.buckets.iter().filter(|bucket| bucket.is_derived()) {
            if missing.remove(&bucket.name).is_none() {
                unused.push(bucket.id);
            }
        }
        for id in unused {
            metadata.buckets.retain(|bucket| bucket.id != id);
            metadata.note_deleted(id);
        }
        for mut bucket in missing.into_values() {
            let known = self.buckets().map(|bucket| &**bucket).chain(&metadata.buckets);
            bucket.id = Self::new(self.layout.clone(), known.cloned()).fresh_id(&bucket, entropy);
            metadata.buckets.push(bucket);
        }
        next
    }
}

/// The derived buckets that the metadata needs, by name. A bucket that does not exist yet has no id.
fn needed_buckets(metadata: &Metadata) -> BTreeMap<String, Bucket> {
    let mut needed = Vec::new();
    let mut has_tables = false;
    let mut keyspaces = BTreeSet::new();
    for bucket in metadata.buckets.iter().filter(|bucket| bucket.is_linearizable() && !bucket.is_derived()) {
        keyspaces.insert(bucket.keyspace());
        if bucket.logs_changes() {
            needed.push(Bucket::of_history(bucket));
        }
        if let Some(schema) = &bucket.table
            && !bucket.is_deleted()
        {
            has_tables = true;
            if schema.has_global_indexes() {
                needed.push(Bucket::of_indexes(bucket));
            }
        }
    }
    if has_tables {
        let shared = Bucket::of_all_tables();
        keyspaces.insert(shared.keyspace());
        needed.push(shared);
    }
    // Keep the transaction records of an unused keyspace while they may decide intents in a keyspace of a lower rank.
    let lowest_rank = keyspaces.iter().map(|keyspace| Plan::record_rank(*keyspace)).min();
    for bucket in metadata.buckets.iter().filter(|bucket| bucket.holds_transactions()) {
        if lowest_rank.is_some_and(|lowest| lowest <= Plan::record_rank(bucket.keyspace())) {
            keyspaces.insert(bucket.keyspace());
        }
    }
    needed.extend(keyspaces.into_iter().map(Bucket::of_transactions));
    needed.into_iter().map(|bucket| (bucket.name.clone(), bucket)).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::key::BucketId;
    use crate::node::NodeId;
    use crate::ring::layout::{Layout, LayoutMember};
    use crate::version::ConflictRule;

    struct Counting(u64);

    impl Entropy for Counting {
        fn next_u64(&mut self) -> u64 {
            self.0 += 1 << 40;
            self.0
        }
    }

    fn registers(name: &str, n: u8) -> Bucket {
        let (name, conflict) = (name.to_owned(), ConflictRule::Linearizable);
        Bucket { name, conflict, id: BucketId(n.into()), ..Bucket::default_bucket(n) }.resolved()
    }

    /// The names of the buckets of a revision with these buckets, and the number of buckets that it deletes.
    fn revised(buckets: Vec<Bucket>, restoring: Option<&str>) -> (Vec<String>, usize) {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let ring = Ring::new(Arc::new(Layout::first(vec![member], 1)), []);
        let next = ring.layout().state().epoch.revised(|metadata| {
            metadata.buckets = buckets.into();
            metadata.restoring = restoring.map(str::to_owned);
        });
        let metadata = ring.with_derived_buckets(next, &mut Counting(0)).metadata;
        (metadata.buckets.iter().map(|bucket| bucket.name.clone()).collect(), metadata.deleted.len())
    }

    #[test]
    fn a_linearizable_bucket_gets_a_bucket_for_transaction_records_unless_a_restore_is_running() {
        assert_eq!(revised(vec![registers("locks", 3)], None).0, ["locks", "@transactions.3"]);
        assert_eq!(revised(vec![registers("locks", 3)], Some("backup")).0, ["locks"]);
    }

    #[test]
    fn the_derived_buckets_of_a_deleted_table_go_in_one_revision() {
        let table = registers("orders", 3);
        let derived = [Bucket::of_indexes(&table), Bucket::of_all_tables(), Bucket::of_transactions(table.keyspace())];
        let derived = derived.into_iter().zip(10..).map(|(bucket, id)| Bucket { id: BucketId(id), ..bucket });
        assert_eq!(revised(derived.collect(), None), (Vec::new(), 3));
    }
}
