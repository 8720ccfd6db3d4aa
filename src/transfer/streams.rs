//! Which owner streams which slice to a node that lacks it.

use std::collections::BTreeMap;

use crate::node::NodeId;
use crate::store::SliceId;

/// The owners that offer each slice.
#[derive(Debug, Default)]
pub struct Streams(BTreeMap<SliceId, Vec<NodeId>>);

/// A slice to stream, and its sources in the order in which to try them.
#[derive(Debug, PartialEq, Eq)]
pub struct Stream {
    pub slice: SliceId,
    pub sources: Vec<NodeId>,
}

impl Streams {
    pub fn offer(&mut self, source: NodeId, slices: impl IntoIterator<Item = SliceId>) {
        slices.into_iter().for_each(|slice| self.0.entry(slice).or_default().push(source));
    }

    /// Takes each slice from the node's own zone if possible, and otherwise from the source with the fewest slices so far.
    pub fn plan(self, is_near: impl Fn(NodeId) -> bool) -> Vec<Stream> {
        let mut assigned = BTreeMap::<NodeId, usize>::new();
        let stream = |(slice, mut sources): (SliceId, Vec<NodeId>)| {
            sources.sort_by_key(|source| (!is_near(*source), assigned.get(source).copied()));
            if let Some(first) = sources.first() {
                *assigned.entry(*first).or_default() += 1;
            }
            Stream { slice, sources }
        };
        self.0.into_iter().map(stream).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;

    fn first_sources(is_near: impl Fn(NodeId) -> bool) -> Vec<u64> {
        let mut streams = Streams::default();
        let slices = (0..4).map(|partition| SliceId { partition: PartitionId(partition), n: 3 });
        (1..=3).for_each(|source| streams.offer(NodeId(source), slices.clone()));
        streams.plan(is_near).iter().map(|stream| stream.sources[0].0).collect()
    }

    #[test]
    fn transfers_rotate_over_the_source_owners_and_prefer_the_local_zone() {
        assert_eq!(first_sources(|_| true), [1, 2, 3, 1]);
        assert_eq!(first_sources(|source| source.0 > 1), [2, 3, 2, 3]);
    }
}
