//! A Lua script, its limits, and the interface of its interpreter (REDIS.md, "Scripts").

use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::arguments::integer;
use crate::keys::Keys;
use crate::reply::{Failure, Reply};
use crate::table::Call;
use cartwheel::limits::REDIS_REPLY_LEN_MAX;
use cartwheel::time::Moment;

/// One run of a script.
#[derive(Clone, Copy, Debug)]
pub struct Script<'a> {
    pub text: &'a Bytes,
    /// `KEYS`, which need not be the keys that the script touches.
    pub keys: &'a [Bytes],
    /// `ARGV`.
    pub arguments: &'a [Bytes],
    pub is_read_only: bool,
}

impl<'a> Script<'a> {
    /// `call` has the arguments of `EVAL`.
    pub fn of(call: &'a Call, is_read_only: bool) -> Result<Self, Failure> {
        Ok(Self { is_read_only, ..Self::split(call.arguments())? })
    }

    /// Splits `text numkeys [key …] [argument …]`.
    pub fn split(words: &'a [Bytes]) -> Result<Self, Failure> {
        let [text, count, rest @ ..] = words else {
            return Err(Failure::arity("eval"));
        };
        let count = usize::try_from(integer(count)?).map_err(|_| "ERR Number of keys can't be negative")?;
        let (keys, arguments) =
            rest.split_at_checked(count).ok_or("ERR Number of keys can't be greater than number of args")?;
        Ok(Self { text, keys, arguments, is_read_only: false })
    }
}

/// Runs scripts. It keeps nothing of a run that a later run could see.
pub trait Interpreter: Debug + Send + Sync {
    /// Runs a script on `keys`, and stops it at the first [excess key](Keys::excess). After a limit, `keys` may have a part
    /// of the script's writes, and must be dropped.
    fn run(&self, script: &Script<'_>, keys: &mut Keys, budget: &mut ScriptBudget) -> Result<Reply, ScriptLimit>;

    /// Compiles a script. Returns its syntax error, if it has one.
    fn check(&self, text: &Bytes, budget: &mut ScriptBudget) -> Result<Option<Failure>, ScriptLimit>;
}

/// The limits that all scripts of one operation share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptLimits {
    /// The instructions of Lua, and the steps of library functions.
    pub instructions: u64,
    pub time: Duration,
    /// The bytes that each script may allocate, and the bytes of all their replies and errors.
    pub memory: usize,
    /// The [work](super::Key::work) of the commands.
    pub work: usize,
}

impl ScriptLimits {
    /// On the thread of a shard. The memory also bounds the time of one instruction, which can't be interrupted.
    pub const ON_A_SHARD: Self =
        Self { instructions: 100_000, time: Duration::from_millis(2), memory: 128 * 1024, work: 1024 * 1024 };

    /// In the script worker, for the scripts that exceed the limits of a shard.
    pub const ASIDE: Self = Self {
        instructions: 10_000_000,
        time: Duration::from_secs(1),
        memory: 64 * 1024 * 1024,
        work: REDIS_REPLY_LEN_MAX,
    };
}

/// What the scripts of an operation have used of their limits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ScriptBudget {
    pub limits: ScriptLimits,
    instructions: u64,
    time: Duration,
    /// The time of the last [`spend`](Self::spend).
    #[serde(skip)]
    counted: Option<Moment>,
    has_paused: bool,
    kept_bytes: usize,
}

impl ScriptBudget {
    /// A gap in this range between two checks probably means that the thread was descheduled.
    const PAUSE: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(20);

    pub fn new(limits: ScriptLimits) -> Self {
        Self { limits, instructions: 0, time: Duration::ZERO, counted: None, has_paused: false, kept_bytes: 0 }
    }

    /// Reduces the remaining budget to at most `instructions` and `time`.
    pub fn shorten(&mut self, instructions: u64, time: Duration) {
        self.instructions = self.instructions.max(self.limits.instructions.saturating_sub(instructions));
        self.time = self.time.max(self.limits.time.saturating_sub(time));
    }

    /// Counts instructions, and the time since the last call.
    pub fn spend(&mut self, instructions: u64, now: Moment) -> Result<(), ScriptLimit> {
        self.instructions = self.instructions.saturating_add(instructions);
        let time = now.since(self.counted.replace(now).unwrap_or(now));
        // One pause is free, or a busy machine would push the smallest scripts off their shards.
        if Self::PAUSE.contains(&time) && !self.has_paused {
            self.has_paused = true;
        } else {
            self.time += time;
        }
        if self.instructions > self.limits.instructions {
            return Err(ScriptLimit::Instructions);
        }
        if self.time > self.limits.time { Err(ScriptLimit::Time) } else { Ok(()) }
    }

    pub fn time_left(&self) -> Duration {
        self.limits.time.saturating_sub(self.time)
    }

    /// Takes the counts of a copy that another process has used. The next [`spend`](Self::spend) counts its time.
    pub fn adopt(&mut self, copy: &Self) {
        self.instructions = copy.instructions;
        self.kept_bytes = copy.kept_bytes;
    }

    /// Counts bytes that stay outside Lua's heap, such as those of a reply.
    pub fn keep(&mut self, bytes: usize) -> Result<(), ScriptLimit> {
        self.kept_bytes += bytes;
        if self.kept_bytes > self.limits.memory { Err(ScriptLimit::Memory) } else { Ok(()) }
    }
}

/// A limit that has stopped a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptLimit {
    Instructions,
    Time,
    Memory,
    /// The script worker has died, or could not be started.
    NoWorker,
}

impl From<ScriptLimit> for Failure {
    fn from(limit: ScriptLimit) -> Self {
        let ScriptLimits { instructions, time, memory, .. } = ScriptLimits::ASIDE;
        let limit = match limit {
            ScriptLimit::Instructions => format!("{instructions} instructions"),
            ScriptLimit::Time => format!("{} ms", time.as_millis()),
            ScriptLimit::Memory => format!("{} MiB of memory", memory >> 20),
            ScriptLimit::NoWorker => return "TRYAGAIN the script worker has failed, and nothing was written".into(),
        };
        format!("ERR the script was stopped at its limit of {limit}, and nothing was written: split its work").into()
    }
}
