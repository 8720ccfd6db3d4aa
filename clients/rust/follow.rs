//! The task that follows the layout of the cluster, so that requests go straight to the owners of their keys
//! (Dynamo, section 6.4: client-driven coordination).

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use cartwheel_wire::message::client::{BucketList, RequestError, Ring, RingDescription};
use tokio::time::{sleep, timeout};
use tracing::debug;

use crate::directory::Directory;
use crate::error::Error;
use crate::exchange::Exchange;
use crate::time_limit::TimeLimit;

/// Interval between polls of the layout, as in the Dynamo paper.
const LOOK_EVERY: Duration = Duration::from_secs(10);

const RESOLVE_EVERY: Duration = Duration::from_secs(5);

/// Minimum interval between polls: the polled node may not know the newest epoch yet.
const LOOK_PAUSE: Duration = Duration::from_millis(500);

/// The connections for new requests. Requests in flight keep the connections that they started with.
#[derive(Debug)]
pub(crate) struct Current(RwLock<Arc<Exchange>>);

impl Current {
    pub(crate) fn new(exchange: Exchange) -> Self {
        Self(RwLock::new(Arc::new(exchange)))
    }

    pub(crate) fn get(&self) -> Arc<Exchange> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn replace(&self, exchange: Exchange) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(exchange);
    }
}

/// Polls the nodes round-robin for the layout, forever. A reply with a newer epoch triggers an early poll.
pub(crate) async fn follow(current: Arc<Current>) {
    loop {
        resolve_again(&current).await;
        match refreshed(&current.get()).await {
            Ok(next) => current.replace(next),
            Err(error) => debug!(%error, "could not fetch the layout from any node"),
        }
        sleep(LOOK_PAUSE).await;
        // This wait normally times out, because the layout rarely changes.
        let _ = timeout(LOOK_EVERY - LOOK_PAUSE, current.get().outdated()).await;
    }
}

/// Resolves the names among the endpoints, forever.
pub(crate) async fn follow_names(current: Arc<Current>) {
    loop {
        sleep(RESOLVE_EVERY).await;
        resolve_again(&current).await;
    }
}

/// Resolves the endpoints' names, and switches to new connections if an address has changed and one of them opens.
async fn resolve_again(current: &Current) {
    let Some(settings) = current.get().settings.resolved_again().await else {
        return;
    };
    let next = Exchange::start(settings);
    match next.first_contact().await {
        Ok(()) => current.replace(next),
        // The names have moved to another cluster. Requests must report that, and not that the old addresses are dead.
        Err(Error::Refused { refusal: RequestError::WrongCluster { .. }, .. }) if !current.get().is_connected() => {
            current.replace(next);
        }
        Err(error) => debug!(%error, "could not connect to the new addresses of the endpoints"),
    }
}

/// Fetches the layout and the buckets, and returns an exchange that routes by them and connects to all members.
async fn refreshed(exchange: &Exchange) -> Result<Exchange, Error> {
    let time = || TimeLimit::start(exchange.settings.timeout);
    let ring = exchange.ask(&Ring {}, time()).await?;
    let buckets = exchange.ask(&BucketList::ALL, time()).await?;
    let endpoints = with_members(&exchange.settings.resolved.concat(), &ring);
    let buckets = buckets.into_iter().map(|description| description.bucket);
    let directory = Directory::new(&ring, buckets, &endpoints, exchange.settings.zone.as_deref());
    let next = if endpoints == exchange.settings.endpoints {
        exchange.clone()
    } else {
        Exchange::open(exchange.settings.with_endpoints(endpoints)).await?
    };
    Ok(next.directed_by(directory))
}

/// The configured endpoints plus the members' endpoints. The configured endpoints are kept, since this client may be
/// unable to reach the members' own addresses.
fn with_members(given: &[Arc<str>], ring: &RingDescription) -> Vec<Arc<str>> {
    let mut endpoints = given.to_vec();
    for member in &ring.members {
        let is_new = endpoints.iter().all(|endpoint| **endpoint != *member.client);
        if is_new && !member.client.is_empty() {
            endpoints.push(member.client.as_str().into());
        }
    }
    endpoints
}
