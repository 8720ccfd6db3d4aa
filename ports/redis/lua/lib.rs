//! The sandbox for the Lua 5.1 scripts of Redis clients (docs/using/REDIS.md, "Scripts").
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
mod shard_share;
mod string_library;
mod table_library;

use std::cell::Cell;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::time::Moment;
use cartwheel_redis::{Failure, Interpreter, Keys, Reply, Script, ScriptBudget, ScriptLimit, ScriptLimits};

use machine::{Collector, Machine};
pub use redis_library::{REDIS_VERSION, sha1_hex};
use run::Clock;
use shard_share::ShardShare;

thread_local! {
    /// The machine of a shard's thread, which keeps the compiled scripts.
    static KEPT: Cell<Option<Machine>> = const { Cell::new(None) };
    static SHARE: Cell<ShardShare> = Cell::default();
}

pub struct LuaInterpreter {
    clock: Clock,
}

impl LuaInterpreter {
    pub fn new(clock: impl Fn() -> Moment + Send + Sync + 'static) -> Self {
        Self { clock: Arc::new(clock) }
    }

    fn with_machine<T>(
        &self,
        budget: &mut ScriptBudget,
        work: impl FnOnce(&mut Machine, &mut ScriptBudget) -> Result<T, ScriptLimit>,
    ) -> Result<T, ScriptLimit> {
        // Only a lack of memory could fail the setup.
        let new = |collector| Machine::new(collector).map_err(|_| ScriptLimit::Memory);
        // Only runs on a shard use the kept machine, and count against the shard's share of time.
        if budget.limits != ScriptLimits::ON_A_SHARD {
            budget.spend(0, (self.clock)())?;
            return work(&mut new(Collector::Always)?, budget);
        }
        let mut machine = KEPT.take().map_or_else(|| new(Collector::BetweenRuns), Ok)?;
        let began = (self.clock)();
        let mut share = SHARE.get();
        share.limit(budget, began);
        let outcome = budget.spend(0, began).and_then(|()| work(&mut machine, budget));
        share.count((self.clock)().since(began));
        SHARE.set(share);
        KEPT.set(machine.tidied());
        outcome
    }
}

impl Interpreter for LuaInterpreter {
    fn run(&self, script: &Script<'_>, keys: &mut Keys, budget: &mut ScriptBudget) -> Result<Reply, ScriptLimit> {
        self.with_machine(budget, |machine, budget| machine.run(script, keys, budget, &self.clock))
    }

    fn check(&self, text: &Bytes, budget: &mut ScriptBudget) -> Result<Option<Failure>, ScriptLimit> {
        self.with_machine(budget, |machine, budget| machine.check(text, budget, &self.clock))
    }
}

impl std::fmt::Debug for LuaInterpreter {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("LuaInterpreter")
    }
}

#[cfg(test)]
mod tests;
