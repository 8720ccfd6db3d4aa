//! The calls on one key as its proposer runs them: all, or none.

use std::sync::Arc;

use bytes::Bytes;

use super::key::{Environment, Key};
use super::keys::Keys;
use super::reply::Reply;
use super::script::{Interpreter, Script, ScriptBudget, ScriptLimits};
use super::table::{Call, Flag};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::Sibling;
use crate::time::WallTime;

/// The most nested arrays of a reply that fit the depth of a message.
const REPLY_DEPTH_MAX: usize = 5;

#[derive(Debug)]
pub struct Commands {
    pub key: Bytes,
    pub calls: Vec<Call>,
    /// Its time comes from the proposer.
    pub environment: Environment,
    /// Only if a call is a script.
    pub interpreter: Option<Arc<dyn Interpreter>>,
}

pub struct CommandsRun {
    pub key: Key,
    /// One reply for each call.
    pub replies: Vec<Reply>,
    pub has_read_time: bool,
}

impl Commands {
    pub fn has_script(&self) -> bool {
        self.calls.iter().any(|call| call.has(Flag::Lua))
    }

    /// Runs the calls on a value. `None` if the proposer declines them, since a script touches another key or needs more
    /// than [`ScriptLimits::ON_A_SHARD`]. The node of the connection then runs that script as a transaction.
    pub fn run(&self, value: Option<Sibling>, now: WallTime) -> Option<CommandsRun> {
        let environment = Environment { now, ..self.environment };
        if !self.has_script() {
            let mut key = Key::new(value, environment);
            let replies = self.calls.iter().map(|call| call.run(&mut key)).collect();
            return Some(CommandsRun { has_read_time: key.has_read_time(), key, replies });
        }
        let mut keys = Keys::new(environment, 1);
        keys.add(self.key.clone(), value, 0);
        keys.watch(&self.key);
        let mut budget = ScriptBudget::new(ScriptLimits::ON_A_SHARD);
        keys.limit_work(budget.limits.work);
        let mut replies = Vec::with_capacity(self.calls.len());
        for call in &self.calls {
            let reply = if call.has(Flag::Lua) {
                match self.interpreter.as_ref()?.run(&Script::of(call, false).ok()?, &mut keys, &mut budget) {
                    Ok(reply) => reply,
                    Err(limit) if failpoints::is_planted(PlantedBug::KeepAStoppedScript) => Reply::Error(limit.into()),
                    Err(_) => return None,
                }
            } else {
                keys.call(&self.key, call)
            };
            // The node of the connection counts a refused command, and aborts a script that is over a limit.
            let needs_the_node = keys.excess.is_some() || keys.refused_command.is_some() || keys.over_limit.is_some();
            if needs_the_node || keys.is_overworked() || reply.depth() > REPLY_DEPTH_MAX {
                return None;
            }
            replies.push(reply);
        }
        Some(CommandsRun { has_read_time: keys.has_read_time, key: keys.into_first()?, replies })
    }
}

impl PartialEq for Commands {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, &self.calls, self.environment) == (&other.key, &other.calls, other.environment)
    }
}

impl Eq for Commands {}
