//! Repeated pulls of the same tree nodes: each round tells the peer more about the local records.

use std::collections::BTreeSet;

use super::Doubtful;
use crate::merkle::TreeNode;

/// The detail in which a pull describes the local records to the peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The slice clock, and sums if they are shorter than the fingerprints. Sums find one differing record per leaf.
    Sums,
    /// The fingerprints, and the clock.
    Fingerprints,
    /// The fingerprints without the clock. The peer has to send every record that this node lacks.
    Everything,
}

/// The tree nodes that are left to pull.
#[derive(Debug)]
pub struct PullRounds {
    next: Option<Detail>,
    nodes: Vec<TreeNode>,
    /// The tree nodes for which the peer has omitted records that this node's clock covers.
    held_back: BTreeSet<TreeNode>,
}

impl PullRounds {
    pub fn new(nodes: &[TreeNode]) -> Self {
        Self { next: Some(Detail::Sums), nodes: nodes.to_vec(), held_back: BTreeSet::new() }
    }

    /// The detail and the tree nodes of the next pull; `None` if no tree node is left.
    pub fn next_round(&mut self) -> Option<(Detail, Vec<TreeNode>)> {
        while let Some(detail) = self.next {
            self.next = match detail {
                Detail::Sums => Some(Detail::Fingerprints),
                Detail::Fingerprints => Some(Detail::Everything),
                Detail::Everything => None,
            };
            if detail == Detail::Everything {
                self.nodes.extend(std::mem::take(&mut self.held_back));
            }
            if !self.nodes.is_empty() {
                return Some((detail, std::mem::take(&mut self.nodes)));
            }
        }
        None
    }

    /// Queues the tree nodes that a pull has not resolved.
    pub fn ended(&mut self, mut doubtful: Doubtful) {
        self.nodes.extend(doubtful.unclear);
        self.held_back.append(&mut doubtful.held_back);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::store::SliceId;

    #[test]
    fn only_unresolved_leaves_are_pulled_again_and_in_more_detail() {
        let (partition, n) = (PartitionId(3), 3);
        let leaf = |index| TreeNode::leaf(SliceId { partition, n }, index);
        let open = |unclear: &[u16], held_back: &[u16]| Doubtful {
            obsolete: Vec::new(),
            unclear: unclear.iter().copied().map(leaf).collect(),
            held_back: held_back.iter().copied().map(leaf).collect(),
        };
        let mut rounds = PullRounds::new(&[1, 2, 3].map(leaf));
        assert_eq!(rounds.next_round(), Some((Detail::Sums, [1, 2, 3].map(leaf).into())));
        rounds.ended(open(&[2], &[3]));
        assert_eq!(rounds.next_round(), Some((Detail::Fingerprints, vec![leaf(2)])));
        rounds.ended(open(&[], &[2]));
        assert_eq!(rounds.next_round(), Some((Detail::Everything, [2, 3].map(leaf).into())));
        rounds.ended(Doubtful::default());
        assert_eq!(rounds.next_round(), None);

        let mut rounds = PullRounds::new(&[leaf(1)]);
        rounds.next_round();
        rounds.ended(open(&[], &[1]));
        assert_eq!(rounds.next_round(), Some((Detail::Everything, vec![leaf(1)])));
    }
}
