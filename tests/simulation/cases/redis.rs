//! The Redis port under faults that the checkers of the mix don't judge.

use std::collections::BTreeSet;

use cartwheel_client::{BucketPolicy, BucketUpdate, ConflictRule, DatabaseEdit};
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, REDIS_PORT, Simulation, links, millis, secs};

const HOUR_MS: i64 = 3_600_000;

/// All nodes restart with clocks that are hours apart, so none has a verified time.
pub fn without_agreeing_clocks(seed: u64) -> Simulation {
    simulation(seed, "Redis commands without agreeing clocks")
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            expect(&cluster, 1, &["SET lease 1 EX 100000"], &["+OK"]).await?;
            cluster.until(secs(10)).await;
            let timeless = ["INCR count", "HSET hash a 1", "SET text 1 NX", "TTL text", "DEL text"];
            expect(&cluster, 1, &timeless, &[":1", ":1", "+OK", ":-1", ":1"]).await?;
            let refused = "-TRYAGAIN the key or the write has an expiry";
            expect(&cluster, 2, &["INCR lease"], &[refused]).await?;
            expect(&cluster, 2, &["SET new 1 EX 10"], &[refused]).await?;
            expect(&cluster, 3, &["INCR count", "EXPIRE count 10", "INCR count"], &[":2", refused, ":3"]).await
        })
        .at(secs(6), Fault::Kill(vec![1, 2, 3]))
        .at(secs(6), Fault::Machine(2, MachineFault::JumpClock(HOUR_MS)))
        .at(secs(6), Fault::Machine(3, MachineFault::JumpClock(2 * HOUR_MS)))
        .at(secs(7), Fault::Restart(vec![1, 2, 3]))
        .at(secs(25), Fault::Machine(2, MachineFault::SetClockRight))
        .at(secs(25), Fault::Machine(3, MachineFault::SetClockRight))
}

/// The database 1 passes to another bucket while node 3 is cut off. With one owner a key, node 3 goes on serving its keys.
pub fn database_of_another_bucket(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    simulation(seed, "a Redis database that passes to another bucket")
        .client("alice", |cluster| async move {
            let recorded = cluster.client_of([1], 4).await;
            let client = recorded.unrecorded();
            let renumber = |name, edit| {
                client.update_bucket(name, BucketUpdate { redis_database: Some(edit), ..BucketUpdate::default() })
            };
            cluster.until(secs(3)).await;
            for (name, redis_database) in [("old", Some(1)), ("new", None)] {
                let policy = BucketPolicy {
                    name: name.to_owned(),
                    conflict: ConflictRule::Linearizable,
                    redis_database,
                    ..BucketPolicy::default_bucket(1)
                };
                client.create_bucket(policy).await?;
            }
            expect(&cluster, 3, &["SELECT 1", "SET mark 1"], &["+OK", "+OK"]).await?;
            cluster.until(secs(7)).await;
            renumber("old", DatabaseEdit::Remove).await?;
            let early = renumber("new", DatabaseEdit::Set(1)).await;
            let at_stale_node = locks_won(&cluster, 3).await?;
            let twice = &at_stale_node & &locks_won(&cluster, 1).await?;
            if at_stale_node.is_empty() || !twice.is_empty() {
                return Err(format!("node 3 has granted the locks {at_stale_node:?}, and node 1 too {twice:?}").into());
            }
            if !early.as_ref().is_err_and(|error| error.to_string().contains("node-3 did not reply")) {
                return Err(format!("the number was not refused for node 3: {early:?}").into());
            }
            cluster.until(secs(28)).await;
            renumber("new", DatabaseEdit::Set(1)).await?;
            expect(&cluster, 3, &["SELECT 1", "SET mark 2 NX"], &["+OK", "+OK"]).await?;
            expect(&cluster, 2, &["SELECT 1", "INCR mark"], &["+OK", ":3"]).await
        })
        .at(secs(6), Fault::Cut(away.clone()))
        .at(secs(20), Fault::Mend(away))
}

/// Asks a node for 30 locks of the database 1, and returns the numbers of the locks that it grants.
async fn locks_won(cluster: &Cluster, node: u64) -> std::io::Result<BTreeSet<usize>> {
    let locks: Vec<String> = (0..30).map(|lock| format!("SET lock-{lock} {node} NX")).collect();
    let replies = cluster.redis(node, &["SELECT 1", &locks.join("\r\n")]).await?;
    Ok(replies.iter().skip(1).enumerate().filter(|(_, reply)| *reply == "+OK").map(|(lock, _)| lock).collect())
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(8)).configure(configure)
}

fn configure(config: &mut cartwheel::config::Config) {
    config.listen.redis = format!("0.0.0.0:{REDIS_PORT}");
    config.ring.partitions = 8;
}

/// Fails unless the lines of the replies begin with these texts.
async fn expect(cluster: &Cluster, node: u64, commands: &[&str], expected: &[&str]) -> ClientResult {
    let replies = cluster.redis(node, commands).await?;
    if replies.len() != expected.len() || replies.iter().zip(expected).any(|(reply, start)| !reply.starts_with(start)) {
        return Err(format!("node {node} replies to {commands:?} with {replies:?}, not {expected:?}").into());
    }
    Ok(())
}
