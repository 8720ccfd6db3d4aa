//! `cartwheel lock BUCKET NAME -- COMMAND`.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use cartwheel_client::{Error, Lock as Held};
use clap::Args;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::{output, tokens};

/// `EX_TEMPFAIL` of sysexits.h. A cron job may ignore this code, and no other.
const HELD_ELSEWHERE: u8 = 75;

/// Run a command while holding a lock in a linearizable bucket
///
/// The command gets its fencing token in CARTWHEEL_FENCING_TOKEN, and should pass it to the resource that it changes: a
/// paused process outlives any lease. If the lease is lost, the command's process group gets SIGTERM, and SIGKILL a
/// twentieth of the lease later. No process of that group outlives this command, or can read from the terminal.
///
/// The exit code is that of the command, or 75 if another client held the lock throughout --wait, or 3 if the lease
/// was lost or anything else has failed.
#[derive(Debug, Args)]
pub struct Lock {
    /// Bucket that was created with --linearizable
    bucket: String,
    /// Name of the lock, which is a key of the bucket
    name: OsString,
    /// Time for which a dead holder blocks the lock, from 500ms to 1d; a live holder renews it
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = humantime::parse_duration)]
    lease: Duration,
    /// Longest wait for the lock; 0s tries once [default: for ever]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl Lock {
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        connection::block_on(async {
            let acquire = target.connect().await?.bucket(&self.bucket).lock(tokens::word(self.name.clone()));
            let lock = match acquire.lease(self.lease).wait(self.wait.unwrap_or(Duration::MAX)).await {
                Err(error @ Error::LockHeld { .. }) => {
                    output::note(&format!("cartwheel: {error}"));
                    return Err(Failure::Exited(HELD_ELSEWHERE));
                }
                acquired => acquired?,
            };
            let ended = self.supervise(&lock).await;
            match lock.release().await {
                Err(Error::LeaseLost) => return Err(Error::LeaseLost.into()),
                Err(error) => output::note(&format!("cartwheel: the lock stays until its lease ends: {error}")),
                Ok(()) => {}
            }
            let status =
                ended.map_err(|cause| Failure::File { action: "run", path: (&self.command[0]).into(), cause })?;
            // As in a shell.
            let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
            if code == 0 { Ok(()) } else { Err(Failure::Exited(code as u8)) }
        })
    }

    /// Runs the command to its end, passes signals on, and ends it when the lease is lost.
    async fn supervise(&self, lock: &Held) -> io::Result<ExitStatus> {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut hangup = signal(SignalKind::hangup())?;
        // Ctrl-Z would stop the renewals, and not the command.
        let _ignored = signal(SignalKind::from_raw(Signal::SIGTSTP as i32))?;
        let group = Group::start()?;
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).env("CARTWHEEL_FENCING_TOKEN", lock.token().to_string());
        let mut child = command.process_group(group.id.as_raw()).spawn()?;
        loop {
            tokio::select! {
                biased;
                () = lock.lost() => break,
                status = child.wait() => return status,
                _ = interrupt.recv() => group.send(Signal::SIGINT),
                _ = terminate.recv() => group.send(Signal::SIGTERM),
                _ = hangup.recv() => group.send(Signal::SIGHUP),
            }
        }
        group.send(Signal::SIGTERM);
        // The lock gives up a tenth of the lease before another holder can begin.
        let _ = tokio::time::timeout(self.lease / 20, child.wait()).await;
        drop(group);
        child.wait().await
    }
}

/// The process group of the command and its children, which ends with this value, or with this process.
struct Group {
    id: Pid,
    /// Kills the group when its input closes, so also after a `kill -9` of this process.
    _watchdog: Child,
}

impl Group {
    fn start() -> io::Result<Self> {
        let mut shell = Command::new("sh");
        shell.args(["-c", "trap '' INT TERM HUP TTIN TTOU; read _; kill -KILL 0"]).stdin(Stdio::piped());
        let watchdog = shell.process_group(0).spawn()?;
        let id = watchdog.id().ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { id: Pid::from_raw(id.cast_signed()), _watchdog: watchdog })
    }

    fn send(&self, signal: Signal) {
        // The group may have ended, or be stopped by a read from the terminal.
        let _ = killpg(self.id, signal).and(killpg(self.id, Signal::SIGCONT));
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.send(Signal::SIGKILL);
    }
}
