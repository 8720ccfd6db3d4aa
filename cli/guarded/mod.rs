//! The command of `cartwheel lock`, none of whose processes may outlive the lock.
//!
//! ```text
//!   holder ─┬─► guardian ─► command ─► descendants, in any process group or session
//!           └─► watchdog
//! ```
//!
//! The holder renews the lease. The guardian is this program once more: it adopts the command's orphans, passes signals
//! on, and exits only after the last descendant. SIGKILL leaves a process no time to clean up, so others do that:
//!
//! | killed | who kills the descendants |
//! |---|---|
//! | the holder | the guardian |
//! | the guardian | the holder, which adopts them |
//! | both at once | the watchdog, a shell that reaches only the command's process group |

mod descendants;
mod guardian;
mod holder;

use std::ffi::OsStr;
use std::io;

pub use guardian::{GUARDIAN, run_guardian};
pub use holder::Job;

use crate::error::failure::Failure;

/// The outcome of a process that has run `program`, from the exit code of that program.
pub fn outcome(program: &OsStr, code: io::Result<u8>) -> Result<(), Failure> {
    match code {
        Ok(0) => Ok(()),
        Ok(code) => Err(Failure::Exited(code)),
        Err(cause) => Err(Failure::File { action: "run", path: program.into(), cause }),
    }
}
