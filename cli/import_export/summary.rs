//! Summary of an import or export.

use std::time::Duration;

use serde::Serialize;

use crate::error::failure::Failure;

/// Maximum number of skipped and failed items that a summary names. Further items are only counted, since there may be
/// millions.
const NAMED_MAX: usize = 1000;

#[derive(Debug, Default, Serialize)]
pub struct Summary {
    /// Items written.
    pub transferred: u64,
    /// Items that the bucket already held, or that were not written because of `--only-missing`.
    pub unchanged: u64,
    /// Listed items that a get has found deleted: meanwhile, or while an owner was away.
    pub gone: u64,
    /// Keys of an import whose values have all expired.
    pub expired: u64,
    /// Bytes of the values written.
    pub bytes: u64,
    /// Items that can't be transferred, such as values over the limit.
    pub skipped: u64,
    /// Items that could not be written.
    pub failed: u64,
    /// Whether the command stopped early because of too many failures.
    pub stopped: bool,
    pub seconds: f64,
    /// The `DIR.rest.jsonl` file of a tree export, with the data that files can't hold.
    pub beside: Option<Beside>,
    /// The first skipped and failed items, each with its reason.
    pub named: Vec<Named>,
}

/// The `DIR.rest.jsonl` file of a tree export, and the number of items in that file.
#[derive(Debug, Serialize)]
pub struct Beside {
    pub path: String,
    pub items: u64,
}

/// A skipped or failed item.
#[derive(Debug, Serialize)]
pub struct Named {
    pub name: String,
    pub reason: String,
}

#[derive(Debug)]
pub enum Outcome {
    Transferred {
        bytes: u64,
    },
    Unchanged,
    Gone,
    /// All values of the item have expired, so its key is left unchanged.
    Expired,
    Skipped(Named),
    Failed(Named),
}

impl Summary {
    pub fn count(&mut self, outcome: Outcome) {
        match outcome {
            Outcome::Transferred { bytes } => {
                self.transferred += 1;
                self.bytes += bytes;
            }
            Outcome::Unchanged => self.unchanged += 1,
            Outcome::Gone => self.gone += 1,
            Outcome::Expired => self.expired += 1,
            Outcome::Skipped(named) => {
                self.skipped += 1;
                self.name(named);
            }
            Outcome::Failed(named) => {
                self.failed += 1;
                self.name(named);
            }
        }
    }

    fn name(&mut self, named: Named) {
        if self.named.len() < NAMED_MAX {
            self.named.push(named);
        }
    }

    pub fn took(mut self, elapsed: Duration) -> Self {
        self.seconds = (elapsed.as_secs_f64() * 1000.0).round() / 1000.0;
        self
    }

    /// Returns an error if an item failed, or if an item was skipped and `may_skip` is false.
    pub fn into_result(self, may_skip: bool) -> Result<(), Failure> {
        let items = self.transferred + self.unchanged + self.skipped + self.failed;
        match (self.failed, self.stopped) {
            (0, _) if self.skipped == 0 || may_skip => Ok(()),
            (0, _) => Err(Failure::TransferSkipped { skipped: self.skipped, items }),
            (failed, true) => Err(Failure::TransferStopped { failed }),
            (failed, false) => Err(Failure::Transfer { failed, items }),
        }
    }

    /// Formats the summary as one readable line; `verb` is "imported" or "exported".
    pub fn as_text(&self, verb: &str) -> String {
        let expired = match self.expired {
            0 => String::new(),
            expired => format!(", expired {expired}"),
        };
        let gone = match self.gone {
            0 => String::new(),
            gone => format!(", found deleted {gone}"),
        };
        let beside = self.beside.as_ref().map_or(String::new(), Beside::as_text);
        format!(
            "{verb} {}, unchanged {}, skipped {}, failed {}{expired}{gone}: {} in {:.1} s{beside}",
            self.transferred,
            self.unchanged,
            self.skipped,
            self.failed,
            indicatif::BinaryBytes(self.bytes),
            self.seconds,
        )
    }
}

impl Beside {
    fn as_text(&self) -> String {
        format!(
            "\n{} of them have content types, metadata, expiries, siblings or names that files can't hold: these are in {}, \
             which `import` reads with the tree",
            self.items, self.path
        )
    }
}

impl Named {
    pub fn new(name: impl ToString, reason: impl ToString) -> Self {
        let (name, reason) = (name.to_string(), reason.to_string());
        Self { name, reason }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_counted_once() {
        let mut summary = Summary::default();
        summary.count(Outcome::Transferred { bytes: 2048 });
        summary.count(Outcome::Transferred { bytes: 0 });
        summary.count(Outcome::Unchanged);
        summary.count(Outcome::Gone);
        summary.count(Outcome::Skipped(Named::new("big", "too large")));
        summary.count(Outcome::Failed(Named::new("odd", "timed out")));
        let summary = summary.took(Duration::from_millis(1500));
        assert_eq!(
            summary.as_text("imported"),
            "imported 2, unchanged 1, skipped 1, failed 1, found deleted 1: 2.00 KiB in 1.5 s"
        );
        assert_eq!(summary.named.len(), 2);
    }

    #[test]
    fn skipped_items_are_a_failure_unless_allowed() {
        let skipped = || {
            let mut summary = Summary::default();
            summary.count(Outcome::Unchanged);
            summary.count(Outcome::Skipped(Named::new("big", "too large")));
            summary
        };
        let failure = skipped().into_result(false).unwrap_err().to_string();
        assert!(failure.starts_with("1 of 2 items were skipped"), "{failure}");
        assert!(skipped().into_result(true).is_ok());
        let mut failed = skipped();
        failed.count(Outcome::Failed(Named::new("odd", "timed out")));
        assert!(failed.into_result(true).is_err());
    }

    #[test]
    fn all_failures_are_counted_but_only_the_first_are_named() {
        let mut summary = Summary::default();
        for _ in 0..2 * NAMED_MAX {
            summary.count(Outcome::Failed(Named::new("x", "y")));
        }
        assert_eq!((summary.failed, summary.named.len()), (2 * NAMED_MAX as u64, NAMED_MAX));
    }
}
