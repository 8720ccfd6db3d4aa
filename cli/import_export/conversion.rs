//! The conversion of a file to JSON lines while it is read, so that all formats share limits, positions and resumption.

use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::rc::Rc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

/// Lines are handed over at these bytes, since a wake-up costs more than a line.
const CHUNK_LEN: usize = 64 * 1024;
const CHUNKS_AHEAD: usize = 4;

/// Runs `convert` on a thread of its own, since a JSON parser can't pause. Its error ends the lines.
pub fn converted<R: Read + Send + 'static>(
    text: R,
    record_len_max: usize,
    convert: impl FnOnce(Bounded<R>, &mut Output) -> io::Result<()> + Send + 'static,
) -> io::Result<impl BufRead + Send> {
    let (sender, lines) = sync_channel(CHUNKS_AHEAD);
    thread::Builder::new().name("converter".to_owned()).spawn(move || {
        let pending = Rc::new(RefCell::new(Pending { sender, lines: Vec::new(), read: 0 }));
        let text = Bounded { text, pending: Rc::clone(&pending), record_len_max };
        let ended = convert(text, &mut Output(Rc::clone(&pending)));
        let mut pending = pending.borrow_mut();
        let _ = pending.flush();
        let _ = pending.sender.send(ended.map(|()| Vec::new()));
    })?;
    Ok(BufReader::new(Converted { lines: Some(lines), current: Cursor::default() }))
}

/// The lines that are not handed over yet.
struct Pending {
    sender: SyncSender<io::Result<Vec<u8>>>,
    lines: Vec<u8>,
    /// The bytes of the text since the last line.
    read: usize,
}

impl Pending {
    fn flush(&mut self) -> io::Result<()> {
        if self.lines.is_empty() {
            return Ok(());
        }
        self.sender.send(Ok(std::mem::take(&mut self.lines))).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

/// Text that fails once a single record is too long.
pub struct Bounded<R> {
    text: R,
    pending: Rc<RefCell<Pending>>,
    record_len_max: usize,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (mut pending, len_max) = (self.pending.borrow_mut(), self.record_len_max);
        if pending.read > len_max {
            return Err(io::Error::other(format!("it is longer than {len_max} bytes: is a quote not closed?")));
        }
        // A pipe may block for long.
        pending.flush()?;
        let len = self.text.read(buffer)?;
        pending.read += len;
        Ok(len)
    }
}

pub struct Output(Rc<RefCell<Pending>>);

impl Output {
    /// Adds a line. Fails once the import has ended.
    pub fn line(&mut self, line: Vec<u8>) -> io::Result<()> {
        let mut pending = self.0.borrow_mut();
        pending.read = 0;
        pending.lines.extend(line);
        pending.lines.push(b'\n');
        if pending.lines.len() < CHUNK_LEN { Ok(()) } else { pending.flush() }
    }
}

struct Converted {
    /// An empty message is the end; `None` after it.
    lines: Option<Receiver<io::Result<Vec<u8>>>>,
    current: Cursor<Vec<u8>>,
}

impl Read for Converted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.fill_buf()?.is_empty()
            && let Some(lines) = &self.lines
        {
            // A converter that has panicked must not look like the end of the file.
            let line = lines.recv().map_err(io::Error::other)??;
            if line.is_empty() {
                self.lines = None;
            }
            self.current = Cursor::new(line);
        }
        self.current.read(buffer)
    }
}
