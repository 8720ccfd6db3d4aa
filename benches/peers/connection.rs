//! A connection to any of the stores.

use std::cell::RefCell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use cartwheel_client::{Bucket, Client, RequestError};
use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands, AsyncConnectionConfig};

/// The bucket, whose values are replaced as in the other stores.
pub const BUCKET: &str = "compared";

/// By default redis-rs 1.8 gives up on a reply after half a second, which a slow sync may take.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The new version, or the version and the value that a failed compare-and-set has found.
pub type Swapped = Result<u64, (u64, Vec<u8>)>;

/// A connection that takes many requests at once. Clones share it.
#[derive(Clone)]
pub enum Connection {
    Cartwheel(Bucket),
    Valkey(MultiplexedConnection, Option<Rc<GroupCommit>>),
    #[cfg(feature = "etcd")]
    Etcd(Box<etcd_client::KvClient>),
}

impl Connection {
    pub async fn to_cartwheel(endpoints: &[String], follows_layout: bool) -> Result<Self, Box<dyn Error>> {
        let builder = Client::builder().endpoints(endpoints);
        let client = if follows_layout { builder.follow_layout() } else { builder }.build().await?;
        Ok(Self::Cartwheel(client.bucket(BUCKET)))
    }

    pub async fn to_valkey(primary: &str, is_replicated: bool) -> Result<Self, Box<dyn Error>> {
        let client = redis::Client::open(format!("redis://{primary}"))?;
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(REPLY_TIMEOUT));
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        Ok(Self::Valkey(connection.await?, is_replicated.then(Rc::default)))
    }

    /// Connects to the leader, so that no request is forwarded.
    #[cfg(feature = "etcd")]
    pub async fn to_etcd(endpoints: &[String]) -> Result<Self, Box<dyn Error>> {
        for endpoint in endpoints {
            let mut client = etcd_client::Client::connect([endpoint], None).await?;
            let status = client.status().await?;
            if status.header().is_some_and(|header| header.member_id() == status.leader()) {
                return Ok(Self::Etcd(Box::new(client.kv_client())));
            }
        }
        Err("etcd has no leader".into())
    }

    /// Writes if the key has the version, where 0 is a missing key.
    pub async fn swap(&mut self, key: &str, version: u64, value: Vec<u8>) -> Result<Swapped, Box<dyn Error>> {
        match self {
            Self::Cartwheel(bucket) => match bucket.put(key, value).if_version(version).send().await {
                Ok(written) => Ok(Ok(written.version.ok_or("no version")?)),
                Err(error) => match error.refusal() {
                    Some(RequestError::ConditionFailed { version: Some(version), value, .. }) => {
                        Ok(Err((*version, value.as_deref().unwrap_or_default().to_vec())))
                    }
                    _ => Err(error.into()),
                },
            },
            Self::Valkey(..) => Err("Valkey is not compared with consensus".into()),
            #[cfg(feature = "etcd")]
            Self::Etcd(client) => {
                use etcd_client::{Compare, CompareOp, Txn, TxnOp, TxnOpResponse};
                let unchanged = Compare::mod_revision(key, CompareOp::Equal, version as i64);
                let swap = Txn::new()
                    .when([unchanged])
                    .and_then([TxnOp::put(key, value, None)])
                    .or_else([TxnOp::get(key, None)]);
                let done = client.txn(swap).await?;
                let Some(TxnOpResponse::Get(read)) = done.op_responses().pop() else {
                    return Ok(Ok(done.header().ok_or("no header")?.revision() as u64));
                };
                let found = read.kvs().first().ok_or("the key is missing")?;
                Ok(Err((found.mod_revision() as u64, found.value().to_vec())))
            }
        }
    }

    /// Adds one to a counter. Without such an operation, loops on compare-and-set from the last known version and total.
    pub async fn increment(&mut self, key: &str, known: &mut (u64, u64)) -> Result<(), Box<dyn Error>> {
        if let Self::Cartwheel(bucket) = self {
            return Ok(bucket.counter(key).add(1).send().await.map(drop)?);
        }
        loop {
            match self.swap(key, known.0, (known.1 + 1).to_string().into()).await? {
                Ok(version) => {
                    *known = (version, known.1 + 1);
                    return Ok(());
                }
                Err((version, total)) => *known = (version, String::from_utf8(total)?.parse()?),
            }
        }
    }

    pub async fn put(&mut self, key: &str, value: &[u8]) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Cartwheel(bucket) => {
                bucket.put(key, value.to_vec()).send().await?;
            }
            Self::Valkey(connection, Some(group)) => group.put(connection, key, value).await?,
            Self::Valkey(connection, None) => connection.set::<_, _, ()>(key, value).await?,
            #[cfg(feature = "etcd")]
            Self::Etcd(client) => {
                client.put(key, value, None).await?;
            }
        }
        Ok(())
    }

    /// Reads a value, and returns its length.
    pub async fn get(&mut self, key: &str) -> Result<usize, Box<dyn Error>> {
        let found = match self {
            Self::Cartwheel(bucket) => {
                let object = bucket.get(key).send().await?;
                object.value()?.map(|value| value.len())
            }
            Self::Valkey(connection, _) => {
                let value: Option<Vec<u8>> = connection.get(key).await?;
                value.map(|value| value.len())
            }
            #[cfg(feature = "etcd")]
            Self::Etcd(client) => {
                let read = client.get(key, None).await?;
                read.kvs().first().map(|pair| pair.value().len())
            }
        };
        found.ok_or_else(|| format!("the key {key} is missing").into())
    }
}

/// `WAITAOF` blocks its connection, so the writes in flight on a connection share one.
#[derive(Default)]
pub struct GroupCommit {
    /// The number and the writes of the next group.
    open: RefCell<(u64, redis::Pipeline)>,
    turn: tokio::sync::Mutex<()>,
}

impl GroupCommit {
    async fn put(&self, connection: &mut MultiplexedConnection, key: &str, value: &[u8]) -> redis::RedisResult<()> {
        let group = self.open.borrow().0;
        self.open.borrow_mut().1.set(key, value).ignore();
        let _turn = self.turn.lock().await;
        if self.open.borrow().0 != group {
            return Ok(());
        }
        let (_, mut writes) = self.open.replace((group + 1, redis::pipe()));
        // A replica of Valkey 9.1 reports a sync only when it is asked again, or after a second, so a lone `WAITAOF`
        // would take that second. `WAIT` is the first request.
        writes.cmd("WAIT").arg(&[1, 0]).cmd("WAITAOF").arg(&[1, 1, 0]).exec_async(connection).await
    }
}
