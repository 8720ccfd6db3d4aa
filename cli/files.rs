//! Text files as editors save them, and the atomic replacement of files that only their owner may read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Cursor, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, UTF_8};

/// Only the file's owner has access, because the files hold the cluster's secret.
const OWNER_ONLY: u32 = 0o600;

pub const NOT_TEXT: &str = "the text is not UTF-8, nor intact UTF-16: save the file as UTF-8 (\"CSV UTF-8\"), or get it again if it is damaged";

/// No UTF-8 has this byte.
const INVALID: u8 = 0xff;

/// The most bytes that are decoded at a time.
const DECODED_LEN: usize = 16 * 1024;

/// The text of a file or a stream in UTF-8, without its byte order mark. A malformed character becomes invalid UTF-8, to
/// be refused with its line.
pub fn decoded(source: impl Read) -> impl BufRead {
    Decoded { source: BufReader::new(source), decoder: Some(UTF_8.new_decoder()), text: Cursor::default() }
}

/// The reader of `encoding_rs_io` replaces malformed UTF-16, and that of `encoding_rs_rw` waits after a short line.
struct Decoded<R> {
    source: R,
    /// `None` after the end.
    decoder: Option<Decoder>,
    text: Cursor<Vec<u8>>,
}

impl<R: BufRead> BufRead for Decoded<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.text.fill_buf()?.is_empty()
            && let Some(decoder) = &mut self.decoder
        {
            let bytes = self.source.fill_buf()?;
            let (is_end, mut text) = (bytes.is_empty(), vec![0; DECODED_LEN]);
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_end);
            self.source.consume(read);
            text.truncate(written);
            if let DecoderResult::Malformed(..) = result {
                text.push(INVALID);
            } else if is_end {
                self.decoder = None;
            }
            self.text = Cursor::new(text);
        }
        self.text.fill_buf()
    }

    fn consume(&mut self, len: usize) {
        self.text.consume(len);
    }
}

impl<R: BufRead> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.text.read(buffer)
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn bytes_in_any_two_pieces_give_their_text_or_an_error(
            mark in prop::sample::select(vec![&b""[..], b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"]),
            rest in prop::collection::vec(prop::sample::select(b"a\0\xc3\xa9\xd8\xdc".to_vec()), 0..7),
            cut: prop::sample::Index,
        ) {
            let bytes = [mark, &rest].concat();
            let (first, second) = bytes.split_at(cut.index(bytes.len() + 1));
            let (text, _, is_malformed) = UTF_8.decode(&bytes);
            let read = io::read_to_string(decoded(first.chain(second)));
            prop_assert_eq!(read.ok(), (!is_malformed).then(|| text.into_owned()));
        }
    }

    #[test]
    fn a_long_text_can_be_read_byte_by_byte() {
        let text = "€é".repeat(DECODED_LEN);
        assert_eq!(decoded(text.as_bytes()).bytes().collect::<io::Result<Vec<u8>>>().unwrap(), text.as_bytes());
    }

    #[test]
    fn a_short_line_is_read_without_waiting_for_more() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(b"a\n").unwrap();
        assert_eq!(decoded(reader).lines().next().unwrap().unwrap(), "a");
    }
}
