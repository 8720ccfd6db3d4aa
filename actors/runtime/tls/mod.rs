//! TLS on a node's connections, by rustls.
//!
//! A certificate's common name says whose it is: `node-3` is node 3, and any other name is a user. A certificate is
//! optional in the TLS handshake, so that the node can refuse a missing or wrong one with a typed error afterwards.

mod configs;
mod revocable;

pub use configs::ISSUED_PREFIX;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::config::TlsMode;
use cartwheel::message::client::TlsStatus;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::node_of;
use cartwheel::time::WallTime;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use self::configs::Configs;
use self::revocable::Revocable;
use super::{Snapshot, Stream};
use configs::Subject;

pub use configs::TlsError;
pub use configs::TlsPem;

/// The first byte of a TLS handshake (RFC 8446, section 5.1). No frame and no HTTP request begins with it.
const HANDSHAKE_RECORD: u8 = 22;

/// The size of a socket read. rustls alone would ask for 4 KiB at a time.
const READ_LEN: usize = 32 * 1024;

/// How long a failed handshake waits for the client to read the alert.
const ALERT_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's certificate, key and CAs, which can be replaced while the node runs.
#[derive(Debug)]
pub struct Tls {
    pub mode: TlsMode,
    configs: Snapshot<Configs>,
    /// The host by which clients reach the node.
    host: OnceLock<ServerName<'static>>,
    failed_handshakes: AtomicU64,
    is_reload_failing: AtomicBool,
}

/// An incoming connection after its TLS handshake, if it had one.
pub struct Accepted {
    pub stream: Box<dyn Stream>,
    pub security: Security,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    Plaintext,
    Encrypted {
        /// The common name of the client's verified certificate.
        certificate: Option<String>,
        /// When that certificate was issued.
        issued: WallTime,
    },
}

#[derive(Clone, Copy, Debug)]
pub struct TlsStats {
    /// The end of the validity of the node's certificate chain, in seconds since 1970.
    pub node_expires: i64,
    /// The earliest end of the validity of a CA, in seconds since 1970.
    pub ca_expires: i64,
    pub failed_handshakes: u64,
    pub is_reload_failing: bool,
}

impl Tls {
    /// Fails unless the certificate is valid now, is signed by one of the CAs, matches the key, and names a node.
    pub fn new(pem: &TlsPem) -> Result<Self, TlsError> {
        Ok(Self {
            mode: TlsMode::Required,
            configs: Snapshot::new(Configs::new(pem)?),
            host: OnceLock::new(),
            failed_handshakes: AtomicU64::new(0),
            is_reload_failing: AtomicBool::new(false),
        })
    }

    /// Fails unless the certificate belongs to this node.
    pub fn check_node(&self, node: NodeId) -> Result<(), TlsError> {
        self.configs.read().check_node(node)
    }

    /// Uses new files for new connections, and ends the connections of the certificates that they revoke. After an error, the earlier files stay in use.
    pub fn reload(&self, pem: &TlsPem) -> Result<(), TlsError> {
        let configs = Configs::new(pem)?;
        configs.check_node(self.configs.read().node)?;
        if let Some(host) = self.host.get()
            && self.configs.read().is_valid_for(host)
            && !configs.is_valid_for(host)
        {
            return Err(TlsError::LacksHost { host: host.to_str().into_owned() });
        }
        self.configs.replace(configs);
        Ok(())
    }

    /// Sets the host that the certificate must name.
    pub(crate) fn set_host(&self, host: &str) {
        if let Ok(host) = ServerName::try_from(host.to_owned()) {
            self.host.get_or_init(|| host);
        }
    }

    pub fn accepts_plaintext(&self) -> bool {
        self.mode != TlsMode::Required
    }

    pub fn set_reload_failing(&self, is_failing: bool) {
        self.is_reload_failing.store(is_failing, Ordering::Relaxed);
    }

    pub fn stats(&self) -> TlsStats {
        let configs = self.configs.read();
        TlsStats {
            node_expires: configs.node_expires,
            ca_expires: configs.ca_expires,
            failed_handshakes: self.failed_handshakes.load(Ordering::Relaxed),
            is_reload_failing: self.is_reload_failing.load(Ordering::Relaxed),
        }
    }

    pub fn status(&self, WallTime(now_ms): WallTime) -> TlsStatus {
        let expires = u64::try_from(self.configs.read().usable_until).unwrap_or(0);
        TlsStatus {
            has_expired: expires < now_ms / 1000,
            accepts_plaintext: self.accepts_plaintext(),
            lacks_host: self.host.get().is_some_and(|host| !self.configs.read().is_valid_for(host)),
            has_bad_files: self.is_reload_failing.load(Ordering::Relaxed),
        }
    }

    /// The settings with which this node connects to any node of its cluster, whatever that node's host name.
    pub fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.configs.read().client)
    }

    /// Answers the handshake of an incoming connection. The caller limits the time, and refuses plaintext.
    pub async fn accept(&self, stream: Box<dyn Stream>) -> io::Result<Accepted> {
        let mut stream = BufReader::with_capacity(READ_LEN, stream);
        let first = *stream.fill_buf().await?.first().ok_or(io::ErrorKind::UnexpectedEof)?;
        if first != HANDSHAKE_RECORD {
            self.failed_handshakes.fetch_add(u64::from(!self.accepts_plaintext()), Ordering::Relaxed);
            return Ok(Accepted::plaintext(Box::new(stream)));
        }
        let configs = self.configs.current();
        let acceptor = TlsAcceptor::from(Arc::clone(&configs.server));
        match acceptor.accept(stream).into_fallible().await {
            Ok(stream) => {
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
                let subject = chain.first().and_then(|own| Subject::of(own));
                let (certificate, issued) = subject.map_or((None, WallTime(0)), |own| (own.common_name, own.issued));
                let stream = Revocable::new(stream, chain, configs, self.configs.clone());
                Ok(Accepted { stream: Box::new(stream), security: Security::Encrypted { certificate, issued } })
            }
            Err((error, mut stream)) => {
                self.failed_handshakes.fetch_add(1, Ordering::Relaxed);
                // Closing with unread bytes would reset the connection, and the client would lose the alert.
                let _ = stream.shutdown().await;
                let _ = timeout(ALERT_TIMEOUT, tokio::io::copy_buf(&mut stream, &mut tokio::io::sink())).await;
                Err(error)
            }
        }
    }

    /// Secures an outgoing connection. Fails unless a node answers, and that node is `expected` if one is given.
    pub(crate) async fn connect(
        &self,
        stream: Box<dyn Stream>,
        expected: Option<NodeId>,
    ) -> io::Result<Box<dyn Stream>> {
        // The verifier ignores the name, and an IP address keeps it out of the handshake.
        let name = ServerName::from(std::net::Ipv4Addr::UNSPECIFIED);
        let stream = BufReader::with_capacity(READ_LEN, stream);
        let configs = self.configs.current();
        let stream = TlsConnector::from(Arc::clone(&configs.client)).connect(name, stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let found = common_name(stream.get_ref().1.peer_certificates()).unwrap_or_default();
        match expected {
            Some(node) if node_of(&found) != expected => {
                Err(io::Error::other(format!("the certificate is that of {found}, not of {node}")))
            }
            _ => Ok(Box::new(Revocable::new(stream, chain, configs, self.configs.clone()))),
        }
    }
}

impl Accepted {
    pub fn plaintext(stream: Box<dyn Stream>) -> Self {
        Self { stream, security: Security::Plaintext }
    }
}

fn common_name(chain: Option<&[CertificateDer<'_>]>) -> Option<String> {
    Subject::of(chain?.first()?)?.common_name
}
