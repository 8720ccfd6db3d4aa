//! `cartwheel lock BUCKET NAME -- COMMAND`.

use std::ffi::OsString;
use std::time::Duration;

use cartwheel_client::Error;
use clap::Args;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::guarded::{self, Job};
use crate::output::{self, Format};
use crate::tokens;

/// `EX_TEMPFAIL` of sysexits.h. A cron job may ignore this code, and no other.
const HELD_ELSEWHERE: u8 = 75;

/// Run a command while holding a lock in a linearizable bucket
///
/// The command gets its fencing token in CARTWHEEL_FENCING_TOKEN, and should pass it to the resource that it changes: a
/// paused process outlives any lease. When the lease is lost or the command exits, the command and all its descendants
/// get SIGTERM, and SIGKILL a twentieth of the lease later. SIGINT, SIGTERM and SIGHUP are passed on to all of them.
/// They can't read from the terminal. On other systems than Linux, only the command's process group is reached.
///
/// The exit code is that of the command, or 75 if another client held the lock throughout --wait, or 3 if the lease
/// was lost or a request has failed.
#[derive(Debug, Args)]
pub struct Lock {
    /// Bucket that was created with --linearizable
    bucket: String,
    /// Name of the lock, which is a key of the bucket
    name: OsString,
    /// Time for which a dead holder blocks the lock, from 500ms to 1d; a live holder renews it
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = cartwheel::units::duration)]
    lease: Duration,
    /// Longest wait for the lock; 0s tries once [default: for ever]
    #[arg(long, value_name = "DURATION", value_parser = cartwheel::units::duration)]
    wait: Option<Duration>,
    /// Text that others read in the key after a random id, such as this machine's name
    #[arg(long, value_name = "TEXT")]
    value: Option<OsString>,
    /// Program and its arguments
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl Lock {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            let name = tokens::word(self.name);
            let mut acquire = target.connect().await?.bucket(&self.bucket).lock(&name).on_wait(wait_notes(&name));
            if let Some(value) = self.value {
                acquire = acquire.value(tokens::word(value));
            }
            let lock = match acquire.lease(self.lease).wait(self.wait.unwrap_or(Duration::MAX)).await {
                Err(error @ Error::LockHeld { .. }) => {
                    output::note(&format!("cartwheel: {error}"));
                    return Err(Failure::Exited(HELD_ELSEWHERE));
                }
                acquired => acquired?,
            };
            // The lease counts as lost a tenth of its length before another holder can begin; the grace fits in that.
            let job = Job { command: &self.command, token: lock.token(), grace: self.lease / 20, format };
            let ended = job.run(lock.lost()).await;
            match lock.release().await {
                Err(Error::LeaseLost) => return Err(Error::LeaseLost.into()),
                Err(error) => output::note(&format!("cartwheel: the lock stays until its lease ends: {error}")),
                Ok(()) => {}
            }
            guarded::outcome(&self.command[0], ended)
        })
    }
}

/// Says why the command waits: once for another holder, and once for an outage.
fn wait_notes(name: &[u8]) -> impl FnMut(&Error) + use<> {
    let name = output::readable(name);
    let mut noted = Vec::new();
    move |error| {
        let is_held = matches!(error, Error::LockHeld { .. });
        if noted.contains(&is_held) {
            return;
        }
        noted.push(is_held);
        let reason = if is_held { "another client holds it".to_owned() } else { error.to_string() };
        output::note(&format!("cartwheel: waiting for the lock {name}: {reason}"));
    }
}
