//! A Lua state with the sandbox, and the scripts that it has compiled.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::limits::REDIS_SCRIPT_LEN_MAX;
use cartwheel_redis::{Failure, Keys, Reply, Script, ScriptBudget, ScriptLimit};
use mlua::{Function, HookTriggers, Lua, LuaOptions, Result, StdLib, Table, Value, VmState};

use crate::run::{self, Clock, Run, SANDBOX_NAME, SCRIPT_NAME, Stop};
use crate::{conversion, json_decode, json_encode, redis_library, string_library, table_library};

/// The hook runs after this many instructions, since one comparison of long strings can take most of a millisecond.
const HOOK_INSTRUCTIONS: u32 = 4;

/// The memory for the compilation of a script, and the size above which a kept machine is dropped. A full collection of
/// this much takes about a millisecond.
const HEAP_MAX: usize = 1024 * 1024;

/// A kept machine collects its garbage from this many bytes on.
const GARBAGE_MAX: usize = 256 * 1024;

/// Each compiled script takes one of the 8000 slots for references from Rust.
const COMPILED_MAX: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Collector {
    Always,
    /// No garbage of earlier runs is freed during a run, so the limit on memory also limits the length of strings.
    BetweenRuns,
}

pub struct Machine {
    lua: Lua,
    collector: Collector,
    /// The entry points of `sandbox.lua`.
    compile: Function,
    execute: Function,
    compiled: BTreeMap<Bytes, Compiled>,
    /// The memory in use after the last collection.
    live: usize,
}

#[derive(Clone)]
struct Compiled {
    function: Function,
    is_read_only: bool,
}

impl Machine {
    pub fn new(collector: Collector) -> Result<Self> {
        // Without `io`, `os`, `package` and `debug`, by which a script could leave the sandbox.
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        let native = lua.create_table()?;
        native.raw_set("caught", lua.create_function(run::caught)?)?;
        native.raw_set("note_line", lua.create_function(run::note_line)?)?;
        native.raw_set("spend", lua.create_function(run::spend)?)?;
        native.raw_set("encode", lua.create_function(json_encode::encode)?)?;
        native.raw_set("decode", lua.create_function(json_decode::decode)?)?;
        native.raw_set("null", Value::NULL)?;
        redis_library::add(&lua, &native)?;
        string_library::add(&lua, &native)?;
        table_library::add(&lua, &native)?;
        let sandbox = lua.load(include_str!("sandbox.lua")).set_name(SANDBOX_NAME);
        let (compile, execute, replace): (_, _, Function) = sandbox.call(native)?;
        lua.set_named_registry_value(string_library::REPLACE, replace)?;
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(HOOK_INSTRUCTIONS), |lua, _| {
            run::spend(lua, HOOK_INSTRUCTIONS as usize).map(|()| VmState::Continue)
        })?;
        lua.gc_stop();
        let live = lua.used_memory();
        Ok(Self { lua, collector, compile, execute, compiled: BTreeMap::new(), live })
    }

    /// Collects the garbage if there is much. `None` if the machine has grown too large to keep.
    pub fn tidied(mut self) -> Option<Self> {
        if self.lua.used_memory() > self.live + GARBAGE_MAX {
            self.lua.gc_collect().ok()?;
            self.lua.gc_stop();
            self.live = self.lua.used_memory();
        }
        (self.live <= HEAP_MAX && self.compiled.len() < COMPILED_MAX).then_some(self)
    }

    pub fn run(
        &mut self,
        script: &Script<'_>,
        keys: &mut Keys,
        budget: &mut ScriptBudget,
        clock: &Clock,
    ) -> std::result::Result<Reply, ScriptLimit> {
        let outcome = self.counted(keys, budget, clock, |machine| match machine.compiled(script.text)? {
            Ok(compiled) => machine.execute(&compiled, script),
            Err(failure) => Ok(Reply::Error(failure)),
        });
        match outcome {
            Ok(reply) => Ok(reply),
            Err(Stop::ExcessKey) => Ok(Reply::Error("ERR too many keys".into())),
            Err(Stop::Limit(limit)) => Err(limit),
        }
    }

    pub fn check(
        &mut self,
        text: &Bytes,
        budget: &mut ScriptBudget,
        clock: &Clock,
    ) -> std::result::Result<Option<Failure>, ScriptLimit> {
        match self.counted(&mut Keys::default(), budget, clock, |machine| machine.compiled(text)) {
            Ok(compiled) => Ok(compiled.err()),
            Err(Stop::Limit(limit)) => Err(limit),
            Err(Stop::ExcessKey) => Ok(None),
        }
    }

    /// Calls `work` under the script limits. A [`Run`] holds the keys and the budget meanwhile, and then returns them.
    fn counted<T>(
        &mut self,
        keys: &mut Keys,
        budget: &mut ScriptBudget,
        clock: &Clock,
        work: impl FnOnce(&mut Self) -> Result<T>,
    ) -> std::result::Result<T, Stop> {
        self.lua.set_app_data(Run {
            // A script may run several times for one call, and must draw the same numbers each time.
            random: keys.seed(),
            keys: std::mem::take(keys),
            budget: *budget,
            clock: clock.clone(),
            is_read_only: false,
            substitutions: 0,
            stop: None,
            thrown: None,
            line: None,
        });
        let outcome = work(self);
        // Zero lifts the limit.
        let _ = self.lua.set_memory_limit(0);
        let mut stop = None;
        if let Some(run) = self.lua.remove_app_data::<Run>() {
            (*keys, *budget, stop) = (run.keys, run.budget, run.stop);
        }
        // A stop wins over the outcome, since the error that it has raised does not say which limit was reached.
        match (stop, outcome) {
            (Some(stop), _) => Err(stop),
            (None, Ok(result)) => Ok(result),
            (None, Err(_)) => Err(Stop::Limit(ScriptLimit::Memory)),
        }
    }

    /// The compiled script, or the reply to a script that does not compile.
    fn compiled(&mut self, text: &Bytes) -> Result<std::result::Result<Compiled, Failure>> {
        if let Some(compiled) = self.compiled.get(text) {
            return Ok(Ok(compiled.clone()));
        }
        let (code, is_read_only) = match code_of(text) {
            Ok(code) => code,
            Err(failure) => return Ok(Err(failure)),
        };
        let memory = Run::of(&self.lua)?.budget.limits.memory.max(HEAP_MAX);
        self.lua.set_memory_limit(self.lua.used_memory() + memory)?;
        // The collector is still stopped: the parser of Lua 5.1 does not protect all its objects from it.
        match self.compile.call((self.lua.create_string(code)?, SCRIPT_NAME))? {
            (Value::Function(function), _) => {
                let compiled = Compiled { function, is_read_only };
                // A copy, since a slice would keep the whole buffer of its request alive.
                self.compiled.insert(Bytes::copy_from_slice(text), compiled.clone());
                Ok(Ok(compiled))
            }
            (_, error) => {
                let message = run::caught(&self.lua, error)?.1.as_string().map(conversion::line_of).unwrap_or_default();
                Ok(Err(format!("ERR Error compiling script (new function): {message}").into()))
            }
        }
    }

    fn execute(&self, compiled: &Compiled, script: &Script<'_>) -> Result<Reply> {
        let lua = &self.lua;
        Run::of(lua)?.is_read_only = script.is_read_only || compiled.is_read_only;
        let memory = Run::of(lua)?.budget.limits.memory;
        lua.set_memory_limit(lua.used_memory() + memory)?;
        if self.collector == Collector::Always {
            lua.gc_restart();
        }
        let lists = (self.list(script.keys)?, self.list(script.arguments)?);
        match self.execute.call((&compiled.function, lists.0, lists.1))? {
            (true, value) => conversion::reply_of(lua, value),
            (false, error) => conversion::failure_of(lua, run::caught(lua, error)?.1).map(Reply::Error),
        }
    }

    fn list(&self, words: &[Bytes]) -> Result<Table> {
        let list = self.lua.create_table_with_capacity(words.len(), 0)?;
        for (index, word) in (1..).zip(words) {
            run::spend(&self.lua, 1)?;
            list.raw_seti(index, self.lua.create_string(word)?)?;
        }
        Ok(list)
    }
}

/// The code of a script without its first line `#!lua flags=…`, and whether that line has the flag `no-writes`.
fn code_of(text: &[u8]) -> std::result::Result<(&[u8], bool), Failure> {
    if text.len() > REDIS_SCRIPT_LEN_MAX {
        return Err(format!("ERR a script of {} bytes is over the limit of {REDIS_SCRIPT_LEN_MAX}", text.len()).into());
    }
    // Lua loads a chunk with this first byte as bytecode, and crafted bytecode can corrupt its memory.
    if text.starts_with(b"\x1b") {
        return Err("ERR Error compiling script (new function): a script must be text, not bytecode".into());
    }
    if !text.starts_with(b"#!") {
        return Ok((text, false));
    }
    let end = text.iter().position(|byte| *byte == b'\n').ok_or("ERR Invalid script shebang")?;
    let line = String::from_utf8_lossy(&text[2..end]);
    let mut words = line.split_whitespace();
    let engine = words.next().unwrap_or_default();
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(format!("ERR Could not find scripting engine '{engine}'").into());
    }
    let mut is_read_only = false;
    for word in words {
        let flags = word.strip_prefix("flags=").ok_or_else(|| format!("ERR Unknown lua shebang option: {word}"))?;
        for flag in flags.split_terminator(',') {
            match flag {
                "no-writes" => is_read_only = true,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(format!("ERR Unexpected flag in script shebang: {flag}").into()),
            }
        }
    }
    // The code keeps the first line's newline, so errors have the line numbers of the whole script.
    Ok((&text[end..], is_read_only))
}
