//! Whether transactions ran during a backup, which reads one slice after the other, and so may hold a part of one.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::message::client::{MemberStatus, Survey};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use tokio::time::Instant;

/// The counts of all members at one time.
pub struct TransactionActivity {
    /// When the replies had arrived.
    replied: Instant,
    asked: Instant,
    /// The uptime of each member, and the steps that it has sent. `None` if a member is silent, or is not at rest.
    members: Option<BTreeMap<NodeId, (Duration, u64)>>,
}

impl TransactionActivity {
    pub async fn survey(client: &Client) -> Self {
        let asked = Instant::now();
        let members = client.ask(&Survey {}).await.ok().and_then(at_rest);
        Self { replied: Instant::now(), asked, members }
    }

    /// Whether it is certain that no node has sent a step of a transaction between the two surveys.
    pub fn has_rested_since(&self, earlier: &Self) -> bool {
        let (Some(before), Some(after)) = (&earlier.members, &self.members) else {
            return false;
        };
        // Clocks drift by far less than a hundredth.
        let passed = self.asked.saturating_duration_since(earlier.replied) * 99 / 100;
        let is_unchanged = |(node, (uptime, steps)): (&NodeId, &(Duration, u64))| {
            let has_restarted = |earlier: &Duration| *uptime + Duration::from_millis(1) < *earlier + passed;
            before.get(node).is_some_and(|(earlier, sent)| sent == steps && !has_restarted(earlier))
        };
        before.len() == after.len() && after.iter().all(is_unchanged)
    }
}

/// Each member's uptime and sent steps; `None` if a member has not replied, or has a transaction in flight or stuck.
fn at_rest(members: Vec<MemberStatus>) -> Option<BTreeMap<NodeId, (Duration, u64)>> {
    let mut all = BTreeMap::new();
    for MemberStatus { node, status } in members {
        let status = status?;
        if status.transactions.steps_in_flight > 0 || status.transactions.stuck > 0 {
            return None;
        }
        all.insert(node, (Duration::from_millis(status.uptime_ms), status.transactions.steps));
    }
    Some(all)
}
