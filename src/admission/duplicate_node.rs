//! Detection of duplicate nodes: two live processes with one node id (the same configuration with an empty or a copied
//! data directory). The process that replies at the member's address is the node; any other is refused.
//!
//! An admitted duplicate would count as the first: reads at the first would miss writes that only the
//! duplicate has acknowledged. Only a probe shows whether the first is alive: a restarted process is a
//! new incarnation too, and its peers may not have noticed the end of the old one.

use crate::failpoints::{self, PlantedBug};
use crate::node::IncarnationId;

/// The decision on a member's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Admit,
    /// Another incarnation was connected at the member's address. Probe it first: a reply refuses the
    /// handshake. Without a reply close its link, so that the next process at the address decides.
    ProbeCurrent,
}

/// Decides on an incarnation's handshake. `at_address` is the incarnation last seen at the member's
/// address, if the link there is up.
pub fn admission(arriving: IncarnationId, at_address: Option<IncarnationId>) -> Admission {
    match at_address {
        _ if failpoints::is_planted(PlantedBug::AdmitTheSecond) => Admission::Admit,
        Some(other) if other != arriving => Admission::ProbeCurrent,
        _ => Admission::Admit,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_incarnation_at_the_address_is_probed() {
        let (one, two) = (IncarnationId(1), IncarnationId(2));
        assert_eq!(admission(one, None), Admission::Admit);
        assert_eq!(admission(one, Some(one)), Admission::Admit);
        assert_eq!(admission(one, Some(two)), Admission::ProbeCurrent);
    }
}
