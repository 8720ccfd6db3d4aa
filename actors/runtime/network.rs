//! Network access: listeners, connections, streams.

use std::cell::RefCell;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::ReadBuf;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpSocket, TcpStream, lookup_host};

use super::resolver::Resolver;

/// The kernel sends TCP keepalives on an accepted connection after this idle time. A node sends only replies on such a
/// connection, so would otherwise never notice that the remote side closed during a network partition or lost power.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);

/// The most unsent bytes that the kernel queues on a connection between nodes. No small frame can overtake these bytes,
/// and by default they grow to megabytes. Bytes in flight do not count, so the limit does not shrink the TCP window.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 * 1024;

const BACKLOG: u32 = 1024;

pub trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

pub trait Network: Send + Sync {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>>;

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

pub trait Listener {
    fn accept(&mut self) -> LocalBoxFuture<'_, io::Result<Box<dyn Arriving>>>;

    /// The bound address. If port 0 was requested, the address has the port that the kernel assigned.
    fn address(&self) -> String;

    /// Stops listening, and returns at most this many connections of the backlog, which closing would reset.
    fn close(self: Box<Self>, _connections_max: usize) -> Vec<Box<dyn Arriving>> {
        Vec::new()
    }
}

/// Tells whether the client has closed its connection, without reading from it.
pub type HasClosed = Box<dyn Fn() -> bool>;

/// An accepted connection, not yet attached to a shard.
pub trait Arriving: Send {
    fn address(&self) -> IpAddr;

    /// The peer's port; 0 if it is not known.
    fn port(&self) -> u16 {
        0
    }

    /// Keeps the kernel's queue of unsent bytes short, as a connection between nodes needs.
    fn limit_unsent(&self) {}

    /// Attaches the connection to the calling shard's event loop.
    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>>;

    /// Like `attach`, for a server that must not start a write once its client has left.
    fn attach_watched(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<(Box<dyn Stream>, HasClosed)>> {
        let stream = self.attach();
        Box::pin(async { Ok((stream.await?, Box::new(|| false) as HasClosed)) })
    }
}

/// TCP with Nagle's algorithm disabled.
#[derive(Debug, Default)]
pub struct TcpNetwork {
    resolver: Resolver,
}

impl Network for TcpNetwork {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = match address.parse() {
                Ok(SocketAddr::V6(all)) if all.ip().is_unspecified() => listen_on_both_families(all.port()).await?,
                _ => TcpListener::bind(&address).await?,
            };
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let resolver = self.resolver.clone();
        Box::pin(async move {
            let found = lookup_host(address.clone());
            let addresses = resolver.resolve(&address, async { Ok(found.await?.collect()) }).await?;
            let stream = cartwheel_client::connect_to_any(&addresses).await?;
            stream.set_nodelay(true)?;
            limit_unsent(SockRef::from(&stream));
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
}

/// Listens on `[::]` for IPv4 too, whatever `net.ipv6.bindv6only` says, and on `0.0.0.0` if the kernel has no IPv6.
async fn listen_on_both_families(port: u16) -> io::Result<TcpListener> {
    let socket = match TcpSocket::new_v6() {
        Err(error) if error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {
            return TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await;
        }
        socket => socket?,
    };
    SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

impl Listener for TcpListener {
    fn accept(&mut self) -> LocalBoxFuture<'_, io::Result<Box<dyn Arriving>>> {
        Box::pin(async move {
            let (stream, _) = TcpListener::accept(self).await?;
            Ok(Box::new(configured(stream)?) as Box<dyn Arriving>)
        })
    }

    fn address(&self) -> String {
        self.local_addr().map_or_else(|_| String::new(), |address| address.to_string())
    }

    fn close(self: Box<Self>, connections_max: usize) -> Vec<Box<dyn Arriving>> {
        // Ask the kernel: tokio may not have seen the last connections yet.
        let Ok(listener) = self.into_std() else {
            return Vec::new();
        };
        let backlog = std::iter::from_fn(|| listener.accept().ok()).take(connections_max);
        let backlog = backlog.filter(|(stream, _)| stream.set_nonblocking(true).and(stream.set_nodelay(true)).is_ok());
        backlog.map(|(stream, _)| Box::new(stream) as Box<dyn Arriving>).collect()
    }
}

fn configured(accepted: TcpStream) -> io::Result<std::net::TcpStream> {
    accepted.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER);
    SockRef::from(&accepted).set_tcp_keepalive(&keepalive)?;
    accepted.into_std()
}

#[cfg(target_os = "linux")]
fn limit_unsent(socket: SockRef<'_>) {
    // Some sandboxes lack the option, and the connection works without it.
    if let Err(error) = socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX) {
        tracing::debug!(%error, "the kernel has refused TCP_NOTSENT_LOWAT");
    }
}

#[cfg(not(target_os = "linux"))]
fn limit_unsent(_: SockRef<'_>) {}

impl Arriving for std::net::TcpStream {
    fn port(&self) -> u16 {
        self.peer_addr().map_or(0, |peer| peer.port())
    }

    fn limit_unsent(&self) {
        limit_unsent(SockRef::from(self));
    }

    fn address(&self) -> IpAddr {
        // The remote address is unknown if the remote side has already closed the connection.
        let unknown = IpAddr::from(Ipv4Addr::UNSPECIFIED);
        self.peer_addr().map_or(unknown, |address| address.ip().to_canonical())
    }

    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let stream = TcpStream::from_std(*self);
        Box::pin(async move { Ok(Box::new(stream?) as Box<dyn Stream>) })
    }

    fn attach_watched(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<(Box<dyn Stream>, HasClosed)>> {
        Box::pin(async {
            let (read, write) = TcpStream::from_std(*self)?.into_split();
            let read = Watched(Rc::new(RefCell::new(read)));
            let watched = read.clone();
            Ok((
                Box::new(tokio::io::join(read, write)) as Box<dyn Stream>,
                Box::new(move || watched.has_closed()) as HasClosed,
            ))
        })
    }
}

/// The event of a FIN, which is reported even behind unread bytes such as the closing alert of TLS.
#[cfg(target_os = "linux")]
const CLOSED: PollFlags = PollFlags::from_bits_retain(nix::libc::POLLRDHUP);
#[cfg(not(target_os = "linux"))]
const CLOSED: PollFlags = PollFlags::POLLHUP;

#[derive(Clone)]
struct Watched(Rc<RefCell<OwnedReadHalf>>);

impl Watched {
    /// Polls the kernel for the client's close: the readiness that tokio has cached may predate a pause of this
    /// process.
    fn has_closed(&self) -> bool {
        let read = self.0.borrow();
        loop {
            match poll(&mut [PollFd::new(read.as_ref().as_fd(), CLOSED)], PollTimeout::ZERO) {
                Err(Errno::EINTR) => {}
                events => return events != Ok(0),
            }
        }
    }
}

impl AsyncRead for Watched {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn the_kernel_queues_few_bytes_for_a_peer_that_does_not_read() {
        use tokio::io::AsyncWriteExt;

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        SockRef::from(&listener).set_recv_buffer_size(64 * 1024).unwrap();
        let mut stream = TcpNetwork::default().connect(listener.address()).await.unwrap();
        let bytes = vec![0; 4 << 20];
        let queued = stream.write(&bytes).await.unwrap();
        assert!(queued < 4 * UNSENT_BYTES_MAX as usize, "{queued}");
    }

    #[tokio::test]
    async fn the_kernel_probes_an_accepted_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _remote = TcpStream::connect(listener.address()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let accepted = configured(accepted).unwrap();
        assert!(SockRef::from(&accepted).keepalive().unwrap());
    }

    #[tokio::test]
    async fn a_listener_on_all_addresses_sees_an_ipv4_client_under_its_ipv4_address() {
        let mut listener = TcpNetwork::default().listen("[::]:0".to_owned()).await.unwrap();
        let port = listener.address().parse::<SocketAddr>().unwrap().port();
        let _client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().address(), Ipv4Addr::LOCALHOST);
    }
}
