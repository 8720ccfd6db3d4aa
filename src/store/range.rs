//! Range reads: bounds and results.

use bytes::{BufMut, Bytes, BytesMut};

use super::{Family, StoredKey};
use crate::key::BucketId;

/// A first key, and the key before which the range ends.
pub type KeyRange = (Bytes, Bytes);

/// A key range of a column family. A read of the range stops at the range's end, or at an entry or byte limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub family: Family,
    pub from: Bytes,
    /// The end, exclusive.
    pub until: Bytes,
    /// The most entries to read.
    pub entries_max: usize,
    /// The read stops after this many bytes of keys and values. The entry that reaches the limit is included, so that a
    /// reader always makes progress.
    pub bytes_max: usize,
    /// True to read from the end of the range, in descending order.
    pub is_reversed: bool,
    /// The records to read of a forward range; `None` for all entries.
    pub selection: Option<Selection>,
    /// The parts of a range of records that are left out, in ascending order, at no cost for what they hold.
    pub skipped: Vec<KeyRange>,
}

/// The most entries that one read skips: some milliseconds of work.
const SKIPPED_MAX: usize = 16 * 1024;

/// A seek searches every memtable and level, which costs about as much as this many steps. Shorter gaps are stepped over.
const STEPS_PER_SEEK: usize = 100;

/// The records of one bucket in some parts of a range.
///
/// After skipping many records of other buckets, a read returns the next one as its last entry, as a resume point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub bucket: BucketId,
    /// The first key and the exclusive end of each part, in order.
    pub parts: Vec<(Bytes, Bytes)>,
}

/// What a read does at a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Selected<'a> {
    Take,
    Skip,
    /// No key before this one is selected.
    Seek(&'a [u8]),
    End,
}

impl Selection {
    /// Returns a function that says whether to take, skip or seek at each key of one read. Keys must be ascending.
    pub fn selector<'a>(&'a self) -> impl FnMut(&[u8]) -> Selected<'a> {
        let mut parts = self.parts.iter().peekable();
        let (mut skipped, mut in_gap) = (0, 0);
        move |key| {
            while parts.next_if(|(_, until)| **until <= *key).is_some() {}
            let Some((from, _)) = parts.peek() else {
                return Selected::End;
            };
            in_gap = if *key < **from { in_gap + 1 } else { 0 };
            if in_gap > STEPS_PER_SEEK {
                skipped += STEPS_PER_SEEK;
                Selected::Seek(from)
            } else if in_gap == 0 && (self.has(key) || skipped >= SKIPPED_MAX) {
                Selected::Take
            } else {
                skipped += 1;
                Selected::Skip
            }
        }
    }

    fn has(&self, key: &[u8]) -> bool {
        StoredKey::bucket_of(key) == Some(self.bucket)
    }
}

/// Who waits for a range read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPriority {
    /// A client request may wait for the read.
    Foreground,
    /// Only a background job waits, so the read may yield the CPU to other threads.
    Background,
}

/// The first entries of a range, in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeRead {
    pub entries: Vec<(Bytes, Bytes)>,
    /// Whether the range was read to its end. A read that stops at a limit does not check for more.
    pub whole: bool,
}

impl Range {
    /// A forward range of records.
    pub fn of_records(from: Bytes, until: Bytes, entries_max: usize, bytes_max: usize) -> Self {
        Self {
            family: Family::Objects,
            from,
            until,
            entries_max,
            bytes_max,
            is_reversed: false,
            selection: None,
            skipped: Vec::new(),
        }
    }

    /// The parts that are not skipped, in the order of the read.
    pub fn parts(&self) -> Vec<(&[u8], &[u8])> {
        let (mut parts, mut from) = (Vec::new(), &self.from[..]);
        for (start, end) in &self.skipped {
            parts.push((from, &start[..]));
            from = end;
        }
        parts.push((from, &self.until[..]));
        parts.retain(|(from, until)| from < until);
        if self.is_reversed {
            parts.reverse();
        }
        parts
    }

    /// Collects entries up to the range's limits. All store implementations use this function.
    pub fn read<E>(&self, entries: impl IntoIterator<Item = Result<(Bytes, Bytes), E>>) -> Result<RangeRead, E> {
        let mut read = RangeRead::default();
        let mut bytes = 0;
        for entry in entries {
            let (key, value) = entry?;
            bytes += key.len() + value.len();
            let has_skipped_enough = self.selection.as_ref().is_some_and(|selection| !selection.has(&key));
            read.entries.push((key, value));
            if read.entries.len() >= self.entries_max || bytes >= self.bytes_max || has_skipped_enough {
                return Ok(read);
            }
        }
        read.whole = true;
        Ok(read)
    }
}

/// The smallest key after `key`; the smallest of all keys if `key` is empty.
pub fn successor(key: &[u8]) -> Bytes {
    if key.is_empty() {
        return Bytes::new();
    }
    let mut next = BytesMut::from(key);
    next.put_u8(0);
    next.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads from entries of ten bytes, and counts the entries taken.
    fn taken(available: usize, entries_max: usize, bytes_max: usize) -> (RangeRead, usize) {
        let range = Range {
            family: Family::Objects,
            from: Bytes::new(),
            until: Bytes::new(),
            entries_max,
            bytes_max,
            is_reversed: false,
            selection: None,
            skipped: Vec::new(),
        };
        let mut taken = 0;
        let entry = || Ok::<_, ()>((Bytes::from_static(b"key"), Bytes::from_static(b"a value")));
        let entries = (0..available).map(|_| {
            taken += 1;
            entry()
        });
        (range.read(entries).unwrap(), taken)
    }

    #[test]
    fn a_read_stops_at_its_limits() {
        for (entries_max, bytes_max, enough) in [(3, 1000, 3), (100, 30, 3), (100, 31, 4), (1, 1, 1)] {
            let (read, taken) = taken(10, entries_max, bytes_max);
            assert_eq!((read.entries.len(), read.whole), (enough, false));
            assert_eq!(taken, enough, "not one more");
        }
    }

    #[test]
    fn one_entry_is_always_read() {
        let (read, _) = taken(10, 0, 0);
        assert_eq!(read.entries.len(), 1);
    }

    #[test]
    fn a_range_that_ends_before_its_limits_is_whole() {
        let (read, _) = taken(3, 4, 31);
        assert_eq!((read.entries.len(), read.whole), (3, true));
        assert_eq!(taken(0, 4, 31).0, RangeRead { entries: vec![], whole: true });
    }

    #[test]
    fn an_unreadable_entry_fails_the_range() {
        let (range, entries) = (
            Range {
                family: Family::Objects,
                from: Bytes::new(),
                until: Bytes::new(),
                entries_max: 9,
                bytes_max: 9,
                is_reversed: false,
                selection: None,
                skipped: Vec::new(),
            },
            [Ok((Bytes::new(), Bytes::new())), Err("a bad block")],
        );
        assert_eq!(range.read(entries), Err("a bad block"));
    }
}
