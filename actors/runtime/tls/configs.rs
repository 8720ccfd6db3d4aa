//! The rustls settings for one version of a node's TLS files.

use std::fmt::Display;
use std::sync::Arc;

use cartwheel::auth::node_of;
use cartwheel::node::NodeId;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};

use super::TlsError;
use super::node_verifier::NodeVerifier;
use super::subject::Subject;

/// The contents of the files of the section `[tls]`.
#[derive(PartialEq, Eq)]
pub struct TlsPem {
    pub ca: Vec<u8>,
    pub certificate: Vec<u8>,
    pub key: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Configs {
    pub(super) node: NodeId,
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) node_expires: i64,
    pub(super) ca_expires: i64,
    /// When the node's certificate or the last of the CAs expires.
    pub(super) usable_until: i64,
}

impl Configs {
    pub(super) fn new(pem: &TlsPem) -> Result<Self, TlsError> {
        let (cas, chain) = (certificates("tls.ca", &pem.ca)?, certificates("tls.certificate", &pem.certificate)?);
        let key = private_key(&pem.key)?;
        let found = Subject::of(&chain[0]).and_then(|subject| subject.common_name).unwrap_or_default();
        let node = node_of(&found).ok_or(TlsError::NoNode { found })?;
        let (node_expires, ca_expires) = (expires(&chain), expires(&cas));

        let last_ca = cas.chunks(1).map(expires).max().unwrap_or(0);
        let mut roots = RootCertStore::empty();
        cas.into_iter().try_for_each(|ca| roots.add(ca)).map_err(|cause| bad("tls.ca", "certificate", cause))?;
        #[allow(deprecated)] // For its lack of post-quantum key exchange (decision 77).
        let (roots, provider) = (Arc::new(roots), Arc::new(ring::default_provider()));
        let of_clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let of_clients =
            of_clients.allow_unauthenticated().build().map_err(|cause| bad("tls.ca", "certificate", cause))?;
        let of_nodes = Arc::new(NodeVerifier { roots, algorithms: provider.signature_verification_algorithms });

        // Verify as the peers will, so that a wrong file fails here and not on every link.
        let (now, any) = (UnixTime::now(), ServerName::from(std::net::Ipv4Addr::UNSPECIFIED));
        of_clients.verify_client_cert(&chain[0], &chain[1..], now).map_err(TlsError::Untrusted)?;
        of_nodes.verify_server_cert(&chain[0], &chain[1..], &any, &[], now).map_err(TlsError::Untrusted)?;

        let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
        let server = server.and_then(|builder| {
            builder.with_client_cert_verifier(of_clients).with_single_cert(chain.clone(), key.clone_key())
        });
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let client = client.and_then(|builder| {
            builder.dangerous().with_custom_certificate_verifier(of_nodes).with_client_auth_cert(chain, key)
        });
        let (mut server, mut client) = (server.map_err(TlsError::Key)?, client.map_err(TlsError::Key)?);
        // A resumed session would skip the check of a certificate that has expired since.
        (server.session_storage, server.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        client.resumption = Resumption::disabled();
        Ok(Self {
            node,
            server: Arc::new(server),
            client: Arc::new(client),
            node_expires,
            ca_expires,
            usable_until: node_expires.min(last_ca),
        })
    }

    pub(super) fn check_node(&self, node: NodeId) -> Result<(), TlsError> {
        match self.node == node {
            true => Ok(()),
            false => Err(TlsError::OtherNode { node, found: self.node }),
        }
    }
}

fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    // The parser's error may quote the file.
    let key =
        PrivateKeyDer::from_pem_slice(pem).map_err(|_| bad("tls.key", "private key", "it must not be encrypted"))?;
    ring::sign::any_supported_type(&key).map_err(|_| TlsError::KeyEncoding)?;
    Ok(key)
}

/// The certificates of a file: at least one.
fn certificates(setting: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>() {
        Ok(found) if found.is_empty() => Err(bad(setting, "certificate", "none found")),
        Ok(found) => Ok(found),
        Err(_) => Err(bad(setting, "certificate", "a section is damaged or incomplete")),
    }
}

fn expires(certificates: &[CertificateDer<'_>]) -> i64 {
    let subjects = certificates.iter().filter_map(|certificate| Subject::of(certificate));
    subjects.map(|subject| subject.expires).min().unwrap_or(0)
}

fn bad(setting: &'static str, wanted: &'static str, cause: impl Display) -> TlsError {
    TlsError::Pem { setting, wanted, cause: cause.to_string() }
}
