//! The guardian: the parent of the command, and of all its orphans.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::Parser;
use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{Instant, sleep_until};

use super::descendants::Descendants;
use crate::connection;
use crate::output::Format;

/// The name under which this program is a guardian. `pkill -f cartwheel` should not match it.
pub const GUARDIAN: &str = "lock-guardian";

/// The signal by which the holder reports the loss of the lease.
pub(super) const LEASE_LOST: Signal = Signal::SIGUSR1;

/// The exit code of a process that SIGKILL has ended, as in a shell.
const KILLED: u8 = 128 + Signal::SIGKILL as u8;

#[derive(Parser)]
struct Guardian {
    #[arg(long)]
    output: Option<Format>,
    /// The process id of the holder.
    holder: i32,
    /// The process group for the command.
    group: i32,
    /// The time from SIGTERM to SIGKILL.
    grace_ms: u64,
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

/// Runs the command of a lock, and returns its exit code once all its descendants have ended.
pub fn run_guardian(words: Vec<OsString>) -> ExitCode {
    let guardian = Guardian::parse_from(words);
    match connection::block_on(async { super::outcome(&guardian.command[0], guardian.guard().await) }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(guardian.output),
    }
}

pub(super) fn listen(signal: Signal) -> io::Result<unix::Signal> {
    unix::signal(SignalKind::from_raw(signal as i32))
}

impl Guardian {
    /// Runs the command, and returns its exit code. Its exit or a lost lease sends SIGTERM to all descendants, and
    /// SIGKILL after the grace period; the holder's death sends SIGKILL at once.
    async fn guard(&self) -> io::Result<u8> {
        let mut interrupt = listen(Signal::SIGINT)?;
        let mut terminate = listen(Signal::SIGTERM)?;
        let mut hangup = listen(Signal::SIGHUP)?;
        let mut lease_lost = listen(LEASE_LOST)?;
        let mut ended = listen(Signal::SIGCHLD)?;
        // The end of the holder wakes the loop below like the end of a child.
        #[cfg(target_os = "linux")]
        nix::sys::prctl::set_pdeathsig(Signal::SIGCHLD)?;
        let descendants = Descendants::adopt(Pid::from_raw(self.group))?;
        if !self.has_holder() {
            return Ok(KILLED);
        }
        let mut children = Children { command: self.spawn()?, code: None };
        let mut is_lost = false;
        let mut kill_at = None;
        while children.reap() {
            if !self.has_holder() {
                descendants.kill().await;
                break;
            }
            if kill_at.is_none() && (is_lost || children.code.is_some()) {
                kill_at = Some(Instant::now() + Duration::from_millis(self.grace_ms));
                descendants.send(Signal::SIGTERM);
            }
            tokio::select! {
                biased;
                () = sleep_until(kill_at.unwrap_or_else(Instant::now)), if kill_at.is_some() => {
                    descendants.kill().await;
                    // Procfs may hide the processes of other users.
                    while children.reap() {
                        ended.recv().await;
                    }
                }
                _ = lease_lost.recv() => is_lost = true,
                _ = interrupt.recv() => drop(descendants.send(Signal::SIGINT)),
                _ = terminate.recv() => drop(descendants.send(Signal::SIGTERM)),
                _ = hangup.recv() => drop(descendants.send(Signal::SIGHUP)),
                _ = ended.recv() => {}
            }
        }
        Ok(children.code.unwrap_or(KILLED))
    }

    /// Whether the holder is alive: its death gives this process another parent.
    fn has_holder(&self) -> bool {
        Pid::parent().as_raw() == self.holder
    }

    fn spawn(&self) -> io::Result<Pid> {
        let spawned = Command::new(&self.command[0]).args(&self.command[1..]).process_group(self.group).spawn();
        // Keep a write to the terminal from stopping this process; only after the spawn, as the mask is inherited.
        let _ = SigSet::from(Signal::SIGTTOU).thread_block();
        Ok(Pid::from_raw(spawned?.id().cast_signed()))
    }
}

/// The command and the adopted orphans.
struct Children {
    command: Pid,
    /// The exit code of the command, once it has ended.
    code: Option<u8>,
}

impl Children {
    /// Reaps the children that have ended, and returns whether any child is left.
    fn reap(&mut self) -> bool {
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::StillAlive) => return true,
                Ok(WaitStatus::Exited(id, code)) if id == self.command => _ = self.code.get_or_insert(code as u8),
                Ok(WaitStatus::Signaled(id, signal, _)) if id == self.command => {
                    self.code.get_or_insert(128 + signal as u8);
                }
                Ok(_) => {}
                // A real-time signal has ended a child, and `waitpid` tells neither the signal nor the child.
                Err(Errno::EINVAL) if kill(self.command, None) == Err(Errno::ESRCH) => {
                    self.code.get_or_insert(KILLED);
                }
                Err(Errno::EINVAL | Errno::EINTR) => {}
                Err(_) => return false,
            }
        }
    }
}
