//! Dropped slices whose space has not returned yet. A range deletion starts no compaction, so each dropped slice has an
//! empty file until its range is compacted.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::key::PartitionId;
use cartwheel::store::{SliceId, StoredKey};

use crate::ingestion::named;

/// The name of such a file begins with this, and goes on with `PARTITION-N`.
const PREFIX: &str = "cartwheel.dropped-";

/// Slices are compacted one by one only if they have this many bytes: the two tables at a range's ends are rewritten.
const APART_BYTES_MIN: u64 = 128 << 20;

pub(crate) fn note(directory: &Path, SliceId { partition, n }: SliceId) {
    if let Err(error) = File::create(directory.join(format!("{PREFIX}{}-{n}", partition.0))) {
        tracing::warn!(%error, "the space of a dropped slice returns only with later compactions");
    }
}

/// The dropped slices with their files.
pub(crate) fn list(directory: &Path) -> io::Result<BTreeMap<SliceId, PathBuf>> {
    let parse = |(path, rest): (PathBuf, String)| {
        let (partition, n) = rest.split_once('-')?;
        Some((SliceId { partition: PartitionId(partition.parse().ok()?), n: n.parse().ok()? }, path))
    };
    Ok(named(directory, PREFIX)?.into_iter().filter_map(parse).collect())
}

/// The key ranges to compact for these slices, which are in order and have about `slice_bytes` each.
pub(crate) fn ranges(slices: impl Iterator<Item = SliceId>, slice_bytes: u64) -> Vec<(Bytes, Bytes)> {
    let each = slices.map(StoredKey::range_of);
    if slice_bytes >= APART_BYTES_MIN {
        return each.collect();
    }
    each.reduce(|(from, _), (_, until)| (from, until)).into_iter().collect()
}
