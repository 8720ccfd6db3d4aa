//! Buckets: namespaces with their own policy. A bucket is created through Paxos and stored in the layout.

use std::collections::BTreeMap;

use crate::node::NodeId;

pub use cartwheel_wire::bucket::{
    Bucket, BucketDurability, BucketError, Deletion, LOAD_PREFIX, RedisAtomicity, SCRIPTS_BUCKET, ValueType,
    is_bucket_name, is_of_nodes, is_plain_name,
};
// Scheduling of requests for the buckets of a peer.
//
// A node that missed the creation of a bucket fetches the bucket from a peer. A node asks for a peer's buckets when
// the link to the peer comes up, and when the peer sends a request for an unknown bucket. Every request could trigger
// a fetch, so only one fetch per peer is in flight. A trigger during a fetch causes one more fetch afterwards, since
// the reply in flight may be outdated.

/// The peers with a request for buckets in flight; `true` if another request has to follow.
#[derive(Clone, Debug, Default)]
pub struct SyncRequests {
    in_flight: BTreeMap<NodeId, bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncOutcome {
    Synced,
    /// The peer is up and did not reply.
    Failed,
    /// The link to the peer is down. The next request is sent when the link comes up.
    Unreachable,
}

impl SyncRequests {
    /// Records that a peer may have unknown buckets. Returns whether to send a request now.
    pub fn begin(&mut self, peer: NodeId) -> bool {
        match self.in_flight.get_mut(&peer) {
            Some(again) => {
                *again = true;
                false
            }
            None => {
                self.in_flight.insert(peer, false);
                true
            }
        }
    }

    /// Records the end of a request. Returns whether to send another request after a short delay.
    pub fn end(&mut self, peer: NodeId, outcome: SyncOutcome) -> bool {
        let news = self.in_flight.remove(&peer).unwrap_or(false);
        let again = news || outcome == SyncOutcome::Failed;
        if again {
            self.in_flight.insert(peer, false);
        }
        again
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    #[test]
    fn one_bucket_sync_is_in_flight_per_peer() {
        let mut requests = SyncRequests::default();
        assert!(requests.begin(PEER));
        assert!(requests.begin(NodeId(3)), "peers don't wait for each other");
        for _ in 0..100 {
            assert!(!requests.begin(PEER));
        }
    }

    #[test]
    fn a_trigger_during_a_bucket_sync_causes_one_more_sync() {
        let mut requests = SyncRequests::default();
        requests.begin(PEER);
        requests.begin(PEER);
        assert!(requests.end(PEER, SyncOutcome::Synced));
        assert!(!requests.begin(PEER), "the second is in flight");
        assert!(requests.end(PEER, SyncOutcome::Synced));
        assert!(!requests.end(PEER, SyncOutcome::Synced));
        assert!(requests.begin(PEER), "none is in flight");
    }

    #[test]
    fn a_failed_bucket_sync_is_retried_until_the_peer_replies() {
        let mut requests = SyncRequests::default();
        requests.begin(PEER);
        assert!(requests.end(PEER, SyncOutcome::Failed));
        assert!(requests.end(PEER, SyncOutcome::Failed));
        assert!(!requests.end(PEER, SyncOutcome::Synced));
    }

    #[test]
    fn a_bucket_sync_with_an_unreachable_peer_waits_for_its_link() {
        let mut requests = SyncRequests::default();
        requests.begin(PEER);
        assert!(!requests.end(PEER, SyncOutcome::Unreachable));
        assert!(requests.begin(PEER), "the link is up");
    }

    #[test]
    fn a_link_up_during_an_unreachable_bucket_sync_causes_a_retry() {
        let mut requests = SyncRequests::default();
        requests.begin(PEER);
        requests.begin(PEER);
        assert!(requests.end(PEER, SyncOutcome::Unreachable));
    }
}
