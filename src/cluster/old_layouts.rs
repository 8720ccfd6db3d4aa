//! The stored layouts of the cluster versions 1 and 2, as layouts of the oldest version that this build speaks.
//!
//! Each node converts its own copies, without Paxos. The result therefore depends on the layout alone, and keeps its
//! revision: nodes that had one layout still have one, and a node that was behind still follows the others.

use std::collections::BTreeSet;

use bytes::Bytes;
use rmpv::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::message::hello::CLUSTER_VERSIONS;
use crate::message::{DecodeError, Kind, decode_stored, encode_stored};
use crate::ring::layout::{Epoch, Metadata};

/// The length of the marker with which [`encode_stored`] begins.
const MARKER_LEN: usize = 2;

/// Converts each epoch in an entry of a node's metadata, which is its layout or its vote.
pub fn migrate_layouts(stored: &[u8]) -> Result<Bytes, DecodeError> {
    let (marker, mut entry) = split(stored)?;
    migrate_within(&mut entry, marker)?;
    Ok(joined(marker, &entry).into())
}

/// Gives the bucket `redis` the number 0. The first form of format 9 had the databases in a setting, with that default.
pub fn number_first_database(buckets: &mut [Bucket]) {
    for bucket in buckets {
        if bucket.name == "redis" && bucket.conflict.keeps_greatest_stamp() {
            bucket.redis_database = Some(0);
        }
    }
}

fn migrate_within(value: &mut Value, marker: &[u8]) -> Result<(), DecodeError> {
    let is_epoch = value["metadata"]["version"].is_u64();
    if is_epoch {
        let has_first_form = field(value, "growths").is_none();
        if has_first_form {
            leave_first_form(value);
        }
        let mut epoch: Epoch = decode_stored(&joined(marker, value))?;
        if has_first_form {
            number_first_database(&mut epoch.metadata.buckets);
        }
        // Until a restore ends, the cluster must equal its backup. The end of the restore derives the buckets.
        if epoch.metadata.version == 1 && epoch.metadata.restoring.is_none() {
            add_transaction_buckets(&mut epoch.metadata);
        }
        epoch.metadata.version = epoch.metadata.version.max(CLUSTER_VERSIONS.min);
        *value = split(&encode_stored(&epoch))?.1;
        return Ok(());
    }
    match value {
        Value::Array(items) => items.iter_mut().try_for_each(|item| migrate_within(item, marker)),
        Value::Map(fields) => fields.iter_mut().try_for_each(|(_, item)| migrate_within(item, marker)),
        _ => Ok(()),
    }
}

/// Gives an epoch in the first form of format 9 the fields of the present form.
fn leave_first_form(epoch: &mut Value) -> Option<()> {
    insert(epoch, "growths", Value::Array(Vec::new()));
    let metadata = field(epoch, "metadata")?;
    // No cursor of the first form decodes, so no feed needs to tell the cursors from before its end.
    remove(metadata, "ended_feeds");
    insert(metadata, "feeds", Value::Array(Vec::new()));
    if let Value::Array(buckets) = field(metadata, "buckets")? {
        for bucket in buckets {
            // The rule `refuse` kept siblings too, with strict quorums.
            if field(bucket, "conflict")?.as_str() == Some("refuse") {
                insert(bucket, "conflict", "siblings".into());
                insert(bucket, "strict", true.into());
            }
        }
    }
    Some(())
}

/// Adds the buckets of transaction records, which cluster version 1 lacks. An id depends on no other bucket, unless
/// that one has it, so layouts of different revisions agree on it.
fn add_transaction_buckets(metadata: &mut Metadata) {
    let linearizable = metadata.buckets.iter().filter(|bucket| bucket.is_linearizable());
    for keyspace in BTreeSet::from_iter(linearizable.map(Bucket::keyspace)) {
        let mut bucket = Bucket::of_transactions(keyspace);
        for seed in 0.. {
            let hash = xxh3_64_with_seed(bucket.name.as_bytes(), seed) as u32;
            bucket.id = BucketId::drawn(hash, (bucket.ordered, bucket.partitioned), hash);
            if !metadata.deleted.contains(&bucket.id) && metadata.buckets.iter().all(|other| other.id != bucket.id) {
                break;
            }
        }
        metadata.buckets.push(bucket);
    }
}

fn split(stored: &[u8]) -> Result<(&[u8], Value), DecodeError> {
    let (marker, mut body) = stored.split_at(MARKER_LEN.min(stored.len()));
    match rmpv::decode::read_value(&mut body) {
        Ok(value) => Ok((marker, value)),
        Err(error) => Err(DecodeError { kind: Kind::NONE, len: stored.len(), cause: error.to_string() }),
    }
}

fn joined(marker: &[u8], value: &Value) -> Vec<u8> {
    let mut stored = marker.to_vec();
    // A write to a vector does not fail.
    let _ = rmpv::encode::write_value(&mut stored, value);
    stored
}

fn field<'a>(value: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    let Value::Map(fields) = value else { return None };
    fields.iter_mut().find(|(key, _)| key.as_str() == Some(name)).map(|(_, value)| value)
}

fn remove(value: &mut Value, name: &str) {
    if let Value::Map(fields) = value {
        fields.retain(|(key, _)| key.as_str() != Some(name));
    }
}

fn insert(value: &mut Value, name: &str, item: Value) {
    remove(value, name);
    if let Value::Map(fields) = value {
        fields.push((name.into(), item));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::NodeId;
    use crate::ring::layout::{LayoutMember, LayoutState, Phase};
    use crate::version::ConflictRule;

    fn layout(version: u16, replicas: &[u8]) -> LayoutState {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let first = Epoch::first(vec![member], 2);
        let epoch = first.revised(|metadata| {
            metadata.version = version;
            for &n in replicas {
                let (id, name) = (BucketId(n.into()), format!("locks-{n}"));
                let conflict = ConflictRule::Linearizable;
                metadata.buckets.push(Bucket { id, name, conflict, ..Bucket::default_bucket(n) });
            }
        });
        LayoutState { epoch: epoch.clone(), phase: Phase::Copying, former: Some(epoch) }
    }

    fn migrated(layout: &LayoutState) -> LayoutState {
        LayoutState::parse(&migrate_layouts(&layout.to_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn version_2_changes_only_its_number_and_a_later_version_nothing() {
        assert_eq!(migrated(&layout(2, &[3])), layout(CLUSTER_VERSIONS.min, &[3]));
        assert_eq!(migrated(&layout(CLUSTER_VERSIONS.max, &[3])), layout(CLUSTER_VERSIONS.max, &[3]));
    }

    #[test]
    fn nodes_at_different_revisions_of_version_1_get_the_same_bucket_of_transactions_once() {
        let (behind, ahead) = (migrated(&layout(1, &[3])), migrated(&layout(1, &[3, 1])));
        let [_, derived] = &behind.epoch.metadata.buckets[..] else { panic!("{behind:?}") };
        assert_eq!(derived.name, "@transactions.3");
        assert!(ahead.epoch.metadata.buckets.contains(derived) && ahead.epoch.metadata.buckets.len() == 4);
        assert_eq!(migrated(&ahead), ahead);
    }

    #[test]
    fn a_damaged_entry_is_an_error() {
        let stored = layout(1, &[3]).to_bytes();
        for len in 0..stored.len() {
            assert!(migrate_layouts(&stored[..len]).is_err(), "{len}");
        }
    }
}
