//! Output of exported JSON lines: a new file, or standard output.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Stdout, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::STANDARD_STREAM;
use super::new_file::{NewFile, NoPlace};

/// Output of JSON lines. An output file gets its final name only when the export is finished.
pub enum LineFile {
    Stream(BufWriter<Stdout>),
    File(PathBuf, BufWriter<NewFile>),
    /// A file whose name ends with `.gz`.
    Gzip(PathBuf, Box<GzEncoder<BufWriter<NewFile>>>),
    /// A file that is not created until the first line is written.
    Later(PathBuf),
    /// Failed output, which may end with a partial line.
    Broken,
}

impl LineFile {
    /// Opens standard output or a new file.
    pub fn open(path: &Path) -> io::Result<Self> {
        if path.as_os_str() == STANDARD_STREAM {
            Ok(Self::Stream(BufWriter::new(io::stdout())))
        } else {
            Self::create(path)
        }
    }

    fn create(path: &Path) -> io::Result<Self> {
        match fs::symlink_metadata(path) {
            Ok(found) if found.is_dir() => return Err(io::Error::other(NoPlace::Directory)),
            Ok(_) => return Err(io::Error::other(NoPlace::Exists)),
            Err(_) => {}
        }
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(".unfinished");
        let unfinished = PathBuf::from(unfinished);
        let file = NewFile::create(unfinished.clone()).map_err(|cause| match cause.kind() {
            ErrorKind::AlreadyExists => io::Error::other(NoPlace::Unfinished { unfinished }),
            ErrorKind::NotFound => io::Error::other(NoPlace::NoFolder { folder: folder_of(path).to_owned() }),
            _ => cause,
        })?;
        let file = BufWriter::new(file);
        if super::is_gzip(path) {
            return Ok(Self::Gzip(path.to_owned(), Box::new(GzEncoder::new(file, Compression::default()))));
        }
        Ok(Self::File(path.to_owned(), file))
    }

    /// Writes complete lines. After an error nothing more is written, and the file is removed.
    pub fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        if let Self::Later(path) = self {
            *self = Self::create(path)?;
        }
        let written = match self {
            Self::Stream(out) => out.write_all(lines),
            Self::File(_, file) => file.write_all(lines),
            Self::Gzip(_, file) => file.write_all(lines),
            Self::Later(_) | Self::Broken => Ok(()),
        };
        if written.is_err() {
            *self = Self::Broken;
        }
        written
    }

    /// Syncs the output, and renames an output file to its final name.
    pub fn finish(self) -> io::Result<()> {
        match self {
            Self::Stream(mut out) => out.flush(),
            Self::Later(_) | Self::Broken => Ok(()),
            Self::Gzip(path, file) => Self::File(path, file.finish()?).finish(),
            Self::File(path, file) => {
                let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
                file.sync()?;
                file.give_name(&path)?;
                File::open(folder_of(&path))?.sync_all()
            }
        }
    }
}

fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(folder) if folder != Path::new("") => folder,
        _ => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_lines_gets_its_name_when_finished() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("lines");
        let left = || fs::read_dir(place.path()).unwrap().count();
        let mut lines = LineFile::open(&path).unwrap();
        lines.write(b"one\n").unwrap();
        assert!(!path.exists());
        let refusal = LineFile::open(&path).err().unwrap().to_string();
        assert!(refusal.contains("lines.unfinished exists"), "{refusal}");
        drop(lines);
        assert_eq!(left(), 0);
        LineFile::Later(path.clone()).finish().unwrap();
        assert_eq!(left(), 0);
        let mut lines = LineFile::Later(path.clone());
        lines.write(b"two\n").unwrap();
        lines.finish().unwrap();
        assert_eq!((fs::read(&path).unwrap(), left()), (b"two\n".to_vec(), 1));
    }
}
