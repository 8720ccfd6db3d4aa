//! A backup, from the check of the nodes to the finished manifest.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

use cartwheel::bucket::Bucket;
use cartwheel::message::client::MetadataExport;
use cartwheel::store::SliceId;
use futures::future::join_all;
use futures::{StreamExt, stream};
use time::OffsetDateTime;

use super::coverage::exposed_quorum;
use super::manifest::{Manifest, Summary, new_id};
use super::meter::{Meter, Totals};
use super::nodes::Nodes;
use super::prepare::prepare;
use super::slice_index::SliceIndex;
use super::slice_reader::SliceReader;
use super::{BackupError, Repository};
use crate::arguments::Target;
use crate::failure::Failure;
use crate::output;

/// Slices that are read at a time. Each holds up to two segments in memory.
const SLICES_AT_ONCE: usize = 6;

/// The first and the longest interval between two saves of an unfinished manifest. The interval doubles.
const SAVE_FIRST: Duration = Duration::from_secs(1);
const SAVE_MAX: Duration = Duration::from_secs(15);

pub struct BackupOptions {
    pub rate: Option<NonZeroU64>,
    /// True to reuse no segment of an earlier backup.
    pub is_full: bool,
    pub is_best_effort: bool,
    pub prepare_timeout: Duration,
}

pub async fn create(
    target: &Target,
    repository: &Repository,
    options: &BackupOptions,
) -> Result<(Summary, Totals), Failure> {
    let id = new_id(OffsetDateTime::now_utc(), rand::random());
    let nodes = Nodes::connect(target).await?;
    let metadata = nodes.metadata().await?;
    if let Some(backup) = metadata.restoring {
        return Err(BackupError::Restoring { backup }.into());
    }
    let covered = check_coverage(&nodes, &metadata.buckets);
    let is_best_effort = covered.is_err();
    if !options.is_best_effort {
        covered?;
    }
    if !nodes.down.is_empty() {
        output::note(&format!("backing up without {}", nodes.down_as_text()));
    }
    let base = base(repository, &nodes.cluster, &metadata.buckets).await?;
    let mut manifest = Manifest {
        id,
        cluster: nodes.cluster.clone(),
        partition_bits: nodes.partition_bits(),
        is_finished: false,
        is_best_effort,
        saved: 0,
        buckets: metadata.buckets,
        users: metadata.users,
        slices: if options.is_full { Vec::new() } else { base },
    };
    prepare(&nodes, options.prepare_timeout).await?;
    // This manifest keeps `prune` away from the segments that the backup reuses or writes.
    repository.save(&mut manifest).await?;
    let totals = read_slices(&nodes, repository, &mut manifest, options.rate).await?;
    check_buckets(&nodes, &manifest.buckets).await?;
    repository.check_files(&manifest).await?;
    manifest.is_finished = true;
    repository.save(&mut manifest).await?;
    Ok((manifest.summary(), totals))
}

/// Refuses a backup that has read a bucket while the nodes discarded its records.
async fn check_buckets(nodes: &Nodes, buckets: &[Bucket]) -> Result<(), Failure> {
    let exports = join_all(
        nodes
            .up
            .values()
            .map(|client| client.ask(&MetadataExport {})),
    )
    .await;
    // A node may have failed during the backup, which then went on with the other owners.
    let newest = exports
        .into_iter()
        .max_by_key(|export| export.as_ref().ok().map(|own| own.revision));
    let current = newest
        .transpose()?
        .map(|own| own.buckets)
        .unwrap_or_default();
    match buckets
        .iter()
        .find(|bucket| current.iter().all(|own| own.id != bucket.id))
    {
        Some(gone) => Err(BackupError::BucketGone {
            bucket: gone.name.clone(),
        }
        .into()),
        None => Ok(()),
    }
}

fn check_coverage(nodes: &Nodes, buckets: &[Bucket]) -> Result<(), BackupError> {
    let down: Vec<_> = nodes.down.keys().copied().collect();
    for slice @ SliceId { partition, n } in nodes.slices(buckets) {
        let mut buckets = buckets.iter().filter(|bucket| bucket.n == n);
        if let Some(w) =
            buckets.find_map(|bucket| exposed_quorum(bucket, nodes.owners(slice), &down))
        {
            let (partition, down) = (partition.0, nodes.down_as_text());
            return Err(BackupError::TooFewOwners {
                partition,
                n,
                w,
                down,
            });
        }
    }
    Ok(())
}

/// The slices of the newest intact manifest, finished or not.
async fn base(
    repository: &Repository,
    cluster: &str,
    buckets: &[Bucket],
) -> Result<Vec<SliceIndex>, BackupError> {
    for id in repository.backups().await? {
        match repository.manifest(&id).await {
            Ok(mut base) if base.cluster == cluster => {
                // Until a node has discarded the records of a deleted bucket, the leaves with these records look unchanged.
                base.buckets
                    .retain(|old| buckets.iter().all(|bucket| bucket.id != old.id));
                base.slices
                    .retain(|slice| base.buckets.iter().all(|deleted| deleted.n != slice.n));
                return Ok(base.slices);
            }
            Ok(Manifest { cluster, .. }) => {
                let location = repository.name.clone();
                return Err(BackupError::OtherCluster { location, cluster });
            }
            Err(BackupError::Damaged { file, cause }) => {
                output::note(&format!("skipping {file}: {cause}"))
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Vec::new())
}

/// Brings each slice of the manifest up to date, and saves the manifest from time to time.
async fn read_slices(
    nodes: &Nodes,
    repository: &Repository,
    manifest: &mut Manifest,
    rate: Option<NonZeroU64>,
) -> Result<Totals, BackupError> {
    let slices = nodes.slices(&manifest.buckets);
    let reader = SliceReader {
        nodes,
        repository,
        meter: Meter::start("backup", slices.len(), rate),
        backup: manifest.id.clone(),
        buckets: manifest.buckets.iter().map(|bucket| bucket.id).collect(),
        files: repository.segment_files().await?,
        reads: RefCell::default(),
    };
    // A forced layout change can lose a bucket, and with it all slices of its n.
    manifest
        .slices
        .retain(|index| slices.binary_search(&index.slice()).is_ok());
    let mut bases: BTreeMap<_, _> = manifest
        .slices
        .iter()
        .map(|index| (index.slice(), index.clone()))
        .collect();
    let read = |slice| {
        reader.read(
            bases
                .remove(&slice)
                .unwrap_or_else(|| SliceIndex::empty(slice)),
        )
    };
    let mut reads = stream::iter(slices)
        .map(read)
        .buffer_unordered(SLICES_AT_ONCE);
    let (mut totals, mut saved, mut interval) = (Totals::default(), Instant::now(), SAVE_FIRST);
    while let Some(read) = reads.next().await {
        if read.is_err() || saved.elapsed() >= interval {
            let save = repository.save(manifest).await;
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
    Ok(totals)
}
