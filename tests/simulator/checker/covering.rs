//! Which write takes which value from a key, also where a put was sent more than once and several
//! versions of its value may be kept.
//!
//! Once such a put was acknowledged, an acknowledged write whose context covers one attempt covers
//! all of them. A value may be shown again after it was replaced or deleted, and beside what
//! replaced it, in these cases alone:
//!
//! - Its put was not acknowledged when the write that covers it was asked: an attempt that was in
//!   flight may be kept after that write.
//! - The writer had it from a read before the acknowledgement, and two reads of the bucket need not
//!   meet: one owner may have had one attempt, and the context names that one alone.
//! - An owner has dropped the id of the put, because a record remembers only so many ids of what
//!   it has lost.
//!
//! A read of fewer owners than the bucket asks for is held to its own context alone: it shows
//! nothing that this context has seen replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::key::Shown;
use super::promise::Promise;
use crate::history::{ContextDigest, DroppedIds, Read, Write};

/// The writes of one key, and what each has seen.
pub(super) struct Covering<'a> {
    contexts: Contexts<'a>,
    /// By value.
    puts: BTreeMap<&'a str, &'a Write>,
    reads_meet: bool,
    dropped_ids: Option<&'a DroppedIds>,
}

impl<'a> Covering<'a> {
    pub(super) fn of(writes: &[&'a Write], reads: &[&'a Read], promise: &Promise<'a>) -> Self {
        let puts = writes.iter().filter_map(|write| Some((write.value.as_deref()?, *write)));
        Self {
            contexts: Contexts::of(writes, reads),
            puts: puts.collect(),
            reads_meet: promise.shows_stay(),
            dropped_ids: promise.dropped_ids(),
        }
    }

    /// Whether a write that is kept takes every version of a value that its context covers.
    pub(super) fn takes(&self, write: &Write, value: &str) -> bool {
        let Some(put) = self.puts.get(value).filter(|put| !put.once) else {
            return true;
        };
        let from = match (put.acknowledged_at(), self.reads_meet) {
            (Some(acknowledged), false) => acknowledged,
            _ => Duration::ZERO,
        };
        let has_seen = |context| self.contexts.has_seen(context, value, from);
        takes_at_last(write, put) && write.context_in.is_some_and(has_seen)
    }

    /// Whether an attempt at a value may have been taken for a new write, since an owner had dropped
    /// the id of its put by that time.
    pub(super) fn is_new_to_an_owner(&self, value: &str, by: Duration) -> bool {
        let once = self.puts.get(value).is_none_or(|put| put.once);
        let owners = self.dropped_ids.map_or(0, |ids| ids.owners(value, by));
        !once && owners > 0
    }

    /// The value beside this one whose writer has taken it.
    pub(super) fn replaced_by(&self, value: &str, shown: &Shown<'_>) -> Option<String> {
        if self.is_new_to_an_owner(value, shown.at) {
            return None;
        }
        let replaces = |other: &&String| {
            let put = self.puts.get(&***other);
            put.is_some_and(|put| put.covers.contains(value) && self.takes(put, value))
        };
        shown.values.iter().find(replaces).cloned()
    }

    /// Whether a context covers what has taken a value that may return from that time on.
    pub(super) fn has_seen_it_gone(&self, context: ContextDigest, value: &str, returns_from: Duration) -> bool {
        let mut writes = self.contexts.writes(context);
        let missed = || self.contexts.missed(context, value);
        writes.any(|write| write.covers.contains(value) && self.takes(write, value))
            || missed().is_some_and(|missed| missed < returns_from)
    }
}

/// Whether nothing is left of a put, once all owners have met, if a write is kept whose context
/// covers it.
pub(super) fn takes_at_last(write: &Write, put: &Write) -> bool {
    let acknowledged = put.acknowledged_at();
    put.once || acknowledged.is_some_and(|acknowledged| acknowledged <= write.asked.at)
}

/// An answer that brought a context.
#[derive(Clone, Copy, Debug)]
enum Answer<'a> {
    Read(&'a Read),
    Write(&'a Write),
}

/// The contexts of one key. Equal bytes cover the same writes, for every client.
#[derive(Debug, Default)]
pub(super) struct Contexts<'a>(BTreeMap<ContextDigest, Vec<Answer<'a>>>);

impl<'a> Contexts<'a> {
    pub(super) fn of(writes: &[&'a Write], reads: &[&'a Read]) -> Self {
        let mut contexts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let writes = writes.iter().filter_map(|write| Some((write.context_out?, Answer::Write(write))));
        let reads = reads.iter().filter_map(|read| Some((read.context_out?, Answer::Read(read))));
        for (context, answer) in writes.chain(reads) {
            contexts.entry(context).or_default().push(answer);
        }
        Self(contexts)
    }

    /// The writes that were answered this context: it covers each of them, and what it replaced.
    pub(super) fn writes(&self, context: ContextDigest) -> impl Iterator<Item = &'a Write> {
        self.answers(context).filter_map(|answer| match answer {
            Answer::Write(write) => Some(write),
            Answer::Read(_) => None,
        })
    }

    /// The first time at which a read that was answered this context had missed a value which its
    /// reader knew: the context covers what has replaced it.
    pub(super) fn missed(&self, context: ContextDigest, value: &str) -> Option<Duration> {
        let missed = self.answers(context).filter_map(|answer| match answer {
            Answer::Read(read) if read.seen.contains(value) && !read.shows(value) => Some(read.ended.as_ref()?.at),
            _ => None,
        });
        missed.min()
    }

    /// Whether a context has a value from its own put, or from a read that asked enough owners no
    /// earlier than that.
    pub(super) fn has_seen(&self, context: ContextDigest, value: &str, from: Duration) -> bool {
        let (mut open, mut known) = (vec![context], BTreeSet::new());
        while let Some(context) = open.pop() {
            if !known.insert(context) {
                continue;
            }
            for answer in self.answers(context) {
                let (seen, handed) = match answer {
                    Answer::Write(write) => (write.value.as_deref() == Some(value), write.context_in),
                    Answer::Read(read) => {
                        let enough = read.strict && read.asked.at >= from;
                        (enough && read.shows(value), read.context_in)
                    }
                };
                if seen {
                    return true;
                }
                open.extend(handed);
            }
        }
        false
    }

    fn answers(&self, context: ContextDigest) -> impl Iterator<Item = Answer<'a>> {
        self.0.get(&context).into_iter().flatten().copied()
    }
}

#[cfg(test)]
mod tests;
