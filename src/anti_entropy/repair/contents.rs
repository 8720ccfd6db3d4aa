//! The local records below a tree node, as read from the store.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_64;

use super::{Doubtful, SetSums};
use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::{Fingerprint, TreeNode};
use crate::key::KeyHash;
use crate::limits::{LEAF_PART_RECORDS, RANGE_BYTES_MAX};
use crate::store::{Range, RangeRead, StoredKey, successor};
use crate::version::Record;

/// The fewest fingerprints that are sent as sums: a shorter list takes no more bytes than the sums.
const SUMMED_MIN: usize = 3;

/// The most bytes of records that one pair of sums covers: half of a range read, since the peer reads the leaf at once.
const SUMMED_BYTES_MAX: usize = RANGE_BYTES_MAX / 8;

/// Reads the records below a tree node, range by range.
#[derive(Debug)]
pub struct ContentsRead {
    node: TreeNode,
    partition_bits: u8,
    /// The local slice clock; `None` if this node wants every record.
    own: Option<Arc<SliceClock>>,
    /// Whether sums may replace the fingerprints, where sums take fewer bytes.
    pub(super) sums: bool,
    /// The total size of the records read so far, in bytes.
    bytes: usize,
    /// The peer's slice clock.
    theirs: Arc<SliceClock>,
    /// The key after which the part begins; `None` to read the tree node whole, however large it is.
    part_after: Option<Bytes>,
    records: usize,
    after: Bytes,
    fingerprints: Vec<u64>,
    /// The fingerprints of the records whose writes are all covered by the local slice clock.
    implied: Vec<u64>,
    doubtful: Vec<(u64, StoredKey)>,
    /// False if a record is corrupt.
    is_whole: bool,
}

/// The local records below a tree node, summarized for a pull.
#[derive(Debug)]
pub struct Contents {
    pub node: TreeNode,
    /// The sorted fingerprints of the records, except records whose writes the local slice clock covers.
    pub fingerprints: Vec<u64>,
    /// The sums of all fingerprints, which replace a long list.
    pub sums: Option<SetSums>,
    /// The local slice clock; `None` if this node wants every record that it lacks.
    pub clock: Option<Arc<SliceClock>>,
    /// Local records with a write that the peer has processed. If the peer lacks such a key, the write is obsolete.
    pub doubtful: Vec<(u64, StoredKey)>,
    /// The key after which these records begin; empty at the start of the tree node.
    pub after: Bytes,
    /// The last key of a part that further parts follow.
    pub through: Option<Bytes>,
}

impl Contents {
    /// Whether the tree node is large, and these are only some of its records.
    pub fn is_part(&self) -> bool {
        !self.after.is_empty() || self.through.is_some()
    }
}

impl ContentsRead {
    /// Starts to read the records below `node` for a peer with the clock `theirs`, with `2^partition_bits` partitions.
    pub fn new(node: TreeNode, partition_bits: u8, theirs: Arc<SliceClock>) -> Self {
        Self {
            node,
            partition_bits,
            own: None,
            sums: false,
            bytes: 0,
            theirs,
            part_after: None,
            records: 0,
            after: Bytes::new(),
            fingerprints: Vec::new(),
            implied: Vec::new(),
            doubtful: Vec::new(),
            is_whole: true,
        }
    }

    /// Sets how much detail the peer gets. The peer need not send records whose writes the clock `own` covers.
    #[must_use]
    pub fn telling(self, detail: Detail, own: Arc<SliceClock>) -> Self {
        let own = (detail != Detail::Everything).then_some(own);
        let sums = detail == Detail::Sums && self.node.is_leaf();
        Self { own, sums, ..self }
    }

    /// Reads only the part that follows a key, or the first part if the key is empty. The fingerprints of a part fit into
    /// each of its requests.
    #[must_use]
    pub fn part_after(self, key: Bytes) -> Self {
        Self { sums: self.sums && key.is_empty(), after: key.clone(), part_after: Some(key), ..self }
    }

    pub fn range(&self) -> Range {
        range(self.node, self.partition_bits, &self.after)
    }

    /// Adds the records of one range read. Returns the contents after the last range.
    pub fn read(&mut self, read: &RangeRead) -> Option<Contents> {
        for (key, record) in &read.entries {
            self.bytes += key.len() + record.len();
            match fingerprint(key, record) {
                Some((key, fingerprint)) => self.add(key, fingerprint, record),
                None => self.is_whole = false,
            }
        }
        self.records += read.entries.len();
        let mut through = None;
        if let Some((last, _)) = read.entries.last().filter(|_| !read.whole) {
            if self.part_after.is_none() || self.records < LEAF_PART_RECORDS {
                self.after = last.clone();
                return None;
            }
            (through, self.sums) = (Some(last.clone()), false);
        }
        // After a corrupt record, send no clock: the clock may cover writes that were lost with the record.
        let clock = self.own.take().filter(|_| self.is_whole);
        if clock.is_none() {
            self.fingerprints.append(&mut self.implied);
        }
        let is_short = self.bytes < SUMMED_BYTES_MAX && self.fingerprints.len() >= SUMMED_MIN;
        let sums = (self.sums && is_short).then(|| {
            let all = self.fingerprints.drain(..).chain(self.implied.drain(..));
            SetSums::of(all)
        });
        self.fingerprints.sort_unstable();
        Some(Contents {
            node: self.node,
            fingerprints: std::mem::take(&mut self.fingerprints),
            sums,
            clock,
            doubtful: std::mem::take(&mut self.doubtful),
            after: self.part_after.take().unwrap_or_default(),
            through,
        })
    }

    /// Classifies a local record: doubtful if the peer's clock covers one of its dots, implied if the local clock
    /// covers all its writes and it has a version, and otherwise just listed by its fingerprint.
    fn add(&mut self, key: StoredKey, fingerprint: u64, record: &Bytes) {
        let record = Record::decode_unchecked(record).unwrap_or_default();
        if record.dots().any(|dot| self.theirs.covers(dot)) {
            self.fingerprints.push(fingerprint);
            self.doubtful.push((fingerprint, key));
            return;
        }
        match &self.own {
            Some(own) if own.implies(&record) => self.implied.push(fingerprint),
            _ => self.fingerprints.push(fingerprint),
        }
    }
}

pub(super) fn to_bytes(fingerprints: &[u64]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(fingerprints.len() * 8);
    fingerprints.iter().for_each(|fingerprint| bytes.put_u64(*fingerprint));
    bytes.freeze()
}

/// The key range of a tree node after the cursor `after`.
pub(super) fn range(node: TreeNode, partition_bits: u8, after: &Bytes) -> Range {
    let (first, until) = node.range(partition_bits);
    Range::of_records(first.max(successor(after)), until, usize::MAX, RANGE_BYTES_MAX)
}

/// A key and the short fingerprint of its record, which no other key shares; `None` if either is corrupt.
pub(super) fn fingerprint(key: &Bytes, record: &Bytes) -> Option<(StoredKey, u64)> {
    let key = StoredKey::parse(key.clone()).ok()?;
    let digest = Record::digest_of(record).ok()?;
    // The keys of one partition key share their hash, and records without versions can share their digest.
    let hash = if key.bucket().is_partitioned() { KeyHash(xxh3_64(key.as_bytes())) } else { key.hash() };
    let fingerprint = Fingerprint::of(hash, digest).short();
    Some((key, fingerprint))
}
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
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;

    #[test]
    fn only_unresolved_leaves_are_pulled_again_and_in_more_detail() {
        let (partition, n) = (PartitionId(3), 3);
        let leaf = |index| TreeNode::leaf(SliceId { partition, keyspace: Keyspace(n) }, index);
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
