//! The watches of clients. A node keeps nothing of a watch between two of its requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::watch_scan;
use cartwheel::counters::OutcomeCounters;
use cartwheel::feed::messages::{Changes, ChangesRead, Wanted};
use cartwheel::feed::{Cursor, Excerpts, LogPage, Scope, Skip};
use cartwheel::limits::{LIST_LIMIT_MAX, WATCH_LEN, WATCH_READS_MAX};
use cartwheel::message::client::{Event, EventKind, Got, Part, RequestError, Watch, Watched};
use cartwheel::node::NodeId;
use cartwheel::time::WallTime;
use cartwheel::version::ContextSecret;
use futures::future::join_all;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use super::events::{GETS_MAX, Gets, States};
use super::tails::{Tails, Waiter};
use crate::background::NodeContext;
use crate::bridge::Envelope;
use crate::cluster::AskForBuckets;
use crate::runtime::{Account, SharedStats};
use crate::server::Drain;

/// The longest wait for a member's log page, and for the gets of a page.
const STEP_TIMEOUT: Duration = Duration::from_millis(2500);

pub struct Watches {
    pub(super) node: Arc<NodeContext>,
    tails: Arc<Tails>,
    drain: Arc<Drain>,
    secret: ContextSecret,
    cluster: u64,
    pub outcomes: Arc<SharedStats<OutcomeCounters>>,
    /// Bounds the pages in memory, and the calls to each peer.
    pages: Semaphore,
    gets: Arc<Semaphore>,
}

/// One request of a watch.
struct Request<'a> {
    watches: &'a Watches,
    watch: &'a Watch,
    account: Arc<Account>,
    deadline: Instant,
    /// What the events have of their keys.
    part: Part,
}

/// The replies of the members to one request.
struct Gathered<'a> {
    excerpts: Excerpts<'a>,
    /// Whether a member was left out since it is not healthy.
    has_skipped: bool,
    /// The states of an initial scan that need no get.
    agreed: BTreeMap<Bytes, Got>,
}

/// The outcome of reading one member's log.
enum Fetched {
    Cached(LogPage),
    Reply(Changes),
    Failed,
    /// The member is not healthy.
    Skipped,
}

impl Watches {
    pub fn new(
        node: Arc<NodeContext>,
        tails: Arc<Tails>,
        drain: Arc<Drain>,
        config: &cartwheel::config::Config,
    ) -> Self {
        Self {
            node,
            tails,
            drain,
            secret: config.cluster.secret.clone(),
            cluster: config.cluster.id.0 as u64,
            outcomes: Arc::default(),
            pages: Semaphore::new(WATCH_READS_MAX),
            gets: Arc::new(Semaphore::new(GETS_MAX)),
        }
    }

    pub(super) async fn serve(self: Arc<Self>, watch: Watch, envelope: Envelope) -> Result<Watched, RequestError> {
        let account = envelope.account.unwrap_or_default();
        // A decoded cursor is several times as long, and a request keeps two.
        let reserved = account.reserve_watch(&watch.bucket, WATCH_LEN + 8 * envelope.len.unwrap_or(0));
        let deadline = Instant::now() + envelope.wait;
        let request = Request { watches: &self, watch: &watch, account, deadline, part: Part::Settled };
        let outcome = match reserved {
            Ok(_reserved) => request.reply(envelope.wait).await,
            Err(error) => Err(error),
        };
        self.outcomes.lock().count(&outcome);
        outcome
    }

    /// A page for the drainer of a history, in which the value of each key is its outbox.
    pub(crate) async fn outboxes(&self, watch: &Watch, timeout: Duration) -> Result<Watched, RequestError> {
        let deadline = Instant::now() + timeout;
        let request = Request { watches: self, watch, account: Arc::default(), deadline, part: Part::Outbox };
        let reply = tokio::time::timeout(timeout, request.reply(timeout)).await;
        reply.unwrap_or_else(|_| Err(RequestError::no_reply_within(timeout)))
    }
}

impl Request<'_> {
    /// Reads pages until one has events, the watch has caught up, or the client is due a heartbeat.
    async fn reply(&self, timeout: Duration) -> Result<Watched, RequestError> {
        let Watches { node, tails, drain, secret, .. } = self.watches;
        // The rest of the timeout is for the last page.
        let last_page = self.deadline - STEP_TIMEOUT.min(timeout * 3 / 4);
        // If the reply is lost, the client's cursor must still be valid.
        let wait_ms_max = node.ring().bucket(&self.watch.bucket).map_or(0, |bucket| bucket.log_retention_ms() / 3);
        let wait = Duration::from_millis(wait_ms_max.min(self.watch.wait_ms.into()));
        let heartbeat = last_page.min(Instant::now() + wait);
        let mut cursor = self.cursor().await?;
        let was_caught_up = cursor.is_caught_up;
        let mut previous: Option<Arc<Waiter>> = None;
        loop {
            if !drain.is_serving() {
                return Err(crate::server::stopping(node.node));
            }
            let metadata = node.shards.ring.changed();
            let waiter = tails.follow(Scope::of(node.ring(), self.watch)?, previous.as_deref());
            previous = Some(Arc::clone(&waiter));
            cursor.check(&waiter.scope)?;
            let before = cursor.clone();
            let (events, awaited) = self.page(&waiter, &mut cursor).await?;
            let is_caught_up = cursor.is_caught_up;
            let has_unread_keys = cursor.has_unread_keys().then_some(true);
            let watched = |events| Watched { events, cursor: cursor.seal(secret), is_caught_up, has_unread_keys };
            let reply_by = if is_caught_up { heartbeat } else { last_page };
            let has_just_caught_up = is_caught_up && !was_caught_up;
            if !events.is_empty() || has_just_caught_up || Instant::now() >= reply_by {
                return Ok(watched(events));
            }
            if is_caught_up || cursor == before {
                tokio::select! {
                    biased;
                    // The client's role may have been revoked, and sending the reply checks the role.
                    () = metadata => return Ok(watched(events)),
                    () = drain.begun() => {}
                    () = waiter.woken.notified() => {}
                    () = node.shards.monitor.any_unhealthy(&awaited) => {}
                    () = sleep_until(heartbeat.max(Instant::now() + Duration::from_millis(5))) => {}
                }
            }
        }
    }

    /// The client's cursor, or for a new watch a cursor at the ends of the members' logs.
    async fn cursor(&self) -> Result<Cursor, RequestError> {
        let buckets = &self.watches.node.shards.unknown.buckets;
        let (scope, mut cursor) = match self.open() {
            // This node may have missed a change of the bucket.
            Err(
                RequestError::NoFeed { .. } | RequestError::StaleCursor { .. } | RequestError::UnknownBucket { .. },
            ) => {
                buckets.ask.send(AskForBuckets).await.unwrap_or(Err(RequestError::overloaded()))?;
                self.open()?
            }
            opened => opened?,
        };
        if self.watch.cursor.is_empty() {
            let _page = self.admit().await?;
            let waiter = self.watches.tails.follow(scope, None);
            let skip = if self.watch.from_now { Skip::IfUnhealthy } else { Skip::IfLastinglySick };
            let Gathered { mut excerpts, has_skipped, .. } =
                self.gather(&waiter, &cursor, Wanted::Ends, &|_| skip).await?;
            if has_skipped && excerpts.check().is_err() {
                excerpts = self.gather(&waiter, &cursor, Wanted::Ends, &|_| Skip::Never).await?.excerpts;
            }
            excerpts.check()?;
            excerpts.begin(&mut cursor, !self.watch.from_now);
            excerpts.witness(&mut cursor);
        }
        Ok(cursor)
    }

    fn open(&self) -> Result<(Scope, Cursor), RequestError> {
        let Watches { node, secret, cluster, .. } = self.watches;
        let scope = Scope::of(node.ring(), self.watch)?;
        // The log of a temporary history is no feed for clients.
        if self.part != Part::Outbox && !scope.bucket.has_feed() {
            return Err(RequestError::NoFeed { name: scope.bucket.name.clone() });
        }
        let new = Cursor::new(&scope, *cluster, self.now()?);
        let cursor = if self.watch.cursor.is_empty() { new } else { new.open(&self.watch.cursor, secret, &scope)? };
        Ok((scope, cursor))
    }

    /// The verified cluster time, in seconds since 1970.
    fn now(&self) -> Result<u32, RequestError> {
        let time = self.watches.node.cluster_clock.feed_time();
        if !time.is_verified {
            let cause = "it has no verified time: start a majority of the members, and correct their clocks".to_owned();
            return Err(RequestError::NotServing { node: self.watches.node.node, cause });
        }
        Ok(time.seconds)
    }

    async fn admit(&self) -> Result<SemaphorePermit<'_>, RequestError> {
        self.watches.pages.acquire().await.map_err(|_| RequestError::overloaded())
    }

    /// The timeout of one call or one round of gets: at most half of the request's remaining time.
    fn step_timeout(&self) -> Duration {
        STEP_TIMEOUT.min(self.deadline.saturating_duration_since(Instant::now()) / 2)
    }

    /// The margin of a cursor's horizon, in seconds.
    fn grace(&self) -> u32 {
        self.watches.node.config.max_write_age_ms.div_ceil(1000)
    }

    /// The log pages of the members that are up: from the cached tails if possible, and otherwise from the members.
    async fn gather<'a>(
        &self,
        waiter: &'a Waiter,
        cursor: &Cursor,
        mut wanted: Wanted,
        skip: &(dyn Fn(NodeId) -> Skip + Sync),
    ) -> Result<Gathered<'a>, RequestError> {
        let (Watches { node, tails, secret, .. }, scope) = (self.watches, &waiter.scope);
        let may_lag = self.watch.wait_ms > 0 && matches!(wanted, Wanted::Entries { .. });
        let mut members = tails.excerpts(waiter, if may_lag { Some(cursor) } else { None });
        let (mut has_skipped, mut first_page) = (false, None);
        let ranking = node.shards.monitor.ranking.current();
        let is_healthy = |owner| ranking.is_healthy(owner) && members.iter().any(|(member, _)| *member == owner);
        if let Some((first, request)) = watch_scan::first_request(scope, &wanted, node.node, is_healthy) {
            members.retain(|(member, _)| *member != first);
            let read = ChangesRead { feed: scope.feed, wanted: request };
            let fetched = self.fetch(first, None, &read, skip(first)).await;
            has_skipped = matches!(fetched, Fetched::Skipped);
            if let Fetched::Reply(reply) = fetched {
                wanted = watch_scan::confirmation(scope, wanted, &reply);
                first_page = Some((first, LogPage::of(reply, scope, cursor)?));
            }
        }
        let read = &ChangesRead { feed: scope.feed, wanted };
        let fetches = members
            .into_iter()
            .map(async |(member, cached)| (member, self.fetch(member, cached, read, skip(member)).await));
        let mut by_member = BTreeMap::new();
        for (member, fetched) in join_all(fetches).await {
            let log_page = match fetched {
                Fetched::Cached(log_page) => log_page,
                Fetched::Reply(reply) => LogPage::of(reply, scope, cursor)?,
                Fetched::Failed => continue,
                Fetched::Skipped => {
                    has_skipped = true;
                    continue;
                }
            };
            by_member.insert(member, log_page);
        }
        let mut agreed = BTreeMap::new();
        if let Some((first, log_page)) = first_page {
            let now = node.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN);
            agreed = watch_scan::complete(scope, (first, &log_page), &mut by_member, now, secret);
            by_member.insert(first, log_page);
        }
        let ranking = node.shards.monitor.ranking.current();
        let excerpts = Excerpts { scope, by_member, ranking, now: self.now()?, grace: self.grace() };
        Ok(Gathered { excerpts, has_skipped, agreed })
    }

    async fn fetch(&self, member: NodeId, cached: Option<LogPage>, read: &ChangesRead, skip: Skip) -> Fetched {
        let node = &self.watches.node;
        let monitor = &node.shards.monitor;
        // Skip the member even if its log page is cached: reading a key that only it has would wait for it.
        if skip.applies_to(member, &monitor.ranking.read()) {
            return Fetched::Skipped;
        }
        if let Some(log_page) = cached {
            return Fetched::Cached(log_page);
        }
        let awaited = [member];
        let call = Box::pin(node.peers.call_within(member, read.clone(), self.step_timeout()));
        tokio::select! {
            biased;
            reply = call => reply.map_or(Fetched::Failed, Fetched::Reply),
            () = monitor.any_unhealthy(&awaited), if skip == Skip::IfUnhealthy => Fetched::Skipped,
        }
    }

    /// Checks that no reported change was rolled back, and gives the cursor new witnesses. Call this after the gets of
    /// a page, since a get may return a newer state than the log pages have logged.
    async fn prove(&self, waiter: &Waiter, cursor: &mut Cursor) -> Result<(), RequestError> {
        let Gathered { excerpts: mut ends, has_skipped, .. } =
            self.gather(waiter, cursor, cursor.wanted_proof(), &|_| Skip::IfUnhealthy).await?;
        if has_skipped && (ends.check().is_err() || ends.prove(cursor).is_err()) {
            ends = self.gather(waiter, cursor, cursor.wanted_proof(), &|_| Skip::Never).await?.excerpts;
        }
        ends.check()?;
        ends.prove(cursor)?;
        ends.witness(cursor);
        Ok(())
    }

    /// Reads the next page of events, and moves the cursor past them. An error leaves the cursor unchanged.
    /// Also returns the members for whose original entries the watch waits.
    async fn page(&self, waiter: &Waiter, cursor: &mut Cursor) -> Result<(Vec<Event>, Vec<NodeId>), RequestError> {
        let Watches { node, secret, gets: credits, .. } = self.watches;
        let _page = self.admit().await?;
        let limit = if self.watch.limit == 0 { LIST_LIMIT_MAX } else { self.watch.limit.min(LIST_LIMIT_MAX) } as usize;
        let may_wait = self.watch.wait_ms > 0;
        let scope = &waiter.scope;
        let (now, grace) = (node.cluster_clock.feed_time().seconds, self.grace());
        let skip = |member| cursor.skip(member, scope, now, grace);
        let mut gathered = self.gather(waiter, cursor, cursor.wanted(scope, limit), &skip).await?;
        loop {
            if gathered.has_skipped && gathered.excerpts.check().is_err() {
                gathered = self.gather(waiter, cursor, cursor.wanted(scope, limit), &|_| Skip::Never).await?;
            }
            let Gathered { excerpts, agreed, .. } = &mut gathered;
            excerpts.check()?;
            let mut page = excerpts.page(cursor, limit, may_wait);
            let deadline = node.now().after(self.step_timeout());
            let held = self.account.hold(0);
            let gets =
                Gets { shards: &node.shards, held: &held, secret, credits, scope, deadline, part: &self.part, agreed };
            match gets.states(&page.changed).await? {
                States::Unreplicated(sources) => excerpts.by_member.retain(|member, _| !sources.contains(member)),
                States::Read(states) => {
                    if states.len() < page.changed.len() {
                        page = excerpts.page(cursor, states.len(), may_wait);
                    }
                    if !page.changed.is_empty() || !excerpts.show_witnesses(cursor) {
                        self.prove(waiter, &mut page.cursor).await?;
                    }
                    let is_initial_scan = cursor.is_reading_all();
                    *cursor = page.cursor;
                    if is_initial_scan && self.part == Part::Outbox {
                        // The outboxes of busy keys would fill during a long scan.
                        cursor.pause_scan();
                    }
                    let mut events: Vec<_> =
                        page.changed.into_iter().zip(states).map(|(key, state)| key.into_event(state)).collect();
                    if is_initial_scan {
                        events.retain(|event| event.kind == EventKind::Put);
                    }
                    return Ok((events, page.awaited));
                }
            }
        }
    }
}
