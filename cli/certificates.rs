//! A cluster's certificate authority (CA), and the certificates that it signs. Keys are ECDSA P-256.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cartwheel::node::NodeId;
use cartwheel_client::rustls::pki_types::pem::PemObject;
use cartwheel_client::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use cartwheel_client::rustls::server::WebPkiClientVerifier;
use cartwheel_client::rustls::{self, RootCertStore};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, RevokedCertParams, SerialNumber,
};
use time::{Duration, OffsetDateTime};
use x509_parser::{parse_x509_certificate, parse_x509_crl};

use crate::error::failure::Failure;
use crate::{files, output};

/// The default validity of the certificate of a node or user.
pub const DAYS: u16 = 365;

const CA_DAYS: u16 = 3650;

/// A certificate is valid from before its creation, for machines whose clocks are behind.
const BACKDATED: Duration = Duration::days(1);

const DN_QUALIFIER: [u64; 4] = [2, 5, 4, 46];

const BEGIN: &str = "-----BEGIN ";

/// The times of revocation, by serial number.
type Revoked = BTreeMap<Vec<u8>, OffsetDateTime>;

pub struct Authority {
    /// The text of `ca.crt`.
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates a CA as `ca.crt` and `ca.key`, and never replaces one.
    pub fn create(directory: &Path) -> Result<Self, Failure> {
        refuse_existing(&directory.join("ca.key"))?;
        // During a rotation two CAs are trusted, and OpenSSL tells them apart by name.
        let mut params = params(&format!("Cartwheel CA {:08x}", rand::random::<u32>()), Vec::new(), CA_DAYS)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?.pem();
        write(directory, &[("ca.crt", &certificate), ("ca.key", &key.serialize_pem())])?;
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// Opens a CA. `ca.crt` may hold several certificates: the one that matches `ca.key` signs, and all are copied
    /// beside each new certificate.
    pub fn open(directory: &Path) -> Result<Self, Failure> {
        let read = |name| {
            let path = directory.join(name);
            files::read_text(&path).map_err(|cause| Failure::File { action: "read", path, cause })
        };
        let (certificate, path) = (read("ca.crt")?, directory.join("ca.key"));
        let unusable =
            |cause: String| Failure::File { action: "use", path: path.clone(), cause: io::Error::other(cause) };
        // Ring 0.17 refuses an EC key without its public key (from keytool), or with a padded scalar (from certtool).
        let key = KeyPair::from_pem(&read("ca.key")?).map_err(|_| {
            unusable(format!(
                "it is no unencrypted PKCS#8 key with its public key: replace it with the new.key of `openssl ec -in {} | openssl pkey -out new.key`",
                path.display()
            ))
        })?;
        let has_key =
            |der: &CertificateDer<'_>| der.windows(key.der_bytes().len()).any(|bytes| bytes == key.der_bytes());
        let own = certificates(&certificate).into_iter().find(has_key);
        let own = own.ok_or_else(|| unusable("it is the key of no certificate in ca.crt".to_owned()))?;
        Ok(Self { issuer: Issuer::from_ca_cert_der(&own, key)?, certificate })
    }

    /// Writes `ca.crt`, `node.crt` and `node.key`. Clients reach the node under these hosts, or on its own machine.
    pub fn sign_node(&self, node: NodeId, hosts: &[String], days: u16, directory: &Path) -> Result<(), Failure> {
        let local = ["localhost", "127.0.0.1"].map(str::to_owned).into_iter().filter(|host| !hosts.contains(host));
        let mut params = params(&node.to_string(), hosts.iter().cloned().chain(local).collect(), days)?;
        params.extended_key_usages = vec![ServerAuth, ClientAuth];
        self.sign(&params, ["node.crt", "node.key"], directory)
    }

    /// Writes `ca.crt`, `client.crt` and `client.key`.
    pub fn sign_client(&self, user: &str, days: u16, directory: &Path) -> Result<(), Failure> {
        let mut params = params(user, Vec::new(), days)?;
        // A node tells by this time whether the certificate is that of a deleted user of the same name.
        let issued = format!(
            "{}{}",
            cartwheel_actors::runtime::tls::ISSUED_PREFIX,
            OffsetDateTime::now_utc().unix_timestamp_nanos() / 1_000_000
        );
        params.distinguished_name.push(DnType::CustomDnType(DN_QUALIFIER.to_vec()), issued);
        params.extended_key_usages = vec![ClientAuth];
        self.sign(&params, ["client.crt", "client.key"], directory)
    }

    /// Adds a certificate to this CA's revocation list, which follows the certificates in `ca.crt`.
    pub fn revoke(&self, file: &Path, directory: &Path) -> Result<(), Failure> {
        let failed = |cause| Failure::File { action: "revoke", path: file.to_owned(), cause };
        let chain = certificates(&files::read_text(file).map_err(failed)?);
        let leaf = chain.first().and_then(|der| parse_x509_certificate(der).ok()).filter(|(_, leaf)| !leaf.is_ca());
        let (_, leaf) = leaf.ok_or_else(|| failed(io::Error::other("it is no certificate of a node or user")))?;
        self.verify(&chain[0]).map_err(|cause| {
            failed(io::Error::other(format!("it has expired, or another CA has signed it: {cause}")))
        })?;
        let (issuer, now) = (leaf.issuer().as_raw(), OffsetDateTime::now_utc());
        let (mut text, mut revoked) = (String::new(), BTreeMap::from([(leaf.raw_serial().to_vec(), now)]));
        for section in self.certificate.split(BEGIN).skip(1).map(|rest| format!("{BEGIN}{}\n", rest.trim_end())) {
            match read_revocations(&section) {
                Some((by, earlier)) if by == issuer => revoked.extend(earlier),
                None if section.contains("X509 CRL") => {
                    return Err(failed(io::Error::other(
                        "the revocation list in ca.crt is damaged: take that file from a node",
                    )));
                }
                _ => text += &section,
            }
        }
        let list = revocation_list(revoked, now).signed_by(&self.issuer)?.pem()?;
        read_revocations(&list)
            .filter(|(by, _)| by == issuer)
            .ok_or_else(|| failed(io::Error::other("another CA has signed it: name that CA with --ca")))?;
        write(directory, &[("ca.crt", &(text + &list))])
    }

    fn sign(
        &self,
        params: &CertificateParams,
        [certificate_file, key_file]: [&str; 2],
        directory: &Path,
    ) -> Result<(), Failure> {
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        self.verify(certificate.der()).map_err(Failure::Unverifiable)?;
        let (certificate, trusted) = (certificate.pem(), self.with_trusted(&directory.join("ca.crt")));
        write(directory, &[("ca.crt", &trusted), (key_file, &key.serialize_pem()), (certificate_file, &certificate)])
    }

    /// Verifies a new certificate as a node will. Rcgen 0.14 loses a repeated part of the CA's name, such as a second DC.
    fn verify(&self, certificate: &CertificateDer<'_>) -> Result<(), rustls::Error> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.certificate));
        #[allow(deprecated, reason = "ring lacks post-quantum key exchange, which a verification does not use")]
        let provider = rustls::crypto::ring::default_provider();
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.into()).build();
        let verifier = verifier.map_err(|cause| rustls::Error::General(cause.to_string()))?;
        verifier.verify_client_cert(certificate, &[], UnixTime::now()).map(drop)
    }

    /// The text of `ca.crt` together with the CAs that an earlier file trusts: a rotation may still need them.
    fn with_trusted(&self, earlier: &Path) -> String {
        let text = files::read_text(earlier).unwrap_or_default();
        let (trusted, own) = (certificates(&text), certificates(&self.certificate));
        let others = trusted.iter().filter(|ca| !own.contains(ca)).count();
        if others == 0 {
            return self.certificate.clone();
        }
        output::note(&format!(
            "{} keeps {}: replace the file once a rotation has ended",
            earlier.display(),
            output::counted(others, "other CA")
        ));
        if own.iter().all(|ca| trusted.contains(ca)) {
            text
        } else {
            format!("{}\n{text}", self.certificate.trim_end())
        }
    }
}

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect()
}

/// The issuer and the entries of a revocation list.
fn read_revocations(pem: &str) -> Option<(Vec<u8>, Revoked)> {
    let der = CertificateRevocationListDer::from_pem_slice(pem.as_bytes()).ok()?;
    let (_, list) = parse_x509_crl(&der).ok()?;
    let entries =
        list.iter_revoked_certificates().map(|own| (own.raw_serial().to_vec(), own.revocation_date.to_datetime()));
    Some((list.issuer().as_raw().to_vec(), entries.collect()))
}

fn revocation_list(revoked: Revoked, now: OffsetDateTime) -> CertificateRevocationListParams {
    let entry = |(serial, revocation_time)| RevokedCertParams {
        serial_number: SerialNumber::from(serial),
        revocation_time,
        reason_code: None,
        invalidity_date: None,
    };
    CertificateRevocationListParams {
        this_update: now - BACKDATED,
        next_update: now + Duration::days(CA_DAYS.into()),
        crl_number: (revoked.len() as u64).into(),
        issuing_distribution_point: None,
        revoked_certs: revoked.into_iter().map(entry).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    }
}

fn params(common_name: &str, hosts: Vec<String>, days: u16) -> Result<CertificateParams, rcgen::Error> {
    let (mut params, now) = (CertificateParams::new(hosts)?, OffsetDateTime::now_utc());
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    (params.not_before, params.not_after) = (now - BACKDATED, now + Duration::days(days.into()));
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // Python 3.13 verifies strictly, and refuses a certificate without this extension.
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Writes files that only their owner may read, into a directory that is created if necessary.
pub fn write(directory: &Path, texts: &[(&str, &str)]) -> Result<(), Failure> {
    let failed = |path: &Path, cause| Failure::File { action: "create", path: path.to_owned(), cause };
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(|cause| failed(directory, cause))?;
    texts.iter().try_for_each(|(name, text)| {
        let path = directory.join(name);
        files::replace(&path, text).map_err(|cause| failed(&path, cause))
    })
}

/// Refuses to replace a file, which may hold the only copy of a secret.
pub fn refuse_existing(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        let cause = io::Error::other("it exists: remove it, or name another --dir");
        return Err(Failure::File { action: "create", path: path.to_owned(), cause });
    }
    Ok(())
}
