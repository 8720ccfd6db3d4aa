//! Decides whether a starting node founds a new cluster.
//!
//! The configuration of a sole founder names no other node, however much its cluster has grown. With an empty
//! directory, the node can't distinguish its first start from a start after the loss of its disk.

/// The permission to found a cluster of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bootstrap {
    No,
    /// The operator has passed `--bootstrap` for this start.
    Asked,
    /// The store is in memory, and empty at every start: the node founds a cluster unless it knows of one.
    Implied,
}

/// What a node knows of its past when it starts.
#[derive(Clone, Copy, Debug, Default)]
pub struct StartFacts {
    /// Whether `cluster.members` names this node alone.
    pub is_sole_founder: bool,
    /// Whether the node's store state says that the store is complete.
    pub is_complete: bool,
    /// Whether the node's store state records lost writes.
    pub has_lost: bool,
    /// Whether the node's saved member list has other members that an operator has admitted.
    pub knows_others: bool,
    pub has_seed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAs {
    /// The node's store is complete, or its configuration names the nodes to rebuild from.
    Member,
    /// The node founds a cluster, and marks its store complete before it serves clients.
    Founder,
    /// The node records lost writes in its store state, and serves no client until it has its cluster's layout.
    Returning,
}

/// Why a node refuses to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// The node can't tell whether its cluster exists.
    #[error(
        "the store is uninitialized, and cluster.members names only this node: start it once with --bootstrap to found a new cluster, or with --seed HOST:PORT of another node if its cluster exists"
    )]
    Undecided,
    /// The store belongs to a cluster. Left in a service file, `--bootstrap` would found a second one after disk loss.
    #[error("--bootstrap is refused, since this store belongs to a cluster already: start without it")]
    Founded,
    /// A seed implies that the cluster exists.
    #[error(
        "--bootstrap founds a new cluster, and node.seed names a node of an existing one: start with only one of them"
    )]
    Seeded,
    /// `--bootstrap` applies only to a node that is the sole entry of `cluster.members`.
    #[error("--bootstrap is refused, since cluster.members names other nodes: start without it")]
    NotAlone,
}

impl StartFacts {
    pub fn start_as(self, bootstrap: Bootstrap) -> Result<StartAs, BootstrapError> {
        let has_cluster = self.has_seed || self.knows_others || self.has_lost;
        match bootstrap {
            Bootstrap::Asked if !self.is_sole_founder => Err(BootstrapError::NotAlone),
            Bootstrap::Asked if self.is_complete || self.knows_others => Err(BootstrapError::Founded),
            Bootstrap::Asked if self.has_seed => Err(BootstrapError::Seeded),
            Bootstrap::Asked => Ok(StartAs::Founder),
            _ if self.is_complete || !self.is_sole_founder => Ok(StartAs::Member),
            _ if has_cluster => Ok(StartAs::Returning),
            Bootstrap::Implied => Ok(StartAs::Founder),
            Bootstrap::No => Err(BootstrapError::Undecided),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wiped() -> StartFacts {
        StartFacts { is_sole_founder: true, ..StartFacts::default() }
    }

    #[test]
    fn an_empty_directory_founds_a_cluster_only_once_and_when_asked() {
        let mut facts = wiped();
        assert_eq!(facts.start_as(Bootstrap::No), Err(BootstrapError::Undecided));
        assert_eq!(facts.start_as(Bootstrap::Asked), Ok(StartAs::Founder));
        assert_eq!(facts.start_as(Bootstrap::Implied), Ok(StartAs::Founder));
        facts.is_complete = true;
        assert_eq!(facts.start_as(Bootstrap::Asked), Err(BootstrapError::Founded));
        assert_eq!(facts.start_as(Bootstrap::No), Ok(StartAs::Member));
    }

    #[test]
    fn a_wiped_founding_member_rejoins_its_cluster_instead_of_founding_one() {
        let mut all = [wiped(); 3];
        all[0].has_seed = true;
        all[1].knows_others = true;
        all[2].has_lost = true;
        for facts in all {
            assert_eq!(facts.start_as(Bootstrap::No), Ok(StartAs::Returning));
            assert_eq!(facts.start_as(Bootstrap::Implied), Ok(StartAs::Returning));
        }
        let refused = all[0].start_as(Bootstrap::Asked);
        assert_eq!(refused, Err(BootstrapError::Seeded));
        assert_eq!(all[1].start_as(Bootstrap::Asked), Err(BootstrapError::Founded));
    }

    #[test]
    fn one_of_several_founding_members_starts_without_the_bootstrap_flag() {
        let facts = StartFacts::default();
        assert_eq!(facts.start_as(Bootstrap::No), Ok(StartAs::Member));
        assert_eq!(facts.start_as(Bootstrap::Asked), Err(BootstrapError::NotAlone));
    }
}
