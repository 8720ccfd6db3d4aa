//! Background jobs, and the commands on them.

use std::num::NonZeroU64;

use cartwheel::message::client::{Erase, Erasure};
use cartwheel::message::client::{JobChange, JobDescription, JobKind, JobState, Jobs, JobsChange, JobsDescription};
use cartwheel::node::NodeId;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let change = |label, change| request(label, JobsChange { kind: JobKind::Rebalance, change, request: 4711 });
    vec![
        request("without fields", Jobs {}),
        reply::<Jobs>("a throttled rebalance", jobs()),
        change("a pause", JobChange::Pause),
        change("its end", JobChange::Resume),
        change("a rate limit", JobChange::Throttle(NonZeroU64::MAX)),
        change("no rate limit", JobChange::Unthrottle),
        reply::<JobsChange>("as for a query", jobs()),
        request("an erasure", Erase { request: 7 }),
        reply::<Erase>("its time", Erasure { before_ms: 1_800_000_000_000 }),
    ]
}

fn jobs() -> JobsDescription {
    let job = JobDescription {
        kind: JobKind::Rebalance,
        state: JobState::Throttled,
        done: 5000,
        total: 20_000,
        bytes_per_second: 1_500_000,
        limit: Some(1_500_000),
        eta_ms: Some(10_000),
        waits_for: Some("its rate limit".to_owned()),
    };
    JobsDescription {
        node: NodeId(4),
        jobs: vec![job],
        index: None,
        compaction: None,
        erased_before_ms: None,
        is_erasing: false,
    }
}
