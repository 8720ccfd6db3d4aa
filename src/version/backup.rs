//! Records in backups.

use bytes::Bytes;

use super::{Record, RecordError, Value, Version};
use crate::time::WallTime;

impl Record {
    /// Whether an encoded record, whose checksum was verified before, has neither a value nor an intent.
    pub fn is_tombstone_unchecked(bytes: &Bytes) -> Result<bool, RecordError> {
        Ok(Self::decode_unchecked(bytes)?.is_tombstone())
    }

    /// An encoded and verified record without the replies that a register keeps for retries, which may hold a removed
    /// value. Its digest stays the same. A retry that needs such a reply gets an unknown outcome.
    pub fn without_replies(bytes: Bytes) -> Result<Bytes, RecordError> {
        if Self::register_stamp(&bytes).is_none() {
            return Ok(bytes);
        }
        let mut record = Self::decode_unchecked(&bytes)?;
        let mut is_changed = false;
        for state in record.versions.iter_mut().filter_map(|version| version.extras.register.as_mut()) {
            if let Some(shorter) = crate::register::without_replies(state) {
                **state = shorter.into();
                is_changed = true;
            }
        }
        Ok(if is_changed { record.encode() } else { bytes })
    }

    /// Whether an encoded and verified record is a register that keeps replies, and has a dedup entry from before `time`.
    pub fn has_replies_before(bytes: &Bytes, time: WallTime) -> bool {
        if !Self::is_register(bytes) {
            return false;
        }
        let record = Self::decode_unchecked(bytes).unwrap_or_default();
        let mut states = record.versions.iter().filter_map(|version| version.extras.register.as_deref());
        states.any(|state| crate::register::has_replies_before(state, time))
    }

    /// A verified record from a peer, without the replies that an erasure at this time has yet to drop on that peer.
    pub fn without_replies_before(bytes: Bytes, erasure: Option<WallTime>) -> Bytes {
        if erasure.is_some_and(|time| Self::has_replies_before(&bytes, time))
            && let Ok(shorter) = Self::without_replies(bytes.clone())
        {
            return Self::with_feed_dot(shorter, Self::feed_dot(&bytes));
        }
        bytes
    }

    /// Splits the record into one record for each live value or intent; merging the parts restores all values. The
    /// history of replaced values is dropped, which is safe only in a cluster that has never had the replaced values.
    pub fn split(&self) -> impl Iterator<Item = Self> {
        let has_data =
            |version: &&Version| matches!(version.value, Value::Live { .. }) || version.extras.unresolved.is_some();
        self.versions.iter().filter(has_data).map(|version| {
            let mut part = Self::new();
            version.dots().for_each(|dot| part.history.insert(dot));
            part.versions.push(version.clone());
            part
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ConflictRule, Dot, Extras, Origin, RequestId, Stamp};
    use super::*;

    #[test]
    fn the_parts_of_a_record_merge_into_its_siblings_in_any_order() {
        let (mut whole, rule) = (Record::new(), ConflictRule::Siblings);
        for counter in [1, 2, 5] {
            let value = Value::Live { bytes: Bytes::from("value"), attributes: None };
            let version = Version {
                dot: Dot { origin: Origin(7), counter },
                aliases: Vec::new(),
                repeated: false,
                request: RequestId::new(counter.into()),
                stamp: Stamp::ZERO,
                value,
                extras: Extras::default(),
            };
            whole.write(version, rule);
        }
        let parts: Vec<_> = whole.split().map(|part| part.encode()).collect();
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let mut merged = Record::new();
            for at in order {
                merged.merge(&Record::decode(&parts[at]).unwrap(), rule);
            }
            assert_eq!(merged.versions(), whole.versions());
        }
    }
}
