//! A backup, from the check of the nodes to the finished manifest.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU64;
use std::pin::pin;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{BackupEnd, ExportedMetadata, MetadataExport, SliceLeaves};
use cartwheel::node::NodeId;
use cartwheel::table_buckets::TABLES_BUCKET;
use futures::future::join_all;
use futures::stream::{self, FusedStream};
use futures::{FutureExt, StreamExt};
use tokio::time::Instant;

use crate::change_copy::{Histories, PATIENCE};
use crate::manifest::{Format, Manifest, new_id, number_of};
use crate::meter::{Meter, Totals};
use crate::nodes::{Nodes, Target};
use crate::prepare::prepare;
use crate::repository::Listed;
use crate::slice_index::SliceIndex;
use crate::slice_reader::SliceReader;
use crate::temporary_history::TemporaryHistories;
use crate::{BackupError, Repository};

/// Slices that are read at a time. Each holds up to two segments in memory.
const SLICES_AT_ONCE: usize = 6;

/// The first and the longest interval between two checkpoints. The interval doubles.
const SAVE_FIRST: Duration = Duration::from_secs(1);
const SAVE_MAX: Duration = Duration::from_secs(60);

pub struct BackupOptions {
    /// The names of the buckets to back up; empty for all.
    pub selection: BTreeSet<String>,
    pub rate: Option<NonZeroU64>,
    /// True to reuse no segment of an earlier backup.
    pub is_full: bool,
    pub is_best_effort: bool,
    pub prepare_timeout: Duration,
}

pub async fn create(
    target: &Target<'_>,
    repository: &Repository,
    options: &BackupOptions,
) -> Result<(Manifest, Totals), BackupError> {
    let nodes = Nodes::connect(target).await?;
    let mut manifest = first_checkpoint(&nodes, repository, options).await?;
    let temporary = TemporaryHistories::begin(target.client, &manifest.buckets).await;
    if let Err(error) = &temporary.buckets {
        repository.note(&format!("warning: the buckets without a history can't get a temporary one: {error}"));
    }
    let copied = copy(target, (&nodes, &temporary), repository, &mut manifest, options);
    let (totals, checkpoints) = temporary.keep_during(copied).await?;
    manifest.may_split_transactions = !manifest.is_one_instant();
    for note in [manifest.instant_note(), manifest.transaction_warning()].iter().flatten() {
        repository.note(note);
    }
    // A complete backup without a bucket that was asked for would let `prune` delete the backups that have it.
    select(&mut manifest.buckets, &options.selection)?;
    repository.check_files(&manifest).await?;
    manifest.is_finished = true;
    repository.save(&mut manifest, checkpoints + 1).await?;
    if !manifest.is_best_effort
        && options.selection.is_empty()
        && let Err(error) = target.client.ask(&BackupEnd {}).await
    {
        repository.note(&format!(
            "the backup is complete, but the cluster's metric of the last backup is not updated: {error}"
        ));
    }
    Ok((manifest, totals))
}

/// Copies the records, and the changes up to the instant. Also returns the number of the last checkpoint.
async fn copy(
    target: &Target<'_>,
    (nodes, temporary): (&Nodes, &TemporaryHistories<'_>),
    repository: &Repository,
    manifest: &mut Manifest,
    options: &BackupOptions,
) -> Result<(Totals, u32), BackupError> {
    let histories = Histories { client: target.client, patience: PATIENCE.min(options.prepare_timeout) };
    let logged = Vec::from_iter(manifest.buckets.iter().filter(|bucket| temporary.cover(bucket)).cloned());
    // The repair then gives every owner the trims of all segments before the first of this file.
    let mut first_changes = histories.begin(repository, logged).await;
    if let Some(file) = first_changes.take_if(|_| failpoints::is_planted(PlantedBug::TakeTheInstantBeforeTheCopy)) {
        manifest.instant = histories.finish(repository, manifest, file).await?;
    }
    if !failpoints::is_planted(PlantedBug::BackUpUnrepaired) {
        prepare(nodes, &*repository.host, options.prepare_timeout).await?;
    }
    // This checkpoint keeps `prune` away from the segments that the backup reuses or writes.
    repository.save(manifest, 0).await?;
    let read = read_slices(nodes, repository, manifest, options.rate).await?;
    follow_deletions(nodes, repository, manifest).await?;
    if let Some(file) = first_changes {
        manifest.instant = histories.finish(repository, manifest, file).await?;
    }
    for bucket in &mut manifest.buckets {
        bucket.set_temporary_history(false);
    }
    Ok(read)
}

/// The manifest of a backup that begins now, with the slices of its base.
async fn first_checkpoint(
    nodes: &Nodes,
    repository: &Repository,
    options: &BackupOptions,
) -> Result<Manifest, BackupError> {
    let mut metadata = nodes.metadata().await?;
    if let Some(backup) = metadata.restoring {
        return Err(BackupError::Restoring { backup });
    }
    let mut skipped = BTreeSet::from_iter(metadata.buckets.iter().map(|bucket| bucket.id).chain(metadata.deleted));
    select(&mut metadata.buckets, &options.selection)?;
    let covered = check_coverage(nodes, &metadata.buckets);
    let is_best_effort = covered.is_err();
    if !options.is_best_effort {
        covered?;
    }
    if !nodes.down.is_empty() {
        repository.note(&format!("backing up without {}", nodes.down_as_text()));
    }
    let (backups, host) = (repository.backups().await?, &*repository.host);
    let base = base(repository, &backups, &nodes.cluster, &options.selection).await?;
    skipped.retain(|id| metadata.buckets.iter().all(|bucket| bucket.id != *id));
    let newest = backups.first().map_or("", |newest| &newest.id);
    let number =
        number_of(newest).checked_add(1).ok_or_else(|| BackupError::LastNumber { backup: newest.to_owned() })?;
    let mut manifest = Manifest {
        format: Format::Compressed,
        skipped,
        id: new_id(number, host.now(), host.random()),
        cluster: nodes.cluster.clone(),
        partition_bits: nodes.partition_bits(),
        is_finished: false,
        is_best_effort,
        may_split_transactions: false,
        omitted: Vec::new(),
        saved: 0,
        selection: options.selection.clone(),
        buckets: metadata.buckets,
        users: metadata.users,
        slices: Vec::new(),
        instant: None,
    };
    if let Some(base) = base.filter(|_| !options.is_full) {
        inherit(&mut manifest, base);
    }
    Ok(manifest)
}

/// Keeps the selected buckets (all if `selection` is empty), and the internal buckets that a selected table needs.
fn select(buckets: &mut Vec<Bucket>, selection: &BTreeSet<String>) -> Result<(), BackupError> {
    // Segments and outboxes that are copied at different times would have gaps, so a restore starts a new history.
    buckets.retain(|bucket| !bucket.holds_history() && !bucket.is_deleted() && !bucket.is_loading());
    if let Some(name) = selection.iter().find(|name| buckets.iter().all(|bucket| bucket.name != **name)) {
        return Err(BackupError::NoSuchBucket { bucket: name.clone() });
    }
    let mut wanted = selection.clone();
    for table in buckets.iter().filter(|bucket| bucket.table.is_some() && selection.contains(&bucket.name)) {
        wanted.extend([table.indexes_name(), TABLES_BUCKET.to_owned()]);
    }
    buckets.retain(|bucket| wanted.is_empty() || wanted.contains(&bucket.name));
    Ok(())
}

/// Updates the manifest for buckets that were truncated or deleted during the backup, whose records it holds only in
/// part: they are recorded as empty, or left out.
async fn follow_deletions(nodes: &Nodes, repository: &Repository, manifest: &mut Manifest) -> Result<(), BackupError> {
    let exports = join_all(nodes.up.values().map(|client| client.ask(&MetadataExport {}))).await;
    // A node may have failed during the backup, which then went on with the other owners.
    let newest = exports.into_iter().max_by_key(|export| export.as_ref().ok().map(|own| own.revision));
    let Some(ExportedMetadata { buckets: current, users, deleted, .. }) = newest.transpose()? else {
        return Ok(());
    };
    // The deletion of a bucket revokes its roles, which must not return for a new bucket of the same name.
    manifest.users = users;
    for bucket in std::mem::take(&mut manifest.buckets) {
        let name = &bucket.name;
        if current.iter().all(|own| own.id != bucket.id) {
            manifest.skipped.insert(bucket.id);
        }
        // The current policies of all buckets fit together: no two have the same Redis database.
        match current.iter().find(|successor| successor.name == *name) {
            Some(successor) => {
                if successor.id != bucket.id {
                    repository.note(&format!(
                        "warning: {name} was truncated or loaded during the backup, and is recorded as empty"
                    ));
                }
                manifest.buckets.push(successor.clone());
            }
            None => repository.note(&format!("warning: {name} was deleted during the backup, and is left out")),
        }
    }
    manifest.slices.retain(|slice| manifest.buckets.iter().any(|bucket| bucket.keyspace() == slice.keyspace));
    if manifest.may_split_transactions {
        // The newest deletions come first, since a restore may keep only some of these ids.
        let all = current.iter().map(|bucket| bucket.id).chain(deleted.into_iter().rev());
        manifest.omitted = all.filter(|id| manifest.buckets.iter().all(|bucket| bucket.id != *id)).collect();
    }
    Ok(())
}

/// Fails if an acknowledged write may be only on nodes that are down.
fn check_coverage(nodes: &Nodes, buckets: &[Bucket]) -> Result<(), BackupError> {
    let down: Vec<_> = nodes.down.keys().copied().collect();
    for slice in nodes.slices(buckets) {
        let mut buckets = buckets.iter().filter(|bucket| bucket.keyspace() == slice.keyspace);
        if let Some(w) = buckets.find_map(|bucket| exposed_quorum(bucket, nodes.owners(slice), &down)) {
            let SliceLeaves { partition, n, .. } = nodes.leaves(slice);
            return Err(BackupError::TooFewOwners { partition, n, w, down: nodes.down_as_text() });
        }
    }
    Ok(())
}

/// The base of an incremental backup: the newest intact manifest, finished or not. Fails if that manifest
/// is of another cluster or bucket selection.
async fn base(
    repository: &Repository,
    backups: &[Listed],
    cluster: &str,
    selection: &BTreeSet<String>,
) -> Result<Option<Manifest>, BackupError> {
    for backup in backups {
        match repository.manifest(backup).await {
            // A restore takes the newest backup, and a prune keeps the newest ones, so all must have the same buckets.
            Ok(base) if base.cluster == cluster && base.selection != *selection => {
                let names = Vec::from_iter(base.selection).join(", ");
                let selection = if names.is_empty() { "all buckets".to_owned() } else { format!("only {names}") };
                return Err(BackupError::OtherSelection { location: repository.name.clone(), selection });
            }
            Ok(base) if base.cluster == cluster => return Ok(Some(base)),
            Ok(Manifest { cluster, .. }) => {
                let location = repository.name.clone();
                return Err(BackupError::OtherCluster { location, cluster });
            }
            Err(BackupError::Damaged { file, cause }) => repository.note(&format!("skipping {file}: {cause}")),
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Gives a new manifest the slices of its base, without the segments of buckets that were deleted since.
fn inherit(manifest: &mut Manifest, mut base: Manifest) {
    let buckets = manifest.bucket_ids();
    // The formats have different sums. A skipped bucket that is wanted now would look unchanged.
    if base.format != manifest.format || !base.skipped.is_disjoint(&buckets) {
        return;
    }
    base.buckets.retain(|old| !buckets.contains(&old.id));
    manifest.skipped.extend(base.bucket_ids().into_iter().chain(base.skipped));
    for slice in &mut base.slices {
        slice.segments.retain(|segment| buckets.iter().any(|bucket| segment.may_have(*bucket)));
    }
    manifest.slices = base.slices;
}

/// Brings each slice of the manifest up to date, and saves checkpoints. Also returns the number of the last checkpoint.
async fn read_slices(
    nodes: &Nodes,
    repository: &Repository,
    manifest: &mut Manifest,
    rate: Option<NonZeroU64>,
) -> Result<(Totals, u32), BackupError> {
    let (mut files, marked) = (repository.segment_files().await?, repository.marked().await?);
    files.retain(|file, _| !marked.contains(file));
    let slices = nodes.slices(&manifest.buckets);
    let reader = SliceReader {
        nodes,
        repository,
        meter: Meter::start(&*repository.host, "backup", slices.len(), rate),
        backup: manifest.id.clone(),
        buckets: manifest.bucket_ids(),
        skipped: manifest.skipped.clone(),
        files,
        reads: RefCell::default(),
        has_met_intent: Cell::new(false),
    };
    // A forced layout change can lose a bucket, and with it all slices of its keyspace.
    manifest.slices.retain(|index| slices.binary_search(&index.slice()).is_ok());
    let mut bases: BTreeMap<_, _> = manifest.slices.iter().map(|index| (index.slice(), index.clone())).collect();
    let read = |slice| reader.read(bases.remove(&slice).unwrap_or_else(|| SliceIndex::empty(slice)));
    let mut reads = stream::iter(slices).map(read).buffer_unordered(SLICES_AT_ONCE).fuse();
    let (mut totals, mut saved, mut interval) = (Totals::default(), Instant::now(), SAVE_FIRST);
    // The reads go on while a checkpoint is saved, or their requests would time out behind a slow storage.
    let (mut checkpoint, mut done) = (0, VecDeque::new());
    while let Some(read) = if done.is_empty() { reads.next().await } else { done.pop_front() } {
        if read.is_err() || saved.elapsed() >= interval {
            checkpoint += 1;
            let save = beside(repository.save(manifest, checkpoint), &mut reads, &mut done).await;
            if read.is_ok() {
                save?;
            }
            (saved, interval) = (Instant::now(), SAVE_MAX.min(interval * 2));
        }
        let (index, own) = read?;
        manifest.set(index);
        totals += own;
        reader.meter.step();
    }
    manifest.may_split_transactions = reader.has_met_intent.get();
    Ok((totals, checkpoint))
}

/// Waits for `work`, and meanwhile collects the items of a stream.
async fn beside<T, S: FusedStream + Unpin>(
    work: impl Future<Output = T>,
    stream: &mut S,
    items: &mut VecDeque<S::Item>,
) -> T {
    let mut work = pin!(work.fuse());
    loop {
        futures::select_biased! {
            outcome = work => return outcome,
            item = stream.select_next_some() => items.push_back(item),
        }
    }
}
/// The write quorum of a bucket, if the nodes in `down` alone can have acknowledged one of its writes.
///
/// In a sloppy bucket any member may have stood in for an owner, so unavailable fallbacks count too.
pub fn exposed_quorum(bucket: &Bucket, owners: &[NodeId], down: &[NodeId]) -> Option<u8> {
    let count = u8::try_from(owners.len()).unwrap_or(u8::MAX);
    let w = bucket.w.least(count).max(bucket.pw.max(bucket.dw).min(count)).max(1);
    let owners_down = down.iter().filter(|node| owners.contains(node)).count();
    let is_sloppy = !bucket.is_strict() && !bucket.w.is_by_zone();
    let holders = if is_sloppy { down.len() } else { owners_down };
    (holders >= w.into() && owners_down >= bucket.pw.min(count).into()).then_some(w)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_may_miss_a_write_if_w_unavailable_nodes_can_hold_it() {
        let exposed = |w: u8, strict, down: &[u64]| {
            let bucket = Bucket { w: w.into(), strict, ..Bucket::default_bucket(3) };
            let down: Vec<_> = down.iter().copied().map(NodeId).collect();
            exposed_quorum(&bucket, &[1, 2, 3].map(NodeId), &down).is_some()
        };
        assert!(!exposed(2, false, &[1]) && !exposed(1, false, &[]));
        assert!(exposed(2, true, &[1, 2]) && exposed(1, true, &[3]));
        assert!(exposed(2, false, &[1, 4]) && !exposed(2, true, &[1, 4]));
    }
}
