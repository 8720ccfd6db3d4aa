//! A connection that ends when the certificate of its other end is revoked.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};

use super::configs::Configs;
use crate::runtime::{Snapshot, Stream};

/// Checks the certificate again at the first read or write after each reload of the node's TLS files. Otherwise whoever
/// has a leaked key would keep access for as long as they keep a connection open.
pub(super) struct Revocable<S> {
    stream: S,
    chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake: the expiry of a certificate ends no connection.
    accepted: UnixTime,
    configs: Snapshot<Configs>,
    checked_with: Arc<Configs>,
}

impl<S: Stream> Revocable<S> {
    /// `checked_with` has verified `chain` in the handshake.
    pub(super) fn new(
        stream: S,
        chain: Vec<CertificateDer<'static>>,
        checked_with: Arc<Configs>,
        configs: Snapshot<Configs>,
    ) -> Self {
        Self { stream, chain, accepted: UnixTime::now(), configs, checked_with }
    }

    fn checked(&mut self) -> io::Result<Pin<&mut S>> {
        let newest = self.configs.read();
        if !Arc::ptr_eq(&newest, &self.checked_with) {
            if newest.has_revoked(&self.chain, self.accepted) {
                return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the certificate has been revoked"));
            }
            self.checked_with = Arc::clone(&newest);
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl<S: Stream> AsyncRead for Revocable<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().checked()?.poll_read(context, buffer)
    }
}

impl<S: Stream> AsyncWrite for Revocable<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().checked()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().checked()?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}
