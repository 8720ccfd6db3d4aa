//! The shape of a command: how its reply is made of the replies to its calls, one for each of its keys.

use std::slice::Iter;

use bytes::Bytes;

use crate::key::Key;
use crate::keys::Keys;
use crate::reply::{Code, Failure, Outcome, Reply};
use crate::table::Call;

/// Calls, each with its key.
pub type Calls = Vec<(Bytes, Call)>;

/// The calls of a command are consecutive in their batch.
#[derive(Clone, Debug)]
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
    /// Like `AllSet`, but no call may set its key unless all do.
    AllOrNone(usize),
    /// A command that combines or moves keys, with its arguments. It has no calls.
    Joint { run: fn(&mut Keys, &[Bytes]) -> Outcome, arguments: Vec<Bytes>, writes: bool },
    /// A script that runs at the node of its connection. The call has the arguments of `EVAL`, and is in no batch.
    Script { call: Call, is_read_only: bool },
}

impl Shape {
    /// Whether the command can't be split into calls that run apart.
    pub fn needs_transaction(&self) -> bool {
        matches!(self, Self::AllOrNone(_) | Self::Joint { .. } | Self::Script { .. })
    }

    /// The number of the command's calls.
    pub(crate) fn calls(&self) -> usize {
        match self {
            Self::Ready(_) | Self::Joint { .. } | Self::Script { .. } => 0,
            Self::One => 1,
            Self::Array(count) | Self::Sum(count) | Self::Ok(count) | Self::AllSet(count) | Self::AllOrNone(count) => {
                *count
            }
        }
    }

    /// Builds the reply to a command, and takes the replies of its calls from `replies`.
    pub fn reply(self, replies: &mut impl Iterator<Item = Reply>) -> Reply {
        match self {
            Self::Ready(reply) => reply,
            Self::One => replies.next().unwrap_or_default(),
            Self::Array(count) => combine(replies, count, Reply::Array),
            Self::Sum(count) => combine(replies, count, |all| {
                Reply::count(all.iter().filter(|reply| **reply == Reply::Integer(1)).count())
            }),
            Self::Ok(count) => combine(replies, count, |_| Reply::Ok),
            Self::AllSet(count) | Self::AllOrNone(count) => {
                combine(replies, count, |all| all.iter().all(|reply| *reply == Reply::Ok).into())
            }
            Self::Joint { .. } | Self::Script { .. } => Reply::Error("ERR the command needs a transaction".into()),
        }
    }

    /// Runs any command but a script on `keys`, and takes its calls from `calls`.
    pub(crate) fn run(&self, calls: &mut Iter<'_, (Bytes, Call)>, keys: &mut Keys) -> Reply {
        match self {
            Self::Joint { run, arguments, .. } => {
                let reply = run(keys, arguments).unwrap_or_else(Reply::Error);
                keys.charge(reply.size());
                return reply;
            }
            Self::Ok(count) | Self::AllSet(count) | Self::AllOrNone(count) => {
                if let Some(refusal) = self.refusal(calls.clone().take(*count), keys) {
                    calls.nth(count - 1);
                    return refusal;
                }
            }
            _ => {}
        }
        self.clone().reply(&mut calls.map(|(name, call)| keys.call(name, call)))
    }

    /// Dry-runs the calls of a command such as `MSET`. Returns the command's reply if one would fail, so none may run.
    fn refusal<'a>(&self, calls: impl Iterator<Item = &'a (Bytes, Call)>, keys: &mut Keys) -> Option<Reply> {
        let mut refusal = None;
        for (name, call) in calls {
            let tried = if matches!(self, Self::AllOrNone(_)) || name.is_empty() {
                keys.with(name, |key| Ok(call.run(&mut key.duplicate()?))).unwrap_or_else(Reply::Error)
            } else {
                call.run(&mut Key::new(None, keys.environment))
            };
            match tried {
                Reply::Error(failure) => {
                    keys.note_failure(&failure);
                    return Some(Reply::Error(failure));
                }
                Reply::Nil if matches!(self, Self::AllOrNone(_)) => refusal = Some(false.into()),
                _ => {}
            }
        }
        refusal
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
