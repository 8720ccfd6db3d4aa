//! The requests, rounds and polls of one shard's proposer. A restart loses them all, and the next write prepares anew.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::poll::Poll;
use super::probes::Probes;
use super::request::Request;
use crate::coordination::slab::Slab;
use crate::message::client::RequestError;
use crate::message::register::AcceptReason;
use crate::node::{NodeId, OperationId, ShardId};
use crate::register::{LeaseClock, Outcome, Round, Stage};
use crate::store::{SliceId, StoredKey};
use crate::time::{Moment, WallTime};

/// Tells the ids of tasks from those of the coordinator's other operations.
const START_MARK: u32 = 1 << 31;

#[derive(Debug)]
pub(in crate::coordination) struct Linearizable<C> {
    pub(super) tasks: Slab<Task<C>>,
    /// For each key with a batch in flight, the requests of its next batch.
    pub(super) queues: BTreeMap<StoredKey, Vec<Box<Request<C>>>>,
    /// The requests that wait for a round, for credits, or for the end of a backoff.
    pub(super) waiting: BTreeMap<SliceId, Vec<Box<Request<C>>>>,
    pub(super) rounds: BTreeMap<SliceId, OwnRound>,
    pub(super) probes: Probes,
    /// The id of all probes, which is that of no task.
    pub(super) probe_id: OperationId,
    /// The requests without a reply.
    pub(super) requests: usize,
    /// The last reading of the wall clock.
    pub(super) wall: (Moment, WallTime),
}

impl<C> Linearizable<C> {
    pub(in crate::coordination) fn new(shard: ShardId, start: u32) -> Self {
        let start = start | START_MARK;
        Self {
            tasks: Slab::new(shard, start),
            queues: BTreeMap::new(),
            waiting: BTreeMap::new(),
            rounds: BTreeMap::new(),
            probes: Probes::default(),
            probe_id: OperationId { shard: shard.0, start, slot: u32::MAX, reuses: 0 },
            requests: 0,
            wall: Default::default(),
        }
    }

    pub(in crate::coordination) fn owns(&self, id: OperationId) -> bool {
        id.start == self.probe_id.start
    }

    pub(in crate::coordination) fn operations(&self) -> usize {
        self.requests.max(self.tasks.len())
    }
}

/// Work that waits for replies.
#[derive(Debug)]
pub(super) enum Task<C> {
    /// The purpose is `None` once the poll is decided.
    Poll(Box<Poll>, Option<Purpose<C>>),
    /// The request is `None` once it was sent elsewhere, or has timed out. The late reply then only returns credits.
    Forward { to: NodeId, len: usize, sent: Moment, request: Option<Box<Request<C>>> },
}

#[derive(Debug)]
pub(super) enum Purpose<C> {
    Get(Box<Request<C>>),
    Prepare,
    /// The request of the poll says how far the batch is.
    Batch(Batch<C>),
}

#[derive(Debug)]
pub(super) struct Batch<C> {
    pub(super) round: Round,
    /// The clock of the round; `None` without a verified time.
    pub(super) clock: Option<LeaseClock>,
    pub(super) requests: Vec<Box<Request<C>>>,
    /// One for each request, once the replica has applied the batch.
    pub(super) outcomes: Vec<Result<Outcome, RequestError>>,
    pub(super) pulled: Option<Bytes>,
    /// The latest verified time among the replies to the pull; unknown before the pull.
    pub(super) quorum_time: WallTime,
    pub(super) must_write: bool,
}

impl<C> Batch<C> {
    pub(super) fn accept_reason(&self) -> AcceptReason {
        let mut operations = self.requests.iter().map(|request| &request.operation);
        if operations.any(|operation| operation.is_write() && !operation.is_repeat) {
            AcceptReason::Write
        } else {
            AcceptReason::WriteBack
        }
    }
}

/// This node as the proposer of one slice.
#[derive(Debug, Default)]
pub(super) struct OwnRound {
    /// The round that a quorum has promised.
    pub(super) won: Option<WonRound>,
    pub(super) is_preparing: bool,
    /// When the last Prepare began.
    pub(super) prepared: Moment,
    /// The round floor of the metadata when the last Prepare began.
    pub(super) floor_ms: u64,
    /// The highest promise in a refusal.
    pub(super) refused: Round,
    /// The Prepares in quick succession, which lengthen the backoff.
    pub(super) streak: u32,
    pub(super) not_before: Moment,
    /// Until when, and why, the local store can't propose.
    pub(super) unfit: Option<(Moment, RequestError)>,
}

/// A round of this node that a quorum has promised.
#[derive(Clone, Copy, Debug)]
pub(super) struct WonRound {
    pub(super) round: Round,
    pub(super) stage: Stage,
    /// `None` until the node has a verified time.
    pub(super) clock: Option<LeaseClock>,
}
