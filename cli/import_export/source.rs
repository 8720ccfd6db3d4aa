//! Source of an import: a directory tree or a file, read on a separate thread, so that a slow disk
//! or pipe does not delay the connections.

use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::thread;

use super::lines::Lines;
use super::readings::{Delivery, Ended, Reading, ReadingSender, Readings, readings};
use super::source_file::{SourceFile, Syntax};
use super::tree::{self, FoundFile, NotAFile};
use super::{Form, Item, ItemValue, Named, Outcome, Position, STANDARD_STREAM, Shape, table_files};
use crate::output;

#[derive(Debug)]
pub enum StartError {
    Io(io::Error),
    /// The lines before the resume position have changed since the journal was written.
    OtherLines {
        lines: u64,
    },
}

/// Attributes by the key of the file, without the prefix.
type FileAttributes = BTreeMap<Vec<u8>, ItemValue>;

type FileLines = Lines<Box<dyn BufRead + Send>>;

#[derive(Clone)]
pub struct Source {
    pub path: PathBuf,
    pub shape: Shape,
    /// The syntax of a file, if the user has named it.
    pub syntax: Option<Syntax>,
    pub form: Form,
    /// Prefix added to every key.
    pub prefix: String,
    /// The maximum value length; longer values are skipped without being read.
    pub value_len_max: u64,
    /// Position to resume after.
    pub after: Option<Position>,
    pub journal: Option<PathBuf>,
}

impl Source {
    /// The number of items, if it can be counted in advance.
    pub fn count(&self) -> Option<u64> {
        let countable = self.shape == Shape::Tree;
        countable.then(|| self.walk().count() as u64)
    }

    /// Starts the reader thread. Seeking to the resume position may take a while.
    pub fn start(self) -> Result<Readings, StartError> {
        let is_stored = self.path.as_os_str() != STANDARD_STREAM && (self.path.is_file() || self.path.is_dir());
        let (mut sender, receiver) = readings(if is_stored { Delivery::InBatches } else { Delivery::AtOnce });
        let (attributes, lines) = match self.shape {
            Shape::Tree => self.beside_tree()?,
            Shape::Jsonl => (FileAttributes::new(), Some(self.lines(&self.path)?)),
        };
        let reader = thread::Builder::new().name("reader".to_owned());
        reader.spawn(move || {
            if self.shape == Shape::Tree {
                self.read_tree(&attributes, &mut sender)?;
            }
            if let Some(lines) = lines {
                lines.read(&mut sender)?;
            }
            sender.flush()
        })?;
        Ok(receiver)
    }

    /// Reads the `DIR.rest.jsonl` file that an export has written next to the tree. That file holds file attributes,
    /// and JSON lines to import after the tree's files.
    fn beside_tree(&self) -> Result<(FileAttributes, Option<FileLines>), StartError> {
        check_tree(&self.path)?;
        if self.path.join(tree::UNFINISHED).exists() {
            let path = self.path.display();
            output::note(&format!("{path}: an export into it was killed; keys may be missing"));
        }
        let rest = tree::rest_of(&self.path)?.filter(|rest| rest.is_file());
        let rest = match (rest, &self.after) {
            (Some(rest), _) => rest,
            (None, Some(Position::Lines { count, .. })) => {
                return Err(StartError::OtherLines { lines: *count });
            }
            (None, _) => return Ok((FileAttributes::new(), None)),
        };
        let attributes = Lines::new(SourceFile::open(&rest, None, &Form::Export)?.lines, String::new()).attributes()?;
        Ok((attributes, Some(self.lines(&rest)?.beside_tree())))
    }

    fn lines(&self, path: &Path) -> Result<FileLines, StartError> {
        let SourceFile { lines, unit } = match self.form {
            Form::Table(_) if path.is_dir() => {
                table_files::open(path, self.journal.as_deref(), self.syntax, &self.form)?
            }
            _ => SourceFile::open(path, self.syntax, &self.form)?,
        };
        let mut lines = Lines::new(lines, self.prefix.clone());
        (lines.form, lines.unit) = (self.form.clone(), unit);
        match &self.after {
            Some(after @ Position::Lines { count, .. }) if !lines.skip(after)? => {
                Err(StartError::OtherLines { lines: *count })
            }
            _ => Ok(lines),
        }
    }

    /// Lists the files after the resume position, in path order.
    fn walk(&self) -> impl Iterator<Item = Result<FoundFile, NotAFile>> + use<> {
        let (root, after) = (self.path.clone(), self.after.clone());
        let is_done = move |path: &Path| match &after {
            Some(Position::Path(after)) => path.strip_prefix(&root).is_ok_and(|path| path <= after),
            // The JSON lines are imported after all files, so a position in the lines means that all files are done.
            Some(Position::Lines { .. }) => true,
            None => false,
        };
        tree::walk(&self.path).filter(move |found| match found {
            Ok(FoundFile { path, .. }) | Err(NotAFile::Special { path, .. }) => !is_done(path),
            Err(NotAFile::Unreadable { .. }) => true,
        })
    }

    fn read_tree(&self, attributes: &FileAttributes, to: &mut ReadingSender) -> Result<(), Ended> {
        for found in self.walk() {
            let path = found.as_ref().ok().map(|file| file.path.as_path());
            let path = path.and_then(|path| path.strip_prefix(&self.path).ok());
            let position = path.map(|path| Position::Path(path.to_owned()));
            let item = self.read_file(found, attributes);
            to.send(Reading { item, position })?;
        }
        Ok(())
    }

    fn read_file(&self, found: Result<FoundFile, NotAFile>, attributes: &FileAttributes) -> Result<Item, Outcome> {
        let file = found.map_err(|problem| match problem {
            NotAFile::Special { path, what } => {
                let path = path.strip_prefix(&self.path).unwrap_or(&path);
                let name = output::readable(path.as_os_str().as_bytes());
                Outcome::Skipped(Named::new(name, what))
            }
            NotAFile::Unreadable { cause } => Outcome::Failed(Named::new("tree", cause)),
        })?;
        let name = output::readable(&file.key);
        if file.len > self.value_len_max {
            return Err(too_large(name, file.len, self.value_len_max));
        }
        match std::fs::read(&file.path) {
            Ok(bytes) => Ok(Item {
                key: [self.prefix.as_bytes(), &file.key].concat().into(),
                values: vec![ItemValue {
                    bytes: bytes.into(),
                    ..attributes.get(&file.key).cloned().unwrap_or_default()
                }],
                name,
            }),
            Err(cause) => Err(Outcome::Failed(Named::new(name, cause))),
        }
    }
}

impl From<io::Error> for StartError {
    fn from(cause: io::Error) -> Self {
        Self::Io(cause)
    }
}

/// The outcome of a value over the bucket's limit.
pub fn too_large(name: String, len: u64, limit: u64) -> Outcome {
    let reason = format!("{len} bytes are over the bucket's limit of {limit}");
    Outcome::Skipped(Named { name, reason })
}

fn check_tree(path: &Path) -> io::Result<()> {
    if std::fs::metadata(path)?.is_dir() {
        return Ok(());
    }
    Err(io::Error::other("it is a file, not a directory tree: --format jsonl imports a file of JSON lines"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_over_the_limit_is_skipped_with_its_numbers() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("big"), "123456").unwrap();
        std::fs::write(root.path().join("small"), "12345").unwrap();
        let source = Source {
            path: root.path().to_owned(),
            shape: Shape::Tree,
            prefix: "p/".to_owned(),
            value_len_max: 5,
            after: None,
            journal: None,
            syntax: None,
            form: Form::Export,
        };
        let mut items = source.start().unwrap().all().into_iter();
        let big = items.next().unwrap();
        let Err(Outcome::Skipped(big)) = big.item else {
            panic!("not skipped");
        };
        assert_eq!(big.reason, "6 bytes are over the bucket's limit of 5");
        let small = items.next().unwrap().item.unwrap();
        assert_eq!((&small.key[..], small.len()), (&b"p/small"[..], 5));
        assert!(items.next().is_none());
    }
    #[test]
    fn a_tree_can_be_resumed_after_any_of_its_files() {
        let root = tempfile::tempdir().unwrap();
        // By their bytes `a.txt` comes before `a/b`; in a walk, after it.
        for file in ["a/b", "a/c", "a.txt", "a-b", "b"] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, file).unwrap();
        }
        let source = |after| Source {
            path: root.path().to_owned(),
            shape: Shape::Tree,
            prefix: String::new(),
            value_len_max: 5,
            after,
            journal: None,
            syntax: None,
            form: Form::Export,
        };
        let read = |after| -> Vec<Reading> { source(after).start().unwrap().all() };
        let all = read(None);
        assert_eq!(all.len(), 5);
        for (index, reading) in all.iter().enumerate() {
            let rest = read(reading.position.clone());
            let expected = all.iter().skip(index + 1).map(|reading| &reading.position);
            assert!(rest.iter().map(|reading| &reading.position).eq(expected));
            let count = source(reading.position.clone()).count();
            assert_eq!(count, Some(rest.len() as u64));
        }
    }
}
