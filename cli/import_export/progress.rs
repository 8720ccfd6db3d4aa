//! Progress of an import or export: a bar on terminals, and notes on skipped and failed items.

use std::io::{self, IsTerminal};
use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};

use super::{Outcome, Summary};
use crate::output;

pub struct Progress {
    bar: ProgressBar,
    summary: Summary,
    failures_max: u64,
    began: Instant,
}

impl Progress {
    /// Starts tracking progress, with a limit of `failures_max` failures. `count` is called only for a terminal's bar.
    pub fn start(failures_max: u64, count: impl FnOnce() -> Option<u64>) -> Self {
        Self { bar: progress_bar(count), summary: Summary::default(), failures_max, began: Instant::now() }
    }

    /// Counts an item, and prints a note if it was skipped or failed. Returns whether to continue.
    #[must_use]
    pub fn count(&mut self, outcome: Outcome) -> bool {
        self.bar.inc(1);
        let noted = match &outcome {
            Outcome::Skipped(named) => Some(("skipped", named)),
            Outcome::Failed(named) => Some(("failed", named)),
            _ => None,
        };
        if let Some((what, named)) = noted {
            let note = format!("{what} {}: {}", named.name, named.reason);
            self.bar.suspend(|| output::note(&note));
        }
        self.summary.count(outcome);
        self.summary.stopped = self.summary.failed >= self.failures_max;
        !self.summary.stopped
    }

    pub fn finish(self) -> Summary {
        self.bar.finish_and_clear();
        self.summary.took(self.began.elapsed())
    }
}

/// A bar on a terminal, or a spinner if `count` has no number of items.
pub fn progress_bar(count: impl FnOnce() -> Option<u64>) -> ProgressBar {
    let seen = io::stderr().is_terminal();
    match seen.then(count).flatten() {
        _ if !seen => ProgressBar::hidden(),
        Some(items) => styled(ProgressBar::new(items), "{bar:30} {pos}/{len} {per_sec}, {eta} left"),
        None => styled(ProgressBar::new_spinner(), "{spinner} {pos} done, {per_sec}"),
    }
}

fn styled(bar: ProgressBar, template: &str) -> ProgressBar {
    match ProgressStyle::with_template(template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}
