//! Measures the collections that `health` names, until they have shrunk. Another node may serve the write that trims one.

use std::convert::Infallible;
use std::time::Duration;

use cartwheel_redis::{Call, Reply};
use tokio::time::{Instant, sleep};

use crate::database::Database;
use crate::shared::Shared;

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub async fn follow(shared: &Shared) -> Infallible {
    let (gateway, node) = (&shared.gateway, shared.gateway.own_caller());
    loop {
        sleep(INTERVAL).await;
        let collections = gateway.redis_notices().lock().collections();
        for (number, key) in collections {
            if let Some(bucket) = gateway.databases().remove(&number)
                && let Ok(measure) = Call::new("memory:usage", Vec::new())
            {
                let database = Database::of(shared, &node, bucket, Instant::now() + INTERVAL);
                match database.run(vec![(key.clone(), measure)], None).await.pop() {
                    Some(Reply::Integer(len)) if database.environment().is_near_limit(len as usize) => {
                        database.note_large_collection(&key, len as usize);
                        continue;
                    }
                    Some(Reply::Error(_)) => continue,
                    _ => {}
                }
            }
            gateway.redis_notices().lock().forget_collection(number, key);
        }
    }
}
