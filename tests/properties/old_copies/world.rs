//! The states of the model. Node X is restored from a snapshot or loses its disk; A and B are its peers.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Open,
    Confirmed,
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Growth {
    pub epoch: u8,
    /// Stands for the time of the commit.
    pub is_by_copy: bool,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    pub epoch: u8,
    /// Whether all three nodes are members, and reads have switched to them.
    pub has_three: bool,
    /// The last two growths, the last one first.
    pub growths: [Option<Growth>; 2],
    /// Known only to the checks.
    pub is_by_copy: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Descent {
    Knows,
    Precedes,
    Forked,
}

impl Layout {
    pub fn descent(self, other: Self) -> Descent {
        let Some(growth) = other.growths[0] else {
            return Descent::Knows;
        };
        let is_same = |own: &Growth| own.epoch == growth.epoch && own.is_by_copy == growth.is_by_copy;
        match self.growths.into_iter().flatten().find(is_same) {
            Some(own) if own.outcome == growth.outcome || growth.outcome == Outcome::Open => Descent::Knows,
            Some(own) if own.outcome == Outcome::Open => Descent::Precedes,
            None if self.epoch < growth.epoch => Descent::Precedes,
            _ => Descent::Forked,
        }
    }

    pub fn has(self, outcome: Outcome) -> bool {
        self.growths[0].is_some_and(|growth| growth.outcome == outcome)
    }

    pub fn ended_as(mut self, outcome: Outcome) -> Self {
        self.growths[0] = self.growths[0].map(|growth| Growth { outcome, ..growth });
        self.has_three = outcome == Outcome::Confirmed;
        self
    }

    /// Whether A and B own the keys, alone or beside the old owner.
    pub fn has_peers(self) -> bool {
        self.has_three || self.has(Outcome::Open)
    }

    pub fn is_newer_than(self, other: Self) -> bool {
        (self.epoch, self.has_three) > (other.epoch, other.has_three)
    }
}

/// The disk of X.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Store {
    pub layout: Layout,
    pub is_complete: bool,
    pub has_confirmed: bool,
    pub generation: u8,
    /// The slice clock covers all origins that close before this generation.
    pub closed_before: u8,
    /// The generation that closes the origin of an acknowledged write that no peer has.
    pub own_write: Option<u8>,
    /// Whether the register was written by the copy. Its ballot is from the clock, so it wins every merge.
    pub has_register_of_copy: bool,
    /// Whether peers that have kept their disks remember a later age than this store has.
    pub lacks_age: bool,
    pub is_refused: bool,
}

/// The process of X.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Process {
    /// The generation of a complete store at the start.
    pub began_in: Option<u8>,
    pub has_heard_generation: bool,
    pub has_met_peer: bool,
    pub has_stopped: bool,
    pub links: [bool; 2],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    pub layout: Layout,
    /// A peer with a new disk remembers no store age.
    pub is_new: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Past {
    NoSnapshot,
    Snapshot(Store),
    Restored,
    Wiped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct World {
    pub first: Layout,
    pub has_seeds: bool,
    pub past: Past,
    pub store: Store,
    pub process: Process,
    pub peers: [Peer; 2],
    /// The generation of the cluster, which has closed all generations before the previous one.
    pub generation: u8,
    /// Known only to the checks.
    pub was_refused: bool,
}

impl World {
    pub fn founded(has_three: bool, has_seeds: bool) -> Self {
        let layout = Layout { epoch: 1, has_three, ..Layout::default() };
        Self {
            first: layout,
            has_seeds,
            past: Past::NoSnapshot,
            store: Store { layout, is_complete: true, ..Store::default() },
            process: Process { began_in: Some(0), ..Process::default() },
            peers: [Peer { layout, is_new: false }; 2],
            generation: 0,
            was_refused: false,
        }
    }
}
