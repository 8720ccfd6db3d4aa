//! Failures of a system test, and waits with an end.

use std::time::{Duration, Instant};

/// A failure ends the system test, and only people read it.
pub type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Longer than the removal of a million tombstones takes with default settings.
const PATIENCE: Duration = Duration::from_secs(1200);

const POLL: Duration = Duration::from_millis(200);

/// A wait says what it waits for after each such time.
const REPORT_EVERY: Duration = Duration::from_secs(60);

/// Fails with the message unless the condition holds.
pub fn ensure(holds: bool, message: impl Into<String>) -> Outcome {
    holds.then_some(()).ok_or_else(|| message.into().into())
}

/// Repeats an attempt until it succeeds.
pub async fn until<T>(mut attempt: impl AsyncFnMut() -> Outcome<T>) -> Outcome<T> {
    let (began, mut report_at) = (Instant::now(), REPORT_EVERY);
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if began.elapsed() > PATIENCE => {
                return Err(format!("after {PATIENCE:?}: {error}").into());
            }
            Err(error) if began.elapsed() > report_at => {
                eprintln!("waiting for {report_at:?}: {error}");
                report_at += REPORT_EVERY;
            }
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}
