//! Five nodes, whose messages and syncs each take a random time.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::coordination::{ClientRequest, Coordinator, Effect, KeyRequest};
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::node::OperationId;
use cartwheel::replica::{self, Action, Command, Replica, ReplicaReply};
use cartwheel::ring::Ring;
use cartwheel::store::{Committer, Durability, StoredKey};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;
use cartwheel_simulation::history::RegisterCall;
use cartwheel_simulation::{Dice, millis};

use super::node::{Link, Node, ReplyTo, id};

type Event = Box<dyn FnOnce(&mut World)>;
type ReplicaEffects = Vec<replica::Effect<Option<Link>>>;
pub type Reply = Result<ClientReply, RequestError>;

pub struct World {
    pub dice: Dice,
    pub now_us: u64,
    pub events: BTreeMap<u64, Event>,
    pub nodes: Vec<Node>,
    /// The phases of one layout change, and the newest one that nodes may learn of.
    pub rings: Vec<Arc<Ring>>,
    pub newest: usize,
    pub key: StoredKey,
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

    fn send(&mut self, from: usize, to: usize, event: impl FnOnce(&mut Self) + 'static) {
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
        self.after(micros, move |world| world.nodes[node].coordinator.on_peer_up(id(peer)));
    }

    pub fn request(&mut self, node: usize, client: ReplyTo, key_request: KeyRequest, repeated: bool) {
        let forwarded_by = if let ReplyTo::Peer(link, _) = client { Some(id(link.from)) } else { None };
        let request =
            ClientRequest { client, key_request, deadline: self.now().after(millis(800)), repeated, forwarded_by };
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
                    let action = Action::Acceptor(item.stage, item.request);
                    let arrive = move |world: &mut Self| world.execute(to, Some(link(to)), item.operation, action);
                    if self.dice.one_in(self.breaks.0) {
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
        let mut effects = Vec::from_iter(command.refusal_by(&self.ring(node), id(node)));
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
