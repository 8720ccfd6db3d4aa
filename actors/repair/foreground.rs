//! The requests of clients, to which deliveries yield.

use cartwheel::handoff::{CopyPace, Delivered, Foreground};
use cartwheel::time::Moment;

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
pub async fn end_step(
    shards: &ShardDispatcher,
    pace: &mut CopyPace,
    began: Moment,
    outcome: Delivered,
    mut requests: Foreground,
) {
    requests += foreground(shards);
    let rest = pace.observe(outcome, requests, began, shards.clock.now());
    if !rest.is_zero() {
        tokio::time::sleep(rest).await;
    }
}
