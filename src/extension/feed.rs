//! The queue of an observing extension: accepted records in order, and markers for missing records.
//!
//! ```text
//!   replicas ── offer ──►  a │ b │ c │ FellBehind { lost: 7 } │ k │ l   ── take ──►  observer
//!                          └ bounded ┘ one notice for the whole gap
//! ```
//!
//! Replicas never wait for an observer. Records over the queue's limit are dropped, and a count of the dropped records
//! takes their position in the queue. A [`Notice::Restarted`] marks a position where an unknown number of records may
//! be missing. Every feed begins with that notice.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::key::BucketId;
use crate::limits::OBSERVED_BYTES_MAX;
use crate::node::ShardId;
use crate::store::StoredKey;
use crate::version::{Record, RecordError};

/// A record that a local replica has written with the bucket's durability, for a client, another coordinator, or a
/// repair. The notice holds the key's whole record, not only the new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The shard that accepted the record. The records of one shard arrive in the order of their acceptance.
    pub shard: ShardId,
    /// The key as it is stored.
    pub stored: StoredKey,
    /// The whole record, encoded.
    pub encoded: Bytes,
}

impl Accepted {
    pub fn bucket(&self) -> BucketId {
        self.stored.bucket()
    }

    pub fn key(&self) -> Bytes {
        self.stored.key()
    }

    pub fn record(&self) -> Result<Record, RecordError> {
        Record::decode(&self.encoded)
    }

    fn bytes(&self) -> usize {
        self.stored.as_bytes().len() + self.encoded.len()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    Accepted(Accepted),
    /// Records were accepted by this node but dropped from the feed.
    FellBehind {
        lost: u64,
    },
    /// The node, one of its replicas or the observer restarted: any number of earlier records may be
    /// missing.
    Restarted,
}

/// The notices of one observer.
#[derive(Debug)]
pub struct Feed {
    records_max: usize,
    notices: VecDeque<Notice>,
    records: usize,
    bytes: usize,
}

impl Feed {
    /// A feed of at most `records_max` records. It begins with `Restarted`.
    pub fn new(records_max: usize) -> Self {
        Self { records_max, notices: VecDeque::from([Notice::Restarted]), records: 0, bytes: 0 }
    }

    /// Queues a record, or counts the record as dropped if the feed is full.
    pub fn offer(&mut self, accepted: Accepted) {
        let bytes = self.bytes + accepted.bytes();
        let fits = self.records == 0 || bytes <= OBSERVED_BYTES_MAX;
        if self.records < self.records_max && fits {
            self.records += 1;
            self.bytes = bytes;
            return self.notices.push_back(Notice::Accepted(accepted));
        }
        match self.notices.back_mut() {
            Some(Notice::FellBehind { lost }) => *lost += 1,
            _ => self.notices.push_back(Notice::FellBehind { lost: 1 }),
        }
    }

    /// Marks the restart of a replica, which may have written records without adding them to the feed.
    pub fn replica_restarted(&mut self) {
        if self.notices.back() != Some(&Notice::Restarted) {
            self.notices.push_back(Notice::Restarted);
        }
    }

    /// Marks the restart of the observer. The observer has lost the notices that were last delivered, so the marker
    /// goes before all queued notices.
    pub fn observer_restarted(&mut self) {
        if self.notices.front() != Some(&Notice::Restarted) {
            self.notices.push_front(Notice::Restarted);
        }
    }

    /// Takes the oldest notices, at most `max`.
    pub fn take(&mut self, max: usize) -> Vec<Notice> {
        let taken: Vec<Notice> = self.notices.drain(..max.min(self.notices.len())).collect();
        for notice in &taken {
            if let Notice::Accepted(accepted) = notice {
                self.records -= 1;
                self.bytes -= accepted.bytes();
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{KeyHash, PartitionId};
    use crate::store::SliceId;

    fn accepted(number: u64, len: usize) -> Accepted {
        let slice = SliceId { partition: PartitionId(0), n: 3 };
        let key = number.to_string();
        Accepted {
            shard: ShardId(0),
            stored: StoredKey::new(slice, KeyHash(number), BucketId(1), key.as_bytes()),
            encoded: Bytes::from(vec![0; len]),
        }
    }

    fn offered(feed: &mut Feed, numbers: std::ops::Range<u64>) {
        numbers.for_each(|number| feed.offer(accepted(number, 1)));
    }

    fn told(feed: &mut Feed, max: usize) -> Vec<String> {
        let notices = feed.take(max).into_iter();
        let told = notices.map(|notice| match notice {
            Notice::Accepted(accepted) => String::from_utf8(accepted.key().to_vec()).unwrap(),
            Notice::FellBehind { lost } => format!("lost {lost}"),
            Notice::Restarted => "restarted".to_owned(),
        });
        told.collect()
    }

    #[test]
    fn a_feed_begins_with_a_restart_and_keeps_the_order() {
        let mut feed = Feed::new(3);
        offered(&mut feed, 1..4);
        assert_eq!(told(&mut feed, 9), ["restarted", "1", "2", "3"]);
        assert_eq!(told(&mut feed, 9), Vec::<String>::new());
    }

    #[test]
    fn dropped_records_are_counted_at_their_position() {
        let mut feed = Feed::new(2);
        offered(&mut feed, 1..8);
        assert_eq!(told(&mut feed, 2), ["restarted", "1"]);
        // One slot is free again: the record comes after the gap.
        offered(&mut feed, 8..10);
        assert_eq!(told(&mut feed, 9), ["2", "lost 5", "8", "lost 1"]);
        offered(&mut feed, 10..11);
        assert_eq!(told(&mut feed, 9), ["10"]);
    }

    #[test]
    fn bytes_are_bounded_and_the_first_record_always_fits() {
        let mut feed = Feed::new(9);
        feed.offer(accepted(1, OBSERVED_BYTES_MAX + 1));
        feed.offer(accepted(2, 1));
        assert_eq!(told(&mut feed, 9), ["restarted", "1", "lost 1"]);
        for number in 3..6 {
            feed.offer(accepted(number, OBSERVED_BYTES_MAX / 2 - 100));
        }
        assert_eq!(told(&mut feed, 9), ["3", "4", "lost 1"]);
    }

    #[test]
    fn an_observer_restart_precedes_queued_records_and_a_replica_restart_follows_them() {
        let mut feed = Feed::new(9);
        feed.take(9);
        offered(&mut feed, 1..2);
        feed.replica_restarted();
        offered(&mut feed, 2..3);
        feed.observer_restarted();
        feed.observer_restarted();
        assert_eq!(told(&mut feed, 9), ["restarted", "1", "restarted", "2"]);
    }
}
