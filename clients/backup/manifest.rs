//! The manifest of a backup: a line with the format and a checksum, and a line of JSON.

use cartwheel::bucket::{Bucket, is_of_nodes};
use cartwheel::cluster::number_first_database;
use cartwheel::key::BucketId;
use cartwheel::limits::ANSWER_FRAME_LEN_MAX;
use cartwheel::message::client::ExportedUser;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use time::OffsetDateTime;
use xxhash_rust::xxh3::xxh3_128;

use crate::slice_index::{Segment, SliceIndex};

/// The most buckets that a note names.
const NAMED_MAX: usize = 20;

/// The format of a manifest, and of the segments that its backup writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Format 2, which is only read.
    #[default]
    Plain,
    /// Format 3: segments are compressed and divided by bucket, and may be deltas.
    Compressed,
}

impl Format {
    /// The start of a manifest's first line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "cartwheel-backup-2",
            Self::Compressed => "cartwheel-backup-3",
        }
    }

    fn is_plain(&self) -> bool {
        *self == Self::Plain
    }

    fn named(name: &str) -> Option<Self> {
        [Self::Plain, Self::Compressed].into_iter().find(|format| format.name() == name)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The first line has the format too, but no checksum.
    #[serde(default, skip_serializing_if = "Format::is_plain")] // Only in maps.
    pub format: Format,
    /// The number of the backup in its repository, the start in UTC, and a random suffix.
    pub id: String,
    pub cluster: String,
    pub partition_bits: u8,
    /// False in a checkpoint, which only serves as the base of the next backup.
    pub is_finished: bool,
    /// Whether acknowledged writes may be missing, because too many nodes were unavailable.
    pub is_best_effort: bool,
    /// Whether the backup may have some writes of a transaction and lack others, since it is not of one instant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub may_split_transactions: bool,
    /// The ids of the buckets that were deleted or not selected, if the backup has intents, which may name them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub omitted: Vec<BucketId>,
    /// The ids of the buckets whose records count in the sums of the leaves, but are in no segment: those that were
    /// deleted or not selected.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")] // Only in maps.
    pub skipped: BTreeSet<BucketId>,
    /// The time of the last save, in seconds since 1970.
    pub saved: i64,
    /// The buckets that the backup was limited to; empty for a backup of all buckets.
    pub selection: BTreeSet<String>,
    /// Segments may also have records of buckets that were truncated or deleted during a backup, which a restore skips.
    pub buckets: Vec<Bucket>,
    pub users: Vec<ExportedUser>,
    /// The slices, in order. A slice that is not listed is empty.
    pub slices: Vec<SliceIndex>,
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub instant: Option<BackupInstant>,
}

/// The one instant at which a backup has the linearizable buckets. A restore redoes their changes up to that instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupInstant {
    /// In milliseconds since 1970.
    pub time_ms: u64,
    pub buckets: BTreeSet<BucketId>,
    /// The checksum of a change file that has, with its predecessors, all changes up to the instant.
    pub last_file: String,
    /// The buckets whose histories the chain has dropped before the instant, each with the time at which a restore has it.
    #[serde(skip)]
    pub ended: BTreeMap<BucketId, u64>,
}

/// A backup, as commands print it.
#[derive(Debug, Serialize)]
pub struct Summary {
    pub backup: String,
    pub cluster: String,
    pub state: &'static str,
    #[serde(skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub may_split_transactions: bool,
    /// The instant of the linearizable buckets, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub instant_ms: Option<u64>,
    /// The newest instant that can be restored, which `backup follow` advances.
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub latest_ms: Option<u64>,
    pub buckets: usize,
    pub users: usize,
    pub files: usize,
    /// The bytes of all segment files, including those that other backups share.
    pub size: u64,
}

impl Manifest {
    /// The warning of the commands that create or restore the backup, if it is not of one instant.
    pub fn transaction_warning(&self) -> Option<String> {
        self.may_split_transactions.then(|| {
            format!(
                "warning: the backup {} may hold only a part of some transactions, since it does not have all linearizable buckets at one instant",
                self.id
            )
        })
    }

    /// Whether the backup has this bucket at its instant.
    pub fn is_at_instant(&self, bucket: BucketId) -> bool {
        self.instant.as_ref().is_some_and(|instant| instant.buckets.contains(&bucket))
    }

    /// The clients' linearizable buckets whose keys were copied at different times.
    fn fuzzy_buckets(&self) -> impl Iterator<Item = &Bucket> {
        let is_of_clients = |bucket: &&Bucket| bucket.is_linearizable() && !is_of_nodes(&bucket.name);
        self.buckets.iter().filter(is_of_clients).filter(|bucket| !self.is_at_instant(bucket.id))
    }

    /// Whether the backup has all linearizable buckets at one instant.
    pub fn is_one_instant(&self) -> bool {
        self.fuzzy_buckets().next().is_none()
    }

    /// The note that names the linearizable buckets which are not at the backup's instant, if it has both kinds.
    pub fn instant_note(&self) -> Option<String> {
        let names = Vec::from_iter(self.fuzzy_buckets().map(|bucket| bucket.name.as_str()));
        let (named, others) = names.split_at(names.len().min(NAMED_MAX));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        (self.instant.is_some() && !names.is_empty()).then(|| {
            format!(
                "not at one instant: {}{more}. Each of their keys is as the backup {} has found it",
                named.join(", "),
                self.id
            )
        })
    }

    /// The names and the times of [`BackupInstant::ended`].
    pub fn ended_buckets(&self) -> BTreeMap<String, u64> {
        let ended = |bucket: &Bucket| Some((bucket.name.clone(), *self.instant.as_ref()?.ended.get(&bucket.id)?));
        self.buckets.iter().filter_map(ended).collect()
    }

    /// What names a restore in the cluster metadata, so that it is resumed only to the same instant.
    pub fn restore_id(&self) -> String {
        match &self.instant {
            Some(instant) => format!("{}.{}", self.id, instant.time_ms),
            None => self.id.clone(),
        }
    }

    pub fn segments(&self) -> impl Iterator<Item = (&SliceIndex, &Segment)> {
        self.slices.iter().flat_map(|index| index.segments.iter().map(move |segment| (index, segment)))
    }

    pub fn without(&self, is_left_out: impl Fn(&SliceIndex, &Segment) -> bool) -> Self {
        let mut rest = self.clone();
        for (index, own) in self.slices.iter().zip(&mut rest.slices) {
            own.segments.retain(|segment| !is_left_out(index, segment));
        }
        rest
    }

    pub fn bucket_ids(&self) -> BTreeSet<BucketId> {
        self.buckets.iter().map(|bucket| bucket.id).collect()
    }

    pub fn uses_any(&self, files: &BTreeSet<String>) -> bool {
        self.segments().any(|(_, segment)| files.contains(&segment.file))
    }

    pub fn bytes(&self) -> u64 {
        self.slices.iter().map(SliceIndex::bytes).sum()
    }

    /// Adds or replaces the index of a slice.
    pub fn set(&mut self, index: SliceIndex) {
        let is_empty = index == SliceIndex::empty(index.slice());
        match self.slices.binary_search_by_key(&index.slice(), SliceIndex::slice) {
            Ok(at) => self.slices[at] = index,
            Err(_) if is_empty => {}
            Err(at) => self.slices.insert(at, index),
        }
    }

    pub fn summary(&self) -> Summary {
        Summary {
            backup: self.id.clone(),
            cluster: self.cluster.clone(),
            state: match (self.is_finished, self.is_best_effort) {
                (false, _) => "unfinished",
                (true, true) => "best-effort",
                (true, false) => "complete",
            },
            may_split_transactions: self.may_split_transactions,
            instant_ms: self.instant.as_ref().map(|instant| instant.time_ms),
            latest_ms: None,
            buckets: self.buckets.len(),
            users: self.users.len(),
            files: self.segments().count(),
            size: self.bytes(),
        }
    }

    pub fn encode(&self) -> serde_json::Result<Vec<u8>> {
        let body = serde_json::to_string(self)? + "\n";
        Ok(format!("{} {}\n{body}", self.format.name(), checksum(body.as_bytes())).into_bytes())
    }

    /// The format name of an intact manifest in another format; `None` if it is damaged, or in a known format.
    pub fn other_format(bytes: &[u8]) -> Option<String> {
        let (head, body) = str::from_utf8(bytes).ok()?.split_once('\n')?;
        let (format, stored) = head.split_once(' ')?;
        let number = format.strip_prefix("cartwheel-backup-")?;
        (Format::named(format).is_none() && number.parse::<u16>().is_ok() && stored == checksum(body.as_bytes()))
            .then(|| format.to_owned())
    }

    /// Decodes both forms of format 2. The first has no selection, and may have the conflict rule `refuse`.
    fn of_format_2(body: &str) -> serde_json::Result<Self> {
        let mut fields: Map<String, Value> = serde_json::from_str(body)?;
        if fields.contains_key("selection") {
            return serde_json::from_str(body);
        }
        fields.insert("selection".to_owned(), Value::Array(Vec::new()));
        for bucket in fields.get_mut("buckets").and_then(Value::as_array_mut).into_iter().flatten() {
            // That rule kept siblings too, with strict quorums.
            if bucket["conflict"] == "refuse" {
                (bucket["conflict"], bucket["strict"]) = ("siblings".into(), true.into());
            }
        }
        let mut manifest: Self = serde_json::from_str(&serde_json::to_string(&fields)?)?;
        number_first_database(&mut manifest.buckets);
        Ok(manifest)
    }

    /// Decodes a manifest, or says how it is damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(bytes).map_err(|error| error.to_string())?;
        let (head, body) = text.split_once('\n').unwrap_or_default();
        let (format, stored) = head.split_once(' ').unwrap_or_default();
        let format = Format::named(format).ok_or_else(|| format!("its format is not {}", Format::Compressed.name()))?;
        if stored != checksum(body.as_bytes()) {
            return Err("wrong checksum".to_owned());
        }
        let manifest = match format {
            Format::Plain => Self::of_format_2(body),
            Format::Compressed => serde_json::from_str(body),
        };
        let manifest = manifest.map_err(|error| error.to_string())?;
        if manifest.format != format {
            return Err("its two lines have different formats".to_owned());
        }
        // A manifest must not lead a command to files outside its repository.
        let is_inside = |file: &str| file.starts_with("segments/") && !file.contains("..");
        if manifest.partition_bits > 16 || !manifest.segments().all(|(_, own)| is_inside(&own.file)) {
            return Err("a partition count or a path is out of range".to_owned());
        }
        // The length bounds the memory of a decompression. The longest segment is one record, which fits a reply.
        let len_max = u64::from(ANSWER_FRAME_LEN_MAX);
        for (_, Segment { file, contents, .. }) in manifest.segments() {
            if let Some(contents) = contents
                && contents.len > len_max
            {
                return Err(format!("{file} has {} bytes of records, and the limit is {len_max}", contents.len));
            }
        }
        Ok(manifest)
    }
}

pub fn checksum(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

/// The id of a backup that begins now.
pub fn new_id(number: u64, now: OffsetDateTime, random: u16) -> String {
    let (year, month, day) = (now.year(), u8::from(now.month()), now.day());
    let (hour, minute, second) = now.to_hms();
    format!("{number}-{year}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z-{random:04x}")
}

/// The number by which backups are ordered.
pub fn number_of(id: &str) -> u64 {
    id.split('-').next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_and_every_truncation_is_refused() {
        let manifest = Manifest {
            format: Format::Compressed,
            skipped: BTreeSet::new(),
            id: new_id(1, OffsetDateTime::UNIX_EPOCH, 1),
            cluster: "cluster".to_owned(),
            partition_bits: 8,
            is_finished: true,
            is_best_effort: false,
            may_split_transactions: false,
            omitted: Vec::new(),
            selection: BTreeSet::new(),
            saved: 0,
            buckets: vec![Bucket::default_bucket(3)],
            users: Vec::new(),
            slices: Vec::new(),
            instant: None,
        };
        let bytes = manifest.encode().unwrap();
        assert_eq!(Manifest::decode(&bytes), Ok(manifest));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(Manifest::decode(&flipped).is_err() && Manifest::decode(&bytes[..at]).is_err());
        }
    }
}
