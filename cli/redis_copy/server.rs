//! The connection to a Redis server: pipelines, retries, and the replies of `INFO`.

use std::time::Duration;

use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{AsyncConnectionConfig, Client, FromRedisValue, Pipeline, Value};
use tokio::time::{Instant, sleep};

use crate::connection::PATIENCE;
use crate::error::redis::CopyError;

/// The bytes of values at which a pipeline is full. This bounds our memory, and the buffers of the server.
pub const BATCH_BYTES: u64 = 8 * 1024 * 1024;

pub const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The codes of transient errors.
const TRANSIENT: [&str; 4] = ["BUSY", "LOADING", "MASTERDOWN", "TRYAGAIN"];

pub struct Server {
    client: Client,
    config: AsyncConnectionConfig,
    /// `None` after a failure of the connection, which may have left a transaction open.
    connection: Option<MultiplexedConnection>,
    /// The id of the server's process, from the first connection.
    run_id: Option<String>,
}

/// The line of one database in `INFO keyspace`.
pub struct Keyspace {
    pub database: i64,
    pub keys: u64,
    pub has_field_expiries: bool,
}

impl Server {
    /// Connects without retries, so that a wrong URL fails at once.
    pub async fn connect(client: Client, timeout: Duration) -> Result<Self, CopyError> {
        // A full batch on a slow link takes much longer than a request to Cartwheel.
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(Some(timeout)).set_response_timeout(Some(PATIENCE));
        let mut server = Self { client, config, connection: None, run_id: None };
        server.connection = Some(server.open().await?);
        Ok(server)
    }

    pub fn database(&self) -> i64 {
        self.client.get_connection_info().redis_settings().db()
    }

    pub fn address(&self) -> String {
        self.client.get_connection_info().addr().to_string()
    }

    fn failed(&self, cause: redis::RedisError) -> CopyError {
        let address = self.address();
        if cause.is_io_error() || cause.kind() == redis::ErrorKind::Parse {
            CopyError::Unreachable { address, cause }
        } else {
            CopyError::Login { address, cause }
        }
    }

    async fn open(&mut self) -> Result<MultiplexedConnection, CopyError> {
        let opened = self.client.get_multiplexed_async_connection_with_config(&self.config).await;
        let mut connection = opened.map_err(|cause| self.failed(cause))?;
        let reply = connection.req_packed_command(redis::cmd("INFO").arg("server")).await;
        let info: String = parse("INFO", Some(reply.map_err(|cause| self.failed(cause))?))?;
        let mut run_id = "";
        for line in info.lines() {
            match line.split_once(':') {
                Some(("redis_mode" | "server_mode", mode)) if mode != "standalone" => {
                    return Err(CopyError::NotStandalone { address: self.address(), mode: mode.to_owned() });
                }
                Some(("run_id", id)) => run_id = id,
                _ => {}
            }
        }
        // Another process orders its keys differently, so the cursor of `SCAN` would skip keys without an error. It may
        // also lack the keys that an export has written.
        if self.run_id.get_or_insert_with(|| run_id.to_owned()) != run_id {
            return Err(CopyError::Restarted { address: self.address() });
        }
        Ok(connection)
    }

    /// Sends a pipeline, and returns a reply for each command, which may be an error. The commands must be idempotent:
    /// after a transient error, `fill` is called again.
    pub async fn query(&mut self, fill: impl Fn(&mut Pipeline)) -> Result<std::vec::IntoIter<Value>, CopyError> {
        let mut first_error = None;
        loop {
            let mut pipeline = Pipeline::new();
            fill(&mut pipeline);
            match self.send(&pipeline).await {
                Ok(replies) => return Ok(replies.into_iter()),
                Err(error) if !is_transient(&error) => return Err(error),
                Err(error) if first_error.get_or_insert_with(Instant::now).elapsed() > PATIENCE => return Err(error),
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn send(&mut self, pipeline: &Pipeline) -> Result<Vec<Value>, CopyError> {
        if pipeline.is_empty() {
            return Ok(Vec::new());
        }
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.open().await?,
        };
        let replies = connection.req_packed_commands(pipeline, 0, pipeline.len()).await;
        let replies = replies.map_err(|cause| self.failed(cause))?;
        self.connection = Some(connection);
        for reply in &replies {
            if let Value::ServerError(error) = reply
                && TRANSIENT.contains(&error.code())
            {
                check("a command", reply)?;
            }
        }
        Ok(replies)
    }

    /// The databases that have keys.
    pub async fn keyspaces(&mut self) -> Result<Vec<Keyspace>, CopyError> {
        Ok(self.info("keyspace").await?.lines().filter_map(Keyspace::of_line).collect())
    }

    /// `master` or `slave`. Fails for a replica that is not in sync, which serves stale keys, or none, without an error.
    pub async fn role(&mut self) -> Result<String, CopyError> {
        let info = self.info("replication").await?;
        if field(&info, "master_link_status") == Some("down") {
            return Err(CopyError::StaleReplica { address: self.address() });
        }
        Ok(field(&info, "role").unwrap_or_default().to_owned())
    }

    /// The keys that the server has evicted, in all of its databases.
    pub async fn evicted_keys(&mut self) -> Result<u64, CopyError> {
        let info = self.info("stats").await?;
        let Some(count) = field(&info, "evicted_keys") else { return Ok(0) };
        count.parse().map_err(|_| CopyError::BadReply { command: "INFO" })
    }

    /// The libraries of functions that the server has, which all its databases share.
    pub async fn libraries(&mut self) -> Result<u64, CopyError> {
        let info = self.info("memory").await?;
        let Some(count) = field(&info, "number_of_libraries") else { return Ok(0) };
        count.parse().map_err(|_| CopyError::BadReply { command: "INFO" })
    }

    async fn info(&mut self, section: &str) -> Result<String, CopyError> {
        let mut replies = self.query(|pipeline| _ = pipeline.cmd("INFO").arg(section)).await?;
        parse("INFO", replies.next())
    }
}

impl Keyspace {
    /// Parses a line like `db0:keys=7,expires=1`.
    fn of_line(line: &str) -> Option<Self> {
        let (database, counts) = line.strip_prefix("db")?.split_once(':')?;
        let mut keyspace = Self { database: database.parse().ok()?, keys: 0, has_field_expiries: false };
        for count in counts.split(',') {
            match count.split_once('=') {
                Some(("keys", keys)) => keyspace.keys = keys.parse().ok()?,
                // The names of Redis and of Valkey for the number of hashes with expiries of fields.
                Some(("subexpiry" | "keys_with_volatile_items", hashes)) => keyspace.has_field_expiries = hashes != "0",
                _ => {}
            }
        }
        Some(keyspace)
    }
}

/// The value of a line `name:value` in a reply to `INFO`.
fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

fn is_transient(error: &CopyError) -> bool {
    match error {
        CopyError::Unreachable { .. } => true,
        CopyError::Refused { reply, .. } => reply.split(' ').next().is_some_and(|code| TRANSIENT.contains(&code)),
        _ => false,
    }
}

/// Fails if the reply is an error, or has one among its elements, as the reply to `EXEC` may.
pub fn check(command: &'static str, reply: &Value) -> Result<(), CopyError> {
    match reply {
        Value::ServerError(error) => {
            let reply = format!("{} {}", error.code(), error.details().unwrap_or_default());
            Err(CopyError::Refused { command, reply })
        }
        Value::Array(elements) => elements.iter().try_for_each(|element| check(command, element)),
        _ => Ok(()),
    }
}

pub fn parse<T: FromRedisValue>(command: &'static str, reply: Option<Value>) -> Result<T, CopyError> {
    let reply = reply.ok_or(CopyError::BadReply { command })?;
    check(command, &reply)?;
    // The library's error would quote the reply, which may be a user's data.
    T::from_redis_value(reply).map_err(|_| CopyError::BadReply { command })
}

/// Whether the key had another type than the command needs.
pub fn is_wrong_type(reply: Option<&Value>) -> bool {
    matches!(reply, Some(Value::ServerError(error)) if error.code() == "WRONGTYPE")
}
