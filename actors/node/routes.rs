//! The handlers of a node, by kind of message.

use std::sync::Arc;

use cartwheel::cluster::health::RedisNotices;
use cartwheel::cluster::health::shared_settings;
use cartwheel::counters::OutcomeCounters;
use cartwheel::message::client::{Jobs, Repair, RepairNow, Tombstone};
use cartwheel::message::{Path, Permission, TABLE};
use cartwheel::replica::messages::{HintPull, HintsWaiting, RelayedRecords};
use futures::FutureExt;

use super::parts::Mailboxes;
use super::{NodeOptions, millis};
use crate::admin::survey_routes;
use crate::admin::{BackupAdmin, LayoutAdmin, MetadataAdmin, StatusAdmin, UserAdmin, founding_routes, ring_routes};
use crate::auth::Authenticator;
use crate::background::NodeContext;
use crate::bridge::{Links, MissingHandler, PeerIdentity, Peers, Router};
use crate::cluster::LayoutSource;
use crate::consensus::history::Closings;
use crate::coordination::transaction::{Steps, Transactions};
use crate::coordination::{Listings, Queries};
use crate::extension::Registered;
use crate::feed::{Tails, Watches};
use crate::gossip::{ClockWatch, ClusterClock, GossipActor, Members};
use crate::ring::{RingActor, layout_routes};
use crate::runtime::{SharedStats, TableStats};
use crate::server::Drain;
use crate::shard::{PeerStates, ShardDispatcher};
use crate::supervision::Supervision;

pub struct Routes<'a> {
    pub options: &'a NodeOptions,
    pub mailboxes: &'a Mailboxes,
    pub extensions: &'a Registered,
    pub identity: PeerIdentity,
    pub auth: Arc<Authenticator>,
    pub drain: Arc<Drain>,
    pub tails: Arc<Tails>,
    pub supervision: Arc<Supervision>,
    pub shards: Arc<ShardDispatcher>,
    pub links: Links,
    pub peer_states: Arc<PeerStates>,
    pub peers: Peers,
    pub members: Members,
    pub cluster_clock: ClusterClock,
    pub background: Arc<NodeContext>,
    pub transaction_steps: Arc<Steps>,
    pub redis: Arc<SharedStats<RedisNotices>>,
    pub tables: Arc<SharedStats<TableStats>>,
    /// The outcomes of listings, scans and queries.
    pub list_outcomes: Arc<SharedStats<OutcomeCounters>>,
}

impl Routes<'_> {
    pub fn queries(&self) -> Queries {
        let config = &self.options.config;
        Queries::new(self.lists(), millis(config.coordination.silent_ms), config.repair.dead_run_min)
    }

    /// A router with a handler for every message kind off the hot path.
    pub fn router(&self, transactions: &Arc<Transactions>, queries: &Arc<Queries>) -> Result<Router, MissingHandler> {
        let mut router = Router::default();
        let layouts = self.layouts();
        let metadata = self.buckets(layouts.clone());
        UserAdmin {
            metadata: metadata.clone(),
            has_tls: self.auth.is_on || cartwheel::failpoints::allows_users_without_tls(),
            passwords: self.auth.passwords.clone(),
            secret: self.options.config.cluster.secret.clone(),
        }
        .routes(&mut router);
        BackupAdmin(metadata.clone(), Arc::clone(&self.background.rebuild)).routes(&mut router);
        let (node, table_rules) = (Arc::clone(&self.background), self.options.ports.tables.clone());
        crate::admin::LoadAdmin { metadata: metadata.clone(), node, table_rules }.routes(&mut router);
        metadata.routes(&mut router);
        self.lists().routes(&mut router);
        queries.routes(&mut router);
        transactions.routes(&mut router);
        let new_watches =
            || Watches::new(self.background.clone(), self.tails.clone(), self.drain.clone(), &self.options.config);
        // Closings have watches of their own, since those of the clients could use up the credits.
        Closings::new(Arc::clone(&self.background), Arc::clone(&self.auth), new_watches()).routes(&mut router);
        let watches = new_watches();
        self.status(&watches).routes(&mut router);
        crate::feed::routes(watches, &mut router);
        crate::consensus::history::routes(&self.background, &mut router);
        let buckets = &self.shards.unknown.buckets;
        ring_routes(&mut router, buckets, &self.members, &self.options.config);
        founding_routes(&mut router, &self.options.config);
        survey_routes(&mut router, layouts.clone());
        layouts.routes(&mut router);
        let node = self.identity.node;
        RingActor::routes(node, &self.mailboxes.ring.address(), &mut router);
        layout_routes(node, &self.shards.ring, &self.mailboxes.ring.address(), &mut router);
        let relayed = Arc::clone(&self.shards.relayed);
        router.route(move |RelayedRecords { sender, numbers }| Arc::clone(&relayed).records(sender, numbers).map(Ok));
        self.background_routes(&mut router);
        GossipActor::routes(node, &self.mailboxes.gossip.address(), &mut router);
        self.shards.monitor.routes(node, &mut router);
        ClockWatch::routes(&mut router, self.cluster_clock.clone(), self.shards.ring.clone());
        // `Services` turns a request for an extension into the extension's own message.
        let cold = TABLE.iter().filter(|entry| entry.path == Path::Cold && entry.permission != Permission::OfExtension);
        router.check(cold.map(|entry| entry.kind))?;
        self.extensions.routes(&self.options.runtime.shards, &mut router);
        Ok(router)
    }

    fn background_routes(&self, router: &mut Router) {
        let (node, mailboxes) = (self.identity.node, self.mailboxes);
        crate::node::job_routes::routes(&self.background, router);
        router.to_actor::<Jobs, _>(node, &mailboxes.scheduler.address());
        router.to_actor::<HintPull, _>(node, &mailboxes.hints.address());
        router.to_actor::<HintsWaiting, _>(node, &mailboxes.hints.address());
        router.to_actor::<Repair, _>(node, &mailboxes.anti_entropy.address());
        router.to_actor::<RepairNow, _>(node, &mailboxes.anti_entropy.address());
        router.to_actor::<Tombstone, _>(node, &mailboxes.gc.address());
    }

    pub fn transactions(&self) -> Transactions {
        let NodeOptions { config, runtime, .. } = self.options;
        Transactions::new(
            Arc::clone(&self.transaction_steps),
            Arc::clone(&self.auth),
            config.cluster.id,
            config.cluster.secret.clone(),
            &*runtime.entropy,
            millis(config.repair.max_write_age_ms) / 3,
        )
    }

    fn buckets(&self, layouts: LayoutAdmin) -> MetadataAdmin {
        MetadataAdmin {
            layouts,
            version: self.identity.versions.max,
            turn: Arc::default(),
            source: LayoutSource {
                peers: self.peers.clone(),
                ring: self.shards.ring.clone(),
                ring_actor: self.mailboxes.ring.address(),
            },
        }
    }

    fn layouts(&self) -> LayoutAdmin {
        LayoutAdmin {
            deciding: Arc::default(),
            authority: None,
            store: Arc::downgrade(&self.options.runtime.store),
            cluster_clock: self.cluster_clock.clone(),
            node: self.identity.node,
            ring: self.shards.ring.clone(),
            ring_actor: self.mailboxes.ring.address(),
            members: self.members.clone(),
            peers: self.peers.clone(),
            shards: Arc::clone(&self.shards),
            reader: self.background.reader.foreground(),
            entropy: Arc::clone(&self.options.runtime.entropy),
            clock: Arc::clone(&self.shards.clock),
        }
    }

    fn lists(&self) -> Listings {
        Listings {
            node: self.identity.node,
            ring: self.shards.ring.clone(),
            buckets: self.shards.unknown.buckets.clone(),
            cluster_clock: self.cluster_clock.clone(),
            shards: Arc::clone(&self.shards),
            clock: Arc::clone(&self.shards.clock),
            peers: self.peers.clone(),
            rebuild: Arc::clone(&self.background.rebuild),
            reader: self.background.reader.foreground(),
            layout_sync: self.mailboxes.layout_sync.address().recipient(),
            outcomes: Arc::clone(&self.list_outcomes),
            secret: self.options.config.cluster.secret.clone(),
        }
    }

    fn status(&self, watches: &Watches) -> StatusAdmin {
        let drain = Arc::clone(&self.drain);
        StatusAdmin {
            identity: self.identity.clone(),
            host: Arc::clone(&self.options.host),
            started: self.shards.clock.now(),
            store: Arc::downgrade(&self.options.runtime.store),
            cluster_clock: self.cluster_clock.clone(),
            clock_limit_ms: self.options.config.lww.max_offset_ms.into(),
            supervision: Arc::clone(&self.supervision),
            shards: Arc::clone(&self.shards),
            links: self.links.clone(),
            peer_states: Arc::clone(&self.peer_states),
            members: self.members.clone(),
            hints: self.background.published.hint_stats.clone(),
            lists: Arc::clone(&self.list_outcomes),
            watches: Arc::clone(&watches.outcomes),
            transactions: Arc::clone(&self.transaction_steps.counters),
            redis: Arc::clone(&self.redis),
            tables: Arc::clone(&self.tables),
            is_serving: Box::new(move || drain.is_serving()),
            tls: self.options.runtime.tls.clone(),
            shared_settings: shared_settings(&self.options.config),
            lacks_seed: self.options.config.node.seed.is_empty()
                && matches!(&self.options.config.cluster.members[..], [founder] if founder.id == self.identity.node),
            rebuild: Arc::clone(&self.background.rebuild),
            scrubbed: self.background.published.scrubbed.clone(),
            slice_clock_origins: self.background.published.slice_clock_origins.clone(),
            extensions: self.extensions.inspections(&self.options.runtime.shards),
        }
    }
}
