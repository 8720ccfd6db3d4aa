//! Times the requests in flight, and sends the pings that the policy asks for.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cartwheel_wire::message::client::{ErrorKind, Ping, Pong};
use cartwheel_wire::message::frame::{Flags, Frame};
use cartwheel_wire::message::{Kind, Message, decode, encode_as};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::policy::{Class, Policy, SILENCE_MIN, STALL, Verdict};
use super::safety::may_hedge;
use crate::attempt::{AttemptError, Failure};
use crate::endpoints::{Link, Preferred};
use crate::pool::Pool;
use crate::settings::Settings;

/// The interval between checks of a young request or ping. Older ones are checked less often, up to `CHECK_MAX`.
const TICK: Duration = Duration::from_millis(5);
const CHECK_MAX: Duration = Duration::from_millis(100);

/// The hedging of one pool. Its tasks end when it is dropped.
#[derive(Debug)]
pub(crate) struct Hedger {
    pool: Arc<Pool>,
    settings: Arc<Settings>,
    policy: Arc<Mutex<Policy>>,
    ticker: Arc<Ticker>,
    /// The ticker, and at most one ping for each endpoint.
    tasks: Mutex<JoinSet<()>>,
    /// The runtime of the connections. The runtime of a caller may end while a ping is in flight.
    runtime: Handle,
}

impl Hedger {
    /// Returns `None` if hedging is off, or if the pool never has connections to two endpoints.
    pub(crate) fn start(pool: &Arc<Pool>, settings: &Arc<Settings>) -> Option<Self> {
        if !settings.hedging || settings.endpoints.len() < 2 || settings.connections == Some(1) {
            return None;
        }
        let ticker = Arc::new(Ticker::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&ticker).run());
        let policy = Arc::new(Mutex::new(Policy::new(settings.endpoints.len())));
        Some(Self {
            pool: Arc::clone(pool),
            settings: Arc::clone(settings),
            policy,
            ticker,
            tasks: Mutex::new(tasks),
            runtime: Handle::current(),
        })
    }

    /// Returns the avoided endpoints, and pings each endpoint whose hold-down is over.
    pub(crate) fn probe_avoided(&self, near: &[usize]) -> Vec<usize> {
        let avoided = lock(&self.policy).avoided();
        for &endpoint in &avoided {
            let is_due = lock(&self.policy).take_probe(endpoint, self.pool.endpoints.now());
            if is_due && let Some(link) = self.pool.endpoints.link_to(endpoint) {
                self.ping(&link);
                if let Some(witness) = self.alternative(endpoint, Preferred { near, ..Preferred::default() }) {
                    self.ping(&witness);
                }
            }
        }
        avoided
    }

    /// Records the latency of a good reply. A refusal that another node might not give may trigger pings instead.
    pub(crate) fn replied(&self, link: &Link, class: Class, latency: Duration, reply: &Result<Frame, Failure>) {
        match reply.as_ref().map_err(|failure| &failure.cause) {
            Ok(_) => lock(&self.policy).replied(link.endpoint, class, latency),
            // A node that is cut off from its peers refuses at once, so its requests are never late.
            Err(AttemptError::Refused(refusal)) if refusal.is_retryable() && refusal.kind() != ErrorKind::Retry => {
                if let Some(witness) = self.alternative(link.endpoint, Preferred::default()) {
                    self.suspect(link, &witness, class, latency);
                }
            }
            Err(_) => {}
        }
    }

    /// Waits until a request that has just been sent on `link` should be hedged, which may be never. Returns the
    /// connection for the hedge.
    pub(crate) async fn until_due(
        &self,
        link: &Link,
        kind: Kind,
        body: &[u8],
        class: Class,
        preferred: Preferred<'_>,
    ) -> Link {
        let began = Instant::now();
        let late_after = lock(&self.policy).late_after(class);
        if matches!(class, Class::Get | Class::Write) && late_after > STALL {
            // Under overload, each tick would wake thousands of requests that are not late.
            sleep(late_after).await;
        } else {
            self.ticker.next().await;
        }
        loop {
            let age = began.elapsed();
            let is_suspect = {
                let policy = lock(&self.policy);
                policy.is_late(class, age) || policy.is_avoided(link.endpoint)
            };
            if is_suspect && let Some(other) = self.alternative(link.endpoint, preferred) {
                self.suspect(link, &other, class, age);
                let is_safe = may_hedge(kind, body, &self.settings.linearizable);
                if is_safe && lock(&self.policy).take_hedge(link.endpoint, class, age) {
                    self.settings.counters.hedges.fetch_add(1, Ordering::Relaxed);
                    return other;
                }
            }
            if age < CHECK_MAX {
                self.ticker.next().await;
            } else {
                sleep(check_interval(age)).await;
            }
        }
    }

    fn alternative(&self, endpoint: usize, preferred: Preferred<'_>) -> Option<Link> {
        let avoided = lock(&self.policy).avoided();
        let preferred = Preferred { near: preferred.near, owners: preferred.owners, avoided: &avoided };
        self.pool.endpoints.alternative(endpoint, preferred)
    }

    /// Pings a suspect endpoint and, for comparison, the `witness`, if the policy allows pings now.
    fn suspect(&self, link: &Link, witness: &Link, class: Class, age: Duration) {
        let is_due = lock(&self.policy).take_pings(link.endpoint, class, age, self.pool.endpoints.now());
        if is_due {
            self.ping(link);
            self.ping(witness);
        }
    }

    fn ping(&self, link: &Link) {
        if !lock(&self.policy).start_ping(link.endpoint, self.pool.endpoints.now()) {
            return;
        }
        self.settings.counters.pings.fetch_add(1, Ordering::Relaxed);
        let mut tasks = lock(&self.tasks);
        // Reap the finished pings.
        while tasks.try_join_next().is_some() {}
        let (pool, policy) = (Arc::clone(&self.pool), Arc::clone(&self.policy));
        tasks.spawn_on(run_ping(link.clone(), pool, policy, self.settings.attempt_timeout), &self.runtime);
    }
}

/// Sends a ping, and reports its silence and its verdict to the policy. A ping that times out also closes a silent
/// connection, and so discards the unsent attempts that hedges have replaced.
async fn run_ping(link: Link, pool: Arc<Pool>, policy: Arc<Mutex<Policy>>, patience: Duration) {
    let began = Instant::now();
    let body = encode_as(Ping::KIND, &Ping {});
    let mut call = pin!(link.connection.call(Ping::KIND, Flags::REQUEST, body, began + patience));
    let reply = loop {
        if let Ok(reply) = timeout(check_interval(began.elapsed()), call.as_mut()).await {
            break reply;
        }
        // The ping or its pong may wait behind large values.
        if !link.connection.is_transferring(SILENCE_MIN) {
            lock(&policy).check_silence(link.endpoint, pool.endpoints.now());
        }
    };
    let verdict = match reply {
        Ok(frame) if frame.flags.is_error() => Verdict::Unknown,
        Ok(frame) => match decode::<Pong>(Ping::KIND, &frame.body) {
            Ok(pong) if pong.is_sick => Verdict::Sick,
            Ok(_) => Verdict::Well,
            Err(_) => Verdict::Unknown,
        },
        Err(_) => Verdict::Lost,
    };
    lock(&policy).end_ping(link.endpoint, verdict, began.elapsed(), pool.endpoints.now());
}

fn check_interval(age: Duration) -> Duration {
    (age / 8).clamp(TICK, CHECK_MAX)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One timer for all young requests, which is cheaper than a timer for each. It stands still in an idle client.
#[derive(Debug, Default)]
struct Ticker {
    wanted: Notify,
    ticked: Notify,
}

impl Ticker {
    async fn run(self: Arc<Self>) {
        loop {
            self.wanted.notified().await;
            sleep(TICK).await;
            self.ticked.notify_waiters();
        }
    }

    async fn next(&self) {
        let ticked = self.ticked.notified();
        self.wanted.notify_one();
        ticked.await;
    }
}
