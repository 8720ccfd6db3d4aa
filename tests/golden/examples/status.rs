//! What a node tells of itself and of the ring.

use bytes::Bytes;
use cartwheel::counters::{
    CoordinatorCounters, OutcomeCounters, OverloadCounters, ReplicaCounters, RequestCounters, ScrubCounters,
    SiblingCounters, TransactionCounters,
};
use cartwheel::gossip::failure::PeerState;
use cartwheel::message::client::{
    AskExtension, BucketUsage, ClockStatus, Counters, CountersDescription, ExtensionState, ExtensionStatus, Founding,
    FoundingDescription, Hints, HintsDescription, HintsForOwner, LargeCollection, Locate, Located, MemberDescription,
    PeerRepair, PeerStatus, RedisStatus, Repair, RepairDescription, RepairNow, Ring, RingDescription, ShardStatus,
    SliceProof, Status, StatusDescription,
};
use cartwheel::message::client::{MemberStatus, Survey, TlsStatus};
use cartwheel::node::{NodeId, StoreId};
use cartwheel::store::DiskUsage;
use cartwheel::version::SecretDigest;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    vec![
        request("the status of all members", Survey {}),
        reply::<Survey>(
            "one member is silent",
            vec![
                MemberStatus { node: NodeId(1), status: Some(status()) },
                MemberStatus { node: NodeId(2), status: None },
            ],
        ),
        request("of the node that is asked", Status {}),
        reply::<Status>("one shard, one peer, two extensions, one of which did not answer", status()),
        reply::<Status>("with transactions", StatusDescription { transactions: transactions(), ..status() }),
        reply::<Status>("with notices of the Redis port", StatusDescription { redis: redis(), ..status() }),
        reply::<Status>("with the lag of a consumer", StatusDescription { extensions: vec![lagging()], ..status() }),
        request("with one field", ask_extension()),
        reply::<AskExtension>("as JSON", r#"{"total":42}"#.to_owned()),
        request("of the node that is asked", Hints {}),
        reply::<Hints>("a node that counts them", hints(None, vec![])),
        reply::<Hints>("one owner that gets its writes", hints(Some(1200), vec![hints_for_owner()])),
        request("of the node that is asked", Counters {}),
        reply::<Counters>("one owner with hints, one peer", counters()),
        reply::<Counters>("with transactions", CountersDescription { transactions: transactions(), ..counters() }),
        request("without fields", Repair {}),
        request("without fields", RepairNow {}),
        reply::<RepairNow>("as for a query", repair()),
        reply::<Repair>("one peer that is up, one that is down", repair()),
        request("of a new node", Founding {}),
        reply::<Founding>("one founding member", founding()),
        reply::<Founding>("founding version 2", FoundingDescription { founding_version: Some(2), ..founding() }),
        request("of the whole cluster", Ring {}),
        reply::<Ring>(
            "one member, two partitions",
            RingDescription {
                epoch: 1,
                partitions: 2,
                members: vec![member()],
                owners: vec![vec![NodeId(1)], vec![NodeId(1)]],
                keyspaces: Vec::new(),
            },
        ),
        request("one key", Locate { bucket: "default".to_owned(), key: Bytes::from_static(b"cart:1001") }),
        reply::<Locate>("its only owner", Located { hash: u64::MAX, partition: 255, owners: vec![member()] }),
    ]
}

fn repair() -> RepairDescription {
    let up = PeerRepair { peer: NodeId(2), complete_ms: Some(1200), received: 7, compared: 30, error: None };
    let down = PeerRepair {
        peer: NodeId(3),
        complete_ms: None,
        received: 0,
        compared: 0,
        error: Some("the link is down".to_owned()),
    };
    RepairDescription {
        node: NodeId(1),
        is_paused: true,
        is_rebuilding: true,
        missing_slices: 12,
        peers: vec![up, down],
        unreadable: vec![17],
        slices: vec![SliceProof { partition: 255, n: 2, owners: 2, complete_ms: Some(1200), keyspace: None }],
    }
}

fn founding() -> FoundingDescription {
    FoundingDescription {
        cluster: "00112233445566778899aabbccddeeff".to_owned(),
        partitions: 256,
        members: vec![member()],
        secret: SecretDigest(*b"digest of secret"),
        founding_version: None,
    }
}

fn member() -> MemberDescription {
    MemberDescription {
        node: NodeId(1),
        client: "127.0.0.1:7400".to_owned(),
        bridge: "127.0.0.1:7401".to_owned(),
        zone: "frankfurt".to_owned(),
    }
}

pub fn status() -> StatusDescription {
    StatusDescription {
        node: NodeId(1),
        store: StoreId(0x1122_3344_5566_7788),
        version: "0.1.0".to_owned(),
        cluster: "00112233445566778899aabbccddeeff".to_owned(),
        epoch: 1,
        process_id: 4242,
        cpu_us: 1_500_000,
        file_system: "ext4".to_owned(),
        disk: Some(disk()),
        clock: Some(ClockStatus { offset_ms: 12, is_ahead: true, limit_ms: 500 }),
        uptime_ms: 60_000,
        restarts: 4,
        rebuild: None,
        shards: vec![shard()],
        peers: vec![peer()],
        extensions: vec![
            extension("change_feed", shown(vec![("cursor", "17")])),
            extension("expiry", ExtensionState::Silent),
            extension("counter", ExtensionState::BackingOff { delay_ms: 200, cause: cause() }),
            extension("index", ExtensionState::Ended { cause: cause() }),
            extension("search", ExtensionState::Stalled { for_ms: 31_000, cause: cause() }),
        ],
        is_serving: true,
        has_bad_configuration: false,
        lacks_seed: false,
        is_disk_hung: false,
        shared_settings: vec![("gossip.round_ms".to_owned(), "1000".to_owned())],
        awaits_seed: false,
        sickness: None,
        over_quota: vec!["carts".to_owned()],
        tls: Some(TlsStatus { accepts_plaintext: false, has_expired: false, has_bad_files: true, lacks_host: false }),
        transactions: TransactionCounters::default(),
        redis: Default::default(),
        lagging_indexes: Vec::new(),
        lagging_histories: Vec::new(),
    }
}

fn disk() -> DiskUsage {
    DiskUsage { data_bytes: 3 << 30, free_bytes: 40 << 30, reserve_bytes: 2 << 30 }
}

fn hints(counted_ms: Option<u64>, owners: Vec<HintsForOwner>) -> HintsDescription {
    HintsDescription { node: NodeId(1), counted_ms, owners }
}

fn hints_for_owner() -> HintsForOwner {
    HintsForOwner {
        owner: NodeId(3),
        hints: 600,
        bytes: 30_000,
        oldest_ms: Some(120_000),
        delivered: 400,
        per_second: 200,
        eta_ms: Some(3000),
        dirty_slices: 12,
    }
}

fn counters() -> CountersDescription {
    CountersDescription {
        node: NodeId(1),
        coordinators: coordinators(),
        replicas: ReplicaCounters {
            corrupt: 1,
            lost: 2,
            dedup_ids_dropped: 3,
            purged: 8,
            pruned: 9,
            origins: 4,
            hints: 5,
            hints_refused: 6,
            overloaded: 7,
        },
        scrubbed: Some(ScrubCounters { records: 100, bytes: 20_000, tombstones: 3, dedup_ids: 5, dedup_id_bytes: 40 }),
        slice_clock_origins: 12,
        disk: Some(disk()),
        lists: outcomes(50),
        watches: outcomes(60),
        buckets: vec![usage()],
        restarts: vec![("coordinator".to_owned(), 1), ("replica".to_owned(), 0)],
        gossip_rounds: 3600,
        hints: vec![hints_for_owner()],
        peers: vec![peer()],
        transactions: TransactionCounters::default(),
    }
}

fn transactions() -> TransactionCounters {
    TransactionCounters {
        transactions: outcomes(70),
        snapshots: outcomes(80),
        restarts: 5,
        abandoned: 2,
        steps: 900,
        steps_in_flight: 4,
        stuck: 1,
    }
}

fn coordinators() -> CoordinatorCounters {
    let mut siblings = SiblingCounters::default();
    for values in [0, 1, 1, 3, 100] {
        siblings.count(values);
    }
    let mut latencies = cartwheel::counters::RequestLatencies::default();
    latencies.put.count(std::time::Duration::from_millis(3));
    CoordinatorCounters {
        latencies,
        consensus: cartwheel::counters::ConsensusCounters { prepares: 3, preemptions: 2, rewrites: 1, pulls: 0 },
        refusals: cartwheel::counters::RefusalCounters { conflict: 1, ..Default::default() },
        requests: RequestCounters {
            get: outcomes(10),
            put: outcomes(20),
            delete: outcomes(30),
            forwarded: outcomes(40),
        },
        slow: 1,
        siblings,
        read_repairs: 2,
        overloads: OverloadCounters { client: 3, replica: 4, forward: 5, background: 6 },
        handed_off: 7,
        compression_saved_bytes: 0,
        relay_saved_bytes: 0,
    }
}

/// Counters of which each has its own value.
fn outcomes(first: u64) -> OutcomeCounters {
    OutcomeCounters {
        ok: first,
        refused: first + 1,
        overloaded: first + 2,
        timed_out: first + 3,
        unavailable: first + 4,
    }
}

fn ask_extension() -> AskExtension {
    let json = r#"{"customer":"ada"}"#.to_owned();
    AskExtension { extension: "aggregate".to_owned(), request: "TotalOf".to_owned(), json }
}

fn lagging() -> ExtensionStatus {
    ExtensionStatus { lag_ms: Some(61_000), ..extension("aggregate", shown(Vec::new())) }
}

fn extension(name: &str, state: ExtensionState) -> ExtensionStatus {
    ExtensionStatus { name: name.to_owned(), restarts: 2, state, lag_ms: None }
}

fn shown(values: Vec<(&str, &str)>) -> ExtensionState {
    let own = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    ExtensionState::Shown(values.into_iter().map(own).collect())
}

fn cause() -> String {
    "it panicked: no such table".to_owned()
}

fn shard() -> ShardStatus {
    ShardStatus {
        shard: 1,
        reported_ms: 10,
        operations: 2,
        unwritten: 3,
        origin: "00000000aabbccdd".to_owned(),
        answered: 5,
        overloaded: 6,
        corrupt: 7,
        hinted: 8,
        handed_off: 9,
    }
}

fn peer() -> PeerStatus {
    PeerStatus {
        node: NodeId(2),
        bridge: "127.0.0.1:7411".to_owned(),
        links_up: 1,
        links: 2,
        in_flight: 300,
        state: PeerState::Slow,
        state_ms: 4_000,
        cause: "its reads take 40.0 ms, those of other peers 2.0 ms".to_owned(),
        outages: 5,
    }
}

fn usage() -> BucketUsage {
    BucketUsage {
        name: "carts".to_owned(),
        reads: 900,
        writes: 70,
        errors: 6,
        rate_limited: 3,
        over_quota: 2,
        keys: 40,
        bytes: 5000,
        quota_bytes: 4096,
    }
}

fn redis() -> RedisStatus {
    let collection = LargeCollection { database: 0, key: "tags".to_owned(), bytes: 900_000, limit: 1 << 20 };
    RedisStatus {
        refused_commands: vec!["publish".to_owned()],
        large_collections: vec![collection],
        ..RedisStatus::default()
    }
}
