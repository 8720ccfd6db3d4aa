//! Five nodes, whose messages and syncs each take a random time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::consensus::messages::register::{AcceptorItem, AcceptorReply};
use cartwheel::coordination::{ClientRequest, Coordinator, Effect, KeyRequest};
use cartwheel::gossip::membership::MemberList;
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::node::{NodeId, OperationId};
use cartwheel::replica::{self, Action, Command, Replica, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::store::ReplicaError;
use cartwheel::store::{Committer, Durability, StoredKey};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;
use cartwheel_simulation::history::RegisterCall;
use cartwheel_simulation::{Dice, millis};

use super::layouts::{NEW_OWNERS, first_ring, started_members};
use super::node::{Link, MAX_WRITE_AGE, Node, ReplyTo, id};
use super::steering::Holds;

pub const KEY: Bytes = Bytes::from_static(b"key");

pub type Event = Box<dyn FnOnce(&mut World)>;
type ReplicaEffects = Vec<replica::Effect<Option<Link>>>;
pub type Reply = Result<ClientReply, RequestError>;

/// What happens to the register besides the faults of nodes and links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// One layout change. Owners copy each other's records without slice clocks, and purge nothing.
    Join,
    /// The clients pause after their deletes, so that the owners purge the tombstone.
    TombstoneGc,
    /// Layout changes are cancelled, and begun again.
    Cancel,
    /// The bucket has n = 5, so two owners may lose their disks at once.
    FiveOwners,
    /// The operator force-removes the owners that the cluster lets go, and new owners replace them.
    ForceRemoval,
    /// Proposers catch up with the slice, and then skip their pulls, before and after one layout change.
    CatchUp,
}

pub struct World {
    pub setting: Setting,
    pub dice: Dice,
    pub now_us: u64,
    pub events: BTreeMap<u64, Event>,
    pub nodes: Vec<Node>,
    /// The phases of the layout changes, and the newest one that nodes may learn of.
    pub rings: Vec<Arc<Ring>>,
    pub newest: usize,
    /// All nodes learn of a force-removal at once.
    pub members: MemberList,
    pub key: StoredKey,
    /// The age from which an acceptor refuses a request, and an exchange is given up.
    pub message_life: Duration,
    /// The links that stay down until they are mended.
    pub is_cut: [[bool; 5]; 5],
    pub holds: Holds,
    pub purges: usize,
    pub catch_ups: usize,
    /// One in so many delays is long, and takes up to so many milliseconds.
    pub stalls: (u64, u64),
    /// Until when the messages from one node to another are held.
    pub held_us: [[u64; 5]; 5],
    /// One in so many requests to an acceptor breaks its link, for up to so many milliseconds.
    pub breaks: (u64, u64),
    /// The longest extra time of a sync.
    pub sync_us: u64,
    /// Before 2025 the clock sets no rounds, so proposers pick equal ones.
    pub start_ms: u64,
    /// An old owner that learns of the layout change late.
    pub laggard: usize,
    pub calls: Vec<RegisterCall>,
    pub replies: BTreeMap<(usize, u32), Reply>,
}

impl World {
    pub fn new(setting: Setting, mut dice: Dice) -> Self {
        let ring = first_ring(if setting == Setting::FiveOwners { 5 } else { 3 });
        let new_owners = *dice.pick(&NEW_OWNERS);
        let mut world = Self {
            setting,
            now_us: 0,
            events: BTreeMap::new(),
            nodes: (0..5).map(|node| Node::new(node, &ring, &mut dice)).collect(),
            key: ring.locate("default", &KEY).expect("the bucket exists").stored,
            rings: vec![ring],
            newest: 0,
            members: started_members(),
            message_life: MAX_WRITE_AGE / 3,
            is_cut: Default::default(),
            holds: Holds::default(),
            purges: 0,
            catch_ups: 0,
            stalls: (1, 1),
            held_us: Default::default(),
            breaks: (u64::MAX, 1),
            sync_us: *dice.pick(&[1, 1, 30_000]),
            start_ms: *dice.pick(&[1_700_000_000_000, 1_800_000_000_000]),
            laggard: dice.below(3) as usize,
            calls: Vec::new(),
            replies: BTreeMap::new(),
            dice,
        };
        if matches!(setting, Setting::Join | Setting::Cancel | Setting::CatchUp) {
            world.commit(new_owners);
        }
        world
    }

    /// Sets `repair.max_write_age_ms` before the run, with clock offsets that stay small beside it.
    pub fn shorten_write_age(&mut self, max_write_age: Duration) {
        self.message_life = max_write_age / 3;
        for node in 0..5 {
            let ring = self.ring(node);
            self.nodes[node].max_write_age = max_write_age;
            self.nodes[node].clock_offset_ms /= 3;
            self.nodes[node].restart_actors(node, &ring);
        }
    }

    /// Runs the next event, unless there is none up to this time.
    pub fn run_next_event(&mut self, until_us: u64) -> bool {
        let Some(next) = self.events.first_entry().filter(|next| *next.key() <= until_us) else {
            return false;
        };
        self.now_us = *next.key();
        next.remove()(self);
        true
    }

    pub fn sweep(&mut self) {
        for node in 0..5 {
            self.coordinate(node, |coordinator, now, effects| coordinator.sweep(now, effects));
        }
    }

    pub fn now(&self) -> Moment {
        Moment::from_micros(self.now_us)
    }

    pub fn wall(&self) -> WallTime {
        WallTime(self.start_ms + self.now_us / 1000)
    }

    pub fn ring(&self, node: usize) -> Arc<Ring> {
        Arc::clone(&self.rings[self.nodes[node].view])
    }

    pub fn after(&mut self, micros: u64, event: impl FnOnce(&mut Self) + 'static) {
        let free = (self.now_us + micros + 1..u64::MAX).find(|at| !self.events.contains_key(at));
        self.events.insert(free.expect("a free microsecond"), Box::new(event));
    }

    pub fn soon(&mut self, event: impl FnOnce(&mut Self) + 'static) {
        let most_ms = if self.dice.one_in(self.stalls.0) { self.stalls.1 } else { 4 };
        let delay = self.dice.below(most_ms * 1000);
        self.after(delay, event);
    }

    pub fn send(&mut self, from: usize, to: usize, event: impl FnOnce(&mut Self) + 'static) {
        self.after(self.held_us[from][to].saturating_sub(self.now_us), |world| world.soon(event));
    }

    fn reply(
        &mut self,
        node: usize,
        link: Link,
        input: impl FnOnce(&mut Coordinator<ReplyTo>, Moment, &mut Vec<Effect<ReplyTo>>) + 'static,
    ) {
        self.send(node, link.from, move |world| {
            if world.nodes[link.from].connections[node] == link.connection {
                world.coordinate(link.from, input);
            }
        });
    }

    pub fn disconnect(&mut self, node: usize, peer: usize, micros: u64) {
        self.nodes[node].connections[peer] += 1;
        self.coordinate(node, |coordinator, now, effects| coordinator.on_peer_down(id(peer), now, effects));
        self.after(micros, move |world| {
            if !world.is_cut[node][peer] {
                world.nodes[node].coordinator.on_peer_up(id(peer));
            }
        });
    }

    /// Takes the links between a node and these peers down, in both directions.
    pub fn cut(&mut self, node: usize, peers: &[usize]) {
        self.set_links(node, peers, true);
    }

    pub fn isolate(&mut self, node: usize) {
        self.cut(node, &[0, 1, 2, 3, 4]);
    }

    /// Brings all links of a node up.
    pub fn mend(&mut self, node: usize) {
        let cut = Vec::from_iter((0..5).filter(|peer| self.is_cut[node][*peer] && !self.members.is_lost(id(*peer))));
        self.set_links(node, &cut, false);
    }

    fn set_links(&mut self, node: usize, peers: &[usize], is_cut: bool) {
        for &peer in peers.iter().filter(|peer| **peer != node) {
            for (from, to) in [(node, peer), (peer, node)] {
                self.is_cut[from][to] = is_cut;
                self.disconnect(from, to, 0);
            }
        }
    }

    pub fn request(&mut self, node: usize, client: ReplyTo, key_request: KeyRequest, repeated: bool) {
        let forwarded_by = if let ReplyTo::Peer(link, _) = client { Some(id(link.from)) } else { None };
        self.start(node, (client, forwarded_by), key_request, repeated);
    }

    pub fn start(
        &mut self,
        node: usize,
        (client, forwarded_by): (ReplyTo, Option<NodeId>),
        key_request: KeyRequest,
        repeated: bool,
    ) {
        let request = ClientRequest {
            client,
            key_request,
            deadline: self.now().after(millis(800)),
            repeated,
            forwarded_by,
            is_relayed: false,
        };
        let wall = WallTime(self.wall().0 + self.nodes[node].clock_offset_ms);
        self.coordinate(node, |coordinator, now, effects| coordinator.start(request, now, wall, effects));
    }

    pub fn coordinate(
        &mut self,
        node: usize,
        input: impl FnOnce(&mut Coordinator<ReplyTo>, Moment, &mut Vec<Effect<ReplyTo>>),
    ) {
        let mut effects = Vec::new();
        let now = self.now();
        *self.nodes[node].coordinator.ring_mut() = self.ring(node);
        input(&mut self.nodes[node].coordinator, now, &mut effects);
        self.carry_out(node, effects);
    }

    fn carry_out(&mut self, node: usize, effects: Vec<Effect<ReplyTo>>) {
        let connections = self.nodes[node].connections;
        let link = move |to: usize| Link { from: node, connection: connections[to] };
        for effect in effects {
            match effect {
                Effect::Execute(command) => self.execute(node, Some(link(node)), command.operation, command.action),
                Effect::Acceptor(to, item) => {
                    let to = to.0 as usize;
                    let sent = self.now();
                    let held = self.holds.queue_of(node, to, &item.request);
                    let arrive = move |world: &mut Self| world.ask_acceptor(to, link(to), item, sent);
                    if let Some(held) = held {
                        held.push(Box::new(arrive));
                    } else if self.dice.one_in(self.breaks.0) {
                        let [down_us, late_us] =
                            [self.breaks.1, 4 * self.breaks.1].map(|most_ms| self.dice.below(most_ms * 1000));
                        self.after(500, move |world| world.disconnect(node, to, down_us));
                        self.after(500 + late_us, arrive);
                    } else {
                        self.send(node, to, arrive);
                    }
                }
                Effect::Forward(to, item) => {
                    let to = to.0 as usize;
                    let request = KeyRequest::decode(item.kind, &item.body).expect("a request");
                    self.send(node, to, move |world| {
                        world.request(to, ReplyTo::Peer(link(to), item.operation), request, item.repeated)
                    });
                }
                Effect::Reply(ReplyTo::Peer(link, operation), reply) => {
                    self.reply(node, link, move |coordinator, now, effects| {
                        coordinator.on_forwarded(id(node), operation, reply, now, effects)
                    });
                }
                Effect::Reply(ReplyTo::Client { call, attempt }, reply) => {
                    self.soon(move |world| _ = world.replies.insert((call, attempt), reply))
                }
                other => panic!("a register needs no {other:?}"),
            }
        }
    }

    /// Checks the age of a request, as the session of a peer does.
    fn ask_acceptor(&mut self, node: usize, link: Link, item: AcceptorItem, sent: Moment) {
        let age = self.now().since(sent);
        if age <= self.message_life {
            return self.execute(node, Some(link), item.operation, Action::Acceptor(item.stage, item.request));
        }
        let late = ReplicaError::Late { age_ms: age.as_millis() as u64, life_ms: self.message_life.as_millis() as u64 };
        self.reply(node, link, move |coordinator, now, effects| {
            coordinator.on_acceptor(id(node), item.operation, AcceptorReply::Failed(late), now, effects)
        });
    }

    pub fn execute(&mut self, node: usize, requester: Option<Link>, operation: OperationId, action: Action) {
        let command = Command {
            requester,
            operation,
            key: self.key.clone(),
            rule: ConflictRule::Linearizable,
            durability: Durability::Synced,
            stands_in_for: None,
            action,
        };
        let mut effects =
            Vec::from_iter(command.refusal_by(&self.ring(node), id(node), self.nodes[node].replica.promises()));
        if effects.is_empty() {
            let Node { replica, store, .. } = &mut self.nodes[node];
            replica.execute(command, store, &mut self.dice, &mut effects);
        }
        self.flush(node, effects);
    }

    /// Changes a replica, and syncs its store.
    pub fn synced<T>(
        &mut self,
        node: usize,
        change: impl FnOnce(&mut Replica<Option<Link>>, &mut ReplicaEffects) -> T,
    ) -> T {
        let mut effects = Vec::new();
        let result = change(&mut self.nodes[node].replica, &mut effects);
        self.flush(node, effects);
        self.sync(node);
        result
    }

    pub fn sync(&mut self, node: usize) {
        let Node { replica, store, inbox, .. } = &mut self.nodes[node];
        store.write_queued();
        store.sync();
        let mut effects = Vec::new();
        for completion in inbox.0.lock().expect("one thread").drain(..) {
            replica.complete(completion, &mut self.dice, &mut effects);
        }
        self.flush(node, effects);
    }

    fn flush(&mut self, node: usize, mut effects: ReplicaEffects) {
        self.nodes[node].replica.flush(&mut effects);
        for effect in effects {
            match effect {
                replica::Effect::Submit(submission) => {
                    self.nodes[node].store.submit(submission);
                    if self.nodes[node].store.queued() == 1 {
                        let delay = self.dice.below(self.sync_us);
                        self.after(delay, move |world| world.soon(move |world| world.sync(node)));
                    }
                }
                replica::Effect::Reply { requester: Some(link), operation, reply } if link.from == node => {
                    self.after(0, move |world| {
                        world.coordinate(node, |coordinator, now, effects| {
                            coordinator.on_local(operation, reply, now, effects)
                        })
                    });
                }
                replica::Effect::Reply { requester: Some(link), operation, reply: ReplicaReply::Acceptor(reply) } => {
                    self.reply(node, link, move |coordinator, now, effects| {
                        coordinator.on_acceptor(id(node), operation, reply, now, effects)
                    });
                }
                _ => {}
            }
        }
    }
}
