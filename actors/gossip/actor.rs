//! The actor that keeps the member list.
//!
//! ```text
//!   this node ── MembersPull: digest ─────────────► peer
//!             ◄─ what this node lacks, digest ─────
//!             ── MembersPush: what the peer lacks ─►
//! ```
//!
//! In each round the actor exchanges member lists with a few peers, which `src/gossip/membership/` chooses. A restarted actor
//! keeps the newest list, and later rounds repeat the interrupted exchanges.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::fut::{ActorFutureExt, wrap_future};
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, ResponseActFuture, Supervised};
use cartwheel::config::Config;
use cartwheel::entropy::Entropy;
use cartwheel::gossip::failure::{Distances, Ranking};
use cartwheel::gossip::membership::{
    Contact, Gossip, GossipOptions, LargeRound, Member, MemberState, MemberVersions, Profile, UnknownMember,
};
use cartwheel::gossip::messages::membership::{MembersCheck, MembersPull, MembersPulled, MembersPush};
use cartwheel::message::client::RequestError;
use cartwheel::message::hello::VersionRange;
use cartwheel::node::{IncarnationId, NodeId};
use cartwheel::ring::layout::LayoutProgress;
use cartwheel::store::ReplicaStore;
use cartwheel::time::Moment;
use futures::future::join_all;
use tokio::time::timeout;

use crate::bridge::{Call, CallError, LinkKeeper, Peers, Router, Seed};
use crate::ring::actor::{RingActor, SaveMembers};
use crate::runtime::{Clock, Snapshot, StoreRebuild, post};

/// The timeout per peer when gossiping with all peers at once.
const EXCHANGE_TIME: Duration = Duration::from_secs(1);

pub struct GossipParts {
    /// Saves the member list.
    pub ring_actor: Addr<RingActor>,
    /// The store, for its disk usage.
    pub store: Weak<dyn ReplicaStore>,
    pub peers: Peers,
    /// The round trips to the peers.
    pub ranking: Snapshot<Ranking>,
    pub clock: Arc<dyn Clock>,
    /// The randomness for choosing gossip peers.
    pub entropy: Box<dyn Entropy + Send>,
    pub round: Duration,
    /// Publishes the newest member list to all readers.
    pub snapshot: Snapshot<Gossip>,
    /// The generation of new origins, and the epoch of the last release of slices, which a large cluster gossips.
    pub rebuild: Arc<StoreRebuild>,
    /// Opens links to new members.
    pub links: LinkKeeper,
    /// The seeds, which are asked for the members at the node's start and while a link is down.
    pub seeds: Vec<Seed>,
}

pub struct GossipActor {
    parts: GossipParts,
    gossip: Gossip,
}

impl GossipActor {
    /// Creates the actor, which resumes from the member list in the snapshot.
    pub fn new(parts: GossipParts) -> Self {
        let gossip = Gossip::clone(&parts.snapshot.read());
        Self { parts, gossip }
    }

    /// Adds the handlers for gossip exchanges that peers start.
    pub fn routes(node: NodeId, actor: &Addr<Self>, router: &mut Router) {
        router.to_actor::<MembersCheck, _>(node, actor);
        router.to_actor::<MembersPull, _>(node, actor);
        router.to_actor::<MembersPush, _>(node, actor);
    }

    /// Begins a gossip round. The next round is scheduled a whole interval later, so that a paused process does not
    /// catch up with a burst of rounds.
    fn round(&mut self, context: &mut Context<Self>) {
        context.run_later(self.parts.round, Self::round);
        let now = self.parts.clock.now();
        let store = self.parts.store.upgrade();
        self.gossip.report_disk(store.and_then(|store| store.disk_usage()));
        let GossipParts { ranking, links, peers, .. } = &self.parts;
        self.gossip.report_distances(Distances::measured(&ranking.read(), links.ring.read().layout(), peers.own()));
        if self.parts.links.ring.read().layout().is_large() {
            return self.large_round(now, context);
        }
        let contacts = self.gossip.round(now, &mut *self.parts.entropy);
        self.share();
        for peer in contacts.iter().filter_map(|contact| self.peer(contact)) {
            self.pull(peer, context);
        }
    }

    /// Compares the checksum of the member list with that of one peer, and exchanges the lists only if they differ.
    fn large_round(&mut self, now: Moment, context: &mut Context<Self>) {
        let peers = self.parts.peers.clone();
        let neighbours = self.parts.links.ring.read().neighbours(peers.own(), self.gossip.list());
        let open = peers.watched().into_iter().filter(|peer| peers.link(*peer).is_some_and(|link| link.is_open()));
        let (neighbours, detached) = open.partition(|peer| neighbours.contains(peer));
        let generation = self.parts.rebuild.generation().drawn_in();
        let own = LargeRound { neighbours, detached, generation, released_epoch: self.parts.rebuild.released_epoch() };
        let contact = self.gossip.large_round(own, now, &mut *self.parts.entropy);
        self.share();
        if let Some(peer) = contact {
            let check = MembersCheck { node: peers.own(), checksum: self.gossip.list().checksum() };
            let checked = wrap_future(async move { peers.call(peer, check).await });
            context.spawn(checked.map(move |is_same, actor: &mut Self, context| {
                if is_same == Ok(false) {
                    actor.pull(peer, context);
                }
            }));
        }
    }

    /// Resolves a gossip contact to a peer. A node has links to all its seeds from the start.
    fn peer(&self, contact: &Contact) -> Option<NodeId> {
        let peers = &self.parts.peers;
        match contact {
            Contact::Member(node) => Some(*node),
            Contact::Seed(address) => peers.nodes().find(|peer| {
                let link = peers.link(*peer);
                link.is_some_and(|link| link.address() == *address)
            }),
        }
    }

    /// Exchanges member lists with a peer. The call's timeout bounds the calls in flight.
    fn pull(&self, peer: NodeId, context: &mut Context<Self>) {
        let (peers, digest) = (self.parts.peers.clone(), self.gossip.digest());
        let pull = async move { peers.call(peer, MembersPull { digest }).await };
        let pulled = wrap_future(pull).map(move |pulled, actor: &mut Self, context| match pulled {
            Ok(pulled) => actor.push(peer, pulled, context),
            // No action needed: the failure detector notices a silent peer, and a later round repeats the exchange.
            Err(CallError::Unreachable { .. }) => {}
            Err(error) => tracing::debug!(%peer, %error, "could not gossip with a peer"),
        });
        context.spawn(pulled);
    }

    /// Merges the peer's newer entries, and sends the peer the entries that the peer lacks.
    fn push(&mut self, peer: NodeId, pulled: MembersPulled, context: &mut Context<Self>) {
        self.merge(pulled.newer);
        let newer = self.answer(&pulled.digest);
        if newer.is_empty() {
            return;
        }
        let peers = self.parts.peers.clone();
        let push = async move {
            // A later exchange repeats a push that is lost.
            let _ = peers.call(peer, MembersPush { newer }).await;
        };
        context.spawn(wrap_future(push));
    }

    /// Asks a seed for the members, and retries until the seed replies.
    fn ask(seed: Seed, context: &mut Context<Self>) {
        let named = wrap_future(seed.clone().members());
        context.spawn(named.map(move |members, actor: &mut Self, context| {
            actor.meet(&seed, members);
            Self::ask_when_needed(seed, context);
        }));
    }

    /// Asks a seed again once a link is down: the peer may have a new address that no reachable node knows.
    fn ask_when_needed(seed: Seed, context: &mut Context<Self>) {
        context.run_later(seed.pause, move |actor, context| {
            let (peers, ring) = (&actor.parts.peers, actor.parts.links.ring.current());
            // One member that is down must not make all nodes of a large cluster ask the seed.
            let nodes = match ring.layout().is_large() {
                true => ring.neighbours(peers.own(), actor.gossip.list()),
                false => peers.nodes().collect(),
            };
            let mut links = nodes.into_iter().filter_map(|peer| peers.link(peer));
            if links.all(|link| link.is_up()) {
                Self::ask_when_needed(seed, context);
            } else {
                Self::ask(seed, context);
            }
        });
    }

    /// Connects to the members that the seed has named.
    fn meet(&mut self, seed: &Seed, members: Vec<(NodeId, String)>) {
        let joining = |(node, _): &(NodeId, _)| Member::new(*node, MemberState::Joining);
        self.gossip.merge(members.iter().map(joining).collect());
        self.parts.links.named.insert(seed.address.clone(), members);
        self.share();
    }

    fn answer(&mut self, digest: &[MemberVersions]) -> Vec<Member> {
        let now = self.parts.clock.now();
        self.gossip.answer(digest, now, &mut *self.parts.entropy)
    }

    fn merge(&mut self, newer: Vec<Member>) {
        if self.gossip.merge(newer) {
            self.share();
        }
    }

    /// Applies the ring's force-removals, saves the member list if it has changed, publishes it, and updates the links.
    fn share(&mut self) {
        let ring = self.parts.links.ring.current();
        self.gossip.force_remove(ring.layout().lineage().lost());
        if self.parts.snapshot.read().list() != self.gossip.list() {
            let members = self.gossip.list().to_bytes();
            post(&self.parts.ring_actor, SaveMembers(members));
        }
        self.parts.snapshot.replace(self.gossip.clone());
        self.parts.links.follow(&self.gossip, self.parts.clock.now());
    }
}

impl Actor for GossipActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_later(self.parts.round, Self::round);
        for seed in self.parts.seeds.clone() {
            Self::ask(seed, context);
        }
    }
}

impl Supervised for GossipActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.gossip = Gossip::clone(&self.parts.snapshot.read());
    }
}

impl Handler<Call<MembersCheck>> for GossipActor {
    type Result = Result<bool, RequestError>;

    fn handle(&mut self, Call(check): Call<MembersCheck>, _: &mut Self::Context) -> Self::Result {
        let is_link_up = self.parts.peers.link(check.node).is_some_and(|link| link.is_up());
        Ok(self.gossip.check(check.node, is_link_up, check.checksum))
    }
}

impl Handler<Call<MembersPull>> for GossipActor {
    type Result = Result<MembersPulled, RequestError>;

    fn handle(&mut self, Call(pull): Call<MembersPull>, _: &mut Self::Context) -> Self::Result {
        let newer = self.answer(&pull.digest);
        let digest = self.gossip.digest();
        Ok(MembersPulled { newer, digest })
    }
}

/// Merges entries from a peer or an operator.
impl Handler<Call<MembersPush>> for GossipActor {
    type Result = Result<(), RequestError>;

    fn handle(&mut self, Call(push): Call<MembersPush>, _: &mut Self::Context) -> Self::Result {
        self.merge(push.newer);
        Ok(())
    }
}

/// Exchanges member lists with all peers at once, so that a command given at one node applies at every node.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ExchangeAll;

impl Handler<ExchangeAll> for GossipActor {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, _: ExchangeAll, _: &mut Self::Context) -> Self::Result {
        let (peers, digest) = (self.parts.peers.clone(), self.gossip.digest());
        let pulls = peers.nodes().map(|peer| {
            let (peers, digest) = (peers.clone(), digest.clone());
            let pull = async move { peers.call(peer, MembersPull { digest }).await };
            async move { (peer, timeout(EXCHANGE_TIME, pull).await) }
        });
        let pulls: Vec<_> = pulls.collect();
        let pulled = wrap_future(join_all(pulls));
        Box::pin(pulled.map(|pulled, actor: &mut Self, context| {
            for (peer, pulled) in pulled {
                // A peer that does not reply is updated in a later round.
                if let Ok(Ok(pulled)) = pulled {
                    actor.push(peer, pulled, context);
                }
            }
        }))
    }
}

/// Publishes this node's progress in the current layout change by gossip.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Report(pub LayoutProgress);

impl Handler<Report> for GossipActor {
    type Result = ();

    fn handle(&mut self, Report(progress): Report, context: &mut Self::Context) {
        self.gossip.report(progress);
        self.share();
        // The next phase waits for this report, so the peers get it before the next round.
        for peer in self.parts.peers.watched() {
            self.pull(peer, context);
        }
    }
}

/// Changes the state of a member on an operator's command.
#[derive(Message)]
#[rtype(result = "Result<(), UnknownMember>")]
pub struct ChangeState(pub NodeId, pub MemberState);

impl Handler<ChangeState> for GossipActor {
    type Result = Result<(), UnknownMember>;

    fn handle(&mut self, change: ChangeState, _: &mut Self::Context) -> Self::Result {
        let ChangeState(node, state) = change;
        self.gossip.change_state(node, state)?;
        self.share();
        Ok(())
    }
}
/// The gossip state of a starting node. The other founding members are its seeds.
pub fn first_gossip(config: &Config, versions: VersionRange, incarnation: IncarnationId, now: Moment) -> Gossip {
    let options = GossipOptions {
        node: config.node.id,
        incarnation,
        profile: profile(config, versions),
        seeds: config.peers().map(|member| member.bridge.clone()).collect(),
        round: Duration::from_millis(u64::from(config.gossip.round_ms)),
    };
    Gossip::new(options, config.member_ids(), now)
}

fn profile(config: &Config, versions: VersionRange) -> Profile {
    Profile {
        client: config.public_client().to_owned(),
        bridge: config.public_bridge().to_owned(),
        own_bridge: !config.node.bridge.is_empty(),
        zone: config.node.zone.clone(),
        capacity: config.node.capacity,
        progress: LayoutProgress::default(),
        low_disk: None,
        versions,
        distances: Distances::default(),
        neighbours: BTreeSet::new(),
        generation: None,
        released_epoch: None,
    }
}
