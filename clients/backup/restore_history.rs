//! The restore of a bucket to a time, from the cluster's own history (HISTORY.md, rule 20).
//!
//! ```text
//!   close the present ─► copy the keys ─► close the present ─► undo the changes after the time
//! ```

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{ChangeCause, ClosedHistory, HistoryRead};
use cartwheel_client::Error;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::change_copy::{Histories, PATIENCE, has_reached};
use crate::change_files::{BATCH_LEN, len_of};
use crate::clock_steps::WrongClocks;
use crate::error::{BackupError, ranges_as_text};
use crate::host::Host;
use crate::item_value::ItemValue;
use crate::meter::{Meter, Totals};
use crate::nodes::Target;
use crate::restore_target::{Expired, KeyWriter, Reading, RestoreTarget};

#[derive(Clone, Debug, Serialize)]
pub struct RestoredHistory {
    /// The bucket that was written.
    pub bucket: String,
    /// The bucket that was read, which may be a deleted one.
    pub source: String,
    /// The restored time, in milliseconds since 1970.
    pub instant_ms: u64,
    #[serde(flatten)]
    pub totals: Totals,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct HistoryOptions {
    /// `None` restores what the deletion or truncation of the bucket has removed.
    pub time_ms: Option<u64>,
    pub wrong_clocks: WrongClocks,
    pub expired: Expired,
    /// The most bytes per second.
    pub rate: Option<NonZeroU64>,
}

/// Writes the keys that the bucket `name` had at a time into the bucket `new_name`, which is created, or must be empty.
///
/// It reads the whole bucket, and its history after the time.
pub async fn restore_history(
    target: &Target<'_>,
    host: &dyn Host,
    (name, new_name): (&str, &str),
    HistoryOptions { time_ms, wrong_clocks, expired, rate }: HistoryOptions,
) -> Result<RestoredHistory, BackupError> {
    let histories = Histories { client: target.client, patience: PATIENCE };
    let (source, undo, before) = choose(histories, name, time_ms, wrong_clocks).await?;
    // No client can write a deleted bucket, so it gets its former name back.
    let new_name = if new_name == source.name { source.original_name() } else { new_name };
    let restored = match RestoreTarget::open(target.client, host, &source, new_name).await {
        Err(BackupError::BucketNotEmpty { bucket }) if time_ms.is_none() && bucket == source.original_name() => {
            return Err(BackupError::WrittenSince { bucket });
        }
        restored => restored?,
    };
    let fill = async |writer: &mut KeyWriter<'_>| {
        copy_keys(target, &source, writer).await?;
        writer.meter.step();
        let closed = histories.close(std::slice::from_ref(&source), 0).await?;
        let Some(mut after) = closed.histories.into_iter().find(|after| after.id == before.id) else {
            return Err(BackupError::HistoryEnded { bucket: name.to_owned() });
        };
        if failpoints::is_planted(PlantedBug::UndoOnlyUntilTheCopy) {
            after = before;
        }
        Undoer { histories, source: &source, undo, history: after }.run(writer).await
    };
    // The copy of a bucket that clients write differs each time, so a second run replaces the first.
    let reading = Reading { source: (xxh3_64(source.name.as_bytes()), false), expired };
    let totals = restored.restore(reading, Meter::start(host, "restore", 2, rate), fill).await?;
    let bucket = new_name.to_owned();
    Ok(RestoredHistory { bucket, source: source.name.clone(), instant_ms: undo.time_ms(), totals })
}

/// The changes that a restore undoes.
#[derive(Clone, Copy)]
enum Undo {
    AllAfter(u64),
    /// Of a deleted bucket. The clock of a proposer may have stamped the last acknowledged writes after the deletion.
    ExpiriesAfter(u64),
}

impl Undo {
    fn time_ms(self) -> u64 {
        let (Self::AllAfter(time_ms) | Self::ExpiriesAfter(time_ms)) = self;
        time_ms
    }
}

/// The bucket that had this name at the time, and its history, closed at or after the time.
async fn choose(
    histories: Histories<'_>,
    name: &str,
    time_ms: Option<u64>,
    wrong_clocks: WrongClocks,
) -> Result<(Bucket, Undo, ClosedHistory), BackupError> {
    let mut buckets = histories.client.buckets().await?;
    buckets.retain(|own| own.has_history() && (own.name == name || own.original_name() == name));
    let deleted_ms = |bucket: &Bucket| bucket.deletion.as_ref().map_or(u64::MAX, |deletion| deletion.time_ms);
    buckets.sort_by_key(deleted_ms);
    let bucket = name.to_owned();
    if buckets.is_empty() {
        return Err(BackupError::NoHistory { bucket });
    }
    let Some(time_ms) = time_ms else {
        buckets.retain(|own| own.deletion.as_ref().is_some_and(|deletion| own.name == name || !deletion.is_replaced));
        // The newest may be what a second truncation has found.
        if buckets.len() > 1 {
            let deleted = buckets.iter().map(|own| (own.name.clone(), deleted_ms(own))).collect();
            return Err(BackupError::SeveralDeleted { bucket, deleted });
        }
        let source = buckets.pop().ok_or(BackupError::NotDeleted { bucket })?;
        let closed = histories.close(std::slice::from_ref(&source), 0).await?.histories.pop();
        let history = closed.ok_or_else(|| BackupError::HistoryEnded { bucket: name.to_owned() })?;
        let undo = Undo::ExpiriesAfter(deleted_ms(&source).max(history.earliest_ms.unwrap_or(0)));
        return Ok((source, undo, history));
    };
    let (closed, mut ranges) = (histories.close(&buckets, 0).await?, Vec::new());
    wrong_clocks.check(&closed.clock_steps_ms, time_ms)?;
    for (source, history) in buckets.into_iter().zip(closed.histories) {
        let Some(earliest_ms) = history.earliest_ms else {
            continue;
        };
        let latest_ms = closed.time_ms.min(deleted_ms(&source));
        if (earliest_ms..=latest_ms).contains(&time_ms) {
            return Ok((source, Undo::AllAfter(time_ms), history));
        }
        if earliest_ms <= latest_ms {
            ranges.push((earliest_ms, latest_ms));
        }
    }
    if ranges.is_empty() {
        return Err(BackupError::NotBegun { bucket });
    }
    Err(BackupError::OutsideHistory { bucket, time_ms, ranges: ranges_as_text(ranges) })
}

/// Copies each key as a linearizable get finds it. A listing could hide a key behind a delete that is never chosen.
async fn copy_keys(target: &Target<'_>, source: &Bucket, writer: &mut KeyWriter<'_>) -> Result<(), BackupError> {
    let mut watch = target.client.bucket(&source.name).watch().heartbeat(Duration::ZERO);
    loop {
        let batch = watch.next().await?;
        for event in batch.events {
            // A key may come again with a later state, which the undo replaces anyway.
            writer.copy(event.key, event.object.values.into_iter().map(ItemValue::from).collect()).await;
        }
        if !batch.has_unread_keys {
            return Ok(());
        }
    }
}

struct Undoer<'a> {
    histories: Histories<'a>,
    source: &'a Bucket,
    undo: Undo,
    /// The history as it was closed after the copy.
    history: ClosedHistory,
}

/// A part of a history that fits into memory.
struct Batch {
    /// Each key's value before its first change in the part.
    old_values: BTreeMap<Bytes, Option<ItemValue>>,
    /// The cursor of the next part, if there is one.
    next: Option<Bytes>,
}

impl Undoer<'_> {
    /// Undoes the last batch first, so that each key ends with the old value of its first change.
    async fn run(&self, writer: &mut KeyWriter<'_>) -> Result<(), BackupError> {
        let (mut earlier, mut cursor) = (Vec::new(), Bytes::new());
        let mut batch = self.read(&cursor).await?;
        while let Some(next) = batch.next {
            earlier.push(std::mem::replace(&mut cursor, next));
            batch = self.read(&cursor).await?;
        }
        writer.replace(batch.old_values).await;
        for cursor in earlier.iter().rev() {
            writer.replace(self.read(cursor).await?.old_values).await;
        }
        Ok(())
    }

    /// Reads the batch after a cursor. It ends with the change that fills it, wherever the pages end, so a second read
    /// gets the same batch.
    async fn read(&self, cursor: &Bytes) -> Result<Batch, Error> {
        let (bucket, from_ms) = (self.source.name.clone(), self.undo.time_ms() + 1);
        let mut read = HistoryRead { bucket, cursor: cursor.clone(), from_ms, ..HistoryRead::default() };
        let (mut old_values, mut len) = (BTreeMap::new(), 0);
        loop {
            let page = self.histories.ask(&read).await?;
            let has_all = has_reached(&page, self.source, self.history.end)?;
            for change in page.changes {
                let is_undone = matches!(self.undo, Undo::AllAfter(_)) || change.cause == ChangeCause::Expiry;
                if is_undone && change.position.0 < self.history.end && !old_values.contains_key(&change.key) {
                    len += len_of(&change.key, change.old.as_ref());
                    old_values.insert(change.key, change.old.map(ItemValue::from));
                    if len >= BATCH_LEN {
                        let next =
                            HistoryCursor::at_position(self.history.id, (change.position.0, change.position.1 + 1));
                        return Ok(Batch { old_values, next: Some(next.encode()) });
                    }
                }
            }
            if has_all {
                return Ok(Batch { old_values, next: None });
            }
            read.cursor = page.cursor;
        }
    }
}
