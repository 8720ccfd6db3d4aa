#!/bin/sh
# ring 0.17.14: P-256 keys that keytool and certtool make, and that OpenSSL signs with, are refused.
#
# One would expect: an unencrypted PKCS#8 key on a supported curve loads, whichever common tool has made it.
#
# What happens: ring takes one encoding only. Java's keytool leaves out the public key, which the format allows, and
# ring requires it, as its documentation says. The certtool of GnuTLS 3.7 puts a zero byte before a private number
# whose highest bit is set, and ring wants exactly 32 bytes, so the same command makes a usable key about every
# other time. `openssl pkey` repairs only the second kind; a pass through `openssl ec` repairs both.
#
# Why it matters: rustls and rcgen load keys through ring, and an operator sees a good key refused, in the case of
# certtool at one renewal and not at the next. Our error messages name the repair.
#
# Needs cargo, a C compiler, openssl, keytool (Debian: default-jre-headless) and certtool, which is unpacked from
# Debian's gnutls-bin if it is missing. Exits with 1 if the behaviour has changed.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
if ! command -v certtool > /dev/null; then
    apt-get -qq download gnutls-bin 2> apt.log || { cat apt.log; exit 2; }
    dpkg -x gnutls-bin_*.deb gnutls
    PATH="$folder/gnutls/usr/bin:$PATH"
fi
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"
[dependencies]
ring = "=0.17.14"
[profile.dev]
debug = false
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::io::{stdin, Read};

use ring::rand::SystemRandom;
use ring::signature::{EcdsaKeyPair, ECDSA_P256_SHA256_ASN1_SIGNING};

fn main() {
    let mut der = Vec::new();
    stdin().read_to_end(&mut der).unwrap();
    match EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &der, &SystemRandom::new()) {
        Ok(_) => println!("accepted"),
        Err(error) => println!("refused ({error})"),
    }
}
RUST
cargo build --quiet
echo "ring 0.17.14, $(java -version 2>&1 | head -n 1), $(certtool --version | head -n 1), $(openssl version)"

# Decodes the PEM block on standard input, without a change to its bytes.
der() { sed -n '/^-----BEGIN/,/^-----END/{/^-----/!p;}' | openssl base64 -d; }
by_ring() { der | cargo run --quiet; }
# The length of the private number in a PKCS#8 file of P-256.
number_len() { der < "$1" | openssl asn1parse -inform DER -strparse 27 | sed -n 's/.* l= *\([0-9]*\) prim: OCTET STRING.*/\1/p'; }

keytool -genkeypair -keyalg EC -groupname secp256r1 -alias db-1 -dname CN=db-1 -keystore db-1.p12 -storepass example 2> keytool.log
openssl pkcs12 -in db-1.p12 -passin pass:example -nocerts -nodes -out keytool.key
for _ in $(seq 40); do
    certtool --generate-privkey --key-type ecdsa --curve secp256r1 --pkcs8 --password= --outfile new.key 2> certtool.log
    number_len new.key >> lengths
    mv new.key "certtool-$(tail -n 1 lengths)-bytes.key"
done
echo "certtool: $(grep -c 33 lengths) of 40 private numbers have 33 bytes"

changed() {
    echo 'ring or one of the tools behaves differently now'
    exit 1
}
# Takes a key file, and the verdicts expected of ring: as made, after `openssl pkey`, and after `openssl ec` too.
check() {
    [ -f "$1" ] && openssl dgst -sha256 -sign "$1" -out signature Cargo.toml || changed
    as_made=$(by_ring < "$1")
    after_pkey=$(openssl pkey -in "$1" | by_ring)
    after_ec=$(openssl ec -in "$1" 2> ec.log | openssl pkey | by_ring)
    echo "$1: OpenSSL signs with it; ring: $as_made; after pkey: $after_pkey; after ec and pkey: $after_ec"
    [ "${as_made%% *} ${after_pkey%% *} $after_ec" = "$2" ] || changed
}
check keytool.key 'refused refused accepted'
check certtool-33-bytes.key 'refused accepted accepted'
check certtool-32-bytes.key 'accepted accepted accepted'
echo 'as described'
