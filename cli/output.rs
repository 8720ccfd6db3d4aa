//! Output of commands: a table for people or JSON for scripts, never mixed.
//!
//! A closed standard output is no error. The runtime of Rust 1.100 opens /dev/null in its place, which can't be told
//! from an output that the caller discards on purpose, as with Python's `subprocess.DEVNULL`.

use std::fmt::Display;
use std::io::{self, Write};

use cartwheel::bucket::BucketDurability;
use cartwheel::text::inert;
pub use cartwheel::text::readable;
use cartwheel::version::ConflictRule;
use clap::ValueEnum;
use comfy_table::{ContentArrangement, Table, TableStyle};
use serde::Serialize;

/// Output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    Table,
    /// For scripts: one JSON value, on one line
    Json,
}

/// Prints a report in the given format; a table by default.
pub fn show<T: Serialize>(format: Option<Format>, report: &T, as_table: impl FnOnce(&T) -> String) -> io::Result<()> {
    match format {
        Some(Format::Json) => json(report),
        _ => line(&as_table(report)),
    }
}

/// Prints one JSON value on a line of its own.
pub fn json<T: Serialize>(value: &T) -> io::Result<()> {
    let text = serde_json::to_string(value)?;
    line(&text)
}

pub fn line(text: &str) -> io::Result<()> {
    lines(&format!("{}\n", text.trim_end()))
}

/// Prints text that has its own line breaks. All text passes here or through [`note`], so none can command a terminal.
pub fn lines(text: &str) -> io::Result<()> {
    raw(inert(text).as_bytes())
}

/// Prints a stored value: unchanged into a file or a pipe, and as text on a terminal.
pub fn value(bytes: &[u8]) -> io::Result<()> {
    if !io::IsTerminal::is_terminal(&io::stdout()) {
        return raw(bytes);
    }
    match str::from_utf8(bytes) {
        Ok(text) => lines(text),
        Err(_) => lines(&readable(bytes)),
    }
}

fn raw(bytes: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(bytes)?;
    out.flush()
}

/// Prints a note on standard error, separate from the output that scripts read.
pub fn note(text: &str) {
    // Ignore a write error: there is nowhere left to report it.
    let _ = writeln!(io::stderr().lock(), "{}", inert(text));
}

/// Columns separated by spaces, without borders: easy to grep.
const STYLE: TableStyle = TableStyle::new();

pub fn table(headings: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(STYLE);
    table.set_content_arrangement(ContentArrangement::Dynamic);
    table.set_header(headings);
    table
}

/// A number with a noun whose plural ends in "s": "1 file", "2 files".
pub fn counted<N: Display + PartialEq + From<u8>>(number: N, noun: &str) -> String {
    let ending = if number == N::from(1) { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

/// The width of a plain terminal.
pub const COLUMNS: u16 = 80;

/// Wraps a line at word boundaries to fit [`COLUMNS`], and indents the continuation lines.
pub fn wrapped(line: &str) -> String {
    let (mut text, mut width) = (String::new(), 0);
    for (number, word) in line.split(' ').enumerate() {
        let len = word.chars().count();
        if number > 0 {
            let fits = width + 1 + len <= usize::from(COLUMNS);
            text.push_str(if fits { " " } else { "\n  " });
            width = if fits { width + 1 } else { 2 };
        }
        text.push_str(word);
        width += len;
    }
    text
}

/// Name of a durability, as in the policy.
pub fn durability(durability: BucketDurability) -> &'static str {
    match durability {
        BucketDurability::Synced => "synced",
        BucketDurability::Buffered => "buffered",
    }
}

/// Name of a conflict rule, as in the policy.
pub fn conflict(rule: ConflictRule) -> String {
    format!("{rule:?}").to_lowercase()
}

/// Clears a terminal for the next table of a repeated report.
pub fn clear(format: Option<Format>) -> io::Result<()> {
    if format != Some(Format::Json) && io::IsTerminal::is_terminal(&io::stdout()) {
        raw(b"\x1b[2J\x1b[H")
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_broken_between_words() {
        let long = "x".repeat(76);
        assert_eq!(wrapped("  a b"), "  a b");
        assert_eq!(wrapped(&format!("{long} fit next")), format!("{long} fit\n  next"));
    }
}
