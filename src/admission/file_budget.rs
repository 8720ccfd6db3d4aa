//! Divides the open-file limit of the process between connections and the store. The store needs a guaranteed share,
//! because the store fails if a file can't be opened.

use crate::limits::{CONNECTIONS_CLOSING_MAX, LINKS_PER_PEER_MAX};

/// The parts of a node that need file descriptors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileNeeds {
    /// Client and HTTP connections, as configured.
    pub connections_max: u32,
    /// The number of cluster members, including this node.
    pub members: usize,
    /// The number of shards, each of which has two event loops.
    pub shards: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileBudget {
    /// File descriptors for client and HTTP connections: the configured number, or fewer.
    pub connections: u32,
    pub store: u64,
    /// File descriptors for links to other nodes, event loops, listeners and logs.
    pub node: u64,
}

/// The open-file limit is too low for even one client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the limit of {limit} open files is too low; raise it to at least {needed}")]
pub struct TooFewFiles {
    /// The lowest sufficient limit.
    pub needed: u64,
    pub limit: u64,
}

/// Standard streams, listeners, locks, logs, and temporary files of libraries.
const OTHER_FILES: u64 = 64;

/// A shard and its HTTP thread have an event loop each, with descriptors for polling, for wake-ups, and for a timer.
const FILES_PER_SHARD: u64 = 6;

/// The fewest files that the store gets: enough for half a gigabyte of data and one compaction.
const STORE_FILES_MIN: u64 = 128;

/// Enough for a terabyte in tables of 8 MiB, as a transfer writes them. With this many descriptors, the store keeps all
/// its files open.
const STORE_FILES_AMPLE: u64 = 128 * 1024;

impl FileNeeds {
    /// An open-file limit that is enough for this many connections and the least share of the store.
    pub fn limit_for(&self, connections: u32) -> u64 {
        let others = self.node() + u64::from(connections);
        (others + STORE_FILES_MIN).max(others * 4 / 3 + 1)
    }

    /// Divides an open-file limit. If the limit is too low for all, the store gets a quarter and clients get the rest.
    pub fn divide(&self, limit: u64) -> Result<FileBudget, TooFewFiles> {
        let node = self.node();
        let store_min = STORE_FILES_MIN.max(limit / 4);
        let left = limit.saturating_sub(node + store_min);
        if left == 0 {
            let needed = self.limit_for(1);
            return Err(TooFewFiles { needed, limit });
        }
        let left = u32::try_from(left).unwrap_or(u32::MAX);
        let connections = self.connections_max.min(left);
        Ok(FileBudget { connections, store: limit - node - u64::from(connections), node })
    }

    /// The files for links, event loops, listeners and logs. Each peer has as many incoming links as outgoing links,
    /// and twice as many while broken links are not yet detected.
    fn node(&self) -> u64 {
        let links = self.members.saturating_sub(1) as u64 * u64::from(LINKS_PER_PEER_MAX) * 4;
        let closing = 2 * CONNECTIONS_CLOSING_MAX as u64;
        OTHER_FILES + u64::from(self.shards) * FILES_PER_SHARD + links + closing
    }
}

impl FileBudget {
    /// The most files that the store may keep open; `None` for no limit.
    pub fn store_files_max(&self) -> Option<u32> {
        let short = self.store < STORE_FILES_AMPLE;
        short.then(|| u32::try_from(self.store).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEEDS: FileNeeds = FileNeeds { connections_max: 4096, members: 3, shards: 2 };

    #[test]
    fn file_descriptor_shares_add_up_to_the_limit_and_none_is_empty() {
        for limit in 0..100_000 {
            match NEEDS.divide(limit) {
                Ok(budget) => {
                    let FileBudget { connections, store, node } = budget;
                    assert_eq!(u64::from(connections) + store + node, limit);
                    assert!(connections > 0 && store >= STORE_FILES_MIN, "{budget:?}");
                }
                Err(TooFewFiles { needed, .. }) => {
                    assert!(limit < needed, "{limit}");
                    assert!(NEEDS.divide(needed).is_ok(), "{needed} is enough");
                }
            }
        }
    }

    #[test]
    fn a_limit_of_1024_files_leaves_over_400_for_connections() {
        let budget = NEEDS.divide(1024).unwrap();
        assert!(budget.connections > 400, "{budget:?}");
        assert_eq!(budget.store_files_max(), Some(256));
    }

    #[test]
    fn open_tables_are_capped_if_a_500_gb_transfer_could_exceed_the_file_limit() {
        let budget = NEEDS.divide(500 * 1024 / 8).unwrap();
        assert!(budget.store_files_max().is_some(), "{budget:?}");
    }

    #[test]
    fn the_advised_limit_is_barely_enough_for_all_connections() {
        let limit = NEEDS.limit_for(NEEDS.connections_max);
        let connections = |limit| NEEDS.divide(limit).unwrap().connections;
        assert_eq!(connections(limit), NEEDS.connections_max);
        assert!(connections(limit - 4) < NEEDS.connections_max);
    }

    #[test]
    fn an_ample_limit_lets_the_store_keep_all_files_open() {
        let budget = NEEDS.divide(1024 * 1024).unwrap();
        assert_eq!(budget.store_files_max(), None);
    }
}
