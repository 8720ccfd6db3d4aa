//! The connector, which is replaceable so that the client can also run in a simulated network.

use std::io;

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// Connector to endpoints.
pub trait Connect: Send + Sync + 'static {
    /// Connects to an endpoint, as it was given to the builder.
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>>;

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
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let endpoint = endpoint.to_owned();
        Box::pin(async move {
            let (read, write) = tcp(endpoint).await?.into_split();
            Ok(Streams {
                read: Box::new(read),
                write: Box::new(write),
            })
        })
    }
}

pub(crate) async fn tcp(endpoint: String) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(endpoint).await?;
    // Disable Nagle's algorithm, which could delay a small packet by 40 ms. The writer already combines queued
    // frames into one write.
    stream.set_nodelay(true)?;
    // Disable lingering, or the kernel would keep sending the requests of a closed connection, and a write
    // already retried on another node could arrive a minute later (decision 66).
    stream.set_zero_linger()?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
}
