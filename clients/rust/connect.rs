//! The connector, which is replaceable so that the client can also run in a simulated network.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::net::lookup_host;

/// How long an attempt to connect runs alone, before the next address is tried beside it (RFC 8305).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connector to endpoints.
pub trait Connect: Send + Sync + 'static {
    /// Connects to an endpoint, as it was given to the builder or returned by [`resolve`](Self::resolve).
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>>;

    /// Looks up the endpoints that a given endpoint stands for; `None` if it always stands for itself.
    fn resolve(&self, _endpoint: &str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> {
        None
    }

    /// Whether the connections are fit to carry a password.
    fn is_encrypted(&self) -> bool {
        false
    }
}

/// The two directions of a connection.
pub struct Streams {
    /// Data from the node.
    pub read: Box<dyn AsyncRead + Send + Unpin>,
    /// Data to the node.
    pub write: Box<dyn AsyncWrite + Send + Unpin>,
}

/// TCP connector of tokio, the default.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpConnect;

impl Connect for TcpConnect {
    /// Resolves a name with several addresses of one family to an endpoint `name:port (address:port)` for each address.
    fn resolve(&self, endpoint: &str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> {
        let name = endpoint.parse::<SocketAddr>().is_err().then(|| endpoint.to_owned())?;
        Some(Box::pin(async move { Ok(by_address(&name, lookup_host(&name).await?.collect())) }))
    }

    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let endpoint = endpoint.to_owned();
        Box::pin(async move {
            let (read, write) = tcp(endpoint).await?.into_split();
            Ok(Streams { read: Box::new(read), write: Box::new(write) })
        })
    }
}

/// One endpoint for each address, or only `name` if it has at most one IPv4 and one IPv6 address: those are one
/// machine, which often listens on only one of them.
fn by_address(name: &str, addresses: BTreeSet<SocketAddr>) -> Vec<String> {
    let (v4, v6): (Vec<_>, Vec<_>) = addresses.into_iter().partition(SocketAddr::is_ipv4);
    if v4.len().max(v6.len()) < 2 {
        return vec![name.to_owned()];
    }
    v4.iter().chain(&v6).map(|address| format!("{name} ({address})")).collect()
}

/// Splits `name:port (address:port)` into its two parts. Any other endpoint is both name and address.
pub(crate) fn name_and_address(endpoint: &str) -> (&str, &str) {
    endpoint.strip_suffix(')').and_then(|rest| rest.split_once(" (")).unwrap_or((endpoint, endpoint))
}

/// Connects to the first of a name's addresses that answers (RFC 8305), so that a family whose packets are dropped does
/// not hide the other one. The nodes connect to each other in the same way.
#[doc(hidden)]
pub async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut waiting = addresses.to_vec();
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    let mut was_ipv4 = None;
    while !waiting.is_empty() || !attempts.is_empty() {
        if !waiting.is_empty() {
            let other_family = waiting.iter().position(|address| Some(address.is_ipv4()) != was_ipv4);
            let address = waiting.remove(other_family.unwrap_or(0));
            was_ipv4 = Some(address.is_ipv4());
            attempts.push(TcpStream::connect(address));
        }
        tokio::select! {
            biased;
            Some(outcome) = attempts.next() => match outcome {
                Ok(stream) => return Ok(stream),
                Err(error) => last_error = error,
            },
            () = tokio::time::sleep(ATTEMPT_DELAY), if !waiting.is_empty() => {}
        }
    }
    Err(last_error)
}

pub(crate) async fn tcp(endpoint: String) -> io::Result<TcpStream> {
    let addresses = Vec::from_iter(lookup_host(name_and_address(&endpoint).1).await?);
    let stream = connect_to_any(&addresses).await?;
    // Disable Nagle's algorithm, which could delay a small packet by 40 ms. The writer already combines queued
    // frames into one write.
    stream.set_nodelay(true)?;
    // Disable lingering, or the kernel would keep sending the requests of a closed connection, and a write
    // already retried on another node could arrive a minute later.
    stream.set_zero_linger()?;
    Ok(stream)
}

#[cfg(test)]
mod tests {

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn a_closed_connection_drops_the_bytes_that_have_not_arrived() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        let mut streams = TcpConnect.connect(&endpoint).await.unwrap();
        let (mut node, _) = listener.accept().await.unwrap();
        let (bytes, wait) = (vec![0; 1 << 20], Duration::from_millis(100));
        while let Ok(written) = timeout(wait, streams.write.write_all(&bytes)).await {
            written.unwrap();
        }
        drop(streams);
        let read = tokio::io::copy(&mut node, &mut tokio::io::sink()).await;
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }

    #[test]
    fn each_dns_address_is_an_endpoint_unless_all_are_of_one_machine() {
        let endpoints = |addresses: [&str; 2]| by_address("db:7400", addresses.map(|own| own.parse().unwrap()).into());
        assert_eq!(endpoints(["127.0.0.1:7400", "[::1]:7400"]), ["db:7400"]);
        let two = endpoints(["10.0.0.2:7400", "10.0.0.1:7400"]);
        assert_eq!(two, ["db:7400 (10.0.0.1:7400)", "db:7400 (10.0.0.2:7400)"]);
        assert_eq!(name_and_address(&two[1]), ("db:7400", "10.0.0.2:7400"));
    }

    #[tokio::test]
    async fn an_address_that_drops_packets_does_not_hide_the_next_one() {
        // The kernel drops the packets for a listener whose backlog is full.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (silent, live) = (socket.listen(0).unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let addresses = [silent.local_addr().unwrap(), live.local_addr().unwrap()];
        let _in_backlog = TcpStream::connect(addresses[0]).await.unwrap();
        let stream = timeout(Duration::from_secs(30), connect_to_any(&addresses)).await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
    }
}
