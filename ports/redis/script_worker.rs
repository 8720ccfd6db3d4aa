//! The script worker: a child process of a node, which runs its long scripts.
//!
//! One instruction of Lua can take a time that is quadratic in the script's memory, and only a process can be stopped
//! within an instruction. The worker is the node's own program, so their messages need no version.

use std::io::{self, BufReader, BufWriter, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_actors::runtime::{Clock, Locked};

use crate::lua_interpreter;
use cartwheel_redis::{Failure, Interpreter, Keys, Reply, Script, ScriptBudget, ScriptLimit};
use serde::{Deserialize, Serialize};

/// The time beyond a script's limit after which its worker is killed. It covers the start of a worker.
const GRACE: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
enum Task {
    Check(Bytes),
    Run { text: Bytes, keys: Vec<Bytes>, arguments: Vec<Bytes>, is_read_only: bool },
}

type Request<K> = (Task, K, ScriptBudget);
type Response = (Result<Reply, ScriptLimit>, Keys, ScriptBudget);

/// The node's side. A call blocks its thread, and starts a worker if none is running.
pub struct ScriptWorker {
    clock: Arc<dyn Clock>,
    idle: Locked<Option<Process>>,
}

impl ScriptWorker {
    /// A program that is started under this name must call [`Self::serve`].
    pub const PROGRAM: &str = "cartwheel-script-worker";

    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, idle: Locked::default() }
    }

    /// The worker's side: serves the socket that is its standard input, until the node has closed it.
    pub fn serve(clock: &Arc<dyn Clock>) -> io::Result<()> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut input = BufReader::new(socket.try_clone()?);
        let interpreter = lua_interpreter(clock);
        let (sender, requests) = sync_channel(1);
        // Scripts have a thread of their own, so that none outlives a node that has crashed.
        std::thread::Builder::new().spawn(move || {
            for request in requests {
                let _ = send(&socket, &respond(&*interpreter, request));
            }
        })?;
        while let Ok(request) = rmp_serde::from_read(&mut input) {
            if sender.send(request).is_err() {
                break;
            }
        }
        Ok(())
    }

    fn ask(&self, task: Task, keys: &mut Keys, budget: &mut ScriptBudget) -> Result<Reply, ScriptLimit> {
        let began = self.clock.now();
        budget.spend(0, began)?;
        match self.exchange(&(task, &*keys, *budget), budget.time_left() + GRACE) {
            Ok((outcome, changed, spent)) => {
                *keys = changed;
                budget.adopt(&spent);
                outcome
            }
            Err(_) if self.clock.now().since(began) > budget.time_left() => {
                tracing::warn!("a script has outlasted its time limit, and the script worker was killed");
                Err(ScriptLimit::Time)
            }
            Err(error) => {
                tracing::warn!(%error, "the script worker has failed");
                Err(ScriptLimit::NoWorker)
            }
        }
    }

    /// Sends a request to the idle worker, or to a new one, and waits for the response. Any failure kills the worker.
    fn exchange(&self, request: &Request<&Keys>, timeout: Duration) -> io::Result<Response> {
        let mut idle = self.idle.lock().take();
        if let Some(process) = &mut idle
            && process.child.try_wait()?.is_some()
        {
            idle = None;
        }
        let process = match idle {
            Some(process) => process,
            None => Process::start()?,
        };
        process.socket.set_write_timeout(Some(timeout))?;
        process.socket.set_read_timeout(Some(timeout))?;
        send(&process.socket, request)?;
        let response = rmp_serde::from_read(BufReader::new(&process.socket)).map_err(io::Error::other)?;
        *self.idle.lock() = Some(process);
        Ok(response)
    }
}

impl Interpreter for ScriptWorker {
    fn run(&self, script: &Script<'_>, keys: &mut Keys, budget: &mut ScriptBudget) -> Result<Reply, ScriptLimit> {
        let task = Task::Run {
            text: script.text.clone(),
            keys: script.keys.to_vec(),
            arguments: script.arguments.to_vec(),
            is_read_only: script.is_read_only,
        };
        self.ask(task, keys, budget)
    }

    fn check(&self, text: &Bytes, budget: &mut ScriptBudget) -> Result<Option<Failure>, ScriptLimit> {
        match self.ask(Task::Check(text.clone()), &mut Keys::default(), budget)? {
            Reply::Error(failure) => Ok(Some(failure)),
            _ => Ok(None),
        }
    }
}

impl std::fmt::Debug for ScriptWorker {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("ScriptWorker")
    }
}

fn respond(interpreter: &dyn Interpreter, (task, mut state, mut budget): Request<Keys>) -> Response {
    let outcome = match &task {
        Task::Check(text) => interpreter.check(text, &mut budget).map(|error| error.map_or(Reply::Ok, Reply::Error)),
        Task::Run { text, keys, arguments, is_read_only } => {
            interpreter.run(&Script { text, keys, arguments, is_read_only: *is_read_only }, &mut state, &mut budget)
        }
    };
    (outcome, state, budget)
}

fn send(socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut output = BufWriter::new(socket);
    rmp_serde::encode::write(&mut output, message).map_err(io::Error::other)?;
    output.flush()
}

struct Process {
    child: Child,
    socket: UnixStream,
}

impl Process {
    fn start() -> io::Result<Self> {
        // An upgrade may have replaced the file of the running program.
        let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
        let (socket, other_end) = UnixStream::pair()?;
        let mut command = Command::new(program);
        command.arg0(ScriptWorker::PROGRAM).stdin(OwnedFd::from(other_end)).stdout(Stdio::null());
        Ok(Self { child: command.spawn()?, socket })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
