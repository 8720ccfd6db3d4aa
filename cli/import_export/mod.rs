//! Import and export of buckets.
//!
//! ```text
//!   import:  tree, or any file as lines ─► reader thread ─► concurrently: read, compare, put ─► summary
//!                                          └─► an empty bucket: a bulk load      └─► journal
//!   export:  pages of keys ─► at one instant ─► concurrently: get, write its file ─► lines ─► summary
//! ```

mod aws_manifest;
mod conversion;
mod csv_quotes;
mod csv_rows;
mod file_tree;
mod form;
pub mod instant;
mod item;
mod journal;
mod json_document;
pub mod json_lines;
mod key_template;
mod line_file;
mod lines;
mod loader;
mod new_file;
pub mod plain_export;
mod position;
mod progress;
mod readings;
mod sink;
mod source;
mod source_file;
mod summary;
mod table_files;
mod table_lines;
pub mod tree;
mod turns;
mod writer;

use std::path::Path;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::error::usage::UsageError;
use crate::output::{self, Format};

pub use form::Form;
pub use item::{Item, ItemValue, ms_of, now_ms};
pub use journal::{ImportId, Journal, JournalError};
pub use key_template::KeyTemplate;
pub use loader::Loader;
pub use position::Position;
pub use progress::{Progress, progress_bar};
pub use readings::{Reading, Readings};
pub use sink::{Place, Placed, Sink};
pub use source::{Source, StartError};
pub use source_file::Syntax;
pub use summary::{Named, Outcome, Summary};
pub use turns::{Turn, Turns};
pub use writer::Writer;

/// Prints the summary. An output error does not fail the command, since the import or export is already done.
pub fn tell(summary: &Summary, verb: &str, format: Option<Format>) {
    if let Err(failure) = output::show(format, summary, |summary| summary.as_text(verb)) {
        output::note(&format!("cartwheel: {failure}"));
    }
}

/// The path that means standard input or output.
pub const STANDARD_STREAM: &str = "-";

/// Default number of items in flight. This keeps three nodes busy, and needs at most 32 MiB with the default limit on
/// value size.
pub const CONCURRENCY: u16 = 32;

pub const CONCURRENCY_MAX: i64 = 1024;

/// Default number of failures that stop an import or export.
pub const FAILURES_MAX: u64 = 100;

/// File format of an import or export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Shape {
    /// Directory tree: a file is a value, its path is the key
    Tree,
    /// JSON lines: a line is a value with its key
    Jsonl,
}

impl Shape {
    /// The format that the file extension of a new path implies.
    pub fn by_name(path: &Path) -> Self {
        let extension = path.extension().and_then(|extension| extension.to_str());
        match extension {
            Some("jsonl" | "ndjson" | "gz") => Self::Jsonl,
            _ if path.as_os_str() == STANDARD_STREAM => Self::Jsonl,
            _ => Self::Tree,
        }
    }

    /// Refuses the tree format for standard input or output, which can only carry JSON lines.
    pub fn check(self, path: &Path) -> Result<(), UsageError> {
        if self == Self::Tree && path.as_os_str() == STANDARD_STREAM { Err(UsageError::TreeOfStream) } else { Ok(()) }
    }

    /// The format for a DynamoDB table, whose items name their own keys.
    pub fn of_table(asked: Option<Self>, prefix: &str) -> Result<Self, UsageError> {
        if asked == Some(Self::Tree) || !prefix.is_empty() { Err(UsageError::KeysOfTable) } else { Ok(Self::Jsonl) }
    }

    /// The format of an existing file or directory.
    pub fn of_existing(path: &Path) -> Self {
        if path.is_dir() { Self::Tree } else { Self::Jsonl }
    }
}

/// Whether an export is to be compressed, by its name.
fn is_gzip(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "gz")
}
