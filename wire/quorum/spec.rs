//! The consistency levels of one request.

use super::QuorumKind;

/// How many replies one request needs. If a key has fewer owners than a level requires, all owners must reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Replies that a read needs.
    pub r: QuorumKind,
    /// Acknowledgements that a write needs.
    pub w: QuorumKind,
    /// Acknowledgements of a write that must be synced to disk.
    pub dw: u8,
    /// Replies that must come from owners, not from fallbacks.
    pub pr: u8,
    /// Acknowledgements that must come from owners, not from fallbacks.
    pub pw: u8,
}

impl Quorum {
    /// Replies that a read waits for, in addition to majorities by zone.
    pub fn read_quorum(&self) -> u8 {
        self.r.count().max(self.pr)
    }

    /// Acknowledgements that a write waits for, in addition to majorities by zone.
    pub fn write_quorum(&self) -> u8 {
        self.w.count().max(self.pw).max(self.dw)
    }

    /// The strict quorum with the same numbers: only owners count.
    #[must_use]
    pub fn strict(self) -> Self {
        Self { pr: self.read_quorum(), pw: self.write_quorum(), ..self }
    }

    /// The same quorum, with acknowledgements capped at `owners`.
    #[must_use]
    pub fn writing_to_at_most(self, owners: u8) -> Self {
        let w = match self.w {
            QuorumKind::Count(w) => QuorumKind::Count(w.min(owners)),
            by_zone => by_zone,
        };
        Self { w, pw: self.pw.min(owners), ..self }
    }

    /// Whether r or w is `local` or `each`.
    pub fn is_by_zone(&self) -> bool {
        self.r.is_by_zone() || self.w.is_by_zone()
    }

    /// Whether fallbacks may count for a read. Never for `local` or `each`: a zone without a copy could be counted.
    pub fn reads_from_fallbacks(&self) -> bool {
        !self.r.is_by_zone() && self.pr < self.read_quorum()
    }

    /// Whether any two reads among `owners` owners overlap, so that reads are monotonic.
    pub fn reads_meet(&self, owners: u8) -> bool {
        self.r == QuorumKind::Each || self.pr >= majority(owners)
    }

    /// Whether fallbacks may count for a write.
    pub fn writes_to_fallbacks(&self) -> bool {
        !self.w.is_by_zone() && self.pw < self.write_quorum()
    }

    /// The level that read repair must reach before a read replies, so that the next read returns the same values.
    pub fn of_repairs(&self) -> QuorumKind {
        match self.r {
            QuorumKind::Count(_) => self.w,
            by_zone => by_zone,
        }
    }
}

/// The smallest quorum size for which any two quorums among `n` owners overlap.
pub const fn majority(n: u8) -> u8 {
    n / 2 + 1
}
