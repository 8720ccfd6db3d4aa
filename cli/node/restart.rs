//! The restart of a node whose store has failed on a full disk.
//!
//! A failed store accepts no write until it is reopened, and a service manager soon stops restarting a failing node.
//! The process therefore re-executes itself, and retries opening the store until there is space.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{env, io};

/// Flags that apply to one start only, and are dropped on a restart.
const ONCE: [&str; 2] = ["--accept-lost-writes", "--bootstrap"];

/// Re-executes this program in the current process. Returns only if the exec fails.
pub fn restart() -> io::Error {
    let words = env::args_os().skip(1);
    let words = words.filter(|word| ONCE.iter().all(|flag| word != flag));
    // The file of the program may have been replaced since the start.
    let program = if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { env::current_exe() };
    match program {
        Ok(program) => Command::new(program).arg0(env::args_os().next().unwrap_or_default()).args(words).exec(),
        Err(error) => error,
    }
}
