//! A batch of commands, and whether it runs as a transaction.

use std::collections::BTreeSet;

use crate::keys::Keys;
use crate::reply::{Failure, Reply};
use crate::script::{Interpreter, Script, ScriptBudget, ScriptLimit, ScriptLimits};
use crate::shape::{Calls, Shape};
use crate::table::Effect;
use crate::watched::Watched;
use cartwheel::bucket::{Bucket, RedisAtomicity};

/// The commands that run together: those that have arrived in one pipeline, or those between `MULTI` and `EXEC`.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    pub calls: Calls,
    /// One shape for each command, in order.
    pub shapes: Vec<Shape>,
    /// The number of names and arguments in all commands.
    pub words: usize,
    /// The total length of those names and arguments.
    pub bytes: usize,
    /// An upper bound on the bytes of the large values that the calls will read.
    pub large_bytes: usize,
}

/// How to run commands that Redis runs atomically.
#[derive(Debug, PartialEq, Eq)]
pub enum Placement {
    /// As one operation for each key, which is atomic if there is one key.
    ByKey,
    Transaction,
    Refused(Failure),
}

/// What decides the [`Placement`] of commands, besides the commands.
#[derive(Clone, Copy, Debug)]
pub struct AtomicityRules<'a> {
    pub bucket: &'a Bucket,
    /// The setting `redis.multi_key_writes`.
    pub allows_batches: bool,
    /// The most keys of a transaction.
    pub keys_max: usize,
}

impl Batch {
    /// Whether a command may overwrite what an earlier one has written.
    pub fn may_overwrite_itself(&self) -> bool {
        if self.shapes.len() < 2 || !self.writes() {
            return false;
        }
        let keys = BTreeSet::from_iter(self.calls.iter().map(|(key, _)| key));
        keys.len() < self.calls.len() || self.shapes.iter().any(Shape::needs_transaction)
    }

    /// Adds the commands of another batch after those of this one.
    pub fn append(&mut self, other: &Self) {
        self.calls.extend_from_slice(&other.calls);
        self.shapes.extend_from_slice(&other.shapes);
    }

    /// An upper bound on the keys of the commands; `None` if a script may use any number.
    pub(crate) fn keys_at_most(&self) -> Option<usize> {
        let mut keys = self.calls.len();
        for shape in &self.shapes {
            match shape {
                Shape::Joint { arguments, .. } => keys += arguments.len(),
                Shape::Script { .. } => return None,
                _ => {}
            }
        }
        Some(keys)
    }

    fn only_deletes(&self) -> bool {
        self.calls.iter().all(|(_, call)| call.name() == "del")
    }

    /// The lookups of `GET`, `MGET` and `HGET` that have found a value, and those that have not, by the commands' replies.
    pub fn hits_and_misses(&self, replies: &[Reply]) -> (u64, u64) {
        let (mut hits, mut misses, mut calls) = (0, 0, &self.calls[..]);
        for (shape, reply) in self.shapes.iter().zip(replies) {
            let own = calls.split_off(..shape.calls()).unwrap_or_default();
            if own.first().is_some_and(|(_, call)| call.is_lookup()) {
                let found = if let Reply::Array(found) = reply { found } else { std::slice::from_ref(reply) };
                hits += found.iter().filter(|reply| matches!(reply, Reply::Bulk(_))).count() as u64;
                misses += found.iter().filter(|reply| **reply == Reply::Nil).count() as u64;
            }
        }
        (hits, misses)
    }

    pub fn writes(&self) -> bool {
        let writes_without_calls = |shape: &Shape| match shape {
            Shape::Joint { writes, .. } => *writes,
            Shape::Script { is_read_only, .. } => !is_read_only,
            _ => false,
        };
        self.calls.iter().any(|(_, call)| call.effect() != Effect::Read) || self.shapes.iter().any(writes_without_calls)
    }

    /// The number of keys that the calls and `WATCH` use.
    fn keys(&self, watched: Option<&Watched>) -> usize {
        let watched = watched.into_iter().flat_map(Watched::keys);
        BTreeSet::from_iter(self.calls.iter().map(|(key, _)| key).chain(watched)).len()
    }

    /// Whether the commands are atomic as one operation on a key.
    pub fn is_on_one_key(&self, watched: Option<&Watched>) -> bool {
        self.keys(watched) <= 1 && !self.shapes.iter().any(Shape::needs_transaction)
    }

    /// Decides how to run one command, or those of an `EXEC`.
    pub fn placement(&self, watched: Option<&Watched>, rules: AtomicityRules<'_>) -> Placement {
        let AtomicityRules { bucket, keys_max, .. } = rules;
        if self.is_on_one_key(watched) {
            return Placement::ByKey;
        }
        let keys = self.keys(watched);
        let needs_transaction = self.shapes.iter().any(Shape::needs_transaction);
        let cause = if !bucket.is_linearizable() {
            format!("the bucket {:?} is not linearizable", bucket.name)
        } else if keys > keys_max {
            format!("{keys} keys are over the limit of {keys_max} for a transaction")
        } else if bucket.atomicity() == RedisAtomicity::Batch && !needs_transaction && watched.is_none() {
            format!("the bucket {:?} has the Redis atomicity `batch`", bucket.name)
        } else {
            return Placement::Transaction;
        };
        self.without_transaction(watched, rules, &cause)
    }

    /// Decides whether commands that can't be a transaction, for this `cause`, run key by key or are refused.
    pub fn without_transaction(&self, watched: Option<&Watched>, rules: AtomicityRules<'_>, cause: &str) -> Placement {
        let refuser = if watched.is_some() || self.shapes.iter().any(Shape::needs_transaction) {
            "it can't run key by key"
        } else if !self.writes() {
            return Placement::ByKey;
        } else if rules.bucket.atomicity() == RedisAtomicity::Strict && !self.only_deletes() {
            "the bucket's Redis atomicity `strict` refuses to run it key by key"
        } else if !rules.allows_batches {
            "the setting redis.multi_key_writes refuses to run it key by key"
        } else {
            return Placement::ByKey;
        };
        Placement::Refused(format!("CROSSSLOT this would not be atomic, and {refuser}: {cause}").into())
    }

    /// Runs the commands in order on `keys`, and returns one reply for each.
    pub fn run(
        &self,
        keys: &mut Keys,
        interpreter: &dyn Interpreter,
        budget: &mut ScriptBudget,
    ) -> Result<Vec<Reply>, ScriptLimit> {
        keys.limit_work(budget.limits.work);
        let mut calls = self.calls.iter();
        let mut replies = Vec::with_capacity(self.shapes.len());
        for shape in &self.shapes {
            replies.push(match shape {
                Shape::Script { call, is_read_only } => match Script::of(call, *is_read_only) {
                    Ok(script) => interpreter.run(&script, keys, budget)?,
                    Err(failure) => Reply::Error(failure),
                },
                _ => shape.run(&mut calls, keys),
            });
            if keys.is_overworked() && budget.limits == ScriptLimits::ON_A_SHARD {
                return Err(ScriptLimit::Time);
            }
        }
        Ok(replies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeysCommand;
    use cartwheel::cluster::default_database;

    fn placed(name: &str, keys: usize, redis_atomicity: RedisAtomicity) -> Placement {
        let mut batch = Batch::default();
        let arguments = Vec::from_iter((0..keys).map(|key| key.to_string().into()));
        let shape = KeysCommand::named(name.as_bytes()).unwrap().plan(&arguments, &mut batch.calls).unwrap();
        batch.shapes.push(shape);
        let bucket = &Bucket { redis_atomicity, ..default_database(0) };
        batch.placement(None, AtomicityRules { bucket, allows_batches: true, keys_max: 100 })
    }

    #[test]
    fn a_command_runs_key_by_key_only_if_it_can_and_the_database_allows_it() {
        use RedisAtomicity::{Batch, Strict, Unset};
        assert_eq!(placed("del", 1, Strict), Placement::ByKey);
        assert_eq!(placed("del", 100, Strict), Placement::Transaction);
        std::assert_matches!(placed("mset", 202, Unset), Placement::Refused(_));
        assert_eq!(placed("del", 2, Batch), Placement::ByKey);
        assert_eq!(placed("rename", 2, Batch), Placement::Transaction);
        assert_eq!(placed("del", 101, Strict), Placement::ByKey);
        std::assert_matches!(placed("mset", 202, Strict), Placement::Refused(_));
        assert_eq!(placed("mget", 100, Strict), Placement::Transaction);
        assert_eq!(placed("mget", 101, Strict), Placement::ByKey);
    }
}
