//! The order of a pipeline's plain commands in a database with transactions (REDIS.md, "Pipelines").
//!
//! The commands are cut into *runs*, and each run begins after the previous one has ended. The commands of a run take
//! effect at one instant: they are on one key, or they share a commit or a snapshot.

use std::ops::Range;

use bytes::Bytes;

use crate::batch::Batch;
use crate::neighbours::SINGLE_KEY_COMMANDS_MIN;
use crate::table::Effect;

/// The most keys of reads that share a snapshot. One busy key makes a snapshot take a synced intent on each of its keys.
const READ_KEYS_MAX: usize = 128;

/// A snapshot takes two reads in series, so fewer keys are as fast alone.
const READ_KEYS_MIN: usize = 3;

/// Commands that run together.
#[derive(Debug)]
pub enum Run {
    /// Commands on one key, or one command that runs key by key.
    ByKey(Batch),
    /// Writes that share a commit, or reads that share a snapshot. If that fails without an effect, the commands run as
    /// the batches of [`Batch::into_keys`], so that each has its own result.
    Shared(Batch),
}

/// Neighbouring commands, by their places in a batch.
struct Span {
    shapes: Range<usize>,
    calls: Range<usize>,
    /// An upper bound on their keys.
    keys: usize,
    writes: bool,
}

impl Span {
    fn extend(&mut self, next: &Self) {
        (self.shapes.end, self.calls.end) = (next.shapes.end, next.calls.end);
        self.writes |= next.writes;
    }
}

impl Batch {
    /// The runs of plain commands, in their order. A transaction has at most `keys_max` keys.
    pub fn into_runs(self, keys_max: usize) -> Vec<Run> {
        let spans = self.spans_by_key();
        // A script has its own limits, and its own random numbers.
        let may_share = |span: &Span| self.calls[span.calls.clone()].iter().all(|(_, call)| call.name() != "eval");
        let (mut runs, mut rest) = (Vec::new(), &spans[..]);
        while let Some(first) = rest.first() {
            let (least, most) = if first.writes {
                (SINGLE_KEY_COMMANDS_MIN, keys_max)
            } else {
                (READ_KEYS_MIN, READ_KEYS_MAX.min(keys_max))
            };
            let (mut count, mut keys) = (0, 0);
            for span in rest {
                keys += span.keys;
                if span.writes != first.writes || keys > most || !may_share(span) {
                    break;
                }
                count += 1;
            }
            if count >= least {
                runs.push(Run::Shared(self.part(first, &rest[count - 1])));
                rest = &rest[count..];
            } else {
                runs.push(Run::ByKey(self.part(first, first)));
                rest = &rest[1..];
            }
        }
        runs
    }

    /// Cuts plain commands wherever their key changes.
    pub fn into_keys(self) -> Vec<Self> {
        self.spans_by_key().iter().map(|span| self.part(span, span)).collect()
    }

    /// Cuts plain commands after each command.
    pub fn into_commands(self) -> Vec<Self> {
        let (mut calls, mut commands) = (self.calls.into_iter(), Vec::new());
        for shape in self.shapes {
            let calls = calls.by_ref().take(shape.calls()).collect();
            commands.push(Self { calls, shapes: vec![shape], ..Self::default() });
        }
        commands
    }

    fn spans_by_key(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        let mut last_key: Option<&Bytes> = None;
        let mut first_call = 0;
        for (index, shape) in self.shapes.iter().enumerate() {
            let calls = first_call..first_call + shape.calls();
            first_call = calls.end;
            let own = &self.calls[calls.clone()];
            let writes = own.iter().any(|(_, call)| call.effect() != Effect::Read);
            let span = Span { shapes: index..index + 1, calls, keys: own.len(), writes };
            let key = if let [(key, _)] = own { Some(key) } else { None };
            match spans.last_mut() {
                // A command without a key, such as `PING`, has its reply already.
                Some(last) if own.is_empty() || key.is_some() && key == last_key => last.extend(&span),
                _ => {
                    spans.push(span);
                    last_key = key;
                }
            }
        }
        spans
    }

    fn part(&self, first: &Span, last: &Span) -> Self {
        let calls = self.calls[first.calls.start..last.calls.end].to_vec();
        Self { calls, shapes: self.shapes[first.shapes.start..last.shapes.end].to_vec(), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Call, Reply, Shape};

    /// A small letter reads that key, a capital one writes it, and `.` is a `PING`. Shared runs are in brackets.
    fn runs(pipeline: &str, keys_max: usize) -> String {
        let mut batch = Batch::default();
        for letter in pipeline.chars() {
            if letter == '.' {
                batch.shapes.push(Shape::Ready(Reply::Ok));
                continue;
            }
            let call = Call::new(if letter.is_lowercase() { "get" } else { "incr" }, Vec::new()).unwrap();
            batch.calls.push((letter.to_lowercase().to_string().into(), call));
            batch.shapes.push(Shape::One);
        }
        let mut rest = pipeline;
        let mut shown = Vec::new();
        for run in batch.into_runs(keys_max) {
            let (Run::ByKey(batch) | Run::Shared(batch)) = &run;
            let own;
            (own, rest) = rest.split_at(batch.shapes.len());
            assert!(batch.calls.iter().map(|(key, _)| key[0]).eq(own.replace('.', "").to_lowercase().bytes()));
            shown.push(if matches!(run, Run::Shared(_)) { format!("[{own}]") } else { own.to_owned() });
        }
        assert_eq!(rest, "");
        shown.join(" ")
    }

    #[test]
    fn commands_on_different_keys_run_in_order_or_at_one_instant() {
        assert_eq!(runs("Ab", 1000), "A b");
        assert_eq!(runs("Aa.ABC", 1000), "Aa.A B C");
        assert_eq!(runs("AB.CDabcE", 1000), "[AB.CD] [abc] E");
        assert_eq!(runs("ABCDEFGHI", 4), "[ABCD] [EFGH] I");
    }
}
