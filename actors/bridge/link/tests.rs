//! Credits and refusals of a link whose peer does not reply.

use cartwheel::limits::{BACKGROUND_CREDITS, EXTENSION_CREDITS};
use cartwheel::message::client::RequestError;
use cartwheel::ring::messages::LayoutPull;
use cartwheel::version::SecretDigest;

use super::*;

const PEER: NodeId = NodeId(2);

fn link() -> Arc<Link> {
    let identity = PeerIdentity {
        cluster: ClusterId(7),
        node: NodeId(1),
        store: StoreId(1),
        incarnation: IncarnationId(1),
        address: "here".to_owned(),
        settings: FixedSettings {
            partitions: 256,
            members: vec![NodeId(1), PEER],
            secret: SecretDigest([0; 16]),
            second_secret: None,
            founding_version: None,
        },
        versions: Default::default(),
    };
    let options = LinkOptions {
        connect_timeout: Duration::from_secs(1),
        idle_timeout: Duration::from_secs(1),
        reconnect_min: Duration::from_secs(1),
        reconnect_max: Duration::from_secs(1),
    };
    Link::new((PEER, Upkeep::Watched), &["nowhere"], 0, identity, options)
}

fn connect(link: &Link) {
    let process = Some(PeerProcess { incarnation: IncarnationId(2), version: 1 });
    *link.connected() = Some(Connected { process, ..Connected::closed() });
}

fn ask(link: &Link) -> Result<Answer, CallError> {
    link.ask(LayoutPull::KIND, Bytes::new(), Duration::from_secs(1))
}

#[test]
fn requests_in_flight_to_a_peer_never_exceed_its_credits() {
    let link = link();
    connect(&link);
    let peer = PEER;
    let spent = CallError::CreditsSpent { peer, limit: BACKGROUND_CREDITS };
    let replies: Vec<_> = (0..BACKGROUND_CREDITS).map(|_| ask(&link).unwrap()).collect();
    let unwritten = link.outbox().unwrap().unwritten();
    assert_eq!(ask(&link).err(), Some(spent.clone()));
    assert_eq!(link.outbox().unwrap().unwritten(), unwritten, "nothing was sent");
    drop(replies);
    assert_eq!(ask(&link).err(), Some(spent), "the peer is still at work");
    connect(&link);
    assert!(ask(&link).is_ok(), "another connection has its own credits");
}

#[test]
fn silent_extensions_use_no_credits_of_node_requests() {
    let link = link();
    connect(&link);
    let ask_extension = || {
        let (kind, wait) = (Kind::FIRST_OF_EXTENSIONS, Duration::from_secs(1));
        link.ask(kind, Bytes::new(), wait)
    };
    let in_flight: Vec<_> = (0..EXTENSION_CREDITS).map(|_| ask_extension().unwrap()).collect();
    let (peer, limit) = (PEER, EXTENSION_CREDITS);
    let spent = CallError::CreditsSpent { peer, limit };
    assert_eq!(ask_extension().err(), Some(spent));
    assert!(ask(&link).is_ok());
    drop(in_flight);
}

#[test]
fn callers_get_an_error_when_the_connection_ends() {
    let link = link();
    std::assert_matches!(ask(&link), Err(CallError::Unreachable { .. }));
    connect(&link);
    let mut reply = ask(&link).unwrap();
    assert!(reply.try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Empty));
    link.connected().take();
    assert!(reply.try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Closed));
}

#[test]
fn a_request_over_the_length_limit_is_refused_before_it_is_queued() {
    let link = link();
    connect(&link);
    let (peer, limit) = (PEER, MESSAGE_LEN_MAX - HEADER_LEN);
    let asked = |len: usize| {
        let body = Bytes::from(vec![0; len]);
        link.ask(LayoutPull::KIND, body, Duration::from_secs(1))
    };
    let len = limit + 1;
    let refused = CallError::CallTooLarge { peer, len, limit };
    assert_eq!(asked(len).err(), Some(refused.clone()));
    let queued = || link.outbox().unwrap().unwritten();
    assert_eq!(queued(), 0, "nothing was sent");
    let _longest = asked(limit).unwrap();
    assert_eq!(queued(), MESSAGE_LEN_MAX);
    let (len, limit) = (len as u64, limit as u64);
    let expected = RequestError::CallTooLarge { len, limit };
    assert_eq!(refused.into_refusal(), expected);
}

const OWN: Kind = Kind(80);
const OF_EXTENSIONS: Kind = Kind::FIRST_OF_EXTENSIONS;

fn open(calls: &mut PendingCalls, call: u64, kind: Kind) -> Result<(), CreditsSpent> {
    // Each caller stops waiting at once.
    calls.open(call, kind, oneshot::channel().0)
}

#[test]
fn credits_come_back_only_with_replies() {
    for (kind, limit) in [(OWN, BACKGROUND_CREDITS), (OF_EXTENSIONS, EXTENSION_CREDITS)] {
        let mut calls = PendingCalls::default();
        let (credits, spent) = (u64::from(limit), Err(CreditsSpent { limit }));
        for call in 0..credits {
            assert_eq!(open(&mut calls, call, kind), Ok(()));
        }
        assert_eq!(open(&mut calls, credits, kind), spent);
        assert!(calls.close(7).is_some());
        assert!(calls.close(7).is_none(), "a second reply is ignored");
        assert_eq!(open(&mut calls, credits, kind), Ok(()));
        assert_eq!(open(&mut calls, credits + 1, kind), spent);
    }
}

#[test]
fn silent_extensions_use_no_credits_of_nodes() {
    let mut calls = PendingCalls::default();
    let mut call = 0;
    let mut all = |kind| {
        let before = call;
        while open(&mut calls, call, kind).is_ok() {
            call += 1;
        }
        call - before
    };
    assert_eq!(all(OF_EXTENSIONS), u64::from(EXTENSION_CREDITS));
    assert_eq!(all(OWN), u64::from(BACKGROUND_CREDITS));
}
