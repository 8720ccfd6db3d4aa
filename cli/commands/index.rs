//! `cartwheel index check TABLE`: compares the global indexes of a table with its items (docs/internals/INDEXES.md).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::table::TableSchema;
use cartwheel_client::{Bucket, Error, Object};
use cartwheel_dynamodb::{entry_keys, parse_entry};
use cartwheel_items::decode_item;
use clap::{Args, Subcommand};
use futures::StreamExt;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::connection::{self, Target};
use crate::error::failure::{Failure, FailureKind};
use crate::output::{self, Format};
use crate::policy::policy;

/// The most items that are read at once, each of up to 400 KiB.
const ITEMS_AT_ONCE: usize = 32;

/// The suspects that wait for their second reading together.
const SUSPECTS_MAX: usize = 4096;

/// The time between the two readings of a suspect. A write stores its entries after its item, and leaves the old entry
/// of a moved item for five seconds.
const GRACE: Duration = Duration::from_secs(7);

/// How long a repair waits for the indexer to write the next entry.
const PATIENCE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(500);

/// Check the global indexes of a DynamoDB table, and repair them
#[derive(Debug, Args)]
pub struct Index {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Count the missing and the stale entries of each global index
    ///
    /// A read of an index lacks the item of a missing entry, and ignores a stale entry. The check reads all items and
    /// all entries, while the table stays in use. The exit code is 3 if entries are missing in the end.
    Check {
        /// Table name
        table: String,
        /// Write the items of missing entries again, unchanged, and wait until the indexer has stored their entries
        #[arg(long)]
        repair: bool,
    },
}

#[derive(Default, Serialize)]
struct Counts {
    index: String,
    /// An index that is being backfilled is not checked.
    is_backfilling: bool,
    /// The items that have the key attributes of the index.
    items: u64,
    missing: u64,
    /// The missing entries that are no longer missing after the repair.
    repaired: u64,
    stale: u64,
}

/// An entry and its item, as they were read one after the other. A version is 0 without a value.
#[derive(Clone, PartialEq, Eq)]
struct Reading {
    entry: Bytes,
    entry_version: u64,
    key: Bytes,
    item_version: u64,
    is_needed: bool,
}

struct Check {
    items: Bucket,
    entries: Bucket,
    schema: Arc<TableSchema>,
    repairs: bool,
    /// By the numbers of the indexes.
    counts: BTreeMap<u32, Counts>,
    /// The entries that were missing or stale at their first reading.
    suspects: Vec<Reading>,
}

impl Index {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let Command::Check { table, repair } = self.command;
        connection::block_on(async {
            let client = target.connect().await?;
            let bucket = policy(&client, &table).await?;
            let schema = bucket.table.clone().ok_or_else(|| Failure::NoTable { name: table.clone() })?;
            let mut counts = BTreeMap::new();
            for index in schema.global_indexes() {
                let (name, is_backfilling) = (index.name.clone(), index.is_backfilling);
                counts.insert(index.number, Counts { index: name, is_backfilling, ..Counts::default() });
            }
            let (items, entries) = (client.bucket(&table), client.bucket(&bucket.indexes_name()));
            let mut check = Check { items, entries, schema, repairs: repair, counts, suspects: Vec::new() };
            if check.counts.values().any(|counts| !counts.is_backfilling) {
                check.find_missing().await?;
                check.find_stale().await?;
                check.confirm().await?;
            }
            // An index that was deleted meanwhile has lost its entries by right.
            if let Some(schema) = policy(&client, &table).await?.table {
                check.counts.retain(|number, _| schema.indexes.iter().any(|index| index.number == *number));
            }
            report(&Vec::from_iter(check.counts.into_values()), repair, format)
        })
    }
}

impl Check {
    /// The counts of an entry's index; `None` if that index is not checked.
    fn counts_of(&mut self, entry: &Bytes) -> Option<&mut Counts> {
        self.counts.get_mut(&parse_entry(entry)?.0).filter(|counts| !counts.is_backfilling)
    }

    fn needed_by(&self, key: &[u8], object: &Object) -> Vec<Bytes> {
        match object.values.first().map(|value| decode_item(&value.bytes)) {
            Some(Ok(item)) => entry_keys(&self.schema, key, &item),
            _ => Vec::new(),
        }
    }

    async fn find_missing(&mut self) -> Result<(), Error> {
        let mut chunks = self.items.scan().keys().chunks(ITEMS_AT_ONCE);
        while let Some(keys) = chunks.next().await {
            let keys = keys.into_iter().collect::<Result<Vec<_>, _>>()?;
            let mut needed = Vec::new();
            for (key, object) in self.items.get_batch(keys).entries().await? {
                for entry in self.needed_by(&key, &object) {
                    if let Some(counts) = self.counts_of(&entry) {
                        counts.items += 1;
                        let item_version = version_of(&object);
                        needed.push(Reading {
                            entry,
                            entry_version: 0,
                            key: key.clone(),
                            item_version,
                            is_needed: true,
                        });
                    }
                }
            }
            let stored = self.entries.get_batch(needed.iter().map(|reading| &reading.entry)).await;
            for (reading, stored) in needed.into_iter().zip(stored) {
                if stored?.is_absent() {
                    self.suspect(reading).await?;
                }
            }
        }
        Ok(())
    }

    async fn find_stale(&mut self) -> Result<(), Error> {
        let mut chunks = self.entries.scan().keys().chunks(ITEMS_AT_ONCE);
        while let Some(entries) = chunks.next().await {
            let mut entries = entries.into_iter().collect::<Result<Vec<_>, _>>()?;
            entries.retain(|entry| self.counts_of(entry).is_some());
            for reading in self.read(entries.iter()).await? {
                if reading.entry_version > 0 && !reading.is_needed {
                    self.suspect(reading).await?;
                }
            }
        }
        Ok(())
    }

    /// Reads entries and their items. The result has the order of the entries, and leaves out the malformed ones.
    async fn read(&self, entries: impl Iterator<Item = &Bytes>) -> Result<Vec<Reading>, Error> {
        let named = Vec::from_iter(entries.filter_map(|entry| Some((entry, parse_entry(entry)?.1))));
        let mut readings = Vec::new();
        for named in named.chunks(ITEMS_AT_ONCE) {
            let entries = self.entries.get_batch(named.iter().map(|(entry, _)| entry)).await;
            let items = self.items.get_batch(named.iter().map(|(_, key)| key)).await;
            for ((&(entry, ref key), stored), item) in named.iter().zip(entries).zip(items) {
                let item = item?;
                readings.push(Reading {
                    entry: entry.clone(),
                    entry_version: version_of(&stored?),
                    key: key.clone(),
                    item_version: version_of(&item),
                    is_needed: self.needed_by(key, &item).contains(entry),
                });
            }
        }
        Ok(readings)
    }

    async fn suspect(&mut self, reading: Reading) -> Result<(), Error> {
        self.suspects.push(reading);
        if self.suspects.len() >= SUSPECTS_MAX { self.confirm().await } else { Ok(()) }
    }

    /// Counts the suspects whose entry and item are both unchanged after the grace period. Any change reaches the indexer.
    async fn confirm(&mut self) -> Result<(), Error> {
        let suspects = std::mem::take(&mut self.suspects);
        if suspects.is_empty() {
            return Ok(());
        }
        sleep(GRACE).await;
        let mut missing = Vec::new();
        let again = self.read(suspects.iter().map(|suspect| &suspect.entry)).await?;
        for (first, second) in suspects.into_iter().zip(again) {
            let Some(counts) = self.counts_of(&first.entry).filter(|_| first == second) else {
                continue;
            };
            if first.is_needed {
                counts.missing += 1;
                missing.push(first);
            } else {
                counts.stale += 1;
            }
        }
        if self.repairs { self.repair(missing).await } else { Ok(()) }
    }

    /// No client may write an entry, so the items are written again, and the indexer finds them in the change feed.
    async fn repair(&mut self, mut missing: Vec<Reading>) -> Result<(), Error> {
        let versions = Vec::from_iter(BTreeMap::from_iter(missing.iter().map(|one| (&one.key, one.item_version))));
        for some in versions.chunks(ITEMS_AT_ONCE) {
            futures::future::try_join_all(some.iter().map(|(key, version)| self.rewrite(key, *version))).await?;
        }
        let mut give_up_at = Instant::now() + PATIENCE;
        while !missing.is_empty() {
            if Instant::now() > give_up_at {
                // Further rewrites would only wait as well.
                self.repairs = false;
                break;
            }
            sleep(POLL).await;
            let readings = self.read(missing.iter().map(|one| &one.entry)).await?;
            missing.clear();
            for reading in readings {
                if reading.is_needed && reading.entry_version == 0 {
                    missing.push(reading);
                } else if let Some(counts) = self.counts_of(&reading.entry) {
                    counts.repaired += 1;
                    give_up_at = Instant::now() + PATIENCE;
                }
            }
        }
        Ok(())
    }

    /// Writes an item again, unless another write has come first, which the indexer finds just as well.
    async fn rewrite(&self, key: &Bytes, version: u64) -> Result<(), Error> {
        let object = self.items.get(key).await?;
        let Some(value) = object.values.first().filter(|_| version_of(&object) == version) else {
            return Ok(());
        };
        match self.items.put(key, value.bytes.clone()).if_version(version).await {
            Err(error) if !matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => Err(error),
            _ => Ok(()),
        }
    }
}

fn version_of(object: &Object) -> u64 {
    object.version.unwrap_or(0)
}

fn report(indexes: &[Counts], has_repaired: bool, format: Option<Format>) -> Result<(), Failure> {
    output::show(format, &indexes, |indexes| as_text(indexes))?;
    let missing: u64 = indexes.iter().map(|counts| counts.missing - counts.repaired).sum();
    if missing == 0 {
        return Ok(());
    }
    let advice = if has_repaired {
        "the indexer has not stored them: see `cartwheel health`, and the job `index` in `cartwheel jobs --all`"
    } else {
        "run this command with --repair"
    };
    if format != Some(Format::Json) {
        output::note(&format!("cartwheel: the indexes lack {missing} of their entries; {advice}"));
    }
    Err(Failure::Shown(FailureKind::Refused))
}

fn as_text(indexes: &[Counts]) -> String {
    if indexes.is_empty() {
        return "The table has no global index.".to_owned();
    }
    let mut table = output::table(&["index", "items", "missing", "repaired", "stale"]);
    for counts in indexes {
        let mut row = vec![counts.index.clone()];
        if counts.is_backfilling {
            row.push("not checked: backfilling".to_owned());
        } else {
            row.extend([counts.items, counts.missing, counts.repaired, counts.stale].map(|count| count.to_string()));
        }
        table.add_row(row);
    }
    table.to_string()
}
