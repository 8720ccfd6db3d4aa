//! A connection to any of the stores.

use std::error::Error;
use std::time::Duration;

use cartwheel_client::{Bucket, Client};
use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands, AsyncConnectionConfig};

/// The bucket, whose values are replaced as in the other stores.
pub const BUCKET: &str = "compared";

/// By default the client of Redis gives up after half a second, which a slow sync may take
/// (`findings/redis-rs-blpop-loses-what-comes-after-half-a-second.sh`).
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection that takes many requests at once. Clones share it.
#[derive(Clone)]
pub enum Connection {
    Cartwheel(Bucket),
    Redis(MultiplexedConnection),
    #[cfg(feature = "etcd")]
    Etcd(Box<etcd_client::KvClient>),
}

impl Connection {
    pub async fn to_cartwheel(endpoints: &[String]) -> Result<Self, Box<dyn Error>> {
        let client = Client::builder().endpoints(endpoints).build().await?;
        Ok(Self::Cartwheel(client.bucket(BUCKET)))
    }

    pub async fn to_redis(endpoints: &[String]) -> Result<Self, Box<dyn Error>> {
        let client = redis::Client::open(format!("redis://{}", endpoints[0]))?;
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(REPLY_TIMEOUT));
        let connection = client.get_multiplexed_async_connection_with_config(&config);
        Ok(Self::Redis(connection.await?))
    }

    #[cfg(feature = "etcd")]
    pub async fn to_etcd(endpoints: &[String]) -> Result<Self, Box<dyn Error>> {
        let client = etcd_client::Client::connect(&endpoints[..1], None).await?;
        Ok(Self::Etcd(Box::new(client.kv_client())))
    }

    pub async fn put(&mut self, key: &str, value: &[u8]) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Cartwheel(bucket) => {
                bucket.put(key, value.to_vec()).send().await?;
            }
            Self::Redis(connection) => connection.set::<_, _, ()>(key, value).await?,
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
            Self::Redis(connection) => {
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
