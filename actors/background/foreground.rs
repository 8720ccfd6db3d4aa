//! The requests of clients, to which deliveries yield.

use cartwheel::background::{CopyPace, CopyStep, Foreground};

use crate::shard::ShardDispatcher;

/// Requests of clients that the node has answered.
pub fn foreground(shards: &ShardDispatcher) -> Foreground {
    let mut sum = Foreground::default();
    for figures in &shards.figures {
        let counters = figures.lock().coordinator;
        sum.answered += counters.requests.all().answered();
        sum.slow += counters.slow;
    }
    sum
}

/// Ends a step of a copy, and rests for the clients of this node and of the peer.
pub async fn end_step(shards: &ShardDispatcher, pace: &mut CopyPace, mut step: CopyStep) {
    step.requests += foreground(shards);
    let rest = pace.observe(step, shards.clock.now());
    if !rest.is_zero() {
        tokio::time::sleep(rest).await;
    }
}
