//! One closed-loop load of `benches/compare transactions`, on Cartwheel or etcd. Prints its figures as a line of JSON.
//!
//! Arguments: `cartwheel|etcd ENDPOINT,… REQUEST KEYS CONNECTIONS DEPTH SECONDS`.

use std::env;
use std::error::Error;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel_client::Client;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

type Failure = Box<dyn Error>;

/// A linearizable, partitioned bucket.
const BUCKET: &str = "accounts";

/// The keys of one partition key in the requests `fill` and `query`.
const PARTITION_ITEMS: usize = 100;

/// The length of each value. A balance is padded with zeros.
const VALUE_LEN: usize = 100;

#[derive(Clone)]
enum Connection {
    Cartwheel(Client),
    #[cfg(feature = "etcd")]
    Etcd(Box<etcd_client::KvClient>),
}

impl Connection {
    /// Connects to the owners of each key, or to etcd's leader, so that no request is forwarded.
    async fn new(store: &str, endpoints: &[&str]) -> Result<Self, Failure> {
        if store == "cartwheel" {
            let builder = Client::builder().endpoints(endpoints.iter().copied()).timeout(Duration::from_secs(60));
            return Ok(Self::Cartwheel(builder.follow_layout().build().await?));
        }
        #[cfg(feature = "etcd")]
        for endpoint in endpoints {
            let mut client = etcd_client::Client::connect([endpoint], None).await?;
            let status = client.status().await?;
            if status.header().is_some_and(|header| header.member_id() == status.leader()) {
                return Ok(Self::Etcd(Box::new(client.kv_client())));
            }
        }
        Err(format!("no connection to the leader of {store}").into())
    }

    async fn put(&mut self, key: &str) -> Result<(), Failure> {
        match self {
            Self::Cartwheel(client) => _ = client.bucket(BUCKET).put(key, value(0)).await?,
            #[cfg(feature = "etcd")]
            Self::Etcd(client) => _ = client.put(key, value(0), None).await?,
        }
        Ok(())
    }

    /// Reads both accounts, and writes both if they are unchanged. Retries that until it commits.
    async fn transfer(&mut self, from: &str, to: &str) -> Result<(), Failure> {
        match self {
            Self::Cartwheel(client) => {
                let accounts = client.bucket(BUCKET);
                let change = |values: &mut [Option<Bytes>]| {
                    for (stored, delta) in values.iter_mut().zip([-1, 1]) {
                        *stored = Some(value(balance(stored.as_deref().ok_or("an account is missing")?)? + delta));
                    }
                    Ok(())
                };
                client.update_all(&[accounts.item(from), accounts.item(to)], change).await
            }
            #[cfg(feature = "etcd")]
            Self::Etcd(client) => loop {
                use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnOpResponse};
                let read = client.txn(Txn::new().and_then([TxnOp::get(from, None), TxnOp::get(to, None)])).await?;
                let (mut unchanged, mut puts) = (Vec::new(), Vec::new());
                for (response, delta) in read.op_responses().into_iter().zip([-1, 1]) {
                    let TxnOpResponse::Get(got) = response else { return Err("a get has another reply".into()) };
                    let account = got.kvs().first().ok_or("an account is missing")?;
                    unchanged.push(Compare::mod_revision(account.key(), CompareOp::Equal, account.mod_revision()));
                    puts.push(TxnOp::put(account.key(), value(balance(account.value())? + delta), None));
                }
                if client.txn(Txn::new().when(unchanged).and_then(puts)).await?.succeeded() {
                    return Ok(());
                }
            },
        }
    }

    async fn send(&mut self, request: &str, one: usize, other: usize) -> Result<(), Failure> {
        match (request, self) {
            ("put", connection) => connection.put(&key(one)).await?,
            ("transfer", connection) => connection.transfer(&key(one), &key(other)).await?,
            ("transact", Self::Cartwheel(client)) => {
                let accounts = client.bucket(BUCKET);
                client.transact([one, other].map(|number| accounts.item(key(number)).put(value(0)))).await?;
            }
            ("get", Self::Cartwheel(client)) => _ = client.bucket(BUCKET).get(key(one)).await?,
            ("query", Self::Cartwheel(client)) => {
                let query = client.bucket(BUCKET).query((one / PARTITION_ITEMS).to_string());
                let items = query.limit(PARTITION_ITEMS as u32).page().await?.items.len();
                if items != PARTITION_ITEMS {
                    return Err(format!("a query has found {items} items").into());
                }
            }
            _ => return Err(format!("`{request}` is no request of this store").into()),
        }
        Ok(())
    }
}

fn key(number: usize) -> String {
    format!("{}/{number:08}", number / PARTITION_ITEMS)
}

fn value(balance: i64) -> Bytes {
    format!("{balance:0VALUE_LEN$}").into()
}

fn balance(value: &[u8]) -> Result<i64, Failure> {
    Ok(str::from_utf8(value)?.parse()?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [store, endpoints, request, keys, connections, depth, seconds] = &arguments[..] else {
        return Err("arguments: cartwheel|etcd ENDPOINT,… REQUEST KEYS CONNECTIONS DEPTH SECONDS".into());
    };
    let (keys, endpoints): (usize, _) = (keys.parse()?, Vec::from_iter(endpoints.split(',')));
    let mut workers = Vec::new();
    for _ in 0..connections.parse()? {
        workers.extend(vec![Connection::new(store, &endpoints).await?; depth.parse()?]);
    }
    let (count, began) = (workers.len(), Instant::now());
    let until = began + Duration::from_secs(seconds.parse()?);
    let workers = workers.into_iter().enumerate().map(async |(worker, mut connection)| {
        let mut random = SmallRng::seed_from_u64(rand::random());
        let mut latencies_us = Histogram::<u64>::new(3)?;
        if request == "fill" {
            for number in (worker..keys).step_by(count) {
                connection.put(&key(number)).await?;
            }
        }
        while request != "fill" && Instant::now() < until {
            let one = random.random_range(0..keys);
            let (other, sent) = ((one + random.random_range(1..keys)) % keys, Instant::now());
            // Few accounts would share one partition key otherwise.
            let spread = if keys < PARTITION_ITEMS { PARTITION_ITEMS } else { 1 };
            connection.send(request, one * spread, other * spread).await?;
            latencies_us.record(sent.elapsed().as_micros() as u64)?;
        }
        Ok::<_, Failure>(latencies_us)
    });
    let (mut all, mut fewest) = (Histogram::<u64>::new(3)?, u64::MAX);
    for latencies_us in try_join_all(workers).await? {
        fewest = fewest.min(latencies_us.len());
        all.add(latencies_us)?;
    }
    let (operations, seconds) = (all.len(), began.elapsed().as_secs_f64());
    let [p50, p99, max] = [0.5, 0.99, 1.0].map(|share| all.value_at_quantile(share) as f64 / 1e3);
    println!(
        r#"{{"operations":{operations},"seconds":{seconds},"fewest":{fewest},"p50":{p50},"p99":{p99},"max":{max}}}"#
    );
    Ok(())
}
