//! A set add whose retry reaches another replica than its first attempt did.

use bytes::Bytes;
use cartwheel::bucket::ValueType;
use cartwheel::replica::{Action, ClientWrite, ReplicaReply, Terms, Update};
use cartwheel::time::WallTime;
use cartwheel::version::{Context, RequestId};

use crate::lone_replica::{World, key};

fn add(repeated: bool) -> Action {
    let elements = vec![Bytes::from_static(b"eggs"), Bytes::from_static(b"milk")];
    let terms = Terms { update: Some(Update::Add), elements, value_type: ValueType::Set, ..Terms::default() };
    Action::Write(Box::new(ClientWrite {
        issued: None,
        request: RequestId::new(1),
        repeated,
        context: Context::default(),
        value: Some((Bytes::new(), None)),
        siblings_max: 100,
        now: WallTime(1),
        terms: Some(Box::new(terms)),
        time: WallTime::UNKNOWN,
    }))
}

#[test]
fn a_retried_add_puts_no_dot_of_another_replica_into_the_slice_clock() {
    let (mut first, mut second, cart) = (World::seeded(1), World::seeded(1 << 40), key(b"cart"));
    let replies = first.execute(&cart, add(false));
    let [ReplicaReply::Prepared(written), ..] = &replies[..] else { panic!("{replies:?}") };
    second.execute(&cart, Action::Merge(written.record.clone()));

    let replies = second.execute(&cart, add(true));
    let [ReplicaReply::Prepared(retried), ..] = &replies[..] else { panic!("{replies:?}") };
    assert_eq!(retried.dot, written.dot);
    // A clock that covers the dot would also claim the first replica's earlier writes of other keys.
    assert_eq!(second.replica.clock(cart.slice()).up_to(first.replica.origin()), 0);
}
