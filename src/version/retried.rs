//! Pinned dedup ids: the ids of retried writes, which later writes don't evict (REPLICATION.md, section 3, "Retries").

use super::{Dot, Origin};
use crate::limits::RETRIED_DEDUP_IDS_MAX;

/// The encoded length of an entry: id, origin and counter.
const ENTRY_LEN: usize = 24;

/// Short request ids, each with the dot of one attempt of its write; at most [`RETRIED_DEDUP_IDS_MAX`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Retried(Vec<(u64, Dot)>);

impl Retried {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(|(id, _)| *id)
    }

    /// Adds an id. A full set keeps its oldest ids: retries from the start of a network partition reappear as it heals.
    pub(super) fn insert(&mut self, id: u64, dot: Dot) {
        if self.0.len() < RETRIED_DEDUP_IDS_MAX && self.ids().all(|own| own != id) {
            self.0.push((id, dot));
        }
    }

    pub(super) fn join(&mut self, other: &Self) {
        other.0.iter().for_each(|(id, dot)| self.insert(*id, *dot));
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(u64, Dot) -> bool) {
        self.0.retain(|(id, dot)| keeps(*id, *dot));
    }

    pub(super) fn encoded_len(&self) -> usize {
        ENTRY_LEN * self.0.len()
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        for (id, dot) in &self.0 {
            for number in [*id, dot.origin.0, dot.counter] {
                bytes.extend_from_slice(&number.to_be_bytes());
            }
        }
    }

    /// Decodes the entries; `None` if the bytes are not a whole number of entries, from one up to the limit.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let entries = bytes.len() / ENTRY_LEN;
        if !bytes.len().is_multiple_of(ENTRY_LEN) || !(1..=RETRIED_DEDUP_IDS_MAX).contains(&entries) {
            return None;
        }
        let entries = bytes.as_chunks::<8>().0.as_chunks::<3>().0.iter();
        let entries = entries.map(|numbers| {
            let [id, origin, counter] = numbers.map(u64::from_be_bytes);
            let origin = Origin(origin);
            (id, Dot { origin, counter })
        });
        Some(Self(entries.collect()))
    }
}
