//! Tests that run as a separate process, so that it can be killed, traced and isolated.
//!
//! The child is a test of this same binary. Run as an ordinary test it has no directory and does
//! nothing.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

const DIRECTORY: &str = "CARTWHEEL_CHILD_DIRECTORY";

/// The directory that the parent passed to this process, if any.
pub fn directory() -> Option<PathBuf> {
    env::var_os(DIRECTORY).map(PathBuf::from)
}

/// The command line of a test as a child.
pub fn words(test: &str) -> Vec<String> {
    let this = env::current_exe().unwrap().into_os_string();
    let this = this.into_string().unwrap();
    [&this, test, "--exact", "--nocapture"].map(str::to_owned).into()
}

/// A child that works in the directory, run by the command `behind`, such as `strace`.
pub fn command(behind: &[&str], test: &str, directory: &Path) -> Command {
    let words: Vec<_> = behind.iter().map(|word| (*word).to_owned()).chain(words(test)).collect();
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).env(DIRECTORY, directory);
    command
}
