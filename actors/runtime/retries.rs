//! Sends requests until their [`Retries`] have ended.

use cartwheel::coordination::retries::{Attempt, Retries, RetryPolicy, RetryRule};
use cartwheel::message::client::RequestError;
use tokio::time::{Instant, sleep};

/// Sends and retries `requests` requests, and returns the last outcome of each. `send` must return one outcome for each
/// attempt.
pub async fn retry_all<T>(
    policy: RetryPolicy,
    requests: usize,
    rule: impl Fn(usize, &RequestError) -> RetryRule,
    mut send: impl AsyncFnMut(&[Attempt]) -> Vec<Result<T, RequestError>>,
) -> Vec<Result<T, RequestError>> {
    let began = Instant::now();
    let mut retries = Retries::new(policy, requests);
    loop {
        let outcomes = send(retries.due()).await;
        match retries.advance(outcomes, began.elapsed(), &rule) {
            Some(backoff) => sleep(backoff).await,
            None => return retries.into_outcomes(),
        }
    }
}

/// Like [`retry_all`], for one request.
pub async fn retry<T>(
    policy: RetryPolicy,
    rule: impl Fn(&RequestError) -> RetryRule,
    mut send: impl AsyncFnMut() -> Result<T, RequestError>,
) -> Result<T, RequestError> {
    retry_all(policy, 1, |_, error| rule(error), async |_| vec![send().await]).await.remove(0)
}
