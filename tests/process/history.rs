//! The history of a bucket through the command line and the client library.

use std::process::Stdio;
use std::time::{Duration, Instant, UNIX_EPOCH};

use cartwheel::message::client::HistoryClose;
use cartwheel_client::{Bucket, Change};
use futures::future::join_all;

use crate::cluster::{Cluster, directory};
use crate::command::{Ended, program, run};

async fn on(cluster: &Cluster, words: &str) -> Ended {
    let endpoint = cluster.endpoint(1);
    run(&Vec::from_iter(words.split(' ').chain(["--endpoint", &endpoint]))).await
}

/// Waits until the history has so many changes.
async fn changes(bucket: &Bucket, count: usize) -> Vec<Change> {
    let (mut history, mut changes) = (bucket.history(), Vec::new());
    let read = async {
        while changes.len() < count {
            changes.extend(history.next().await.unwrap().changes);
        }
    };
    tokio::time::timeout(Duration::from_secs(60), read).await.unwrap();
    changes
}

/// The lines without their positions and times.
fn lines(printed: &str) -> Vec<&str> {
    printed.lines().map(|line| line.splitn(3, '\t').last().unwrap()).collect()
}

#[tokio::test]
async fn the_command_line_prints_each_change_once_until_the_history_ends() {
    let cluster = Cluster::start().await;
    assert!(on(&cluster, "bucket create carts --history 7d").await.stderr.contains("needs a linearizable bucket"));
    for _ in 0..2 {
        on(&cluster, "bucket create orders --linearizable --history 7d").await.ok();
    }
    let (orders, folder) = (cluster.client().await.bucket("orders"), directory());
    let resume = format!("changes orders --once --cursor-file {}", folder.path().join("cursor").display());
    on(&cluster, "put orders 7 open").await.ok();
    on(&cluster, "put orders 7 paid --if-value open").await.ok();
    assert_eq!(lines(&on(&cluster, &resume).await.ok()), ["write\t7\t-\topen", "write\t7\topen\tpaid"]);
    on(&cluster, "put orders 8 open --ttl 1s").await.ok();
    changes(&orders, 4).await;
    assert_eq!(lines(&on(&cluster, &resume).await.ok()), ["write\t8\t-\topen", "expiry\t8\topen\t-"]);
    let recent = on(&cluster, "changes orders --once --key 7 --since 1h").await;
    assert!(recent.stderr.contains("the history is complete only from"), "{}", recent.stderr);
    assert_eq!(lines(&recent.ok()).len(), 2);
    assert_eq!(on(&cluster, "changes orders --once --since 2100-01-01T00:00:00Z").await.ok(), "");

    assert!(on(&cluster, "erase").await.ok().contains("The history of orders keeps its values"));
    assert!(on(&cluster, "bucket update orders --feed=false").await.stderr.contains("needs the change feed"));
    for retention in ["off", "10s"] {
        let unconfirmed = on(&cluster, &format!("bucket update orders --history {retention}")).await;
        assert!(unconfirmed.stderr.contains("--yes"), "{}", unconfirmed.stderr);
    }
    on(&cluster, "bucket update orders --history off --yes").await.ok();
    assert!(on(&cluster, &resume).await.stderr.contains("it has none"));
    assert!(!on(&cluster, "erase").await.ok().contains("keeps its values"));
    on(&cluster, "bucket update orders --history 1d").await.ok();
    assert!(on(&cluster, &resume).await.stderr.contains("read without a cursor"));
    on(&cluster, "delete orders 7").await.ok();
    assert_eq!(lines(&on(&cluster, "changes orders --once").await.ok()), ["write\t7\tpaid\t-"]);
}

#[tokio::test]
async fn a_hot_key_has_each_increment_in_order() {
    let cluster = Cluster::start().await;
    on(&cluster, "bucket create counts --linearizable --history 1h").await.ok();
    let counts = cluster.client().await.bucket("counts");
    let increments = async |_| {
        for _ in 0..100 {
            counts.counter("hot").add(1).await.unwrap();
        }
    };
    join_all((0..20).map(increments)).await;
    let totals = changes(&counts, 2000).await.into_iter().map(|change| change.new.unwrap().bytes);
    assert!(totals.eq((1..=2000).map(|total: u32| total.to_string())));
}

/// A time in RFC 3339 after all writes so far, and before all later ones.
async fn mark(cluster: &Cluster, bucket: &str) -> String {
    let close = HistoryClose { buckets: vec![bucket.to_owned()], backed_up_ms: 0 };
    let time_ms = cluster.client().await.ask(&close).await.unwrap().time_ms;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms)).to_string()
}

/// The values of the keys a to d, with `-` for none.
async fn state(cluster: &Cluster, bucket: &str) -> String {
    let (bucket, mut values) = (cluster.client().await.bucket(bucket), Vec::new());
    for key in ["a", "b", "c", "d"] {
        let value = bucket.get(key).await.unwrap().values.pop();
        values.push(value.map_or("-".to_owned(), |value| value.bytes.escape_ascii().to_string()));
    }
    values.join(" ")
}

async fn all(cluster: &Cluster, commands: &[&str]) {
    for words in commands {
        on(cluster, words).await.ok();
    }
}

#[tokio::test]
async fn a_bucket_is_restored_to_a_time_and_after_its_truncation_or_deletion() {
    let cluster = Cluster::start().await;
    all(
        &cluster,
        &["bucket create orders --linearizable --history 7d", "put orders a 1", "put orders b 1", "put orders c 1"],
    )
    .await;
    let good = mark(&cluster, "orders").await;
    all(&cluster, &["put orders a bad", "put orders a worse", "delete orders b", "put orders d bad"]).await;
    let restored = on(&cluster, &format!("restore --bucket orders --at {good} --as before")).await.ok();
    assert!(restored.replace('\n', " ").contains("undid the changes of 3 keys"), "{restored}");
    assert_eq!(state(&cluster, "before").await, "1 1 1 -");
    assert!(on(&cluster, &format!("restore --bucket orders --at {good}")).await.stderr.contains("--as"));
    for outside in ["2020-01-01T00:00:00Z", "2100-01-01T00:00:00Z"] {
        let refused = on(&cluster, &format!("restore --bucket orders --at {outside} --as never")).await.stderr;
        assert!(refused.replace('\n', " ").contains("but only 20"), "{refused}");
    }
    assert!(on(&cluster, "restore --bucket orders").await.stderr.contains("--at"));
    assert!(on(&cluster, "restore orders --at 1m").await.stderr.contains("`--bucket orders`"));

    assert!(on(&cluster, "bucket truncate orders --yes").await.stderr.contains("restore"));
    assert_eq!(state(&cluster, "orders").await, "- - - -");
    let listed = on(&cluster, "bucket list").await.ok();
    let deleted = listed.split_whitespace().find(|word| word.starts_with("@deleted.orders.")).unwrap();
    assert!(on(&cluster, &format!("put {deleted} a 2")).await.stderr.contains("only the nodes write"));
    on(&cluster, &format!("restore --bucket orders --at {good} --as earlier")).await.ok();
    assert_eq!(state(&cluster, "earlier").await, "1 1 1 -");
    on(&cluster, "restore --bucket orders").await.ok();
    assert_eq!(state(&cluster, "orders").await, "worse - 1 bad");
    assert!(on(&cluster, "restore --bucket orders").await.stderr.contains("has new keys since"));

    all(&cluster, &["put orders b 2", "bucket delete orders --yes"]).await;
    let several = on(&cluster, "restore --bucket orders").await.failed(3);
    let names = Vec::from_iter(several.split([' ', ',']).filter(|word| word.starts_with("@deleted.orders.")));
    assert!(names.len() == 2 && names[0] == deleted, "{several}");
    on(&cluster, &format!("restore --bucket {}", names[1])).await.ok();
    assert_eq!(state(&cluster, "orders").await, "worse 2 1 bad");
    assert!(
        cluster.client().await.buckets().await.unwrap().iter().any(|own| own.name == "orders" && own.has_history())
    );
    on(&cluster, "bucket delete orders --yes --purge").await.ok();
    let listed = on(&cluster, "bucket list --all").await.ok();
    assert!(!listed.contains("orders"), "{listed}");
    assert!(on(&cluster, "restore --bucket orders").await.stderr.contains("of a backup"));
    assert!(on(&cluster, "bucket delete before --yes").await.stderr.contains("no way back"));
}

#[tokio::test]
async fn the_nodes_purge_a_deleted_bucket_at_the_end_of_its_retention() {
    let cluster = Cluster::start().await;
    all(&cluster, &["bucket create orders --linearizable --history 10s", "put orders a 1"]).await;
    let (client, began) = (cluster.client().await, Instant::now());
    on(&cluster, "bucket delete orders --yes").await.ok();
    while client.buckets().await.unwrap().iter().any(|bucket| bucket.name.contains("orders")) {
        assert!(began.elapsed() < Duration::from_secs(90));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert!(began.elapsed() > Duration::from_secs(9));
}

/// Runs `backup follow` until the backups can restore a time.
async fn follow_until(cluster: &Cluster, location: &str, time: &str) {
    let wanted = humantime::parse_rfc3339(time).unwrap().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let has_arrived = async {
        loop {
            let listed: serde_json::Value =
                serde_json::from_str(&on(cluster, &format!("backup list {location} -o json")).await.ok()).unwrap();
            if listed[0]["latest_ms"].as_u64() >= Some(wanted) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let words = format!("backup follow {location} --interval 200ms");
    tokio::select! {
        biased;
        ended = on(cluster, &words) => panic!("{}", ended.stderr),
        () = has_arrived => {}
    }
}

#[tokio::test]
async fn a_followed_backup_brings_back_a_lost_cluster_at_any_instant() {
    let (cluster, folder) = (Cluster::start().await, directory());
    let location = folder.path().display().to_string();
    all(
        &cluster,
        &["bucket create orders --linearizable --history 7d", "put orders a 1", "put orders b 1", "put orders c 1"],
    )
    .await;
    let backup = on(&cluster, &format!("backup create {location}")).await;
    assert!(backup.ok().contains("The linearizable buckets are as they were at"));
    all(&cluster, &["put orders a 2", "delete orders b"]).await;
    let middle = mark(&cluster, "orders").await;
    follow_until(&cluster, &location, &middle).await;
    all(&cluster, &["put orders a 3", "put orders b 3", "delete orders c", "put orders d 3"]).await;
    follow_until(&cluster, &location, &mark(&cluster, "orders").await).await;
    on(&cluster, &format!("restore {location} --bucket orders --at {middle} --as middle")).await.ok();
    assert_eq!(state(&cluster, "middle").await, "2 - 1 -");
    let refused = on(&cluster, &format!("restore {location} --bucket default --at {middle} --as never")).await;
    assert!(refused.stderr.replace('\n', " ").contains("leave out --at"), "{}", refused.stderr);
    drop(cluster);

    let at_middle = Cluster::start().await;
    assert!(on(&at_middle, &format!("restore {location} --at 2020-01-01T00:00:00Z")).await.stderr.contains("only"));
    on(&at_middle, &format!("restore {location} --at {middle}")).await.ok();
    assert_eq!(state(&at_middle, "orders").await, "2 - 1 -");
    drop(at_middle);

    let newest = Cluster::start().await;
    on(&newest, &format!("restore {location}")).await.ok();
    assert_eq!(state(&newest, "orders").await, "3 3 - 3");
    all(&newest, &["put orders a 4 --if-value 3", "put orders c 4 --if-absent"]).await;
    assert_eq!(lines(&on(&newest, "changes orders --once").await.ok()), ["write\ta\t3\t4", "write\tc\t-\t4"]);

    // Without its first file, the chain must not pass for a shorter one.
    let backup = std::fs::read_dir(folder.path().join("changes")).unwrap().next().unwrap().unwrap().path();
    std::fs::remove_file(std::fs::read_dir(backup).unwrap().map(|file| file.unwrap().path()).min().unwrap()).unwrap();
    assert!(on(&newest, &format!("backup verify {location}")).await.stderr.contains("missing"));
    assert!(on(&newest, &format!("restore {location} --bucket orders --as never")).await.stderr.contains("missing"));
    on(&newest, &format!("restore {location} --bucket orders --as copied --partial")).await.ok();
    assert_eq!(state(&newest, "copied").await, "1 1 1 -");
}

#[tokio::test]
async fn a_backup_is_followed_past_a_purge_and_a_restore_names_the_time_of_the_purged_bucket() {
    let (cluster, folder) = (Cluster::start().await, directory());
    let location = folder.path().display().to_string();
    for bucket in ["orders", "stock"] {
        all(&cluster, &[&format!("bucket create {bucket} --linearizable --history 7d"), &format!("put {bucket} a 1")])
            .await;
        mark(&cluster, bucket).await;
    }
    let created: serde_json::Value =
        serde_json::from_str(&on(&cluster, &format!("backup create {location} -o json")).await.ok()).unwrap();
    let restore = format!("restore {location} --backup {}", created["backup"].as_str().unwrap());
    all(&cluster, &["put stock a 2"]).await;
    follow_until(&cluster, &location, &mark(&cluster, "stock").await).await;
    all(&cluster, &["put stock a 3", "put orders a 3"]).await;
    let late = mark(&cluster, "orders").await;
    all(&cluster, &["bucket delete stock --purge --yes"]).await;
    follow_until(&cluster, &location, &late).await;

    on(&cluster, &format!("{restore} --bucket orders --at {late} --as orders-copy")).await.ok();
    assert_eq!(state(&cluster, "orders-copy").await, "3 - - -");
    let refused = on(&cluster, &format!("{restore} --bucket stock --at {late}")).await;
    assert!(refused.stderr.replace('\n', " ").contains("has stock only up to"), "{}", refused.stderr);
    let report = on(&cluster, &format!("{restore} --bucket stock")).await.ok();
    assert!(report.contains("But stock is as it was at"), "{report}");
    assert_eq!(state(&cluster, "stock").await, "2 - - -");
}

#[tokio::test]
async fn a_history_over_the_quota_refuses_overwrites_but_no_delete() {
    let cluster = Cluster::start().await;
    on(&cluster, "bucket create orders --linearizable --history 7d --quota 100kB").await.ok();
    let (orders, began) = (cluster.client().await.bucket("orders"), Instant::now());
    let refusal = loop {
        match orders.put("a", vec![0; 10_000]).await {
            Ok(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            Err(error) => break error.to_string(),
        }
        assert!(began.elapsed() < Duration::from_secs(90));
    };
    assert!(refusal.contains("shorten that history"), "{refusal}");
    orders.delete("a").await.unwrap();
}

#[tokio::test]
async fn a_followed_backup_has_the_time_just_before_a_truncation() {
    let (cluster, folder) = (Cluster::start().await, directory());
    let location = folder.path().display().to_string();
    all(
        &cluster,
        &[
            "bucket create orders --linearizable --history 7d",
            "put orders a 1",
            &format!("backup create {location}"),
            "put orders b 2",
        ],
    )
    .await;
    let before = mark(&cluster, "orders").await;
    all(&cluster, &["bucket truncate orders --yes", "put orders c 3"]).await;
    let after = mark(&cluster, "orders").await;
    follow_until(&cluster, &location, &after).await;
    on(&cluster, &format!("restore {location} --bucket orders --at {before} --as before")).await.ok();
    assert_eq!(state(&cluster, "before").await, "1 2 - -");
    assert!(
        on(&cluster, &format!("restore {location} --bucket orders --at {after} --as never"))
            .await
            .stderr
            .contains("only")
    );
    on(&cluster, &format!("restore {location} --bucket orders --as after")).await.ok();
    assert_eq!(state(&cluster, "after").await, "- - 3 -");
}

#[tokio::test]
async fn a_follower_that_can_store_nothing_ends_at_once() {
    let (cluster, folder) = (Cluster::start().await, directory());
    let [target, right, wrong] =
        ["target", "right", "wrong"].map(|name| folder.path().join(name).display().to_string());
    assert!(on(&cluster, &format!("backup follow {target}")).await.failed(3).contains("no bucket has a history"));
    for key in [&right, &wrong] {
        on(&cluster, &format!("backup key {key}")).await.ok();
    }
    let create = format!("backup create {target} --key-file {right}");
    all(&cluster, &["bucket create orders --linearizable --history 7d", &create]).await;
    assert!(on(&cluster, &format!("backup follow {target} --key-file {wrong}")).await.failed(3).contains("decrypts"));
}

#[tokio::test]
async fn the_backups_after_truncations_push_no_scheduled_backup_out() {
    let (cluster, folder) = (Cluster::start().await, directory());
    let location = folder.path().display().to_string();
    let create = format!("backup create {location}");
    all(&cluster, &["bucket create orders --linearizable --history 7d", "put orders a 1"]).await;
    mark(&cluster, "orders").await;
    all(&cluster, &[&create]).await;
    let mut newest = on(&cluster, &format!("{create} -o json")).await.json()["backup"].take();
    for _ in 0..2 {
        all(&cluster, &["bucket truncate orders --yes", "put orders a 2"]).await;
        follow_until(&cluster, &location, &mark(&cluster, "orders").await).await;
        // If the follower was stopped before the end of its backup, this one takes its place.
        let listed = on(&cluster, &format!("backup list {location} -o json")).await.json();
        if listed[0]["state"] != "complete" || listed[0]["backup"] == newest {
            all(&cluster, &[&create]).await;
        }
        newest = on(&cluster, &format!("backup list {location} -o json")).await.json()[0]["backup"].take();
    }
    let removed = async |rule: &str| {
        let pruned = on(&cluster, &format!("backup prune {location} {rule} --dry-run -o json")).await.json();
        Vec::from_iter(pruned["removed"].as_array().unwrap().iter().map(|id| id.as_str().unwrap()[..2].to_owned()))
    };
    for rule in ["--keep 2", "--keep-for 1h", "--keep-for 1h --keep 1"] {
        assert!(!removed(rule).await.contains(&"1-".to_owned()));
    }
    assert!(removed("--keep 1").await.contains(&"1-".to_owned()));
    assert!(on(&cluster, &format!("backup prune {location} --keep 1")).await.ok().contains("then reaches back to"));
}

#[tokio::test]
async fn an_undo_brings_back_whole_values_and_keeps_the_writes_after_its_range() {
    let cluster = Cluster::start().await;
    all(&cluster, &["bucket create orders --linearizable --history 7d", "put orders b 1", "put orders c 1"]).await;
    let orders = cluster.client().await.bucket("orders");
    orders
        .put("a", "1")
        .content_type("text/x-order")
        .metadata("by", "ada")
        .ttl(Duration::from_secs(900))
        .await
        .unwrap();
    let good = orders.get("a").await.unwrap().values;
    mark(&cluster, "orders").await;
    tokio::time::sleep(Duration::from_millis(20)).await;
    let from = mark(&cluster, "orders").await;
    all(
        &cluster,
        &["put orders a bad", "put orders a worse", "delete orders b", "put orders c bad", "put orders d bad"],
    )
    .await;
    let undo = format!("undo orders --from {from} --until {}", mark(&cluster, "orders").await);
    all(&cluster, &["put orders c 2"]).await;

    let shown = on(&cluster, &format!("{undo} --dry-run")).await.ok();
    assert_eq!(shown, "damaged\ta\t1\tworse\ndamaged\tb\t1\t-\nchanged_since\tc\t1\t2\ndamaged\td\t-\tbad\n");
    assert!(on(&cluster, &undo).await.failed(2).contains("--yes"));
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut piped = program();
    piped.args(undo.split(' ')).args(["--endpoint", &cluster.endpoint(1)]).stdout(writer).stderr(Stdio::piped());
    let ended = Ended::from(piped.spawn().unwrap().wait_with_output().await.unwrap());
    assert!(ended.failed(3).contains("undo incomplete"));
    assert_eq!(on(&cluster, &format!("{undo} --key d --yes")).await.ok(), "undone\td\t-\tbad\n");
    assert_eq!(state(&cluster, "orders").await, "worse - 2 -");
    for summary in ["2 keys undone", "3 keys with the earlier value already"] {
        assert!(on(&cluster, &format!("{undo} --yes")).await.failed(3).contains(summary));
        assert_eq!(state(&cluster, "orders").await, "1 1 2 -");
    }
    assert_eq!(orders.get("a").await.unwrap().values, good);
    assert!(on(&cluster, "undo orders --from 1h --until 0s --yes").await.failed(3).contains("has only"));
    assert!(on(&cluster, "undo orders --from 0s --until 1h --yes").await.failed(2).contains("before --from"));
    assert!(on(&cluster, &format!("{undo} --key typo --yes")).await.failed(1).contains("typo was not changed"));
}
