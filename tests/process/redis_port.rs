//! The Redis port through redis-rs. `tests/redis/` has the other libraries, and the comparison with Valkey.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use redis::AsyncCommands;
use tokio::time::timeout;

use crate::cluster::{client, directory};
use crate::command::run;
use crate::dev::Dev;
use crate::ports;

#[tokio::test]
async fn redis_rs_works_in_both_protocols_and_shares_strings_with_the_native_client() {
    let (data, port) = (directory(), ports::block(3));
    let cluster = Dev::start(data.path(), port).await;
    for (protocol, port, visits) in [("resp2", port + 3, 2), ("resp3", port + 13, 4)] {
        let library = redis::Client::open(format!("redis://127.0.0.1:{port}/0?protocol={protocol}")).unwrap();
        let patient = redis::AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(None);
        let mut redis = library.get_multiplexed_async_connection_with_config(&patient).await.unwrap();
        let () = redis.set_ex("name", protocol, 600).await.unwrap();
        let () = redis.hset("user", "city", protocol).await.unwrap();
        assert_eq!(redis.hgetall("user").await, Ok(BTreeMap::from([("city".to_owned(), protocol.to_owned())])));
        let counted = redis::pipe().atomic().incr("visits", 2).expire("visits", 600).query_async(&mut redis).await;
        assert_eq!(counted, Ok((visits, true)));
        assert_eq!(redis.get::<_, String>("user").await.unwrap_err().code(), Some("WRONGTYPE"));
    }
    let name = client(&cluster.endpoints()).await.bucket("redis").get("name").await.unwrap();
    assert_eq!(name.value().unwrap().unwrap(), "resp3");
}

#[tokio::test]
async fn the_history_of_the_default_database_has_each_write() {
    let (data, port) = (directory(), ports::block(3));
    let cluster = Dev::start(data.path(), port).await;
    let library = redis::Client::open(format!("redis://127.0.0.1:{}/0", port + 3)).unwrap();
    let patient = redis::AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(None);
    let connect = async || library.get_multiplexed_async_connection_with_config(&patient).await.unwrap();
    let (mut redis, endpoints) = (connect().await, cluster.endpoints());
    let () = redis.set("first", "creates the database").await.unwrap();
    run(&["bucket", "update", "redis", "--history", "1h", "--endpoint", &endpoints]).await.ok();

    let transfers = async |_| {
        let mut redis = connect().await;
        for _ in 0..3 {
            let () = redis::pipe().atomic().incr("from", -1).incr("to", 1).query_async(&mut redis).await.unwrap();
        }
    };
    join_all((0..4).map(transfers)).await;
    let mut pipeline = redis::pipe();
    for key in ["to", "to", "from", "to", "from", "from"] {
        pipeline.incr(key, 1);
    }
    let () = pipeline.query_async(&mut redis).await.unwrap();

    let (mut history, mut counts) = (client(&endpoints).await.bucket("redis").history(), BTreeMap::new());
    let read = async {
        while counts.values().sum::<u32>() < 30 {
            for change in history.next().await.unwrap().changes {
                *counts.entry(change.key.escape_ascii().to_string()).or_default() += 1;
            }
        }
    };
    let _ = timeout(Duration::from_secs(60), read).await;
    assert_eq!(counts, [("from", 15), ("to", 15)].map(|(key, count)| (key.to_owned(), count)).into());
}
