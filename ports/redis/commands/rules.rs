//! The calls on one key as its proposer runs them: all, or none.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::register::{Applied, Payload, PortRules, PortWrite, Verdict, WriteTime};
use cartwheel::message::client::{Put, RequestError, Sibling};
use cartwheel::message::{Message, encode};
use cartwheel::ring::Ring;
use cartwheel::time::WallTime;

use crate::key::{Environment, Key};
use crate::keys::Keys;
use crate::reply::{Failure, Reply};
use crate::script::{Interpreter, Script, ScriptBudget, ScriptLimits};
use crate::table::{Call, Effect, Flag};

/// The most nested arrays of a reply that fit the depth of a message.
const REPLY_DEPTH_MAX: usize = 5;

/// The replies that commands with a write may have, whatever the size of their key's value.
const REPLIES_LEN_FREE: usize = 256 * 1024;

/// The rules of the Redis port at a proposer. The body of a write is from [`Call::encode_all`].
#[derive(Debug)]
pub struct CommandRules {
    pub interpreter: Arc<dyn Interpreter>,
}

struct Run {
    key: Key,
    /// One reply for each call.
    replies: Vec<Reply>,
    has_read_time: bool,
}

impl PortRules for CommandRules {
    fn apply(&self, write: &PortWrite, value: &mut Option<Sibling>, time: WriteTime) -> Applied {
        let calls = Call::decode_all(&write.body).unwrap_or_default();
        let Some(Run { mut key, replies, .. }) = self.run(write, &calls, value.clone(), time.of_proposer) else {
            return unchanged(&[]);
        };
        // A script could return this error itself after a write, so a refusal has no replies, which means "declined".
        let errors = if has_script(&calls) { 0 } else { calls.len() };
        let refused = || unchanged(&vec![Reply::Error(Failure::TOO_MUCH_WORK); errors]);
        // The calls may be a transaction, which must not stop halfway.
        if key.charge(0).is_err() || replies.len() > 1 && replies.iter().any(Reply::is_over_a_limit) {
            return refused();
        }
        let verdict = match replies[..] {
            [Reply::Integer(number)] => Verdict::Integer(number),
            [Reply::Ok] => Verdict::Ok,
            [Reply::Nil] => Verdict::Nil,
            _ => Verdict::Replies,
        };
        let (replies, has_changed, len_near_limit) = (encode(&replies), key.is_changed, key.len_near_limit());
        let next = key.into_value();
        // The replies wait for the quorum, beside those of many other keys, so a small value must not give large replies.
        let values_len: usize = value.iter().chain(&next).map(|own| own.value.len()).sum();
        let calls_len: usize = calls.iter().map(|call| 32 + call.arguments_len()).sum();
        if replies.len() > REPLIES_LEN_FREE + 4 * (values_len + calls_len) {
            return refused();
        }
        *value = next;
        let is_blind = calls.iter().all(|call| call.effect() != Effect::Update);
        Applied { verdict, has_changed, is_blind, payload: Some(Payload::Commands { replies, len_near_limit }.into()) }
    }

    fn admit(&self, write: &PortWrite, ring: &Ring) -> Result<(), RequestError> {
        let Some(calls) = Call::decode_all(&write.body) else {
            let cause = "unknown or malformed Redis commands".to_owned();
            return Err(RequestError::Malformed { kind: Put::KIND.0, cause });
        };
        for call in calls {
            ring.require_version(call.since(), call.name())?;
        }
        Ok(())
    }

    fn reads_time(&self, write: &PortWrite, value: Option<&Sibling>) -> bool {
        let calls = Call::decode_all(&write.body).unwrap_or_default();
        // A script that is declined now could fit its time in the next run.
        self.run(write, &calls, value.cloned(), WallTime::UNKNOWN).is_none_or(|run| run.has_read_time)
    }

    fn replies_of(&self, verdict: Verdict) -> Option<Bytes> {
        let reply = match verdict {
            Verdict::Integer(number) => Reply::Integer(number),
            Verdict::Ok => Reply::Ok,
            Verdict::Nil => Reply::Nil,
            _ => return None,
        };
        Some(encode(&[reply]))
    }
}

impl CommandRules {
    /// Runs the calls on a value. `None` if the proposer declines them, since a script touches another key or needs more
    /// than [`ScriptLimits::ON_A_SHARD`]. The node of the connection then runs that script as a transaction.
    fn run(&self, write: &PortWrite, calls: &[Call], value: Option<Sibling>, now: WallTime) -> Option<Run> {
        let Bucket { ttl_ms, value_len_max, .. } = *write.port.bucket;
        let environment = Environment { now, ttl_ms, value_len_max, seed: u128::from_be_bytes(write.request.0) as u64 };
        if !has_script(calls) {
            let mut key = Key::new(value, environment);
            let replies = calls.iter().map(|call| call.run(&mut key)).collect();
            return Some(Run { has_read_time: key.has_read_time(), key, replies });
        }
        let mut keys = Keys::new(environment, 1);
        keys.add(write.key.clone(), value, 0);
        keys.watch(&write.key);
        let mut budget = ScriptBudget::new(ScriptLimits::ON_A_SHARD);
        keys.limit_work(budget.limits.work);
        let mut replies = Vec::with_capacity(calls.len());
        for call in calls {
            let reply = if call.has(Flag::Lua) {
                match self.interpreter.run(&Script::of(call, false).ok()?, &mut keys, &mut budget) {
                    Ok(reply) => reply,
                    Err(_) => return None,
                }
            } else {
                keys.call(&write.key, call)
            };
            // The node of the connection counts a refused command, and aborts a script that is over a limit.
            let needs_the_node = keys.excess.is_some() || keys.refused_command.is_some() || keys.over_limit.is_some();
            if needs_the_node || keys.is_overworked() || reply.depth() > REPLY_DEPTH_MAX {
                return None;
            }
            replies.push(reply);
        }
        Some(Run { has_read_time: keys.has_read_time, key: keys.into_first()?, replies })
    }
}

fn has_script(calls: &[Call]) -> bool {
    calls.iter().any(|call| call.has(Flag::Lua))
}

fn unchanged(replies: &[Reply]) -> Applied {
    let payload = Payload::Commands { replies: encode(&replies), len_near_limit: None };
    Applied { payload: Some(payload.into()), ..Applied::of(Verdict::Replies) }
}
