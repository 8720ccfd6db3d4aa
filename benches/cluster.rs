//! The coordinators and replicas of a cluster, n=3 r=2 w=2, with stores in memory that complete at once; no codec, no
//! sockets, no threads.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::config::ReadFanout;
use cartwheel::consensus::messages::register::{AcceptorItem, AcceptorReply};
use cartwheel::consensus::register::{FencePurpose, Fenced, Round, Stage};
use cartwheel::coordination::{ClientRequest, Coordinator, CoordinatorOptions, Effect as Wish, KeyRequest};
use cartwheel::entropy::Entropy;
use cartwheel::gossip::clock_offset::ClockOffsets;
use cartwheel::key::BucketId;
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::messages::{ReplicaGetItem, ReplicaPutItem};
use cartwheel::replica::{Action, Command, Effect, RecordReply, Replica, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Phase, View};
use cartwheel::store::Address;
use cartwheel::store::{Committer, Completion, CompletionSink, Durability};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, ContextSecret};
use cartwheel_memory_store::{MemoryMode, MemoryStore};

use crate::{key, put};

const SHARD: ShardId = ShardId(0);
const VIEW: View = View { epoch: 1, phase: Phase::Stable };
const NOW: Moment = Moment::from_micros(0);
const CACHE_BYTES: usize = 64 * 1024 * 1024;

/// How many keys there are: more than a processor's caches hold, on three nodes.
pub const KEYS: u32 = 100_000;

/// `None` for the local coordinator.
type Requester = Option<NodeId>;

enum Mail {
    Put(ReplicaPutItem),
    Get(ReplicaGetItem),
    Stored(OperationId),
    Got(OperationId, RecordReply),
    Acceptor(AcceptorItem),
    AcceptorReply(OperationId, AcceptorReply),
}

struct Numbers(u64);

impl Entropy for Numbers {
    fn next_u64(&mut self) -> u64 {
        self.0 += 1;
        self.0.wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }
}

#[derive(Default)]
struct Inbox(Mutex<Vec<Completion>>);

impl CompletionSink for Inbox {
    fn complete(&self, completions: Vec<Completion>) {
        let mut inbox = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        inbox.extend(completions);
    }
}

struct Node {
    id: NodeId,
    coordinator: Coordinator<u32>,
    replica: Replica<Requester>,
    store: MemoryStore,
    inbox: Arc<Inbox>,
}

/// The cores of all nodes, and the messages between them.
pub struct Cluster {
    ring: Arc<Ring>,
    nodes: Vec<Node>,
    mail: VecDeque<(NodeId, NodeId, Mail)>,
    numbers: Numbers,
    wall: WallTime,
    answered: usize,
    /// Requests and replies between nodes.
    pub messages: u32,
}

impl Cluster {
    /// Nodes with the bucket `default`, and with `sets` and `counters`.
    pub fn new(nodes: u64) -> Self {
        let ids: Vec<_> = (1..=nodes).map(NodeId).collect();
        let layout = Layout::first(ids.iter().copied().map(member).collect(), 8);
        let bucket = |id, name: &str, value_type| Bucket {
            id: BucketId(id),
            name: name.to_owned(),
            value_type,
            ..Bucket::default_bucket(3)
        };
        let buckets = [
            Bucket::default_bucket(3),
            bucket(1, "sets", ValueType::Set),
            bucket(2, "counters", ValueType::Counter),
            bucket(3, "maps", ValueType::Map),
        ];
        Self::of(&ids, Ring::new(Arc::new(layout), buckets), WallTime(0))
    }

    /// Three recovered nodes with one partition, whose bucket `default` is linearizable. The first node is the proposer,
    /// and has caught up.
    pub fn linearizable() -> Self {
        let ids = [1, 2, 3].map(NodeId);
        let epoch = Epoch { owners: vec![ids.into()], ..Epoch::first(ids.into_iter().map(member).collect(), 0) };
        let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
        let stage = Stage::of(layout.view());
        let bucket = Bucket { conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
        let mut cluster = Self::of(&ids, Ring::new(Arc::new(layout), [bucket]), WallTime(1_800_000_000_000));
        let slice = cluster.ring.locate("default", &key(0)).expect("the bucket exists").stored.slice();
        for Node { coordinator, replica, .. } in &mut cluster.nodes {
            *coordinator.clocks_mut() = Arc::new(Some(ClockOffsets::new(Duration::from_millis(500))));
            let fenced = Fenced { slice, round: Round(0), stage, peers: BTreeSet::new() };
            replica.fenced((replica.origin(), FencePurpose::Recovery), vec![fenced], NOW, &mut Vec::new());
        }
        // The first write wins the round. The stores are equal, so the catch-up needs no exchange.
        assert_eq!(cluster.run(vec![KeyRequest::Put(put(KEYS))]), 1);
        let proposer = &mut cluster.nodes[0].replica;
        let rounds = proposer.take_due_catch_ups(stage);
        assert_eq!(rounds.len(), 1);
        proposer.caught_up(&rounds);
        cluster
    }

    fn of(ids: &[NodeId], ring: Ring, wall: WallTime) -> Self {
        let ring = Arc::new(ring);
        let mut numbers = Numbers(0);
        let nodes = ids.iter().map(|id| node(*id, ids, &ring, &mut numbers)).collect();
        Self { ring, nodes, mail: VecDeque::new(), numbers, wall, answered: 0, messages: 0 }
    }

    /// Runs requests, which come to the first node in one burst, to their answers.
    pub fn run(&mut self, key_requests: Vec<KeyRequest>) -> usize {
        self.answered = 0;
        self.start(0, key_requests);
        self.finish()
    }

    fn start(&mut self, at: usize, key_requests: Vec<KeyRequest>) {
        let mut wishes = Vec::new();
        for (client, key_request) in (0..).zip(key_requests) {
            let request = ClientRequest {
                client,
                key_request,
                deadline: NOW.after(Duration::from_secs(5)),
                repeated: false,
                forwarded_by: None,
                is_relayed: false,
            };
            let coordinator = &mut self.nodes[at].coordinator;
            coordinator.start(request, NOW, self.wall, &mut wishes);
        }
        self.wishes(at, wishes);
    }

    /// Puts all keys, each through an owner, in bursts that grow with the cluster.
    pub fn fill(&mut self) {
        for number in 0..KEYS {
            let target = self.ring.locate("default", &key(number));
            let owner = target.expect("the bucket exists").owners()[0];
            self.start(owner.0 as usize - 1, vec![KeyRequest::Put(put(number))]);
            if (number as usize).is_multiple_of(16 * self.nodes.len()) {
                self.finish();
            }
        }
        assert_eq!(self.finish(), KEYS as usize);
    }

    fn finish(&mut self) -> usize {
        loop {
            (0..self.nodes.len()).for_each(|at| self.flush(at));
            if self.mail.is_empty() {
                return self.answered;
            }
            for _ in 0..self.mail.len() {
                self.deliver();
            }
        }
    }

    fn wishes(&mut self, at: usize, wishes: Vec<Wish<u32>>) {
        let from = self.nodes[at].id;
        for wish in wishes {
            match wish {
                Wish::Execute(command) => self.execute(at, command.from(None)),
                Wish::Put(to, item) => self.mail.push_back((from, to, Mail::Put(item))),
                Wish::Get(to, item) => self.mail.push_back((from, to, Mail::Get(item))),
                Wish::Acceptor(to, item) => self.mail.push_back((from, to, Mail::Acceptor(item))),
                Wish::Reply(_, outcome) => self.answered += usize::from(outcome.is_ok()),
                Wish::Forward(..) | Wish::HandedOff(..) | Wish::Resolve(..) => {}
            }
        }
    }

    fn deliver(&mut self) {
        let Some((from, to, mail)) = self.mail.pop_front() else {
            return;
        };
        self.messages += 1;
        let at = usize::try_from(to.0 - 1).unwrap_or(0);
        let coordinator = &mut self.nodes[at].coordinator;
        let mut wishes = Vec::new();
        match mail {
            Mail::Put(ReplicaPutItem { operation, address, record, .. }) => {
                let command = self.asked(from, operation, &address, Action::Merge(record));
                return self.execute(at, command);
            }
            Mail::Get(ReplicaGetItem { operation, address, summary, .. }) => {
                let command = self.asked(from, operation, &address, Action::Read(summary));
                return self.execute(at, command);
            }
            Mail::Acceptor(AcceptorItem { operation, address, stage, request, .. }) => {
                let command = self.asked(from, operation, &address, Action::Acceptor(stage, request));
                return self.execute(at, command);
            }
            Mail::AcceptorReply(id, reply) => coordinator.on_acceptor(from, id, reply, NOW, &mut wishes),
            Mail::Stored(id) => coordinator.on_stored(from, VIEW, id, Ok(()), NOW, &mut wishes),
            Mail::Got(id, answer) => coordinator.on_got(from, VIEW, id, answer, NOW, &mut wishes),
        }
        self.wishes(at, wishes);
    }

    fn asked(&self, from: NodeId, operation: OperationId, address: &Address, action: Action) -> Command<Requester> {
        let bucket = self.ring.bucket_of(address.bucket);
        let bucket = bucket.expect("the bucket exists");
        Command {
            requester: Some(from),
            operation,
            key: self.ring.target(bucket, &address.key).stored,
            rule: bucket.conflict,
            durability: Durability::Synced,
            stands_in_for: None,
            action,
        }
    }

    fn execute(&mut self, at: usize, command: Command<Requester>) {
        let mut effects = Vec::new();
        let node = &mut self.nodes[at];
        node.replica.execute(command, &node.store, &mut self.numbers, &mut effects);
        self.effects(at, effects);
    }

    fn flush(&mut self, at: usize) {
        let mut effects = Vec::new();
        self.nodes[at].replica.flush(&mut effects);
        self.effects(at, effects);
        let inbox = &self.nodes[at].inbox.0;
        let completions = inbox.lock().map(|mut inbox| std::mem::take(&mut *inbox));
        for completion in completions.unwrap_or_default() {
            let mut effects = Vec::new();
            let replica = &mut self.nodes[at].replica;
            replica.complete(completion, &mut self.numbers, &mut effects);
            self.effects(at, effects);
        }
    }

    fn effects(&mut self, at: usize, effects: Vec<Effect<Requester>>) {
        let from = self.nodes[at].id;
        for effect in effects {
            let (requester, operation, reply) = match effect {
                Effect::Submit(submission) => {
                    self.nodes[at].store.submit(submission);
                    continue;
                }
                Effect::Load { .. } | Effect::Lost(_) => continue,
                Effect::Reply { requester, operation, reply } => (requester, operation, reply),
            };
            match (requester, reply) {
                (None, reply) => {
                    let mut wishes = Vec::new();
                    let coordinator = &mut self.nodes[at].coordinator;
                    coordinator.on_local(operation, reply, NOW, &mut wishes);
                    self.wishes(at, wishes);
                }
                (Some(to), ReplicaReply::Stored(Ok(()))) => {
                    self.mail.push_back((from, to, Mail::Stored(operation)));
                }
                (Some(to), ReplicaReply::Got(answer)) => {
                    self.mail.push_back((from, to, Mail::Got(operation, answer)));
                }
                (Some(to), ReplicaReply::Acceptor(reply)) => {
                    self.mail.push_back((from, to, Mail::AcceptorReply(operation, reply)));
                }
                (Some(_), _) => {}
            }
        }
    }
}

fn member(node: NodeId) -> LayoutMember {
    LayoutMember { node, client: String::new(), bridge: String::new() }
}

fn node(id: NodeId, all: &[NodeId], ring: &Arc<Ring>, numbers: &mut Numbers) -> Node {
    let options = CoordinatorOptions {
        attempt_age_max: Duration::from_secs(60),
        read_fanout: ReadFanout::Quorum,
        hedge_min: Duration::from_millis(5),
        hedge_max: Duration::from_millis(100),
        silent_after: Duration::from_secs(1),
        slow_after: Duration::from_millis(50),
    };
    let secret = ContextSecret::new([7; 16]);
    let replica = Replica::new(SHARD, secret.clone(), CACHE_BYTES, numbers);
    let mut coordinator = Coordinator::new(id, SHARD, 0, Arc::clone(ring), secret, options);
    all.iter().filter(|peer| **peer != id).for_each(|peer| coordinator.on_peer_up(*peer));
    let store = MemoryStore::new(MemoryMode::Immediate);
    let inbox = Arc::<Inbox>::default();
    store.attach(SHARD, inbox.clone());
    Node { id, coordinator, replica, store, inbox }
}
