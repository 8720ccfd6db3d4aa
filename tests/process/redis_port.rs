//! The Redis port through redis-rs. `tests/redis/` has the other libraries, and the comparison with Valkey.

use std::collections::BTreeMap;

use redis::AsyncCommands;

use crate::cluster::{client, directory};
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
