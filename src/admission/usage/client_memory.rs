//! The bytes that a node holds for clients, and each client's share of them.
//!
//! A share is a multiple of the memory that is still free (Choudhury, Hahne: "Dynamic Queue Length Thresholds for
//! Shared-Memory Packet Switches", IEEE/ACM ToN 6(2), 1998, section II). One client can thus use much of an idle node,
//! and any number of greedy clients leave room for a modest one.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// A connection is modest while it holds at most this part of the limit.
const MODEST_PART: i64 = 32;

/// An address or a user with modest connections may hold this multiple of the free memory: the largest share.
const MODEST_FACTOR: i64 = 7;

/// A group of connections or watches with one share of the memory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    Address(IpAddr),
    User(String),
    /// The waiting watches of the bucket with this name.
    Watches(String),
}

/// The bytes that each holder has reserved. They are signed, since a release may be entered before the reservation that
/// another thread has made.
#[derive(Debug)]
pub struct MemoryLedger {
    limit: i64,
    total: i64,
    held: BTreeMap<Holder, i64>,
    /// The bytes that addresses hold beyond the largest share. Every connection may read some requests whatever its
    /// share, so hundreds of connections can overdraw it. The overdraft must not take the room of other clients.
    overdraft: i64,
    connections: u64,
}

impl MemoryLedger {
    pub fn new(limit_bytes: u64) -> Self {
        Self {
            limit: i64::try_from(limit_bytes).unwrap_or(i64::MAX),
            total: 0,
            overdraft: 0,
            held: BTreeMap::new(),
            connections: 0,
        }
    }

    /// A number that no earlier connection has had.
    pub fn next_connection(&mut self) -> u64 {
        self.connections += 1;
        self.connections
    }

    /// The bytes that all clients hold.
    pub fn total(&self) -> u64 {
        self.total.max(0).unsigned_abs()
    }

    /// Charges `bytes` once to the total, and to each of the `holders`. Negative `bytes` are a release.
    pub fn add(&mut self, holders: &[Holder], bytes: i64) {
        self.total += bytes;
        let share_max = self.limit / (MODEST_FACTOR + 1) * MODEST_FACTOR;
        for holder in holders {
            if let Holder::Address(_) = holder {
                let before = self.held.get(holder).copied().unwrap_or(0);
                self.overdraft += (before + bytes).max(share_max) - before.max(share_max);
            }
            match self.held.get_mut(holder) {
                // The holder has released its last bytes.
                Some(held) if *held == -bytes => _ = self.held.remove(holder),
                Some(held) => *held += bytes,
                None => _ = self.held.insert(holder.clone(), bytes),
            }
        }
    }

    /// Whether a connection of these holders may take `wanted` bytes beside the `held` bytes that it has.
    pub fn has_room(&self, holders: &[Holder], held: usize, wanted: usize) -> bool {
        // Even the longest reply must fit into a node that is nearly idle.
        let wanted = (wanted as i64).min(self.limit / 4);
        let free = self.limit.saturating_sub(self.total - self.overdraft + wanted);
        let of_connection = held as i64 + wanted;
        if of_connection > free {
            return false;
        }
        holders.iter().all(|holder| {
            let factor = match holder {
                Holder::Watches(_) => 1,
                // Many clients may be behind one address, or log in as one user.
                Holder::Address(_) | Holder::User(_) if of_connection <= self.limit / MODEST_PART => MODEST_FACTOR,
                Holder::Address(_) | Holder::User(_) => 3,
            };
            self.held.get(holder).unwrap_or(&0) + wanted <= free.saturating_mul(factor)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(host: u8, user: &str) -> [Holder; 2] {
        [Holder::Address([10, 0, 0, host].into()), Holder::User(user.to_owned())]
    }

    /// One connection takes pieces of this size for as long as it may. Returns what it holds.
    fn fill(ledger: &mut MemoryLedger, holders: &[Holder], piece: usize) -> usize {
        let mut held = 0;
        while ledger.has_room(holders, held, piece) {
            ledger.add(holders, piece as i64);
            held += piece;
        }
        held
    }

    #[test]
    fn one_connection_gets_half_of_an_idle_node_and_leaves_no_entry_behind() {
        let mut ledger = MemoryLedger::new(1000);
        assert_eq!(fill(&mut ledger, &client(1, "ann"), 10), 500);
        ledger.add(&client(1, "ann"), -500);
        assert_eq!((ledger.total(), ledger.held.len()), (0, 0));
    }

    #[test]
    fn neither_more_addresses_nor_more_users_raise_a_share() {
        let by_addresses: fn(u8) -> _ = |number| client(number, "ann");
        for greedy in [by_addresses, |number| client(1, &number.to_string())] {
            let mut ledger = MemoryLedger::new(1000);
            for number in 0..100 {
                fill(&mut ledger, &greedy(number), 50);
            }
            assert_eq!(ledger.total(), 750);
            assert!(ledger.has_room(&client(200, "bob"), 0, 100));
            assert!(ledger.has_room(&client(1, "ann"), 0, 30), "a modest connection of the same client");
        }
    }

    #[test]
    fn a_client_that_overdraws_its_share_leaves_room_for_others() {
        let mut ledger = MemoryLedger::new(1000);
        ledger.add(&client(1, "ann"), 1200);
        assert!(!ledger.has_room(&client(1, "ann"), 0, 0));
        assert_eq!(fill(&mut ledger, &client(2, "bob"), 10), 60);
        ledger.add(&client(1, "ann"), -1200);
        assert_eq!(ledger.overdraft, 0);
    }

    #[test]
    fn any_number_of_greedy_clients_stay_within_the_limit() {
        let mut ledger = MemoryLedger::new(1000);
        for number in 0..200 {
            fill(&mut ledger, &client(number, &number.to_string()), 10);
        }
        assert_eq!(ledger.total(), 990);
    }
}
