//! Text files as editors save them, and the atomic replacement of files that only their owner may read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Only the file's owner has access, because the files hold the cluster's secret.
const OWNER_ONLY: u32 = 0o600;

/// The text of a file or a stream in UTF-8, without its byte order mark. Invalid UTF-8 stays as it is, to be refused.
pub fn decoded(source: impl Read) -> impl BufRead {
    BufReader::new(encoding_rs_io::DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source))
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
