//! A file of an import as JSON lines, whatever its compression, encoding and syntax.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;

use cartwheel::limits::VALUE_LEN_CEILING;
use file_format::FileFormat;
use flate2::bufread::MultiGzDecoder;

use super::STANDARD_STREAM;
use super::conversion::converted;
use super::csv_rows::Header;
use super::form::Form;
use super::json_document::{Document, spans_lines};
use super::json_lines::LINE_LEN_MAX;
use crate::files;

/// The most bytes that are looked at to tell what a file is.
const HEAD_LEN_MAX: u64 = 64 * 1024;

const READ_LEN: usize = 128 * 1024;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    Json,
    /// JSON, of which even the first line may be bad.
    JsonLines,
    Csv,
}

impl Syntax {
    pub fn by_name(path: &Path) -> Self {
        let name = path.to_string_lossy().to_lowercase();
        let name = name.strip_suffix(".gz").unwrap_or(&name);
        match name.rsplit_once('.') {
            Some((_, "csv" | "tsv")) => Self::Csv,
            Some((_, "jsonl" | "ndjson")) => Self::JsonLines,
            _ => Self::Json,
        }
    }
}

pub struct SourceFile {
    pub lines: Box<dyn BufRead + Send>,
    /// What a message calls one of the lines.
    pub unit: &'static str,
}

impl SourceFile {
    /// Opens a file or standard input. Without `syntax`, the name tells CSV from JSON.
    pub fn open(path: &Path, syntax: Option<Syntax>, form: &Form) -> io::Result<Self> {
        let syntax = syntax.unwrap_or_else(|| Syntax::by_name(path));
        if path.as_os_str() == STANDARD_STREAM {
            return Self::of(io::stdin(), syntax, form);
        }
        let file = File::open(path)?;
        if file.metadata()?.is_dir() {
            return Err(io::Error::other("it is a directory: name one of its files, or import it with --format tree"));
        }
        Self::of(file, syntax, form)
    }

    fn of(bytes: impl Read + Send + 'static, syntax: Syntax, form: &Form) -> io::Result<Self> {
        let mut bytes: Box<dyn BufRead + Send> = Box::new(BufReader::with_capacity(READ_LEN, bytes));
        if bytes.fill_buf()?.starts_with(&GZIP_MAGIC) {
            bytes = Box::new(BufReader::new(MultiGzDecoder::new(bytes)));
        }
        let signature = bytes.fill_buf()?.to_vec();
        let mut rest = files::decoded(bytes);
        let head = head_of(&mut rest, syntax)?;
        let text = Cursor::new(head.clone()).chain(rest);
        let is_binary = head.iter().any(|byte| *byte < b'\t');
        // An export may have any name, and no header begins like it.
        let syntax = if head.starts_with(b"{\"") { Syntax::Json } else { syntax };
        match (syntax, head.trim_ascii_start().first()) {
            (_, None) => Ok(Self { lines: Box::new(text), unit: "line" }),
            (Syntax::Csv, _) if !is_binary => {
                let header = Header::of(&head, form)?;
                let lines = converted(text, VALUE_LEN_CEILING as usize, move |text, out| header.convert(text, out))?;
                Ok(Self { lines: Box::new(lines), unit: "line" })
            }
            (_, Some(b'{' | b'[')) if !is_binary => match Document::of(&head) {
                None => Ok(Self { lines: Box::new(text), unit: "line" }),
                Some(document) => {
                    let lines = converted(text, LINE_LEN_MAX, move |text, out| document.convert(text, out))?;
                    Ok(Self { lines: Box::new(lines), unit: "object" })
                }
            },
            (Syntax::JsonLines, _) if !is_binary => Ok(Self { lines: Box::new(text), unit: "line" }),
            _ => Err(io::Error::other(other_file(&signature, is_binary))),
        }
    }
}

/// The first line that is not blank. A pipe may deliver the next one much later, so more is read only if the line tells
/// too little.
fn head_of(text: impl BufRead, syntax: Syntax) -> io::Result<Vec<u8>> {
    let (mut text, mut head) = (text.take(HEAD_LEN_MAX), Vec::new());
    while head.trim_ascii().is_empty() && text.read_until(b'\n', &mut head)? > 0 {}
    while syntax == Syntax::Csv && !Header::is_within(&head) && text.read_until(b'\n', &mut head)? > 0 {}
    if spans_lines(&head) {
        text.read_to_end(&mut head)?;
    }
    Ok(head)
}

fn other_file(signature: &[u8], is_binary: bool) -> String {
    match FileFormat::from_bytes(signature) {
        FileFormat::ArbitraryBinaryData if is_binary => {
            "it is binary, or UTF-16 without a byte order mark: save it as CSV or JSON in UTF-8".to_owned()
        }
        FileFormat::ArbitraryBinaryData => {
            "it does not begin as JSON, with { or [: if it is CSV, pass --format csv".to_owned()
        }
        format => {
            format!(
                "its format is {} (.{}): import takes CSV or JSON, plain or with gzip",
                format.name(),
                format.extension()
            )
        }
    }
}

#[cfg(test)]
mod tests;
