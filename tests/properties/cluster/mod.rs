//! Real coordinators, replicas and stores on one key; the test controls every message and sync.

mod clients;
mod left_over;
mod message;
mod node;
mod step;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::config::ReadFanout;
use cartwheel::coordination::{ClientRequest, CoordinatorOptions, KeyRequest};
use cartwheel::message::client::{Condition, Delete, Get, Operation, Put, QuorumOptions, RequestError, Store};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::ring::layout::{Layout, LayoutMember};
use cartwheel::ring::{Ring, Target};
use cartwheel::store::{Family, ReplicaStore, StoreOperation};
use cartwheel::time::Moment;
use cartwheel::version::{ConflictRule, ContextSecret, Record, RequestId};
use clients::{Clients, Seen, Value, Wanted, bytes_of};
use message::{Body, Message};
use node::{Node, Outcome, Surroundings};

pub use clients::Fate;
pub use node::Random;
pub use step::{Step, calm_run, stormy_run, weather};

/// How many nodes there are: one more than owners, so that some requests are forwarded.
pub const NODES: usize = 4;

/// Owners of the key.
const N: u8 = 3;

/// How long a client waits.
const DEADLINE: Duration = Duration::from_millis(100);

const KEY: &[u8] = b"cart:1001";

/// The answer to a client.
pub type Answered = Result<Bytes, RequestError>;

/// Who waits for an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallId {
    Client(usize),
    Forwarded(NodeId, OperationId),
}

/// What stays the same throughout a run.
#[derive(Clone, Debug)]
pub struct Weather {
    /// Whom a read asks first.
    pub fanout: ReadFanout,
    /// Whether stores have to load what they read.
    pub cold: bool,
    /// Links, from one node to another, on which records are stuck until the end.
    pub stuck: Vec<(usize, usize)>,
}

/// The cluster, what flies in it, and its clients.
pub struct Cluster {
    around: Surroundings,
    nodes: Vec<Node>,
    flying: Vec<Message>,
    stuck: BTreeSet<(NodeId, NodeId)>,
    clients: Clients,
    /// Which node each call's connection is to.
    vias: Vec<usize>,
    values: Value,
    /// The condition of each put without a context.
    blind_condition: Option<Condition>,
    /// What happened, for a run that went wrong.
    pub story: Vec<String>,
}

impl Cluster {
    /// Nodes that know nothing, whose memory may be cold, and whose clocks disagree.
    pub fn new(rule: ConflictRule, weather: &Weather) -> Self {
        Self::with_caches(rule, weather, node::CACHE_BYTES)
    }

    /// The same with record caches of this size. Without them a corrupt record is found at once.
    pub fn with_caches(rule: ConflictRule, weather: &Weather, cache_bytes: usize) -> Self {
        let options = CoordinatorOptions {
            attempt_age_max: Duration::from_secs(60),
            read_fanout: weather.fanout,
            hedge_min: Duration::from_millis(5),
            hedge_max: Duration::from_millis(20),
            silent_after: Duration::from_secs(1),
            slow_after: Duration::from_millis(50),
        };
        let mut around = Surroundings {
            ring: Arc::new(ring(rule)),
            secret: ContextSecret::new([7; 16]),
            options,
            cache_bytes,
            random: Random(0),
            now: Moment::from_micros(1_000_000),
        };
        let ids: Vec<NodeId> = around.ring.layout().members().iter().map(|member| member.node).collect();
        let nodes: Vec<Node> = ids.iter().map(|id| Node::new(*id, id.0 * 7 % 3 * 50, &mut around)).collect();
        nodes.iter().for_each(|node| node.store.set_cold(weather.cold));
        let stuck = weather.stuck.iter().map(|(from, to)| (ids[*from], ids[*to])).collect();
        Self {
            around,
            stuck,
            nodes,
            flying: Vec::new(),
            blind_condition: None,
            clients: Clients::default(),
            vias: Vec::new(),
            values: 0,
            story: Vec::new(),
        }
    }

    /// Does one step.
    pub fn step(&mut self, step: &Step) {
        match step {
            Step::Put { via, context } => {
                let seen = context.as_ref().and_then(|index| self.seen(index));
                let value = self.values;
                self.values += 1;
                self.put(*via, value, seen.unwrap_or_default());
            }
            Step::Retry { via, call } => self.retry(*via, call),
            Step::Delete { via, context } => {
                if let Some(seen) = self.seen(context) {
                    self.delete(*via, seen);
                }
            }
            Step::Get { via, context } => {
                let seen = context.as_ref().and_then(|index| self.seen(index));
                self.get(*via, seen.unwrap_or_default(), QuorumOptions::default());
            }
            Step::Deliver(index) => self.deliver(index, false),
            Step::Double(index) => self.deliver(index, true),
            Step::Commit { at, sync } => self.commit(*at, *sync),
            Step::Wait { ms } => self.wait(*ms),
            Step::Link { one, other, up } if one != other => self.link(*one, *other, *up),
            Step::Link { .. } => {}
            Step::Crash { at, keep } => {
                self.nodes[*at].store.crash(*keep);
                self.restart(*at);
            }
            Step::FailStore { at, sync } => {
                self.nodes[*at].store.fail_next(if *sync { StoreOperation::Sync } else { StoreOperation::Write })
            }
        }
    }

    /// Owners by preference, as numbers of nodes, and then the others.
    pub fn by_preference(&self) -> Vec<usize> {
        let preference = target(&self.around.ring).placement.nodes;
        let place = |node: &NodeId| self.nodes.iter().position(|other| other.id == *node);
        preference.iter().filter_map(place).collect()
    }

    /// Lets the oldest message that begins with this word arrive, from one node to another.
    pub fn deliver_from(&mut self, from: usize, to: usize, word: &str) {
        self.deliver_first(from, to, |body| format!("{body:?}").starts_with(word));
    }

    /// Lets the oldest answer arrive, from one node to another.
    pub fn deliver_answer(&mut self, from: usize, to: usize) {
        self.deliver_first(from, to, Body::is_reply);
    }

    fn deliver_first(&mut self, from: usize, to: usize, is_meant: impl Fn(&Body) -> bool) {
        let way = (self.nodes[from].id, self.nodes[to].id);
        let is_meant = |message: &Message| (message.from, message.to) == way && is_meant(&message.body);
        let at = self.flying.iter().position(is_meant);
        let message = self.flying.remove(at.expect("such a message"));
        self.receive(message);
    }

    /// A client reads from all owners, through a node.
    pub fn get_from_all(&mut self, via: usize) {
        let everyone = QuorumOptions { r: N.into(), ..QuorumOptions::default() };
        self.get(via, Seen::default(), everyone);
    }

    /// A bit flips in a node's record.
    pub fn corrupt(&mut self, at: usize) {
        self.story.push(format!("node {at}'s record is corrupt"));
        let stored = target(&self.around.ring).stored;
        let store = &self.nodes[at].store;
        assert!(store.corrupt(Family::Objects, stored.as_bytes(), 40));
    }

    /// Whether the record in a node's store is what was once written.
    pub fn is_whole(&self, at: usize) -> bool {
        let stored = self.nodes[at].stored(&target(&self.around.ring).stored);
        stored.is_some_and(|record| Record::check(&record).is_ok())
    }

    /// Whether no message is on its way.
    pub fn is_quiet(&self) -> bool {
        self.flying.is_empty()
    }

    /// What has become of a client's call.
    pub fn fate(&self, call: usize) -> &Fate {
        &self.clients.calls[call].fate
    }

    /// What has become of the last call.
    pub fn last_fate(&self) -> Option<&Fate> {
        self.clients.calls.last().map(|call| &call.fate)
    }

    /// What is wrong so far with what clients were told.
    pub fn complaints(&self) -> &[String] {
        &self.clients.complaints
    }

    /// Ends all faults, lets everything under way come to its end, and reads through every owner
    /// until all agree; answers what is wrong.
    pub fn heal_and_judge(&mut self) -> Vec<String> {
        for (one, other) in (0..NODES).flat_map(|one| (0..one).map(move |other| (one, other))) {
            self.link(one, other, true);
        }
        self.settle();
        for via in [0, 1, 2, 3, 0, 1, 2, 3] {
            self.get_from_all(via);
            self.settle();
        }
        let live = match self.clients.calls.last().map(|call| &call.fate) {
            Some(Fate::Done(values)) => values.clone(),
            fate => return vec![format!("the last read ended as {fate:?}")],
        };
        let mut complaints = match self.rule() {
            ConflictRule::Lww => self.clients.judge_last_writers(&live),
            _ => self.clients.judge(&live),
        };
        self.reopen_failed_stores();
        complaints.extend(self.left_over());
        complaints
    }

    /// A sync that nobody waits for may have failed. Its replica learns that with the next write, and reads from its
    /// cache until then.
    fn reopen_failed_stores(&mut self) {
        for at in 0..NODES {
            if self.nodes[at].store.peek(Family::Objects, b"").is_err() {
                self.nodes[at].store.crash(0);
                self.restart(at);
            }
        }
    }

    fn rule(&self) -> ConflictRule {
        target(&self.around.ring).bucket.conflict
    }

    /// Gives each later put without a context the condition `Absent`.
    pub fn with_puts_if_absent(mut self) -> Self {
        self.blind_condition = Some(Condition::Absent);
        self
    }

    fn put(&mut self, via: usize, value: Value, seen: Seen) {
        let condition = if seen.context.is_empty() { self.blind_condition.clone() } else { None };
        if condition.is_some() {
            self.clients.puts_if_absent(value);
            // An owner forwards a conditional put to the first owner.
            self.clients.may_be_repeated(value);
        }
        let store = Store { value: bytes_of(value), attributes: None, context: seen.context.clone(), condition };
        let key_request = KeyRequest::Put(Put {
            bucket: "default".to_owned(),
            key: Bytes::from_static(KEY),
            operation: Operation::Store(store),
            request: RequestId::new(value as u128),
            options: QuorumOptions::default(),
            issued: None,
            expiry: None,
        });
        if !target(&self.around.ring).owners().contains(&self.nodes[via].id) {
            self.clients.may_be_repeated(value);
        }
        self.ask(via, key_request, Wanted::Put { value, seen });
    }

    /// The client of the first put retries it, through any node.
    pub fn retry_first(&mut self, via: usize) {
        self.put(via, 0, Seen::default());
    }

    fn retry(&mut self, via: usize, index: &proptest::sample::Index) {
        let puts = self.clients.calls.iter().filter_map(|call| match &call.wanted {
            Wanted::Put { value, seen } => Some((*value, seen.clone())),
            _ => None,
        });
        let puts: Vec<_> = puts.collect();
        if !puts.is_empty() {
            let (value, seen) = index.get(&puts).clone();
            self.put(via, value, seen);
        }
    }

    fn delete(&mut self, via: usize, seen: Seen) {
        let key_request = KeyRequest::Delete(Delete {
            issued: None,
            bucket: "default".to_owned(),
            key: Bytes::from_static(KEY),
            context: seen.context.clone(),
            request: RequestId::new(u128::MAX - self.clients.calls.len() as u128),
            options: QuorumOptions::default(),
            condition: None,
        });
        self.ask(via, key_request, Wanted::Delete { seen });
    }

    fn get(&mut self, via: usize, seen: Seen, options: QuorumOptions) {
        let key_request = KeyRequest::Get(Get {
            bucket: "default".to_owned(),
            key: Bytes::from_static(KEY),
            context: seen.context,
            options,
            part: None,
        });
        let must_see = match self.rule() {
            ConflictRule::Lww => BTreeSet::new(),
            _ => self.clients.told(),
        };
        self.ask(via, key_request, Wanted::Get { must_see });
    }

    fn ask(&mut self, via: usize, key_request: KeyRequest, wanted: Wanted) {
        let line = format!("node {via}: {wanted:?}");
        let call = self.clients.ask(wanted);
        self.story.push(format!("call {call} to {line}"));
        self.vias.push(via);
        let request = ClientRequest {
            client: CallId::Client(call),
            key_request,
            deadline: self.around.now.after(DEADLINE),
            repeated: false,
            forwarded_by: None,
            is_relayed: false,
        };
        let outcome = self.nodes[via].request(request, &mut self.around);
        self.take(outcome);
    }

    fn seen(&self, index: &proptest::sample::Index) -> Option<Seen> {
        (!self.clients.seen.is_empty()).then(|| index.get(&self.clients.seen).clone())
    }

    fn deliver(&mut self, index: &proptest::sample::Index, again: bool) {
        let free = self.flying.iter().enumerate().filter(|(_, message)| !self.is_stuck(message));
        let free: Vec<usize> = free.map(|(at, _)| at).collect();
        if free.is_empty() {
            return;
        }
        let at = *index.get(&free);
        let message = if again { self.flying[at].clone() } else { self.flying.remove(at) };
        self.receive(message);
    }

    fn is_stuck(&self, message: &Message) -> bool {
        matches!(message.body, Body::Put(_)) && self.stuck.contains(&(message.from, message.to))
    }

    fn receive(&mut self, message: Message) {
        self.story.push(format!("{message:?}"));
        if let Some(to) = self.nodes.iter().position(|node| node.id == message.to) {
            let outcome = self.nodes[to].receive(message, &mut self.around);
            self.take(outcome);
        }
    }

    fn commit(&mut self, at: usize, sync: bool) {
        self.story.push(format!("node {at} commits, sync {sync}"));
        let outcome = self.nodes[at].commit(sync, &mut self.around);
        self.take(outcome);
        if self.nodes[at].has_failed() {
            self.nodes[at].store.crash(0);
            self.restart(at);
        }
    }

    fn wait(&mut self, ms: u64) {
        self.story.push(format!("{ms} ms"));
        self.around.now = self.around.now.after(Duration::from_millis(ms));
        for at in 0..NODES {
            let outcome = self.nodes[at].sweep(&mut self.around);
            self.take(outcome);
        }
    }

    /// What a node sent may still arrive after its link went down; answers go with the link.
    fn link(&mut self, one: usize, other: usize, up: bool) {
        self.story.push(format!("link of {one} and {other} is up: {up}"));
        let [a, b] = [self.nodes[one].id, self.nodes[other].id];
        if !up {
            let between = |message: &Message| [(a, b), (b, a)].contains(&(message.from, message.to));
            self.flying.retain(|message| !(between(message) && message.body.is_reply()));
        }
        for (at, peer) in [(one, b), (other, a)] {
            let outcome = self.nodes[at].link(peer, up, &mut self.around);
            self.take(outcome);
        }
    }

    /// The node is gone with all its connections, and comes back.
    fn restart(&mut self, at: usize) {
        self.story.push(format!("node {at} starts again"));
        let id = self.nodes[at].id;
        self.flying.retain(|message| message.to != id);
        self.nodes[at].start(&mut self.around);
        for (call, via) in self.clients.calls.iter_mut().zip(&self.vias) {
            if *via == at && call.fate == Fate::Open {
                call.fate = Fate::Lost;
            }
        }
        for other in (0..NODES).filter(|other| *other != at) {
            for up in [false, true] {
                let outcome = self.nodes[other].link(id, up, &mut self.around);
                self.take(outcome);
            }
            let peer = self.nodes[other].id;
            let outcome = self.nodes[at].link(peer, true, &mut self.around);
            self.take(outcome);
        }
    }

    fn take(&mut self, outcome: Outcome) {
        self.flying.extend(outcome.messages);
        for (call, answer) in outcome.answers {
            if let CallId::Client(call) = call {
                self.clients.answered(call, answer);
                let fate = &self.clients.calls[call].fate;
                self.story.push(format!("call {call}: {fate:?}"));
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..20 {
            while !self.flying.is_empty() {
                let first = self.flying.remove(0);
                self.receive(first);
            }
            (0..NODES).for_each(|at| self.commit(at, true));
            if self.flying.is_empty() {
                self.wait(15);
            }
        }
    }
}

fn target(ring: &Ring) -> Target {
    ring.locate("default", &KEY.into()).expect("a bucket")
}

fn ring(rule: ConflictRule) -> Ring {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let members = (1..=NODES as u64).map(member).collect();
    let bucket = Bucket { strict: true, conflict: rule, ..Bucket::default_bucket(N) };
    Ring::new(Arc::new(Layout::first(members, 4)), [bucket])
}
