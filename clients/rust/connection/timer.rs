//! Timer of a connection. All requests share one timer, since a timer per request would cost more CPU time than the
//! request itself.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::Connection;
use crate::connection_error::ConnectionError;

impl Connection {
    /// Ends calls at their deadlines. Returns an error when the node has sent nothing for `patience`.
    pub(super) async fn watch(&self, patience: Duration) -> ConnectionError {
        loop {
            self.next_deadline().await;
            let quiet = self.calls().expire(Instant::now());
            if quiet >= patience {
                return ConnectionError::Silent { quiet };
            }
        }
    }

    async fn next_deadline(&self) {
        loop {
            let armed = self.calls().armed();
            let Some(deadline) = armed else {
                self.rearmed.notified().await;
                continue;
            };
            tokio::select! {
                biased;
                () = sleep_until(deadline) => return,
                () = self.rearmed.notified() => {}
            }
        }
    }
}
