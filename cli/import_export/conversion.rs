//! The conversion of a file to JSON lines while it is read, so that all formats share limits, positions and resumption.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::rc::Rc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

const LINES_AHEAD: usize = 4;

/// Runs `convert` on a thread of its own, since a JSON parser can't pause. Its error ends the lines.
pub fn converted<R: Read + Send + 'static>(
    text: R,
    record_len_max: usize,
    convert: impl FnOnce(Bounded<R>, &mut Output) -> io::Result<()> + Send + 'static,
) -> io::Result<impl BufRead + Send> {
    let (sender, lines) = sync_channel(LINES_AHEAD);
    thread::Builder::new().name("converter".to_owned()).spawn(move || {
        let read = Rc::new(Cell::new(0));
        let mut output = Output { sender, read: Rc::clone(&read) };
        let ended = convert(Bounded { text, read, record_len_max }, &mut output);
        let _ = output.sender.send(ended.map(|()| Vec::new()));
    })?;
    Ok(BufReader::new(Converted { lines: Some(lines), current: Cursor::default() }))
}

/// Text that fails once a single record is too long.
pub struct Bounded<R> {
    text: R,
    /// The bytes since the last line of the output.
    read: Rc<Cell<usize>>,
    record_len_max: usize,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len_max = self.record_len_max;
        if self.read.get() > len_max {
            return Err(io::Error::other(format!("it is longer than {len_max} bytes: is a quote not closed?")));
        }
        let len = self.text.read(buffer)?;
        self.read.update(|read| read + len);
        Ok(len)
    }
}

pub struct Output {
    sender: SyncSender<io::Result<Vec<u8>>>,
    read: Rc<Cell<usize>>,
}

impl Output {
    /// Adds a line. Fails once the import has ended.
    pub fn line(&mut self, mut line: Vec<u8>) -> io::Result<()> {
        self.read.set(0);
        line.push(b'\n');
        self.sender.send(Ok(line)).map_err(|_| io::ErrorKind::BrokenPipe.into())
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
