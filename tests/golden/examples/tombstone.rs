//! Why a tombstone is kept.

use bytes::Bytes;
use cartwheel::message::client::{Tombstone, TombstoneDescription, TombstoneWait};
use cartwheel::node::NodeId;
use cartwheel::version::{Dot, Origin};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let (bucket, key) = ("default".to_owned(), Bytes::from_static(b"cart:1001"));
    let (node, peer) = (NodeId(1), NodeId(3));
    let dot = Dot { origin: Origin(0xaabb_ccdd), counter: 7 };
    let kept = |label, waits_for| reply::<Tombstone>(label, TombstoneDescription { node, waits_for });
    vec![
        request("one key", Tombstone { bucket, key }),
        kept("no tombstone", vec![]),
        kept("an owner is behind", vec![TombstoneWait::Clock { owner: peer, dot, counter: 5 }]),
        kept("writes may be in flight", vec![TombstoneWait::GracePeriod { left_ms: 40_000 }]),
        kept("a fallback has records", vec![TombstoneWait::Fallback { node: peer }]),
        kept("a comparison is due", vec![TombstoneWait::Exchange { peer }]),
        kept("a feed needs it", vec![TombstoneWait::FeedRetention { left_ms: 5000 }]),
        kept("it may go", vec![TombstoneWait::Scrub]),
    ]
}
