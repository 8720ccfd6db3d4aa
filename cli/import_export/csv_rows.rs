//! The rows of a CSV file as JSON objects, whose members have the names of the header (RFC 4180).

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read, Write};

use cartwheel::table::KeyType;
use cartwheel_items::{Number, write_text};
use csv::{ByteRecord, ReaderBuilder, StringRecord};

use super::conversion::Output;
use super::csv_quotes::CheckedQuotes;
use super::form::Form;
use crate::output::readable;

/// Spreadsheets write a semicolon where the comma is the decimal mark.
const DELIMITERS: [u8; 3] = *b",;\t";

pub struct Header {
    delimiter: u8,
    /// Whether a space follows each delimiter of the header, and so belongs to the delimiter in the rows too.
    is_spaced: bool,
    columns: Vec<Column>,
}

struct Column {
    /// Empty for a column that a spreadsheet has added.
    name: String,
    /// The type that a table gives the column, as a key of the table or of an index.
    key_type: Option<KeyType>,
}

impl Header {
    /// Whether the first lines of a file have a whole row that is not blank.
    pub fn is_within(head: &[u8]) -> bool {
        let has_text = head.iter().any(|byte| !byte.is_ascii_whitespace() && !DELIMITERS.contains(byte));
        has_text && head.iter().filter(|byte| **byte == b'"').count() % 2 == 0
    }

    /// Parses the first row of a file, with the delimiter under which it has the columns of the key.
    pub fn of(head: &[u8], form: &Form) -> io::Result<Self> {
        let wanted = form.key_members();
        if wanted.is_empty() {
            return Err(io::Error::other("it is CSV: say which columns make a key, as in --key '{id}'"));
        }
        let mut candidates = Vec::new();
        for delimiter in DELIMITERS {
            let names = Vec::from_iter(first_row(head, delimiter)?.iter().map(|name| name.trim().to_owned()));
            let missing = wanted.iter().find(|name| !names.iter().any(|own| own == *name));
            candidates.push((delimiter, names, missing));
        }
        candidates.sort_by_key(|(_, names, missing)| (missing.is_some(), std::cmp::Reverse(names.len())));
        let (delimiter, names, missing) = candidates.remove(0);
        if let Some(missing) = missing {
            let found = readable(names.join(", ").as_bytes());
            return Err(io::Error::other(format!(
                "it has no column {missing:?} for the key: its first row must name the columns, and has {found:.200}"
            )));
        }
        let mut distinct = BTreeSet::new();
        if let Some(name) = names.iter().find(|name| !name.is_empty() && !distinct.insert(*name)) {
            return Err(io::Error::other(format!("two of its columns have the name {name:?}: rename one")));
        }
        let columns = names.into_iter().map(|name| Column { key_type: form.key_type(&name), name }).collect();
        let spelt = first_row(head, delimiter)?;
        let is_spaced = spelt.len() > 1 && spelt.iter().skip(1).all(|name| name.starts_with(' '));
        Ok(Self { delimiter, is_spaced, columns })
    }

    /// Writes each row at the line on which it begins in the file.
    pub fn convert(&self, text: impl Read, output: &mut Output) -> io::Result<()> {
        let mut rows = reader(self.delimiter).from_reader(CheckedQuotes::new(BufReader::new(text), self.delimiter));
        let (mut row, mut has_header, mut written) = (ByteRecord::new(), false, 0);
        while rows.read_byte_record(&mut row)? {
            let breaks = row.as_slice().iter().filter(|byte| **byte == b'\n').count() as u64;
            let first_line = rows.position().line() - 1 - breaks;
            while written + 1 < first_line {
                output.line(Vec::new())?;
                written += 1;
            }
            if self.delimiter == b'\t' && row.iter().any(|cell| cell.contains(&b'\t') && cell.contains(&b'\n')) {
                // Many programs write no quotes between tabs, so two quotes in their text may enclose whole rows.
                let cause =
                    "two quotes enclose tabs and line breaks, which may be whole rows: save the file with commas";
                return Err(io::Error::other(cause));
            }
            // A single cell may well have the name of its column.
            let is_data = !is_blank(&row) && has_header && !(row.len() > 1 && self.is_header(&row));
            has_header |= !is_blank(&row);
            output.line(if is_data { self.object_of(&row)? } else { Vec::new() })?;
            written += 1;
        }
        Ok(())
    }

    /// Files that were concatenated have the header several times, each perhaps after a byte order mark.
    fn is_header(&self, row: &ByteRecord) -> bool {
        let is_name = |(cell, column): (&[u8], &Column)| {
            str::from_utf8(cell).is_ok_and(|cell| cell.trim_start_matches('\u{feff}').trim() == column.name)
        };
        row.len() == self.columns.len() && row.iter().zip(&self.columns).all(is_name)
    }

    fn object_of(&self, row: &ByteRecord) -> io::Result<Vec<u8>> {
        let row = StringRecord::from_byte_record(row.clone()).map_err(|_| not_utf_8())?;
        if row.get(0).is_some_and(|cell| cell.starts_with('\u{feff}')) {
            // The row may be a header with other columns.
            return Err(io::Error::other("a byte order mark begins another file here: import each file by itself"));
        }
        let named = self.columns.iter().rposition(|column| !column.name.is_empty()).map_or(0, |last| last + 1);
        let has_no_name = |at: usize| self.columns.get(at).is_none_or(|column| column.name.is_empty());
        if row.len() < named || row.len() > self.columns.len() {
            let (cells, columns) = (row.len(), self.columns.len());
            return Err(io::Error::other(format!("the header has {columns} columns, and this row has {cells}")));
        }
        let mut object = Vec::new();
        for (at, (cell, column)) in row.iter().zip(&self.columns).enumerate() {
            let cell = if self.is_spaced && at > 0 { cell.strip_prefix(' ').unwrap_or(cell) } else { cell };
            if has_no_name(at) && !cell.is_empty() {
                return Err(io::Error::other(format!(
                    "column {} has a value, and no name: name it in the header",
                    at + 1
                )));
            }
            // An item without the key of an index is left out of that index.
            if cell.is_empty() && (has_no_name(at) || column.key_type.is_some()) {
                continue;
            }
            object.push(if object.is_empty() { b'{' } else { b',' });
            write_text(&mut object, &column.name);
            object.push(b':');
            if column.key_type == Some(KeyType::Number) {
                let no_number =
                    |_| io::Error::other(format!("{:?} is a number in the table, and not {cell:.40?}", column.name));
                write!(object, "{:#}", cell.trim().parse::<Number>().map_err(no_number)?)?;
            } else {
                write_text(&mut object, cell);
            }
        }
        object.push(b'}');
        Ok(object)
    }
}

fn reader(delimiter: u8) -> ReaderBuilder {
    let mut builder = ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false).flexible(true);
    builder
}

fn is_blank(row: &ByteRecord) -> bool {
    row.as_slice().trim_ascii().is_empty()
}

fn first_row(head: &[u8], delimiter: u8) -> io::Result<StringRecord> {
    for row in reader(delimiter).from_reader(head).into_byte_records() {
        let row = row?;
        if !is_blank(&row) {
            return StringRecord::from_byte_record(row).map_err(|_| not_utf_8());
        }
    }
    Ok(StringRecord::new())
}

fn not_utf_8() -> io::Error {
    io::Error::other(crate::files::NOT_TEXT)
}
