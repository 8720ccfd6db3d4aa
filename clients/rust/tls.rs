//! TLS, by rustls.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::io::BufReader;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::connect::{Connect, Streams, tcp};
use crate::connect::{TcpConnect, name_and_address};

/// The size of a socket read. rustls alone would ask for 4 KiB at a time.
const READ_LEN: usize = 32 * 1024;

/// Ring 0.17 refuses an EC key without its public key (from keytool), or with a padded scalar (from certtool).
const KEY_ENCODING: &str = "no RSA (2048 bits or more), P-256, P-384 or Ed25519 key in a standard encoding: replace an EC \
                            key of keytool or certtool with the new.key of `openssl ec -in client.key -out new.key`";

/// TLS settings: the CAs to trust, and optionally a client certificate. A node's certificate must name the host of its
/// endpoint.
#[derive(Clone, Debug)]
pub struct Tls(Arc<ClientConfig>);

/// Why TLS settings can't be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file can't be read.
    #[error("can't read {}: {source}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A certificate or key is missing from its PEM text, or is invalid.
    #[error("invalid {part}: {cause}")]
    Invalid {
        /// The certificate or key that is invalid.
        part: &'static str,
        /// What is wrong.
        cause: String,
    },
}

impl Tls {
    /// Reads `ca.crt` from a directory, and `client.crt` with `client.key` if either exists. `cartwheel cert client`
    /// writes such a directory.
    pub fn from_directory(directory: impl AsRef<Path>) -> Result<Self, TlsError> {
        let [ca, certificate, key] = ["ca.crt", "client.crt", "client.key"].map(|name| directory.as_ref().join(name));
        let read = |path: PathBuf| read_pem(&path).map_err(|source| TlsError::File { path, source });
        if certificate.exists() || key.exists() {
            Self::from_pem(&read(ca)?, Some((&read(certificate)?, &read(key)?)))
        } else {
            Self::from_pem(&read(ca)?, None)
        }
    }

    /// Trusts the CA certificates in `ca`. `client` is a certificate chain and its private key.
    pub fn from_pem(ca: &[u8], client: Option<(&[u8], &[u8])>) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        for ca in certificates("CA certificate", ca)? {
            roots.add(ca).map_err(|cause| invalid("CA certificate", cause))?;
        }
        #[allow(deprecated)]
        // For its lack of post-quantum key exchange: an application can install another provider.
        let provider = CryptoProvider::get_default().cloned().unwrap_or_else(|| Arc::new(ring::default_provider()));
        let builder = ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().map_err(|cause| invalid("settings", cause))?;
        let builder = builder.with_root_certificates(roots);
        let Some((chain, key)) = client else {
            return Ok(Arc::new(builder.with_no_client_auth()).into());
        };
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| invalid("client key", "no unencrypted key in PEM"))?;
        let loaded = builder.crypto_provider().key_provider.load_private_key(key.clone_key());
        loaded.map_err(|_| invalid("client key", KEY_ENCODING))?;
        let config = builder.with_client_auth_cert(certificates("client certificate", chain)?, key);
        Ok(Arc::new(config.map_err(|cause| invalid("client key", cause))?).into())
    }
}

impl From<Arc<ClientConfig>> for Tls {
    fn from(config: Arc<ClientConfig>) -> Self {
        Self(config)
    }
}

impl Connect for Tls {
    fn resolve(&self, endpoint: &str) -> Option<BoxFuture<'static, io::Result<Vec<String>>>> {
        TcpConnect.resolve(endpoint)
    }

    fn is_encrypted(&self) -> bool {
        true
    }
    fn connect(&self, endpoint: &str) -> BoxFuture<'static, io::Result<Streams>> {
        let (connector, endpoint) = (TlsConnector::from(Arc::clone(&self.0)), endpoint.to_owned());
        Box::pin(async move {
            let (name, _) = name_and_address(&endpoint);
            let host = name.rsplit_once(':').map_or(name, |(host, _)| host);
            let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
            let stream = BufReader::with_capacity(READ_LEN, tcp(endpoint).await?);
            let (read, write) = tokio::io::split(connector.connect(name, stream).await?);
            Ok(Streams { read: Box::new(read), write: Box::new(write) })
        })
    }
}

/// Reads a file, which an editor may have saved with a byte order mark.
pub(crate) fn read_pem(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    // Only a comment can have malformed text and still be PEM.
    Ok(encoding_rs::UTF_8.decode(&std::fs::read(path)?).0.as_bytes().to_vec())
}

fn certificates(part: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().ok();
    found.filter(|found| !found.is_empty()).ok_or_else(|| invalid(part, "no certificate in PEM"))
}

fn invalid(part: &'static str, cause: impl ToString) -> TlsError {
    TlsError::Invalid { part, cause: cause.to_string() }
}
