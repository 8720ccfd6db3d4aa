//! Wrong certificates, wrong passwords and stalled handshakes get typed refusals, while other clients are served.

use std::fs;
use std::time::Instant;

use cartwheel::fixed_settings::FixedSettings;
use cartwheel::message::hello::{PeerKind, RebuildState};
use cartwheel::node::{IncarnationId, NodeId, StoreId};
use cartwheel::version::SecretDigest;
use cartwheel_client::{Client, Error, ErrorKind, RequestError, TcpConnect, Tls};
use futures::future::join_all;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};

use crate::command::run;
use crate::http::{address_of, basic, send};
use crate::secure::{PASSWORD, Raw, Secure, eventually};

/// Trusts the cluster's CA, and has a certificate for this name that the CA in `ca` has signed until this year.
fn signed(secure: &Secure, ca: &str, name: &str, until: i32) -> Tls {
    let read = |file: &str| fs::read_to_string(secure.path(file)).unwrap();
    let ca_key = KeyPair::from_pem(&read(&format!("{ca}/ca.key"))).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&read(&format!("{ca}/ca.crt")), ca_key).unwrap();
    let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_after = date_time_ymd(until, 1, 1);
    let certificate = params.signed_by(&key, &issuer).unwrap().pem();
    Tls::from_pem(read("ca/ca.crt").as_bytes(), Some((certificate.as_bytes(), key.serialize_pem().as_bytes()))).unwrap()
}

pub fn node(node: u64) -> PeerKind {
    PeerKind::Node {
        node: NodeId(node),
        store: StoreId(1),
        incarnation: IncarnationId(1),
        address: String::new(),
        lane: 0,
        settings: FixedSettings {
            members: Vec::new(),
            partitions: 256,
            secret: SecretDigest([0; 16]),
            second_secret: None,
            founding_version: None,
        },
        state: RebuildState::Complete,
        remembered: None,
        growth: None,
        generation: Default::default(),
    }
}

#[tokio::test]
async fn plaintext_and_stalled_handshakes_are_refused() {
    let secure = Secure::start().await;
    let (endpoint, bridge) = (secure.cluster.endpoint(1), secure.cluster.bridge(1));
    let mut stalled = Raw::open(&secure.tls, &endpoint).await;

    let plain = Client::builder().endpoints([&endpoint]).build().await.unwrap_err();
    assert_eq!(plain.refusal(), Some(&RequestError::TlsRequired));
    assert_eq!(Raw::open(&TcpConnect, &bridge).await.hello(node(2), None).await, Err(RequestError::TlsRequired));
    assert_eq!(send(&TcpConnect, &address_of(&endpoint), "GET /metrics", &[], b"").await.problem(), "400 TlsRequired");
    let leaked = Client::builder().endpoints([&endpoint]).login("admin", PASSWORD).build().await;
    std::assert_matches!(leaked, Err(Error::LoginWithoutTls));
    std::assert_matches!(stalled.reply().await, Err(RequestError::BadFrame { cause }) if cause.contains("no handshake"));
}

#[tokio::test]
async fn wrong_certificates_are_refused() {
    let secure = Secure::start().await;
    let bridge = secure.cluster.bridge(1);

    run(&["cert", "ca", "--dir", secure.path("foreign").to_str().unwrap()]).await.ok();
    let with = async |tls| secure.builder(1).tls(tls).build().await;
    with(signed(&secure, "ca", "admin", 2999)).await.unwrap();
    for (tls, cause) in [
        (signed(&secure, "foreign", "admin", 2999), "UnknownCA"),
        (signed(&secure, "ca", "admin", 2001), "CertificateExpired"),
        (signed(&secure, "ca", "stranger", 2999), "not a user"),
        (Tls::from_directory(secure.path("foreign")).unwrap(), "UnknownIssuer"),
    ] {
        let refused = with(tls).await.unwrap_err();
        assert!(refused.kind() == ErrorKind::NotAllowed && refused.to_string().contains(cause), "{refused}");
    }

    // A user's certificate, another node's and none at all open no link as node 2.
    for tls in [signed(&secure, "ca", "admin", 2999), signed(&secure, "ca", "node-3", 2999), secure.tls.clone()] {
        let refused = Raw::open(&tls, &bridge).await.hello(node(2), None).await.unwrap_err();
        assert_eq!(refused.to_string(), "not authenticated: a link from node-2 needs the certificate of node-2");
    }
}

#[tokio::test]
async fn a_flood_of_wrong_passwords_is_slowed_and_counted_while_others_are_served() {
    let secure = Secure::start().await;
    secure.add("victim", None).await;
    secure.add("monitor", None).await;
    let address = address_of(&secure.cluster.endpoint(1));
    let get = async |user: &str, password: &str| {
        send(&secure.tls, &address, "GET /metrics", &[&basic(user, password)], b"").await
    };
    let metric = async |name: &str| {
        let page = String::from_utf8(get("monitor", PASSWORD).await.body).unwrap();
        let line = page.lines().find(|line| line.starts_with(name)).unwrap();
        line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()
    };
    let (memory, failed) = (metric("cartwheel_resident_memory_bytes").await, metric("cartwheel_failed_logins").await);
    let began = Instant::now();
    let flood = (0..200).map(async |guess| match guess % 2 {
        0 => get("victim", &format!("guess {guess}")).await.problem(),
        _ => get(&format!("user-{guess}"), PASSWORD).await.problem(),
    });
    let served = async {
        for _ in 0..10 {
            secure.admin.bucket("default").put("key", "value").await.unwrap();
            assert_eq!(get("monitor", PASSWORD).await.status, 200);
        }
    };
    let (refusals, ()) = tokio::join!(join_all(flood), served);
    let seconds = began.elapsed().as_secs() as usize;
    let checked = refusals.iter().filter(|refusal| *refusal == "401 Unauthenticated").count();
    assert_eq!(refusals.iter().filter(|refusal| *refusal == "503 Overloaded").count(), 200 - checked);
    let at_victim = refusals.iter().step_by(2);
    let guesses = at_victim.filter(|refusal| *refusal == "401 Unauthenticated").count();
    assert!(guesses <= seconds, "{guesses} guesses in {seconds} s");
    assert_ne!(checked, 0);
    assert_eq!(metric("cartwheel_failed_logins").await - failed, checked as f64);
    assert!(metric("cartwheel_resident_memory_bytes").await - memory < 100e6);
    assert_eq!(get("victim", PASSWORD).await.status, 200);
}

#[tokio::test]
async fn a_new_certificate_is_used_without_a_restart_and_a_wrong_one_is_not() {
    let mut secure = Secure::start().await;
    let (ca, dir) = (secure.path("ca"), secure.path("node-1"));
    let sign = async |node| {
        run(&[
            "cert",
            "node",
            node,
            "other.test",
            "--days",
            "2",
            "--ca",
            ca.to_str().unwrap(),
            "--dir",
            dir.to_str().unwrap(),
        ])
        .await
        .ok()
    };
    sign("2").await;
    secure.cluster.logs(1, "belongs to node-2, but this is node-1").await;
    let (admin, address) = (signed(&secure, "ca", "admin", 2999), address_of(&secure.cluster.endpoint(1)));
    let expiry = async || {
        let page = String::from_utf8(send(&admin, &address, "GET /metrics", &[], b"").await.body).unwrap();
        page.lines().find(|line| line.contains("certificate=\"node\"")).unwrap().to_owned()
    };
    let before = expiry().await;
    sign("1").await;
    eventually(async || Some(expiry().await).filter(|after| *after != before)).await;
}
