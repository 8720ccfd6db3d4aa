//! The parts of a node, connected before its actors start.
//!
//! Mailboxes are created first, so every part and actor gets the addresses of other actors at construction.

use std::sync::Arc;

use cartwheel::cluster::UnsupportedCluster;
use cartwheel::consensus::cdc::{ClockFalls, SavedTime};
use cartwheel::gossip::membership::{BootstrapError, Member, MemberList, NamedBySeeds};
use cartwheel::hints::{HintCounts, HintQuota};
use cartwheel::limits::EXTENSION_REQUESTS_MAX;
use cartwheel::node::{IncarnationId, ShardId};
use cartwheel::ring::Ring;
use cartwheel::store::StoreError;
use cartwheel::util::RestartRule;

use super::routes::Routes;
use super::{NodeOptions, millis};
use crate::anti_entropy::{AntiEntropyActor, GcActor};
use crate::auth::{Authenticator, UserSource};
use crate::background::{NodeContext, Published, SchedulerActor, SchedulerHandle};
use crate::bridge::{
    Link, LinkActor, LinkKeeper, LinkOptions, LinkParts, Links, MissingHandler, PeerConnections, PeerIdentity, Peers,
    Seed,
};
use crate::cluster::{ForceRemoved, KnownBuckets, LayoutSource, LayoutSyncActor};
use crate::coordination::CoordinatorActor;
use crate::coordination::transaction::{ResolverActor, Steps};
use crate::extension::{Data, Environment, ExtensionError, ExtensionStore, NodeHandle, Registered};
use crate::feed::Tails;
use crate::frames::RelayStore;
use crate::gossip::{ClusterClock, GossipActor, Members, MonitorActor, MonitorHandle, first_gossip};
use crate::hints::HintStoreActor;
use crate::replica::{LargeRecordMap, ReplicaActor};
use crate::ring::{RingActor, StoreRefusal, first_ring};
use crate::runtime::{ClientMemory, Mailbox, NodeLog, SharedStats, Snapshot, StoreReader, StoreRebuild, read_metadata};
use crate::server::{Gateway, NodeStatsSources, Services};
use crate::shard::{BucketMeter, PeerStates, RequestLog, ShardDispatcher, UnknownBuckets};
use crate::supervision::Supervision;

pub struct Mailboxes {
    pub ring: Mailbox<RingActor>,
    pub hints: Mailbox<HintStoreActor>,
    pub scheduler: Mailbox<SchedulerActor>,
    pub gc: Mailbox<GcActor>,
    pub anti_entropy: Mailbox<AntiEntropyActor>,
    pub layout_sync: Mailbox<LayoutSyncActor>,
    pub gossip: Mailbox<GossipActor>,
    pub monitor: Mailbox<MonitorActor>,
    pub resolver: Mailbox<ResolverActor>,
    pub shards: Vec<ShardMailboxes>,
}

pub struct ShardMailboxes {
    pub replica: Mailbox<ReplicaActor>,
    pub coordinator: Mailbox<CoordinatorActor>,
}

impl Mailboxes {
    pub fn new(shards: u16) -> Self {
        let shard = |_| ShardMailboxes { replica: Mailbox::new(), coordinator: Mailbox::new() };
        Self {
            ring: Mailbox::new(),
            hints: Mailbox::new(),
            scheduler: Mailbox::new(),
            gc: Mailbox::new(),
            anti_entropy: Mailbox::new(),
            layout_sync: Mailbox::new(),
            gossip: Mailbox::new(),
            monitor: Mailbox::new(),
            resolver: Mailbox::new(),
            shards: (0..shards).map(shard).collect(),
        }
    }
}

/// The parts of a node other than its actors.
pub struct NodeParts {
    pub options: NodeOptions,
    pub supervision: Arc<Supervision>,
    pub ring: Snapshot<Ring>,

    pub members: Members,
    pub links: Links,
    pub peer_states: Arc<PeerStates>,
    pub peers: Peers,
    pub background: Arc<NodeContext>,
    pub buckets: LayoutSource,
    pub services: Arc<Services>,
    pub tails: Arc<Tails>,
    pub transaction_steps: Arc<Steps>,
}

impl NodeParts {
    pub fn new(options: NodeOptions, mailboxes: &Mailboxes, extensions: &Registered) -> Result<Self, StartError> {
        let (config, incarnation) = (&options.config, IncarnationId(options.runtime.entropy.fork().next_u64()));
        let identity = PeerIdentity::new(config, options.store, incarnation, options.versions);
        let (ring, links) = (Snapshot::new(first_ring(config)), Links::new(options.shards));
        let peers = Peers::new(identity.node, links.lane(ShardId(0)).clone());
        let members = members(&options, incarnation, mailboxes)?;
        let shards = Arc::new(dispatcher(&options, mailboxes, &ring, incarnation));
        let rebuild = open_rebuild_state(&options, &identity, &ring)?;

        let background = background(&options, mailboxes, &shards, &peers, &members, &rebuild, incarnation)?;
        let routes = Routes {
            auth: Arc::new(authenticator(&options, &shards, &rebuild)),
            drain: Arc::default(),
            tails: Arc::default(),
            cluster_clock: background.cluster_clock.clone(),
            options: &options,
            mailboxes,
            extensions,
            identity: identity.clone(),
            supervision: supervision(&options),
            transaction_steps: Arc::new(Steps::new(Arc::clone(&shards))),
            shards,
            links: links.clone(),
            peer_states: Arc::default(),
            peers: peers.clone(),
            members: members.clone(),
            background: Arc::clone(&background),
            redis: Arc::default(),
            tables: Arc::default(),
            list_outcomes: Arc::default(),
        };
        let (transactions, queries) = (Arc::new(routes.transactions()), Arc::new(routes.queries()));
        let router = routes.router(&transactions, &queries)?;
        let services = Services {
            tls: options.runtime.tls.clone(),
            auth: routes.auth,
            secret: config.cluster.secret.clone(),
            drain: routes.drain,
            identity,
            cluster_clock: routes.cluster_clock,
            rebuild,
            store_refusal: background.store_refusal.clone(),
            record_life: millis(config.repair.max_write_age_ms) / 3,
            shards: routes.shards,
            router: peers.handle_locally(router),
            extensions: extensions.kinds(),
            layout_sync: mailboxes.layout_sync.address(),
            members: members.clone(),
            peers: peers.clone(),
            links: links.clone(),
            peer_connections: Arc::new(PeerConnections::default()),
            connections_max: config.clients.connections_max,
            redis: routes.redis,
            tables: routes.tables,
            scheduler: background.scheduler.clone(),
            transactions,
            queries,
        };
        Ok(Self {
            buckets: layout_source(&peers, &ring, mailboxes),
            supervision: routes.supervision,
            ring,
            tails: routes.tails,
            transaction_steps: routes.transaction_steps,
            members,
            links,
            peer_states: routes.peer_states,
            peers,
            background,
            services: Arc::new(services),
            options,
        })
    }

    pub fn environment(&self) -> Environment {
        let supervision = &self.options.config.supervision;
        Environment {
            supervision: Arc::clone(&self.supervision),
            store: Arc::clone(&self.options.runtime.store),
            shards: Arc::clone(&self.options.runtime.shards),
            rule: RestartRule {
                restarts_max: supervision.extension_restarts_max,
                window: millis(supervision.extension_window_ms),
            },
        }
    }

    /// A gateway with its own credits for requests in flight.
    pub fn gateway(&self, credits: usize) -> Gateway {
        let runtime = &self.options.runtime;
        let sources = NodeStatsSources {
            store: Arc::downgrade(&runtime.store),
            started: runtime.clock.now(),
            proven: self.background.published.proven.clone(),
        };
        Gateway::new(Arc::clone(&self.services), sources, Arc::clone(&runtime.entropy), credits)
    }

    /// Builds the `NodeHandle` for the extension that owns `store`.
    pub fn handle(&self, store: ExtensionStore) -> NodeHandle {
        let entropy = Arc::clone(&self.options.runtime.entropy);
        NodeHandle {
            node: self.services.identity.node,
            store,
            data: Data::new(self.gateway(EXTENSION_REQUESTS_MAX)),
            clock: Arc::clone(&self.options.runtime.clock),
            peers: self.peers.clone().for_extensions(),
            entropy,
        }
    }
}

fn members(options: &NodeOptions, incarnation: IncarnationId, mailboxes: &Mailboxes) -> Result<Members, StoreError> {
    let now = options.runtime.clock.now();
    let mut gossip = first_gossip(&options.config, options.versions, incarnation, now);
    gossip.merge(stored_members(options)?);
    Ok(Members { snapshot: Snapshot::new(gossip), actor: mailboxes.gossip.address() })
}

/// The member list saved before the last shutdown.
fn stored_members(options: &NodeOptions) -> Result<Vec<Member>, StoreError> {
    let (store, key) = (&*options.runtime.store, MemberList::KEY);
    let members = read_metadata(store, key, "list of members", |stored| MemberList::parse(stored))?;
    Ok(members.unwrap_or_default())
}

fn open_rebuild_state(
    options: &NodeOptions,
    identity: &PeerIdentity,
    ring: &Snapshot<Ring>,
) -> Result<Arc<StoreRebuild>, StoreError> {
    let start = (identity.store, identity.incarnation);
    let rebuild = StoreRebuild::open(&options.config, start, ring, &options.runtime);
    rebuild.map(Arc::new)
}

fn authenticator(
    NodeOptions { config, runtime, client_bytes, .. }: &NodeOptions,
    shards: &ShardDispatcher,
    rebuild: &Arc<StoreRebuild>,
) -> Authenticator {
    if let Some(tls) = &runtime.tls {
        tls.set_host(cartwheel::config::host_of(config.public_client()));
    }
    let users = UserSource::new(shards.node, shards.unknown.buckets.clone(), Arc::clone(rebuild));
    Authenticator::new(runtime.tls.as_deref(), users, ClientMemory::new(*client_bytes), Arc::clone(&runtime.entropy))
}

fn layout_source(peers: &Peers, ring: &Snapshot<Ring>, mailboxes: &Mailboxes) -> LayoutSource {
    LayoutSource { peers: peers.clone(), ring: ring.clone(), ring_actor: mailboxes.ring.address() }
}

fn supervision(options: &NodeOptions) -> Arc<Supervision> {
    let budget = RestartRule {
        restarts_max: options.config.supervision.restarts_max,
        window: millis(options.config.supervision.restart_window_ms),
    };
    let fatal = Arc::clone(&options.fatal);
    let clock = Arc::clone(&options.runtime.clock);
    Supervision::new(budget, clock, move |actor| {
        fatal(&format!("restart budget of {actor} spent"));
    })
}

fn dispatcher(
    options: &NodeOptions,
    mailboxes: &Mailboxes,
    ring: &Snapshot<Ring>,
    incarnation: IncarnationId,
) -> ShardDispatcher {
    let shards = mailboxes.shards.iter();
    let buckets = KnownBuckets { ring: ring.clone(), ask: mailboxes.layout_sync.address().recipient() };
    let slow_after = super::millis(options.config.repair.slow_request_ms);
    ShardDispatcher {
        node: options.config.node.id,
        ring: ring.clone(),
        unknown: UnknownBuckets::new(buckets, Arc::clone(&options.runtime.clock)),
        clock: Arc::clone(&options.runtime.clock),
        request_timeout: millis(options.config.coordination.request_timeout_ms),
        coordinators: shards.clone().map(|shard| shard.coordinator.address()).collect(),
        replicas: shards.clone().map(|shard| shard.replica.address()).collect(),
        replica_states: shards.clone().map(|_| Arc::default()).collect(),
        monitor: MonitorHandle {
            ranking: Snapshot::default(),
            delays: shards.clone().map(|_| Arc::default()).collect(),
            actor: mailboxes.monitor.address(),
        },
        stats: shards.map(|_| Arc::default()).collect(),
        meter: Arc::new(BucketMeter::new(
            options.shards,
            RequestLog::new(Arc::clone(&options.runtime.clock), ring.clone(), slow_after),
        )),
        relayed: Arc::new(RelayStore::new(options.config.node.id, incarnation)),
        resolver: mailboxes.resolver.address().recipient(),
        large_records: Arc::new(LargeRecordMap::new(ring.read().layout().partition_bits())),
    }
}

fn background(
    options: &NodeOptions,
    mailboxes: &Mailboxes,
    shards: &Arc<ShardDispatcher>,
    peers: &Peers,
    members: &Members,
    rebuild: &Arc<StoreRebuild>,
    incarnation: IncarnationId,
) -> Result<Arc<NodeContext>, StoreError> {
    let (node, config) = (options.config.node.id, options.config.repair.clone());
    let quota = HintQuota::new(config.hint_bounds(), &HintCounts::default(), options.shards);
    let saved_time = read_metadata(&*options.runtime.store, SavedTime::KEY, "saved time", SavedTime::parse)?;
    Ok(Arc::new(NodeContext {
        node,
        config,
        shards: Arc::clone(shards),
        peers: peers.clone(),
        members: members.clone(),
        scheduler: SchedulerHandle(mailboxes.scheduler.address()),
        reader: StoreReader::attach(node, &options.runtime.store, options.shards),
        store: Arc::downgrade(&options.runtime.store),
        rebuild: Arc::clone(rebuild),
        ring_actor: mailboxes.ring.address(),
        store_refusal: StoreRefusal { ring_actor: mailboxes.ring.address(), fatal: Arc::clone(&options.fatal) },
        entropy: Arc::clone(&options.runtime.entropy),
        published: Published { hint_quota: Snapshot::new(quota), ..Published::default() },
        cluster_clock: ClusterClock {
            clock: Arc::clone(&options.runtime.clock),
            offsets: Snapshot::new(None),
            falls: Arc::new(SharedStats::new(ClockFalls::after_start(saved_time))),
        },
        log: Arc::new(NodeLog::open(&*options.runtime.store, incarnation)?),
    }))
}

/// Errors of starting a node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener can't be opened.
    #[error("can't listen on {address}: {error}")]
    Listen { address: String, error: std::io::Error },
    #[error(transparent)]
    Handler(#[from] MissingHandler),
    #[error(transparent)]
    Extension(#[from] ExtensionError),
    /// The node may not found a cluster.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The node was force-removed, or its store is an outdated copy.
    #[error("{0}")]
    RefusedStore(String),
    #[error(transparent)]
    Version(#[from] UnsupportedCluster),
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A shard that stopped during the start.
    #[error("shard {shard} did not start")]
    Shard { shard: u16 },
}

impl NodeParts {
    /// A link keeper without links yet.
    pub fn link_keeper(&self) -> LinkKeeper {
        let config = &self.options.config;
        let founding = config.peers();
        LinkKeeper {
            links: self.links.clone(),
            identity: self.services.identity.clone(),
            options: LinkOptions {
                connect_timeout: millis(config.links.connect_timeout_ms),
                idle_timeout: millis(config.links.idle_timeout_ms),
                reconnect_min: millis(config.links.reconnect_min_ms),
                reconnect_max: millis(config.links.reconnect_max_ms),
            },
            configured: founding.map(|member| (member.id, member.bridge.clone())).collect(),
            named: NamedBySeeds::new(),
            followed: None,
            ring: self.ring.clone(),
            start: self.link_start(),
        }
    }

    pub fn seeds(&self) -> Vec<Seed> {
        let config = &self.options.config;
        let seeds = config.seeds().map(|address| Seed {
            address: address.to_owned(),
            cluster: config.cluster.id,
            node: config.node.id,
            runtime: self.options.runtime.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
            pause: millis(config.links.reconnect_max_ms),
        });
        seeds.collect()
    }

    /// Starts the actor of a link on its shard.
    fn link_start(&self) -> Box<dyn Fn(ShardId, Arc<Link>) + Send> {
        let (parts, supervision) = (Arc::new(self.link_parts()), Arc::clone(&self.supervision));
        Box::new(move |shard, link| {
            let (actor_parts, supervision) = (Arc::clone(&parts), Arc::clone(&supervision));
            let start = move || {
                let needed = Arc::clone(&link);
                let is_needed = move || !needed.has_ended();
                let actor = LinkActor::new(link, actor_parts, shard.index());
                supervision.start_while("link", Mailbox::new(), actor, is_needed);
            };
            parts.runtime.shards.run(shard, Box::new(start));
        })
    }

    fn force_removed(&self) -> ForceRemoved {
        ForceRemoved {
            ring: self.ring.clone(),
            members: self.members.clone(),
            rebuild: Arc::clone(&self.services.rebuild),
            refusal: self.services.store_refusal.clone(),
        }
    }

    fn link_parts(&self) -> LinkParts {
        let coordinators = self.services.shards.coordinators.iter().cloned();
        let (ring, members, has_tls) = (self.ring.clone(), self.members.clone(), self.services.auth.is_on);
        let refusal = self.services.store_refusal.clone();
        LinkParts {
            outdated: Arc::new(move |outdated| refusal.refuse(outdated.to_string())),
            is_revoked: Arc::new(move |peer| has_tls && ring.read().has_left(peer, members.current().list())),
            rebuild: Arc::clone(&self.services.rebuild),
            runtime: self.options.runtime.clone(),
            coordinators: coordinators.map(|actor| actor.recipient()).collect(),
            layout_sync: self.services.layout_sync.clone().recipient(),
            peer_connections: Arc::clone(&self.services.peer_connections),
            force_removed: self.force_removed().on_refusal(),
            fatal: Arc::clone(&self.options.fatal),
        }
    }
}
