//! The states of the model. A owns the slice and runs the GC rounds; D, E and F may be its fallbacks.

pub type Node = usize;

pub const A: Node = 0;
/// The fallback that stores the write. The lists of a scope give D its role, so no other node needs to store one.
pub const D: Node = 1;
pub const E: Node = 2;
pub const F: Node = 3;
pub const NODES: [Node; 4] = [A, D, E, F];

/// Epochs count from 1, so that 0 can stand for none.
pub type Epoch = u8;

const EPOCHS_MAX: usize = 4;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeSet(u8);

impl NodeSet {
    pub const ALL: Self = Self::list(D).with(E).with(F);

    /// The preference list of the owner and one fallback.
    pub const fn list(fallback: Node) -> Self {
        Self(1 << A).with(fallback)
    }

    pub const fn with(self, node: Node) -> Self {
        Self(self.0 | (1 << node))
    }

    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub fn has(self, node: Node) -> bool {
        self.0 & (1 << node) != 0
    }

    pub fn has_all(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    Announced,
    /// All phases from `writing both` to `closing`.
    Changing,
    Stable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct View {
    pub epoch: Epoch,
    pub phase: Phase,
}

impl View {
    pub const FIRST: Self = Self::stable(1);

    pub const fn stable(epoch: Epoch) -> Self {
        Self { epoch, phase: Phase::Stable }
    }

    /// The same as `>`, without the nested calls that slow down a build without optimisation.
    pub fn is_after(self, other: Self) -> bool {
        self.epoch > other.epoch || self.epoch == other.epoch && self.phase as u8 > other.phase as u8
    }

    pub fn next(self) -> Self {
        match self.phase {
            Phase::Announced => Self { phase: Phase::Changing, ..self },
            Phase::Changing => Self { phase: Phase::Stable, ..self },
            Phase::Stable => Self { epoch: self.epoch + 1, phase: Phase::Announced },
        }
    }
}

/// The result that the GC rounds of a search work towards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The purge of a tombstone with a dedup id. The write on D is a twin of the deleted write.
    Purge,
    /// The closing of an origin of D. The write on D was acknowledged with w = 1 under that origin.
    CloseOrigin {
        /// The holders of a second slice, whose list never changes.
        other_holders: NodeSet,
    },
    /// The closing of a generation that all nodes but D have left. The write on D was acknowledged in that generation.
    CloseGeneration,
}

#[derive(Clone, Copy, Debug)]
pub struct Scope<'a> {
    pub goal: Goal,
    /// The preference list of the slice in each epoch.
    pub lists: &'a [NodeSet],
}

impl Scope<'_> {
    pub fn last_view(&self) -> View {
        View::stable(self.lists.len() as Epoch)
    }

    pub fn list(&self, epoch: Epoch) -> NodeSet {
        self.lists[epoch as usize - 1]
    }

    /// The list of the epoch, with the old list while the change is open.
    pub fn both_lists(&self, view: View) -> NodeSet {
        match view.phase {
            Phase::Stable => self.list(view.epoch),
            _ => self.list(view.epoch).union(self.list(view.epoch - 1)),
        }
    }

    /// The nodes that coordinate and store writes in a view.
    pub fn writers(&self, view: View) -> NodeSet {
        match view.phase {
            Phase::Announced => self.list(view.epoch - 1),
            _ => self.both_lists(view),
        }
    }

    pub fn leaves_in(&self, node: Node, epoch: Epoch) -> bool {
        self.list(epoch - 1).has(node) && !self.list(epoch).has(node)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Round {
    /// A has taken the floor, and waits for the maximum write age.
    Aging,
    Asking {
        asked: NodeSet,
        /// The nodes to ask, if a search fixes them when the asking step begins.
        fixed: Option<NodeSet>,
    },
    Exchanging,
    /// A has reached the goal.
    Done,
}

/// The slice with a record that waits for the origin of D.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Waiting {
    ThisSlice,
    OtherSlice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct World {
    pub round: Round,
    /// The consecutive GC rounds that have passed.
    pub passed: u8,
    /// Whether D has a write that the owner lacks.
    pub has_write: bool,
    /// Whether D can still make the write: an attempt is in flight, or D uses the origin or the generation.
    pub is_source_live: bool,
    /// Whether a request that D began under an earlier view can still write.
    pub has_old_request: bool,
    pub waiting: Option<Waiting>,
    /// Whether A has heard by gossip that D has left the generation.
    pub has_heard_generation: bool,
    /// The newest view that a node can adopt.
    pub newest: View,
    /// The last view of a cancelled layout change.
    pub cancelled_in: Option<View>,
    pub views: [View; NODES.len()],
    /// The last epoch that each node has released.
    pub released: [Epoch; NODES.len()],
    /// The releases that have reached A by gossip.
    pub heard: [Epoch; NODES.len()],
    /// The former holders in the layout of each epoch, each with the epoch in which it left the list.
    pub left_in: [[Epoch; NODES.len()]; EPOCHS_MAX + 1],
}

impl World {
    pub const FIRST: Self = Self {
        round: Round::Aging,
        passed: 0,
        has_write: false,
        is_source_live: true,
        has_old_request: false,
        waiting: None,
        has_heard_generation: false,
        newest: View::FIRST,
        cancelled_in: None,
        views: [View::FIRST; NODES.len()],
        released: [0; NODES.len()],
        heard: [0; NODES.len()],
        left_in: [[0; NODES.len()]; EPOCHS_MAX + 1],
    };

    /// Whether the cluster has been in a view. A cancellation skips all phases up to `stable` of the next epoch.
    pub fn has_reached(&self, view: View) -> bool {
        let is_skipped = |last: View| view.is_after(last) && View::stable(last.epoch + 1).is_after(view);
        !view.is_after(self.newest) && !self.cancelled_in.is_some_and(is_skipped)
    }
}
