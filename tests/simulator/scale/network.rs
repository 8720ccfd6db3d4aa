//! A network without faults that counts what nodes send to nodes.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use cartwheel::message::frame::{Frame, Parsed};
use cartwheel_actors::runtime::{Arriving, Listener, Network, Stream};
use cartwheel_client::{Connect, Streams};
use futures::future::{BoxFuture, LocalBoxFuture};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf, split};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, Sleep, sleep_until};

const LATENCY: Duration = Duration::from_millis(1);

/// What all nodes have sent to nodes.
#[derive(Clone, Debug, Default)]
pub struct Traffic {
    pub bytes: u64,
    /// Requests and replies, by the name of the request.
    pub messages: BTreeMap<&'static str, u64>,
    /// The ends of connections that are open now.
    pub sockets: u64,
}

#[derive(Clone, Default)]
pub struct CountingNetwork(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    listeners: BTreeMap<String, UnboundedSender<End>>,
    traffic: Traffic,
}

impl CountingNetwork {
    pub fn traffic(&self) -> Traffic {
        self.state().traffic.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `counter` is `None` for the connection of a client.
    fn open(&self, address: &str, counter: Option<&Self>) -> io::Result<End> {
        let ((to_server, from_client), (to_client, from_server)) = (unbounded_channel(), unbounded_channel());
        let listener = self.state().listeners.get(address).cloned().ok_or(io::ErrorKind::ConnectionRefused)?;
        let accepted = End::new(to_client, from_client, counter);
        listener.send(accepted).map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(End::new(to_server, from_server, counter))
    }
}

impl Network for CountingNetwork {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let (sender, arriving) = unbounded_channel();
        self.state().listeners.insert(address.clone(), sender);
        Box::pin(async { Ok(Box::new(Port { address, arriving }) as Box<dyn Listener>) })
    }

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let end = self.open(&address, Some(self));
        Box::pin(async { Ok(Box::new(end?) as Box<dyn Stream>) })
    }
}

impl Connect for CountingNetwork {
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let end = self.open(endpoint, None);
        Box::pin(async {
            let (read, write) = split(end?);
            Ok(Streams { read: Box::new(read), write: Box::new(write) })
        })
    }
}

struct Port {
    address: String,
    arriving: UnboundedReceiver<End>,
}

impl Listener for Port {
    fn accept(&mut self) -> LocalBoxFuture<'_, io::Result<Box<dyn Arriving>>> {
        Box::pin(async {
            Ok(Box::new(self.arriving.recv().await.ok_or(io::ErrorKind::BrokenPipe)?) as Box<dyn Arriving>)
        })
    }

    fn address(&self) -> String {
        self.address.clone()
    }
}

/// One end of a connection. The channels carry bytes with their time of arrival.
struct End {
    outgoing: UnboundedSender<(Instant, Bytes)>,
    incoming: UnboundedReceiver<(Instant, Bytes)>,
    unread: Bytes,
    arrival: Option<Pin<Box<Sleep>>>,
    counter: Option<CountingNetwork>,
}

impl End {
    fn new(
        outgoing: UnboundedSender<(Instant, Bytes)>,
        incoming: UnboundedReceiver<(Instant, Bytes)>,
        counter: Option<&CountingNetwork>,
    ) -> Self {
        counter.inspect(|counter| counter.state().traffic.sockets += 1);
        Self { outgoing, incoming, unread: Bytes::new(), arrival: None, counter: counter.cloned() }
    }
}

impl Drop for End {
    fn drop(&mut self) {
        if let Some(counter) = &self.counter {
            counter.state().traffic.sockets -= 1;
        }
    }
}

impl Arriving for End {
    fn address(&self) -> IpAddr {
        Ipv4Addr::LOCALHOST.into()
    }

    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async { Ok(self as Box<dyn Stream>) })
    }
}

impl AsyncRead for End {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            let Some((at, bytes)) = ready!(self.incoming.poll_recv(context)) else {
                return Poll::Ready(Ok(()));
            };
            (self.unread, self.arrival) = (bytes, Some(Box::pin(sleep_until(at))));
        }
        if let Some(arrival) = &mut self.arrival {
            ready!(arrival.as_mut().poll(context));
            self.arrival = None;
        }
        let len = buffer.remaining().min(self.unread.len());
        buffer.put_slice(&self.unread[..len]);
        self.unread.advance(len);
        if self.unread.is_empty() {
            self.unread = Bytes::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for End {
    /// Takes all bytes at once, so each write has whole frames.
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if let Some(counter) = &self.counter {
            let (traffic, mut frames) = (&mut counter.state().traffic, BytesMut::from(bytes));
            traffic.bytes += bytes.len() as u64;
            while let Ok(Parsed::Frame(frame)) = Frame::parse(&mut frames, u32::MAX) {
                *traffic.messages.entry(frame.kind.entry().map_or("chunk", |entry| entry.name)).or_default() += 1;
            }
        }
        let sent = self.outgoing.send((Instant::now() + LATENCY, Bytes::copy_from_slice(bytes)));
        Poll::Ready(sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
