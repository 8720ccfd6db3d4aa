//! The rustls settings for one version of a node's TLS files.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use cartwheel::node::NodeId;
use cartwheel::ring::layout::node_of;
use cartwheel::time::WallTime;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, ServerName, UnixTime,
};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig, SignatureScheme,
};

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
    certificate: CertificateDer<'static>,
    of_clients: Arc<dyn ClientCertVerifier>,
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

        let certificate = chain[0].clone();
        let last_ca = cas.chunks(1).map(expires).max().unwrap_or(0);
        let mut roots = RootCertStore::empty();
        cas.into_iter().try_for_each(|ca| roots.add(ca)).map_err(|cause| bad("tls.ca", "certificate", cause))?;
        #[allow(deprecated)] // For its lack of post-quantum key exchange. In return, ring compiles in seconds.
        let (roots, provider) = (Arc::new(roots), Arc::new(ring::default_provider()));
        let of_clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        // A CA without a list has revoked nothing.
        let of_clients = of_clients.with_crls(revocation_lists(&pem.ca)?).allow_unknown_revocation_status();
        let of_clients =
            of_clients.allow_unauthenticated().build().map_err(|cause| bad("tls.ca", "revocation list", cause))?;
        let of_nodes = Arc::new(NodeVerifier {
            roots,
            of_clients: Arc::clone(&of_clients),
            algorithms: provider.signature_verification_algorithms,
        });

        // Verify as the peers will, so that a wrong file fails here and not on every link.
        let (now, any) = (UnixTime::now(), ServerName::from(std::net::Ipv4Addr::UNSPECIFIED));
        of_nodes.verify_server_cert(&chain[0], &chain[1..], &any, &[], now).map_err(TlsError::Untrusted)?;

        let server = ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
        let server = server.and_then(|builder| {
            builder.with_client_cert_verifier(Arc::clone(&of_clients)).with_single_cert(chain.clone(), key.clone_key())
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
            certificate,
            of_clients,
            server: Arc::new(server),
            client: Arc::new(client),
            node_expires,
            ca_expires,
            usable_until: node_expires.min(last_ca),
        })
    }

    /// Whether a revocation list names a certificate of a client's or a node's chain, which was valid at `time`.
    pub(super) fn has_revoked(&self, chain: &[CertificateDer<'_>], time: UnixTime) -> bool {
        let Some((leaf, intermediates)) = chain.split_first() else {
            return false;
        };
        let verdict = self.of_clients.verify_client_cert(leaf, intermediates, time);
        matches!(verdict, Err(Error::InvalidCertificate(CertificateError::Revoked)))
    }

    pub(super) fn is_valid_for(&self, host: &ServerName<'_>) -> bool {
        ParsedCertificate::try_from(&self.certificate).is_ok_and(|parsed| verify_server_name(&parsed, host).is_ok())
    }

    pub(super) fn check_node(&self, node: NodeId) -> Result<(), TlsError> {
        if self.node == node { Ok(()) } else { Err(TlsError::OtherNode { node, found: self.node }) }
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

/// The certificate revocation lists of a file (RFC 5280, section 5): at most one for each CA.
fn revocation_lists(pem: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let lists: Vec<_> = CertificateRevocationListDer::pem_slice_iter(pem).flatten().collect();
    let issuers =
        lists.iter().filter_map(|list| Some(x509_parser::parse_x509_crl(list).ok()?.1.issuer().as_raw().to_vec()));
    if issuers.collect::<BTreeSet<_>>().len() < lists.len() {
        return Err(bad("tls.ca", "revocation list", "a list is damaged, or a CA has two: keep only its latest"));
    }
    Ok(lists)
}

fn expires(certificates: &[CertificateDer<'_>]) -> i64 {
    let subjects = certificates.iter().filter_map(|certificate| Subject::of(certificate));
    subjects.map(|subject| subject.expires).min().unwrap_or(0)
}

fn bad(setting: &'static str, wanted: &'static str, cause: impl Display) -> TlsError {
    TlsError::Pem { setting, wanted, cause: cause.to_string() }
}
/// Why a node's TLS files can't be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{setting} holds no valid {wanted} in PEM: {cause}")]
    Pem { setting: &'static str, wanted: &'static str, cause: String },
    #[error("tls.certificate must have one common name, such as node-1, but has {found:?}")]
    NoNode { found: String },
    #[error("tls.certificate belongs to {found}, but this is {node}")]
    OtherNode { node: NodeId, found: NodeId },
    #[error(
        "tls.certificate must be valid now, signed by tls.ca, not revoked, and allow serverAuth and clientAuth: {0}"
    )]
    Untrusted(rustls::Error),
    #[error("tls.certificate lacks {host}, the host of the node's address for clients, who would refuse the node")]
    LacksHost { host: String },
    #[error("tls.key does not fit tls.certificate: {0}")]
    Key(rustls::Error),
    /// Ring 0.17 refuses an EC key without its public key (from keytool), or with a padded scalar (from certtool).
    #[error(
        "tls.key is no RSA (2048 bits or more), P-256, P-384 or Ed25519 key in a standard encoding: replace an EC key of keytool or certtool with the new.key of `openssl ec -in KEY -out new.key`"
    )]
    KeyEncoding,
}

/// How a node verifies another node: by CA and common name, and not by host name, since addresses change.
#[derive(Debug)]
pub(super) struct NodeVerifier {
    pub(super) roots: Arc<RootCertStore>,
    /// Checks the revocation lists: every node is a client of the others too.
    of_clients: Arc<dyn ClientCertVerifier>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.of_clients.verify_client_cert(certificate, intermediates, now)?;
        let parsed = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
        let node = Subject::of(certificate).and_then(|subject| node_of(&subject.common_name?));
        node.map(|_| ServerCertVerified::assertion()).ok_or(CertificateError::NotValidForName.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Precedes the time of issue, in milliseconds since 1970, in the `dnQualifier` of a client certificate's subject.
pub const ISSUED_PREFIX: &str = "issued-";

/// The fields of a certificate that rustls does not expose.
pub(super) struct Subject {
    /// `None` unless the subject has exactly one common name.
    pub(super) common_name: Option<String>,
    /// The end of the validity, in seconds since 1970.
    pub(super) expires: i64,
    /// When the certificate was issued, at the earliest.
    pub(super) issued: WallTime,
}

impl Subject {
    /// Parses a certificate in DER, without verifying it.
    pub(super) fn of(certificate: &[u8]) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let names: Vec<_> = parsed.subject().iter_common_name().collect();
        let common_name = match names[..] {
            [name] => name.as_str().ok().map(str::to_owned),
            _ => None,
        };
        // The validity of our certificates begins a day before they are issued, so the subject has the exact time.
        let qualifier = parsed.subject().iter_by_oid(&x509_parser::oid_registry::OID_X509_DN_QUALIFIER).next();
        let exact_ms = qualifier.and_then(|own| own.as_str().ok()?.strip_prefix(ISSUED_PREFIX)?.parse().ok());
        let issued =
            WallTime(exact_ms.unwrap_or(u64::try_from(parsed.validity().not_before.timestamp()).unwrap_or(0) * 1000));
        Some(Self { common_name, issued, expires: parsed.validity().not_after.timestamp() })
    }
}
