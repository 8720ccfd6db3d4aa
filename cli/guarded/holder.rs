//! The holder's side: starts the guardian, and tells it of signals and of the loss of the lease.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures::FutureExt;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};

use super::descendants::Descendants;
use super::guardian::{GUARDIAN, LEASE_LOST, listen};
use crate::output::Format;

/// A command to run under a lock.
pub struct Job<'a> {
    /// The program and its arguments.
    pub command: &'a [OsString],
    pub token: u64,
    /// The time from SIGTERM to SIGKILL.
    pub grace: Duration,
    pub format: Option<Format>,
}

impl Job<'_> {
    /// Runs the command until it exits or the lease is `lost`, and ends all its descendants. Returns its exit code.
    pub async fn run(&self, lost: impl Future<Output = ()>) -> io::Result<u8> {
        let mut interrupt = listen(Signal::SIGINT)?;
        let mut terminate = listen(Signal::SIGTERM)?;
        let mut hangup = listen(Signal::SIGHUP)?;
        // Ctrl-Z would stop the renewals, and not the command.
        let _ignored = listen(Signal::SIGTSTP)?;
        let watchdog = start_watchdog()?;
        let group = id_of(&watchdog)?;
        let descendants = Descendants::adopt(group)?;
        let mut guardian = self.start_guardian(group)?;
        let id = id_of(&guardian)?;
        let mut lost = pin!(lost.fuse());
        let status = loop {
            let signal = tokio::select! {
                biased;
                () = &mut lost => LEASE_LOST,
                status = guardian.wait() => break status,
                _ = interrupt.recv() => Signal::SIGINT,
                _ = terminate.recv() => Signal::SIGTERM,
                _ = hangup.recv() => Signal::SIGHUP,
            };
            // The guardian may have ended, or be stopped.
            let _ = kill(id, signal).and(kill(id, Signal::SIGCONT));
        };
        if status.as_ref().is_ok_and(|status| status.code().is_some()) {
            // The guardian exited normally, so after all descendants: any other orphan here is not the command's.
            let _ = killpg(group, Signal::SIGKILL);
        } else {
            descendants.kill().await;
        }
        status.map(exit_code)
    }

    fn start_guardian(&self, group: Pid) -> io::Result<Child> {
        // The file of the program may have been replaced during the wait for the lock.
        let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
        let mut guardian = Command::new(&program);
        guardian.arg0(GUARDIAN).env("CARTWHEEL_FENCING_TOKEN", self.token.to_string());
        if matches!(self.format, Some(Format::Json)) {
            guardian.arg("--output=json");
        }
        guardian.args([Pid::this().to_string(), group.to_string(), self.grace.as_millis().to_string()]);
        // In a process group of its own, the guardian survives a signal to the holder's group or to the command's.
        let started = guardian.arg("--").args(self.command).process_group(0).spawn();
        started.map_err(|cause| io::Error::new(cause.kind(), format!("can't start {}: {cause}", program.display())))
    }
}

/// Starts the leader of the command's process group, which kills the group when this process closes its input.
fn start_watchdog() -> io::Result<Child> {
    let mut shell = Command::new("sh");
    shell.args(["-c", "trap '' INT TERM HUP TTIN TTOU; read _; kill -KILL 0"]).stdin(Stdio::piped());
    shell.process_group(0).spawn()
}

fn id_of(child: &Child) -> io::Result<Pid> {
    let id = child.id().ok_or(io::ErrorKind::NotFound)?;
    Ok(Pid::from_raw(id.cast_signed()))
}

/// The exit code, or 128 plus the number of the fatal signal, as in a shell.
fn exit_code(status: ExitStatus) -> u8 {
    status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) as u8
}
