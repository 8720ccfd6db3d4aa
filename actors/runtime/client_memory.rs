//! The one account of the bytes that a node holds for its clients, on all ports. [`MemoryLedger`] decides the shares.
//!
//! ```text
//!   ClientMemory ─ one Account for each connection ─ one Reservation for each buffer, reply or read in flight
//! ```

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::admission::usage::{Flow, Holder, MemoryLedger};
use cartwheel::limits::{MEMORY_UNIT, SESSION_READ_BYTES_MAX};
use cartwheel::message::client::RequestError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::snapshot::Locked;

/// How often a read looks for room. A wake-up at each release would favour the connection that has just released.
const LOOK_EVERY: Duration = Duration::from_millis(5);

#[derive(Clone, Debug)]
pub struct ClientMemory(Arc<Locked<MemoryLedger>>);

impl ClientMemory {
    pub fn new(limit_bytes: u64) -> Self {
        Self(Arc::new(Locked::new(MemoryLedger::new(limit_bytes))))
    }

    /// The bytes that all clients hold, without each connection's last partial [`MEMORY_UNIT`].
    pub fn total(&self) -> u64 {
        self.0.lock().total()
    }

    /// Opens the account of a connection, whose bytes also count for these holders.
    pub fn open(&self, holders: Vec<Holder>) -> Arc<Account> {
        let flow = Flow::of(&holders, self.0.lock().next_connection());
        Arc::new(Account { flow, ..Account::new(self.clone(), holders, MEMORY_UNIT) })
    }
}

/// The bytes that a node holds for one connection.
#[derive(Debug)]
pub struct Account {
    memory: ClientMemory,
    holders: Vec<Holder>,
    pub(crate) flow: Flow,
    /// The ledger has the whole units of `held`.
    unit: usize,
    held: AtomicUsize,
    /// The bytes of further reads that may begin.
    window: Arc<Semaphore>,
    /// The one watch that a connection always gets.
    first_watch: Arc<Semaphore>,
}

/// An account without a limit, for peers and extensions, which their credits bound.
impl Default for Account {
    fn default() -> Self {
        Self::new(ClientMemory::new(u64::MAX), Vec::new(), usize::MAX)
    }
}

impl Account {
    /// The name of the connection's user; `None` without a login.
    pub(crate) fn user(&self) -> Option<&str> {
        self.holders.iter().find_map(|holder| if let Holder::User(name) = holder { Some(&**name) } else { None })
    }

    pub(crate) fn address(&self) -> Option<std::net::IpAddr> {
        self.holders.iter().find_map(|holder| if let Holder::Address(address) = holder { Some(*address) } else { None })
    }

    fn new(memory: ClientMemory, holders: Vec<Holder>, unit: usize) -> Self {
        let window = Arc::new(Semaphore::new(SESSION_READ_BYTES_MAX));
        Self {
            memory,
            holders,
            flow: Flow::default(),
            unit,
            held: AtomicUsize::new(0),
            window,
            first_watch: Arc::new(Semaphore::new(1)),
        }
    }

    /// Whether the connection stays within its share if it takes `wanted` more bytes.
    pub fn has_room(&self, wanted: usize) -> bool {
        let held = self.held.load(Relaxed);
        held + wanted < self.unit || self.memory.0.lock().has_room(&self.holders, held, wanted)
    }

    /// Counts bytes that are already allocated, even beyond the client's share.
    pub fn hold(self: &Arc<Self>, bytes: usize) -> Reservation {
        let reservation = Reservation {
            account: Arc::clone(self),
            bytes: AtomicUsize::new(0),
            unspent: AtomicUsize::new(0),
            permit: None,
        };
        reservation.add(bytes);
        reservation
    }

    /// Reserves bytes now, or fails with `Overloaded`. Up to one unit is always granted.
    pub fn reserve(self: &Arc<Self>, bytes: usize) -> Result<Reservation, RequestError> {
        if bytes <= self.unit || self.has_room(bytes) { Ok(self.hold(bytes)) } else { Err(RequestError::overloaded()) }
    }

    /// Reserves the memory for a read of `len` bytes, after the connection's earlier reads. Fails with `Overloaded` if
    /// that takes longer than `wait`, and with the error of `may_wait` if there is no room: clients that waited with
    /// parts of a reply could block each other.
    pub async fn reserve_read(
        self: &Arc<Self>,
        len: usize,
        wait: Duration,
        may_wait: impl Fn() -> Result<(), RequestError>,
    ) -> Result<Reservation, RequestError> {
        let reserved = async {
            let window = Arc::clone(&self.window).acquire_many_owned(len.min(SESSION_READ_BYTES_MAX) as u32).await;
            // The record and its encoded reply exist together.
            while !self.has_room(2 * len) {
                may_wait()?;
                sleep(LOOK_EVERY).await;
            }
            let mut reservation = self.hold(2 * len);
            reservation.unspent = AtomicUsize::new(2 * len);
            reservation.permit = window.ok();
            Ok(reservation)
        };
        timeout(wait, reserved).await.map_err(|_| RequestError::overloaded())?
    }

    /// Reserves the memory of a watch that waits, or fails with `Overloaded`. The bytes count for the bucket, and not for
    /// the connection, whose other requests must not wait for a long poll.
    pub(crate) fn reserve_watch(&self, bucket: &str, bytes: usize) -> Result<Reservation, RequestError> {
        let holders = [&self.holders[..], &[Holder::Watches(bucket.to_owned())]].concat();
        let of_watch = Arc::new(Self::new(self.memory.clone(), holders, 1));
        if bytes < MEMORY_UNIT
            && let Ok(permit) = Arc::clone(&self.first_watch).try_acquire_owned()
        {
            let mut reservation = of_watch.hold(bytes);
            reservation.permit = Some(permit);
            return Ok(reservation);
        }
        of_watch.reserve(bytes)
    }

    /// Updates the shared ledger, which counts only whole units, after `held` has changed from `before` to `after`.
    fn enter(&self, before: usize, after: usize) {
        if before.max(after) < self.unit {
            return;
        }
        let units = (after / self.unit) as i64 - (before / self.unit) as i64;
        if units != 0 {
            self.memory.0.lock().add(&self.holders, units * self.unit as i64);
        }
    }
}

/// Bytes of an account, until this value is dropped.
#[derive(Debug)]
pub struct Reservation {
    account: Arc<Account>,
    bytes: AtomicUsize,
    /// The bytes of [`Account::reserve_read`] that no reply has taken yet.
    unspent: AtomicUsize,
    permit: Option<OwnedSemaphorePermit>,
}

impl Reservation {
    pub fn account(&self) -> &Arc<Account> {
        &self.account
    }

    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Whether the reservation was made for reads, which then need none of their own.
    pub(crate) fn is_for_reads(&self) -> bool {
        self.permit.is_some()
    }

    /// Takes the bytes of a reply from those that were reserved for reads. Returns false if too few are left.
    pub(crate) fn spend(&self, bytes: usize) -> bool {
        self.unspent.try_update(Relaxed, Relaxed, |unspent| unspent.checked_sub(bytes)).is_ok()
    }

    /// Counts more bytes, even beyond the client's share.
    pub fn add(&self, bytes: usize) {
        if bytes > 0 {
            self.bytes.fetch_add(bytes, Relaxed);
            let before = self.account.held.fetch_add(bytes, Relaxed);
            self.account.enter(before, before + bytes);
        }
    }

    pub fn release(&self, bytes: usize) {
        if bytes > 0 {
            self.bytes.fetch_sub(bytes, Relaxed);
            let before = self.account.held.fetch_sub(bytes, Relaxed);
            self.account.enter(before, before - bytes);
        }
    }

    /// Sets the counted bytes, even beyond the client's share. No other thread may change the reservation meanwhile.
    pub fn set(&self, bytes: usize) {
        let before = self.bytes();
        if bytes > before { self.add(bytes - before) } else { self.release(before - bytes) }
    }

    /// Keeps the reservation until the last reference to `bytes` is dropped.
    pub fn attach_to(self, bytes: Bytes) -> Bytes {
        if bytes.len() < MEMORY_UNIT { bytes } else { Bytes::from_owner(Counted { bytes, _reservation: self }) }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

struct Counted {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_counted_in_whole_units_until_its_bytes_are_dropped() {
        let memory = ClientMemory::new(0);
        let account = memory.open(Vec::new());
        let buffer = account.hold(MEMORY_UNIT - 1);
        assert!(memory.total() == 0 && account.has_room(0));
        buffer.set(2 * MEMORY_UNIT + 1);
        let bytes = buffer.attach_to(vec![0; MEMORY_UNIT].into()).slice(..1);
        assert!(memory.total() == 2 * MEMORY_UNIT as u64 && !account.has_room(0));
        drop(bytes);
        assert_eq!(memory.total(), 0);
    }

    #[test]
    fn the_watches_of_one_bucket_leave_room_for_those_of_another() {
        let account = ClientMemory::new(1000).open(vec![Holder::User("ann".to_owned())]);
        let watches = Vec::from_iter(std::iter::from_fn(|| account.reserve_watch("busy", 10).ok()));
        assert_eq!(watches.len(), 50);
        assert!(account.reserve_watch("other", 10).is_ok());
    }
}
