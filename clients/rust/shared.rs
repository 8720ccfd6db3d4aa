//! State shared by the clones of a client: connections and settings.

use std::sync::Arc;
use std::time::Duration;

use cartwheel_wire::message::client::{ItemResult, Transact};
use cartwheel_wire::version::RequestId;
use tokio::task::JoinSet;

use crate::error::Error;
use crate::exchange::Exchange;
use crate::follow::follow_names;
use crate::follow::{Current, follow};
use crate::hook::Hook;
use crate::settings::Settings;
use crate::time_limit::TimeLimit;

#[derive(Debug)]
pub struct Shared {
    current: Arc<Current>,
    /// The task that follows the layout or the addresses of names, if there is one.
    _follower: JoinSet<()>,
}

impl Shared {
    /// Opens the connections and waits until the first is established.
    pub async fn open(settings: Settings, follows_layout: bool) -> Result<Self, Error> {
        let settings = settings.resolved_again().await.unwrap_or(settings);
        let has_names = settings.has_names();
        let current = Arc::new(Current::new(Exchange::open(settings).await?));
        let mut follower = JoinSet::new();
        if follows_layout {
            follower.spawn(follow(Arc::clone(&current)));
        } else if has_names {
            follower.spawn(follow_names(Arc::clone(&current)));
        }
        Ok(Self { current, _follower: follower })
    }

    pub fn exchange(&self) -> Arc<Exchange> {
        self.current.get()
    }

    /// The time limit of a request that starts now.
    pub fn time(&self, timeout: Option<Duration>) -> TimeLimit {
        TimeLimit::start(timeout.unwrap_or_else(|| self.exchange().settings.timeout))
    }

    /// Sends a transaction, preferably to an owner of its first key.
    pub async fn transact(&self, message: Transact, time: TimeLimit) -> Result<Vec<ItemResult>, Error> {
        let exchange = self.exchange();
        let owners = message.items.first().map_or(&[][..], |item| exchange.owners(&item.bucket, &item.key));
        Ok(exchange.ask_with_route(&message, owners, false, time).await?.0.items)
    }
}

/// Target of a request: bucket name and connections.
#[derive(Clone, Debug)]
pub struct Target {
    pub shared: Arc<Shared>,
    pub bucket: Arc<str>,
    pub hook: Option<Arc<dyn Hook>>,
}

impl Target {
    pub fn exchange(&self) -> Arc<Exchange> {
        self.shared.exchange()
    }

    /// The time limit of a request that starts now.
    pub fn time(&self, timeout: Option<Duration>) -> TimeLimit {
        self.shared.time(timeout)
    }

    pub fn new_request_id(&self) -> RequestId {
        self.exchange().settings.entropy.request_id()
    }
}
