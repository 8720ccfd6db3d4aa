//! The listener of the Redis port. Its connections run on the threads of the shards, like those of native clients.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::ConnectionLimits;
use cartwheel::config::Config;
use cartwheel::node::ShardId;
use cartwheel_actors::runtime::Runtime;
use cartwheel_actors::{Acceptor, Gateway};
use cartwheel_redis::Interpreter;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::lua_runner::{LuaRunner, lua_interpreter};
use crate::shared::Shared;
use crate::{connection, large_collections};

/// How long the commands in flight may take once the listener is closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(6);

/// The port may have this many requests in flight for each shard, over all connections. Further commands wait.
const REQUESTS_PER_SHARD: usize = 1024;

/// A running Redis port. It stops when this value is dropped.
pub struct RespServer {
    pub address: String,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<()>,
}

#[derive(Debug, thiserror::Error)]
#[error("can't listen on {address} for the Redis protocol: {cause}")]
pub struct ListenError {
    address: String,
    cause: io::Error,
}

impl RespServer {
    /// Listens on `listen.redis`; `None` if the port is off. Call this only once the node serves requests:
    /// some cache libraries never write again after their first write has failed.
    ///
    /// `worker` runs the long scripts: a [`ScriptWorker`](crate::ScriptWorker), unless the node is simulated.
    pub async fn start(
        config: &Config,
        runtime: Runtime,
        gateway: &Gateway,
        worker: Arc<dyn Interpreter>,
    ) -> Result<Option<Self>, ListenError> {
        let Some(address) = config.redis_address() else {
            return Ok(None);
        };
        let Runtime { network, clock, tls, shards, .. } = runtime;
        let listener = network.listen(address.clone()).await.map_err(|cause| ListenError { address, cause })?;
        let idle_timeout = Duration::from_millis(config.clients.idle_timeout_ms.into());
        let limits = ConnectionLimits { connections_max: config.clients.connections_max as usize, idle_timeout };
        let acceptor = Acceptor::new("redis", Arc::clone(&clock), limits);
        let shared = Arc::new(Shared {
            gateway: gateway.with_credits(REQUESTS_PER_SHARD * usize::from(gateway.shards())),
            config: config.redis.clone(),
            connections_max: config.clients.connections_max,
            tls,
            lua: LuaRunner::new(lua_interpreter(&clock), worker, Arc::clone(&shards)),
            clock,
            started: tokio::time::Instant::now(),
            commit_queues: Default::default(),
            script_cache: Default::default(),
            stats: Default::default(),
            database_sizes: Default::default(),
            clients: Default::default(),
            next_id: 1.into(),
            closed: Default::default(),
        });
        let mut shard_numbers = (0..gateway.shards()).cycle();
        let address = listener.address();
        let (stop, stopped) = oneshot::channel();
        let ended = actix_rt::spawn(async move {
            // `slot` counts the connection towards `connections_max`.
            let assign_to_shard = |arriving, slot| {
                let shared = Arc::clone(&shared);
                let serve = move || drop(actix_rt::spawn(connection::serve(shared, arriving, slot)));
                shards.run(ShardId(shard_numbers.next().unwrap_or(0)), Box::new(serve));
            };
            let _stopped = tokio::select! {
                biased;
                stopped = acceptor.run(listener, stopped, assign_to_shard) => stopped,
                never = large_collections::follow(&shared) => match never {},
                never = crate::script_store::record_uses(&shared) => match never {},
            };
            let _ = shared.closed.set(());
            // Wait until all connections have closed: each open connection holds a reference to `shared`.
            while Arc::strong_count(&shared) > 1 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
        Ok(Some(Self { address, stop, ended }))
    }

    /// Closes the listener. Each connection closes once it has answered the commands that it has begun.
    pub async fn close(self) {
        drop(self.stop);
        if tokio::time::timeout(CLOSE_TIMEOUT, self.ended).await.is_err() {
            tracing::warn!("the node stops although Redis commands are in flight");
        }
    }
}
