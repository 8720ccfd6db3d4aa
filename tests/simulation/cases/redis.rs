//! The Redis port under faults that the checkers of the mix don't judge.

use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, REDIS_PORT, Simulation, millis, secs};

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
            expect(&cluster, 2, &["INCR lease", "SET new 1 EX 10"], &[refused; 2]).await?;
            expect(&cluster, 3, &["INCR count", "EXPIRE count 10", "INCR count"], &[":2", refused, ":3"]).await
        })
        .at(secs(6), Fault::Kill(vec![1, 2, 3]))
        .at(secs(6), Fault::Machine(2, MachineFault::JumpClock(HOUR_MS)))
        .at(secs(6), Fault::Machine(3, MachineFault::JumpClock(2 * HOUR_MS)))
        .at(secs(7), Fault::Restart(vec![1, 2, 3]))
        .at(secs(25), Fault::Machine(2, MachineFault::SetClockRight))
        .at(secs(25), Fault::Machine(3, MachineFault::SetClockRight))
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(8)).configure(|config| {
        config.listen.redis = format!("0.0.0.0:{REDIS_PORT}");
        config.ring.partitions = 8;
    })
}

/// Fails unless the lines of the replies begin with these texts.
async fn expect(cluster: &Cluster, node: u64, commands: &[&str], expected: &[&str]) -> ClientResult {
    let replies = cluster.redis(node, commands).await?;
    if replies.len() != expected.len() || replies.iter().zip(expected).any(|(reply, start)| !reply.starts_with(start)) {
        return Err(format!("node {node} replies to {commands:?} with {replies:?}, not {expected:?}").into());
    }
    Ok(())
}
