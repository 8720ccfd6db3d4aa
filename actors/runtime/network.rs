//! Network access: listeners, connections, streams.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// The kernel sends TCP keepalives on an accepted connection after this idle time. A node sends only replies on such a
/// connection, so would otherwise never notice that the remote side closed during a network partition or lost power.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(60);

pub trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

pub trait Network: Send + Sync {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>>;

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

pub trait Listener {
    /// Waits for the next connection.
    fn accept(&mut self) -> LocalBoxFuture<'_, io::Result<Box<dyn Arriving>>>;

    /// The bound address. If port 0 was requested, the address has the port that the kernel assigned.
    fn address(&self) -> String;
}

/// An accepted connection, not yet attached to a shard.
pub trait Arriving: Send {
    fn address(&self) -> IpAddr;

    /// Attaches the connection to the calling shard's event loop.
    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>>;
}

/// TCP with Nagle's algorithm disabled.
#[derive(Debug, Default)]
pub struct TcpNetwork;

impl Network for TcpNetwork {
    fn listen(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpListener::bind(&address).await?;
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect(&self, address: String) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream = TcpStream::connect(&address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }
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
}

fn configured(accepted: TcpStream) -> io::Result<std::net::TcpStream> {
    accepted.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER);
    SockRef::from(&accepted).set_tcp_keepalive(&keepalive)?;
    accepted.into_std()
}

impl Arriving for std::net::TcpStream {
    fn address(&self) -> IpAddr {
        // The remote address is unknown if the remote side has already closed the connection.
        let unknown = IpAddr::from(Ipv4Addr::UNSPECIFIED);
        self.peer_addr().map_or(unknown, |address| address.ip())
    }

    fn attach(self: Box<Self>) -> LocalBoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let stream = TcpStream::from_std(*self);
        Box::pin(async move { Ok(Box::new(stream?) as Box<dyn Stream>) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_kernel_probes_an_accepted_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _remote = TcpStream::connect(listener.address()).await.unwrap();
        let (accepted, _) = listener.accept().await.unwrap();
        let accepted = configured(accepted).unwrap();
        assert!(SockRef::from(&accepted).keepalive().unwrap());
    }
}
