//! Client construction from the arguments: one thread, one connection per endpoint.

use std::future::Future;
use std::io;
use std::time::Duration;

use cartwheel_client::{Client, ClientBuilder};

use crate::arguments::Target;
use crate::endpoint::Endpoint;
use crate::failure::Failure;

/// Client name in the logs of the nodes.
const NAME: &str = concat!("cartwheel command line ", env!("CARGO_PKG_VERSION"));

impl Target {
    /// The timeout of a request.
    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.into())
    }

    /// Connects to all endpoints.
    pub async fn connect(&self) -> Result<Client, Failure> {
        self.connect_to(&self.endpoints).await
    }

    /// Connects to these endpoints, with the timeout of this target.
    pub async fn connect_to(&self, endpoints: &[Endpoint]) -> Result<Client, Failure> {
        Ok(self.builder(endpoints).build().await?)
    }

    /// The builder of such a client.
    pub fn builder(&self, endpoints: &[Endpoint]) -> ClientBuilder {
        Client::builder()
            .endpoints(endpoints.iter().map(Endpoint::as_str))
            .timeout(self.timeout())
            .connect_timeout(self.timeout())
            .name(NAME)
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
