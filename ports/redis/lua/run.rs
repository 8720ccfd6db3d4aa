//! The state of the script that is running, and the errors that the sandbox raises in it.

use std::sync::Arc;

use cartwheel::time::Moment;
use cartwheel_redis::{Keys, ScriptBudget, ScriptLimit};
use mlua::{AppDataRefMut, Error, Lua, Result, Value};

pub type Clock = Arc<dyn Fn() -> Moment + Send + Sync>;

/// The name of a script in errors.
pub const SCRIPT_NAME: &str = "@user_script";
pub const SANDBOX_NAME: &str = "=sandbox";

/// The most frames that are searched for the script's line.
const FRAMES_MAX: usize = 16;

pub struct Run {
    pub keys: Keys,
    pub budget: ScriptBudget,
    pub clock: Clock,
    pub is_read_only: bool,
    /// The state of `math.random`.
    pub random: u64,
    /// The nested calls of `gsub`, each with large frames on the thread's stack.
    pub substitutions: usize,
    /// The first cause to end the run.
    pub stop: Option<Stop>,
    /// The error value of [`Raised::Thrown`].
    pub thrown: Option<Value>,
    /// The line of the error that has ended the script.
    pub line: Option<usize>,
}

/// An end of a run that the script can't catch.
#[derive(Clone, Copy, Debug)]
pub enum Stop {
    Limit(ScriptLimit),
    ExcessKey,
}

/// An error that a script may catch. Rust can raise only opaque errors, which [`caught`] turns into Lua values.
#[derive(Debug)]
pub enum Raised {
    Message(String),
    /// An error reply, which is a table with the field `err`.
    Reply(String),
    /// The error of a script's function that Rust has called.
    Thrown,
}

impl std::fmt::Display for Raised {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{self:?}")
    }
}

impl std::error::Error for Raised {}

impl From<Raised> for Error {
    fn from(raised: Raised) -> Self {
        Self::external(raised)
    }
}

impl Run {
    /// The result must be dropped before Lua code runs, since the hook needs it too.
    pub fn of(lua: &Lua) -> Result<AppDataRefMut<'_, Self>> {
        lua.try_app_data_mut().ok().flatten().ok_or_else(|| Error::runtime("no script is running"))
    }

    pub fn stop(&mut self, stop: Stop) -> Error {
        self.stop.get_or_insert(stop);
        Error::runtime("the script was stopped")
    }
}

/// Counts steps and the time so far, and fails at a limit.
pub fn spend(lua: &Lua, steps: usize) -> Result<()> {
    let mut run = Run::of(lua)?;
    let now = (run.clock)();
    // A stopped run fails again at each step, so a script gains nothing by catching the error.
    match (run.stop, run.budget.spend(steps as u64, now)) {
        (Some(stop), _) => Err(run.stop(stop)),
        (None, Err(limit)) => Err(run.stop(Stop::Limit(limit))),
        (None, Ok(())) => Ok(()),
    }
}

/// Stops the script if a temporary buffer of `len` bytes outside Lua's heap would exceed its memory limit.
pub fn check_len(lua: &Lua, len: usize) -> Result<()> {
    let mut run = Run::of(lua)?;
    if len > run.budget.limits.memory { Err(run.stop(Stop::Limit(ScriptLimit::Memory))) } else { Ok(()) }
}

/// Counts bytes outside Lua's heap that outlast the call of a library function.
pub fn keep(lua: &Lua, bytes: usize) -> Result<()> {
    let mut run = Run::of(lua)?;
    run.budget.keep(bytes).map_err(|limit| run.stop(Stop::Limit(limit)))
}

/// An error of a library function, with the position of its call as Lua gives it.
pub fn failure(lua: &Lua, message: impl std::fmt::Display) -> Error {
    for level in 1..FRAMES_MAX {
        let frame = lua.inspect_stack(level, |frame| {
            let source = frame.source();
            let is_skipped = source.what == "tail" || source.source.as_deref() == Some(SANDBOX_NAME);
            (is_skipped, frame.current_line())
        });
        match frame {
            Some((true, _)) => {}
            Some((false, Some(line))) => return Raised::Message(format!("user_script:{line}: {message}")).into(),
            Some((false, None)) | None => break,
        }
    }
    Raised::Message(message.to_string()).into()
}

/// The handler of a script's errors: notes the line of the script.
pub fn note_line(lua: &Lua, error: Value) -> Result<Value> {
    let line_at = |level| {
        let in_script = |frame: &mlua::debug::Debug| frame.source().source.as_deref() == Some(SCRIPT_NAME);
        lua.inspect_stack(level, |frame| frame.current_line().filter(|_| in_script(frame))).flatten()
    };
    Run::of(lua)?.line = (1..FRAMES_MAX).find_map(line_at);
    Ok(error)
}

/// Returns whether the script may catch an error, and the value that it gets. An uncatchable error stops the run.
pub fn caught(lua: &Lua, error: Value) -> Result<(bool, Value)> {
    let value = match &error {
        _ if Run::of(lua)?.stop.is_some() => None,
        Value::String(text) if *text == "not enough memory" => None,
        // The error stays in Rust's heap, with its traceback, until Lua collects it.
        Value::Error(error) if keep(lua, error.to_string().len()).is_err() => None,
        Value::Error(error) => match raised_in(error) {
            Some(Raised::Message(text)) => Some(Value::String(lua.create_string(text)?)),
            Some(Raised::Reply(text)) => Some(Value::Table(lua.create_table_from([("err", &**text)])?)),
            Some(Raised::Thrown) => Some(Run::of(lua)?.thrown.take().unwrap_or(Value::Nil)),
            // The other errors of the bindings say that the heap or the stack is full.
            None => None,
        },
        _ => Some(error),
    };
    if value.is_none() {
        Run::of(lua)?.stop(Stop::Limit(ScriptLimit::Memory));
    }
    Ok((value.is_some(), value.unwrap_or(Value::Nil)))
}

fn raised_in(mut error: &Error) -> Option<&Raised> {
    while let Error::CallbackError { cause, .. } = error {
        error = cause;
    }
    error.downcast_ref()
}
