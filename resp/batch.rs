//! A batch of commands. Each command is split into *calls*, one for each of its keys. The command's *shape* says how to
//! combine the replies of these calls.

use bytes::Bytes;
use cartwheel::redis::{Call, Code, Effect, Failure, Reply};

/// How to build the reply to a command from the replies to its calls, which are consecutive in the batch.
#[derive(Debug)]
pub enum Shape {
    /// A reply that is already known, and needs no call.
    Ready(Reply),
    /// The reply of one call.
    One,
    /// The replies of this many calls, as an array.
    Array(usize),
    /// The sum of the replies of this many calls, each 0 or 1.
    Sum(usize),
    /// One `OK` for this many calls.
    Ok(usize),
    /// 1 if all of this many calls have set their keys, and otherwise 0.
    AllSet(usize),
    /// An array with the reply of each command of a transaction.
    Transaction(Vec<Shape>),
}

/// The commands that run together: those that have arrived in one pipeline, or those of one transaction.
#[derive(Debug, Default)]
pub struct Batch {
    /// Each call with its key.
    pub calls: Vec<(Bytes, Call)>,
    /// One shape for each command, in order.
    pub shapes: Vec<Shape>,
    /// The number of names and arguments in all commands.
    pub words: usize,
    /// The total length of those names and arguments.
    pub bytes: usize,
    /// An upper bound on the bytes of the large values that the calls will read.
    pub large_bytes: usize,
}

/// Whether the calls use more than one key, and at least one call writes.
pub fn write_several_keys(calls: &[(Bytes, Call)]) -> bool {
    calls.iter().any(|(key, _)| *key != calls[0].0) && calls.iter().any(|(_, call)| call.effect() != Effect::Read)
}

impl Shape {
    /// Builds the reply to a command, and takes the replies of its calls from `replies`.
    pub fn reply(self, replies: &mut impl Iterator<Item = Reply>) -> Reply {
        match self {
            Self::Ready(reply) => reply,
            Self::One => replies.next().unwrap_or_default(),
            Self::Transaction(shapes) => Reply::Array(shapes.into_iter().map(|shape| shape.reply(replies)).collect()),
            Self::Array(count) => combine(replies, count, Reply::Array),
            Self::Sum(count) => combine(replies, count, |all| {
                Reply::count(all.iter().filter(|reply| **reply == Reply::Integer(1)).count())
            }),
            Self::Ok(count) => combine(replies, count, |_| Reply::Ok),
            Self::AllSet(count) => combine(replies, count, |all| all.iter().all(|reply| *reply == Reply::Ok).into()),
        }
    }
}

/// Merges the next `count` replies into one, which is an error if any of them is.
fn combine(replies: &mut impl Iterator<Item = Reply>, count: usize, merge: fn(Vec<Reply>) -> Reply) -> Reply {
    let all: Vec<_> = replies.take(count).collect();
    let mut failed = 0;
    let mut reported: Option<&Failure> = None;
    for reply in &all {
        let Reply::Error(failure) = reply else {
            continue;
        };
        failed += 1;
        // Report the last error, but prefer `INDOUBT`: the client must learn that a write may have been applied.
        let is_in_doubt = reported.is_some_and(|earlier| earlier.code() == Code::InDoubt);
        if !is_in_doubt || failure.code() == Code::InDoubt {
            reported = Some(failure);
        }
    }
    match reported {
        None => merge(all),
        Some(failure) if failed == count => Reply::Error(failure.clone()),
        Some(Failure(text)) => {
            Reply::Error(format!("{text} (for {failed} of {count} keys; the command has run on the others)").into())
        }
    }
}
