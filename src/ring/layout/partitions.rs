//! The number of partitions for a number of nodes. A cluster keeps its partitions for ever (Dynamo, section 6.2,
//! strategy 3), and a node's share is a whole number of them.

/// The default of `ring.partitions`.
const PARTITIONS_DEFAULT: u32 = 256;

/// With n = 3, one replica more or less then changes a node's load by 4%.
const PARTITIONS_PER_NODE: u32 = 8;

/// The partitions for a cluster that may grow to this many nodes: a power of two, and at least the default.
pub fn partitions_for(nodes: u32) -> u32 {
    let wanted = nodes.saturating_mul(PARTITIONS_PER_NODE);
    wanted.checked_next_power_of_two().unwrap_or(u32::MAX).max(PARTITIONS_DEFAULT)
}

/// Whether a cluster has over twice the nodes that its partitions were meant for. Fewer partitions than the default are
/// a choice, as for a test.
pub fn has_outgrown(nodes: u32, partitions: u32) -> bool {
    partitions >= PARTITIONS_DEFAULT && nodes > 2 * (partitions / PARTITIONS_PER_NODE)
}
