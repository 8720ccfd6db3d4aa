//! The connections of one listener, and their eviction when the listener is full.
//!
//! ```text
//!   up to 3/4 full    no connection is closed, however long it is idle
//!   over 3/4          connections past the idle timeout are closed, the longest idle first
//!   full              a new connection replaces one of the address with the most connections:
//!                       1. one before its handshake
//!                       2. the longest idle one
//!                       3. a busy one, if the new connection's address has fewer
//!                     or is refused if there is none
//! ```
//!
//! A client address with fewer connections than another address is therefore always admitted.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use crate::time::Moment;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    pub connections_max: usize,
    /// The idle timeout while the table is over 3/4 full.
    pub idle_timeout: Duration,
}

/// A connection in the table. The tasks that serve the connection share this state, so requests never lock the table.
pub trait Connection {
    fn activity(&self, now: Moment) -> Activity;
}

impl<C: Connection> Connection for Arc<C> {
    fn activity(&self, now: Moment) -> Activity {
        C::activity(self, now)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The handshake is not complete.
    Silent,
    /// No request has been in flight since this moment.
    Idle(Moment),
    /// A request is in flight, or a reply is unread.
    Busy,
}

/// The id of a connection in a table; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(u64);

#[derive(Debug, PartialEq, Eq)]
pub struct Admitted<C> {
    /// The connection's id, for [`Connections::remove`].
    pub id: ConnectionId,
    /// The evicted connection; the caller must close it.
    pub replaced: Option<C>,
}

#[derive(Debug)]
pub struct Connections<C> {
    limits: ConnectionLimits,
    next: u64,
    entries: BTreeMap<ConnectionId, Entry<C>>,
    /// The connections of each address in eviction order, as of the last check. Activity only moves a connection
    /// towards the end of its queue, so only the first connection has to be checked again.
    queues: BTreeMap<ClientAddress, BTreeSet<Rank>>,
}

#[derive(Debug)]
struct Entry<C> {
    address: ClientAddress,
    rank: Rank,
    connection: C,
}

/// The eviction order: connections without a handshake come first, followed by the least recently active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    identified: bool,
    active: Moment,
    id: ConnectionId,
}

impl<C: Connection> Connections<C> {
    pub fn new(limits: ConnectionLimits) -> Self {
        Self { limits, next: 0, entries: BTreeMap::new(), queues: BTreeMap::new() }
    }

    /// Admits a new connection, evicting another if the table is full. Returns `None` if the new one is refused.
    pub fn admit(&mut self, address: ClientAddress, connection: C, now: Moment) -> Option<Admitted<C>> {
        let mut replaced = None;
        if self.entries.len() >= self.limits.connections_max {
            let victim = self.victim(address, now)?;
            replaced = self.remove(victim);
        }
        let id = ConnectionId(self.next);
        self.next += 1;
        let rank = Rank { identified: false, active: now, id };
        self.queues.entry(address).or_default().insert(rank);
        let entry = Entry { address, rank, connection };
        self.entries.insert(id, entry);
        Some(Admitted { id, replaced })
    }

    /// Removes an ended connection. Returns `None` if the connection was already evicted.
    pub fn remove(&mut self, id: ConnectionId) -> Option<C> {
        let entry = self.entries.remove(&id)?;
        if let Some(queue) = self.queues.get_mut(&entry.address) {
            queue.remove(&entry.rank);
            if queue.is_empty() {
                self.queues.remove(&entry.address);
            }
        }
        Some(entry.connection)
    }

    /// Removes connections past the idle timeout, the longest idle first, until the table is at most 3/4 full.
    pub fn sweep(&mut self, now: Moment) -> Vec<C> {
        let scarce_from = self.limits.connections_max / 4 * 3;
        let surplus = self.entries.len().saturating_sub(scarce_from);
        if surplus == 0 {
            return Vec::new();
        }
        let overdue = self.entries.iter().filter_map(|(id, entry)| {
            let Activity::Idle(since) = entry.connection.activity(now) else {
                return None;
            };
            (now.since(since) > self.limits.idle_timeout).then_some((since, *id))
        });
        let mut overdue: Vec<_> = overdue.collect();
        overdue.sort_unstable();
        overdue.into_iter().take(surplus).filter_map(|(_, id)| self.remove(id)).collect()
    }

    pub fn of(&self, address: ClientAddress) -> usize {
        self.queues.get(&address).map_or(0, BTreeSet::len)
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Chooses the connection to evict for a new connection from `newcomer`. The new connection is included in its
    /// address's count, or two addresses with equal counts would keep evicting each other's busy connections.
    fn victim(&mut self, newcomer: ClientAddress, now: Moment) -> Option<ConnectionId> {
        let own = self.of(newcomer) + 1;
        let most = self.queues.values().map(BTreeSet::len).max()?.max(own);
        let queues = self.queues.iter();
        let crowded = queues.filter(|(address, queue)| queue.len() + usize::from(**address == newcomer) == most);
        let crowded: Vec<_> = crowded.map(|(address, _)| *address).collect();
        let idle = crowded.iter().filter_map(|address| self.longest_idle(*address, now));
        match idle.min() {
            Some(rank) => Some(rank.id),
            None if own < most => self.queues.get(crowded.first()?)?.first().map(|rank| rank.id),
            None => None,
        }
    }

    /// The first non-busy connection of an address. Busy connections move to the end of the queue, so that the next
    /// search does not begin with them.
    fn longest_idle(&mut self, address: ClientAddress, now: Moment) -> Option<Rank> {
        let queue = self.queues.get_mut(&address)?;
        let mut busy = Vec::new();
        let found = loop {
            let Some(known) = queue.pop_first() else {
                break None;
            };
            let Some(entry) = self.entries.get_mut(&known.id) else {
                continue;
            };
            let activity = entry.connection.activity(now);
            entry.rank = known.after(activity, now);
            if activity == Activity::Busy {
                busy.push(entry.rank);
                continue;
            }
            queue.insert(entry.rank);
            // The rank was up to date, so this connection really is first.
            if entry.rank <= known {
                break Some(entry.rank);
            }
        };
        queue.extend(busy);
        found
    }
}

impl Rank {
    /// The connection's eviction rank, updated for its current activity.
    fn after(self, activity: Activity, now: Moment) -> Self {
        let (identified, active) = match activity {
            Activity::Silent => (false, self.active),
            Activity::Idle(since) => (true, since),
            Activity::Busy => (true, now),
        };
        Self { identified, active, ..self }
    }
}

/// An IPv4 address, or the /64 network of an IPv6 address: one client usually owns a whole /64 and could
/// otherwise use a new address each time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientAddress(IpAddr);

/// The mask for the upper 64 bits of an IPv6 address.
const NETWORK: u128 = !0 << 64;

impl From<IpAddr> for ClientAddress {
    fn from(address: IpAddr) -> Self {
        // A dual-stack socket reports IPv4 clients as ::ffff:a.b.c.d.
        Self(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & NETWORK).into(),
            address => address,
        })
    }
}

/// The minimum interval between two log lines.
const INTERVAL: Duration = Duration::from_secs(60);

/// The counts since the last log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Connections that were evicted.
    pub closed: u64,
    pub refused: u64,
}

/// Counts events between two log lines.
#[derive(Debug, Default)]
pub struct Notices {
    pending: Summary,
    last: Option<Moment>,
}

impl Notices {
    /// Adds to the counts. Returns the summary to log, if one is due.
    pub fn add(&mut self, closed: u64, refused: u64, now: Moment) -> Option<Summary> {
        self.pending.closed += closed;
        self.pending.refused += refused;
        let due = self.last.is_none_or(|last| now.since(last) >= INTERVAL);
        if !due || self.pending == Summary::default() {
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.pending))
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    use std::cell::Cell;
    use std::net::{IpAddr, Ipv4Addr};

    impl Connection for &Cell<Activity> {
        fn activity(&self, _: Moment) -> Activity {
            self.get()
        }
    }

    const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    fn address(last: u8) -> ClientAddress {
        IpAddr::from(Ipv4Addr::new(127, 0, 0, last)).into()
    }

    fn connections<'a>(connections_max: usize) -> Connections<&'a Cell<Activity>> {
        Connections::new(ConnectionLimits { connections_max, idle_timeout: IDLE_TIMEOUT })
    }

    /// Fills a table with connections of one address. Returns the index of the one that a new connection
    /// replaces, or `None` if that is refused.
    fn replaced(activities: &[Activity], newcomer: ClientAddress) -> Option<usize> {
        let cells: Vec<_> = activities.iter().copied().map(Cell::new).collect();
        let mut table = connections(cells.len());
        for cell in &cells {
            table.admit(address(1), cell, at(0)).unwrap();
        }
        let new = Cell::new(Activity::Silent);
        let replaced = table.admit(newcomer, &new, at(100))?.replaced.unwrap();
        assert_eq!(table.len(), cells.len());
        cells.iter().position(|cell| std::ptr::eq(cell, replaced))
    }

    #[test]
    fn eviction_takes_silent_connections_first_then_idle_then_busy_ones() {
        use Activity::{Busy, Idle, Silent};
        let other = address(2);
        assert_eq!(replaced(&[Busy, Idle(at(1)), Silent], other), Some(2));
        assert_eq!(replaced(&[Busy, Idle(at(9)), Idle(at(8))], other), Some(2));
        assert_eq!(replaced(&[Busy, Busy], other), Some(0));
    }

    #[test]
    fn the_address_with_the_most_connections_evicts_no_busy_connection() {
        use Activity::{Busy, Idle};
        assert_eq!(replaced(&[Busy, Idle(at(1))], address(1)), Some(1));
        assert_eq!(replaced(&[Busy, Busy], address(1)), None);
        assert_eq!(replaced(&[Busy], address(2)), None, "one each is a tie");
    }

    #[test]
    fn idle_connections_are_closed_only_while_connections_are_scarce() {
        let cells: Vec<_> = (0..8).map(|since| Cell::new(Activity::Idle(at(since)))).collect();
        let mut table = connections(8);
        for (number, cell) in cells.iter().enumerate() {
            let closed = table.sweep(at(1000)).len();
            assert_eq!(closed, usize::from(number > 6), "{number} connections");
            table.admit(address(1), cell, at(0)).unwrap();
        }
        let recent = at(7).after(IDLE_TIMEOUT);
        assert_eq!(table.sweep(recent).len(), 1, "down to six");
        assert_eq!(table.sweep(recent).len(), 0);
    }

    #[test]
    fn removing_an_evicted_connection_has_no_effect() {
        let cells = [Activity::Silent; 2].map(Cell::new);
        let mut table = connections(1);
        let first = table.admit(address(1), &cells[0], at(0)).unwrap();
        let second = table.admit(address(2), &cells[1], at(1)).unwrap();
        assert!(second.replaced.is_some());
        assert!(table.remove(first.id).is_none());
        assert!(table.remove(second.id).is_some());
        assert!(table.is_empty());
    }

    fn parsed(text: &str) -> ClientAddress {
        text.parse::<IpAddr>().unwrap().into()
    }

    #[test]
    fn ipv6_addresses_of_one_network_are_one_client() {
        assert_eq!(parsed("2001:db8::1"), parsed("2001:db8::ffff:1"));
        assert_ne!(parsed("2001:db8::1"), parsed("2001:db8:0:1::1"));
    }

    #[test]
    fn ipv4_addresses_are_compared_whole_in_both_notations() {
        assert_ne!(parsed("10.0.0.1"), parsed("10.0.0.2"));
        assert_eq!(parsed("::ffff:10.0.0.1"), parsed("10.0.0.1"));
    }

    #[test]
    fn refused_and_evicted_connections_are_summed_up_in_one_log_line_per_minute() {
        let mut notices = Notices::default();
        let at = |seconds| Moment::default().after(Duration::from_secs(seconds));
        let summary = |closed, refused| Some(Summary { closed, refused });
        assert_eq!(notices.add(0, 0, at(0)), None);
        assert_eq!(notices.add(0, 1, at(0)), summary(0, 1));
        for second in 1..60 {
            assert_eq!(notices.add(1, 2, at(second)), None);
        }
        assert_eq!(notices.add(0, 0, at(60)), summary(59, 118));
        assert_eq!(notices.add(0, 0, at(300)), None);
    }
}
