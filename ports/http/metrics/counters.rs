//! The counters and gauges of a node, by the names of their metrics.

use std::collections::BTreeMap;

use cartwheel::counters::{OutcomeCounters, ScrubCounters};
use cartwheel::gossip::failure::PeerState;
use cartwheel::message::client::{CountersDescription, HintsForOwner};
use cartwheel::store::DiskUsage;
use prometheus_client::metrics::MetricType;

/// A counter or gauge. The format prefixes its name with `cartwheel_`, and appends `_total` to a counter's name.
pub struct Metric {
    pub name: &'static str,
    pub help: &'static str,
    pub kind: MetricType,
    pub samples: fn(&CountersDescription) -> Vec<Sample>,
}

/// A value with its labels.
pub type Sample = (Vec<Label>, u64);

pub type Label = (&'static str, String);

pub const METRICS: [Metric; 37] = [
    Metric {
        name: "requests",
        help: "Requests by kind and outcome. A forwarding node also counts the request under its original kind.",
        kind: MetricType::Counter,
        samples: requests,
    },
    Metric {
        name: "refusals",
        help: "Gets, puts and deletes that their coordinator failed, by the kind of error.",
        kind: MetricType::Counter,
        samples: refusals,
    },
    Metric {
        name: "disk_reserve_bytes",
        help: "Free bytes below which the node refuses puts; transfers and hints stop below twice as many.",
        kind: MetricType::Gauge,
        samples: |node| disk(node, |disk| disk.reserve_bytes),
    },
    Metric {
        name: "slow_requests",
        help: "Requests whose reply took longer than repair.slow_request_ms.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.slow),
    },
    Metric {
        name: "read_repairs",
        help: "Read repairs: records sent to stale replicas.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.read_repairs),
    },
    Metric {
        name: "transaction_restarts",
        help: "Attempts of transactions that met another transaction or were aborted, and were started again.",
        kind: MetricType::Counter,
        samples: |node| one(node.transactions.restarts),
    },
    Metric {
        name: "transactions_abandoned",
        help: "Transactions that the node has resolved because their coordinator was gone or made no progress.",
        kind: MetricType::Counter,
        samples: |node| one(node.transactions.abandoned),
    },
    Metric {
        name: "transactions_stuck",
        help: "Abandoned transactions that the node can't resolve. Their keys are blocked.",
        kind: MetricType::Gauge,
        samples: |node| one(node.transactions.stuck),
    },
    Metric {
        name: "consensus_prepares",
        help: "Attempts to become the proposer of a slice of linearizable buckets.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.consensus.prepares),
    },
    Metric {
        name: "consensus_preemptions",
        help: "Rounds that another proposer, a recovery or a transfer has ended.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.consensus.preemptions),
    },
    Metric {
        name: "consensus_rewrites",
        help: "Linearizable reads that had to write their record again.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.consensus.rewrites),
    },
    Metric {
        name: "consensus_pulls",
        help: "Quorum reads that a proposer has needed before a linearizable write.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.consensus.pulls),
    },
    Metric {
        name: "overloads",
        help: "Requests refused by backpressure, by class: each class has its own limits.",
        kind: MetricType::Counter,
        samples: overloads,
    },
    Metric {
        name: "hints",
        help: "Hints held, by the owner that missed the records. Hints never expire.",
        kind: MetricType::Gauge,
        samples: |node| by_owner(node, |owner| owner.hints),
    },
    Metric {
        name: "hints_bytes",
        help: "Bytes of the hints held, by owner.",
        kind: MetricType::Gauge,
        samples: |node| by_owner(node, |owner| owner.bytes),
    },
    Metric {
        name: "hints_recorded",
        help: "Hints recorded: writes that an owner has missed.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.hints),
    },
    Metric {
        name: "hints_refused",
        help: "Hints refused over the quota: anti-entropy or another fallback delivers these records.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.hints_refused),
    },
    Metric {
        name: "hints_delivered",
        help: "Records delivered to their owners by hinted handoff.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.handed_off),
    },
    Metric {
        name: "compression_saved_bytes",
        help: "Bytes that the compression of values has saved on the links to other zones.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.compression_saved_bytes),
    },
    Metric {
        name: "relay_saved_bytes",
        help: "Bytes that relays have saved on the links to other zones.",
        kind: MetricType::Counter,
        samples: |node| one(node.coordinators.relay_saved_bytes),
    },
    Metric {
        name: "corrupt_records",
        help: "Records whose checksum was wrong.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.corrupt),
    },
    Metric {
        name: "lost_values",
        help: "Concurrent values dropped by last-writer-wins.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.lost),
    },
    Metric {
        name: "dropped_dedup_ids",
        help: "Dedup ids evicted by newer ids: a late retry of such a write brings its value back.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.dedup_ids_dropped),
    },
    Metric {
        name: "purged_tombstones",
        help: "Tombstones purged by garbage collection: every owner had processed the delete.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.purged),
    },
    Metric {
        name: "pruned_records",
        help: "Live records whose version vector was pruned of old origins that every owner had processed.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.pruned),
    },
    Metric {
        name: "records",
        help: "Records in the store, tombstones included, as of the last scrub.",
        kind: MetricType::Gauge,
        samples: |node| scrubbed(node, |pass| pass.records),
    },
    Metric {
        name: "records_bytes",
        help: "Bytes of the records before compression, as of the last scrub.",
        kind: MetricType::Gauge,
        samples: |node| scrubbed(node, |pass| pass.bytes),
    },
    Metric {
        name: "tombstones",
        help: "Tombstones, as of the last scrub.",
        kind: MetricType::Gauge,
        samples: |node| scrubbed(node, |pass| pass.tombstones),
    },
    Metric {
        name: "dedup_ids",
        help: "Dedup ids (superseded write ids, kept to detect late retries), as of the last scrub.",
        kind: MetricType::Gauge,
        samples: |node| scrubbed(node, |pass| pass.dedup_ids),
    },
    Metric {
        name: "dedup_ids_bytes",
        help: "Bytes of the dedup ids, as of the last scrub.",
        kind: MetricType::Gauge,
        samples: |node| scrubbed(node, |pass| pass.dedup_id_bytes),
    },
    Metric {
        name: "origins",
        help: "Origins created: one per shard start, and one for each record that a shard may have lost.",
        kind: MetricType::Counter,
        samples: |node| one(node.replicas.origins),
    },
    Metric {
        name: "slice_clock_origins",
        help: "Origins in the longest slice clock.",
        kind: MetricType::Gauge,
        samples: |node| one(node.slice_clock_origins),
    },
    Metric {
        name: "actor_restarts",
        help: "Restarts after a panic, by actor.",
        kind: MetricType::Counter,
        samples: restarts,
    },
    Metric {
        name: "gossip_rounds",
        help: "Gossip rounds.",
        kind: MetricType::Counter,
        samples: |node| one(node.gossip_rounds),
    },
    Metric {
        name: "data_bytes",
        help: "Bytes of the store on its disk: tables and logs.",
        kind: MetricType::Gauge,
        samples: |node| disk(node, |disk| disk.data_bytes),
    },
    Metric {
        name: "disk_free_bytes",
        help: "Bytes that the node can still write to the file system of its store.",
        kind: MetricType::Gauge,
        samples: |node| disk(node, |disk| disk.free_bytes),
    },
    Metric { name: "peers", help: "Peers by state, as the node sees them.", kind: MetricType::Gauge, samples: peers },
];

fn one(value: u64) -> Vec<Sample> {
    vec![(Vec::new(), value)]
}

fn scrubbed(node: &CountersDescription, value: fn(ScrubCounters) -> u64) -> Vec<Sample> {
    one(node.scrubbed.map_or(0, value))
}

fn refusals(node: &CountersDescription) -> Vec<Sample> {
    let own = node.coordinators.refusals;
    let kinds = [
        ("retry", own.retry),
        ("retry_elsewhere", own.retry_elsewhere),
        ("outcome_unknown", own.outcome_unknown),
        ("fix_request", own.fix_request),
        ("conflict", own.conflict),
        ("not_allowed", own.not_allowed),
    ];
    kinds.map(|(kind, count)| (vec![("error_kind", kind.to_owned())], count)).to_vec()
}

fn disk(node: &CountersDescription, value: fn(DiskUsage) -> u64) -> Vec<Sample> {
    node.disk.map(value).map(one).unwrap_or_default()
}

fn requests(node: &CountersDescription) -> Vec<Sample> {
    let requests = &node.coordinators.requests;
    let kinds = [
        ("get", requests.get),
        ("put", requests.put),
        ("delete", requests.delete),
        ("list", node.lists),
        ("watch", node.watches),
        ("transaction", node.transactions.transactions),
        ("snapshot", node.transactions.snapshots),
        ("forwarded", requests.forwarded),
    ];
    let samples = kinds.into_iter().flat_map(|(kind, counters)| {
        outcomes(counters).map(|(outcome, count)| {
            let labels = [("kind", kind), ("outcome", outcome)];
            (labels.map(|(name, value)| (name, value.to_owned())).to_vec(), count)
        })
    });
    samples.collect()
}

fn outcomes(counters: OutcomeCounters) -> [(&'static str, u64); 5] {
    [
        ("ok", counters.ok),
        ("refused", counters.refused),
        ("overloaded", counters.overloaded),
        ("timed_out", counters.timed_out),
        ("unavailable", counters.unavailable),
    ]
}

fn overloads(node: &CountersDescription) -> Vec<Sample> {
    let overloads = &node.coordinators.overloads;
    let classes = [
        ("client", overloads.client),
        ("replica", overloads.replica),
        ("forward", overloads.forward),
        ("background", overloads.background),
        ("store", node.replicas.overloaded),
    ];
    let sample = |(class, count): (&str, u64)| (vec![("class", class.to_owned())], count);
    classes.map(sample).to_vec()
}

/// With more peers, owners without hints get no sample: otherwise the series would grow with the cluster size squared.
const OWNERS_WITHOUT_HINTS_MAX: usize = 16;

/// A sample for each owner with hints, and for each other peer of a node with few peers.
pub fn by_owner(node: &CountersDescription, value: fn(&HintsForOwner) -> u64) -> Vec<Sample> {
    let mut owners = BTreeMap::new();
    if node.peers.len() <= OWNERS_WITHOUT_HINTS_MAX {
        owners.extend(node.peers.iter().map(|peer| (peer.node, 0)));
    }
    owners.extend(node.hints.iter().map(|hints| (hints.owner, value(hints))));
    owners.into_iter().map(|(owner, value)| (vec![("owner", owner.to_string())], value)).collect()
}

fn restarts(node: &CountersDescription) -> Vec<Sample> {
    let restarts = node.restarts.iter();
    let sample = |(actor, count): &(String, u64)| (vec![("actor", actor.clone())], *count);
    restarts.map(sample).collect()
}

fn peers(node: &CountersDescription) -> Vec<Sample> {
    let states = [PeerState::Up, PeerState::Slow, PeerState::Down];
    let sample = |state: PeerState| {
        let peers = node.peers.iter().filter(|peer| peer.state == state);
        (vec![("state", state.to_string())], peers.count() as u64)
    };
    states.map(sample).to_vec()
}
