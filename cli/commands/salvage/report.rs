//! The lines and the totals of a salvage.

use serde::Serialize;

use super::offer::Offered;
use crate::failure::Failure;
use crate::output::{self, Format};

/// The outcome for one key.
#[derive(Default, Serialize)]
pub struct Line {
    pub bucket: String,
    pub key: String,
    #[serde(flatten)]
    pub offered: Offered,
    pub error: Option<String>,
    #[serde(skip)]
    pub is_of_deleted_bucket: bool,
}

impl Line {
    /// A report line for a failure that does not belong to a key.
    pub fn failed(error: String) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    fn as_text(&self) -> String {
        let Offered { present, missing, older, written, .. } = self.offered;
        let outcome = match (&self.error, older) {
            (Some(error), _) => format!("failed: {error}"),
            (None, 0) => format!("{present} present, {missing} missing, {written} written"),
            (None, _) => format!("{present} present, {older} missing but older, {written} written"),
        };
        let sum = self.offered.sum.as_ref().map(|sum| format!(" (a sum of {sum})"));
        format!("{}\t{}\t{outcome}{}", self.bucket, self.key, sum.unwrap_or_default())
    }
}

#[derive(Default)]
pub struct Report {
    format: Option<Format>,
    keys: u64,
    missing: usize,
    written: usize,
    failed: u64,
    expired: usize,
    of_deleted_buckets: u64,
}

impl Report {
    pub fn new(format: Option<Format>) -> Self {
        Self { format, ..Self::default() }
    }

    /// Counts a line, and prints it unless the cluster has all values of the key.
    pub fn add(&mut self, line: &Line) -> Result<(), Failure> {
        if line.is_of_deleted_bucket {
            self.of_deleted_buckets += 1;
            return Ok(());
        }
        self.keys += 1;
        self.expired += line.offered.expired;
        self.missing += line.offered.missing;
        self.written += line.offered.written;
        self.failed += u64::from(line.error.is_some());
        if line.offered.missing == 0 && line.error.is_none() {
            return Ok(());
        }
        // Avoid `Failure::Output`, which would make a closed pipe look like a complete salvage.
        let (action, path) = ("finish the salvage without", "standard output".into());
        output::show(self.format, line, Line::as_text).map_err(|cause| Failure::File { action, path, cause })
    }

    pub fn finish(self) -> Result<(), Failure> {
        let Self { keys, missing, written, failed, .. } = self;
        output::note(&format!("{keys} keys compared, {missing} values missing, {written} written"));
        if self.expired > 0 || self.of_deleted_buckets > 0 {
            output::note(&format!(
                "skipped: {} expired values, and {} keys of deleted or truncated buckets",
                self.expired, self.of_deleted_buckets
            ));
        }
        match failed {
            0 => Ok(()),
            _ => Err(Failure::Transfer { failed, items: keys }),
        }
    }
}
