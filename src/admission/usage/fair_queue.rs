//! The requests that wait for a shard, served round robin (Nagle: "On Packet Switches with Infinite Storage", RFC 970).
//!
//! ```text
//!   tenant ─┬─ connection: requests in order      tenants take turns, and so do the connections of each tenant
//!           └─ connection: …
//!   tenant ─── connection: …
//! ```
//!
//! The senders' credits and shares of memory bound the queue.

use std::collections::{BTreeMap, VecDeque};

use xxhash_rust::xxh3::xxh3_64;

use super::client_memory::Holder;
use crate::node::NodeId;
use crate::time::Moment;

/// Whether a queued request has waited for three quarters of its time, and is to be refused. A write that started with
/// less time would end in doubt.
pub fn is_too_late_to_start(arrived: Moment, deadline: Moment, now: Moment) -> bool {
    now.since(arrived) >= deadline.since(arrived) * 3 / 4
}

/// The sender of a request. The default is the flow of extensions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flow {
    /// A hash of the address and the user, so that more connections bring no more turns.
    tenant: u64,
    connection: u64,
}

impl Flow {
    /// The requests of the node's own actors, such as the gets of watches.
    pub const INTERNAL: Self = Self { tenant: 1, connection: 0 };

    /// The flow of the requests that a peer forwards, whichever of its clients have sent them.
    pub fn of_peer(NodeId(peer): NodeId) -> Self {
        Self { tenant: xxh3_64(&peer.to_be_bytes()), connection: 0 }
    }

    /// The flow of a client's connection, whose number is unique at its node.
    pub fn of(holders: &[Holder], connection: u64) -> Self {
        Self { tenant: xxh3_64(format!("{holders:?}").as_bytes()), connection }
    }
}

#[derive(Debug)]
pub struct FairQueue<T> {
    tenants: RoundRobin<RoundRobin<VecDeque<T>>>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { tenants: RoundRobin::default() }
    }
}

impl<T> FairQueue<T> {
    pub fn is_empty(&self) -> bool {
        self.tenants.queues.is_empty()
    }

    pub fn push(&mut self, flow: Flow, request: T) {
        self.tenants.entry(flow.tenant).entry(flow.connection).push_back(request);
    }

    /// The oldest request of the next connection of the next tenant.
    pub fn pop(&mut self) -> Option<T> {
        let connections = self.tenants.advance()?;
        let requests = connections.advance()?;
        let request = requests.pop_front();
        if requests.is_empty() {
            connections.remove_last();
        }
        if connections.queues.is_empty() {
            self.tenants.remove_last();
        }
        request
    }

    /// Removes the oldest requests of each connection, up to the first that has not expired.
    pub fn expire(&mut self, has_expired: impl Fn(&T) -> bool) -> Vec<T> {
        let mut expired = Vec::new();
        self.tenants.retain(|connections| {
            connections.retain(|requests| {
                while let Some(request) = requests.pop_front_if(|request| has_expired(request)) {
                    expired.push(request);
                }
                !requests.is_empty()
            });
            !connections.queues.is_empty()
        });
        expired
    }
}

#[derive(Debug)]
struct RoundRobin<Q> {
    /// The queues that are not empty, by their ids.
    queues: BTreeMap<u64, Q>,
    /// The ids in the order of their turns.
    turns: VecDeque<u64>,
}

impl<Q> Default for RoundRobin<Q> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), turns: VecDeque::new() }
    }
}

impl<Q: Default> RoundRobin<Q> {
    /// A new queue gets the last turn.
    fn entry(&mut self, id: u64) -> &mut Q {
        self.queues.entry(id).or_insert_with(|| {
            self.turns.push_back(id);
            Q::default()
        })
    }

    /// The queue whose turn it is, which then has the last turn.
    fn advance(&mut self) -> Option<&mut Q> {
        let id = self.turns.pop_front()?;
        self.turns.push_back(id);
        self.queues.get_mut(&id)
    }

    fn remove_last(&mut self) {
        if let Some(id) = self.turns.pop_back() {
            self.queues.remove(&id);
        }
    }

    fn retain(&mut self, mut keeps: impl FnMut(&mut Q) -> bool) {
        self.queues.retain(|_, queue| keeps(queue));
        if self.queues.len() < self.turns.len() {
            self.turns.retain(|id| self.queues.contains_key(id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(user: &str, connection: u64) -> Flow {
        Flow::of(&[Holder::User(user.to_owned())], connection)
    }

    #[test]
    fn a_queued_request_keeps_a_quarter_of_its_time() {
        let at = Moment::from_micros;
        assert!(!is_too_late_to_start(at(100), at(500), at(399)));
        assert!(is_too_late_to_start(at(100), at(500), at(400)));
        assert!(is_too_late_to_start(at(100), at(50), at(100)));
    }

    #[test]
    fn a_user_waits_for_one_request_of_a_user_with_many_connections() {
        let mut queue = FairQueue::default();
        for connection in 0..100 {
            queue.push(flow("greedy", connection), "greedy");
        }
        queue.push(flow("modest", 100), "modest");
        assert!([queue.pop(), queue.pop()].contains(&Some("modest")));
    }

    #[test]
    fn connections_take_turns_and_keep_the_order_of_their_requests() {
        let mut queue = FairQueue::default();
        for (connection, request) in [(1, "a1"), (1, "a2"), (1, "a3"), (2, "b1"), (2, "b2")] {
            queue.push(flow("ann", connection), request);
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, ["a1", "b1", "a2", "b2", "a3"]);
        assert!(queue.is_empty());
    }

    #[test]
    fn new_connections_do_not_starve_an_old_one() {
        let mut queue = FairQueue::default();
        queue.push(flow("proxy", 1), "first");
        queue.push(flow("proxy", 1), "second");
        let mut order = Vec::new();
        for connection in 2..5 {
            queue.push(flow("proxy", connection), "new");
            order.extend(queue.pop());
        }
        assert_eq!(order, ["first", "new", "second"]);
    }

    #[test]
    fn the_queue_skips_users_and_connections_whose_requests_have_all_expired() {
        let mut queue = FairQueue::default();
        for (user, connection, deadline) in [("ann", 1, 1), ("bob", 2, 2), ("bob", 3, 3), ("bob", 3, 9)] {
            queue.push(flow(user, connection), deadline);
        }
        assert_eq!(queue.expire(|deadline| *deadline < 5).len(), 3);
        assert_eq!(queue.pop(), Some(9));
        assert!(queue.is_empty());
    }
}
