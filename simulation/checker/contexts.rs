//! What the contexts of one key say, by the answers that they came with.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::{ContextDigest, Read, Write};

/// An answer that brought a context.
#[derive(Clone, Copy, Debug)]
enum Answer<'a> {
    Read(&'a Read),
    Write(&'a Write),
}

/// The contexts of one key. Equal bytes say the same, whoever was answered them.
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
