//! The members of a cluster, and how they agree on the next layout.

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::keyspace::{Keyspace, KeyspaceReplication, Replication};
use cartwheel::message::client::{BucketQuorums, ClusterUpgrade, KeyspaceDescription, ReplicationChange};
use cartwheel::message::client::{
    Cluster, ClusterDescription, ClusterMember, JobChange, JobKind, JobsChange, LayoutCancel, LayoutCommit,
    LayoutHistory, LayoutPlan, LayoutStage, MemberChange, MemberShare, PlanWarning, PlannedLayout, StagedChange,
};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::JobSettings;
use cartwheel::ring::layout::KeyspaceLayout;
use cartwheel::ring::layout::claim::Candidate;
use cartwheel::ring::layout::paxos::{Accepted, Ballot, Promise, Refused};
use cartwheel::ring::layout::{
    Epoch, EpochRecord, FormerHolder, FormerMember, LayoutMember, LayoutNews, LayoutState, Lineage, MemberEvent,
    Metadata, MetadataDelta, Phase, Revision, View,
};
use cartwheel::ring::messages::{
    CancelVote, LayoutAccept, LayoutAcceptDelta, LayoutPrepare, LayoutPropose, LayoutPull, LayoutPush, LayoutPushDelta,
    LayoutRemove, LayoutSince, Readiness, ReadinessQuery, Removal,
};
use cartwheel::store::DiskUsage;
use cartwheel::time::WallTime;

use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    let mut examples = of_clients();
    examples.extend(of_nodes());
    examples.extend(removals());
    examples.extend(around_commits());
    examples.extend(keyspaces());
    examples.extend(deltas());
    examples
}

fn of_clients() -> Vec<Example> {
    let change = MemberChange { node: NodeId(4), state: MemberState::Active };
    let mut examples = staged();
    examples.extend([
        request("without fields", Cluster {}),
        request("that admits a node", change),
        reply::<MemberChange>("one member", cluster()),
        reply::<Cluster>("one member, while a change is open", cluster()),
        request("with an id", LayoutCancel { request: 4711 }),
        reply::<LayoutCancel>("one member", cluster()),
        request("to the newest version", ClusterUpgrade {}),
        reply::<ClusterUpgrade>("one member", cluster()),
        request("of what is staged", LayoutPlan { force: false }),
        reply::<LayoutPlan>("a second node gets half", planned()),
        request("of what is staged", LayoutCommit::default()),
        request("without a lost member", LayoutCommit { without: vec![NodeId(2)], force: true }),
        reply::<LayoutCommit>("the chosen layout", planned()),
        request("without fields", LayoutHistory {}),
        reply::<LayoutHistory>("one commit", vec![record()]),
    ]);
    examples
}

fn staged() -> Vec<Example> {
    let (node, old, new) = (NodeId(1), NodeId(1), NodeId(4));
    let (zone, is_lost) = ("rack-2".to_owned(), false);
    let stage = |change| LayoutStage { change };
    vec![
        request("a capacity", stage(StagedChange::Capacity { node, capacity: 2 })),
        request("a zone", stage(StagedChange::Zone { node, zone })),
        request("a successor", stage(StagedChange::Replace { old, new, is_lost })),
        request("a loss", stage(StagedChange::RemoveWithData { node })),
        request("nothing", stage(StagedChange::Clear)),
        reply::<LayoutStage>("one member, while a change is open", cluster()),
    ]
}

/// The fields and variants of cluster version 2.
fn keyspaces() -> Vec<Example> {
    let (keyspace, from) = (Keyspace(3), Replication::Total(3));
    let to = Replication::ByZone([("dc1".to_owned(), 3), ("dc2".to_owned(), 3)].into());
    let buckets = vec!["carts".to_owned()];
    let change = StagedChange::Replication { bucket: "carts".to_owned(), replication: to.clone() };
    let described = KeyspaceDescription { keyspace, replication: from.clone(), staged: Some(to.clone()) };
    let quorums = vec![BucketQuorums { name: "carts".to_owned(), r: 4.into(), w: 4.into() }];
    let plan = PlannedLayout {
        warnings: vec![
            PlanWarning::NoOverlap { buckets: buckets.clone() },
            PlanWarning::ZoneLossStops { buckets: buckets.clone() },
            PlanWarning::CrossZoneQuorums { buckets },
        ],
        replication: vec![ReplicationChange {
            keyspace,
            from: from.clone(),
            to: to.clone(),
            buckets: quorums,
            moved: 768,
            bytes: Some(3_000_000),
        }],
        ..planned()
    };
    let epoch = Epoch {
        keyspaces: [(keyspace, KeyspaceLayout { replication: to.clone(), owners: vec![vec![NodeId(1)]] })].into(),
        staged_replication: [(keyspace, from)].into(),
        history: vec![EpochRecord { replication: vec![KeyspaceReplication { keyspace, replication: to }], ..record() }],
        ..epoch()
    };
    vec![
        request("replicas by zone", LayoutStage { change }),
        reply::<LayoutStage>("a staged replication", ClusterDescription { keyspaces: vec![described], ..cluster() }),
        reply::<LayoutPlan>("a second data centre", plan),
        reply::<LayoutPull>("a changed keyspace", LayoutState { epoch, phase: Phase::Stable, former: None }),
    ]
}

/// The fields and messages of large clusters.
fn deltas() -> Vec<Example> {
    let former = FormerHolder { node: NodeId(1), since: 2, partitions: vec![1].into() };
    let base = Epoch { fallbacks: Some(5), former_holders: vec![former], ..epoch() };
    let next = base.revised(|metadata| metadata.deleted.push(cartwheel::key::BucketId(10)));
    let delta = MetadataDelta::between(&base, &next).expect("only the metadata differs");
    let (phase, ballot) = (Phase::Stable, ballot(1));
    let state = LayoutState { epoch: next, phase, former: None };
    vec![
        request("a mark", LayoutSince { known: state.mark() }),
        reply::<LayoutSince>("nothing", LayoutNews::Nothing),
        reply::<LayoutSince>("one revision", LayoutNews::Revised { phase, deltas: vec![delta.clone()] }),
        reply::<LayoutSince>("a large cluster", LayoutNews::Whole(Box::new(state.clone()))),
        request("a deletion", LayoutAcceptDelta { delta: delta.clone(), ballot }),
        reply::<LayoutAcceptDelta>("accepted", Some(Ok(ballot))),
        reply::<LayoutAcceptDelta>("another base", None),
        request("a deletion", LayoutPushDelta { mark: state.mark(), delta }),
        reply::<LayoutPushDelta>("followed", true),
        request("an acceptance", cartwheel::message::client::AcceptDataLoss { request: 7 }),
        reply::<cartwheel::message::client::AcceptDataLoss>("the cluster", cluster()),
        reply::<Cluster>(
            "lost slices",
            ClusterDescription { buckets_with_lost_slices: vec!["locks".to_owned()], ..cluster() },
        ),
        reply::<Cluster>("a large cluster", ClusterDescription { fallbacks: Some(5), ..cluster() }),
        reply::<LayoutPlan>("a large cluster", PlannedLayout { fallbacks: Some(5), ..planned() }),
    ]
}

fn around_commits() -> Vec<Example> {
    let (connected, disk) = (vec![NodeId(2)], Some(DiskUsage::default()));
    vec![
        request("of an open change", CancelVote { epoch: 2 }),
        reply::<CancelVote>("too late", None),
        request("without fields", ReadinessQuery {}),
        reply::<ReadinessQuery>("one link", Readiness { connected, disk }),
    ]
}

fn removals() -> Vec<Example> {
    let (node, new) = (NodeId(1), NodeId(4));
    let sent = WallTime(1_800_000_000_000);
    let remove = |label, removal| request(label, LayoutRemove { node, removal, sent });
    vec![
        remove("a member", Removal::Plain),
        remove("a loss", Removal::WithData),
        remove("a successor", Removal::Replace { new }),
        reply::<LayoutRemove>("one member, while a change is open", cluster()),
    ]
}

fn record() -> EpochRecord {
    let (node, capacity, zone) = (NodeId(2), 2, "rack-2".to_owned());
    EpochRecord {
        epoch: 2,
        committed_ms: 1_700_000_000_000,
        through: NodeId(1),
        moved: 128,
        events: vec![
            MemberEvent::Joined { node },
            MemberEvent::Left { node },
            MemberEvent::Lost { node },
            MemberEvent::Cancelled { epoch: 1 },
            MemberEvent::Capacity { node, capacity },
            MemberEvent::Zone { node, zone },
        ],
        replication: Vec::new(),
    }
}

fn of_nodes() -> Vec<Example> {
    let ballot = ballot(1);
    let accepted = vec![Accepted { ballot: self::ballot(0), value: epoch() }];
    let promise = Promise { ballot, accepted };
    let refused = Refused::Preempted { promised: self::ballot(2) };
    let state = LayoutState { epoch: epoch(), phase: Phase::Copying, former: Some(epoch()) };
    let accept = LayoutAccept { epoch: epoch(), ballot };
    vec![
        request("without fields", LayoutPull {}),
        reply::<LayoutPull>("an open change", state.clone()),
        request("an open change", LayoutPush { state }),
        reply::<LayoutPush>("followed", ()),
        request("the first attempt", LayoutPrepare { after: epoch().after, ballot }),
        reply::<LayoutPrepare>("a promise, with an accepted value", Ok(promise)),
        reply::<LayoutPrepare>("refused", Err(refused.clone())),
        request("a value", accept),
        reply::<LayoutAccept>("accepted", Ok(ballot)),
        reply::<LayoutAccept>("refused", Err(refused)),
        request("a value", LayoutPropose { epoch: epoch() }),
        reply::<LayoutPropose>("the chosen one", epoch()),
    ]
}

const VIEW: View = View { epoch: 2, phase: Phase::Copying };

fn cluster() -> ClusterDescription {
    let member = ClusterMember {
        node: NodeId(1),
        state: MemberState::Active,
        client: "10.0.0.1:7400".to_owned(),
        bridge: "10.0.0.1:7401".to_owned(),
        zone: "rack-1".to_owned(),
        capacity: 1,
        staged_zone: Some("rack-2".to_owned()),
        staged_capacity: None,
        is_up: true,
        view: VIEW,
        copied: 1,
        has_data: true,
        versions: None,
    };
    ClusterDescription {
        buckets_with_lost_slices: Vec::new(),
        view: VIEW,
        moving: 12,
        waits_for: vec![NodeId(1)],
        paused_jobs: Vec::new(),
        is_index_paused: false,
        is_compaction_paused: false,
        erase_before_ms: None,
        restoring: None,
        draining: vec![NodeId(2)],
        members: vec![member],
        version: 1,
        keyspaces: Vec::new(),
        fallbacks: None,
    }
}

fn planned() -> PlannedLayout {
    let share = |node, before, after: u32| MemberShare {
        disk: None,
        node: NodeId(node),
        before,
        after,
        gained: after.saturating_sub(before),
    };
    PlannedLayout {
        epoch: 2,
        partitions: 256,
        n: 1,
        moved: 128,
        lost: 0,
        shares: vec![share(1, 256, 128), share(2, 0, 128)],
        partition_bytes: Some(4_000_000),
        warnings: vec![
            PlanWarning::FewZones { zones: 1 },
            PlanWarning::LostMajority { buckets: vec!["locks".to_owned()] },
            PlanWarning::Unbalanced { node: NodeId(2), partitions: 128, fair: 64 },
        ],
        replication: Vec::new(),
        fallbacks: None,
    }
}

pub fn epoch() -> Epoch {
    let member =
        LayoutMember { node: NodeId(1), client: "10.0.0.1:7400".to_owned(), bridge: "10.0.0.1:7401".to_owned() };
    Epoch {
        number: 2,
        after: Revision { epoch: 1, metadata: 0 },
        lineage: Lineage::default().without(&[NodeId(3)], 7),
        members: vec![member],
        owners: vec![vec![NodeId(1)]],
        decommissioned: vec![FormerMember { node: NodeId(2), since: 2 }],
        candidates: vec![Candidate { node: NodeId(1), capacity: 1, zone: "rack-1".to_owned() }],
        history: vec![record()],
        growths: vec![super::hello::growth(cartwheel::ring::layout::GrowthOutcome::Open)],
        metadata: Metadata {
            lost_slices: Default::default(),
            deleted_users: Default::default(),
            tables_scanned_by_key: Default::default(),
            leases: Default::default(),
            shards_from_ms: 0,
            former_databases: [2].into(),
            erase_before_ms: None,
            feeds: vec![(
                cartwheel::key::BucketId(7),
                cartwheel::ring::layout::FeedState { nonce: 2, kept_from: 1_700_000_000 },
            )],
            was_restored: false,
            round_floor_ms: 1_800_000_000_500,
            deleted: vec![cartwheel::key::BucketId(9)],
            users: cartwheel::ring::layout::Users::default(),
            restoring: None,
            revision: 2,
            buckets: vec![Bucket::default_bucket(3)].into(),
            jobs: JobSettings::default().changed(JobsChange {
                kind: JobKind::Scrub,
                change: JobChange::Pause,
                request: 4711,
            }),
            commands: vec![4711],
            last_backup_ms: 1_700_000_000_000,
            version: 1,
        },
        keyspaces: Default::default(),
        staged_replication: Default::default(),
        fallbacks: None,
        former_holders: Vec::new(),
    }
}

fn ballot(round: u64) -> Ballot {
    let proposer = NodeId(1);
    Ballot { round, proposer }
}
