//! Transactions and queries through the client library, HTTP and the command line, and what they meet in a cluster.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{Bucket, BucketPolicy, ConflictRule, Error, RequestError, Role, TcpConnect};
use futures::future::{join, join_all};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;

use crate::backup::until_complete;
use crate::cluster::{Cluster, directory};
use crate::command::{Ended, run};
use crate::http;
use crate::secure::{PASSWORD, Secure, eventually};

async fn on(cluster: &Cluster, words: &str) -> Ended {
    let endpoint = cluster.endpoint(1);
    let mut words = Vec::from_iter(words.split(' '));
    let at = words.iter().position(|word| *word == "--").unwrap_or(words.len());
    words.splice(at..at, ["--endpoint", &endpoint]);
    run(&words).await
}

async fn start() -> (Cluster, Bucket) {
    let cluster = Cluster::start().await;
    on(&cluster, "bucket create shop --linearizable --partitioned").await.ok();
    let bucket = cluster.client().await.bucket("shop");
    (cluster, bucket)
}

async fn text_of(bucket: &Bucket, key: &str) -> Option<Bytes> {
    bucket.get(key).await.unwrap().value().unwrap().cloned()
}

#[tokio::test]
async fn an_order_on_the_command_line_is_placed_whole_and_once() {
    let (cluster, shop) = start().await;
    on(&cluster, "transact -- put shop stock/towel 3 + put shop stock/soap 1").await.ok();
    let order = |id: &str| {
        let stock = "add shop stock/towel -1 --bound 0 + add shop stock/soap -1 --bound 0";
        format!("transact --request-id {id} -- {stock} + put shop alice/{id} open --if-absent")
    };
    let placed = on(&cluster, &order("first")).await.ok();
    assert_eq!(on(&cluster, &order("first")).await.ok(), placed);
    let refused = on(&cluster, &order("second")).await.failed(3);
    assert!(refused.contains("item 1") && refused.contains("bound"), "{refused}");
    assert!(on(&cluster, "transact --request-id first -- delete shop alice/first").await.failed(3).contains("own id"));
    assert_eq!(on(&cluster, "query shop stock").await.ok(), "stock/soap\t0\nstock/towel\t2\n");
    assert_eq!(on(&cluster, "query shop stock --reverse --limit 1").await.stdout, "stock/towel\t2\n");
    let snapshot = on(&cluster, "transact -o json -- get shop alice/first + get shop alice/second").await.json();
    assert_eq!((&snapshot["items"][0]["values"], &snapshot["items"][1]["values"]), (&json!(["b3Blbg=="]), &json!([])));

    for _ in 0..2 {
        assert_eq!(on(&cluster, "counter add shop stock/soap 5 --request-id delivery").await.ok().trim(), "5");
    }
    assert_eq!(text_of(&shop, "stock/soap").await.unwrap(), "5");
    assert!(on(&cluster, "transact -- put default key 1").await.stderr.contains("--linearizable"));
    assert!(on(&cluster, "query default alice").await.stderr.contains("--partitioned"));
    assert!(on(&cluster, "put shop alice 1").await.stderr.contains("sort key"));
}

#[tokio::test]
async fn transactions_snapshots_and_queries_have_routes() {
    let (cluster, _) = start().await;
    let address = http::address_of(&cluster.endpoint(2));
    let post = async |path: &str, body: serde_json::Value| {
        let (line, body) = (format!("POST /v1/{path}"), body.to_string());
        http::send(&TcpConnect, &address, &line, &["Content-Type: application/json"], body.as_bytes()).await
    };
    let create = |key: &str| json!({ "bucket": "shop", "key": key, "put": "open", "if_exists": false });
    let created = post("transactions", json!({ "items": [create("bob/1"), create("bob/2")] })).await.json();
    let refused = post("transactions", json!({ "items": [create("bob/3"), create("bob/2")] })).await;
    assert_eq!((refused.status, &refused.json()["item"]), (409, &json!(1)));
    let misspelled = json!({ "bucket": "shop", "key": "bob/1", "delete": true, "if_verison": "1" });
    assert_eq!(post("transactions", json!({ "items": [misspelled] })).await.status, 400);

    let keys = json!({ "keys": [{ "bucket": "shop", "key": "bob/2" }] });
    assert_eq!(post("snapshots", keys).await.json()["items"][0]["version"], created["items"][1]["version"]);
    let page = async |query: &str| {
        let line = format!("GET /v1/buckets/shop/partitions/bob?reverse=true{query}");
        http::send(&TcpConnect, &address, &line, &[], b"").await.json()
    };
    let first = page("&limit=1").await;
    let last = page(&format!("&cursor={}", first["next"].as_str().unwrap())).await;
    assert_eq!((&first["items"][0]["key"], &last["items"][0]["key"]), (&json!("bob/2"), &json!("bob/1")));
    assert_eq!((last["items"].as_array().unwrap().len(), &last["next"]), (1, &json!(null)));
}

#[tokio::test]
async fn a_former_holder_of_a_lock_can_write_no_more() {
    let (_cluster, shop) = start().await;
    let (client, name) = (shop.client(), "locks/leader");
    let elected = join(shop.next_lock_holder(name, None), shop.lock(name).value("host-1").into_future()).await;
    let (seen, first) = (elected.0.unwrap().unwrap(), elected.1.unwrap());
    assert_eq!(seen.value, "host-1");
    client.transact([first.still_held(), shop.item("jobs/1").put("first")]).await.unwrap();

    shop.delete(name).await.unwrap();
    let _second = shop.lock(name).value("host-2").await.unwrap();
    assert_eq!(shop.next_lock_holder(name, Some(&seen)).await.unwrap().unwrap().value, "host-2");
    let late = client.transact([first.still_held(), shop.item("jobs/1").put("late")]).await.unwrap_err();
    std::assert_matches!(late.refusal(), Some(RequestError::TransactionFailed { item: 0, .. }), "{late}");
    assert_eq!(text_of(&shop, "jobs/1").await.unwrap(), "first");
}

#[tokio::test]
async fn contended_updates_all_commit_and_a_backup_beside_them_is_whole() {
    let (cluster, shop) = start().await;
    let (client, keys) = (shop.client(), [shop.item("a/total"), shop.item("b/total")]);
    let append = |values: &mut [Option<Bytes>]| {
        for value in values {
            *value = Some([value.as_deref().unwrap_or_default(), b"x"].concat().into());
        }
        Ok::<_, Error>(())
    };
    let calls = Cell::new(0);
    let counted = |values: &mut [Option<Bytes>]| {
        calls.set(calls.get() + 1);
        append(values)
    };
    let updates = join_all((0..20).map(|_| client.update_all(&keys, counted))).await;
    assert!(updates.iter().all(Result::is_ok), "{updates:?}");
    assert_eq!(text_of(&shop, "b/total").await.unwrap(), "x".repeat(20));
    // Updates that only race need about 100 calls.
    assert!(calls.get() <= 60, "{} calls", calls.get());

    let place = directory();
    let create = format!("backup create {}", place.path().join("backups").display());
    let busy = async {
        loop {
            client.update_all(&keys, append).await.unwrap();
        }
    };
    let id = client.new_request_id();
    client.transact([shop.item("c/total").add(1)]).request_id(id).await.unwrap();
    let copies = async { (on(&cluster, &create).await, on(&cluster, "export shop -").await) };
    let (backup, export) = tokio::select! { biased; ended = copies => ended, never = busy => never };
    assert!(backup.ok().contains("as they were at"));
    let mut lines = Vec::from_iter(export.ok().lines().map(|line| line.replace("b/total", "a/total")));
    lines.retain(|line| line.contains("a/total"));
    assert!(lines.len() == 2 && lines[0] == lines[1], "{lines:?}");

    let restored = Cluster::start().await;
    let restore = on(&restored, &format!("restore {}", place.path().join("backups").display())).await;
    assert!(restore.code == Some(0) && !restore.stderr.contains("a part of"), "{}", restore.stderr);
    let copy = restored.client().await.bucket("shop");
    copy.client().transact([copy.item("c/total").add(1)]).await.unwrap();
    assert_eq!(text_of(&copy, "c/total").await.unwrap(), "2");
    assert_eq!(text_of(&copy, "a/total").await, text_of(&copy, "b/total").await);
    assert_eq!(copy.query("a").page().await.unwrap().items.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_slow_update_of_a_busy_key_gets_its_turn() {
    let (_cluster, shop) = start().await;
    let other = shop.clone();
    let writer = tokio::spawn(async move { while other.put("a/busy", "quick").await.is_ok() {} });
    let slow = |values: &mut [Option<Bytes>]| {
        std::thread::sleep(Duration::from_millis(700));
        values[0] = Some("slow".into());
        Ok::<_, Error>(())
    };
    shop.client().update_all(&[shop.item("a/busy")], slow).await.unwrap();
    assert!(!writer.is_finished());
}

#[tokio::test]
async fn each_item_needs_its_role_and_request_ids_are_private() {
    let secure = Secure::start().await;
    for name in ["stock", "prices"] {
        let conflict = ConflictRule::Linearizable;
        let policy = BucketPolicy { name: name.to_owned(), conflict, ..BucketPolicy::default_bucket(3) };
        secure.admin.create_bucket(policy).await.unwrap();
    }
    secure.add("clerk", Some((Role::Write, "stock"))).await;
    let clerk = secure.builder(2).login("clerk", PASSWORD).build().await.unwrap();
    let (stock, prices, id) = (clerk.bucket("stock"), clerk.bucket("prices"), clerk.new_request_id());
    let refused = clerk.transact([stock.item("soap").add(1), prices.item("soap").if_absent()]).await.unwrap_err();
    std::assert_matches!(refused.refusal(), Some(RequestError::Forbidden { .. }), "{refused}");
    clerk.transact([stock.item("soap").add(1)]).request_id(id).await.unwrap();
    let admin = &secure.admin;
    let own = admin.transact([admin.bucket("stock").item("soap").add(1)]).request_id(id).await.unwrap();
    assert_eq!(own[0].total, Some(2));
}

#[tokio::test]
async fn a_large_partition_key_is_rebuilt_and_repaired_in_parts() {
    const ITEMS: usize = 10_000;
    let mut cluster = Cluster::start().await;
    on(&cluster, "bucket create events --partitioned --conflict lww").await.ok();
    let events = cluster.client_of(1).await.bucket("events");
    let write = async |numbers: Vec<usize>| {
        let value = |number: usize| format!("{number:0500}");
        let puts = numbers.into_iter().map(|number| events.put(format!("log/{number:05}"), value(number)).send());
        stream::iter(puts).buffer_unordered(200).try_for_each(async |_| Ok(())).await.unwrap();
    };
    write(Vec::from_iter((0..ITEMS).filter(|number| number % 100 > 0))).await;
    cluster.kill(3).await;
    std::fs::remove_dir_all(cluster.data_dir(3)).unwrap();
    cluster.start_node(3);
    until_complete(&mut cluster, 3).await;
    // With as many nodes as replicas, no fallback keeps hints.
    cluster.kill(3).await;
    write(Vec::from_iter((0..ITEMS).step_by(100))).await;
    cluster.start_node(3);
    cluster.serves(3).await;
    let third = cluster.client_of(3).await;
    third.repair_now().await.unwrap();
    let is_repaired = async || third.repair().await.ok()?.peers.iter().find_map(|peer| peer.complete_ms);
    eventually(is_repaired).await;
    assert_eq!(events.query("log").reverse().items().try_collect::<Vec<_>>().await.unwrap().len(), ITEMS);

    cluster.kill(1).await;
    cluster.kill(2).await;
    let events = third.bucket("events");
    let gets = (0..ITEMS).map(|number| events.get(format!("log/{number:05}")).r(1).send());
    let found: Vec<_> = stream::iter(gets).buffer_unordered(200).try_collect().await.unwrap();
    assert_eq!(found.iter().filter(|object| object.is_absent()).count(), 0);
}
