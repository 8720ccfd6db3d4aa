//! A constant load of reads, puts and deletes, in which each read is judged.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::time::Duration;

use cartwheel_client::{Bucket, Client, Context, Error, Object};
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use tokio::time::{Instant, interval_at};

use crate::outcome::Outcome;
use crate::register::{Register, Values};

const WORKERS: u32 = 20;
const KEYS_PER_WORKER: u64 = 25;

/// The keys that a load writes.
pub const KEYS: u64 = WORKERS as u64 * KEYS_PER_WORKER;

/// Workers that each read a key and write it, at fixed times.
pub struct Load {
    bucket: Bucket,
    period: Duration,
    workers: Vec<Vec<Key>>,
}

struct Key {
    name: String,
    /// Strict reads have to find all writes by their quorum, the others by their context.
    is_strict: bool,
    context: Context,
    writes: u64,
    register: Register,
}

/// What clients have seen.
pub struct Figures {
    /// Microseconds from the time at which a read was due until the reply to its write.
    latencies: Histogram<u64>,
    pub failed: u64,
    first_error: Option<Error>,
}

impl Load {
    /// A load of so many requests per second.
    pub fn new(client: &Client, rate: u32) -> Self {
        let key = |worker, number| Key {
            name: format!("load-{worker}-{number}"),
            is_strict: worker % 2 == 0,
            context: Context::default(),
            writes: 0,
            register: Register::default(),
        };
        let keys = |worker| (0..KEYS_PER_WORKER).map(|number| key(worker, number)).collect();
        Self {
            bucket: client.bucket("default"),
            period: Duration::from_secs(2) * WORKERS / rate,
            workers: (0..WORKERS).map(keys).collect(),
        }
    }

    /// Runs for a time.
    pub async fn run_for(&mut self, time: Duration) -> Outcome<Figures> {
        self.during(async {
            tokio::time::sleep(time).await;
            Ok(())
        })
        .await
    }

    /// Runs until other work is done. Fails at the first wrong read.
    pub async fn during(&mut self, work: impl Future<Output = Outcome>) -> Outcome<Figures> {
        let (figures, is_done) = (RefCell::new(Figures::new()?), Cell::new(false));
        let workers = (0..).zip(&mut self.workers).map(async |(worker, keys): (u32, &mut Vec<Key>)| {
            let mut ticks = interval_at(Instant::now() + self.period * worker / WORKERS, self.period);
            for at in (0..keys.len()).cycle().take_while(|_| !is_done.get()) {
                let due = ticks.tick().await;
                let outcome = keys[at].update(&self.bucket).await?;
                figures.borrow_mut().add(due.elapsed(), outcome)?;
            }
            Outcome::Ok(())
        });
        let work = async { work.await.map(|()| is_done.set(true)) };
        tokio::try_join!(try_join_all(workers), work)?;
        Ok(figures.into_inner())
    }

    /// Reads each key from all its owners. Returns the number of those with a value.
    pub async fn check(&self, client: &Client) -> Outcome<u64> {
        let (bucket, mut existing) = (client.bucket("default"), 0);
        for key in self.workers.iter().flatten() {
            let found = bucket.get(&key.name).r(3).strict().await?;
            existing += u64::from(!key.judge(&found)?.is_empty());
        }
        Ok(existing)
    }
}

impl Key {
    /// Reads and writes. The inner error is that of a request.
    async fn update(&mut self, bucket: &Bucket) -> Outcome<Result<(), Error>> {
        let get = bucket.get(&self.name);
        let get = if self.is_strict { get.strict() } else { get.context(&self.context) };
        let found = match get.await {
            Ok(found) => found,
            Err(error) => return Ok(Err(error)),
        };
        let seen = self.judge(&found)?;
        self.writes += 1;
        let value = (seen.is_empty() || rand::random_ratio(4, 5)).then_some(self.writes);
        let outcome = self.write(bucket, value, found.context).await;
        self.register.wrote(value, &seen, outcome.is_ok());
        Ok(outcome)
    }

    async fn write(&mut self, bucket: &Bucket, value: Option<u64>, seen: Context) -> Result<(), Error> {
        let put = |value: u64| bucket.put(&self.name, format!("{value:0100}")).context(&seen);
        let written = match (value, self.is_strict) {
            (Some(value), true) => put(value).strict().await,
            (Some(value), false) => put(value).await,
            (None, true) => bucket.delete(&self.name).context(&seen).strict().await,
            (None, false) => bucket.delete(&self.name).context(&seen).await,
        };
        self.context = written?.context;
        Ok(())
    }

    fn judge(&self, found: &Object) -> Outcome<Values> {
        let values = found.values.iter().map(|value| String::from_utf8_lossy(&value.bytes).parse());
        let values = values.collect::<Result<_, _>>()?;
        let judged = self.register.check(&values);
        judged.map_err(|error| format!("{}: {error}", self.name))?;
        Ok(values)
    }
}

impl Figures {
    fn new() -> Outcome<Self> {
        Ok(Self { latencies: Histogram::new(3)?, failed: 0, first_error: None })
    }

    fn add(&mut self, latency: Duration, outcome: Result<(), Error>) -> Outcome {
        if let Err(error) = outcome {
            self.failed += 1;
            self.first_error.get_or_insert(error);
        }
        Ok(self.latencies.record(latency.as_micros().try_into()?)?)
    }

    /// Adds those of a later time.
    pub fn join(mut self, later: Self) -> Outcome<Self> {
        self.latencies.add(later.latencies)?;
        self.failed += later.failed;
        self.first_error = self.first_error.or(later.first_error);
        Ok(self)
    }

    pub fn succeeded(&self) -> u64 {
        self.latencies.len() - self.failed
    }

    pub fn p99_ms(&self) -> f64 {
        self.latencies.value_at_quantile(0.99) as f64 / 1000.0
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (all, failed, p99) = (self.latencies.len(), self.failed, self.p99_ms());
        write!(out, "{all} updates, p99 {p99:.1} ms, {failed} failed")?;
        self.first_error.iter().try_for_each(|error| write!(out, " (the first: {:.160})", error.to_string()))
    }
}
