//! A client's endpoints with their open connections, health and last failures. One lock guards this state, and is held
//! only briefly.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cartwheel_wire::message::client::RequestError;
use cartwheel_wire::message::{Kind, Path};
use cartwheel_wire::time::Moment;
use tokio::time::Instant;

use crate::attempt::{Attempt, AttemptError, Failure};
use crate::connection::Connection;
use crate::connection_error::ConnectionError;
use crate::health::{Health, Rank};
use crate::settings::Settings;

/// How long requests wait for a reconnect after the last connection has ended: a node restarts in a second or two.
const RESTART_TIME: Duration = Duration::from_secs(2);

/// Maximum backoff of an endpoint while requests wait for a connection.
const HURRIED_PAUSE: Duration = Duration::from_millis(200);

/// An open connection with the number of its endpoint.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) endpoint: usize,
    pub(crate) connection: Arc<Connection>,
}

/// The endpoints that a request prefers among equally healthy endpoints.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Preferred<'a> {
    /// Endpoints in the client's own zone; empty without a zone.
    pub(crate) near: &'a [usize],
    /// Endpoints of the key's owners.
    pub(crate) owners: &'a [usize],
    /// Endpoints that a ping has found silent or sick.
    pub(crate) avoided: &'a [usize],
}

#[derive(Debug)]
pub(crate) struct Endpoints {
    settings: Arc<Settings>,
    started: Instant,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    health: Health,
    open: Vec<Link>,
    /// Round-robin counter for equally ranked connections.
    turn: usize,
    /// When the last connection ended.
    ended: Option<Moment>,
    /// Why each endpoint has no connection, and when its last connection attempt failed.
    causes: Vec<(Arc<ConnectionError>, Option<Moment>)>,
}

impl Endpoints {
    pub(crate) fn new(settings: &Arc<Settings>) -> Self {
        let endpoints = settings.endpoints.len();
        let state = State {
            health: Health::new(endpoints),
            open: Vec::new(),
            turn: 0,
            ended: None,
            causes: vec![(Arc::new(ConnectionError::NotAnswered), None); endpoints],
        };
        Self { settings: settings.clone(), started: Instant::now(), state: Mutex::new(state) }
    }

    /// Picks the connection for a request. The criteria, in order: the endpoint is not down, the request has not tried
    /// it (or tried it longest ago), it is in the client's zone, it is not avoided, it is healthier, and it owns the key.
    pub(crate) fn best(&self, failed: &[Attempt], preferred: Preferred<'_>) -> Option<Link> {
        let now = self.now();
        let State { health, open, turn, .. } = &mut *self.state();
        let rank = |link: &Link| {
            let name = &self.settings.endpoints[link.endpoint];
            let last_try = failed.iter().rposition(|attempt| attempt.endpoint == *name);
            let rank = health.rank(link.endpoint, !failed.is_empty(), now);
            let is_near = preferred.near.contains(&link.endpoint);
            let is_owner = preferred.owners.contains(&link.endpoint);
            let is_down = matches!(rank, Rank::Down(_));
            let is_avoided = preferred.avoided.contains(&link.endpoint);
            // The least tuple wins. An avoided endpoint that this request has tried beats only those that are down.
            (is_down, is_avoided && last_try.is_some(), last_try, !is_near, is_avoided, rank, !is_owner)
        };
        let usable = || open.iter().filter(|link| !link.connection.has_ended());
        let best = usable().map(rank).min()?;
        let equal = || usable().filter(|link| rank(link) == best);
        let count = equal().count().max(1);
        // Each round-robin cycle starts one endpoint later. Otherwise a program that alternates reads and writes on two
        // nodes would always read from one node and write to the other.
        let link = equal().nth((*turn + *turn / count) % count)?.clone();
        *turn = (*turn + 1) % (count * count);
        health.sent(link.endpoint, now);
        Some(link)
    }

    /// Picks the connection for the hedge of a request that waits at `endpoint`. A hedge does not leave the client's
    /// zone, since a local quorum would then count in another zone.
    pub(crate) fn alternative(&self, endpoint: usize, preferred: Preferred<'_>) -> Option<Link> {
        let (now, is_retry) = (self.now(), true);
        let Preferred { near, owners, avoided } = preferred;
        let state = self.state();
        let rank = |link: &Link| state.health.rank(link.endpoint, is_retry, now);
        let (before, after) = state.open.split_at(state.turn % state.open.len().max(1));
        let others = after.iter().chain(before).filter(|link| {
            link.endpoint != endpoint
                && !link.connection.has_ended()
                && !avoided.contains(&link.endpoint)
                && !matches!(rank(link), Rank::Down(_))
                && (near.contains(&link.endpoint) || !near.contains(&endpoint))
        });
        others.min_by_key(|link| (rank(link), !owners.contains(&link.endpoint))).cloned()
    }

    pub(crate) fn link_to(&self, endpoint: usize) -> Option<Link> {
        self.state().open.iter().find(|link| link.endpoint == endpoint).cloned()
    }

    /// Updates the endpoint's health with the outcome of a request that was sent at `sent`.
    pub(crate) fn replied<T>(&self, endpoint: usize, kind: Kind, sent: Instant, reply: &Result<T, Failure>) {
        let (sent, now) = (self.moment(sent), self.now());
        let entropy = &mut &*self.settings.entropy;
        let health = &mut self.state().health;
        match reply.as_ref().map_err(|failure| &failure.cause) {
            Ok(_) => {
                let access = kind.entry().filter(|entry| entry.path == Path::Hot).map(|entry| entry.access);
                health.replied(endpoint, access, sent, now, entropy);
            }
            Err(AttemptError::NoReply | AttemptError::Refused(RequestError::TimedOut { .. })) => {
                health.failed(endpoint, sent, now.since(sent), now, entropy);
            }
            Err(AttemptError::Refused(RequestError::Overloaded { retry_after_ms })) => {
                let cost = Duration::from_millis((*retry_after_ms).into());
                health.failed(endpoint, sent, cost, now, entropy);
            }
            // These errors don't affect the endpoint's health. A closed connection is recorded once by `ended`; other
            // refusals are cheap, and mostly caused by the request or the cluster.
            Err(_) => {}
        }
    }

    pub(crate) fn opened(&self, link: Link) {
        self.state().open.push(link);
    }

    /// Removes a connection that was opened at `opened` and has ended, and marks its endpoint as down.
    pub(crate) fn ended(&self, link: &Link, opened: Moment, cause: &Arc<ConnectionError>) {
        let now = self.now();
        let state = &mut *self.state();
        let is_other = |other: &Link| !Arc::ptr_eq(&other.connection, &link.connection);
        state.open.retain(is_other);
        state.ended = Some(now);
        state.causes[link.endpoint].0 = cause.clone();
        let entropy = &mut &*self.settings.entropy;
        let health = &mut state.health;
        health.failed(link.endpoint, opened, Duration::ZERO, now, entropy);
    }

    /// Records a failed connection attempt that began at `began`.
    pub(crate) fn unopened(&self, endpoint: usize, began: Moment, cause: &Arc<ConnectionError>) {
        let now = self.now();
        let cost = now.since(began);
        let state = &mut *self.state();
        if cause.is_wrong_cluster() && !state.causes[endpoint].0.is_wrong_cluster() {
            let endpoint = &self.settings.endpoints[endpoint];
            tracing::warn!(%endpoint, error = %cause, "an endpoint belongs to another cluster, and counts as down");
        }
        state.causes[endpoint] = (cause.clone(), Some(now));
        let entropy = &mut &*self.settings.entropy;
        state.health.failed(endpoint, began, cost, now, entropy);
    }

    /// Returns which endpoint in `among` to connect to next, and when.
    pub(crate) fn next_try(&self, among: &[usize]) -> (usize, Instant) {
        let (endpoint, time) = self.state().health.next_try(among);
        (endpoint, self.started + time.since(Moment::default()))
    }

    /// Shortens the backoff of all endpoints, because requests are waiting for a connection.
    pub(crate) fn hurry(&self) {
        self.state().health.hurry(HURRIED_PAUSE);
    }

    /// Whether waiting for a connection is useless: every endpoint has failed after `since`, and a node restart would
    /// have finished by now.
    pub(crate) fn are_away(&self, since: Moment) -> bool {
        let state = self.state();
        let mut causes = state.causes.iter();
        let have_failed = causes.all(|(_, time)| time.is_some_and(|time| time >= since));
        let may_restart = |ended| self.now().since(ended) < RESTART_TIME;
        have_failed && !state.ended.is_some_and(may_restart)
    }

    pub(crate) fn is_connected(&self) -> bool {
        !self.state().open.is_empty()
    }

    /// The failed attempts of a request that got no connection after `since`.
    ///
    /// The last attempt decides the request's error, so the endpoints of other clusters come first: `WrongCluster` ends
    /// watches and locks, which must outlast an outage of their own cluster.
    pub(crate) fn unconnected(&self, since: Moment) -> Vec<Attempt> {
        let duration = self.now().since(since);
        let state = self.state();
        let mut causes: Vec<_> = self.settings.endpoints.iter().zip(&state.causes).collect();
        causes.sort_by_key(|(_, (cause, _))| !cause.is_wrong_cluster());
        let attempts = causes.into_iter().map(|(endpoint, (cause, _))| Attempt {
            endpoint: endpoint.clone(),
            cause: cause.clone().into(),
            duration,
            in_doubt: false,
        });
        attempts.collect()
    }

    pub(crate) fn now(&self) -> Moment {
        self.moment(Instant::now())
    }

    fn moment(&self, instant: Instant) -> Moment {
        Moment::default().after(instant - self.started)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
