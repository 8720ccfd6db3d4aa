//! Connection pool: the tasks that keep connections open, and the choice of a connection for each request.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cartwheel_wire::time::Moment;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::attempt::Attempt;
use crate::connection::Opened;
use crate::connection_error::ConnectionError;
use crate::endpoints::{Endpoints, Link, Preferred};
use crate::settings::Settings;
use crate::time_limit::TimeLimit;

/// The connections of a client. Each connection has a task (its lane) that keeps it open.
#[derive(Debug)]
pub(crate) struct Pool {
    settings: Arc<Settings>,
    pub(crate) endpoints: Endpoints,
    /// Notified when a connection was opened, has ended, or could not be opened.
    changed: Notify,
    /// Number of lanes that have no connection and wait for the next request before they reconnect.
    idle: AtomicUsize,
    /// Notified by a request while lanes are idle, or while there is no connection.
    wanted: Notify,
}

impl Pool {
    /// Creates the pool; [`start`](Self::start) opens the connections.
    pub(crate) fn new(settings: Arc<Settings>) -> Arc<Self> {
        Arc::new(Self {
            endpoints: Endpoints::new(&settings),
            settings,
            changed: Notify::new(),
            idle: AtomicUsize::new(0),
            wanted: Notify::new(),
        })
    }

    /// Starts a task for each lane. The tasks end when the returned set is dropped.
    pub(crate) fn start(self: &Arc<Self>) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let endpoints = self.settings.endpoints.len();
        let connections = self.settings.connections.unwrap_or(endpoints);
        for lane in shares(connections, endpoints) {
            tasks.spawn(self.clone().keep(lane));
        }
        tasks
    }

    /// Keeps one connection open, to one of the lane's endpoints.
    async fn keep(self: Arc<Self>, lane: Vec<usize>) {
        loop {
            let endpoint = self.next_try(&lane).await;
            let cause = self.connect(endpoint).await;
            self.changed.notify_waiters();
            if cause.is_node_full() {
                self.wait_for_request().await;
            }
        }
    }

    /// Returns the lane's endpoint whose backoff ends first, once it has ended. Waiting requests may shorten a backoff.
    async fn next_try(&self, lane: &[usize]) -> usize {
        loop {
            let mut wanted = std::pin::pin!(self.wanted.notified());
            wanted.as_mut().enable();
            let (endpoint, time) = self.endpoints.next_try(lane);
            if time <= Instant::now() {
                return endpoint;
            }
            tokio::select! {
                biased;
                () = sleep_until(time) => return endpoint,
                () = wanted => {}
            }
        }
    }

    /// Waits for a request before reconnecting. A node at its connection limit has closed this idle connection, and an
    /// immediate reconnect would force the node to close another connection.
    async fn wait_for_request(&self) {
        let mut wanted = std::pin::pin!(self.wanted.notified());
        wanted.as_mut().enable();
        self.idle.fetch_add(1, Ordering::Relaxed);
        // Wakes waiting requests, which then find this lane idle.
        self.changed.notify_waiters();
        wanted.await;
        self.idle.fetch_sub(1, Ordering::Relaxed);
    }

    /// Opens a connection and runs it. Returns why it has ended, or could not be opened.
    async fn connect(&self, endpoint: usize) -> Arc<ConnectionError> {
        let (connect, began) = (&*self.settings.connect, self.endpoints.now());
        let name = &self.settings.endpoints[endpoint];
        match self.settings.handshake.open(connect, name).await {
            Ok(opened) => self.run(endpoint, opened).await,
            Err(cause) => {
                let cause = Arc::new(cause);
                self.endpoints.unopened(endpoint, began, &cause);
                cause
            }
        }
    }

    async fn run(&self, endpoint: usize, opened: Opened) -> Arc<ConnectionError> {
        let (connection, began) = (Arc::new(opened.connection), self.endpoints.now());
        let link = Link { endpoint, connection };
        self.endpoints.opened(link.clone());
        self.changed.notify_waiters();
        let patience = self.settings.attempt_timeout;
        let cause = link.connection.run(opened.streams, opened.rest, patience).await;
        self.endpoints.ended(&link, began, &cause);
        cause
    }

    /// Picks a connection for a request, given its failed attempts. Preferred endpoints win among equally healthy ones.
    ///
    /// If no connection is open, this method waits for one. It returns the endpoints' failures at the deadline, or, in
    /// a longer outage, as soon as every endpoint has failed once more.
    pub(crate) async fn connection(
        &self,
        failed: &[Attempt],
        preferred: Preferred<'_>,
        deadline: Instant,
    ) -> Result<Link, Vec<Attempt>> {
        match self.ready(failed, preferred) {
            Some(link) => Ok(link),
            None => self.wait(failed, self.endpoints.now(), deadline).await,
        }
    }

    pub(crate) async fn first_contact(&self) -> Result<Link, Vec<Attempt>> {
        let deadline = TimeLimit::start(self.settings.timeout).deadline();
        self.wait(&[], Moment::default(), deadline).await
    }

    async fn wait(&self, failed: &[Attempt], since: Moment, deadline: Instant) -> Result<Link, Vec<Attempt>> {
        let found = self.until(|| match self.ready(failed, Preferred::default()) {
            Some(link) => Some(Ok(link)),
            None if self.endpoints.are_away(since) => Some(Err(())),
            None => {
                self.endpoints.hurry();
                self.wanted.notify_waiters();
                None
            }
        });
        let found = timeout_at(deadline, found).await.unwrap_or(Err(()));
        found.map_err(|()| self.endpoints.unconnected(since))
    }

    async fn until<T>(&self, mut look: impl FnMut() -> Option<T>) -> T {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // Register for notifications before the check, so that no change is missed.
            changed.as_mut().enable();
            if let Some(found) = look() {
                return found;
            }
            changed.await;
        }
    }

    fn ready(&self, failed: &[Attempt], preferred: Preferred<'_>) -> Option<Link> {
        if self.idle.load(Ordering::Relaxed) > 0 {
            self.wanted.notify_waiters();
        }
        self.endpoints.best(failed, preferred)
    }
}
/// Assigns all endpoints to lanes. With fewer lanes than endpoints, a lane gets several endpoints.
pub(crate) fn shares(lanes: usize, endpoints: usize) -> impl Iterator<Item = Vec<usize>> {
    (0..lanes).map(move |lane| (lane % endpoints..endpoints).step_by(lanes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(lanes: usize) -> Vec<Vec<usize>> {
        shares(lanes, 3).collect()
    }

    #[test]
    fn few_lanes_have_several_endpoints_each() {
        assert_eq!(all(1), [vec![0, 1, 2]]);
        assert_eq!(all(2), [vec![0, 2], vec![1]]);
    }

    #[test]
    fn many_lanes_are_spread_over_the_endpoints() {
        assert_eq!(all(7).concat(), [0, 1, 2, 0, 1, 2, 0]);
    }
}
