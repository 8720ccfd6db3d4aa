//! Name lookups apart from connecting. A lookup outlives the attempt to connect that has begun it, and the last
//! addresses of a name serve while its name server is slow or down.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::SetOnce;

use super::snapshot::Locked;

/// How long a connection waits for new addresses before it takes the last ones.
const PATIENCE: Duration = Duration::from_millis(100);

/// The names are those of members and seeds, so they are few.
#[derive(Clone, Debug, Default)]
pub(super) struct Resolver(Arc<Locked<BTreeMap<String, Name>>>);

#[derive(Debug, Default)]
struct Name {
    /// The result of the last successful lookup.
    addresses: Vec<SocketAddr>,
    /// The last lookup, whose outcome is unset while it runs.
    lookup: Option<Arc<SetOnce<Result<(), String>>>>,
}

impl Resolver {
    /// The addresses of a `host:port`. `look_up` runs as a task of its own, unless a lookup of the name is running.
    pub(super) async fn resolve(
        &self,
        name: &str,
        look_up: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }
        let lookup = self.refresh(name.to_owned(), look_up);
        if self.addresses(name).is_empty() {
            lookup.wait().await.clone().map_err(io::Error::other)?;
        } else {
            let _ = tokio::time::timeout(PATIENCE, lookup.wait()).await;
        }
        Ok(self.addresses(name))
    }

    fn addresses(&self, name: &str) -> Vec<SocketAddr> {
        self.0.lock().get(name).map(|known| known.addresses.clone()).unwrap_or_default()
    }

    fn refresh(
        &self,
        name: String,
        look_up: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> Arc<SetOnce<Result<(), String>>> {
        let mut names = self.0.lock();
        let last = &mut names.entry(name.clone()).or_default().lookup;
        if let Some(running) = last
            && !running.initialized()
        {
            return Arc::clone(running);
        }
        let lookup = Arc::clone(last.insert(Arc::default()));
        let (resolver, ended) = (self.clone(), Arc::clone(&lookup));
        tokio::spawn(async move {
            let outcome =
                look_up.await.map(|addresses| resolver.0.lock().entry(name).or_default().addresses = addresses);
            // Only this task sets the outcome.
            let _ = ended.set(outcome.map_err(|error| error.to_string()));
        });
        lookup
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{sleep, timeout};

    use super::*;

    #[test]
    fn a_slow_or_failing_name_server_costs_one_attempt_and_a_new_address_is_found() {
        let resolver = Resolver::default();
        // A link has a second for each attempt.
        let attempt = async |lookup_ms, port: Option<u16>| {
            let look_up = async move {
                sleep(Duration::from_millis(lookup_ms)).await;
                Ok(vec![SocketAddr::from(([10, 0, 0, 1], port.ok_or(io::ErrorKind::TimedOut)?))])
            };
            let resolved = timeout(Duration::from_secs(1), resolver.resolve("db-1:7401", look_up)).await;
            sleep(Duration::from_secs(2)).await;
            Some(resolved.ok()?.ok()?[0].port())
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        runtime.block_on(async {
            assert_eq!(attempt(1, None).await, None);
            assert_eq!(attempt(1500, Some(1)).await, None);
            assert_eq!(attempt(1500, Some(2)).await, Some(1));
            assert_eq!(attempt(1, None).await, Some(2));
            assert_eq!(attempt(1, Some(3)).await, Some(3));
        });
    }
}
