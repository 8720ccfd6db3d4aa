//! The stamp of a last-writer-wins write, and the stamp to which a write loses (rule 8).

use super::command::ClientWrite;
use crate::failpoints::{self, PlantedBug};
use crate::version::{Record, RequestId, Stamp, Value};

/// The stamp of a write. A put's stamp exceeds every stamp that its context covers. A delete with a context gets the
/// context's stamp, so that the delete removes the covered values and nothing newer.
///
/// The record's stamp is ignored if the client has issued a stamp: a delayed write must lose to later writes.
pub(super) fn stamp_of(write: &ClientWrite, existing: Stamp) -> Stamp {
    let seen = write.context.stamp;
    if write.deletes_what_it_saw() && !failpoints::is_planted(PlantedBug::StampADeleteLikeAPut) {
        return seen;
    }
    if failpoints::is_planted(PlantedBug::IgnoreContextStamp) {
        return Stamp::next(write.now, Stamp::ZERO);
    }
    match write.issued {
        Some(issued) => issued.stamp.max(Stamp(seen.0.saturating_add(1))),
        None => Stamp::next(write.now, seen.max(existing)),
    }
}

/// Whether the client has restamped an outranked write since the write's attempt with the stamp `earlier`.
pub(super) fn is_restamped(write: &ClientWrite, earlier: Stamp) -> bool {
    write.issued.is_some_and(|issued| issued.is_final) && stamp_of(write, Stamp::ZERO) > earlier
}

/// The stamp of the record's winning version; `None` if the winner is this write, or a delete of this write's value.
pub(super) fn outranking(record: &Record, own: Stamp, is_own: impl Fn(RequestId) -> bool) -> Option<Stamp> {
    let winner = record.versions().first()?;
    let deletes_it = winner.value == Value::Tombstone && winner.stamp == own;
    (!is_own(winner.request) && !deletes_it).then_some(winner.stamp)
}
