//! Recovery of a store that has lost synced writes but is opened anyway.
//!
//! Each column family is flushed independently, and only the log keeps them consistent. Without the log, Merkle leaves
//! and slice clocks may cover lost records: the leaves would hide these records from a rebuild, and the clocks would
//! tell other owners that the records were deleted.

use std::fs::{self, File};
use std::io;
use std::sync::Arc;

use cartwheel::anti_entropy::gc::ClockKey;
use cartwheel::anti_entropy::merkle::Recount;
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::key::PartitionId;
use cartwheel::store::{Batch, Family, StoreError, StoreOperation};

use crate::commit::journal::Journal;
use crate::engine::Engine;
use crate::ingestion::{MARKER, named};

/// Recomputes the Merkle leaves, removes the slice clocks, and marks the store as rebuilding. This reads all records.
pub(crate) fn note(engine: &Arc<Engine>, partitions: u32) -> Result<(), StoreError> {
    let (from, until) = ClockKey::RANGE;
    let clocks = engine.scan(Family::Meta, from, until, usize::MAX)?.into_iter().map(|(key, _)| key);
    let mark = engine.get(Family::Meta, StoreState::KEY)?;
    let batch = recounted(engine, partitions)?.after_lost_writes(clocks, mark.as_ref());
    // The indexes would not fit into one batch.
    mark_for_recount(engine, partitions)?;
    // Make all changes in one batch, because the synced mark shows the loss only until the next write.
    engine.write([&batch].into_iter())?;
    engine.sync()?;
    // Sync the mark, or a power cut could bring back the old mark that shows the loss.
    engine.sync_mark()
}

/// Marks every partition durably, so that [`recover_ingestions`] recomputes its leaves and index entries.
pub(super) fn mark_for_recount(engine: &Engine, partitions: u32) -> Result<(), StoreError> {
    for partition in 0..partitions {
        File::create(engine.path().join(format!("{MARKER}{partition}-0"))).map_err(unmarked)?;
    }
    File::open(engine.path()).and_then(|directory| directory.sync_all()).map_err(unmarked)
}

fn recounted(engine: &Engine, partitions: u32) -> Result<Recount, StoreError> {
    let stored = engine.entries(Family::Trees, &[], &[u8::MAX; 4])?;
    let mut recount = Recount::new(partitions.trailing_zeros() as u8, stored)?;
    for partition in (0..=u16::MAX).take(partitions as usize) {
        let [high, low] = partition.to_be_bytes();
        let range = ([high, low], [high, low, u8::MAX]);
        let records = engine.entries(Family::Objects, &range.0, &range.1)?;
        recount.add(PartitionId(partition), records)?;
    }
    Ok(recount)
}

/// Recomputes the leaves and index entries of the marked partitions, as after a crash in an ingestion.
pub(crate) fn recover_ingestions(engine: &Arc<Engine>, partitions: u32) -> Result<(), StoreError> {
    for (marker, rest) in named(engine.path(), MARKER).map_err(unmarked)? {
        if let Some(partition) = rest.split('-').next().and_then(|number| number.parse().ok()) {
            let batch = recounted_partition(engine, partitions, PartitionId(partition))?;
            engine.write([&batch].into_iter())?;
            engine.sync()?;
        }
        fs::remove_file(marker).map_err(unmarked)?;
    }
    Ok(())
}

fn recounted_partition(engine: &Engine, partitions: u32, partition: PartitionId) -> Result<Batch, StoreError> {
    let [high, low] = partition.0.to_be_bytes();
    let (from, until) = ([high, low], [high, low, u8::MAX]);
    let mut recount =
        Recount::new(partitions.trailing_zeros() as u8, engine.entries(Family::Trees, &from, &until)?)?.with_indexes();
    recount.add(partition, engine.entries(Family::Objects, &from, &until)?)?;
    Ok(recount.after_ingestion(engine.get(Family::Meta, StoreState::KEY)?.as_ref()))
}

pub(super) fn unmarked(error: io::Error) -> StoreError {
    StoreError { operation: StoreOperation::Open, cause: error.to_string() }
}
