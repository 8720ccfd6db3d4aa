//! The state of the model: two keys, two transaction records, and the coordinators, resolvers and readers around them.

pub const KEYS: [usize; 2] = [0, 1];

/// The value of a key that has none.
pub const ABSENT: u8 = 0;

/// What a transaction does with one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    pub expects: Option<u8>,
    pub change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    Check,
    Increment,
    Store(u8),
}

impl Item {
    /// The new value; `None` if the condition fails.
    pub fn apply(self, value: u8) -> Option<u8> {
        if self.expects.is_some_and(|expected| expected != value) {
            return None;
        }
        Some(match self.change {
            Change::Check => value,
            Change::Increment => value + 1,
            Change::Store(stored) => stored,
        })
    }
}

/// A client's request. `id` is the index of its transaction record.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    pub id: usize,
    pub items: [Item; 2],
}

/// The requests of one search, and how often each event may happen.
#[derive(Clone, Copy, Debug)]
pub struct Scope {
    pub values: [u8; 2],
    pub requests: &'static [Request],
    /// The request of each attempt. Two attempts of one request are a retry through another node.
    pub attempts: &'static [usize],
    pub budget: Budget,
    pub has_reader: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Budget {
    pub duplicates: u8,
    pub resolvers: u8,
    /// Puts, deletes and expiries of single keys.
    pub writes: u8,
    pub purges: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Register {
    pub value: u8,
    /// The ballot of the write of the value; 0 without a value.
    pub version: u8,
    /// The ballot of the last write; 0 after a purge.
    pub ballot: u8,
    /// The highest ballot so far.
    pub promise: u8,
    pub intent: Option<Intent>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Intent {
    pub attempt: usize,
    pub version: u8,
    pub value: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    pub status: Status,
    /// The ballot of the last `Begin`.
    pub begun: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    #[default]
    Absent,
    Pending {
        attempt: usize,
    },
    Committed {
        attempt: usize,
        versions: [u8; 2],
        is_finished: bool,
    },
    Failed {
        attempt: usize,
    },
}

/// A request to a register. Each may arrive twice, as after the failover of a proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Message {
    Begin { attempt: usize },
    Prepare { attempt: usize, key: usize },
    Commit { attempt: usize, begun: u8, versions: [u8; 2] },
    Fail { attempt: usize, begun: u8 },
    Abort { attempt: usize },
    Resolve { attempt: usize, key: usize, committed: Option<u8> },
    Finish { attempt: usize },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Prepared {
    #[default]
    Unsent,
    Intent(u8),
    Conflict,
    ConditionFailed,
}

/// The coordinator of one attempt. One that takes no further step has crashed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coordinator {
    #[default]
    Unstarted,
    Preparing {
        begun: Option<u8>,
        keys: [Prepared; 2],
    },
    Resolving {
        committed: Option<[u8; 2]>,
        is_resolved: [bool; 2],
    },
    Ended,
}

/// A resolver may suspect any coordinator, and abort its attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resolver {
    #[default]
    Idle,
    Met {
        attempt: usize,
        key: usize,
    },
    Decided(Message),
}

/// A snapshot read: both keys, and both keys again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reader {
    pub reads: usize,
    pub first: [Register; 2],
    /// The set of the pairs of true values since the first read.
    pub moments: u128,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Violation {
    /// A read of a key would not return the result of the serial order.
    WrongValue,
    /// A transaction has committed although one of its conditions is false.
    FalseCondition,
    AppliedTwice,
    /// A client was told of a commit, but its request has had no effect.
    NotApplied,
    /// A client was told of a failed condition, but its request has had an effect.
    AppliedAfterFailure,
    /// A snapshot has values that the keys never had together.
    TornSnapshot,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct World {
    pub registers: [Register; 2],
    pub records: [Record; 2],
    pub coordinators: [Coordinator; 3],
    pub resolver: Resolver,
    pub reader: Reader,
    /// A copy of a message, which arrives at any later time, and whose reply is lost.
    pub duplicate: Option<Message>,
    pub budget: Budget,
    /// The values in the serial order, in which a transaction takes effect at its commit.
    pub truth: [u8; 2],
    /// By request.
    pub is_applied: [bool; 3],
    pub was_told_failure: [bool; 3],
    pub violation: Option<Violation>,
}

impl World {
    pub fn first(scope: Scope) -> Self {
        let register = |value| {
            let version = u8::from(value != ABSENT);
            Register { value, version, ballot: version, promise: version, intent: None }
        };
        Self { registers: scope.values.map(register), truth: scope.values, budget: scope.budget, ..Self::default() }
    }
}
