//! The replies that a connection has not written yet.

use std::collections::VecDeque;
use std::fmt::Write;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use cartwheel_redis::{Failure, Reply, SHARED_LEN};

#[derive(Default)]
pub struct Output {
    pub is_resp3: bool,
    /// The error replies since the last batch.
    pub errors: u64,
    queued: VecDeque<Bytes>,
    queued_len: usize,
    /// The open buffer, to which new replies are appended. It is written to the socket after the buffers in `queued`.
    last: BytesMut,
}

impl Output {
    pub fn len(&self) -> usize {
        self.queued_len + self.last.len()
    }

    pub fn front(&self) -> &[u8] {
        self.queued.front().map_or(&self.last, |bytes| bytes)
    }

    /// Drops the first `len` bytes of [`Self::front`], which the socket has taken.
    pub fn written(&mut self, len: usize) {
        match self.queued.front_mut() {
            Some(front) => {
                front.advance(len);
                self.queued_len -= len;
                self.queued.pop_front_if(|front| front.is_empty());
            }
            None => self.last.advance(len),
        }
    }

    /// Encodes a reply in the connection's protocol. RESP2 lacks sets, maps and pushes, and gets them as arrays.
    pub fn push(&mut self, reply: Reply) {
        match (reply, self.is_resp3) {
            (Reply::Ok, _) => self.last.put_slice(b"+OK\r\n"),
            (Reply::Status(text), _) => self.line('+', text),
            (Reply::Error(Failure(text)), _) => {
                self.errors += 1;
                self.line('-', text.replace(['\r', '\n'], " "));
            }
            (Reply::Integer(number), _) => self.line(':', number),
            (Reply::Bulk(bytes), _) => self.bulk(bytes),
            (Reply::Double(text), true) => self.line(',', text),
            (Reply::Double(text), false) => self.bulk(text.into()),
            (Reply::Nil | Reply::NilArray, true) => self.last.put_slice(b"_\r\n"),
            (Reply::Nil, false) => self.last.put_slice(b"$-1\r\n"),
            (Reply::NilArray, false) => self.last.put_slice(b"*-1\r\n"),
            (Reply::Set(all), true) => self.list('~', all.len(), all),
            (Reply::Map(all), true) => self.list('%', all.len() / 2, all),
            (Reply::Push(all), true) => self.list('>', all.len(), all),
            (Reply::Pairs(all), true) => {
                self.push(Reply::Array(all.chunks(2).map(|pair| Reply::Array(pair.to_vec())).collect()))
            }
            (Reply::Array(all) | Reply::Set(all) | Reply::Map(all) | Reply::Push(all) | Reply::Pairs(all), _) => {
                self.list('*', all.len(), all)
            }
        }
        // Move a large open buffer to the queue, which frees it once it is written. Otherwise an idle connection would
        // keep the large allocation.
        if self.last.len() >= 2 * SHARED_LEN {
            self.queue_open_buffer();
        }
    }

    /// Encodes one line. `mark` is the first byte, by which RESP tells its types apart.
    fn line(&mut self, mark: char, text: impl std::fmt::Display) {
        // Writing to memory can't fail.
        let _ = write!(self.last, "{mark}{text}\r\n");
    }

    /// Encodes an array, set, map or push: a header with the type byte `mark` and the count `len`, and then the
    /// elements. For a map, `len` counts pairs of elements.
    fn list(&mut self, mark: char, len: usize, all: Vec<Reply>) {
        self.line(mark, len);
        for reply in all {
            self.push(reply);
        }
    }

    /// Encodes a bulk string. A long string is queued as a buffer of its own, which saves a copy.
    fn bulk(&mut self, bytes: Bytes) {
        self.line('$', bytes.len());
        if bytes.len() < SHARED_LEN {
            self.last.put_slice(&bytes);
        } else {
            self.queue_open_buffer();
            self.queued_len += bytes.len();
            self.queued.push_back(bytes);
        }
        self.last.put_slice(b"\r\n");
    }

    /// Moves the bytes of the open buffer, `last`, to the end of the write queue, and leaves `last` empty.
    fn queue_open_buffer(&mut self) {
        self.queued_len += self.last.len();
        self.queued.push_back(std::mem::take(&mut self.last).freeze());
    }
}
