//! What was done to the disk of an owner, as far as reads may notice it.

use std::time::Duration;

use super::BucketKey;

/// A time in which an owner of a key may lack, unknown to itself, what it had acknowledged.
#[derive(Clone, Debug)]
pub struct Damage {
    /// The key.
    pub key: BucketKey,
    /// When its record was lost.
    pub from: Duration,
    /// Nothing while it lasts.
    pub until: Option<Duration>,
}

impl Damage {
    /// Whether it met a read of that time.
    pub fn meets(&self, asked: Duration, ended: Duration) -> bool {
        self.from <= ended && self.until.is_none_or(|until| asked <= until)
    }
}
/// What an owner knew of a value before it lost power, and does not know any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostFact {
    /// That there was this value.
    Value,
    /// That it was replaced or deleted.
    Replacement,
}

/// A time in which an owner of a key has forgotten something of a value.
#[derive(Clone, Debug)]
pub struct UnsyncedLoss {
    /// The key.
    pub key: BucketKey,
    /// The value's name.
    pub value: String,
    /// The owner.
    pub owner: u64,
    /// What it has forgotten.
    pub what: LostFact,
    /// When it lost power.
    pub from: Duration,
    /// When it was found to know it again; nothing while it does not.
    pub until: Option<Duration>,
}

/// All nodes have gone back to snapshots of one moment.
#[derive(Clone, Copy, Debug)]
pub struct Rollback {
    /// When the snapshots were taken.
    pub to: Duration,
    /// When the nodes lost power.
    pub at: Duration,
}

impl Rollback {
    /// Whether an operation of that time may have met a state that is lost.
    pub fn meets(self, asked: Duration, ended: Duration) -> bool {
        asked <= self.at && self.to <= ended
    }
}

/// A time in which a wall clock has jumped or drifted.
#[derive(Clone, Copy, Debug)]
pub struct WrongClock {
    /// The node.
    pub node: u64,
    /// Whether the clock has moved ahead, and not back.
    pub is_ahead: bool,
    /// When the clock was set right; nothing while it is wrong.
    pub until: Option<Duration>,
}
