//! The stats of a node that no message of the protocol carries, for metrics.

use std::sync::Weak;
use std::time::Duration;

use cartwheel::health::BLOCKED_MS;
use cartwheel::layout::View;
use cartwheel::store::{ReplicaStore, StoreStats};
use cartwheel::time::Moment;

use super::Services;
use crate::runtime::Snapshot;
use crate::runtime::tls::TlsStats;
use crate::server::AuthStats;

#[derive(Clone, Debug)]
pub struct Vitals {
    pub view: View,
    pub is_restoring: bool,
    /// In milliseconds since 1970; zero before the first complete backup.
    pub last_backup_ms: u64,
    pub store: StoreStats,
    /// The node has every write that the other owners had this long ago; the uptime until anti-entropy proves that.
    pub proof_age: Duration,
    pub record_cache_bytes: u64,
    pub unread_bytes: u64,
    pub unfinished_bytes: u64,
    pub auth: AuthStats,
    pub tls: Option<TlsStats>,
}

#[derive(Clone)]
pub struct VitalSources {
    pub store: Weak<dyn ReplicaStore>,
    pub started: Moment,
    pub proven: Snapshot<Option<Moment>>,
}

impl Vitals {
    pub(super) fn of(services: &Services, sources: &VitalSources) -> Self {
        let shards = &services.shards;
        Self {
            view: shards.ring.read().layout().view(),
            is_restoring: shards.ring.read().restoring().is_some(),
            last_backup_ms: shards.ring.read().layout().state().epoch.metadata.last_backup_ms,
            store: sources.store.upgrade().map(|store| store.stats()).unwrap_or_default(),
            proof_age: shards.clock.now().since(sources.proven.read().unwrap_or(sources.started)),
            record_cache_bytes: shards.stats.iter().map(|stats| stats.lock().cached_bytes as u64).sum(),
            unread_bytes: services.unread.bytes() as u64,
            unfinished_bytes: services.unfinished.bytes() as u64,
            auth: *services.auth.stats.lock(),
            tls: services.tls.as_ref().map(|tls| tls.stats()),
        }
    }
}

pub(super) fn shards_run(Services { shards, .. }: &Services) -> bool {
    let (now, blocked) = (shards.clock.now(), Duration::from_millis(BLOCKED_MS));
    shards.stats.iter().all(|stats| now.since(stats.lock().reported) < blocked)
}
