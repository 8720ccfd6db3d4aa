//! What a run has shown.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use crate::checker::{Violation, check};
use crate::feature::Features;
use crate::history::{History, json_lines};

/// What a run has shown.
#[derive(Debug)]
#[must_use = "whether it is clean is what it was run for"]
pub struct Report {
    /// What the run is called.
    pub name: String,
    /// The seed, which gives this very run again.
    pub seed: u64,
    /// The features of a run of the random mix.
    pub features: Features,
    /// What happened, a line each, free of the machine's time.
    pub trace: Vec<String>,
    /// What the clients know.
    pub history: History,
    /// What the history must not show.
    pub violations: Vec<Violation>,
    /// What must not happen in any run, beside what the history shows: restarts without a
    /// panic, panics that nobody asked for, nodes that gave up, owners that differ, clients that
    /// ended with an error.
    pub failures: Vec<String>,
    /// How long it was, in simulated time.
    pub length: Duration,
    /// The extensions of a run that was not told that extensions write: what they do write looks
    /// like nobody's.
    pub(crate) readers: Vec<String>,
}

impl Report {
    pub(crate) fn new(name: String, seed: u64, history: History) -> Self {
        Self {
            name,
            seed,
            features: Features::default(),
            trace: Vec::new(),
            violations: check(&history),
            history,
            failures: Vec::new(),
            length: Duration::ZERO,
            readers: Vec::new(),
        }
    }

    /// Whether nothing is wrong.
    pub fn is_clean(&self) -> bool {
        self.failures.is_empty() && self.violations.is_empty()
    }

    /// What is wrong, a line each: the failures, then the first violations.
    pub fn complaints(&self) -> Vec<String> {
        let failures = self.failures.iter().cloned();
        let violations = self.violations.iter().map(|violation| format!("{violation:?}"));
        failures.chain(violations).collect()
    }

    /// Writes history and trace to files, and tells what is wrong and where they are.
    pub fn explain(&self) -> String {
        let mut complaints = self.complaints();
        let more = complaints.len().saturating_sub(COMPLAINTS_MAX);
        complaints.truncate(COMPLAINTS_MAX);
        if more > 0 {
            complaints.push(format!("and {more} more"));
        }
        if !self.violations.is_empty() && !self.readers.is_empty() {
            complaints.push(format!(
                "if one of {:?} writes into `default`, say so with `Simulation::extensions_write_after`",
                self.readers
            ));
        }
        let files = match write(self) {
            Ok(files) => format!("its history and its trace are in {files}"),
            Err(error) => format!("its history could not be written: {error}"),
        };
        let (name, seed) = (&self.name, self.seed);
        let features = self.features.iter().next().map(|_| format!("\nits features are {}", self.features));
        format!("{name}, seed {seed}: {}{}\n{files}", complaints.join("\n  "), features.unwrap_or_default())
    }

    /// Panics with all that is wrong and the seed, if anything is.
    #[track_caller]
    pub fn assert_clean(&self) -> &Self {
        assert!(self.is_clean(), "{}", self.explain());
        self
    }
}

/// How much of what is wrong is told.
const COMPLAINTS_MAX: usize = 20;
/// Writes the files of a run; answers where they are.
pub fn write(report: &Report) -> io::Result<String> {
    let folder = folder()?;
    fs::create_dir_all(&folder)?;
    let name = report.name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let stem = format!("{name}-seed-{}", report.seed);
    let history = folder.join(format!("{stem}.jsonl"));
    fs::write(&history, json_lines(&report.history))?;
    let trace = folder.join(format!("{stem}.trace"));
    fs::write(&trace, report.trace.join("\n") + "\n")?;
    Ok(format!("{} and {}", history.display(), trace.display()))
}

/// `simulation` in the target directory that this program was built into, or else in `target`.
fn folder() -> io::Result<PathBuf> {
    let program = std::env::current_exe()?;
    let mut above = program.ancestors().skip(1);
    let target = above.find(|folder| folder.join("CACHEDIR.TAG").is_file());
    Ok(target.unwrap_or(Path::new("target")).join("simulation"))
}
