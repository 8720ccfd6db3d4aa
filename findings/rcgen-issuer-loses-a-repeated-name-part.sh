#!/bin/sh
# rcgen 0.14.12: a CA whose name repeats an attribute signs certificates that name another issuer.
#
# One would expect: a certificate signed with `Issuer::from_ca_cert_pem` has the CA's subject as its issuer, or
# one of the calls fails.
#
# What happens: rcgen keeps one value for each type of attribute. Of DC=com, DC=example only the last remains, and
# every call returns Ok. A verifier looks for the CA by that name and finds none: OpenSSL and rustls both refuse the
# certificate. The same steps work with a CA whose name has one DC.
#
# Why it matters: a company's CA often has its domain in its name, with one DC for each label. The tool that signs
# reports success, and the error appears at a handshake on another machine. We verify each certificate after signing
# it (`verify` in cli/certificates.rs).
#
# Needs cargo, a C compiler and openssl. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"
[dependencies]
rcgen = { version = "=0.14.12", default-features = false, features = ["pem", "ring", "x509-parser"] }
ring = "=0.17.14"
rustls = { version = "=0.23.49", default-features = false, features = ["ring", "std"] }
[profile.dev]
debug = false
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::{error::Error, fs};

use rcgen::{CertificateParams, Issuer, KeyPair};
use rustls::pki_types::{pem::PemObject, CertificateDer, UnixTime};
use rustls::{server::WebPkiClientVerifier, RootCertStore};

#[allow(deprecated)]
fn main() -> Result<(), Box<dyn Error>> {
    let key = KeyPair::from_pem(&fs::read_to_string("ca.key")?)?;
    let issuer = Issuer::from_ca_cert_pem(&fs::read_to_string("ca.crt")?, key)?;
    let signed = CertificateParams::new(["db-1".to_owned()])?.signed_by(&KeyPair::generate()?, &issuer)?;
    fs::write("signed.crt", signed.pem())?;

    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file("ca.crt")?)?;
    let verifier = WebPkiClientVerifier::builder(roots.into()).build()?;
    match verifier.verify_client_cert(signed.der(), &[], UnixTime::now()) {
        Ok(_) => println!("OK"),
        Err(error) => println!("{error}"),
    }
    Ok(())
}
RUST
echo "rcgen 0.14.12, rustls 0.23.49, $(openssl version), $(rustc --version)"

# Signs with a new CA of this name, and sets $issuer and the verdicts $by_openssl and $by_rustls.
sign_with() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "$1" -keyout ca.key -out ca.crt 2> req.log
    by_rustls=$(cargo run --quiet)
    by_openssl=$(openssl verify -CAfile ca.crt signed.crt 2>&1 | grep -e ': OK' -e 'depth lookup' | sed 's/.*: //')
    issuer=$(openssl x509 -in signed.crt -noout -issuer -nameopt compat)
    echo "CA $1 signs with $issuer"
    echo "    openssl: $by_openssl"
    echo "    rustls:  $by_rustls"
}
changed() {
    echo 'rcgen behaves differently now'
    exit 1
}

sign_with /DC=example/CN=CA
[ "$by_openssl $by_rustls" = 'OK OK' ] || changed
sign_with /DC=com/DC=example/CN=CA
[ "$issuer" = issuer=/DC=example/CN=CA ] && [ "$by_openssl" != OK ] && [ "$by_rustls" != OK ] || changed
echo 'as described'
