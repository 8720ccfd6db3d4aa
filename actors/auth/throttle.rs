//! The throttle of password logins: one attempt at a time for each client address and name.
//!
//! A wrong guess keeps its turn for a second, so an address has one guess per second at a user's password. Other
//! addresses, other users and open connections don't wait. The throttle does not know which names are users, so its
//! timing can't show them.
//!
//! There is no lockout, which would let anyone lock out any user.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::admission::ClientAddress;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

use crate::runtime::Locked;

/// The most addresses with a login in progress.
const ADDRESSES_MAX: usize = 4096;

/// The most names with a login in progress from one address.
const NAMES_MAX: usize = 256;

/// The longest wait in a queue: longer than one failed attempt, and shorter than a client's connect timeout.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(1500);

#[derive(Debug, Default)]
pub(super) struct Throttle(InUse<ClientAddress, AddressQueues>);

#[derive(Debug, Default)]
struct AddressQueues {
    /// By the keyed digest of the name.
    names: InUse<u128, Mutex<()>>,
    /// An address waits for one password hash at a time, so that its many names don't delay other addresses.
    hashes: Mutex<()>,
}

/// The turn of one attempt, which lasts until this value is dropped.
pub(super) struct Turn {
    address: Arc<AddressQueues>,
    _name: OwnedMutexGuard<()>,
}

impl Throttle {
    /// Waits for the turn of an attempt. `None` under overload.
    pub(super) async fn turn(&self, address: ClientAddress, name: u128) -> Option<Turn> {
        let address = self.0.get(address, ADDRESSES_MAX)?;
        let queue = address.names.get(name, NAMES_MAX)?;
        let name = tokio::time::timeout(QUEUE_TIMEOUT, queue.lock_owned()).await;
        Some(Turn { address, _name: name.ok()? })
    }
}

impl Turn {
    /// Computes a password hash after the earlier hashes of this address. `None` under overload, and only after a wait
    /// that is longer than the penalty of a wrong guess.
    pub(super) async fn hash<T>(&self, hash: impl Future<Output = T>) -> Option<T> {
        let queue = tokio::time::timeout(QUEUE_TIMEOUT, self.address.hashes.lock());
        let _first = queue.await.ok()?;
        Some(hash.await)
    }
}

/// A bounded map whose values exist while they are in use.
#[derive(Debug)]
struct InUse<K, V>(Locked<BTreeMap<K, Weak<V>>>);

impl<K, V> Default for InUse<K, V> {
    fn default() -> Self {
        Self(Locked::default())
    }
}

impl<K: Ord, V: Default> InUse<K, V> {
    /// The value of a key, or a new value. `None` if `limit` other values are in use.
    fn get(&self, key: K, limit: usize) -> Option<Arc<V>> {
        let mut values = self.0.lock();
        if let Some(value) = values.get(&key).and_then(Weak::upgrade) {
            return Some(value);
        }
        if values.len() >= limit {
            values.retain(|_, value| value.strong_count() > 0);
        }
        let value = (values.len() < limit).then(Arc::default)?;
        values.insert(key, Arc::downgrade(&value));
        Some(value)
    }
}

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

    /// Looks up an earlier failure of this login, and whether to log the repeat; `None` if the login is a new guess.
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

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_login_throttle_refuses_only_an_address_that_tries_too_many_user_names() {
        let throttle = Throttle::default();
        let [flooder, other] = [1, 2].map(|host| IpAddr::from([10, 0, 0, host]).into());
        let mut turns = Vec::new();
        for name in 1..=NAMES_MAX as u128 {
            turns.push(throttle.turn(flooder, name).await.unwrap());
        }
        assert!(throttle.turn(flooder, 0).await.is_none());
        assert!(throttle.turn(flooder, 1).await.is_none());
        assert!(throttle.turn(other, 1).await.is_some());
        turns.pop();
        assert!(throttle.turn(flooder, 0).await.is_some());
    }
}
