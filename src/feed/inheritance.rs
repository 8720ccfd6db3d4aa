//! The positions that the change logs of other stores have reached, which a store learns (*inherits*) from its peers.
//!
//! A cursor is valid only while members can confirm the log ends that it has recorded (see `proof.rs`). With inherited
//! ends, they can do so after the disks with those logs were replaced.
//!
//! ```text
//!   feed-ends  →  MessagePack [[log, last, told], …]        in the family `meta`
//! ```
//!
//! `last` is the highest known position of `log`. `told` is when the store that wrote the log last reported its end, in
//! seconds since 1970.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::log::ChangeLog;
use crate::feed::messages::KnownEnd;
use crate::message::{DecodeError, decode_value, encode};
use crate::store::{Batch, Family};
use crate::version::LogId;

/// The most log ends that a store keeps, about 40 kB. A cursor that depends on dropped ends becomes stale.
const ENDS_MAX: usize = 2048;

#[derive(Debug, Default)]
pub struct InheritedEnds(BTreeMap<LogId, KnownEnd>);

impl InheritedEnds {
    pub const KEY: &'static [u8] = b"feed-ends";

    /// Decodes the value that is stored under [`Self::KEY`].
    pub fn parse(stored: &Bytes) -> Result<Self, DecodeError> {
        let ends: Vec<KnownEnd> = decode_value(stored)?;
        Ok(Self(ends.into_iter().map(|end| (end.id, end)).collect()))
    }

    /// Adds the ends that a peer knows, and keeps the `ENDS_MAX` most recently reported ones. Returns the write batch
    /// that stores the result.
    pub fn merge(&mut self, ends: &[KnownEnd]) -> Batch {
        for end in ends {
            let known = self.0.entry(end.id).or_insert(*end);
            known.last = known.last.max(end.last);
            known.told = known.told.max(end.told);
        }
        let mut newest: Vec<_> = self.0.values().copied().collect();
        newest.sort_by_key(|end| Reverse(end.told));
        for dropped in newest.split_off(newest.len().min(ENDS_MAX)) {
            self.0.remove(&dropped.id);
        }
        let mut batch = Batch::new();
        batch.put(Family::Meta, Bytes::from_static(Self::KEY), encode(&newest));
        batch
    }

    /// Looks up how far each of `logs` has reached, among the inherited ends and in the store's own `local` logs.
    /// Unknown logs are left out. `now` is in seconds since 1970.
    pub fn of(&self, logs: &[LogId], local: &ChangeLog, now: u32) -> Vec<KnownEnd> {
        let mut ends = Vec::new();
        for id in logs {
            ends.extend(self.0.get(id));
            if let Some(last) = local.end_of(*id) {
                ends.push(KnownEnd { id: *id, last, told: now });
            }
        }
        ends
    }

    /// The log ends to pass on to a peer: those that this store has inherited, and those of its own newest logs in
    /// `local`. `now` is in seconds since 1970.
    pub fn all(&self, local: &ChangeLog, now: u32) -> Vec<KnownEnd> {
        let local_ends = local.ends().into_iter().map(|log| KnownEnd { id: log.id, last: log.last, told: now });
        self.0.values().copied().chain(local_ends).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_keeps_the_highest_ends_of_the_logs_that_were_told_last() {
        let end = |log: usize, last| KnownEnd { id: LogId(log as u64), last, told: log as u32 };
        let mut inherited = InheritedEnds::default();
        inherited.merge(&Vec::from_iter((0..=ENDS_MAX).map(|log| end(log, 512))));
        let batch = inherited.merge(&[end(1, 256)]);
        let stored = InheritedEnds::parse(batch.entries()[0].value.as_ref().unwrap()).unwrap();
        assert_eq!(stored.0, inherited.0);
        assert_eq!(stored.0.len(), ENDS_MAX);
        assert_eq!(stored.0.values().next(), Some(&end(1, 512)));
    }
}
