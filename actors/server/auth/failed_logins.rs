//! The latest failed logins. A repeat of one is no new guess, and so need not delay other logins.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::runtime::Locked;

/// The most remembered logins. A forgotten one costs its address and user one more turn of a second.
const REMEMBERED_MAX: usize = 1024;

/// The shortest interval between two log lines for the same failed login.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// The keyed digest of each failed login, with the time of its last log line.
#[derive(Debug, Default)]
pub(super) struct FailedLogins(Locked<VecDeque<(u128, Instant)>>);

pub(super) struct Repeat {
    pub(super) is_logged: bool,
}

impl FailedLogins {
    pub(super) fn remember(&self, digest: u128) {
        let mut failed = self.0.lock();
        failed.truncate(REMEMBERED_MAX - 1);
        failed.push_front((digest, Instant::now()));
    }

    /// `None` if the login is a new guess.
    pub(super) fn repeat(&self, digest: u128) -> Option<Repeat> {
        let mut failed = self.0.lock();
        let (_, logged) = failed.iter_mut().find(|(own, _)| *own == digest)?;
        let is_logged = logged.elapsed() >= LOG_INTERVAL;
        if is_logged {
            *logged = Instant::now();
        }
        Some(Repeat { is_logged })
    }
}
