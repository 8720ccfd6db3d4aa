//! What nodes ask each other about their clocks.

use cartwheel::gossip::messages::clock::{ClockQuery, ClockReading};

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let wall_ms = 1_800_000_000_000;
    vec![
        request("of a peer", ClockQuery {}),
        reply::<ClockQuery>("in 2027", ClockReading { wall_ms, verified_ms: Some(1_700_000_000_007), jump: None }),
        reply::<ClockQuery>(
            "after a jump",
            ClockReading { wall_ms, verified_ms: None, jump: Some((1_699_996_400_000, 9_000)) },
        ),
    ]
}
