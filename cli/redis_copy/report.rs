//! The progress and the summary of a copy.

use std::collections::BTreeMap;
use std::time::Instant;

use indicatif::{BinaryBytes, ProgressBar};
use serde::Serialize;

use crate::import_export::{Named, progress_bar};
use crate::output;

/// The keys that a summary names for each reason, and the bytes of a key that it shows.
const NAMED_MAX: usize = 10;
const NAME_LEN_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    OtherType,
    TooLarge,
    KeyLength,
    FieldExpiries,
    NotLinearizable,
    Malformed,
    Changing,
    Functions,
    /// The only reason that leaves a copy complete, because the source lacks the key too.
    Gone,
}

impl Reason {
    fn heading(self) -> &'static str {
        match self {
            Self::OtherType => "unsupported type",
            Self::TooLarge => "over the limit of a value or collection",
            Self::KeyLength => "empty or too long key",
            Self::FieldExpiries => "hash with expiries of fields",
            Self::NotLinearizable => "collection, which needs a linearizable bucket",
            Self::Malformed => "malformed collection",
            Self::Changing => "changed during each try to read it",
            Self::Functions => "library of functions",
            Self::Gone => "deleted or expired during the copy",
        }
    }
}

/// A type that Redis keeps in a string or a sorted set, and for which Cartwheel has no commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Unusable {
    HyperLogLog,
    Geospatial,
}

#[derive(Debug, Default, Serialize)]
pub struct UnusableKeys {
    count: u64,
    /// The first ten.
    keys: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub struct Summary {
    pub bucket: String,
    pub transferred: u64,
    /// The bytes of the copied values, as Cartwheel stores them.
    pub bytes: u64,
    /// The keys that the source has and that were not copied.
    pub skipped: u64,
    pub gone: u64,
    /// Whether an error has ended the copy early.
    pub stopped: bool,
    pub seconds: f64,
    /// The skipped and gone keys.
    pub reasons: BTreeMap<Reason, LeftOut>,
    /// The keys that were copied, and that only an export makes usable again.
    pub unusable: BTreeMap<Unusable, UnusableKeys>,
}

#[derive(Debug, Default, Serialize)]
pub struct LeftOut {
    keys: u64,
    named: Vec<Named>,
}

impl Summary {
    /// `verb` is "imported" or "exported".
    pub fn as_text(&self, verb: &str) -> String {
        let Self { bucket, transferred, skipped, gone, seconds, .. } = self;
        let bytes = BinaryBytes(self.bytes);
        let mut text =
            format!("{bucket}: {verb} {transferred}, skipped {skipped}, gone {gone}: {bytes} in {seconds:.1} s");
        if self.stopped {
            text += "; stopped before the end";
        }
        for (reason, left_out) in &self.reasons {
            let unit = if *reason == Reason::Functions { "item" } else { "key" };
            text += &format!("\n{}: {}", reason.heading(), output::counted(left_out.keys, unit));
            for named in &left_out.named {
                text += &format!("\n  \"{}\": {}", named.name, named.reason);
            }
            let more = left_out.keys - left_out.named.len() as u64;
            if more > 0 {
                text += &format!("\n  and {more} more");
            }
        }
        for (kind, UnusableKeys { count, keys }) in &self.unusable {
            let heading = match kind {
                Unusable::HyperLogLog => "HyperLogLog, which has no PF commands here",
                Unusable::Geospatial => "probably a geospatial index, which has no GEO commands here",
            };
            text += &format!("\ncopied, but {heading}: {}", output::counted(*count, "key"));
            for key in keys {
                text += &format!("\n  \"{key}\"");
            }
            if *count > keys.len() as u64 {
                text += &format!("\n  and {} more", count - keys.len() as u64);
            }
        }
        text
    }
}

pub struct Report {
    bar: ProgressBar,
    summary: Summary,
    began: Instant,
}

impl Report {
    pub fn start(bucket: &str, expected_keys: Option<u64>) -> Self {
        let summary = Summary { bucket: bucket.to_owned(), ..Summary::default() };
        Self { bar: progress_bar(|| expected_keys), summary, began: Instant::now() }
    }

    pub fn copied(&mut self, bytes: usize) {
        self.bar.inc(1);
        self.summary.transferred += 1;
        self.summary.bytes += bytes as u64;
    }

    pub fn leave_out(&mut self, key: &[u8], reason: Reason, detail: impl ToString) {
        self.bar.inc(1);
        if reason == Reason::Gone {
            self.summary.gone += 1;
        } else {
            self.summary.skipped += 1;
        }
        let left_out = self.summary.reasons.entry(reason).or_default();
        left_out.keys += 1;
        if left_out.named.len() < NAMED_MAX {
            left_out.named.push(Named::new(name_of(key), detail));
        }
    }

    pub fn unusable(&mut self, key: &[u8], kind: Unusable) {
        let unusable = self.summary.unusable.entry(kind).or_default();
        unusable.count += 1;
        if unusable.keys.len() < NAMED_MAX {
            unusable.keys.push(name_of(key));
        }
    }

    pub fn gone(&mut self, key: &[u8]) {
        self.leave_out(key, Reason::Gone, "no longer at the source");
    }

    pub fn finish(self, stopped: bool) -> Summary {
        self.bar.finish_and_clear();
        Summary { stopped, seconds: self.began.elapsed().as_millis() as f64 / 1000.0, ..self.summary }
    }
}

fn name_of(key: &[u8]) -> String {
    let mut name = output::readable(&key[..key.len().min(NAME_LEN_MAX)]);
    if key.len() > NAME_LEN_MAX {
        name.push('…');
    }
    name
}
