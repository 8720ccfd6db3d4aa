//! The state that the connections of the Redis port share.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use cartwheel::config::RedisSection;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::Clock;
use cartwheel_actors::runtime::tls::Tls;
use tokio::sync::SetOnce;

use crate::scripts::Scripts;

pub struct Shared {
    pub gateway: Gateway,
    pub config: RedisSection,
    pub tls: Option<Arc<Tls>>,
    pub clock: Arc<dyn Clock>,
    pub scripts: Scripts,
    /// The `CLIENT ID` of the next connection.
    pub next_id: AtomicU64,
    /// Set once the listener is closed.
    pub closed: SetOnce<()>,
}
