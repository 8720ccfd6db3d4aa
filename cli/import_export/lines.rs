//! Items from JSON lines: consecutive lines of one key are one item.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read};

use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::ItemValue;
use super::form::RepeatedKey;
use super::json_lines::{BadLine, Entry, FileNote, LINE_LEN_MAX};
use super::readings::{Ended, Reading, ReadingSender};
use super::{Form, Item, Named, Outcome, Position};
use crate::output;

const USUAL_LINE_LEN: usize = 2048;

/// Reader of JSON lines that joins consecutive lines of one key into one item.
pub struct Lines<R> {
    from: R,
    prefix: String,
    /// Whether this is a tree's `DIR.rest.jsonl` file, in which lines without a value are file attributes.
    beside_tree: bool,
    pub form: Form,
    /// What a message calls a line.
    pub unit: &'static str,
    /// The hashes of the keys that must not occur again.
    keys: BTreeSet<u64>,
    /// Whether any line was an entry.
    has_entries: bool,
    number: u64,
    /// Digest of all lines read so far. Each line is hashed with one newline, because a file's last line may get its
    /// newline only when more lines are appended.
    digest: Xxh3,
    pending: Option<(Item, Position)>,
}

enum Line {
    Entry(Entry),
    Bad(BadLine),
    Unreadable(io::Error),
    End,
}

/// Result of reading a line without parsing it.
enum RawLine {
    Whole,
    TooLong,
    End,
}

impl<R: BufRead> Lines<R> {
    pub fn new(from: R, prefix: String) -> Self {
        Self {
            from,
            prefix,
            beside_tree: false,
            form: Form::Export,
            unit: "line",
            keys: BTreeSet::new(),
            has_entries: false,
            number: 0,
            digest: Xxh3::new(),
            pending: None,
        }
    }

    /// Marks the input as the `DIR.rest.jsonl` file of a directory tree.
    pub fn beside_tree(mut self) -> Self {
        self.beside_tree = true;
        self
    }

    /// Reads the attributes of the tree's files, indexed by key without the import's prefix.
    pub fn attributes(mut self) -> io::Result<BTreeMap<Vec<u8>, ItemValue>> {
        let (mut attributes, mut line) = (BTreeMap::new(), Vec::new());
        loop {
            match self.raw_line(&mut line)? {
                RawLine::End => return Ok(attributes),
                RawLine::TooLong => {}
                RawLine::Whole => {
                    let note = FileNote::from_line(&line);
                    attributes.extend(note.map(|note| (note.key, note.value)));
                }
            }
        }
    }

    /// Skips the lines up to a position. Returns whether they match the position's digest.
    pub fn skip(&mut self, position: &Position) -> io::Result<bool> {
        let Position::Lines { count, .. } = position else {
            return Ok(false);
        };
        let mut line = Vec::new();
        while self.number < *count {
            match self.raw_line(&mut line)? {
                RawLine::Whole if matches!(self.form, Form::Export) => self.has_entries = true,
                // A later line with the same key must not replace this one.
                RawLine::Whole => drop(self.parse(&line)),
                RawLine::TooLong | RawLine::End => return Ok(false),
            }
        }
        Ok(self.position() == *position)
    }

    pub fn read(mut self, to: &mut ReadingSender) -> Result<(), Ended> {
        let stop = loop {
            let (whole, problem) = match self.next_line() {
                Line::Entry(entry) => (self.join(entry), None),
                Line::Bad(cause) if self.has_entries || !cause.is_of_the_whole_file() => {
                    (self.take_pending(), Some(self.failed(cause)))
                }
                Line::Bad(cause) => break Some(self.stopped(cause)),
                Line::Unreadable(cause) => break Some(self.stopped(cause)),
                Line::End => break None,
            };
            for reading in whole.into_iter().chain(problem) {
                to.send(reading)?;
            }
        };
        for reading in self.take_pending().into_iter().chain(stop) {
            to.send(reading)?;
        }
        Ok(())
    }

    /// Adds the entry to its key's item. Returns the previous item if it is complete.
    fn join(&mut self, entry: Entry) -> Option<Reading> {
        let key: Bytes = [self.prefix.as_bytes(), &entry.key].concat().into();
        let position = self.position();
        if let Some((item, last)) = &mut self.pending
            && item.key == key
            && matches!(self.form, Form::Export)
        {
            item.values.push(entry.value);
            *last = position;
            return None;
        }
        let name = output::readable(&entry.key);
        let values = vec![entry.value];
        let before = self.take_pending();
        self.pending = Some((Item { name, key, values }, position));
        before
    }

    fn take_pending(&mut self) -> Option<Reading> {
        let (item, position) = self.pending.take()?;
        Some(Reading { item: Ok(item), position: Some(position) })
    }

    fn failed(&self, cause: impl ToString) -> Reading {
        Reading {
            item: Err(Outcome::Failed(Named::new(format!("{} {}", self.unit, self.number), cause))),
            position: None,
        }
    }

    fn stopped(&self, cause: impl std::fmt::Display) -> Reading {
        self.failed(format!("{cause}; the import has read no further"))
    }

    fn position(&self) -> Position {
        Position::Lines { count: self.number, digest: self.digest.digest128() }
    }

    fn next_line(&mut self) -> Line {
        let mut line = Vec::with_capacity(USUAL_LINE_LEN);
        loop {
            match self.raw_line(&mut line) {
                Err(cause) => return Line::Unreadable(cause),
                Ok(RawLine::End) => return Line::End,
                Ok(RawLine::TooLong) => return Line::Bad(BadLine::TooLong),
                Ok(RawLine::Whole) if line.trim_ascii().is_empty() => {}
                Ok(RawLine::Whole) => match self.parse(&line) {
                    Line::Bad(BadLine::Missing { field: "value" }) if self.beside_tree => {}
                    parsed => return parsed,
                },
            }
        }
    }

    fn parse(&mut self, line: &[u8]) -> Line {
        let (entry, repeated) = match self.form.entry_of(line) {
            Ok(parsed) => parsed,
            Err(_) if str::from_utf8(line).is_err() => return Line::Bad(BadLine::NotText),
            Err(cause) => return Line::Bad(cause),
        };
        self.has_entries = true;
        if repeated == RepeatedKey::Allowed || self.keys.insert(xxh3_64(&entry.key)) {
            Line::Entry(entry)
        } else {
            Line::Bad(BadLine::Duplicate)
        }
    }

    fn raw_line(&mut self, line: &mut Vec<u8>) -> io::Result<RawLine> {
        line.clear();
        self.number += 1;
        let limit = LINE_LEN_MAX as u64 + 1;
        match self.from.by_ref().take(limit).read_until(b'\n', line)? {
            0 => Ok(RawLine::End),
            len if len > LINE_LEN_MAX => {
                // Skip the rest of an overlong line without buffering it, since the line may have any length.
                if !line.ends_with(b"\n") {
                    self.from.skip_until(b'\n')?;
                }
                Ok(RawLine::TooLong)
            }
            _ => {
                let text = line.strip_suffix(b"\n").unwrap_or(line);
                self.digest.update(text);
                self.digest.update(b"\n");
                Ok(RawLine::Whole)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import_export::readings::{Delivery, readings};

    fn lines(text: &str) -> Lines<&[u8]> {
        Lines::new(text.as_bytes(), "p/".to_owned())
    }

    fn all(lines: Lines<impl BufRead>) -> Vec<Reading> {
        let (mut sender, receiver) = readings(Delivery::InBatches);
        assert!(lines.read(&mut sender).is_ok() && sender.flush().is_ok());
        drop(sender);
        receiver.all()
    }

    fn read(text: &str) -> Vec<Reading> {
        all(lines(text))
    }

    fn names(items: &[Reading]) -> Vec<String> {
        let name = |reading: &Reading| match &reading.item {
            Ok(item) => format!("{} x{}", item.name, item.values.len()),
            Err(Outcome::Failed(named)) => format!("{} failed", named.name),
            Err(other) => format!("{other:?}"),
        };
        items.iter().map(name).collect()
    }

    const FOUR_LINES: &str = "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n\n{\"key\":\"b\",\"value\":\"3\"}\n{\"key\":\"c\",\"value\":\"4\"}";

    #[test]
    fn lines_of_one_key_are_one_item_with_siblings() {
        let items = read(FOUR_LINES);
        assert_eq!(names(&items), ["a x1", "b x2", "c x1"]);
        assert_eq!(items[0].item.as_ref().unwrap().key, "p/a");
    }

    #[test]
    fn a_plain_object_never_replaces_an_earlier_one_even_after_a_resumption() {
        let keyed = || {
            let mut lines = lines("{\"id\":1}\n{\"id\":2}\n{\"id\":2,\"a\":0}\n{\"id\":\"1\"}\n");
            lines.form = Form::Keyed("{id}".parse().unwrap());
            lines
        };
        let items = all(keyed());
        assert_eq!(names(&items), ["1 x1", "2 x1", "line 3 failed", "line 4 failed"]);
        let mut rest = keyed();
        assert!(rest.skip(items[0].position.as_ref().unwrap()).unwrap());
        assert_eq!(names(&all(rest)), names(&items[1..]));
    }

    #[test]
    fn a_line_with_malformed_text_fails_alone_and_names_the_encoding() {
        let bytes = [b"{\"key\":\"\xe9\",\"value\":\"0\"}\n", FOUR_LINES.as_bytes()].concat();
        let items = all(Lines::new(crate::files::decoded(&bytes[..]), String::new()));
        assert_eq!(names(&items), ["line 1 failed", "a x1", "b x2", "c x1"]);
        assert!(matches!(&items[0].item, Err(Outcome::Failed(named)) if named.reason.contains("not UTF-8")));
    }

    #[test]
    fn plain_objects_without_a_template_get_one_message() {
        assert_eq!(names(&read(&"{\"id\":1}\n".repeat(3))), ["line 1 failed"]);
    }

    #[test]
    fn next_to_a_tree_lines_without_a_value_are_attributes_of_files() {
        let note = "{\"key\":\"file\",\"content_type\":\"text/x\"}\n";
        let text = format!("{note}{FOUR_LINES}\nnonsense");
        let attributes = lines(&text).attributes().unwrap();
        assert_eq!(attributes.len(), 1);
        assert_eq!(attributes[&b"file"[..]].attributes.content_type, "text/x");
        let items = all(lines(&text).beside_tree());
        assert_eq!(names(&items), ["a x1", "b x2", "c x1", "line 7 failed"]);
        assert_eq!(names(&read(note)), ["line 1 failed"]);
    }

    #[test]
    fn reading_resumes_after_the_last_line_of_an_item() {
        let items = read(FOUR_LINES);
        let position = items[1].position.as_ref().unwrap();
        std::assert_matches!(position, Position::Lines { count: 4, .. });
        let mut rest = lines(FOUR_LINES);
        assert!(rest.skip(position).unwrap());
        let rest = all(rest);
        assert_eq!(names(&rest), ["c x1"]);
        assert_eq!(rest[0].position, items[2].position);
    }

    #[test]
    fn reading_resumes_at_lines_appended_to_the_file() {
        let items = read(FOUR_LINES);
        let longer = format!("{FOUR_LINES}\n{{\"key\":\"d\",\"value\":\"5\"}}\n");
        let mut longer = lines(&longer);
        assert!(longer.skip(items[2].position.as_ref().unwrap()).unwrap());
        assert!(matches!(longer.next_line(), Line::Entry(entry) if entry.key == b"d"));
    }

    #[test]
    fn a_position_does_not_match_changed_or_missing_lines() {
        let items = read(FOUR_LINES);
        let position = items[1].position.as_ref().unwrap();
        for other in [&FOUR_LINES.replace('3', "7"), "", "{}\n{}\n"] {
            assert!(!lines(other).skip(position).unwrap(), "{other}");
        }
        let path = Position::Path("a".into());
        assert!(!lines(FOUR_LINES).skip(&path).unwrap());
    }

    #[test]
    fn a_bad_line_is_named_by_its_number_and_the_others_are_read() {
        let items = read("{\"key\":\"a\",\"value\":\"1\"}\n\nnonsense\n{\"key\":\"b\",\"value\":\"2\"}\n");
        assert_eq!(names(&items), ["a x1", "line 3 failed", "b x1"]);
    }

    #[test]
    fn a_line_over_the_limit_is_not_kept_in_memory() {
        let long = "x".repeat(LINE_LEN_MAX + 10);
        let items = read(&format!("{long}\n{{\"key\":\"a\",\"value\":\"1\"}}\n"));
        assert_eq!(names(&items), ["line 1 failed", "a x1"]);
    }
}
