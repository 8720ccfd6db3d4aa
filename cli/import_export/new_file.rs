//! A new file that is renamed to its final name only when complete, so that the name never refers to a partial file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A file with a temporary name, which is removed on drop unless it was renamed to its final name.
pub struct NewFile {
    file: File,
    unfinished: Option<PathBuf>,
}

impl NewFile {
    pub fn create(unfinished: PathBuf) -> io::Result<Self> {
        Ok(Self { file: File::create_new(&unfinished)?, unfinished: Some(unfinished) })
    }

    /// Syncs the content, which must be on disk before the file is renamed.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    /// Renames the file to its final name, unless a file with that name exists.
    pub fn give_name(mut self, name: &Path) -> io::Result<()> {
        match fs::symlink_metadata(name) {
            Ok(_) => return Err(io::ErrorKind::AlreadyExists.into()),
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => return Err(cause),
            Err(_) => {}
        }
        if let Some(unfinished) = &self.unfinished {
            fs::rename(unfinished, name)?;
            self.unfinished = None;
        }
        Ok(())
    }
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if let Some(unfinished) = &self.unfinished {
            // Ignore an error here: the export has already failed with another error.
            let _ = fs::remove_file(unfinished);
        }
    }
}

/// A destination where an export would replace existing files or mix with them.
#[derive(Debug, thiserror::Error)]
pub enum NoPlace {
    #[error("it is not empty: export into a new directory")]
    NotEmpty,
    #[error(
        "it is a file, and a tree needs a new or empty directory; for JSON lines use a new *.jsonl, or --format jsonl"
    )]
    File,
    #[error("it already exists, and files are never replaced: export into a new file")]
    Exists,
    #[error("it is a directory, and JSON lines need a new file; for a directory use --format tree")]
    Directory,
    #[error("its directory {} does not exist", .folder.display())]
    NoFolder { folder: PathBuf },
    #[error(
        "{} exists: it belongs to a killed or running export; remove it, or export into \
         another file", .unfinished.display()
    )]
    Unfinished { unfinished: PathBuf },
    #[error(
        "{} exists, and an import would read it with this tree: remove it, or export into \
         another directory", .rest.display()
    )]
    Rest { rest: PathBuf },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_gets_its_name_when_complete_and_never_replaces_another() {
        let place = tempfile::tempdir().unwrap();
        let [part, name] = ["part", "name"].map(|name| place.path().join(name));
        let begin = || {
            let mut file = NewFile::create(part.clone()).unwrap();
            file.write_all(b"text").unwrap();
            file
        };
        drop(begin());
        assert!(!part.exists());
        let file = begin();
        assert!(!name.exists());
        file.give_name(&name).unwrap();
        assert_eq!(fs::read(&name).unwrap(), b"text");
        let refusal = begin().give_name(&name).unwrap_err();
        assert_eq!(refusal.kind(), io::ErrorKind::AlreadyExists);
        assert!(!part.exists());
    }
}
