//! The ballots of registers that the record cache has no room for.
//!
//! A get reads the record at one owner, and asks the others only for their votes. Sixteen bytes save such an owner a
//! read from the disk.

use crate::consensus::register::Ballot;
use crate::version::Record;

/// The slots of one set fill a line of the CPU cache.
const WAYS: usize = 4;

const PAGE_BYTES: usize = 4096;

/// A ballot has 63 bits, which leaves one for the mark of a vote.
const VOTE: u64 = 1 << 63;

/// The ballot of a stored register, and whether an Accept has stored it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StoredBallot {
    pub(super) ballot: Ballot,
    pub(super) is_marked: bool,
}

impl StoredBallot {
    /// `None` unless the record is a register.
    pub(super) fn of(record: &[u8]) -> Option<Self> {
        let ballot = Ballot::of(record);
        (ballot > Ballot::NONE && ballot.0 < VOTE).then(|| Self { ballot, is_marked: Record::is_vote(record) })
    }
}

/// The hash of a key, and its ballot with the mark; zeros in an empty slot.
type Slot = [u64; 2];

/// A set-associative table by the seeded hash of a key. The oldest slot of a full set is replaced.
///
/// Of two keys with one hash, one would get the other's ballot. No other owner has that ballot for the key, so the get
/// would go to the proposer.
#[derive(Debug)]
pub(super) struct BallotCache {
    /// Empty until the first insert.
    slots: Vec<Slot>,
    sets: usize,
    inserts: usize,
}

impl BallotCache {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { slots: Vec::new(), sets: (bytes_max / size_of::<[Slot; WAYS]>()).max(1), inserts: 0 }
    }

    /// The memory in use. The kernel provides a page when it is first written.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.slots[..]).min(self.inserts.saturating_mul(PAGE_BYTES))
    }

    pub(super) fn bytes_max(&self) -> usize {
        self.sets * size_of::<[Slot; WAYS]>()
    }

    pub(super) fn get(&mut self, hash: u64) -> Option<StoredBallot> {
        let [_, marked] = *self.set_of(hash).iter().find(|[own, marked]| *own == hash && *marked > 0)?;
        Some(StoredBallot { ballot: Ballot(marked & !VOTE), is_marked: marked & VOTE > 0 })
    }

    /// Notes the present record of a key. Any other record than a register only removes the key.
    pub(super) fn insert(&mut self, hash: u64, record: &[u8]) {
        self.remove(hash);
        let Some(StoredBallot { ballot, is_marked }) = StoredBallot::of(record) else {
            return;
        };
        if self.slots.is_empty() {
            self.slots = vec![[0; 2]; self.sets * WAYS];
        }
        self.inserts = self.inserts.saturating_add(1);
        let set = self.set_of(hash);
        let replaced = set.iter().position(|[_, marked]| *marked == 0).unwrap_or(WAYS - 1);
        set[..=replaced].rotate_right(1);
        set[0] = [hash, if is_marked { ballot.0 | VOTE } else { ballot.0 }];
    }

    pub(super) fn remove(&mut self, hash: u64) {
        for slot in self.set_of(hash) {
            if slot[0] == hash {
                *slot = [0; 2];
            }
        }
    }

    fn set_of(&mut self, hash: u64) -> &mut [Slot] {
        let first = (hash % self.sets as u64) as usize * WAYS;
        self.slots.get_mut(first..first + WAYS).unwrap_or_default()
    }
}
