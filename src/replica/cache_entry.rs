//! A record in the cache, with its key.

use bytes::Bytes;

use crate::store::StoredKey;

/// Records above this length are shared with requests rather than copied: copying would cost more than it saves.
const COPIED_LEN_MAX: usize = 4096;

/// The memory overhead of an entry: its slots in the hash table and the CLOCK queue, which may both be half empty.
const OVERHEAD: usize = 112;

/// A key and its record, copied into one allocation. With one allocation a lookup has one CPU cache miss rather than
/// several, and a request can free its own copy while that memory is still in the CPU cache.
///
/// The default entry has no record for any key.
#[derive(Debug, Default)]
pub(super) struct CacheEntry {
    /// The key, followed by the record unless the record is shared with requests.
    bytes: Box<[u8]>,
    shared: Option<Box<Bytes>>,
    key_len: u32,
    /// Whether the entry was used since the CLOCK hand last passed the entry.
    pub(super) used: bool,
}

impl CacheEntry {
    /// The memory cost of an entry whose key and record total `len` bytes. The allocator adds an eighth on average.
    pub(super) fn cost_of(len: usize) -> usize {
        len + len / 8 + OVERHEAD
    }

    pub(super) fn cost(&self) -> usize {
        Self::cost_of(self.bytes.len() + self.shared.as_deref().map_or(0, Bytes::len))
    }

    pub(super) fn is_of(&self, key: &StoredKey) -> bool {
        self.bytes[..self.key_len as usize] == key.as_bytes()[..]
    }

    pub(super) fn record(&self) -> &[u8] {
        match &self.shared {
            Some(record) => record,
            None => &self.bytes[self.key_len as usize..],
        }
    }

    pub(super) fn to_record(&self) -> Bytes {
        let shared = self.shared.as_deref().cloned();
        shared.unwrap_or_else(|| Bytes::copy_from_slice(self.record()))
    }

    pub(super) fn set(&mut self, key: &StoredKey, record: &Bytes) {
        let (key, is_shared) = (&key.as_bytes()[..], record.len() > COPIED_LEN_MAX);
        self.bytes = [key, if is_shared { &[] } else { record }].concat().into();
        self.shared = is_shared.then(|| Box::new(record.clone()));
        self.key_len = key.len() as u32;
    }

    /// Reads one byte from each of the entry's first cache lines. The CPU prefetches the later lines by itself.
    pub(super) fn touch(&self) -> u8 {
        let last = self.bytes.len().saturating_sub(1);
        let lines = (0..6).filter_map(|line| self.bytes.get(last.min(line * 64)));
        lines.fold(0, |all, byte| all ^ byte)
    }
}
