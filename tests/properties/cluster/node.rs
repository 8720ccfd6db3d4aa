//! One node: its store, its replica and its coordinator, with a shell that does as told.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use cartwheel::anti_entropy::gc::Clocks;
use cartwheel::anti_entropy::merkle::{Forest, LeafLoad};
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, Effect as Wish};
use cartwheel::entropy::Entropy;
use cartwheel::message::client::ClientReply;
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::{Action, Command, Effect, Replica, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Phase, View};
use cartwheel::store::{Committer, Completion, CompletionSink, Durability, Family, ReplicaStore, StoredKey};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ContextSecret;
use cartwheel_memory_store::{MemoryMode, MemoryStore};

use super::message::{Body, Message};
use super::{Answered, CallId};

const SHARD: ShardId = ShardId(0);

/// So few that some records are found in memory and others in the store.
pub const CACHE_BYTES: usize = 2_000;

/// Who asks a replica.
#[derive(Clone, Copy, Debug)]
pub enum Requester {
    Own,
    Peer(NodeId),
}

/// What all nodes share.
pub struct Surroundings {
    pub ring: Arc<Ring>,
    pub secret: ContextSecret,
    pub options: CoordinatorOptions,
    pub cache_bytes: usize,
    pub random: Random,
    pub now: Moment,
}

/// Random names have no order in time, and are the same in every run.
pub struct Random(pub u64);

impl Entropy for Random {
    fn next_u64(&mut self) -> u64 {
        self.0 += 1;
        self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

/// A node that runs.
pub struct Node {
    pub id: NodeId,
    pub store: Arc<MemoryStore>,
    pub coordinator: Coordinator<CallId>,
    replica: Replica<Requester>,
    inbox: Arc<Inbox>,
    starts: u32,
    down: BTreeSet<NodeId>,
    skew_ms: u64,
}

/// What a node's inputs lead to outside of it.
#[derive(Default)]
pub struct Outcome {
    pub messages: Vec<Message>,
    pub answers: Vec<(CallId, Answered)>,
}

#[derive(Default)]
struct Inbox(Mutex<Vec<Completion>>);

impl CompletionSink for Inbox {
    fn complete(&self, completions: Vec<Completion>) {
        self.0.lock().expect("no test panics here").extend(completions);
    }
}

impl Node {
    /// A node on an empty store; its wall clock is so far ahead.
    pub fn new(id: NodeId, skew_ms: u64, around: &mut Surroundings) -> Self {
        let store = Arc::new(MemoryStore::new(MemoryMode::Manual));
        let mut node = Self {
            id,
            store,
            coordinator: coordinator(id, 0, around),
            replica: Replica::new(SHARD, around.secret.clone(), around.cache_bytes, &mut around.random),
            inbox: Arc::default(),
            starts: 0,
            down: BTreeSet::new(),
            skew_ms,
        };
        node.start(around);
        node
    }

    /// Starts again, as after a crash: nothing but the store is left.
    pub fn start(&mut self, around: &mut Surroundings) {
        self.starts += 1;
        self.inbox = Arc::default();
        self.store.attach(SHARD, self.inbox.clone());
        self.coordinator = coordinator(self.id, self.starts, around);
        self.replica = Replica::new(SHARD, around.secret.clone(), around.cache_bytes, &mut around.random);
        let trees = self.trees(around.ring.layout().partition_bits());
        self.replica.open(trees, Clocks::default());
        let members = around.ring.layout().members().iter().map(|member| member.node);
        for peer in members.filter(|peer| *peer != self.id && !self.down.contains(peer)) {
            self.coordinator.on_peer_up(peer);
        }
    }

    /// The stored trees, by which owners confirm reads.
    fn trees(&self, partition_bits: u8) -> Forest {
        let mut load = LeafLoad::new(partition_bits, SHARD, 1);
        let range = load.range();
        let stored = self.store.scan(range.family, &range.from, &range.until, usize::MAX);
        let read = stored.and_then(|stored| range.read(stored.into_iter().map(Ok)));
        load.loaded(read).expect("one range has all leaves")
    }

    /// Whether the store has failed, so that the node has to start again.
    pub fn has_failed(&self) -> bool {
        self.replica.failure().is_some()
    }

    /// A link went down or came up.
    pub fn link(&mut self, peer: NodeId, up: bool, around: &mut Surroundings) -> Outcome {
        let mut wishes = Vec::new();
        if up {
            self.down.remove(&peer);
            self.coordinator.on_peer_up(peer);
        } else {
            self.down.insert(peer);
            self.coordinator.on_peer_down(peer, around.now, &mut wishes);
        }
        self.carry_out(wishes, around)
    }

    /// Begins a client's request.
    pub fn request(&mut self, request: ClientRequest<CallId>, around: &mut Surroundings) -> Outcome {
        let mut wishes = Vec::new();
        let wall = WallTime(around.now.as_micros() / 1000 + self.skew_ms);
        self.coordinator.start(request, around.now, wall, &mut wishes);
        self.carry_out(wishes, around)
    }

    /// Time passes.
    pub fn sweep(&mut self, around: &mut Surroundings) -> Outcome {
        let mut wishes = Vec::new();
        self.coordinator.sweep(around.now, &mut wishes);
        self.carry_out(wishes, around)
    }

    /// Takes a message from a peer.
    pub fn receive(&mut self, message: Message, around: &mut Surroundings) -> Outcome {
        let (from, mut wishes) = (message.from, Vec::new());
        let now = around.now;
        match message.body {
            Body::Put(item) => {
                let durability = if item.synced { Durability::Synced } else { Durability::Buffered };
                let action = Action::of_put(item.record, item.reason);
                let command = Command {
                    stands_in_for: item.stands_in_for,
                    ..command((from, item.operation), durability, action, around)
                };
                return self.serve(command, around);
            }
            Body::Get(item) => {
                let action = Action::Read(item.summary);
                let asked = (from, item.operation);
                return self.serve(command(asked, Durability::Synced, action, around), around);
            }
            Body::Forward(item) => return self.forwarded(from, &item, around),
            Body::Stored(id, outcome) => {
                self.coordinator.on_stored(from, VIEW, id, outcome, now, &mut wishes);
            }
            Body::Got(id, answer) => {
                self.coordinator.on_got(from, VIEW, id, answer, now, &mut wishes);
            }
            Body::Forwarded(id, outcome) => {
                let outcome = outcome.map(ClientReply::Encoded);
                self.coordinator.on_forwarded(from, id, outcome, now, &mut wishes);
            }
        }
        self.carry_out(wishes, around)
    }

    /// Lets the store write what is queued, and sync it if asked to.
    pub fn commit(&mut self, sync: bool, around: &mut Surroundings) -> Outcome {
        let mut effects = Vec::new();
        self.replica.flush(&mut effects);
        let mut outcome = Outcome::default();
        self.effects(effects, &mut outcome, around);
        self.store.read_queued();
        self.store.write_queued();
        if sync {
            self.store.sync();
        }
        let completions = std::mem::take(&mut *self.inbox.0.lock().expect("no test panics here"));
        for completion in completions {
            let mut effects = Vec::new();
            self.replica.complete(completion, &mut around.random, &mut effects);
            self.effects(effects, &mut outcome, around);
        }
        outcome
    }

    fn serve(&mut self, command: Command<Requester>, around: &mut Surroundings) -> Outcome {
        let mut outcome = Outcome::default();
        self.execute(command, &mut outcome, around);
        outcome
    }

    fn forwarded(
        &mut self,
        from: NodeId,
        item: &cartwheel::replica::messages::ForwardItem,
        around: &mut Surroundings,
    ) -> Outcome {
        let key_request = cartwheel::coordination::KeyRequest::decode(item.kind, &item.body);
        let remaining = std::time::Duration::from_millis(u64::from(item.remaining_ms));
        let request = ClientRequest {
            client: CallId::Forwarded(from, item.operation),
            key_request: key_request.expect("nodes forward what they could read"),
            deadline: around.now.after(remaining),
            repeated: false,
            forwarded_by: Some(from),
            is_relayed: item.relayed == Some(true),
        };
        self.request(request, around)
    }

    fn carry_out(&mut self, wishes: Vec<Wish<CallId>>, around: &mut Surroundings) -> Outcome {
        let mut outcome = Outcome::default();
        self.wishes(wishes, &mut outcome, around);
        outcome
    }

    fn wishes(&mut self, wishes: Vec<Wish<CallId>>, outcome: &mut Outcome, around: &mut Surroundings) {
        for wish in wishes {
            let (to, body) = match wish {
                Wish::Execute(command) => {
                    self.execute(command.from(Requester::Own), outcome, around);
                    continue;
                }
                Wish::Reply(CallId::Forwarded(to, id), answer) => {
                    (to, Body::Forwarded(id, answer.map(ClientReply::into_bytes)))
                }
                Wish::Reply(call, answer) => {
                    outcome.answers.push((call, answer.map(ClientReply::into_bytes)));
                    continue;
                }
                // These clusters deliver no hints.
                Wish::HandedOff(..) | Wish::Acceptor(..) | Wish::Resolve(..) => continue,
                Wish::Put(to, item) => (to, Body::Put(item)),
                Wish::Get(to, item) => (to, Body::Get(item)),
                Wish::Forward(to, item) => (to, Body::Forward(item)),
            };
            self.send(to, body, outcome, around);
        }
    }

    /// A message for a link that is down is not sent, and its operations are told.
    fn send(&mut self, to: NodeId, body: Body, outcome: &mut Outcome, around: &mut Surroundings) {
        if !self.down.contains(&to) {
            let from = self.id;
            return outcome.messages.push(Message { from, to, body });
        }
        if !body.is_reply() {
            let mut wishes = Vec::new();
            self.coordinator.on_peer_down(to, around.now, &mut wishes);
            self.wishes(wishes, outcome, around);
        }
    }

    fn execute(&mut self, command: Command<Requester>, outcome: &mut Outcome, around: &mut Surroundings) {
        let mut effects = Vec::new();
        let store: &dyn ReplicaStore = &*self.store;
        self.replica.execute(command, store, &mut around.random, &mut effects);
        self.effects(effects, outcome, around);
    }

    fn effects(&mut self, effects: Vec<Effect<Requester>>, outcome: &mut Outcome, around: &mut Surroundings) {
        for effect in effects {
            match effect {
                Effect::Submit(submission) => self.store.submit(submission),
                Effect::Lost(key) => {
                    let mut wishes = Vec::new();
                    self.coordinator.on_record_lost(&key, around.now, &mut wishes);
                    self.wishes(wishes, outcome, around);
                }
                Effect::Load { ticket, key } => {
                    self.store.load(SHARD, ticket, Family::Objects, key.as_bytes().clone());
                }
                Effect::Reply { requester: Requester::Own, operation, reply } => {
                    let mut wishes = Vec::new();
                    self.coordinator.on_local(operation, reply, around.now, &mut wishes);
                    self.wishes(wishes, outcome, around);
                }
                Effect::Reply { requester: Requester::Peer(to), operation, reply } => {
                    let body = match reply {
                        ReplicaReply::Stored(outcome) => Body::Stored(operation, outcome),
                        ReplicaReply::Got(answer) => Body::Got(operation, answer),
                        ReplicaReply::Prepared(_)
                        | ReplicaReply::Refused(_)
                        | ReplicaReply::GotWithLeaf(..)
                        | ReplicaReply::Outranked(_)
                        | ReplicaReply::Processed(_)
                        | ReplicaReply::Acceptor(_)
                        | ReplicaReply::Proposed(_) => continue,
                    };
                    self.send(to, body, outcome, around);
                }
            }
        }
    }

    /// What the store holds under a key.
    pub fn stored(&self, key: &StoredKey) -> Option<bytes::Bytes> {
        self.store.set_cold(false);
        match self.store.peek(Family::Objects, key.as_bytes()) {
            Ok(cartwheel::store::Peek::Found(record)) => Some(record),
            _ => None,
        }
    }
}

/// Nothing moves here: one layout for ever.
const VIEW: View = View { epoch: 1, phase: Phase::Stable };

fn coordinator(id: NodeId, start: u32, around: &Surroundings) -> Coordinator<CallId> {
    let (ring, secret) = (around.ring.clone(), around.secret.clone());
    Coordinator::new(id, SHARD, start, ring, secret, around.options)
}

/// What a peer asks of the replica.
fn command(
    (from, operation): (NodeId, OperationId),
    durability: Durability,
    action: Action,
    around: &Surroundings,
) -> Command<Requester> {
    let target = super::target(&around.ring);
    Command {
        requester: Requester::Peer(from),
        operation,
        key: target.stored,
        rule: target.bucket.conflict,
        durability,
        stands_in_for: None,
        action,
    }
}
