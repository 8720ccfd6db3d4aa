//! Puts without a context in a bucket that refuses conflicts, at an owner that has missed the
//! first put.

use cartwheel::config::ReadFanout;
use cartwheel::message::client::RequestError;
use cartwheel::version::ConflictRule;

use crate::cluster::{Cluster, Fate, Step, Weather};

const PUT: fn(usize) -> Step = |via| Step::Put { via, context: None };
const SYNC: fn(usize) -> Step = |at| Step::Commit { at, sync: true };

/// Value 0 is acknowledged by owners A and B; the record for C is stuck on its way.
fn put_that_c_has_missed() -> (Cluster, [usize; 3]) {
    let weather = Weather { fanout: ReadFanout::Quorum, cold: false, stuck: Vec::new() };
    let mut cluster = Cluster::new(ConflictRule::Refuse, &weather);
    let [a, b, c, _] = cluster.by_preference()[..] else { panic!("four nodes") };
    cluster.step(&PUT(a));
    read_one_other(&mut cluster, a, b);
    cluster.step(&SYNC(a));
    cluster.deliver_from(a, b, "put");
    cluster.step(&SYNC(b));
    cluster.deliver_answer(b, a);
    assert_eq!(cluster.fate(0), &Fate::Done([].into()));
    (cluster, [a, b, c])
}

fn read_one_other(cluster: &mut Cluster, coordinator: usize, other: usize) {
    cluster.deliver_from(coordinator, other, "get");
    cluster.deliver_answer(other, coordinator);
}

#[test]
fn a_blind_put_is_refused_by_an_owner_that_has_missed_the_value() {
    let (mut cluster, [a, _, c]) = put_that_c_has_missed();
    cluster.step(&PUT(c));
    read_one_other(&mut cluster, c, a);
    cluster.step(&SYNC(c));
    let refused = Fate::Failed(RequestError::ContextRequired.to_string());
    assert_eq!(cluster.fate(1), &refused);
    assert_eq!(cluster.heal_and_judge(), Vec::<String>::new());
    assert_eq!(cluster.last_fate(), Some(&Fate::Done([0].into())));
}

#[test]
fn a_retry_of_a_blind_put_is_not_refused_for_its_own_value() {
    let (mut cluster, [a, b, c]) = put_that_c_has_missed();
    cluster.retry_first(c);
    read_one_other(&mut cluster, c, a);
    // Its own copy of the repair, then the write.
    (0..2).for_each(|_| cluster.step(&SYNC(c)));
    cluster.deliver_from(c, b, "put");
    cluster.step(&SYNC(b));
    cluster.deliver_answer(b, c);
    assert_eq!(cluster.fate(1), &Fate::Done([].into()));
    assert_eq!(cluster.heal_and_judge(), Vec::<String>::new());
    assert_eq!(cluster.last_fate(), Some(&Fate::Done([0].into())));
}
