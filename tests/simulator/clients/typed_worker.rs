//! A client of sets, counters, maps, expiry, conditions and scans. It works on few keys and elements, so that clients collide.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use cartwheel::message::client::Condition;
use cartwheel_client::{Context, Error, MapUpdate, Written};
use futures::future::{LocalBoxFuture, OptionFuture, join_all, join3};
use futures::{FutureExt, TryFutureExt};

use super::cluster::{ClientResult, Cluster};
use super::dynamodb;
use super::http_client;
use super::registers::Registers;
use super::transactions::TransactionWorker;
use super::typed_client::{Done, Plain, TypedClient};
use super::work::RetryPolicy;
use crate::dice::Dice;
use crate::feature::{Feature, Features};
use crate::history::{BucketKey, NEVER, START, Sees, Takes, TypedBucket, TypedWrite};
use crate::time::{millis, secs};

/// A time to live that outlasts every run, and is shorter than half the error of a wrong clock.
const LONG_TTL: Duration = secs(600);

/// The increments of one counter: each is another bit of a signed 64-bit total.
const INCREMENTS_MAX: usize = 60;

/// The key whose expiry changes. All its values are this text too, since an expiry changes whichever value it finds.
const SESSION: &str = "session";

/// The parameters of the typed workload.
#[derive(Clone, Debug)]
pub(super) struct Workload {
    pub(super) buckets: Vec<TypedBucket>,
    /// A time to live that ends during the run; `None` if nothing expires.
    pub(super) short_ttl: Option<Duration>,
    /// The time to live with which buckets are created.
    pub(super) bucket_ttl: Option<Duration>,
    /// Whether operators switch the time to live of buckets on and off.
    pub(super) has_updates: bool,
    pub(super) has_conditions: bool,
    pub(super) has_http: bool,
    pub(super) has_redis: bool,
    pub(super) has_dynamodb: bool,
    pub(super) has_transactions: bool,
    pub(super) rest_ms_max: u64,
    pub(super) until: Duration,
}

/// The time to live that a write asks for.
#[derive(Clone, Copy)]
enum Ttl {
    OfBucket,
    Own(Duration),
    Never,
}

pub(super) struct TypedWorker<'a> {
    cluster: &'a Cluster,
    load: &'a Workload,
    client: TypedClient,
    dice: &'a mut Dice,
    retry_policy: RetryPolicy,
}

/// Applies random options to any kind of write.
macro_rules! with_options {
    ($worker:ident, $write:ident, $request:expr) => {{
        let request = $request.explain().timeout($worker.timeout());
        let request = if $write.is_strict { request.strict() } else { request };
        match $worker.dice.below(20) {
            0 => request.w(3),
            1 => request.pw(1).dw(1),
            _ => request,
        }
    }};
}

/// Applies a time to live to a put or an increment.
macro_rules! with_ttl {
    ($worker:ident, $write:ident, $ttl:expr, $request:expr) => {{
        let (ttl, request) = ($ttl, with_options!($worker, $write, $request));
        $write.ttl = $worker.bounds(ttl);
        match ttl {
            Ttl::OfBucket => request,
            Ttl::Own(ttl) if $worker.dice.one_in(4) => {
                request.expires_at(UNIX_EPOCH + START + $worker.cluster.now() + ttl)
            }
            Ttl::Own(ttl) => request.ttl(ttl),
            Ttl::Never => request.no_expiry(),
        }
    }};
}

impl TypedWorker<'_> {
    pub(super) async fn work(cluster: Cluster, load: &Workload, retry_policy: RetryPolicy) {
        let mut dice = cluster.dice();
        // Attempts that are shorter than most faults leave their requests behind in paused nodes and held links.
        let attempt_timeout = millis(*dice.pick(&[150, 400, 2_000]));
        while cluster.now() < load.until {
            let retries = if retry_policy == RetryPolicy::Patient { 4 } else { 1 };
            let client = cluster.library_client(cluster.serving(), retries, Some(attempt_timeout)).await;
            let (client, moves) = (TypedClient::new(&cluster, client), cluster.addresses.moves());
            let mut worker = TypedWorker { cluster: &cluster, load, client, dice: &mut dice, retry_policy };
            while cluster.now() < load.until && cluster.addresses.moves() == moves {
                worker.step().await;
                worker.rest().await;
            }
        }
    }

    async fn step(&mut self) {
        let (bucket, slot) = (*self.dice.pick(&self.load.buckets), self.dice.below(2));
        let key = match bucket {
            TypedBucket::Registers => return self.registers().await,
            TypedBucket::Counters | TypedBucket::Maps => self.counter(bucket, slot).0,
            TypedBucket::Files => {
                BucketKey::new(bucket.name(), self.dice.pick::<&str>(&["a/1", "a/2", "b/1", "cc", SESSION]))
            }
            TypedBucket::Sets | TypedBucket::Cache => BucketKey::new(bucket.name(), &format!("key-{slot}")),
        };
        match (self.dice.below(40), bucket) {
            (0, _) => _ = self.client.list(&key, Sees::StrictWrites, Some(self.dice)).await,
            (1..16, _) => _ = self.get(&key).await,
            (16, _) => self.plain(&key, Plain::Delete, Ttl::OfBucket).await,
            (choice, _) if *key.key == *SESSION => {
                let (ttl, plain) =
                    (self.ttl(), if choice < 26 { Plain::Replace(SESSION.to_owned()) } else { Plain::Expire });
                self.plain(&key, plain, ttl).await;
            }
            (17, _) => self.delete(&key).await,
            (18..20, TypedBucket::Sets) => {
                let element = self.element();
                self.client.contains(&key, element).await;
            }
            (20..29, TypedBucket::Sets) => self.remove(&key).await,
            (_, TypedBucket::Sets) => {
                let (ttl, elements) = (self.ttl(), self.elements());
                self.plain(&key, Plain::Add(elements), ttl).await;
            }
            (_, TypedBucket::Counters) => self.increment(slot).await,
            (_, TypedBucket::Maps) => self.update_map(slot).await,
            (36.., _) => {
                let (ttl, value) = (self.ttl(), self.value());
                self.plain(&key, Plain::Replace(value), ttl).await;
            }
            (18..24, TypedBucket::Files) => self.delete(&key).await,
            (_, TypedBucket::Files) => self.put_file(&key).await,
            _ => {
                let write = TypedWrite { takes: Takes::Older, ..self.write_to(&key) };
                self.put(write, Context::default()).await;
            }
        }
    }

    /// A burst of operations, since a fault shows only if it meets one in flight.
    async fn registers(&mut self) {
        for _ in 0..self.dice.between(1, 6) {
            let bucket = self.client.bucket(&BucketKey::new(TypedBucket::Registers.name(), ""));
            let ttl = self.load.short_ttl.map(|ttl| ttl / *self.dice.pick(&[1, 4, 40]));
            let http = (self.load.has_http && self.dice.one_in(3)).then(|| *self.dice.pick(&self.cluster.serving()));
            let redis = (self.load.has_redis && self.dice.one_in(2)).then(|| *self.dice.pick(&self.cluster.serving()));
            let registers = Registers { cluster: self.cluster, bucket, timeout: self.timeout(), ttl, http, redis };
            if self.load.has_transactions && self.dice.one_in(5) {
                registers.transact(self.dice).await;
            } else {
                registers.step(self.dice).await;
            }
            if self.cluster.now() >= self.load.until {
                return;
            }
        }
    }

    async fn rest(&mut self) {
        self.cluster.sleep(millis(self.dice.below(self.load.rest_ms_max))).await;
    }

    async fn get(&mut self, key: &BucketKey) -> Option<(usize, Context)> {
        let sees = if self.is_strict() { Sees::StrictWrites } else { Sees::Nothing };
        let timeout = self.timeout();
        self.client.get(key, sees, timeout).await
    }

    /// Reads a key, and lets other clients write before it uses the context.
    async fn observe(&mut self, key: &BucketKey) -> Option<(TypedWrite, Context)> {
        let (read, context) = self.get(key).await.filter(|(_, context)| !context.is_empty())?;
        self.rest().await;
        let takes = if TypedBucket::of(key) == Some(TypedBucket::Cache) { Takes::Older } else { Takes::Read(read) };
        Some((TypedWrite { takes, ..self.write_to(key) }, context))
    }

    async fn delete(&mut self, key: &BucketKey) {
        let Some((mut write, context)) = self.observe(key).await else {
            return;
        };
        let mut delete = with_options!(self, write, self.client.bucket(key).delete(&*key.key).context(context));
        if TypedBucket::of(key) == Some(TypedBucket::Files) && self.is_conditional() {
            (write.condition, write.is_strict) = (Some(Condition::Unchanged), true);
            delete = delete.if_unchanged();
        }
        self.client.write(write, delete).await;
    }

    async fn put_file(&mut self, key: &BucketKey) {
        let observed = if self.dice.one_in(3) { None } else { self.observe(key).await };
        let (mut write, context) = observed.unwrap_or_else(|| (self.write_to(key), Context::default()));
        if self.is_conditional() {
            write.condition = Some(if context.is_empty() { Condition::Absent } else { Condition::Unchanged });
            write.is_strict = true;
        }
        self.put(write, context).await;
    }

    async fn put(&mut self, mut write: TypedWrite, context: Context) {
        let value = self.value();
        let put = self.client.bucket(&write.key).put(&*write.key.key, value.clone());
        let put = with_ttl!(self, write, self.ttl(), put.context(context).content_type("text/plain"));
        let put = match write.condition {
            Some(Condition::Absent) => put.if_absent(),
            Some(Condition::Unchanged) => put.if_unchanged(),
            _ => put,
        };
        write.adds = Some(value);
        self.client.write(write, put).await;
    }

    fn value(&self) -> String {
        format!("value-{}", self.cluster.history.borrow().typed_writes.len())
    }

    /// Often adds the elements again at once, while an earlier attempt of the remove may still be on its way.
    async fn remove(&mut self, key: &BucketKey) {
        let elements = self.elements();
        self.plain(key, Plain::Remove(elements.clone()), Ttl::OfBucket).await;
        if self.dice.one_in(2) {
            let ttl = self.ttl();
            self.plain(key, Plain::Add(elements), ttl).await;
        }
    }

    /// Sends an operation through the library or over HTTP.
    async fn plain(&mut self, key: &BucketKey, plain: Plain, ttl: Ttl) {
        let ttl = if matches!((&plain, ttl), (Plain::Expire, Ttl::OfBucket)) { Ttl::Never } else { ttl };
        let is_over_http = self.load.has_http && self.dice.one_in(3);
        let write = TypedWrite { is_over_http, ttl: self.bounds(ttl), ..self.write_to(key) };
        let writes = writes_of(&write, &plain);
        if !is_over_http {
            let request = self.request(write, plain, ttl);
            return self.client.write_all(writes, request).await;
        }
        let ttl = match ttl {
            Ttl::OfBucket => None,
            Ttl::Own(ttl) => Some(format!("{}ms", ttl.as_millis())),
            Ttl::Never => Some("never".to_owned()),
        };
        let (node, timeout) = (*self.dice.pick(&self.cluster.serving()), self.timeout());
        self.client.write_all(writes, http_client::send(self.cluster, node, (&write, &plain), ttl, timeout)).await;
    }

    fn request(
        &mut self,
        mut write: TypedWrite,
        plain: Plain,
        ttl: Ttl,
    ) -> LocalBoxFuture<'static, Result<Option<Done>, Error>> {
        let (bucket, key) = (self.client.bucket(&write.key), write.key.key.to_string());
        let done = |written: Result<Written, Error>| written.map(|written| Some((written, None)));
        match plain {
            Plain::Replace(value) => {
                with_ttl!(self, write, ttl, bucket.replace(key, value)).send().map(done).boxed_local()
            }
            Plain::Delete if self.is_conditional() => {
                with_options!(self, write, bucket.delete(key).if_unchanged()).send().map(done).boxed_local()
            }
            Plain::Delete => with_options!(self, write, bucket.delete(key)).send().map(done).boxed_local(),
            Plain::Add(elements) => {
                with_ttl!(self, write, ttl, bucket.set(key).add_all(elements)).send().map(done).boxed_local()
            }
            Plain::Remove(elements) => {
                with_options!(self, write, bucket.set(key).remove_all(elements)).send().map(done).boxed_local()
            }
            Plain::Increment(delta) => {
                let increment = with_ttl!(self, write, ttl, bucket.counter(key).add(delta));
                increment.send().map_ok(|counted| Some((counted.written, Some(counted.total)))).boxed_local()
            }
            Plain::UpdateMap { removed, values, increments } => {
                let update = removed.into_iter().fold(bucket.map(key).update(), MapUpdate::remove);
                let update = values
                    .into_iter()
                    .fold(update, |update, (name, value)| update.set_typed(name, value, "text/plain"));
                let update = increments.into_iter().fold(update, |update, (name, delta)| update.increment(name, delta));
                with_ttl!(self, write, ttl, update).send().map_ok(|done| Some((done.written, done.total))).boxed_local()
            }
            Plain::Expire => {
                self.cluster.happened("a change of an expiry");
                let expire = if let Ttl::Own(ttl) = ttl { bucket.expire(key, ttl) } else { bucket.persist(key) };
                let written =
                    Written { context: Context::default(), explain: None, found: 1, in_doubt: true, version: None };
                with_options!(self, write, expire)
                    .send()
                    .map_ok(|was_found| was_found.then_some((written, None)))
                    .boxed_local()
            }
        }
    }

    /// The first counter rises and has short windows; the second one falls and outlasts the run.
    async fn increment(&mut self, slot: u64) {
        let ((key, bit), ttl) = (self.counter(TypedBucket::Counters, slot), self.ttl_of_counter(slot));
        self.plain(&key, Plain::Increment(if slot == 0 { 1 << bit } else { -(1 << bit) }), ttl).await;
    }

    fn ttl_of_counter(&mut self, slot: u64) -> Ttl {
        match (self.load.short_ttl, slot) {
            (None, _) => Ttl::OfBucket,
            (Some(short), 0) => Ttl::Own(short),
            (Some(_), _) => *self.dice.pick(&[Ttl::Own(LONG_TTL), Ttl::Never]),
        }
    }

    /// Removes, sets and increments any of four fields, and at least one.
    async fn update_map(&mut self, slot: u64) {
        let (key, bit) = self.counter(TypedBucket::Maps, slot);
        let (mut removed, mut values, mut increments) = (Vec::new(), Vec::new(), Vec::new());
        while removed.len() + values.len() + increments.len() == 0 {
            for (field, is_counter) in [("note", false), ("gift", false), ("milk", true), ("eggs", true)] {
                if self.dice.one_in(20) {
                    removed.push(field.to_owned());
                }
                match (self.dice.one_in(5), is_counter) {
                    (true, true) => increments.push((field.to_owned(), 1 << (bit + increments.len()))),
                    (true, false) => values.push((field.to_owned(), self.value())),
                    (false, _) => {}
                }
            }
        }
        let ttl = if increments.is_empty() { self.ttl() } else { self.ttl_of_counter(slot) };
        self.plain(&key, Plain::UpdateMap { removed, values, increments }, ttl).await;
    }

    /// The key of a slot's current counter or map, and its first unused bit. The next bit is unused too.
    fn counter(&self, bucket: TypedBucket, slot: u64) -> (BucketKey, usize) {
        let (name, prefix) = (bucket.name(), format!("key-{slot}-"));
        let is_own = |write: &&TypedWrite| *write.key.bucket == *name && write.key.key.starts_with(&prefix);
        let history = self.cluster.history.borrow();
        let is_increment = |write: &&TypedWrite| write.adds.is_some() && write.takes == Takes::Nothing;
        let used = history.typed_writes.iter().filter(is_own).filter(is_increment).count();
        (BucketKey::new(name, &format!("{prefix}{}", used / INCREMENTS_MAX)), used % INCREMENTS_MAX)
    }

    fn write_to(&mut self, key: &BucketKey) -> TypedWrite {
        TypedWrite::to(key, self.is_strict())
    }

    /// Without fallbacks every quorum is strict.
    fn is_strict(&mut self) -> bool {
        self.cluster.nodes() <= 3 || !self.dice.one_in(3)
    }

    fn is_conditional(&mut self) -> bool {
        self.load.has_conditions && self.dice.one_in(2)
    }

    /// The elements change now and then, since a remove with an unknown outcome excuses any later loss of its element.
    fn element(&mut self) -> String {
        format!("{}-{}", self.dice.pick::<&str>(&["milk", "eggs", "tea"]), self.cluster.now().as_secs() / 3)
    }

    fn elements(&mut self) -> Vec<String> {
        let count = if self.dice.one_in(4) { 3 } else { 1 };
        Vec::from_iter(BTreeSet::from_iter((0..count).map(|_| self.element())))
    }

    fn ttl(&mut self) -> Ttl {
        let choices = |short| [Ttl::OfBucket, Ttl::Own(short), Ttl::Own(LONG_TTL), Ttl::Never];
        self.load.short_ttl.map_or(Ttl::OfBucket, |short| *self.dice.pick(&choices(short)))
    }

    fn bounds(&self, ttl: Ttl) -> (Duration, Duration) {
        match ttl {
            Ttl::Own(ttl) => (ttl, ttl),
            Ttl::Never => (NEVER, NEVER),
            Ttl::OfBucket if self.load.has_updates => (self.load.short_ttl.unwrap_or(NEVER), NEVER),
            Ttl::OfBucket => self.load.bucket_ttl.map_or((NEVER, NEVER), |ttl| (ttl, ttl)),
        }
    }

    fn timeout(&mut self) -> Duration {
        match self.retry_policy {
            RetryPolicy::Patient => secs(5),
            RetryPolicy::Hasty => millis(self.dice.between(50, 800)),
        }
    }
}

/// What an operation adds and takes: one write for each of its elements.
fn writes_of(write: &TypedWrite, plain: &Plain) -> Vec<TypedWrite> {
    let all = if TypedBucket::of(&write.key) == Some(TypedBucket::Cache) { Takes::Older } else { Takes::All };
    let of = |adds: Option<&str>, takes| TypedWrite { adds: adds.map(str::to_owned), takes, ..write.clone() };
    match plain {
        Plain::Replace(value) => vec![of(Some(value), all)],
        Plain::Delete => vec![of(None, all)],
        Plain::Expire => vec![of(Some(SESSION), all)],
        Plain::Add(elements) => elements.iter().map(|element| of(Some(element), Takes::Nothing)).collect(),
        Plain::Remove(elements) => elements.iter().map(|element| of(None, Takes::Element(element.clone()))).collect(),
        Plain::Increment(delta) => vec![of(Some(&delta.trailing_zeros().to_string()), Takes::Nothing)],
        Plain::UpdateMap { removed, values, increments } => {
            let mut writes = Vec::from_iter(removed.iter().map(|field| of(None, Takes::Field(field.clone()))));
            for (field, value) in values {
                writes.push(of(Some(&format!("{field}={value}")), Takes::OtherValues));
            }
            for (field, delta) in increments {
                writes.push(of(Some(&format!("{field}#{}", delta.trailing_zeros())), Takes::Nothing));
            }
            writes
        }
    }
}

const WORKERS: u64 = 2;

/// The typed workload, the same for all clients and operators of a run.
#[derive(Clone, Debug)]
pub struct TypedLoad(pub(super) Workload);

impl TypedLoad {
    pub fn draw(seed: u64, features: &Features, until: Duration) -> Self {
        let mut dice = Dice::new(seed, "typed load");
        let buckets = [
            (Feature::Sets, TypedBucket::Sets),
            (Feature::Counters, TypedBucket::Counters),
            (Feature::Files, TypedBucket::Files),
            (Feature::Cache, TypedBucket::Cache),
            (Feature::Registers, TypedBucket::Registers),
            (Feature::Maps, TypedBucket::Maps),
        ];
        let short_ttl = features.has(Feature::Expiry).then_some(secs(dice.between(2, 8)));
        Self(Workload {
            buckets: buckets
                .into_iter()
                .filter_map(|(feature, bucket)| features.has(feature).then_some(bucket))
                .collect(),
            short_ttl,
            bucket_ttl: short_ttl.filter(|_| dice.one_in(2)),
            has_updates: features.has(Feature::BucketUpdates),
            has_http: features.has(Feature::Http),
            has_redis: features.has(Feature::Redis),
            has_dynamodb: features.has(Feature::DynamoDb),
            has_transactions: features.has(Feature::Transactions),
            has_conditions: features.has(Feature::Conditions),
            rest_ms_max: *dice.pick(if features.has(Feature::Generations) { &[1_000] } else { &[30, 100, 300] }),
            until,
        })
    }

    /// The workers of one host. They share a task, so that they are killed together.
    pub async fn work(&self, cluster: &Cluster, retry_policy: RetryPolicy) -> ClientResult {
        let workers = (0..WORKERS).filter(|_| !self.0.buckets.is_empty()).map(|number| {
            let cluster = cluster.named(format!("{}-typed-{number}", cluster.name()));
            TypedWorker::work(cluster, &self.0, retry_policy)
        });
        let transaction_workers = if self.0.has_transactions { WORKERS } else { 0 };
        let transactions = (0..transaction_workers).map(|number| {
            let cluster = cluster.named(format!("{}-transactions-{number}", cluster.name()));
            TransactionWorker::work(cluster, retry_policy, 2 * self.0.rest_ms_max, self.0.until, self.0.has_redis)
        });
        let of_tables = cluster.named(format!("{}-dynamodb", cluster.name()));
        let tables = self.0.has_dynamodb.then(|| dynamodb::work(of_tables, &self.0, retry_policy));
        join3(join_all(workers), join_all(transactions), OptionFuture::from(tables)).await;
        Ok(())
    }
}
