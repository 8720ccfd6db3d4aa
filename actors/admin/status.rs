//! The status of the node.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::cluster::health::RedisNotices;
use cartwheel::counters::{CoordinatorCounters, OutcomeCounters, ReplicaCounters, ScrubCounters, TransactionCounters};
use cartwheel::gossip::failure::PeerState;
use cartwheel::gossip::membership::PHI_DOWN;
use cartwheel::hints::HintStats;
use cartwheel::message::client::{
    ClockStatus, Counters, CountersDescription, ExtensionStatus, Hints, HintsDescription, HotKeys, MemberStatus,
    PeerStatus, ShardStatus, SlowRequests, Status, StatusDescription, Survey,
};
use cartwheel::store::{DiskUsage, ReplicaStore};
use cartwheel::time::Moment;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::LayoutAdmin;
use crate::bridge::{Envelope, Links, PeerIdentity, Router, ShardLinks};
use crate::extension::Inspection;
use crate::gossip::{ClusterClock, Members};
use crate::runtime::TableStats;
use crate::runtime::tls::Tls;
use crate::runtime::{SharedStats, Snapshot, StoreRebuild};
use crate::shard::{PeerStates, ShardDispatcher, ShardStats};
use crate::supervision::Supervision;

/// The most peers that a node of a large cluster reports beside its neighbours.
const TROUBLED_PEERS_MAX: usize = 16;

/// Facts about the host machine.
pub trait HostFacts: Send + Sync {
    fn version(&self) -> String;

    fn process_id(&self) -> u32;

    /// User and system time of the whole process, in microseconds.
    fn cpu_us(&self) -> u64;

    /// The file system of the data directory.
    fn file_system(&self) -> String;

    /// Whether the configuration has changed since the start, so that it no longer loads.
    fn has_bad_configuration(&self) -> bool {
        false
    }
}

/// Reports the status, hints and counters of the node. The reports come from the stats that the actors have published;
/// only extensions are queried by message.
pub struct StatusAdmin {
    pub identity: PeerIdentity,
    pub host: Arc<dyn HostFacts>,
    pub started: Moment,
    /// A weak reference, because the handlers may outlive the store at shutdown.
    pub store: Weak<dyn ReplicaStore>,
    /// The offsets of the peers' clocks.
    pub cluster_clock: ClusterClock,
    /// The largest allowed offset of this node's clock.
    pub clock_limit_ms: u64,
    pub supervision: Arc<Supervision>,
    pub shards: Arc<ShardDispatcher>,
    pub links: Links,
    pub peer_states: Arc<PeerStates>,
    pub members: Members,
    /// The hints for other nodes.
    pub hints: Snapshot<HintStats>,
    /// Counts list requests by outcome.
    pub lists: Arc<SharedStats<OutcomeCounters>>,
    pub watches: Arc<SharedStats<OutcomeCounters>>,
    pub transactions: Arc<SharedStats<TransactionCounters>>,
    pub redis: Arc<SharedStats<RedisNotices>>,
    pub tables: Arc<SharedStats<TableStats>>,
    /// The last complete pass of the scrub.
    pub scrubbed: Snapshot<Option<ScrubCounters>>,
    pub slice_clock_origins: Snapshot<u64>,
    pub rebuild: Arc<StoreRebuild>,
    pub extensions: Vec<Inspection>,
    /// False while the node starts or drains.
    pub is_serving: Box<dyn Fn() -> bool + Send + Sync>,
    pub tls: Option<Arc<Tls>>,
    /// The settings that must be equal on all nodes.
    pub shared_settings: Vec<(String, String)>,
    /// Whether the node has founded its cluster alone, and has no `node.seed`.
    pub lacks_seed: bool,
}

impl StatusAdmin {
    pub fn routes(self, router: &mut Router) {
        let (meter, ring) = (Arc::clone(&self.shards.meter), self.shards.ring.clone());
        router.route_within(move |request: HotKeys, wait| Arc::clone(&meter).sample(ring.current(), request, wait));
        let shards = Arc::clone(&self.shards);
        router.route_command(move |SlowRequests {}, envelope| {
            ready(Ok(redacted(shards.meter.log.describe(shards.clock.now()), &shards.ring, &envelope)))
        });
        let own = Arc::new(self);
        let (hints, counters) = (Arc::clone(&own), Arc::clone(&own));
        router.route(move |_: Hints| ready(Ok(hints.hints())));
        router.route(move |_: Counters| ready(Ok(counters.counters())));
        router.route_command(move |_: Status, envelope| {
            let own = Arc::clone(&own);
            async move { Ok(redacted(own.status().await, &own.shards.ring, &envelope)) }
        });
    }

    async fn status(&self) -> StatusDescription {
        let shards = self.shards();
        let ranking = self.shards.monitor.ranking.current();
        let tables = self.tables.lock().clone();
        let described = (0..).zip(&shards).map(|(shard, stats)| self.shard(shard, stats));
        StatusDescription {
            node: self.identity.node,
            store: self.identity.store,
            version: self.host.version(),
            cluster: self.identity.cluster.to_string(),
            epoch: self.shards.ring.current().layout().view().epoch,
            process_id: self.host.process_id(),
            cpu_us: self.host.cpu_us(),
            file_system: self.host.file_system(),
            disk: self.disk(),
            clock: self.clock_status(),
            uptime_ms: self.millis_since(self.started),
            restarts: self.supervision.restarts(),
            rebuild: self.rebuild.describe(),
            shards: described.collect(),
            peers: self.few_peers(&shards),
            extensions: self.extensions().await,
            is_serving: (self.is_serving)(),
            over_quota: self.over_quota(),
            has_bad_configuration: self.host.has_bad_configuration(),
            lacks_seed: self.lacks_seed,
            awaits_seed: self.rebuild.awaits_seed(),
            tls: self.tls.as_ref().map(|tls| tls.status(self.shards.clock.wall())),
            shared_settings: self.shared_settings.clone(),
            sickness: ranking.lasting_sickness,
            is_disk_hung: ranking.is_disk_hung && ranking.lasting_sickness.is_some(),
            lagging_indexes: tables.lagging,
            lagging_histories: tables.lagging_histories,
            transactions: *self.transactions.lock(),
            redis: self.redis.lock().status(self.shards.clock.now(), &self.shards.ring.read()),
        }
    }

    pub(super) fn disk(&self) -> Option<DiskUsage> {
        self.store.upgrade()?.disk_usage()
    }

    fn over_quota(&self) -> Vec<String> {
        let ring = self.shards.ring.current();
        let buckets = ring.buckets().filter(|bucket| !bucket.is_deleted());
        let buckets = buckets.filter(|bucket| bucket.is_over_quota(self.shards.meter.size_of(bucket).1));
        buckets.map(|bucket| bucket.name.clone()).collect()
    }

    fn clock_status(&self) -> Option<ClockStatus> {
        let (offsets, clock) = (self.cluster_clock.offsets.current(), &self.shards.clock);
        let behind_ms = (*offsets).as_ref()?.offset_ms(clock.now(), clock.wall());
        Some(ClockStatus {
            offset_ms: behind_ms.unsigned_abs(),
            is_ahead: behind_ms < 0,
            limit_ms: self.clock_limit_ms,
        })
    }

    pub(super) fn shards(&self) -> Vec<ShardStats> {
        self.shards.stats.iter().map(|own| own.lock().clone()).collect()
    }

    fn shard(&self, shard: u16, stats: &ShardStats) -> ShardStatus {
        let requests = stats.coordinator.requests.all();
        let origin = stats.origin.map(|origin| origin.to_string());
        ShardStatus {
            shard,
            reported_ms: self.millis_since(stats.reported),
            operations: stats.operations as u64,
            unwritten: stats.unwritten as u64,
            origin: origin.unwrap_or_default(),
            answered: requests.answered(),
            overloaded: requests.overloaded,
            corrupt: stats.replica.corrupt,
            hinted: stats.replica.hints,
            handed_off: stats.coordinator.handed_off,
        }
    }

    pub(super) fn peers(&self, shards: &[ShardStats]) -> Vec<PeerStatus> {
        let lanes: Vec<Arc<ShardLinks>> = self.links.lanes().iter().map(Snapshot::current).collect();
        let peers = lanes.first().into_iter().flat_map(|lane| lane.iter());
        // Omit decommissioned nodes, which would show as down. Their links are kept because they may rejoin.
        let (ring, gossip) = (self.shards.ring.current(), self.members.current());
        let peers = peers.filter(|(peer, _)| !ring.has_left(**peer, gossip.list()));
        let ranking = self.shards.monitor.ranking.current();
        let status = peers.map(|(peer, link)| {
            let up = lanes.iter().filter_map(|lane| lane.get(peer)).filter(|link| link.is_up()).count();
            let health = self.peer_states.of(*peer).with_ranking(*peer, &ranking);
            let in_flight = shards.iter().flat_map(|shard| &shard.in_flight).filter(|(to, _)| to == peer);
            PeerStatus {
                node: *peer,
                bridge: link.address(),
                links_up: u16::try_from(up).unwrap_or(u16::MAX),
                links: u16::try_from(lanes.len()).unwrap_or(u16::MAX),
                in_flight: in_flight.map(|(_, requests)| u64::from(*requests)).sum(),
                state: health.state,
                state_ms: self.millis_since(health.since),
                cause: health.cause.to_string(),
                outages: health.outages,
            }
        });
        status.collect()
    }

    /// The peers in this node's status. A large cluster reports only the neighbours and a few peers that are not up, or
    /// the statuses would grow with the square of its size. Peers that gossip shows as running come first, since only
    /// other nodes can report that such a peer is unreachable.
    fn few_peers(&self, shards: &[ShardStats]) -> Vec<PeerStatus> {
        let (ring, gossip, mut peers) = (self.shards.ring.current(), self.members.current(), self.peers(shards));
        if !ring.layout().is_large() {
            return peers;
        }
        let (mut kept, now) = (ring.neighbours(self.identity.node, gossip.list()), self.shards.clock.now());
        let troubled = peers.iter().filter(|peer| peer.state != PeerState::Up && !kept.contains(&peer.node));
        let mut troubled = Vec::from_iter(troubled.map(|peer| peer.node));
        troubled.sort_by_key(|peer| gossip.phi(*peer, now) >= PHI_DOWN);
        kept.extend(troubled.into_iter().take(TROUBLED_PEERS_MAX));
        peers.retain(|peer| kept.contains(&peer.node));
        peers
    }

    fn millis_since(&self, time: Moment) -> u64 {
        let passed = self.shards.clock.now().since(time).as_millis();
        u64::try_from(passed).unwrap_or(u64::MAX)
    }

    async fn extensions(&self) -> Vec<ExtensionStatus> {
        futures::future::join_all(self.extensions.iter().map(Inspection::status)).await
    }

    pub(super) fn hints(&self) -> HintsDescription {
        let clock = &self.shards.clock;
        let hints = self.hints.read();
        hints.describe(self.identity.node, clock.now(), clock.wall())
    }
}
impl StatusAdmin {
    /// Sums the stats of the shards.
    pub(super) fn counters(&self) -> CountersDescription {
        let shards = self.shards();
        let mut coordinators = CoordinatorCounters::default();
        let mut replicas = ReplicaCounters::default();
        for shard in &shards {
            coordinators += shard.coordinator;
            replicas += shard.replica;
        }
        // As in the health verdict, a node without data may be down.
        let (ring, gossip) = (self.shards.ring.current(), self.members.current());
        let mut peers = self.peers(&shards);
        peers.retain(|peer| ring.may_have_data(peer.node, gossip.list()));
        CountersDescription {
            node: self.identity.node,
            coordinators,
            replicas,
            scrubbed: **self.scrubbed.read(),
            slice_clock_origins: **self.slice_clock_origins.read(),
            disk: self.disk(),
            lists: *self.lists.lock(),
            watches: *self.watches.lock(),
            transactions: *self.transactions.lock(),
            buckets: self.shards.meter.usage(&self.shards.ring.current()),
            restarts: self.restarts(),
            gossip_rounds: self.members.current().rounds(),
            hints: self.hints().owners,
            peers,
        }
    }

    fn restarts(&self) -> Vec<(String, u64)> {
        let mut restarts: BTreeMap<_, _> = self.supervision.restarts_by_actor();
        restarts.extend(self.extensions.iter().map(Inspection::restarts));
        restarts.into_iter().map(|(actor, count)| (actor.to_owned(), count)).collect()
    }
}

/// The timeout per member, so that a frozen member does not hold up the reply.
const PATIENCE: Duration = Duration::from_millis(1500);

/// The last survey with its start. One survey runs at a time, since calls take the same credits of a link as gossip.
type Last = Mutex<(Moment, Vec<MemberStatus>)>;

pub fn routes(router: &mut Router, layouts: LayoutAdmin) {
    let last = Arc::<Last>::default();
    router.route_command(move |Survey {}, envelope| {
        let (layouts, last) = (layouts.clone(), Arc::clone(&last));
        async move { Ok(redacted(survey(&layouts, &last).await, &layouts.ring, &envelope)) }
    });
}

fn redacted<R: 'static>(mut reply: R, ring: &Snapshot<cartwheel::ring::Ring>, envelope: &Envelope) -> R {
    // A node that asks for its own client redacts the reply itself.
    if let Some(authority) = &envelope.authority {
        cartwheel::cluster::auth::redact(&mut reply, &ring.read(), &authority.principal);
    }
    reply
}

async fn survey(layouts: &LayoutAdmin, last: &Last) -> Vec<MemberStatus> {
    let asked = layouts.clock.now();
    let mut last = last.lock().await;
    // Reuse the last survey only if it began after this request arrived.
    if last.0 <= asked {
        let began = layouts.clock.now();
        let members = layouts.describe().members.into_iter().filter(|member| !member.is_gone());
        let statuses = members.map(async |member| MemberStatus {
            node: member.node,
            status: layouts.peers.call_within(member.node, Status {}, PATIENCE).await.ok(),
        });
        *last = (began, join_all(statuses).await);
    }
    last.1.clone()
}
