//! A cluster's certificate authority (CA), and the certificates that it signs. Keys are ECDSA P-256.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cartwheel::node::NodeId;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use time::{Duration, OffsetDateTime};

use crate::failure::Failure;
use crate::files;

/// The default validity of the certificate of a node or user.
pub const DAYS: u16 = 365;

const CA_DAYS: u16 = 3650;

/// A certificate is valid from before its creation, for machines whose clocks are behind.
const BACKDATED: Duration = Duration::days(1);

pub struct Authority {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates a CA as `ca.crt` and `ca.key`, and never replaces one.
    pub fn create(directory: &Path) -> Result<Self, Failure> {
        refuse_existing(&directory.join("ca.key"))?;
        // During a rotation two CAs are trusted, and OpenSSL tells them apart by name.
        let mut params = params(
            &format!("Cartwheel CA {:08x}", rand::random::<u32>()),
            Vec::new(),
            CA_DAYS,
        )?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?.pem();
        write(
            directory,
            &[("ca.crt", &certificate), ("ca.key", &key.serialize_pem())],
        )?;
        Ok(Self {
            certificate,
            issuer: Issuer::new(params, key),
        })
    }

    /// Opens a CA. The first certificate of `ca.crt` signs; all its certificates are copied beside each new one.
    pub fn open(directory: &Path) -> Result<Self, Failure> {
        let read = |name| {
            let path = directory.join(name);
            fs::read_to_string(&path).map_err(|cause| Failure::File {
                action: "read",
                path,
                cause,
            })
        };
        let (certificate, key) = (read("ca.crt")?, KeyPair::from_pem(&read("ca.key")?)?);
        Ok(Self {
            issuer: Issuer::from_ca_cert_pem(&certificate, key)?,
            certificate,
        })
    }

    /// Writes `ca.crt`, `node.crt` and `node.key`. Clients reach the node under these hosts, or on its own machine.
    pub fn sign_node(
        &self,
        node: NodeId,
        hosts: &[String],
        days: u16,
        directory: &Path,
    ) -> Result<(), Failure> {
        let local = ["localhost", "127.0.0.1"]
            .map(str::to_owned)
            .into_iter()
            .filter(|host| !hosts.contains(host));
        let mut params = params(
            &node.to_string(),
            hosts.iter().cloned().chain(local).collect(),
            days,
        )?;
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(&params, ["node.crt", "node.key"], directory)
    }

    /// Writes `ca.crt`, `client.crt` and `client.key`.
    pub fn sign_client(&self, user: &str, days: u16, directory: &Path) -> Result<(), Failure> {
        let mut params = params(user, Vec::new(), days)?;
        params.extended_key_usages = vec![ClientAuth];
        self.sign(&params, ["client.crt", "client.key"], directory)
    }

    fn sign(
        &self,
        params: &CertificateParams,
        [certificate_file, key_file]: [&str; 2],
        directory: &Path,
    ) -> Result<(), Failure> {
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        write(
            directory,
            &[
                ("ca.crt", &self.certificate),
                (key_file, &key.serialize_pem()),
                (certificate_file, &certificate),
            ],
        )
    }
}

fn params(
    common_name: &str,
    hosts: Vec<String>,
    days: u16,
) -> Result<CertificateParams, rcgen::Error> {
    let (mut params, now) = (CertificateParams::new(hosts)?, OffsetDateTime::now_utc());
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    (params.not_before, params.not_after) = (now - BACKDATED, now + Duration::days(days.into()));
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // Python 3.13 verifies strictly, and refuses a certificate without this extension.
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Writes files that only their owner may read, into a directory that is created if necessary.
pub fn write(directory: &Path, texts: &[(&str, &str)]) -> Result<(), Failure> {
    let failed = |path: &Path, cause| Failure::File {
        action: "create",
        path: path.to_owned(),
        cause,
    };
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .map_err(|cause| failed(directory, cause))?;
    texts.iter().try_for_each(|(name, text)| {
        let path = directory.join(name);
        files::replace(&path, text).map_err(|cause| failed(&path, cause))
    })
}

/// Refuses to replace a file, which may hold the only copy of a secret.
pub fn refuse_existing(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        let cause = std::io::Error::other("it exists: remove it, or name another --dir");
        return Err(Failure::File {
            action: "create",
            path: path.to_owned(),
            cause,
        });
    }
    Ok(())
}
