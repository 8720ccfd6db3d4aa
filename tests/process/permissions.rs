//! Every message and every route, against no user, a wrong bucket and each role.
//!
//! The rows come from the message table and the OpenAPI document. The expected users are written here, apart from the
//! permission column, and a row that is not written here must be for admins alone.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use bytes::Bytes;
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketEdit, BucketKey, BucketUpdate, Delete, DeleteBatch, Get, GetBatch, GetSnapshot,
    ItemAction, List, ListItems, Locate, Operation, Outcomes, Put, PutBatch, Query, Scan, SlowRequest, SlowRequests,
    SlowRequestsDescription, Transact, TransactItem, Watch,
};
use cartwheel::message::client::{HistoryClose, HistoryLease, HistoryRead, LeaseStep, LoadChange, LoadStep, LoadWrite};
use cartwheel::message::hello::PeerKind;
use cartwheel::message::{Message, Path, Sender, TABLE, decode_value, encode};
use cartwheel_client::{BucketPolicy, ErrorKind, Password, RequestError, RequestId, Role, UserEdit};

use crate::http::{address_of, basic, send};
use crate::secure::{PASSWORD, Raw, Secure, eventually};

/// Each user may do what the users before it may. All requests name the bucket `default`.
const USERS: [(&str, Option<(Role, &str)>); 6] = [
    ("monitor", None),
    ("elsewhere", Some((Role::Admin, "other"))),
    ("reader", Some((Role::Read, "default"))),
    ("writer", Some((Role::Write, "default"))),
    ("owner", Some((Role::Admin, "default"))),
    ("root", Some((Role::Admin, "*"))),
];

fn first_user_of_message(name: &str) -> &'static str {
    match name {
        "BucketList" | "Status" | "Ring" | "Hints" | "Counters" | "Repair" | "Cluster" | "LayoutHistory" | "Jobs"
        | "BucketSizes" | "Survey" | "Ping" | "SlowRequests" => "monitor",
        "Get" | "GetBatch" | "List" | "Scan" | "Locate" | "Tombstone" | "Watch" | "Query" | "GetSnapshot" => "reader",
        "HistoryRead" | "HistoryClose" | "HistoryLease" | "ListItems" => "reader",
        "Put" | "PutBatch" | "Delete" | "DeleteBatch" | "Transact" | "LoadChange" | "LoadWrite" => "writer",
        // The role is that of the extension's request, and these nodes have no extension.
        "AskExtension" => "monitor",
        "BucketCreate" | "BucketChange" => "owner",
        _ => "root",
    }
}

/// `None` for a route without a login.
fn first_user_of_route(method: &str, path: &str) -> Option<&'static str> {
    Some(match (method, path) {
        (_, "/health/live" | "/health/ready" | "/api/v1/openapi.json") => return None,
        ("get", _) if path.contains("{bucket}") => "reader",
        (_, "/v1/snapshots" | "/v1/buckets/{bucket}/reads") => "reader",
        (_, "/v1/extensions/{extension}/{request}") => "monitor",
        (_, "/v1/buckets/{bucket}/keys/{key}" | "/v1/buckets/{bucket}/writes" | "/v1/transactions") => "writer",
        ("post", _) if path.starts_with("/api/v1/buckets") => "owner",
        (_, "/api/v1/users" | "/api/v1/cluster/plan") => "root",
        ("get", _) => "monitor",
        _ => "root",
    })
}

/// The role backup is beside the others: it has the rights of the reader, and these.
const OF_BACKUPS: [&str; 8] = [
    "HotKeys",
    "KeyLogRead",
    "SliceRead",
    "SliceLeaves",
    "MetadataExport",
    "RepairNow",
    "BackupEnd",
    "post /api/v1/repair",
];

fn users() -> impl Iterator<Item = (&'static str, Option<(Role, &'static str)>)> {
    USERS.into_iter().chain([("nightly", Some((Role::Backup, "*")))])
}

fn may(user: &str, first: &str, request: &str) -> bool {
    if user == "nightly" {
        return OF_BACKUPS.contains(&request) || may("reader", first, request);
    }
    USERS.iter().skip_while(|(name, _)| *name != first).any(|(name, _)| *name == user)
}

/// A body that names the bucket. Other bodies are malformed, so that a permitted command changes nothing.
fn body_of(name: &str) -> Bytes {
    let (bucket, key, context, options) =
        (|| "default".to_owned(), || Bytes::from("key"), Bytes::new, Default::default());
    let (request, issued) = (RequestId::new(1), None);
    let get = Get { bucket: bucket(), key: key(), context: context(), options, part: None };
    let put = Put {
        bucket: bucket(),
        key: key(),
        operation: Operation::store(key(), context()),
        request,
        options,
        issued,
        expiry: None,
    };
    let delete = Delete { bucket: bucket(), key: key(), context: context(), request, options, issued, condition: None };
    match name {
        "Get" => encode(&get),
        "Put" => encode(&put),
        "Delete" => encode(&delete),
        "GetBatch" => encode(&GetBatch { items: vec![get] }),
        "PutBatch" => encode(&PutBatch { items: vec![put] }),
        "DeleteBatch" => encode(&DeleteBatch { items: vec![delete] }),
        "ListItems" => encode(&ListItems { bucket: bucket(), cursor: context(), limit: 1 }),
        "List" => encode(&List { bucket: bucket(), cursor: context(), limit: 1 }),
        "Locate" | "Tombstone" => encode(&Locate { bucket: bucket(), key: key() }),
        "BucketCreate" => encode(&BucketCreate { bucket: BucketPolicy::default_bucket(3), request: 0 }),
        _ => body_without_key(name),
    }
}

fn body_without_key(name: &str) -> Bytes {
    match name {
        "HistoryRead" => encode(&HistoryRead { bucket: "default".to_owned(), ..HistoryRead::default() }),
        "HistoryClose" => encode(&HistoryClose { buckets: vec!["default".to_owned()], backed_up_ms: 0 }),
        "HistoryLease" => encode(&HistoryLease { lease: 1, step: LeaseStep::Begin(vec!["default".to_owned()]) }),
        "LoadChange" => {
            encode(&LoadChange { name: "default".to_owned(), step: LoadStep::Abort(BucketId(0)), request: 0 })
        }
        "LoadWrite" => {
            encode(&LoadWrite { name: "default".to_owned(), load: BucketId(0), first: 0, items: Vec::new() })
        }
        "Watch" => encode(&Watch { bucket: "default".to_owned(), ..Watch::default() }),
        "Scan" => encode(&Scan { bucket: "default".to_owned(), ..Scan::default() }),
        "Query" => encode(&Query { bucket: "default".to_owned(), ..Query::default() }),
        "GetSnapshot" => encode(&GetSnapshot {
            keys: vec![BucketKey { bucket: "default".to_owned(), key: Bytes::from("key") }],
            update: None,
        }),
        "Transact" => {
            let (bucket, key) = ("default".to_owned(), Bytes::from("key"));
            let item = TransactItem { bucket, key, condition: None, action: ItemAction::Delete, expiry: None };
            encode(&Transact { items: vec![item], request: RequestId::new(1) })
        }
        "BucketChange" => encode(&BucketChange {
            name: "default".to_owned(),
            id: None,
            change: BucketEdit::Update(BucketUpdate::default()),
            force: false,
            request: 0,
        }),
        _ => encode(&true),
    }
}

async fn with_users() -> Secure {
    let secure = Secure::start().await;
    for (name, grant) in users() {
        secure.add(name, grant).await;
    }
    secure
}

fn client() -> PeerKind {
    PeerKind::Client("test".to_owned())
}

#[tokio::test]
async fn every_message_and_every_http_route_checks_permissions() {
    let secure = with_users().await;
    check_messages(&secure).await;
    check_routes(&secure).await;
    let log = secure.cluster.logged(1);
    assert!(
        log.lines().any(|line| line.contains("audit") && line.contains("user=reader") && line.contains("LayoutCommit")),
        "{log}"
    );
}

#[tokio::test]
async fn the_slow_log_shows_a_key_only_to_its_readers_and_a_user_only_to_that_user_and_admins() {
    let secure = with_users().await;
    let (endpoint, ask) = (secure.cluster.endpoint(1), SlowRequests {});
    let over_tcp = async |user| {
        let mut raw = Raw::open(&secure.tls, &endpoint).await;
        raw.hello(client(), Some(user)).await.unwrap();
        let log: SlowRequestsDescription =
            decode_value(&raw.ask(SlowRequests::KIND, encode(&ask)).await.unwrap()).unwrap();
        log.requests
    };
    let mut writer = Raw::open(&secure.tls, &endpoint).await;
    writer.hello(client(), Some("writer")).await.unwrap();
    // A batch of a thousand puts of one key takes longer than `repair.slow_request_ms`.
    let put: Put = decode_value(&body_of("Put")).unwrap();
    for round in 0.. {
        let items = (0..1000).map(|number| Put { request: RequestId::new(round * 1000 + number + 2), ..put.clone() });
        writer.ask(PutBatch::KIND, encode(&PutBatch { items: items.collect() })).await.unwrap();
        if !over_tcp("root").await.is_empty() {
            break;
        }
        assert!(round < 100, "no put was slow");
    }
    for (user, sees_key, sees_user) in [
        ("monitor", false, false),
        ("elsewhere", false, false),
        ("reader", true, false),
        ("writer", true, true),
        ("root", true, true),
    ] {
        let login = basic(user, PASSWORD);
        let members = send(&secure.tls, &address_of(&endpoint), "GET /api/v1/slow", &[&login], b"").await.json();
        let over_http: Vec<SlowRequest> = serde_json::from_value(members[0]["reply"]["requests"].clone()).unwrap();
        for requests in [over_tcp(user).await, over_http] {
            let SlowRequest { port, operation, bucket, key, user: sender, address, costs, .. } = &requests[0];
            assert_eq!([port, operation, bucket], ["native", "PutBatch", "default"]);
            assert_eq!((requests.len(), costs.records), (1, 1000), "a batch is one request");
            assert_eq!(key.as_deref(), sees_key.then_some("key"), "{user}");
            assert_eq!((sender.as_deref(), address.is_some()), (sees_user.then_some("writer"), sees_user), "{user}");
        }
    }
}

async fn check_messages(secure: &Secure) {
    let endpoint = secure.cluster.endpoint(1);
    let nobody = Raw::open(&secure.tls, &endpoint).await.hello(client(), None).await;
    std::assert_matches!(nobody, Err(RequestError::Unauthenticated { .. }));
    for entry in TABLE.iter().filter(|entry| entry.path != Path::Handshake) {
        let without_hello = Raw::open(&secure.tls, &endpoint).await.ask(entry.kind, body_of(entry.name)).await;
        assert_eq!(without_hello, Err(RequestError::HelloExpected));
    }
    for (user, _) in users() {
        let mut raw = Raw::open(&secure.tls, &endpoint).await;
        raw.hello(client(), Some(user)).await.unwrap();
        for entry in TABLE.iter().filter(|entry| entry.path != Path::Handshake) {
            let error = match raw.ask(entry.kind, body_of(entry.name)).await {
                Ok(body) if entry.path == Path::Batch => {
                    decode_value::<Outcomes<serde::de::IgnoredAny>>(&body).unwrap().items.remove(0).err()
                }
                outcome => outcome.err(),
            };
            if entry.sender == Sender::Node {
                assert_eq!(error, Some(RequestError::UnknownKind { kind: entry.kind.0 }));
                continue;
            }
            let is_forbidden = matches!(error, Some(RequestError::Forbidden { .. }));
            assert_eq!(
                !is_forbidden,
                may(user, first_user_of_message(entry.name), entry.name),
                "{} by {user}: {error:?}",
                entry.name
            );
        }
    }
}

async fn check_routes(secure: &Secure) {
    let address = address_of(&secure.cluster.endpoint(1));
    let document = send(&secure.tls, &address, "GET /api/v1/openapi.json", &[], b"").await.json();
    let paths = document["paths"].as_object().unwrap();
    assert!(paths.len() > 20);
    for (path, methods) in paths {
        for method in methods.as_object().unwrap().keys() {
            let line =
                format!("{} {}", method.to_uppercase(), path.replace("{bucket}", "default").replace(['{', '}'], ""));
            let body: &[u8] = match (&**method, &**path) {
                ("post", "/api/v1/buckets") => br#"{"name":"default"}"#,
                ("post", "/v1/transactions") => br#"{"items":[{"bucket":"default","key":"key","delete":true}]}"#,
                ("post", "/v1/snapshots") => br#"{"keys":[{"bucket":"default","key":"key"}]}"#,
                ("post", _) => b"malformed",
                _ => b"",
            };
            let (first, json) = (first_user_of_route(method, path), "Content-Type: application/json");
            let nobody = send(&secure.tls, &address, &line, &[json], body).await.status;
            assert_eq!(nobody, if first.is_some() { 401 } else { 200 }, "{line}");
            for (user, _) in users() {
                let status = send(&secure.tls, &address, &line, &[json, &basic(user, PASSWORD)], body).await.status;
                assert_ne!(status, 401);
                assert_eq!(
                    status != 403,
                    first.is_none_or(|first| may(user, first, &format!("{method} {path}"))),
                    "{line} by {user}: {status}"
                );
            }
        }
    }
}

#[tokio::test]
async fn a_revocation_reaches_an_open_connection_and_no_secret_reaches_a_log() {
    let secure = Secure::start().await;
    secure.add("shop", Some((Role::Write, "default"))).await;
    let shop = secure.builder(2).login("shop", PASSWORD).build().await.unwrap().bucket("default");
    shop.put("cart", "a secret value").await.unwrap();

    secure.admin.change_user("shop", UserEdit::Revoke { bucket: "default".to_owned() }).await.unwrap();
    let refused = eventually(async || shop.get("cart").await.err()).await;
    assert_eq!(refused.to_string(), r#"shop needs the role read on the bucket "default""#);
    secure.admin.change_user("shop", UserEdit::Password(Password("battery staple".to_owned()))).await.unwrap();
    let ended = eventually(async || shop.client().status().await.err()).await;
    std::assert_matches!(ended.refusal(), Some(RequestError::Unauthenticated { .. }), "{ended}");
    let old = secure.builder(2).login("shop", PASSWORD).build().await.unwrap_err();
    assert_eq!(old.kind(), ErrorKind::NotAllowed, "{old}");

    check_secrets(&secure);
}

#[tokio::test]
async fn a_lone_node_knows_its_users_and_is_ready() {
    let mut secure = Secure::start().await;
    secure.add("stays", Some((Role::Write, "*"))).await;
    secure.cluster.kill_all().await;
    secure.cluster.start_node(3);
    let alone = eventually(async || secure.builder(3).login("stays", PASSWORD).build().await.ok()).await;
    alone.bucket("default").put("cart", "alone").w(1).await.unwrap();
    let address = address_of(&secure.cluster.endpoint(3));
    eventually(async || (send(&secure.tls, &address, "GET /health/ready", &[], b"").await.status == 200).then_some(()))
        .await;
    let health = send(&secure.tls, &address, "GET /health/cluster", &[&basic("stays", PASSWORD)], b"").await;
    assert_eq!((health.status, health.json()["verdict"].as_str()), (503, Some("unavailable")));
}

fn check_secrets(secure: &Secure) {
    let logs: String = (1..=3).map(|node| secure.cluster.logged(node)).collect();
    assert!(logs.contains("user=admin") && logs.contains("Revoke") && logs.contains("login failed"), "{logs}");
    let secret = fs::read_to_string(secure.path("node-1/cluster.secret")).unwrap();
    for secret in [PASSWORD, "battery staple", "a secret value", "$argon2", secret.trim()] {
        assert!(!logs.contains(secret), "{secret} in {logs}");
    }
    for file in ["ca/ca.key", "admin/client.key", "node-1/node.key", "node-1/cluster.secret"] {
        assert_eq!(fs::metadata(secure.path(file)).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
