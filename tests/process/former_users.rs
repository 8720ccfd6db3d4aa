//! What deleted users, former users of a bucket, readers of another bucket and decommissioned nodes can still do.

use std::fs;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{Grant, List, MemberChange, RequestError, Role, UserEdit};
use cartwheel::message::hello::{Hello, PROTOCOL_VERSIONS};
use cartwheel::message::{Message, encode};
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Tls};

use crate::backup::{keys, on, put_all, start};
use crate::command::run;
use crate::secure::{PASSWORD, Raw, Secure, eventually};
use crate::tls_refusals::node;

async fn login(secure: &Secure, node: u16, user: &str) -> Client {
    eventually(async || secure.builder(node).login(user, PASSWORD).build().await.ok()).await
}

async fn by_certificate(secure: &Secure, node: u16) -> Result<Client, cartwheel_client::Error> {
    secure.builder(node).tls(Tls::from_directory(secure.path("admin")).unwrap()).build().await
}

#[tokio::test]
async fn a_deleted_admin_does_not_log_in_to_a_wiped_node_and_the_attempts_are_audited() {
    let mut secure = Secure::start().await;
    secure.add("root", Some((Role::Admin, "*"))).await;
    login(&secure, 1, "root").await.change_user("admin", UserEdit::Delete).await.unwrap();
    secure.cluster.kill(3).await;
    fs::remove_dir_all(secure.path("stores/node-3")).unwrap();
    for node in [1, 2] {
        secure.cluster.freeze(node).await;
    }
    secure.cluster.start_node(3);
    let refusal = eventually(async || match by_certificate(&secure, 3).await {
        Ok(_) => panic!("the deleted admin has logged in"),
        Err(error) => Some(error.to_string()).filter(|error| error.contains("accepts logins once")),
    });
    refusal.await;
    for node in [1, 2] {
        secure.cluster.signal(node, "CONT").await;
    }
    login(&secure, 3, "root").await;
    assert!(by_certificate(&secure, 3).await.is_err());
    secure.cluster.logs(3, "login by certificate failed").await;
}

#[tokio::test]
async fn a_command_that_waits_at_a_frozen_node_is_authorized_by_the_newest_users() {
    let secure = Secure::start().await;
    secure.add("former", Some((Role::Admin, "*"))).await;
    let patient = Duration::from_secs(30);
    let former =
        secure.builder(3).login("former", PASSWORD).timeout(patient).attempt_timeout(patient).build().await.unwrap();
    let admin = by_certificate(&secure, 1).await.unwrap();
    secure.cluster.freeze(3).await;
    let grants = vec![Grant { bucket: "*".to_owned(), role: Role::Admin }];
    let deletion = async {
        admin.change_user("former", UserEdit::Delete).await.unwrap();
        secure.cluster.signal(3, "CONT").await;
    };
    let leave = MemberChange { node: NodeId(2), state: MemberState::Leaving };
    let (added, left, ()) = tokio::join!(
        former.change_user("back-door", UserEdit::Add { password: None, grants }),
        former.ask(&leave),
        deletion
    );
    for error in [added.unwrap_err(), left.unwrap_err()] {
        std::assert_matches!(error.refusal(), Some(RequestError::Unauthenticated { .. }), "{error}");
    }
    assert_eq!(admin.users().await.unwrap().len(), 1);
}

#[tokio::test]
async fn the_roles_on_a_bucket_outlast_its_truncation_and_end_with_its_deletion() {
    let secure = Secure::start().await;
    let policy = cartwheel::bucket::Bucket { name: "team".to_owned(), ..cartwheel::bucket::Bucket::default_bucket(3) };
    secure.admin.create_bucket(policy.clone()).await.unwrap();
    secure.add("former", Some((Role::Read, "team"))).await;
    let team = login(&secure, 1, "former").await.bucket("team");
    secure.admin.truncate_bucket("team").await.unwrap();
    team.get("plan").await.unwrap();
    secure.admin.delete_bucket("team").await.unwrap();
    secure.admin.create_bucket(policy).await.unwrap();
    let refused = eventually(async || team.get("plan").await.err()).await;
    std::assert_matches!(refused.refusal(), Some(RequestError::Forbidden { .. }), "{refused}");
}

#[tokio::test]
async fn the_admin_of_one_bucket_merges_no_raw_increments() {
    let secure = Secure::start().await;
    secure.add("owner", Some((Role::Admin, "default"))).await;
    let refused =
        login(&secure, 1, "owner").await.bucket("default").counter("page").merge(Bytes::new()).await.unwrap_err();
    std::assert_matches!(refused.refusal(), Some(RequestError::Forbidden { .. }), "{refused}");
}

#[tokio::test]
async fn a_cursor_shows_no_key_and_is_refused_by_another_cluster() {
    let (cluster, other) = (start(1, 4).await, start(1, 4).await);
    let client = cluster.client().await;
    put_all(&client.bucket("default"), &keys("a-telling-key", 10)).await;
    let list = List { bucket: "default".to_owned(), cursor: Bytes::new(), limit: 1 };
    let cursor = client.ask(&list).await.unwrap().next;
    assert!(!cursor.is_empty() && !String::from_utf8_lossy(&cursor).contains("a-telling-key"));
    let refused = other.client().await.ask(&List { cursor, ..list }).await.unwrap_err();
    std::assert_matches!(refused.refusal(), Some(RequestError::BadCursor(_)), "{refused}");
}

#[tokio::test]
async fn the_certificate_of_a_decommissioned_node_opens_no_link_until_the_node_joins_again() {
    let mut secure = Secure::of(4).await;
    let admin = secure.path("admin").display().to_string();
    for words in [&["cluster", "leave", "3"][..], &["cluster", "commit"]] {
        on(&secure.cluster, &[words, &["--tls", &admin]].concat()).await.ok();
    }
    assert_eq!(secure.cluster.ends(3).await, Some(0));
    let read = |name| fs::read(secure.path(name)).unwrap();
    let tls = Tls::from_pem(&read("ca/ca.crt"), Some((&read("node-3/node.crt"), &read("node-3/node.key")))).unwrap();
    let refused = Raw::open(&tls, &secure.cluster.bridge(1)).await.hello(node(3), None).await;
    std::assert_matches!(refused, Err(RequestError::Decommissioned { .. }));
    let foreign = Hello { versions: PROTOCOL_VERSIONS, cluster: Some(vec![8; 16]), peer_kind: node(3), login: None };
    let refused = Raw::open(&tls, &secure.cluster.bridge(1)).await.ask(Hello::KIND, encode(&foreign)).await;
    std::assert_matches!(refused, Err(RequestError::WrongCluster { .. }));

    secure.cluster.start_node(3);
    assert_eq!(secure.cluster.ends(3).await, Some(0));
    on(&secure.cluster, &["cluster", "join", "3", "--tls", &admin]).await.ok();
    secure.cluster.start_node(3);
    let is_linked = async || {
        let status = by_certificate(&secure, 3).await.ok()?.status().await.ok()?;
        status.peers.iter().all(|peer| peer.links_up > 0).then_some(())
    };
    eventually(is_linked).await;
}

#[tokio::test]
async fn the_certificate_of_a_deleted_user_does_not_log_in_a_namesake_but_a_new_one_does() {
    let secure = Secure::start().await;
    let add = async |certificate: &str| {
        let (ca, out) = (secure.path("ca"), secure.path(certificate));
        run(&["cert", "client", "ann", "--ca", ca.to_str().unwrap(), "--dir", out.to_str().unwrap()]).await.ok();
        secure.admin.change_user("ann", UserEdit::Add { password: None, grants: Vec::new() }).await.unwrap();
    };
    let log_in = async |certificate: &str| {
        secure.builder(1).tls(Tls::from_directory(secure.path(certificate)).unwrap()).build().await
    };
    add("first").await;
    eventually(async || log_in("first").await.ok()).await;
    secure.admin.change_user("ann", UserEdit::Delete).await.unwrap();
    add("second").await;
    eventually(async || log_in("second").await.ok()).await;
    let refusal = log_in("first").await.unwrap_err().to_string();
    assert!(refusal.contains("issue a new one"), "{refusal}");
}
