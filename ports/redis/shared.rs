//! The state that the connections of the Redis port share.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, MutexGuard};

use cartwheel::bucket::SCRIPTS_BUCKET;
use cartwheel::config::RedisSection;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::tls::Tls;
use cartwheel_actors::runtime::{Clock, Locked};
use tokio::sync::SetOnce;
use tokio::time::Instant;

use crate::clients::Client;
use crate::leader::Queues;
use crate::lua_runner::LuaRunner;
use crate::script_cache::{CachedScript, ScriptCache};
use crate::stats::Stats;

pub struct Shared {
    pub gateway: Gateway,
    pub config: RedisSection,
    pub connections_max: u32,
    pub tls: Option<Arc<Tls>>,
    pub clock: Arc<dyn Clock>,
    pub started: Instant,
    pub lua: LuaRunner,
    pub commit_queues: Arc<Queues>,
    pub script_cache: Locked<ScriptCache>,
    pub stats: Locked<Stats>,
    pub database_sizes: Locked<DatabaseSizes>,
    pub clients: Locked<BTreeMap<u64, Arc<Client>>>,
    /// The `CLIENT ID` of the next connection.
    pub next_id: AtomicU64,
    /// Set once the listener is closed.
    pub closed: SetOnce<()>,
}

/// The last count of the databases, for `INFO`.
#[derive(Default)]
pub struct DatabaseSizes {
    pub counted: Option<Instant>,
    pub by_number: BTreeMap<u8, DatabaseSize>,
}

#[derive(Clone, Copy)]
pub struct DatabaseSize {
    pub keys: u64,
    pub expiring: u64,
    pub mean_ttl_ms: u64,
}

impl Shared {
    /// The scripts that this node has seen since the last `SCRIPT FLUSH` at any node.
    pub fn scripts(&self) -> MutexGuard<'_, ScriptCache> {
        let bucket = self.gateway.ring().bucket(SCRIPTS_BUCKET).ok().map(|bucket| bucket.id);
        let mut scripts = self.script_cache.lock();
        scripts.follow(bucket);
        scripts
    }

    pub fn cached_script(&self, sha: &str) -> Option<Arc<CachedScript>> {
        self.scripts().get(sha)
    }
}
