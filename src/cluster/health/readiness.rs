//! Readiness: whether a proxy should send requests to this node. A member in a minority is ready.

use std::time::Duration;

use super::diagnosis::BLOCKED_MS;
use crate::gossip::failure::Sickness;
use crate::message::client::TlsStatus;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::table_buckets::TABLES_BUCKET;

/// The facts about a node that decide its readiness.
#[derive(Clone, Copy, Debug, Default)]
pub struct Readiness {
    pub is_stopping: bool,
    /// The longest time since any shard has reported its stats.
    pub shard_silence: Duration,
    /// Whether the node is in the layout.
    pub is_member: bool,
    /// Whether the node's own metadata says that it is decommissioned.
    pub has_left: bool,
    /// Whether the link to any member is up.
    pub reaches_a_member: bool,
    /// Whether any member refuses the node as decommissioned.
    pub is_shut_out: bool,
    pub is_restoring: bool,
    /// The node's sickness, if it has lasted for five seconds.
    pub sickness: Option<Sickness>,
    /// Whether a peer has just reported itself as healthy.
    pub has_healthy_peer: bool,
    /// `None` without TLS.
    pub tls: Option<TlsStatus>,
}

impl Readiness {
    /// Fails with the reason why the node is not ready. `accepts_logins` may start a fetch of the users, so it is called
    /// only for a node that is otherwise ready.
    pub fn check(&self, accepts_logins: impl FnOnce() -> bool) -> Result<(), &'static str> {
        if self.is_stopping {
            return Err("it is stopping");
        }
        if self.shard_silence >= Duration::from_millis(BLOCKED_MS) {
            return Err("a shard is blocked");
        }
        // A node with a new disk has no metadata: only the members' refusals tell it that it was decommissioned.
        if self.has_left || (self.is_shut_out && !self.reaches_a_member) {
            return Err("it is decommissioned: stop it, or let it join again");
        }
        if !self.is_member && !self.reaches_a_member {
            return Err("it owns no data, and reaches no member");
        }
        if self.is_restoring {
            return Err("its cluster is in an unfinished restore: wait, or run `cartwheel restore --resume`");
        }
        if let Some(tls) = self.tls
            && !tls.accepts_plaintext
        {
            if tls.has_expired {
                return Err("its certificate or CA has expired");
            }
            if tls.lacks_host {
                return Err("its certificate lacks the host of its address for clients");
            }
        }
        // A sick node is better than none. Bad links may be a network partition, in which clients reach no other node.
        if self.has_healthy_peer {
            match self.sickness {
                Some(Sickness::Disk) => {
                    return Err("it is sick: its disk hangs, or is much slower than those of its peers");
                }
                Some(Sickness::Cpu) => return Err("it is sick: its process pauses, or is starved of CPU"),
                Some(Sickness::Network | Sickness::NoQuorum) | None => {}
            }
        }
        if !accepts_logins() {
            return Err("its store is new, and no majority of the members has sent it the users yet");
        }
        Ok(())
    }
}

/// Whether a node reaches a majority of the owners of at least one slice of the DynamoDB tables; true if there is no
/// table. Otherwise the node can serve no item, since all tables are linearizable.
pub fn reaches_tables(ring: &Ring, is_up: impl Fn(NodeId) -> bool) -> bool {
    let Ok(tables) = ring.bucket(TABLES_BUCKET) else {
        return true;
    };
    for slice in ring.slices().filter(|slice| slice.keyspace == tables.keyspace()) {
        let placement = ring.placement(slice);
        let up = placement.readers().iter().filter(|owner| is_up(**owner)).count();
        if up > placement.readers().len() / 2 {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lone_member() -> Readiness {
        Readiness { is_member: true, ..Readiness::default() }
    }

    fn is_ready(node: Readiness) -> bool {
        node.check(|| true).is_ok()
    }

    #[test]
    fn a_member_is_ready_without_links_and_any_other_node_needs_one() {
        assert!(is_ready(lone_member()));
        for node in [Readiness::default(), Readiness { is_shut_out: true, ..lone_member() }] {
            assert!(!is_ready(node));
            assert!(is_ready(Readiness { reaches_a_member: true, ..node }));
        }
    }

    #[test]
    fn a_member_that_can_serve_no_request_is_not_ready() {
        assert!(!is_ready(Readiness { is_stopping: true, ..lone_member() }));
        assert!(!is_ready(Readiness { shard_silence: Duration::from_millis(BLOCKED_MS), ..lone_member() }));
        assert!(!is_ready(Readiness { has_left: true, ..lone_member() }));
        assert!(!is_ready(Readiness { is_restoring: true, ..lone_member() }));
        assert!(lone_member().check(|| false).is_err());
    }

    #[test]
    fn a_sick_node_is_unready_only_for_a_local_cause_and_beside_a_healthy_peer() {
        for sickness in Sickness::ALL {
            let node = Readiness { sickness: Some(sickness), ..lone_member() };
            assert!(is_ready(node));
            assert_eq!(is_ready(Readiness { has_healthy_peer: true, ..node }), !sickness.is_local());
        }
    }

    #[test]
    fn a_bad_certificate_matters_only_if_tls_is_required() {
        for accepts_plaintext in [false, true] {
            for has_expired in [false, true] {
                let tls = TlsStatus { has_expired, lacks_host: !has_expired, has_bad_files: false, accepts_plaintext };
                assert_eq!(is_ready(Readiness { tls: Some(tls), ..lone_member() }), accepts_plaintext);
            }
        }
    }
}
