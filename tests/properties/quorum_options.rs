//! Quorum options: a request uses the numbers of its own kind and ignores the others.

use cartwheel::coordination::{Effect, KeyRequest};
use cartwheel::message::client::{Get, Put, QuorumOptions, RequestError};
use cartwheel::replica::{RecordReply, ReplicaReply};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ConflictRule;

use crate::coordinators::{coordinator, get, owners, put, record, request, ring};

const NOW: Moment = Moment::from_micros(1);

/// More than the three owners there are.
const TOO_MANY: u8 = 4;

fn with_options(key_request: KeyRequest, options: QuorumOptions) -> KeyRequest {
    match key_request {
        KeyRequest::Get(get) => KeyRequest::Get(Get { options, ..get }),
        KeyRequest::Put(put) => KeyRequest::Put(Put { options, ..put }),
        KeyRequest::Delete(_) => unreachable!("no test deletes"),
    }
}

/// The name of the number for which an owner refuses a request.
fn refused_for(key_request: KeyRequest, options: QuorumOptions) -> Option<String> {
    let ring = ring(3, ConflictRule::Siblings);
    let mut coordinator = coordinator(owners(&ring)[0], &ring);
    let mut effects = Vec::new();
    let request = request(with_options(key_request, options));
    coordinator.start(request, NOW, WallTime(1), &mut effects);
    match effects.remove(0) {
        Effect::Reply((), Err(RequestError::BadQuorum { name, .. })) => Some(name),
        Effect::Execute(_) => None,
        other => panic!("neither refused nor started: {other:?}"),
    }
}

#[test]
fn a_quorum_over_n_is_refused_only_if_the_request_uses_it() {
    let one = |set: fn(&mut QuorumOptions)| {
        let mut options = QuorumOptions::default();
        set(&mut options);
        options
    };
    let for_reads = [("r", one(|options| options.r = TOO_MANY.into())), ("pr", one(|options| options.pr = TOO_MANY))];
    let for_writes = [
        ("w", one(|options| options.w = TOO_MANY.into())),
        ("pw", one(|options| options.pw = TOO_MANY)),
        ("dw", one(|options| options.dw = TOO_MANY)),
    ];
    for (name, options) in for_reads {
        assert_eq!(refused_for(get(), options).as_deref(), Some(name));
        assert_eq!(refused_for(put(), options), None, "a put ignores {name}");
    }
    for (name, options) in for_writes {
        assert_eq!(refused_for(put(), options).as_deref(), Some(name));
        assert_eq!(refused_for(get(), options), None, "a get ignores {name}");
    }
}

/// A read repairs to the bucket's w owners before it answers, whatever w its options name.
#[test]
fn the_w_of_a_get_does_not_change_its_read_repair() {
    let ring = ring(3, ConflictRule::Siblings);
    let [own, other, _] = owners(&ring)[..] else {
        panic!("three owners");
    };
    let mut coordinator = coordinator(own, &ring);
    let options = QuorumOptions { w: 3.into(), ..QuorumOptions::default() };
    let mut effects = Vec::new();
    let get = request(with_options(get(), options));
    coordinator.start(get, NOW, WallTime(1), &mut effects);
    let Some(Effect::Execute(read)) = effects.drain(..).next() else {
        panic!("it reads its own record first");
    };
    let id = read.operation;
    let absent = ReplicaReply::Got(RecordReply::Absent);
    coordinator.on_local(id, absent, NOW, &mut effects);
    let found = RecordReply::Record(record(1).encode());
    coordinator.on_got(other, ring.layout().view(), id, found, NOW, &mut effects);
    effects.clear();
    coordinator.on_local(id, ReplicaReply::Stored(Ok(())), NOW, &mut effects);
    std::assert_matches!(
        effects[..],
        [Effect::Reply((), Ok(_))],
        "two owners hold it, as the bucket wants: {effects:?}"
    );
}
