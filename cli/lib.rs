//! The program `cartwheel`: nodes, and commands for clusters. This crate is also a library, so that your own binary can
//! add extensions to the nodes and keep all commands.
//!
//! ```text
//!   arguments ─► commands/<one a file> ─► client library, files, processes
//!                        │
//!                        └─► output (table or JSON) · failure (message and exit code)
//! ```

const _: () = assert!(
    cfg!(debug_assertions) || !cartwheel::failpoints::ENABLED,
    "a release build of the server has failpoints: build it without the package cartwheel-simulation"
);

mod arguments;
mod backup;
mod bench;
mod bucket_view;
mod certificates;
mod commands;
mod confirmation;
mod connection;
mod credentials;
mod error;
mod files;
mod guarded;
mod import_export;
mod local_cluster;
mod members;
mod node;
mod output;
mod policy;
mod process_time;
mod redis_copy;
mod removal;
mod request_options;
mod survey;
mod times;
mod tokens;
mod variables;
mod walk_error;
mod whole_number;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel_actors::extension::Extension;
use cartwheel_actors::runtime::{Clock, MonotonicClock};
use cartwheel_resp::ScriptWorker;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Runs the command line of this process and returns the exit code. A node starts the given extensions in the given
/// order.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     cartwheel_cli::run(Vec::new())
/// }
/// ```
pub fn run(extensions: Vec<Extension>) -> ExitCode {
    run_with(std::env::args_os(), extensions)
}

/// Like [`run`], with the given command line, whose first word is the name of the program.
pub fn run_with(words: impl IntoIterator<Item = OsString>, extensions: Vec<Extension>) -> ExitCode {
    if let (true, Ok(name)) = (failpoints::ENABLED, std::env::var(failpoints::VARIABLE)) {
        failpoints::plant(PlantedBug::of_name(&name));
    }
    let words: Vec<OsString> = words.into_iter().collect();
    if words.first().is_some_and(|program| program == guarded::GUARDIAN) {
        return guarded::run_guardian(words);
    }
    // A node starts this program as its script worker. Check the real arguments: the caller may have made up `words`.
    if std::env::args_os().next().is_some_and(|program| program == ScriptWorker::PROGRAM) {
        let clock: Arc<dyn Clock> = Arc::new(MonotonicClock::new());
        return if ScriptWorker::serve(&clock).is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let arguments = arguments::Arguments::from_words(words);
    let format = arguments.output;
    match commands::run(arguments, extensions) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(format),
    }
}
