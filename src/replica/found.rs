//! The result of looking up a key's record.

use bytes::Bytes;

use crate::anti_entropy::merkle::Replaced;
use crate::consensus::register::Ballot;
use crate::time::WallTime;
use crate::version::{ConflictRule, Record, RecordHeader};

#[derive(Clone)]
pub(super) enum Found {
    Nothing,
    Record(Bytes),
    Corrupt,
}

impl Found {
    /// The lookup result for a record from the store; `Corrupt` if the record's checksum is wrong.
    pub(super) fn checked(record: Bytes) -> Self {
        match Record::check(&record) {
            Ok(_) => Self::Record(record),
            Err(_) => Self::Corrupt,
        }
    }

    /// The record that a write replaces in the slice's Merkle tree.
    pub(super) fn replaced(&self) -> Replaced {
        match self {
            Self::Nothing => Replaced::Nothing,
            Self::Record(record) => match RecordHeader::of(record) {
                Some(header) => Replaced::Record(header),
                None => Replaced::Unreadable,
            },
            Self::Corrupt => Replaced::Unreadable,
        }
    }

    /// The time of the record's entry in the index of expiries.
    pub(super) fn expiry(&self) -> Option<WallTime> {
        match self {
            Self::Record(record) => Record::due_time_of(record),
            Self::Nothing | Self::Corrupt => None,
        }
    }

    /// The record without its expired versions; `None` if no version has expired.
    pub(super) fn expired(&self, now: WallTime, rule: ConflictRule) -> Option<Bytes> {
        let Self::Record(record) = self else {
            return None;
        };
        let mut record = Record::decode_unchecked(record).ok()?;
        record.expire(now, rule).then(|| record.encode())
    }

    pub(super) fn record(&self) -> Option<&Bytes> {
        if let Self::Record(record) = self { Some(record) } else { None }
    }

    pub(super) fn ballot(&self) -> Ballot {
        self.record().map_or(Ballot::NONE, |record| Ballot::of(record))
    }

    pub(super) fn is_vote(&self) -> bool {
        self.record().is_some_and(|record| Record::is_vote(record))
    }

    /// The record to store after a merge. Only an Accept makes a vote, and a merge that keeps the ballot keeps the vote.
    pub(super) fn keeping_vote(&self, merged: Bytes) -> Bytes {
        let is_vote = self.is_vote() && self.ballot() == Ballot::of(&merged);
        Record::with_vote(merged, is_vote)
    }

    pub(super) fn is(&self, record: &Bytes) -> bool {
        matches!(self, Self::Record(found) if found == record)
    }
}
