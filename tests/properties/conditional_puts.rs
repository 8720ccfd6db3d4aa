//! Puts with `if_absent`, decided by an owner that has missed the first put.

use cartwheel::config::ReadFanout;
use cartwheel::message::client::RequestError;
use cartwheel::version::ConflictRule;

use crate::cluster::{Cluster, Fate, Step, Weather};

const PUT: fn(usize) -> Step = |via| Step::Put { via, context: None };
const SYNC: fn(usize) -> Step = |at| Step::Commit { at, sync: true };

/// Value 0 is acknowledged by owners B and C; the record for A, which decides conditions, is stuck on its way.
fn put_that_a_has_missed() -> (Cluster, [usize; 3]) {
    let weather = Weather { fanout: ReadFanout::Quorum, cold: false, stuck: Vec::new() };
    let mut cluster = Cluster::new(ConflictRule::Siblings, &weather);
    let [a, b, c, _] = cluster.by_preference()[..] else { panic!("four nodes") };
    cluster.step(&PUT(b));
    cluster.step(&SYNC(b));
    cluster.deliver_from(b, c, "put");
    cluster.step(&SYNC(c));
    cluster.deliver_answer(c, b);
    assert_eq!(cluster.fate(0), &Fate::Done([].into()));
    (cluster.with_puts_if_absent(), [a, b, c])
}

fn read_one_other(cluster: &mut Cluster, coordinator: usize, other: usize) {
    cluster.deliver_from(coordinator, other, "get");
    cluster.deliver_answer(other, coordinator);
}

#[test]
fn a_put_if_absent_is_refused_by_an_owner_that_has_missed_the_value() {
    let (mut cluster, [a, b, _]) = put_that_a_has_missed();
    cluster.step(&PUT(a));
    read_one_other(&mut cluster, a, b);
    cluster.step(&SYNC(a));
    let refused = Fate::Failed(RequestError::condition_failed(true).to_string());
    assert_eq!(cluster.fate(1), &refused);
    assert_eq!(cluster.heal_and_judge(), Vec::<String>::new());
    assert_eq!(cluster.last_fate(), Some(&Fate::Done([0].into())));
}

#[test]
fn a_retry_of_a_put_if_absent_is_not_refused_for_its_own_value() {
    let (mut cluster, [a, b, c]) = put_that_a_has_missed();
    cluster.retry_first(a);
    read_one_other(&mut cluster, a, b);
    // Its own copy of the repair, then the write.
    cluster.step(&SYNC(a));
    cluster.step(&SYNC(a));
    cluster.deliver_from(a, c, "put");
    cluster.step(&SYNC(c));
    cluster.deliver_answer(c, a);
    assert_eq!(cluster.fate(1), &Fate::Done([].into()));
    assert_eq!(cluster.heal_and_judge(), Vec::<String>::new());
    assert_eq!(cluster.last_fate(), Some(&Fate::Done([0].into())));
}
