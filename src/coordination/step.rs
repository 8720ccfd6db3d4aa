//! One step of an operation: its common state, and the coordinator state that it borrows.

use std::time::Duration;

use bytes::Bytes;

use super::explaining;
use super::hinting::needs_a_hint;
use super::latency::ObservedP95;
use super::options::CoordinatorOptions;
use super::peers::{NoCredit, Peers};
use super::read_first::Next;
use super::replica_set::ReplicaSet;
use crate::bucket::BucketDurability;
use crate::consensus::messages::register::AcceptorItem;
use crate::coordination::transaction::UnresolvedTransaction;
use crate::counters::CoordinatorCounters;
use crate::gossip::failure::{Concern, LATE_AFTER};
use crate::message::client::Get;
use crate::message::client::{ClientReply, Explain, ExplainStep, RequestError};
use crate::message::{Kind, Message};
use crate::node::{NodeId, OperationId};
use crate::replica::messages::{ForwardItem, PutReason, ReplicaGetItem, ReplicaPutItem};
use crate::replica::{Action, Command, RecordReply, ReplicaReply, Summary};
use crate::ring::layout::View;
use crate::ring::quorum::{Places, Quorum, Tally};
use crate::ring::{Ring, Target};
use crate::store::Address;
use crate::store::Durability;
use crate::store::ReplicaError;
use crate::time::{Moment, WallTime};
use crate::version::{Context, ContextSecret};

/// State common to reads, writes, forwards and repairs.
#[derive(Debug)]
pub(super) struct Common<C> {
    /// The reply handle; `None` once the client has its reply.
    pub(super) client: Option<C>,
    /// The message kind of the client's request.
    pub(super) kind: Kind,
    pub(super) target: Target,
    pub(super) replica_set: ReplicaSet,
    /// The view of the layout when the operation began. Replies from replicas with a newer view don't count.
    pub(super) view: View,
    pub(super) quorum: Quorum,
    pub(super) started: Moment,
    /// The cluster time at the start, by which versions count as expired.
    pub(super) time: WallTime,
    pub(super) deadline: Moment,
    pub(super) explain: Option<Box<Explain>>,
    /// Whether the quorum can't be met without silent peers, in which case silent peers get requests too.
    pub(super) needs_silent: bool,
    /// The bytes of this operation that count against the coordinator's memory limit.
    pub(super) held: usize,
    /// Puts in flight.
    pub(super) puts: Places,
    /// Gets in flight.
    pub(super) gets: Places,
    /// The bytes of credit that each put of this operation takes from a peer; set when the first put is sent.
    pub(super) put_bytes: usize,
    /// Owners whose record is corrupt.
    pub(super) corrupt: Places,
    /// Replicas that have failed for a reason other than overload.
    pub(super) away: Places,
    /// Replicas that were not asked because they are silent.
    pub(super) passed_over: Places,
    /// Owners that have missed the write.
    pub(super) missed: Places,
    /// Whether this read only informs an add or an increment, and so needs neither a sync nor a quorum.
    pub(super) precedes_an_update: bool,
    /// The operation that follows this one.
    pub(super) next: Option<Box<Next<C>>>,
    /// Set during the read and the write of a conditional write that has its promises.
    pub(super) attempt: Option<Box<super::conditional::Attempt>>,
}

/// An operation, together with the coordinator state that it needs to handle one input.
pub(super) struct Step<'a, C> {
    pub(super) common: &'a mut Common<C>,
    pub(super) id: OperationId,
    pub(super) node: NodeId,
    pub(super) now: Moment,
    pub(super) ring: &'a Ring,
    pub(super) options: &'a CoordinatorOptions,
    pub(super) secret: &'a ContextSecret,
    pub(super) p95: &'a mut ObservedP95,
    pub(super) peers: &'a mut Peers,
    pub(super) counters: &'a mut CoordinatorCounters,
    pub(super) effects: &'a mut Vec<Effect<C>>,
}

impl<C> Common<C> {
    pub(super) fn new(
        client: impl Into<Option<C>>,
        kind: Kind,
        target: Target,
        view: View,
        quorum: Quorum,
        (started, deadline): (Moment, Moment),
    ) -> Self {
        Self {
            client: client.into(),
            kind,
            replica_set: ReplicaSet::of(&target),
            target,
            view,
            quorum,
            started,
            time: WallTime::default(),
            deadline,
            explain: None,
            needs_silent: false,
            held: 0,
            puts: Places::default(),
            gets: Places::default(),
            put_bytes: 0,
            corrupt: Places::default(),
            away: Places::default(),
            passed_over: Places::default(),
            missed: Places::default(),
            precedes_an_update: false,
            next: None,
            attempt: None,
        }
    }

    pub(super) fn is_answered(&self) -> bool {
        self.client.is_none()
    }

    pub(super) fn waits_since(&self, now: Moment) -> Duration {
        now.since(self.started)
    }

    /// Whether the client has its reply, and no request of the operation is in flight.
    pub(super) fn is_over(&self) -> bool {
        self.is_answered() && self.puts.is_empty() && self.gets.is_empty()
    }

    /// The durability that replicas must reach: the bucket's durability, or synced if the request asks for that.
    fn durability(&self) -> Durability {
        match self.target.bucket.durability {
            BucketDurability::Synced => Durability::Synced,
            BucketDurability::Buffered if self.quorum.dw > 0 => Durability::Synced,
            BucketDurability::Buffered => Durability::Buffered,
        }
    }

    pub(super) fn address(&self) -> Address {
        Address { bucket: self.target.bucket.id, key: self.target.key.clone() }
    }

    /// Turns a replica's reply into a failure if the replica's view of the layout does not count for this operation.
    /// Such a replica may have transferred its records before this write, or missed a write that the new owners have. A
    /// reply that is already a failure is unchanged, so that a corrupt record is repaired whatever the view.
    pub(super) fn counted(&self, reply: ReplicaReply, view: View) -> ReplicaReply {
        let late = ReplicaError::NotOwner;
        match reply {
            ReplicaReply::Stored(Ok(())) if !self.view.counts_for_writes(view) => ReplicaReply::Stored(Err(late)),
            ReplicaReply::Got(RecordReply::Record(_) | RecordReply::Same | RecordReply::Absent)
                if !self.view.counts_for_reads(view) || !self.view.counts_for_writes(view) && self.is_monotonic() =>
            {
                ReplicaReply::Got(RecordReply::Failed(late))
            }
            reply => reply,
        }
    }

    /// Whether later reads must see this read's result. The replies to such a read count like write acknowledgements.
    pub(super) fn is_monotonic(&self) -> bool {
        self.quorum.reads_meet(self.target.bucket.n)
    }

    /// Whether this read may see the first attempt of a write but miss the acknowledged retry of that write.
    pub(super) fn may_miss_a_retry(&self) -> bool {
        let bucket = &self.target.bucket;
        let is_minority = self.quorum.read_quorum() <= bucket.n / 2;
        let is_partial = is_minority || self.quorum.r.is_by_zone() || self.replica_set.uses_fallbacks();
        !bucket.durability.is_synced() || is_partial
    }

    /// The error of an operation that is past its deadline.
    pub(super) fn timed_out(&self, tally: Tally, now: Moment) -> RequestError {
        let waited = now.since(self.started).as_millis();
        RequestError::TimedOut {
            required: tally.required,
            acknowledged: tally.acknowledged,
            waited_ms: u32::try_from(waited).unwrap_or(u32::MAX),
        }
    }
}

impl<C> Step<'_, C> {
    pub(super) fn local_place(&self) -> Option<usize> {
        self.common.replica_set.place(self.node)
    }

    pub(super) fn is_local(&self, place: usize) -> bool {
        self.common.replica_set.node(place) == self.node
    }

    /// Those of `places` whose nodes are healthy in the ranking of peers.
    pub(super) fn healthy(&self, mut places: Places) -> Places {
        for place in places.iter() {
            if !self.peers.detector.ranking.is_healthy(self.common.replica_set.node(place)) {
                places.remove(place);
            }
        }
        places
    }

    /// Asks the node's monitor to probe the `awaited` nodes if the operation is late.
    pub(super) fn watch_if_late(&mut self, awaited: Places) {
        if self.common.waits_since(self.now) >= LATE_AFTER {
            for place in awaited.iter() {
                self.peers.detector.watch(self.common.replica_set.node(place), Concern::Late);
            }
        }
    }

    /// The owner for which this node stands in; `None` unless this node is a fallback.
    fn stands_in_for(&self) -> Option<NodeId> {
        if !self.common.replica_set.uses_fallbacks() {
            return None;
        }
        let local = self.local_place()?;
        self.common.replica_set.stands_in_for(local)
    }

    pub(super) fn send_put(&mut self, place: usize, record: &Bytes) -> Result<(), ReplicaError> {
        self.send_record(place, record, PutReason::Write)
    }

    /// Sends the record of a blocking read repair, for which a client waits.
    pub(super) fn send_write_back(&mut self, place: usize, record: &Bytes) -> Result<(), ReplicaError> {
        self.send_record(place, record, PutReason::WriteBack)
    }

    /// Sends a record that may replace a corrupt one.
    pub(super) fn send_repair(&mut self, place: usize, record: &Bytes) -> Result<(), ReplicaError> {
        self.send_record(place, record, PutReason::Repair)
    }

    fn send_record(&mut self, place: usize, record: &Bytes, reason: PutReason) -> Result<(), ReplicaError> {
        if self.common.puts.contains(place) {
            // Allow one put in flight per replica: credits are released only once per replica.
            return Err(ReplicaError::CreditsSpent);
        }
        let record = record.clone();
        if self.is_local(place) {
            self.common.puts.insert(place);
            self.execute(Action::of_put(record, reason));
            return Ok(());
        }
        ReplicaError::unless_it_moves(&record)?;
        if self.common.put_bytes == 0 {
            self.common.put_bytes = record.len();
        }
        let owner = self.common.replica_set.node(place);
        self.take_credits(place, self.common.put_bytes)?;
        self.common.puts.insert(place);
        let item = ReplicaPutItem {
            operation: self.id,
            address: self.common.address(),
            record,
            synced: self.common.durability() == Durability::Synced,
            reason,
            stands_in_for: self.common.replica_set.stands_in_for(place),
        };
        self.effects.push(Effect::Put(owner, item));
        Ok(())
    }

    pub(super) fn send_get(&mut self, place: usize, summary: Option<Summary>) -> Result<(), ReplicaError> {
        if self.common.gets.contains(place) {
            return Err(ReplicaError::CreditsSpent);
        }
        if self.is_local(place) {
            self.read_locally(place, Action::Read(summary));
            return Ok(());
        }
        let owner = self.common.replica_set.node(place);
        self.take_credits(place, 0)?;
        self.common.gets.insert(place);
        let item = ReplicaGetItem {
            operation: self.id,
            address: self.common.address(),
            summary,
            fallback: !self.common.replica_set.is_owner(place),
        };
        self.effects.push(Effect::Get(owner, item));
        Ok(())
    }

    /// Sends a read to this shard's own replica, which is at `place`.
    pub(super) fn read_locally(&mut self, place: usize, read: Action) {
        self.common.gets.insert(place);
        self.execute(read);
    }

    pub(super) fn take_credits(&mut self, place: usize, bytes: usize) -> Result<(), ReplicaError> {
        let (node, needs_silent) = (self.common.replica_set.node(place), self.common.needs_silent);
        let taken = self.peers.take_replica(node, bytes, self.now, needs_silent);
        match taken {
            Err(NoCredit::Silent) => self.common.passed_over.insert(place),
            Err(NoCredit::Spent) => self.counters.overloads.replica += 1,
            Ok(()) | Err(NoCredit::Down) => {}
        }
        taken.map_err(refusal)
    }

    /// Enables requests to the owners that were skipped as silent, and returns those owners. Called when the other
    /// owners are too few for the quorum: a silent owner may still reply in time.
    pub(super) fn turn_to_silent(&mut self) -> Places {
        self.common.needs_silent = true;
        let silent = std::mem::take(&mut self.common.passed_over);
        silent.and(self.common.replica_set.owners())
    }

    /// Sends a command to this shard's own replica.
    pub(super) fn execute(&mut self, action: Action) {
        let target = &self.common.target;
        let durability = match (&action, target.bucket.durability, self.common.durability()) {
            // The local copy of a buffered write goes into the next group commit.
            (Action::Write(_), _, Durability::Buffered) => Durability::SyncLater,
            (Action::ReadWithLeaf, ..) if self.common.precedes_an_update => Durability::Buffered,
            (Action::Read(_) | Action::ReadWithLeaf, BucketDurability::Buffered, _) => Durability::Buffered,
            (_, _, durability) => durability,
        };
        let command = Command {
            requester: (),
            operation: self.id,
            key: target.stored.clone(),
            rule: target.bucket.conflict,
            durability,
            stands_in_for: self.stands_in_for(),
            action,
        };
        self.effects.push(Effect::Execute(Box::new(command)));
    }

    /// Notes that a put has ended. Returns false if no put was in flight to that place.
    pub(super) fn put_ended(&mut self, place: usize) -> bool {
        let expected = self.common.puts.remove(place);
        if expected && !self.is_local(place) {
            let owner = self.common.replica_set.node(place);
            let bytes = self.common.put_bytes;
            self.peers.give_replica(owner, bytes, self.now);
        }
        expected
    }

    /// Notes that a get has ended. Returns false if no get was in flight to that place.
    pub(super) fn get_ended(&mut self, place: usize) -> bool {
        let expected = self.common.gets.remove(place);
        if expected && !self.is_local(place) {
            let owner = self.common.replica_set.node(place);
            self.peers.give_replica(owner, 0, self.now);
        }
        expected
    }

    /// Replies to the client, unless the client already has a reply.
    pub(super) fn reply(&mut self, mut outcome: Result<ClientReply, RequestError>) {
        if let Some(attempt) = self.common.attempt.take() {
            attempt.end(outcome, self);
        } else if let Some(client) = self.common.client.take() {
            let bucket = &self.common.target.bucket;
            if self.ring.is_sealed(bucket) && outcome.is_ok() && self.common.kind != Get::KIND {
                outcome = Err(Ring::sealed_during_a_write(bucket));
            }
            self.effects.push(Effect::Reply(client, outcome));
        }
    }

    pub(super) fn unreachable(&mut self, tally: Tally) {
        self.reply(Err(RequestError::QuorumUnreachable {
            required: tally.required,
            acknowledged: tally.acknowledged,
            failed: tally.failed,
        }));
    }

    pub(super) fn time_out(&mut self, tally: Tally) {
        let error = self.common.timed_out(tally, self.now);
        self.reply(Err(error));
    }

    /// Adds a line to the `explain` log. `line` is called only if the client asked for that log.
    pub(super) fn note(&mut self, place: usize, line: impl FnOnce() -> ExplainStep) {
        let node = self.common.replica_set.node(place);
        let after = self.now.since(self.common.started);
        if let Some(explain) = &mut self.common.explain {
            explaining::note(explain, node, after, line());
        }
    }

    /// Encodes a context for the client, and signs it for this key.
    pub(super) fn seal(&self, context: &Context) -> Bytes {
        let target = &self.common.target;
        context.seal(self.secret, target.bucket.id, &target.key)
    }

    pub(super) fn note_failure(&mut self, place: usize, error: &ReplicaError) {
        if needs_a_hint(error) {
            self.common.away.insert(place);
        }
        self.note(place, || ExplainStep::Failed(error.to_string()));
    }
}

fn refusal(reason: NoCredit) -> ReplicaError {
    match reason {
        NoCredit::Down => ReplicaError::Unreachable,
        NoCredit::Silent => ReplicaError::Silent,
        NoCredit::Spent => ReplicaError::CreditsSpent,
    }
}
/// `C` is the reply handle of a client.
#[derive(Clone, Debug)]
pub enum Effect<C> {
    /// Execute a command at this shard's own replica.
    Execute(Box<Command<()>>),
    /// Send a record to another owner.
    Put(NodeId, ReplicaPutItem),
    /// Ask another owner for its record.
    Get(NodeId, ReplicaGetItem),
    /// Ask the acceptor of another owner, in a linearizable bucket.
    Acceptor(NodeId, AcceptorItem),
    /// Let another node coordinate.
    Forward(NodeId, ForwardItem),
    Reply(C, Result<ClientReply, RequestError>),
    /// Tell the task that requested a hinted handoff whether the owner now has the record.
    HandedOff(C, Result<usize, ReplicaError>),
    /// Resolve a transaction whose intent blocks requests, unless its coordinator is making progress.
    Resolve(Box<UnresolvedTransaction>),
}
