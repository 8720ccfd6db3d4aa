//! The commands of one batch as calls on keys, and how the replies of the calls make up the commands' replies.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::message::client::Part;
use cartwheel::redis::{Call, Effect, Reply};

/// How to build the reply to a command from the replies to the next calls of its batch.
#[derive(Debug)]
pub enum Shape {
    Ready(Reply),
    /// The reply of one call.
    One,
    /// The replies of so many calls as an array, as their sum, or as `OK`.
    Array(usize),
    Sum(usize),
    Ok(usize),
    /// 1 if so many calls have set their keys, and else 0.
    AllSet(usize),
    Transaction(Vec<Shape>),
}

#[derive(Debug, Default)]
pub struct Batch {
    pub calls: Vec<(Bytes, Call)>,
    pub shapes: Vec<Shape>,
    /// The words of the commands, and their bytes.
    pub words: usize,
    pub bytes: usize,
    /// The most bytes of the large values of the keys.
    pub large_bytes: usize,
}

/// The calls on one key in their order, each with its index in the batch. They run as one atomic operation.
#[derive(Debug)]
pub struct Group {
    pub key: Bytes,
    pub calls: Vec<(usize, Call)>,
    /// Whether the calls were refused together, and now run one at a time.
    pub runs_singly: bool,
}

impl Group {
    pub fn of(calls: Vec<(Bytes, Call)>) -> Vec<Self> {
        let mut groups: BTreeMap<Bytes, Vec<_>> = BTreeMap::new();
        calls
            .into_iter()
            .enumerate()
            .for_each(|(index, (key, call))| groups.entry(key).or_default().push((index, call)));
        groups.into_iter().map(|(key, calls)| Self { key, calls, runs_singly: false }).collect()
    }

    /// Takes the calls that must wait for the first one.
    pub fn split_off_later(&mut self) -> Option<Self> {
        let calls = (self.runs_singly && self.calls.len() > 1).then(|| self.calls.split_off(1))?;
        Some(Self { key: self.key.clone(), calls, runs_singly: true })
    }

    /// The part of the key that a get must return.
    pub fn part(&self) -> Option<Part> {
        self.calls.iter().all(|(_, call)| call.needs_only_head()).then_some(Part::Head)
    }

    pub fn writes(&self) -> bool {
        self.calls.iter().any(|(_, call)| call.effect() != Effect::Read)
    }
}

/// Whether a call keeps the key's old value in memory until its reply.
pub fn holds_value(call: &Call) -> bool {
    matches!(call.effect(), Effect::Read | Effect::Update)
}

/// Whether some of the calls write, and not all have one key.
pub fn write_several_keys(calls: &[(Bytes, Call)]) -> bool {
    calls.iter().any(|(key, _)| *key != calls[0].0) && calls.iter().any(|(_, call)| call.effect() != Effect::Read)
}

impl Shape {
    pub fn reply(self, replies: &mut impl Iterator<Item = Reply>) -> Reply {
        let (count, combine): (_, fn(Vec<Reply>) -> Reply) = match self {
            Self::Ready(reply) => return reply,
            Self::One => return replies.next().unwrap_or_default(),
            Self::Transaction(shapes) => {
                return Reply::Array(shapes.into_iter().map(|shape| shape.reply(replies)).collect());
            }
            Self::Array(count) => (count, Reply::Array),
            Self::Sum(count) => {
                (count, |all| Reply::count(all.iter().filter(|one| **one == Reply::Integer(1)).count()))
            }
            Self::Ok(count) => (count, |_| Reply::Ok),
            Self::AllSet(count) => (count, |all| all.iter().all(|one| *one == Reply::Ok).into()),
        };
        let all: Vec<_> = replies.take(count).collect();
        let failures = all.iter().filter_map(|one| if let Reply::Error(failure) = one { Some(failure) } else { None });
        // An unknown outcome must not hide behind a refusal.
        match (failures.clone().max_by_key(|failure| failure.0.starts_with("INDOUBT")), failures.count()) {
            (None, _) => combine(all),
            (Some(failure), failed) if failed == count => Reply::Error(failure.clone()),
            (Some(failure), failed) => Reply::Error(
                format!("{} (for {failed} of {count} keys; the command has run on the others)", failure.0).into(),
            ),
        }
    }
}
