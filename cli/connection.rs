//! The cluster of a command, and its client: one thread, one connection per endpoint.

use std::future::Future;
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use cartwheel::config::is_address;
use cartwheel_client::{Client, ClientBuilder, ClusterId, Error};
use clap::Args;
use tokio::time::{Instant, sleep};

use crate::error::failure::Failure;
use crate::output;

/// Client name in the logs of the nodes.
const NAME: &str = concat!("cartwheel command line ", env!("CARGO_PKG_VERSION"));

/// How long a waiting command tolerates failed polls, and the interval between its retries.
pub const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_AGAIN: Duration = Duration::from_secs(5);

const ENDPOINTS: &str = "CARTWHEEL_ENDPOINTS";

// This struct has no doc comment, because clap would show that comment instead of the command's own help.
#[derive(Debug, Args)]
pub struct OnCluster<C: Args> {
    #[command(flatten)]
    pub target: Target,
    #[command(flatten)]
    pub command: C,
}

/// Endpoints and timeout of a command.
#[derive(Clone, Debug, Args)]
pub struct Target {
    /// Client addresses of the cluster's nodes, as HOST:PORT; if one does not reply, the next is tried
    #[arg(
        long = "endpoint",
help_heading = "Connection",
        global = true,
        env = ENDPOINTS,
        value_name = "ADDRESS",
        value_delimiter = ',',
        default_value = "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420"
    )]
    pub endpoints: Vec<Endpoint>,
    /// Id of the cluster (cluster.id); nodes of another cluster count as down [default: that of the first node to reply]
    #[arg(long, help_heading = "Connection", global = true, env = "CARTWHEEL_CLUSTER", value_name = "ID")]
    cluster: Option<ClusterId>,
    /// The cluster of the command's first client, which all its later clients must reach too.
    #[arg(skip)]
    first_cluster: Arc<OnceLock<ClusterId>>,
    /// Timeout of a request with its retries, such as 500ms or 30s, at most 1m; a bare number is milliseconds
    #[arg(
        long = "timeout",
help_heading = "Connection",
        global = true,
        value_name = "DURATION",
        default_value = "5s",
        value_parser = timeout_ms
    )]
    pub timeout_ms: u32,
    #[command(flatten)]
    pub credentials: crate::credentials::Credentials,
}

fn timeout_ms(text: &str) -> Result<u32, String> {
    let expected = "give 1ms to 1m, such as 500ms or 30s";
    match text.parse().or_else(|_| cartwheel::units::millis(text)) {
        Ok(millis @ 1..=60_000) => Ok(millis as u32),
        Ok(_) => Err(expected.to_owned()),
        Err(bad) => Err(bad.or_expected(expected)),
    }
}

impl Target {
    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.into())
    }

    /// Connects to all endpoints. A command begins with this call, which fixes its cluster.
    pub async fn connect(&self) -> Result<Client, Failure> {
        let client = self.builder(&self.endpoints)?.build().await?;
        self.first_cluster.get_or_init(|| client.cluster_id());
        Ok(client)
    }

    pub fn builder(&self, endpoints: &[Endpoint]) -> Result<ClientBuilder, Failure> {
        let mut builder = self.credentials.builder()?.endpoints(endpoints.iter().map(Endpoint::as_str));
        if let Some(cluster) = self.cluster.or(self.first_cluster.get().copied()) {
            builder = builder.cluster(cluster);
        }
        Ok(builder.timeout(self.timeout()).connect_timeout(self.timeout()).name(NAME))
    }

    /// Connects to one member, with another timeout. A command has connected before, so the credentials are loaded.
    pub async fn connect_member(&self, address: &str, patience: Duration) -> Result<Client, Error> {
        let builder = self.builder(&[]).map_err(|_| Error::NoEndpoints)?.endpoints([address]);
        builder.timeout(patience).connect_timeout(patience).build().await
    }
}

/// Retries a failed poll of the cluster: a long wait must not end because one node restarts.
pub async fn patiently<T>(look: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let began = Instant::now();
    loop {
        match look().await {
            Err(error) if began.elapsed() < PATIENCE => output::note(&format!("waiting: {error}")),
            outcome => return outcome,
        }
        sleep(LOOK_AGAIN).await;
    }
}

/// Runs an asynchronous command on a runtime of one thread.
pub fn block_on<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = { runtime }.enable_all().build().map_err(cannot_start)?;
    runtime.block_on(command)
}

fn cannot_start(cause: io::Error) -> Failure {
    Failure::Runtime { cause }
}

/// Client address, as host:port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint(String);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not host:port with a port from 1 to 65535, as in 127.0.0.1:7400 or [::1]:7400")]
pub struct BadEndpoint {
    text: String,
}

impl FromStr for Endpoint {
    type Err = BadEndpoint;

    fn from_str(text: &str) -> Result<Self, BadEndpoint> {
        let text = text.trim();
        if is_address(text) { Ok(Self(text.to_owned())) } else { Err(BadEndpoint { text: text.to_owned() }) }
    }
}

impl Endpoint {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Waits for a look that fails so many times. Returns whether it succeeded, and the time that has passed.
    async fn wait_for_failing(times: u32) -> (bool, Duration) {
        let (left, began) = (Cell::new(times), Instant::now());
        let look = async || match left.replace(left.get().saturating_sub(1)) {
            0 => Ok(()),
            _ => Err(Failure::AllEnded),
        };
        (patiently(look).await.is_ok(), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_tolerates_failures_for_one_minute() {
        assert_eq!(wait_for_failing(2).await, (true, 2 * LOOK_AGAIN));
        assert_eq!(wait_for_failing(u32::MAX).await, (false, PATIENCE));
    }

    #[test]
    fn an_endpoint_is_host_and_port() {
        for text in ["127.0.0.1:7400", " [::1]:1", "node-1.example:65535"] {
            assert!(text.parse::<Endpoint>().is_ok(), "{text}");
        }
        for text in ["", "localhost", "http://127.0.0.1:7400", "::1:7400"] {
            let refusal = text.parse::<Endpoint>().unwrap_err().to_string();
            assert!(refusal.starts_with(&format!("{text:?} is not host:port")), "{refusal}");
        }
    }
}
