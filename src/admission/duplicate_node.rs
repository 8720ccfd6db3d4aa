//! Detection of duplicate nodes: two live processes with one node id (the same configuration with an empty or a copied
//! data directory). The process that replies at the member's address counts as the node; any other process is refused.
//!
//! An admitted duplicate would count for quorums as the original node, so reads from the original would miss writes
//! that only the duplicate has acknowledged. Only a probe shows whether the original is alive: a restarted process also
//! has a new incarnation id, and its peers may not have noticed that the old process has ended.

use crate::failpoints::{self, PlantedBug};
use crate::node::IncarnationId;

/// The decision on a member's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Admit,
    /// Another incarnation is connected at the member's address, and must be probed first. If that incarnation replies,
    /// refuse the handshake. Otherwise close the link, so that the next process at the address counts as the node.
    ProbeCurrent,
}

/// Decides on an incarnation's handshake. `at_address` is the incarnation last seen at the member's address, if the
/// link to that address is up.
pub fn admission(arriving: IncarnationId, at_address: Option<IncarnationId>) -> Admission {
    match at_address {
        _ if failpoints::is_planted(PlantedBug::AdmitDuplicateNode) => Admission::Admit,
        Some(other) if other != arriving => Admission::ProbeCurrent,
        _ => Admission::Admit,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_incarnation_of_a_node_triggers_a_duplicate_node_probe() {
        let (one, two) = (IncarnationId(1), IncarnationId(2));
        assert_eq!(admission(one, None), Admission::Admit);
        assert_eq!(admission(one, Some(one)), Admission::Admit);
        assert_eq!(admission(one, Some(two)), Admission::ProbeCurrent);
    }
}
