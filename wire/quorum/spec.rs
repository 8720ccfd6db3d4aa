//! The numbers of one request.

use super::QuorumKind;

/// How many replies one request needs. Where there are fewer owners, it needs all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Answers that a read needs.
    pub r: QuorumKind,
    /// Acknowledgements that a write needs.
    pub w: QuorumKind,
    /// Acknowledgements of a write that must be synced to disk.
    pub dw: u8,
    /// Answers that must come from owners, not from fallbacks.
    pub pr: u8,
    /// Acknowledgements that must come from owners, not from fallbacks.
    pub pw: u8,
}

impl Quorum {
    /// Answers that a read waits for, beside majorities by zone.
    pub fn read_quorum(&self) -> u8 {
        self.r.count().max(self.pr)
    }

    /// Acknowledgements that a write waits for, beside majorities by zone.
    pub fn write_quorum(&self) -> u8 {
        self.w.count().max(self.pw).max(self.dw)
    }

    /// The same numbers, of owners alone.
    #[must_use]
    pub fn strict(self) -> Self {
        Self {
            pr: self.read_quorum(),
            pw: self.write_quorum(),
            ..self
        }
    }

    /// The same numbers, with no more acknowledgements than these.
    #[must_use]
    pub fn writing_to_at_most(self, owners: u8) -> Self {
        let w = match self.w {
            QuorumKind::Count(w) => QuorumKind::Count(w.min(owners)),
            by_zone => by_zone,
        };
        Self {
            w,
            pw: self.pw.min(owners),
            ..self
        }
    }

    /// Whether it counts by zone.
    pub fn is_by_zone(&self) -> bool {
        self.r.is_by_zone() || self.w.is_by_zone()
    }

    /// Whether fallbacks may count for a read. By zone they never do: one would count for a zone that has nothing.
    pub fn reads_from_fallbacks(&self) -> bool {
        !self.r.is_by_zone() && self.pr < self.read_quorum()
    }

    /// Whether any two reads of so many owners ask a common one: then neither shows less than an earlier one.
    pub fn reads_meet(&self, owners: u8) -> bool {
        self.r == QuorumKind::Each || self.pr >= majority(owners)
    }

    /// Whether fallbacks may count for a write.
    pub fn writes_to_fallbacks(&self) -> bool {
        !self.w.is_by_zone() && self.pw < self.write_quorum()
    }

    /// What a read writes back before it replies: enough for the next read of its kind to show the same.
    pub fn of_repairs(&self) -> QuorumKind {
        match self.r {
            QuorumKind::Count(_) => self.w,
            by_zone => by_zone,
        }
    }
}

/// The least number of which any two share a member.
pub const fn majority(n: u8) -> u8 {
    n / 2 + 1
}
