//! Destination of an export: an empty directory tree, or JSON lines.
//!
//! ```text
//!   item ─► Place, concurrently: its file, or its lines ─► Sink, one by one: the lines ─► summary
//! ```

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tokio::task::spawn_blocking;

use super::file_tree::FileTree;
use super::json_lines::{Entry, FileNote};
use super::line_file::LineFile;
use super::new_file::NoPlace;
use super::summary::Beside;
use super::{Item, ItemValue, Outcome, Shape, table_lines, tree};
use crate::error::failure::Failure;
use crate::output;

/// Destination of an export. If the export does not finish, its incomplete files are removed.
pub struct Sink {
    tree: Option<Arc<FileTree>>,
    /// The JSON lines: all items, or in a tree export only the data that files can't hold.
    lines: LineFile,
    /// The `DIR.rest.jsonl` file of a tree export, and the number of items in that file.
    beside: Option<Beside>,
}

/// Writer of item files, for concurrent use.
#[derive(Clone)]
pub struct Place(Option<Arc<FileTree>>);

/// An exported item whose file, if any, is written, but whose JSON lines are not written yet.
pub struct Placed {
    bytes: u64,
    /// Lines still to be written.
    lines: Vec<u8>,
}

impl Placed {
    pub fn of_table(item: &[u8]) -> Self {
        Self { bytes: item.len() as u64, lines: table_lines::line_of(item) }
    }

    pub fn of_line(line: Vec<u8>) -> Self {
        Self { bytes: line.len() as u64, lines: line }
    }
}

impl Sink {
    /// Opens the destination. Existing files are never replaced.
    pub fn open(path: &Path, shape: Shape) -> Result<Self, Failure> {
        let opened = match shape {
            Shape::Tree => Self::of_tree(path),
            Shape::Jsonl => LineFile::open(path).map(|lines| Self { tree: None, lines, beside: None }),
        };
        opened.map_err(|cause| Failure::File { action: "export to", path: path.to_owned(), cause })
    }

    fn of_tree(root: &Path) -> io::Result<Self> {
        let tree = Arc::new(FileTree::open(root)?);
        let rest = tree::rest_of(root)?.ok_or_else(|| io::Error::other(NoPlace::NotEmpty))?;
        if rest.exists() {
            return Err(io::Error::other(NoPlace::Rest { rest }));
        }
        Ok(Self {
            tree: Some(tree),
            lines: LineFile::Later(rest.clone()),
            beside: Some(Beside { path: output::readable(rest.as_os_str().as_bytes()), items: 0 }),
        })
    }

    pub fn place(&self) -> Place {
        Place(self.tree.clone())
    }

    /// Writes the remaining lines of an item. After an error nothing more can be written.
    pub fn write(&mut self, placed: Placed) -> io::Result<Outcome> {
        let Placed { bytes, lines } = placed;
        if !lines.is_empty() {
            self.lines.write(&lines)?;
            if let Some(beside) = &mut self.beside {
                beside.items += 1;
            }
        }
        Ok(Outcome::Transferred { bytes })
    }

    /// Syncs everything to disk, and returns the `DIR.rest.jsonl` file of a tree export, if there is one.
    pub fn finish(self) -> io::Result<Option<Beside>> {
        self.lines.finish()?;
        if let Some(tree) = self.tree {
            tree.finish()?;
        }
        Ok(self.beside.filter(|beside| beside.items > 0))
    }
}

impl Place {
    /// Writes the file of an item, and returns the item with the JSON lines that remain to be written.
    pub async fn put(&self, item: Item) -> io::Result<Placed> {
        let bytes = item.len();
        let lines = match self.0.clone() {
            Some(tree) => spawn_blocking(move || put_file(&tree, &item)).await??,
            None => lines_of(&item)?,
        };
        Ok(Placed { bytes, lines })
    }
}

/// Writes the value of an item into its file, and returns JSON lines for the data that the file can't hold.
fn put_file(tree: &FileTree, item: &Item) -> io::Result<Vec<u8>> {
    match &item.values[..] {
        [value] if tree.write(&item.key, &value.bytes)? => {
            let note = FileNote { key: item.key.to_vec(), value: ItemValue { bytes: Bytes::new(), ..value.clone() } };
            Ok(if note.value == ItemValue::default() { Vec::new() } else { note.to_line()? })
        }
        _ => lines_of(item),
    }
}

fn lines_of(item: &Item) -> io::Result<Vec<u8>> {
    let mut lines = Vec::new();
    for value in &item.values {
        let entry = Entry { key: item.key.to_vec(), value: value.clone() };
        lines.extend(entry.to_line()?);
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use cartwheel::version::Attributes;

    use super::super::ItemValue;
    use super::*;

    fn item(key: &'static str, values: &[(&'static str, &str)]) -> Item {
        let value = |(text, content_type): &(&'static str, &str)| ItemValue {
            bytes: text.as_bytes().into(),
            attributes: Attributes { content_type: (*content_type).to_owned(), metadata: Vec::new() },
            expires_ms: None,
        };
        Item { name: key.to_owned(), key: key.as_bytes().into(), values: values.iter().map(value).collect() }
    }

    #[tokio::test]
    async fn data_that_files_cannot_hold_is_written_next_to_the_tree() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().join("out");
        let mut sink = Sink::open(&root, Shape::Tree).unwrap();
        for item in [
            item("plain", &[("one", "")]),
            item("a/typed", &[("two", "text/x")]),
            item("pair", &[("three", ""), ("four", "text/y")]),
            item("/no/path", &[("five", "")]),
        ] {
            let placed = sink.place().put(item).await.unwrap();
            sink.write(placed).unwrap();
        }
        let beside = sink.finish().unwrap().unwrap();
        assert_eq!(beside.items, 3);
        let text = |name| fs::read_to_string(root.join(name)).unwrap();
        assert_eq!(["plain", "a/typed"].map(text), ["one", "two"]);
        assert_eq!(fs::read_dir(&root).unwrap().count(), 2);
        let lines = [
            r#"{"key":"a/typed","content_type":"text/x"}"#,
            r#"{"key":"pair","value":"three"}"#,
            r#"{"key":"pair","value":"four","content_type":"text/y"}"#,
            r#"{"key":"/no/path","value":"five"}"#,
        ];
        let rest = fs::read_to_string(place.path().join("out.rest.jsonl")).unwrap();
        assert_eq!(rest.lines().collect::<Vec<_>>(), lines);
    }

    #[test]
    fn an_export_refuses_a_destination_with_existing_files() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path();
        let (file, old) = (root.join("file.jsonl"), root.join("old"));
        fs::write(&file, "").unwrap();
        fs::write(root.join("old.rest.jsonl"), "").unwrap();
        for (path, shape, what) in [
            (root, Shape::Tree, "it is not empty"),
            (&file, Shape::Tree, "it is a file, and a tree needs"),
            (&old, Shape::Tree, "old.rest.jsonl exists, and an import"),
            (&file, Shape::Jsonl, "it already exists"),
            (root, Shape::Jsonl, "it is a directory, and JSON lines need"),
            (&root.join("no/file"), Shape::Jsonl, "does not exist"),
        ] {
            let Err(refusal) = Sink::open(path, shape) else {
                panic!("{what}");
            };
            let refusal = refusal.to_string();
            assert!(refusal.contains(what), "{refusal}");
            assert!(refusal.contains(path.to_str().unwrap()), "{refusal}");
        }
        assert!(!old.exists());
    }
}
