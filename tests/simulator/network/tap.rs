//! What clients send, read off their connections: a test compares it with everything that the protocol has.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use cartwheel::message::client::*;
use cartwheel::message::frame::{Frame, Parsed};
use cartwheel::message::hello::Hello;
use cartwheel::message::{Access, decode};
use serde_json::Value;
use tokio::io::AsyncWrite;

/// The names of the messages that were sent, and paths into the writes among them, such as `Put.expiry.Never`.
/// A path is false if its field was always empty.
type Sent = BTreeMap<String, bool>;

/// The frames of all clients of a run.
#[derive(Clone, Default)]
pub struct Tap(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    sent: Sent,
    /// One frame of each kind and length is decoded: decoding all would slow a run.
    shapes: BTreeSet<(u16, usize)>,
}

impl Tap {
    pub fn sent(&self) -> Sent {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).sent.clone()
    }

    pub(super) fn on<W>(&self, write: W) -> Tapped<W> {
        Tapped { write, tap: self.clone(), unparsed: BytesMut::new() }
    }

    fn note(&self, frame: &Frame) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(entry) = frame.kind.entry().filter(|_| seen.shapes.insert((frame.kind.0, frame.body.len()))) else {
            return;
        };
        seen.sent.insert(entry.name.to_owned(), true);
        let Some(body) = body_of(frame).filter(|_| entry.access == Access::Write) else {
            return;
        };
        match entry.name.strip_suffix("Batch") {
            Some(item) => walk(item.to_owned(), &body["items"], &mut seen.sent),
            None => walk(entry.name.to_owned(), &body, &mut seen.sent),
        }
    }
}

macro_rules! decoders {
    (clients { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $encoding:ident $access:ident $permission:ident $($since:literal)?;)* } nodes $nodes:tt) => {
        fn body_of(frame: &Frame) -> Option<Value> {
            match frame.kind.0 {
                $($number => serde_json::to_value(decode::<$message>(frame.kind, &frame.body).ok()?).ok(),)*
                _ => None,
            }
        }
    };
}

cartwheel_wire::with_messages!(decoders);

fn walk(path: String, value: &Value, sent: &mut Sent) {
    let is_set = match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(number) => number.as_u64() != Some(0),
        Value::String(text) => {
            sent.insert(format!("{path}.{text}"), true);
            !text.is_empty()
        }
        Value::Array(items) => {
            items.iter().filter(|item| item.is_object()).for_each(|item| walk(path.clone(), item, sent));
            !items.is_empty()
        }
        Value::Object(fields) => {
            fields.iter().for_each(|(name, field)| walk(format!("{path}.{name}"), field, sent));
            true
        }
    };
    *sent.entry(path).or_default() |= is_set;
}

/// The sending half of a client's connection.
pub(super) struct Tapped<W> {
    write: W,
    tap: Tap,
    unparsed: BytesMut,
}

impl<W: AsyncWrite + Unpin> AsyncWrite for Tapped<W> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.write).poll_write(context, bytes))?;
        self.unparsed.extend_from_slice(&bytes[..written]);
        while let Ok(Parsed::Frame(frame)) = Frame::parse(&mut self.unparsed, u32::MAX) {
            self.tap.note(&frame);
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.write).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.write).poll_shutdown(context)
    }
}
