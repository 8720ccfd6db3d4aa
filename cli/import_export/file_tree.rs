//! Export as a directory tree: a value is a file, written atomically.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use walkdir::WalkDir;

use super::new_file::{NewFile, NoPlace};
use super::tree::{UNFINISHED, path_of};

/// The directory tree that an export is writing. Many threads may write files at once, since they mostly wait for the
/// disk, and the disk handles concurrent writes well.
pub struct FileTree {
    root: PathBuf,
    is_new: bool,
    is_kept: AtomicBool,
    /// Number of files started, for unique temporary names.
    begun: AtomicU64,
    /// Held while a file is renamed to its final name: the file system may treat two keys as the same name.
    naming: Mutex<()>,
}

impl FileTree {
    /// Opens a new or empty directory.
    pub fn open(root: &Path) -> io::Result<Self> {
        if root.is_file() {
            return Err(io::Error::other(NoPlace::File));
        }
        let is_new = !root.exists();
        fs::create_dir_all(root)?;
        if fs::read_dir(root)?.next().is_some() {
            return Err(io::Error::other(NoPlace::NotEmpty));
        }
        fs::create_dir(root.join(UNFINISHED))?;
        Ok(Self {
            root: root.to_owned(),
            is_new,
            is_kept: AtomicBool::new(false),
            begun: AtomicU64::new(0),
            naming: Mutex::new(()),
        })
    }

    /// Writes the file of a key. Returns false if the key can't be used as a file path.
    pub fn write(&self, key: &[u8], value: &[u8]) -> io::Result<bool> {
        let Some(path) = path_of(&self.root, key) else {
            return Ok(false);
        };
        let number = self.begun.fetch_add(1, Ordering::Relaxed);
        let unfinished = self.root.join(UNFINISHED).join(number.to_string());
        let mut file = NewFile::create(unfinished)?;
        file.write_all(value)?;
        file.sync()?;
        match self.give_name(file, &path) {
            Err(cause) if is_no_name(&cause) => Ok(false),
            given => given.map(|()| true),
        }
    }

    fn give_name(&self, file: NewFile, path: &Path) -> io::Result<()> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        // A poisoned lock is fine: it guards no data.
        let _naming = self.naming.lock().unwrap_or_else(PoisonError::into_inner);
        file.give_name(path)
    }

    /// Marks the export as finished, so that the directory is kept even if it is empty.
    pub fn finish(&self) -> io::Result<()> {
        self.is_kept.store(true, Ordering::Relaxed);
        File::open(&self.root)?.sync_all()
    }
}

/// Whether the file system rejects the name or already uses it, as with `a` and `a/b`.
fn is_no_name(cause: &io::Error) -> bool {
    matches!(
        cause.kind(),
        ErrorKind::AlreadyExists
            | ErrorKind::InvalidFilename
            | ErrorKind::InvalidInput
            | ErrorKind::IsADirectory
            | ErrorKind::NotADirectory
    )
}

impl Drop for FileTree {
    fn drop(&mut self) {
        // A failed removal is harmless: an import skips the directory of unfinished files.
        let _ = fs::remove_dir_all(self.root.join(UNFINISHED));
        if self.is_new && !self.is_kept.load(Ordering::Relaxed) {
            remove_empty_folders(&self.root);
        }
    }
}

/// Removes empty directories, the deepest first, so that their parents become empty too.
fn remove_empty_folders(root: &Path) {
    for entry in WalkDir::new(root).contents_first(true).into_iter().flatten() {
        let _ = fs::remove_dir(entry.path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(root: &Path) -> Vec<(PathBuf, String)> {
        let entries = WalkDir::new(root).sort_by_file_name().into_iter();
        let files = entries.flatten().filter(|entry| entry.file_type().is_file());
        let file = |entry: walkdir::DirEntry| {
            let path = entry.path().strip_prefix(root).unwrap();
            (path.to_owned(), fs::read_to_string(entry.path()).unwrap())
        };
        files.map(file).collect()
    }

    #[test]
    fn a_key_has_a_file_unless_the_file_system_refuses_its_name() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().join("new");
        let tree = FileTree::open(&root).unwrap();
        let long = "k".repeat(1024);
        for (key, is_file) in
            [("a/b", true), ("c", true), ("../out", false), ("c", false), ("c/d", false), ("a", false), (&long, false)]
        {
            assert_eq!(tree.write(key.as_bytes(), b"text").unwrap(), is_file, "{key}");
        }
        drop(tree);
        let text = || "text".to_owned();
        assert_eq!(files(&root), [("a/b".into(), text()), ("c".into(), text())]);
        assert_eq!(files(place.path()).len(), 2);
        assert!(!root.join(UNFINISHED).exists());
    }

    #[test]
    fn a_new_directory_is_removed_unless_the_export_is_finished() {
        let place = tempfile::tempdir().unwrap();
        let (new, old) = (place.path().join("new/inner"), place.path().join("old"));
        drop(FileTree::open(&new).unwrap());
        assert!(!new.exists());
        fs::create_dir(&old).unwrap();
        drop(FileTree::open(&old).unwrap());
        assert!(old.exists());
        FileTree::open(&new).unwrap().finish().unwrap();
        assert!(new.exists());
    }
}
