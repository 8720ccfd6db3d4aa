//! A pull of the records that a node lacks, reply by reply.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::contents::to_bytes;
use super::{Contents, SetSums};
use crate::anti_entropy::gc::{SliceClock, SliceClocks};
use crate::anti_entropy::merkle::TreeNode;
use crate::anti_entropy::merkle::node::leaf_of;
use crate::anti_entropy::messages::{NodeContents, RecordsPull, RecordsPulled, SliceClocksRead};
use crate::limits::FINGERPRINTS_LEN_MAX;
use crate::store::{SliceId, StoredKey, successor};

#[derive(Debug)]
pub struct Pulling {
    /// The peer's origins digest at the start of the exchange.
    origins_digest: u64,
    is_whole: bool,
    holds_back: bool,
    nodes: Vec<Contents>,
    after: Bytes,
    until: Option<Bytes>,
    /// Local records with a write that the peer has processed, by fingerprint. So far the peer has neither confirmed
    /// these records nor sent other records for their keys.
    doubtful: BTreeMap<u64, StoredKey>,
    /// Tree nodes for which the peer needs the fingerprints, since too many records differ for the sums.
    unclear: BTreeSet<TreeNode>,
}

/// Why a pull has ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PullError {
    /// The peer may have lost a record, so the peer's clock may cover writes that the peer lacks.
    #[error("the peer may have lost a record since the exchange began")]
    Reopened,
    /// The cursor of the reply did not advance.
    #[error("the peer has sent records of a range that it had sent before")]
    SameRange,
}

/// The findings of a pull about local records that the peer does not have.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Doubtful {
    /// Keys that the peer lacks, although the peer has processed a write to each key.
    pub obsolete: Vec<StoredKey>,
    /// Tree nodes that differ in more than one record, and have to be pulled again with fingerprints.
    pub unclear: BTreeSet<TreeNode>,
    /// Leaves for which the peer has omitted records. These leaves have to be pulled again without a clock.
    pub held_back: BTreeSet<TreeNode>,
}

impl Doubtful {
    pub fn add(&mut self, mut other: Self) {
        self.obsolete.append(&mut other.obsolete);
        self.unclear.append(&mut other.unclear);
        self.held_back.append(&mut other.held_back);
    }
}

impl Pulling {
    /// `origins_digest` is the peer's digest at the start of the exchange.
    pub fn new(origins_digest: u64) -> Self {
        Self {
            origins_digest,
            is_whole: true,
            holds_back: false,
            nodes: Vec::new(),
            after: Bytes::new(),
            until: None,
            doubtful: BTreeMap::new(),
            unclear: BTreeSet::new(),
        }
    }

    /// A pull of one part of a large tree node, and of nothing else.
    pub fn of_part(origins_digest: u64, part: Contents) -> Self {
        let until = part.through.as_deref().map(successor);
        let mut pulling = Self { after: part.after.clone(), until, ..Self::new(origins_digest) };
        pulling.add(part);
        pulling
    }

    pub fn add(&mut self, mut contents: Contents) {
        if contents.sums.is_none() {
            self.doubtful.extend(std::mem::take(&mut contents.doubtful));
        }
        self.nodes.push(contents);
    }

    /// Whether the pull has as many fingerprints as fit into a message.
    pub fn is_full(&self) -> bool {
        let sums = |node: &Contents| node.sums.map_or(0, |_| size_of::<SetSums>());
        let len = |node: &Contents| node.fingerprints.len() * 8 + sums(node);
        self.nodes.iter().map(len).sum::<usize>() >= FINGERPRINTS_LEN_MAX
    }

    /// The next request; `None` once all tree nodes are complete.
    pub fn next(&self) -> Option<RecordsPull> {
        let mut clocks: Vec<Arc<SliceClock>> = Vec::new();
        let nodes = self.nodes.iter().map(|contents| NodeContents {
            node: contents.node,
            fingerprints: to_bytes(&contents.fingerprints),
            sums: contents.sums,
            clock: contents.clock.as_ref().map(|clock| number(Arc::clone(clock), &mut clocks)),
        });
        let nodes: Vec<_> = nodes.collect();
        let clocks = clocks.iter().map(|clock| SliceClock::clone(clock));
        (!nodes.is_empty()).then(|| RecordsPull {
            nodes,
            clocks: clocks.collect(),
            after: self.after.clone(),
            until: self.until.clone(),
        })
    }

    /// Processes the peer's reply. After an error, the caller must not merge any record of the reply.
    pub fn take(&mut self, pulled: &RecordsPulled, partition_bits: u8) -> Result<(), PullError> {
        if pulled.origins_digest != self.origins_digest {
            return Err(PullError::Reopened);
        }
        self.is_whole &= pulled.is_whole;
        self.holds_back |= pulled.holds_back;
        if !pulled.through.is_empty() && pulled.through <= self.after {
            return Err(PullError::SameRange);
        }
        self.take_sums(&pulled.summed);
        self.clear_up(pulled);
        self.after = pulled.through.clone();
        // An empty `through` means that the peer has read all tree nodes.
        let is_left = |own: &Contents| {
            let until = own.node.range(partition_bits).1;
            !pulled.through.is_empty() && until > pulled.through
        };
        let (left, done): (Vec<_>, Vec<_>) = self.nodes.drain(..).partition(is_left);
        self.nodes = left;
        // A finished tree node that still has its sums was not resolved by them.
        let unread = done.iter().filter(|own| own.sums.is_some());
        self.unclear.extend(unread.map(|own| own.node));
        Ok(())
    }

    /// Processes the peer's result for each tree node that was sent with sums: the fingerprint that only this node has
    /// (0 for none), or `None` if the sums did not reveal the difference.
    fn take_sums(&mut self, summed: &[Option<u64>]) {
        let nodes = self.nodes.iter_mut().filter(|own| own.sums.is_some());
        for (own, found) in nodes.zip(summed) {
            if let Some(only_here) = found {
                own.sums = None;
                let doubtful = own.doubtful.drain(..).filter(|(own, _)| SetSums::residue(*own) == *only_here);
                self.doubtful.extend(doubtful);
            }
        }
    }

    /// A local record is no longer doubtful once the peer confirms the record, or sends another record for the key.
    fn clear_up(&mut self, pulled: &RecordsPulled) {
        let named = self.nodes.iter().flat_map(|node| &node.fingerprints);
        for (at, fingerprint) in named.enumerate() {
            let bits = pulled.common.get(at / 8).copied().unwrap_or_default();
            if bits >> (at % 8) & 1 == 1 {
                self.doubtful.remove(fingerprint);
            }
        }
        let sent: Vec<_> = pulled.records.iter().map(|(key, _)| key).collect();
        self.doubtful.retain(|_, key| sent.binary_search(&key.as_bytes()).is_err());
    }

    /// Whether the peer has sent all its records; false if the peer could not read some record.
    pub fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Ends the pull, and classifies the local records that the peer has neither confirmed nor replaced. They are
    /// obsolete only if the peer has read all its records and omitted none.
    pub fn doubtful(self, partition_bits: u8) -> Doubtful {
        let (keys, unclear) = (self.doubtful.into_values(), self.unclear);
        let leaf = |key: StoredKey| TreeNode::leaf(key.slice(), leaf_of(key.hash(), partition_bits));
        let (obsolete, held_back) = if self.holds_back {
            (Vec::new(), keys.map(leaf).collect())
        } else {
            (keys.filter(|_| self.is_whole).collect(), BTreeSet::new())
        };
        Doubtful { obsolete, unclear, held_back }
    }
}
/// The index of a clock in the clock list of a message. A clock that is not in the list is appended.
pub(super) fn number<C: PartialEq>(clock: C, clocks: &mut Vec<C>) -> u16 {
    let known = clocks.iter().rposition(|known| *known == clock);
    let number = known.unwrap_or_else(|| {
        clocks.push(clock);
        clocks.len() - 1
    });
    u16::try_from(number).unwrap_or(u16::MAX)
}

/// The clock at index `number`; an empty clock if the index is out of range.
pub(super) fn numbered(number: u16, clocks: &[Arc<SliceClock>]) -> Arc<SliceClock> {
    clocks.get(usize::from(number)).cloned().unwrap_or_default()
}

impl SliceClocksRead {
    pub fn new(slices: impl IntoIterator<Item = (SliceId, SliceClock)>) -> Self {
        let mut clocks = Vec::new();
        let slices = slices.into_iter().map(|(slice, clock)| (slice, number(clock, &mut clocks)));
        Self { slices: slices.collect(), clocks }
    }

    pub fn into_clocks(self) -> SliceClocks {
        let clocks: Vec<_> = self.clocks.into_iter().map(Arc::new).collect();
        self.slices.into_iter().map(|(slice, number)| (slice, numbered(number, &clocks))).collect()
    }
}
