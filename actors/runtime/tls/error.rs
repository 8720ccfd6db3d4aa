//! Why a node's TLS files can't be used.

use cartwheel::node::NodeId;
use tokio_rustls::rustls;

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{setting} holds no valid {wanted} in PEM: {cause}")]
    Pem { setting: &'static str, wanted: &'static str, cause: String },
    #[error("tls.certificate must have one common name, such as node-1, but has {found:?}")]
    NoNode { found: String },
    #[error("tls.certificate belongs to {found}, but this is {node}")]
    OtherNode { node: NodeId, found: NodeId },
    #[error("tls.certificate must be valid now, signed by tls.ca, and allow serverAuth and clientAuth: {0}")]
    Untrusted(rustls::Error),
    #[error("tls.key does not fit tls.certificate: {0}")]
    Key(rustls::Error),
    /// Ring refuses an EC key without its public key, as keytool writes it, or with a padded scalar, as certtool may.
    #[error(
        "tls.key is no RSA (2048 bits or more), P-256, P-384 or Ed25519 key in a standard encoding: replace an EC key of keytool or certtool with the new.key of `openssl ec -in KEY -out new.key`"
    )]
    KeyEncoding,
}
