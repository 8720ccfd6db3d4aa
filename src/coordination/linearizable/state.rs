//! The in-memory state of one shard's Paxos proposer. A restart loses this state, and the next write sends a new
//! Prepare.
//!
//! A *round* is the term of one proposer in one *slice* (a token range). A *batch* is the requests for one key that are
//! proposed together. A *poll* sends one request to a key's owners, and counts their replies. A *pull* is a poll that
//! fetches the newest record of a quorum.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::poll::Poll;
use super::request::Request;
use crate::consensus::messages::register::AcceptReason;
use crate::consensus::messages::transaction::IntentOwner;
use crate::consensus::register::{LeaseClock, Outcome, Round, Stage};
use crate::coordination::slab::Slab;
use crate::message::client::RequestError;
use crate::node::{NodeId, OperationId, ShardId};
use crate::store::{SliceId, StoredKey};
use crate::time::{Moment, WallTime};

/// This bit is set in `OperationId::start` for the proposer's tasks, and for no other operation. The coordinator can
/// thus tell from a reply's id that the reply is for the proposer.
const START_MARK: u32 = 1 << 31;

/// The state that a coordinator keeps for its linearizable buckets. `C` is the reply handle of a client.
#[derive(Debug)]
pub(in crate::coordination) struct Linearizable<C> {
    pub(super) tasks: Slab<Task<C>>,
    /// For each key with a batch in flight, the requests of its next batch.
    pub(super) queues: BTreeMap<StoredKey, Vec<Box<Request<C>>>>,
    /// The requests that wait to be dispatched again, as after a Prepare or at the end of a backoff.
    pub(super) waiting: BTreeMap<SliceId, Vec<Box<Request<C>>>>,
    /// The requests that wait until the intent of their key is resolved.
    pub(super) blocked: BTreeMap<StoredKey, Blocked<C>>,
    pub(super) rounds: BTreeMap<SliceId, OwnRound>,
    /// The `start` of the operation ids of all tasks.
    start: u32,
    /// The number of requests whose clients still wait for a reply.
    pub(super) requests: usize,
    /// The last reading of the wall clock, and when the reading was taken.
    pub(super) wall: WallTime,
    pub(super) wall_read_at: Moment,
}

impl<C> Linearizable<C> {
    /// `start` is a number that differs for each start of a coordinator. It is part of every operation id, so a reply
    /// from before a restart matches no new task.
    pub(in crate::coordination) fn new(shard: ShardId, start: u32) -> Self {
        let start = start | START_MARK;
        Self {
            tasks: Slab::new(shard, start),
            queues: BTreeMap::new(),
            waiting: BTreeMap::new(),
            blocked: BTreeMap::new(),
            rounds: BTreeMap::new(),
            start,
            requests: 0,
            wall: WallTime::default(),
            wall_read_at: Moment::default(),
        }
    }

    /// Whether an operation id belongs to a task of this proposer.
    pub(in crate::coordination) fn owns(&self, id: OperationId) -> bool {
        id.start == self.start
    }

    /// A measure of the work in progress, which is zero only if no client waits and no task is left.
    pub(in crate::coordination) fn operations(&self) -> usize {
        self.requests.max(self.tasks.len())
    }
}

/// The requests for one key that have met an intent, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Blocked<C> {
    pub(super) owner: IntentOwner,
    pub(super) since: Moment,
    pub(super) bytes: usize,
    pub(super) requests: Vec<Box<Request<C>>>,
}

/// Work that waits for replies.
#[derive(Debug)]
pub(super) enum Task<C> {
    /// A request to the acceptors of a key. The purpose is `None` once the poll is decided.
    Poll(Box<Poll>, Option<Purpose<C>>),
    /// A request of `len` bytes that was forwarded to its proposer. `request` is `None` after a timeout or a failover
    /// to another proposer; a late reply then only returns the flow-control credits.
    Forward { to: NodeId, len: usize, sent: Moment, request: Option<Box<Request<C>>> },
}

/// The work that continues once a poll is decided.
#[derive(Debug)]
pub(super) enum Purpose<C> {
    Get(Box<Request<C>>),
    Prepare,
    Batch(Batch<C>),
}

/// The step that a batch is in. `proposer.rs` has the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The local replica applies the operations to its record.
    Applying,
    /// The proposer reads the newest record from a quorum, and then applies the batch again.
    Pulling,
    /// The batch has changed nothing, and a quorum read must confirm that the local record is the chosen one.
    Confirming,
    /// The batch has produced a new record, which a quorum must accept.
    Accepting,
}

/// The requests for one key that are proposed together.
#[derive(Debug)]
pub(super) struct Batch<C> {
    pub(super) phase: Phase,
    pub(super) round: Round,
    /// The clock for TTLs in this round; `None` unless a majority of the nodes' clocks has confirmed the time.
    pub(super) clock: Option<LeaseClock>,
    pub(super) requests: Vec<Box<Request<C>>>,
    /// The outcome of each request, once the local replica has applied the batch.
    pub(super) outcomes: Vec<Result<Outcome, RequestError>>,
    /// The record that the pull has returned, empty if the local record is the newest; `None` before the pull.
    pub(super) pulled: Option<Bytes>,
    /// The latest cluster time that an owner has reported in its reply to the pull; unknown before the pull.
    pub(super) quorum_time: WallTime,
    /// Whether to write the record even if it is unchanged, because a quorum read has failed to confirm it.
    pub(super) must_write: bool,
}

impl<C> Batch<C> {
    pub(super) fn new(won: WonRound, requests: Vec<Box<Request<C>>>) -> Self {
        Self {
            phase: Phase::Applying,
            round: won.round,
            clock: won.clock,
            requests,
            outcomes: Vec::new(),
            pulled: None,
            quorum_time: WallTime::UNKNOWN,
            must_write: false,
        }
    }

    /// Notes that the writes of the batch may have been applied.
    pub(super) fn mark_in_doubt(&mut self) {
        for request in &mut self.requests {
            request.mark_in_doubt();
        }
    }

    /// The reason that the batch's Accept gives to the acceptors: `Write` if the batch has a new write, and `WriteBack`
    /// if it has only gets, retried writes and the steps of transactions other than prepares. An acceptor that is short of
    /// disk space still stores a write-back, so that earlier writes can be completed and read.
    pub(super) fn accept_reason(&self) -> AcceptReason {
        let mut operations = self.requests.iter().map(|request| &request.operation);
        if operations.any(|operation| operation.is_write() && !operation.is_retry && !operation.is_bookkeeping()) {
            AcceptReason::Write
        } else {
            AcceptReason::WriteBack
        }
    }
}

/// The Paxos round in which this node proposes for one slice, and the backoff between its Prepares.
#[derive(Debug, Default)]
pub(super) struct OwnRound {
    /// The round that a quorum has promised.
    pub(super) won: Option<WonRound>,
    pub(super) is_preparing: bool,
    /// When the last Prepare began.
    pub(super) prepared: Moment,
    /// The cluster-wide lower bound for round numbers, as of the last Prepare. The round ends if that bound changes.
    pub(super) floor_ms: u64,
    /// The highest promise among the acceptors that have refused this node. The next Prepare must use a higher round.
    pub(super) refused: Round,
    /// The number of Prepares in quick succession. Each one doubles the backoff.
    pub(super) streak: u32,
    /// The earliest time of the next Prepare.
    pub(super) not_before: Moment,
    pub(super) unfit: Option<Unfit>,
}

impl OwnRound {
    /// The reason why the local store can't propose at `now`; `None` if it can.
    pub(super) fn unfit_cause(&self, now: Moment) -> Option<&RequestError> {
        match &self.unfit {
            Some(unfit) if now < unfit.until => Some(&unfit.cause),
            _ => None,
        }
    }
}

/// A failure of the local store, after which this node forwards a slice's writes to the next owner for a while.
#[derive(Debug)]
pub(super) struct Unfit {
    pub(super) until: Moment,
    pub(super) cause: RequestError,
}

/// A round of this node that a quorum has promised.
#[derive(Clone, Copy, Debug)]
pub(super) struct WonRound {
    pub(super) round: Round,
    /// The stage of the ring layout when the round was won. A later stage may have other quorums, and needs a new
    /// round.
    pub(super) stage: Stage,
    /// The clock for TTLs in this round; `None` unless a majority of the nodes' clocks has confirmed the time.
    pub(super) clock: Option<LeaseClock>,
}
