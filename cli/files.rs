//! Text files as editors save them, and the atomic replacement of files that only their owner may read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use encoding_rs_rw::{DecodingReader, MalformedError};

/// Only the file's owner has access, because the files hold the cluster's secret.
const OWNER_ONLY: u32 = 0o600;

/// The text of a file or a stream in UTF-8, without its byte order mark. Reading fails at each malformed character.
pub fn decoded(source: impl Read) -> impl BufRead {
    BufReader::new(Decoded(DecodingReader::new(BufReader::new(source), encoding_rs::UTF_8.new_decoder())))
}

struct Decoded<R>(DecodingReader<R>);

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0
            .read(buffer)
            .map_err(|error| if MalformedError::wrapped_in(&error).is_some() { NotText.into() } else { error })
    }
}

/// A malformed character, after which reading may go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the text is not UTF-8, nor intact UTF-16: save it as UTF-8 (\"CSV UTF-8\"), or convert it with iconv")]
pub struct NotText;

impl NotText {
    pub fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Self>())
    }
}

impl From<NotText> for io::Error {
    fn from(cause: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, cause)
    }
}

pub fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    io::read_to_string(decoded(File::open(path)?))
}

/// Replaces a file atomically with this text.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".new");
    // Create the file exclusively, which follows no symbolic link. If this removal fails, so does the creation.
    let _ = fs::remove_file(&fresh);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(OWNER_ONLY).open(&fresh)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    File::open(path.with_file_name("."))?.sync_all()
}

/// Opens or creates a file for appending, and refuses a symbolic link.
pub fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).custom_flags(nix::libc::O_NOFOLLOW).open(path)
}
