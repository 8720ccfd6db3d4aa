//! The part of the job `cleanup` that discards the records of deleted buckets (REPLICATION.md, section 10).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Delivered, StepReport};
use cartwheel::message::client::JobKind;
use cartwheel::replica::{Action, Delivery};
use cartwheel::ring::Target;
use cartwheel::store::{Family, HintKey, Range, StoredKey, successor};

use super::context::NodeContext;
use super::streams::page_bytes;

/// The time before a sweep, in which the writes in flight to a deleted bucket end. The scrub finds any later ones.
const SWEEP_AFTER: Duration = Duration::from_secs(2);

/// The longest pause before a sweep is repeated: a damaged table fails every sweep.
const SWEEP_AGAIN_MAX: Duration = Duration::from_secs(600);

/// Reads the whole store once after each deletion, or after several deletions together.
pub async fn sweep_deleted_buckets(node: Arc<NodeContext>) {
    let mut pause = SWEEP_AFTER;
    loop {
        let (changed, last) = (node.shards.ring.changed(), node.ring().last_deleted());
        if node.rebuild.swept() == last {
            changed.await;
            continue;
        }
        tokio::time::sleep(SWEEP_AFTER).await;
        let swept = node.sweep().await;
        if swept == Some(true) {
            pause = SWEEP_AFTER;
            node.rebuild.set_swept(last);
            // If the state is lost, the sweep is repeated.
            let _ = node.save_store_state().await;
        } else if swept.is_some() {
            tokio::time::sleep(pause).await;
            pause = SWEEP_AGAIN_MAX.min(pause * 2);
        }
    }
}

impl NodeContext {
    /// Returns whether every record was read, and every discard has succeeded; `None` if the job is paused.
    async fn sweep(&self) -> Option<bool> {
        let mut is_whole = true;
        for partition in (0..=u16::MAX).take(1 << self.partition_bits()) {
            let [high, low] = partition.to_be_bytes();
            let (mut from, until) = (Bytes::from(vec![high, low]), Bytes::from(vec![high, low, u8::MAX]));
            loop {
                let permit = self.scheduler.admit(JobKind::Cleanup).await.ok()?;
                let range = Range {
                    family: Family::Objects,
                    from,
                    until: until.clone(),
                    entries_max: usize::MAX,
                    bytes_max: page_bytes(permit.grant),
                    is_reversed: false,
                };
                // The scrub reports a partition that can't be read.
                let read = self.reader.read(range).await.inspect_err(|_| is_whole = false).unwrap_or_default();
                let outcome = self.discard_deleted(&read.entries).await;
                is_whole &= outcome.delivered == outcome.tried;
                let bytes = read.entries.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum();
                permit.finish(StepReport {
                    outcome,
                    bytes,
                    delay_factor: self.delay_factor(JobKind::Cleanup),
                    ..StepReport::default()
                });
                match read.entries.last() {
                    Some((last, _)) if !read.whole => from = successor(last),
                    _ => break,
                }
            }
        }
        Some(is_whole)
    }

    /// Discards those of these records that belong to deleted buckets.
    pub(super) async fn discard_deleted(&self, records: &[(Bytes, Bytes)]) -> Delivered {
        let ring = self.ring();
        if ring.last_deleted().is_none() {
            return Delivered::default();
        }
        let keys = records.iter().filter_map(|(key, _)| StoredKey::parse(key.clone()).ok());
        let keys = keys.filter(|key| ring.is_deleted(key.bucket()));
        let actions: Vec<_> = keys.filter_map(|key| Some((self.local_target(key)?, Action::Discard))).collect();
        let tried = u32::try_from(actions.len()).unwrap_or(u32::MAX);
        Delivered { tried, delivered: self.execute(actions).await }
    }

    /// Discards a hinted record of a deleted bucket, and then its hint. Returns whether both are gone.
    pub(super) async fn discard_hinted(&self, HintKey { owner, key }: HintKey) -> bool {
        let delivery =
            Delivery { record: Bytes::new(), held_by: vec![owner], missed_by: Vec::new(), on_fallback: false };
        let actions = [Action::Discard, Action::Delivered(Box::new(delivery))];
        let actions = actions.into_iter().filter_map(|action| Some((self.local_target(key.clone())?, action)));
        self.execute(actions.collect()).await == 2
    }

    /// The target of an action on a local record, also of a slice that this node does not own. The record of a deleted
    /// bucket borrows the policy of another bucket.
    pub(super) fn local_target(&self, key: StoredKey) -> Option<Target> {
        let ring = self.ring();
        let bucket = ring.bucket_of(key.bucket()).or_else(|| ring.buckets().next())?;
        Some(Target { stored: key.clone(), ..ring.target(bucket, &key.key()) })
    }
}
