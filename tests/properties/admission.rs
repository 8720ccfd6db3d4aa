//! `Connections` against a twin that looks at every connection each time.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::time::Duration;

use cartwheel::admission::{Activity, ClientAddress, Connection, ConnectionId, ConnectionLimits, Connections};
use cartwheel::time::Moment;
use proptest::prelude::*;

const CONNECTIONS_MAX: usize = 6;
const ADDRESSES: u8 = 4;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A connection from this address.
    Arrive(u8),
    /// A request of one of the connections begins.
    Begin(usize),
    /// One of them has nothing in flight any more.
    End(usize),
    Leave(usize),
}

/// A connection that the test drives.
#[derive(Clone, Debug)]
struct Driven(Rc<Cell<Activity>>);

impl Connection for Driven {
    fn activity(&self, _: Moment) -> Activity {
        self.0.get()
    }
}

struct Known {
    address: u8,
    arrived: Moment,
    activity: Rc<Cell<Activity>>,
    id: ConnectionId,
}

fn address(last: u8) -> ClientAddress {
    IpAddr::from(Ipv4Addr::new(10, 0, 0, last)).into()
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => (0..ADDRESSES).prop_map(Step::Arrive),
        2 => (0..CONNECTIONS_MAX).prop_map(Step::Begin),
        2 => (0..CONNECTIONS_MAX).prop_map(Step::End),
        1 => (0..CONNECTIONS_MAX).prop_map(Step::Leave),
    ];
    prop::collection::vec(step, 0..80)
}

fn count(known: &[Known], address: u8) -> usize {
    known.iter().filter(|known| known.address == address).count()
}

/// Which connections may be replaced by one of this address.
fn replaceable(known: &[Known], newcomer: u8) -> Vec<usize> {
    let count = |address| count(known, address) + usize::from(address == newcomer);
    let most = (0..ADDRESSES).map(count).max().unwrap_or(0);
    let crowded = (0..known.len()).filter(|at| count(known[*at].address) == most);
    let idle = crowded.clone().filter_map(|at| match known[at].activity.get() {
        Activity::Silent => Some((false, known[at].arrived, at)),
        Activity::Idle(since) => Some((true, since, at)),
        Activity::Busy => None,
    });
    match idle.min() {
        Some((_, _, first)) => vec![first],
        None if count(newcomer) < most => crowded.collect(),
        None => Vec::new(),
    }
}

proptest! {
    #[test]
    fn a_full_connection_table_evicts_the_longest_idle_of_the_busiest_address(steps in steps()) {
        let mut table = Connections::new(ConnectionLimits {
            connections_max: CONNECTIONS_MAX,
            idle_timeout: Duration::MAX,
        });
        let mut known: Vec<Known> = Vec::new();
        for (at, step) in steps.into_iter().enumerate() {
            let now = Moment::from_micros(at as u64);
            match step {
                Step::Arrive(from) => {
                    let activity = Rc::new(Cell::new(Activity::Silent));
                    let full = known.len() == CONNECTIONS_MAX;
                    let expected = if full { replaceable(&known, from) } else { Vec::new() };
                    let new = Driven(Rc::clone(&activity));
                    let Some(admitted) = table.admit(address(from), new, now) else {
                        prop_assert!(full && expected.is_empty());
                        let others = (0..ADDRESSES).filter(|other| *other != from);
                        let own = count(&known, from) + 1;
                        prop_assert!(others.map(|other| count(&known, other)).all(|len| len <= own));
                        continue;
                    };
                    if let Some(Driven(replaced)) = &admitted.replaced {
                        let same = |known: &Known| Rc::ptr_eq(&known.activity, replaced);
                        let replaced = known.iter().position(same).unwrap();
                        prop_assert!(expected.contains(&replaced), "{} of {:?}", replaced, expected);
                        known.remove(replaced);
                    }
                    prop_assert_eq!(admitted.replaced.is_some(), full);
                    known.push(Known { address: from, arrived: now, activity, id: admitted.id });
                }
                Step::Begin(at) | Step::End(at) | Step::Leave(at) if at >= known.len() => {}
                Step::Begin(at) => known[at].activity.set(Activity::Busy),
                Step::End(at) => known[at].activity.set(Activity::Idle(now)),
                Step::Leave(at) => {
                    let left = known.remove(at);
                    prop_assert!(table.remove(left.id).is_some());
                }
            }
            prop_assert_eq!(table.len(), known.len());
            for from in 0..ADDRESSES {
                prop_assert_eq!(table.of(address(from)), count(&known, from));
            }
        }
    }
}
