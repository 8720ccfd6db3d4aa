//! A group: all calls of a pipeline or transaction on one key, which become one request to the cluster.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::key::{Environment, Key};
use crate::reply::{Failure, Reply};
use crate::table::{Call, Effect, Flag};
use cartwheel::limits::REDIS_REPLY_LEN_MAX;
use cartwheel::message::client::{ClientReply, Got, Operation, Part, Put, RequestError};
use cartwheel::message::{Message, decode};

/// A connection sends a value of at least this many bytes without copying it.
pub const SHARED_LEN: usize = 16 * 1024;

/// The calls on one key in their order. They run as one atomic operation.
#[derive(Debug)]
pub struct Group {
    pub key: Bytes,
    pub calls: Vec<BatchCall>,
    /// Whether the calls were refused together, and now run one at a time.
    pub runs_singly: bool,
}

/// A call with its index in its batch, which is also the index of its reply.
#[derive(Debug)]
pub struct BatchCall {
    pub index: usize,
    pub call: Call,
}

/// One reply for each call of a group.
#[derive(Debug)]
pub struct GroupReplies {
    pub replies: Vec<Reply>,
    /// The version of the key after the calls; `None` in a last-writer-wins bucket.
    pub version: Option<u64>,
    /// After a write, the size of a collection that is near its limit.
    pub len_near_limit: Option<usize>,
}

impl GroupReplies {
    /// Whether the key has refused all calls together, for the size of a value or of the replies.
    pub fn are_refused_together(&self) -> bool {
        !self.is_declined() && self.replies.iter().all(|reply| *reply == Reply::Error(Failure::TOO_MUCH_WORK))
    }

    /// Whether the proposer has run no call, because a script needs a transaction.
    pub fn is_declined(&self) -> bool {
        self.replies.is_empty()
    }
}

pub type GroupOutcome = Result<GroupReplies, RequestError>;

impl Group {
    pub fn of(calls: Vec<(Bytes, Call)>) -> Vec<Self> {
        let mut by_key: BTreeMap<Bytes, Vec<BatchCall>> = BTreeMap::new();
        for (index, (key, call)) in calls.into_iter().enumerate() {
            by_key.entry(key).or_default().push(BatchCall { index, call });
        }
        by_key.into_iter().map(|(key, calls)| Self { key, calls, runs_singly: false }).collect()
    }

    pub fn calls(&self) -> impl ExactSizeIterator<Item = &Call> {
        self.calls.iter().map(|indexed| &indexed.call)
    }

    /// If the calls run one at a time, moves all but the first call to a new group.
    pub fn split_off_later(&mut self) -> Option<Self> {
        if !self.runs_singly || self.calls.len() <= 1 {
            return None;
        }
        Some(Self { key: self.key.clone(), calls: self.calls.split_off(1), runs_singly: true })
    }

    /// The part of the record that a get must return; `None` for the whole record.
    pub fn part(&self) -> Option<Part> {
        if self.calls().all(|call| call.has(Flag::HeadOnly)) { Some(Part::Head) } else { None }
    }

    pub fn writes(&self) -> bool {
        self.calls().any(|call| call.effect() != Effect::Read)
    }

    /// The operation for a writing group in a linearizable bucket. A `version` from `WATCH` makes it conditional.
    pub fn operation(&self, version: Option<u64>) -> Operation {
        if version.is_none()
            && let [only] = self.calls.as_slice()
            && let Some(value) = only.call.plain_value()
        {
            return Operation::store(value.clone(), Bytes::new());
        }
        Operation::Commands { calls: Call::encode_all(self.calls()), version }
    }

    /// The replies to the calls, from a linearizable bucket's reply to the group's get or put.
    pub fn replies(&self, reply: ClientReply, environment: Environment, batch_work: &mut usize) -> GroupOutcome {
        if !self.writes() {
            let Got { mut values, version, .. } = reply.into_got().map_err(RequestError::bad_reply)?;
            let replies = self.run_reads(Key::new(values.pop(), environment), batch_work);
            return Ok(GroupReplies { replies, version, len_near_limit: None });
        }
        let done = reply.into_put().map_err(RequestError::bad_reply)?;
        let replies = match done.replies {
            Some(encoded) => decode(Put::KIND, &encoded).map_err(RequestError::bad_reply)?,
            // A plain `SET` was sent as an ordinary put.
            None => vec![Reply::Ok],
        };
        Ok(GroupReplies { replies, version: done.version, len_near_limit: done.total.map(|len| len as usize) })
    }

    /// Runs read-only calls at this node. `batch_work` counts the bytes that the whole batch has processed, which may be
    /// twice the limit for one key.
    pub fn run_reads(&self, mut key: Key, batch_work: &mut usize) -> Vec<Reply> {
        let mut replies = Vec::with_capacity(self.calls.len());
        for call in self.calls() {
            let work_before = key.work.max(batch_work.saturating_sub(REDIS_REPLY_LEN_MAX));
            key.work = work_before;
            let reply = call.run(&mut key);
            if let Reply::Bulk(value) = &reply
                && value.len() >= SHARED_LEN
            {
                // A value that is not copied counts for an eighth of its length.
                key.work -= value.len() / 8 * 7;
            }
            *batch_work += key.work - work_before;
            replies.push(reply);
        }
        replies
    }
}

#[cfg(test)]
impl Group {
    /// A group of commands such as `"set value nx"`, which omit their key.
    pub(crate) fn example(commands: &[&'static str]) -> Self {
        let mut calls = Vec::new();
        for command in commands {
            let mut words = command.split(' ').map(Bytes::from);
            let command = super::table::KeyCommand::named(&words.next().unwrap()).unwrap();
            calls.push((Bytes::from("key"), command.call(words.collect()).unwrap()));
        }
        Self::of(calls).remove(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lone_set_without_options_or_watch_is_an_ordinary_put() {
        let is_put = |commands: &[&'static str], version| {
            matches!(Group::example(commands).operation(version), Operation::Store(_))
        };
        assert!(is_put(&["set a"], None));
        assert!(!is_put(&["set a"], Some(1)));
        assert!(!is_put(&["set a nx"], None));
        assert!(!is_put(&["append a"], None));
        assert!(!is_put(&["set a", "get"], None));
    }

    #[test]
    fn a_get_omits_the_value_unless_a_call_needs_it() {
        assert_eq!(Group::example(&["exists", "ttl", "pttl", "expiretime", "pexpiretime"]).part(), Some(Part::Head));
        assert_eq!(Group::example(&["exists", "type"]).part(), None);
    }
}
