//! The sandbox for the Lua 5.1 scripts of Redis clients (docs/REDIS.md, "Scripts").
//!
//! A script is hostile input, so the sandbox keeps these rules:
//!
//! - A script sees only the functions that `sandbox.lua` lists, in read-only tables. It can't load code.
//! - A hook counts instructions and time, and the allocator counts memory. No script can catch these errors.
//! - A library function of Lua stays only if its time is linear in the memory that it is given. The others, such as
//!   the pattern matcher, are written here and count their steps.

mod arguments;
mod conversion;
mod json_decode;
mod json_encode;
mod machine;
mod pattern;
mod redis_library;
mod run;
mod string_library;
mod table_library;

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::redis::{Failure, Interpreter, Keys, Reply, Script, ScriptBudget, ScriptLimit, ScriptLimits};
use cartwheel::time::Moment;

use machine::{Collector, Machine};
pub use redis_library::{REDIS_VERSION, sha1_hex};
use run::Clock;

thread_local! {
    /// The machine of a shard's thread, which keeps the compiled scripts.
    static KEPT: Cell<Option<Machine>> = const { Cell::new(None) };
}

pub struct LuaInterpreter {
    clock: Clock,
}

impl LuaInterpreter {
    pub fn new(clock: impl Fn() -> Moment + Send + Sync + 'static) -> Self {
        Self { clock: Arc::new(clock) }
    }

    fn with_machine<T>(
        limits: ScriptLimits,
        work: impl FnOnce(&mut Machine) -> Result<T, ScriptLimit>,
    ) -> Result<T, ScriptLimit> {
        // Only a lack of memory could fail the setup.
        let new = |collector| Machine::new(collector).map_err(|_| ScriptLimit::Memory);
        if limits != ScriptLimits::ON_A_SHARD {
            return work(&mut new(Collector::Always)?);
        }
        let mut machine = KEPT.take().map_or_else(|| new(Collector::BetweenRuns), Ok)?;
        let outcome = work(&mut machine);
        KEPT.set(machine.tidied());
        outcome
    }
}

impl Interpreter for LuaInterpreter {
    fn run(&self, script: &Script<'_>, keys: &mut Keys, budget: &mut ScriptBudget) -> Result<Reply, ScriptLimit> {
        Self::with_machine(budget.limits, |machine| machine.run(script, keys, budget, &self.clock))
    }

    fn check(&self, text: &Bytes, budget: &mut ScriptBudget) -> Result<Option<Failure>, ScriptLimit> {
        Self::with_machine(budget.limits, |machine| machine.check(text, budget, &self.clock))
    }
}

impl std::fmt::Debug for LuaInterpreter {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("LuaInterpreter")
    }
}

#[cfg(test)]
mod tests;
