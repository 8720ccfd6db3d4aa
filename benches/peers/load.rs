//! A closed loop of requests: each worker sends its next one when it has the reply to the last.

use std::cell::Cell;
use std::error::Error;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::connection::Connection;
use crate::stores::Store;

/// The keys that exist.
const KEYS: usize = 100_000;

/// The length of each value.
const VALUE_LEN: usize = 100;

/// Requests in flight while the keys are written.
const FILL_DEPTH: usize = 256;

/// One kind of request, by some connections with some requests in flight on each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Load {
    pub request: &'static str,
    pub connections: usize,
    pub depth: usize,
}

/// What one store did under one load.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub per_second: f64,
    pub latencies_us: Histogram<u64>,
    /// The CPU time of the store's processes.
    pub cpu: Duration,
    /// The memory of the store's processes at the end.
    pub memory_bytes: u64,
}

impl Load {
    pub const fn new(request: &'static str, connections: usize, depth: usize) -> Self {
        Self { request, connections, depth }
    }

    pub async fn run(self, store: &Store, duration: Duration) -> Result<Outcome, Box<dyn Error>> {
        let mut workers = Vec::new();
        for number in 0..self.connections {
            let connection = store.connect(number).await?;
            workers.extend((0..self.depth).map(|_| connection.clone()));
        }
        let (began, until) = (Instant::now(), Instant::now() + duration);
        let workers = (0..).zip(workers).map(|(seed, connection)| self.work(connection, &store.versions, seed, until));
        let all = try_join_all(workers).await?;
        let mut latencies_us = histogram()?;
        for own in all {
            latencies_us.add(own)?;
        }
        Ok(Outcome {
            per_second: latencies_us.len() as f64 / began.elapsed().as_secs_f64(),
            latencies_us,
            cpu: Duration::ZERO,
            memory_bytes: 0,
        })
    }

    async fn work(
        self,
        mut connection: Connection,
        versions: &[Cell<u64>],
        seed: u64,
        until: Instant,
    ) -> Result<Histogram<u64>, Box<dyn Error>> {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut latencies = histogram()?;
        let mut counter = (0, 0);
        loop {
            let began = Instant::now();
            if began >= until {
                return Ok(latencies);
            }
            // Each worker swaps keys of its own.
            let workers = self.connections * self.depth;
            let number = if self.request == "swap" {
                random.random_range(0..KEYS / workers) * workers + seed as usize
            } else {
                random.random_range(0..KEYS)
            };
            let key = key(number);
            match self.request {
                "put" => connection.put(&key, &random.random::<[u8; VALUE_LEN]>()).await?,
                "swap" => {
                    let swapped = connection
                        .swap(&format!("swap{key}"), versions[number].get(), random.random::<[u8; VALUE_LEN]>().into())
                        .await?;
                    versions[number].set(swapped.map_err(|_| "a compare-and-set has failed without contention")?);
                }
                "incr" => connection.increment("counter", &mut counter).await?,
                _ => _ = connection.get(&key).await?,
            }
            latencies.record(began.elapsed().as_micros() as u64)?;
        }
    }
}

/// Writes all keys. Returns the versions of the keys for compare-and-set, in a store with consensus.
pub async fn fill(connection: &Connection, has_consensus: bool) -> Result<Vec<Cell<u64>>, Box<dyn Error>> {
    let versions = vec![Cell::new(0); if has_consensus { KEYS } else { 0 }];
    let writers = (0..FILL_DEPTH).map(async |first| {
        let mut connection = connection.clone();
        for number in (first..KEYS).step_by(FILL_DEPTH) {
            connection.put(&key(number), &[0; VALUE_LEN]).await?;
            if let Some(version) = versions.get(number) {
                let created = connection.swap(&format!("swap{}", key(number)), 0, vec![0; VALUE_LEN]).await?;
                version.set(created.map_err(|_| "a new key exists")?);
            }
        }
        Ok::<_, Box<dyn Error>>(())
    });
    try_join_all(writers).await?;
    Ok(versions)
}

fn key(number: usize) -> String {
    format!("cart:{number:08}")
}

fn histogram() -> Result<Histogram<u64>, hdrhistogram::CreationError> {
    Histogram::new_with_bounds(1, 120_000_000, 3)
}
