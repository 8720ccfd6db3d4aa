//! Which changes of a replica enter the change log, and which feed dot a record gets (REPLICATION.md, "Change feed").

use bytes::Bytes;

use super::command::{Action, Command, Effect};
use super::pipeline::Pipeline;
use crate::consensus::register::{Ballot, version_of};
use crate::failpoints::{self, PlantedBug};
use crate::feed::block::Arrival;
use crate::store::Durability;
use crate::version::{FeedDot, Record};

impl<A: Clone> Pipeline<A> {
    /// Gives a proposed register the feed dot of the record that it builds on, if both have the same version.
    pub(super) fn with_dot_of_base(&self, command: &Command<A>, base: Option<&Bytes>, record: Bytes) -> Bytes {
        if self.feed.logs(&command.key)
            && !reports_rewrites()
            && let Some(base) = base
            && version_of(base) == version_of(&record)
        {
            return Record::with_feed_dot(record, Record::feed_dot(base));
        }
        record
    }

    /// Logs a record that is about to replace `before`, and returns the record with its feed dot. The caller must store
    /// the record next.
    pub(super) fn log(
        &mut self,
        command: &Command<A>,
        before: Option<&Bytes>,
        record: Bytes,
        effects: &mut Vec<Effect<A>>,
    ) -> Bytes {
        if !self.feed.logs(&command.key) {
            return record;
        }
        let arrival = arrival_of(&command.action, &record);
        if let Some(before) = before
            && (has_same_state(before, &record) || is_rewrite(before, &record, arrival) || is_purge(before, &record))
        {
            return Record::with_feed_dot(record, Record::feed_dot(before));
        }
        if command.stands_in_for.is_some() {
            // No strict get sees a fallback's record, so the owners log it as their own when they get it.
            return Record::with_feed_dot(record, Some(FeedDot::UNLOGGED));
        }
        debug_assert_eq!(command.durability, Durability::Synced, "a bucket with a feed is synced");
        self.batch_for(command.durability, effects);
        let now = u64::from(self.feed.time.seconds);
        let has_expired = before.and_then(Record::first_expiry_of).is_some_and(|expiry| expiry.0 / 1000 <= now);
        // The event of another owner's expiry may have come from this replica's record, read by a clock that lags.
        let is_expiry = arrival != Arrival::Own && before.is_some_and(|before| is_expiry(before, &record));
        let logged_arrival = if is_expiry { Arrival::Own } else { arrival };
        let own = self.feed.append(&command.key, &record, logged_arrival, has_expired);
        Record::with_feed_dot(record, if arrival == Arrival::Own { own } else { arrival.dot() })
    }
}

/// Compares the digests, and also the first expiries, since an expiry under last-writer-wins keeps the digest.
fn has_same_state(one: &Bytes, other: &Bytes) -> bool {
    Record::digest_unchecked(one) == Record::digest_unchecked(other)
        && Record::first_expiry_of(one) == Record::first_expiry_of(other)
}

/// Whether a changed record has lost expiring values without a new write, so that no context tells the two states apart.
fn is_expiry(before: &Bytes, record: &Bytes) -> bool {
    if version_of(record).is_some() || Record::first_expiry_of(before).is_none() {
        return false;
    }
    match (Record::decode_unchecked(before), Record::decode_unchecked(record)) {
        (Ok(before), Ok(record)) => before.history().includes(record.history()),
        _ => true,
    }
}

/// Whether a register has only got a new ballot or new dedup entries.
fn is_rewrite(before: &Bytes, record: &Bytes, arrival: Arrival) -> bool {
    if reports_rewrites() {
        return false;
    }
    match version_of(record) {
        None => false,
        // All tombstones have version 0, and this store may have missed a value between two: compare feed dots.
        Some(0) => arrival.dot().is_some() && arrival.dot() == Record::feed_dot(before),
        version => version == version_of(before),
    }
}

/// Whether a register has only lost its tombstone, which a peer has purged. The get of an event would find that the
/// owners differ, and would write a new tombstone, so the key would never be purged.
fn is_purge(before: &Bytes, record: &Bytes) -> bool {
    Ballot::of(record) == Ballot::NONE
        && Ballot::of(before) != Ballot::NONE
        && Record::is_tombstone_unchecked(before).is_ok_and(|is_tombstone| is_tombstone)
}

fn reports_rewrites() -> bool {
    failpoints::is_planted(PlantedBug::LetAWatchFeedItself)
}

/// How `record`, the result of `action`, has reached this store. It keeps the feed dot of an incoming record only if
/// both have the same state, and otherwise counts as this store's own change.
fn arrival_of(action: &Action, record: &Bytes) -> Arrival {
    let (incoming, is_pulled) = match action {
        Action::Merge(incoming) | Action::Load(incoming) | Action::WriteBack(incoming) | Action::Repair(incoming) => {
            (incoming, false)
        }
        Action::Acceptor(_, request) => match request.as_accept() {
            Some((incoming, _)) => (incoming, false),
            None => return Arrival::Own,
        },
        Action::Exchange(pulled) => (&pulled.record, true),
        Action::Propose(..) => (record, false),
        _ => return Arrival::Own,
    };
    match Record::feed_dot(incoming) {
        _ if !has_same_state(incoming, record) => Arrival::Own,
        Some(FeedDot::UNLOGGED) => Arrival::Own,
        dot if is_pulled => Arrival::Pulled(dot),
        dot => dot.map_or(Arrival::Own, Arrival::Pushed),
    }
}
