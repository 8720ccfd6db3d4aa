//! Records in backups.

use bytes::Bytes;

use super::{Record, RecordError, Value, Version};

impl Record {
    /// Whether an encoded record, whose checksum was verified before, has neither a value nor an intent.
    pub fn is_tombstone_unchecked(bytes: &Bytes) -> Result<bool, RecordError> {
        Ok(Self::decode_unchecked(bytes)?.is_tombstone())
    }

    /// An encoded and verified record with the same digest, and without the bytes of its values, intent and outbox.
    pub fn without_contents(bytes: &Bytes) -> Result<Bytes, RecordError> {
        let mut record = Self::decode_unchecked(bytes)?;
        for version in &mut record.versions {
            *version = version.clone().with_contents(|_| Bytes::new());
            version.extras.unresolved = None;
        }
        Ok(record.encode())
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
