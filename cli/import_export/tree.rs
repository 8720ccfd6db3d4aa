//! Directory tree of keys: the key of a file is its path below the root, with slashes.
//!
//! ```text
//!   out/a/b.png            the value of a/b.png
//!   out/.cartwheel-export/ unfinished files of an export, not imported
//!   out.rest.jsonl         data that files can't hold: content types, metadata, siblings, other keys
//! ```

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use walkdir::WalkDir;

use crate::walk_error;

/// The subdirectory in which an export keeps each file until the file is complete.
pub const UNFINISHED: &str = ".cartwheel-export";

#[derive(Debug, PartialEq, Eq)]
pub struct FoundFile {
    pub path: PathBuf,
    pub key: Vec<u8>,
    pub len: u64,
}

/// An entry of the tree that can't be read as a file.
#[derive(Debug, thiserror::Error)]
pub enum NotAFile {
    /// A link, socket or device, whose content is not in the tree.
    #[error("{}: {what}", .path.display())]
    Special { path: PathBuf, what: Special },
    /// An entry that can't be read.
    #[error("{cause}")]
    Unreadable { cause: io::Error },
}

/// Kind of an entry that is neither a file nor a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Special {
    #[error("a symbolic link: not followed")]
    Link,
    #[error("neither a file nor a directory")]
    Other,
}

/// Lists all files below a directory in the order of their names. Links are not followed.
pub fn walk(root: &Path) -> impl Iterator<Item = Result<FoundFile, NotAFile>> + use<> {
    let root = root.to_owned();
    let entries = WalkDir::new(&root).follow_root_links(true).sort_by_file_name();
    let entries = entries.into_iter().filter_entry(|entry| !is_unfinished(entry));
    entries.filter_map(move |entry| match entry {
        Ok(entry) if entry.file_type().is_dir() => None,
        Ok(entry) => Some(found(&root, &entry)),
        Err(cause) => Some(Err(unreadable(cause))),
    })
}

fn is_unfinished(entry: &walkdir::DirEntry) -> bool {
    entry.depth() == 1 && entry.file_name() == UNFINISHED
}

fn found(root: &Path, entry: &walkdir::DirEntry) -> Result<FoundFile, NotAFile> {
    let path = entry.path().to_owned();
    if !entry.file_type().is_file() {
        let what = if entry.path_is_symlink() { Special::Link } else { Special::Other };
        return Err(NotAFile::Special { path, what });
    }
    let len = entry.metadata().map_err(unreadable)?.len();
    let key = key_of(path.strip_prefix(root).unwrap_or(&path));
    Ok(FoundFile { path, key, len })
}

fn unreadable(cause: walkdir::Error) -> NotAFile {
    NotAFile::Unreadable { cause: walk_error::with_cause(cause) }
}

fn key_of(relative: &Path) -> Vec<u8> {
    let names: Vec<&[u8]> = relative.iter().map(OsStr::as_bytes).collect();
    names.join(&b'/')
}

/// The path of the `DIR.rest.jsonl` file for an existing directory DIR; `None` for the root directory `/`.
pub fn rest_of(root: &Path) -> io::Result<Option<PathBuf>> {
    let root = root.canonicalize()?;
    Ok(root.file_name().map(|name| {
        let mut name = name.to_owned();
        name.push(".rest.jsonl");
        root.with_file_name(name)
    }))
}

/// The file path for a key; `None` if the key is not a valid relative path inside `root`.
pub fn path_of(root: &Path, key: &[u8]) -> Option<PathBuf> {
    let relative = Path::new(OsStr::from_bytes(key));
    let plain = |component| matches!(component, Component::Normal(_));
    // Compare the path's components with the key itself, since `Path` ignores double and trailing slashes.
    let safe = !key.is_empty() && !key.contains(&0) && relative.components().all(plain);
    let safe = safe && !relative.starts_with(UNFINISHED);
    (safe && key_of(relative) == key).then(|| root.join(relative))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_file_of_a_tree_is_found_with_its_key() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("b/c")).unwrap();
        fs::write(root.path().join("b/c/deep"), "12345").unwrap();
        fs::write(root.path().join("a"), "").unwrap();
        fs::create_dir(root.path().join(UNFINISHED)).unwrap();
        fs::write(root.path().join(UNFINISHED).join("0"), "cut").unwrap();
        std::os::unix::fs::symlink("/etc", root.path().join("link")).unwrap();
        let mut special = Vec::new();
        let mut files = Vec::new();
        for entry in walk(root.path()) {
            match entry {
                Ok(file) => files.push((String::from_utf8(file.key).unwrap(), file.len)),
                Err(NotAFile::Special { what, .. }) => special.push(what),
                Err(other) => panic!("{other}"),
            }
        }
        assert_eq!(files, [("a".to_owned(), 0), ("b/c/deep".to_owned(), 5)]);
        assert_eq!(special, [Special::Link]);
    }

    #[test]
    fn the_rest_file_is_next_to_the_directory_for_every_spelling_of_its_path() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().canonicalize().unwrap();
        fs::create_dir_all(root.join("tree/inner")).unwrap();
        std::os::unix::fs::symlink(root.join("tree"), root.join("link")).unwrap();
        for path in ["tree", "tree/", "tree/inner/..", "link"] {
            let rest = rest_of(&root.join(path)).unwrap();
            assert_eq!(rest, Some(root.join("tree.rest.jsonl")), "{path}");
        }
        assert_eq!(rest_of(Path::new("/")).unwrap(), None);
    }

    #[test]
    fn a_missing_root_is_one_error_with_its_path_and_cause() {
        let errors: Vec<_> = walk(Path::new("/no/such/root")).collect();
        let [Err(error @ NotAFile::Unreadable { .. })] = &errors[..] else { panic!("{errors:?}") };
        assert_eq!(error.to_string(), "/no/such/root: No such file or directory (os error 2)");
    }

    #[test]
    fn a_key_has_the_path_of_its_file() {
        let root = Path::new("/data");
        assert_eq!(path_of(root, b"a/b.rs"), Some("/data/a/b.rs".into()));
        assert_eq!(path_of(root, "größe".as_bytes()), Some("/data/größe".into()));
        assert_eq!(path_of(root, b"a\xff"), Some(root.join(OsStr::from_bytes(b"a\xff"))));
    }

    #[test]
    fn a_key_never_leads_out_of_its_root() {
        for key in [
            "",
            "/etc/passwd",
            "..",
            "a/../../b",
            "./a",
            "a//b",
            "a/",
            "a\0b",
            "a/./b",
            ".cartwheel-export",
            ".cartwheel-export/1",
        ] {
            assert_eq!(path_of(Path::new("/data"), key.as_bytes()), None, "{key:?}");
        }
    }
}
