use super::{Cause, Health, Observations, StopVerdict, Verdict};
use crate::bucket::Bucket;
use crate::gossip::failure::{PeerState, Sickness};
use crate::gossip::membership::MemberState;
use crate::message::client::{
    ClockStatus, ClusterDescription, ClusterMember, ExtensionState, ExtensionStatus, JobKind, MemberDescription,
    PeerStatus, RebuildStatus, RingDescription, StatusDescription,
};
use crate::node::{NodeId, StoreId};
use crate::ring::layout::{Phase, View};
use crate::store::DiskUsage;

const VIEW: View = View { epoch: 2, phase: Phase::Stable };

/// A cluster whose partitions go round its members.
struct World {
    cluster: ClusterDescription,
    ring: RingDescription,
    bucket: Bucket,
    statuses: Vec<StatusDescription>,
}

impl World {
    fn of(nodes: u64) -> Self {
        let list = |first: u64| -> Vec<NodeId> { (0..nodes).map(|at| NodeId((first + at) % nodes + 1)).collect() };
        Self {
            cluster: ClusterDescription {
                buckets_with_lost_slices: Vec::new(),
                view: VIEW,
                moving: 0,
                waits_for: Vec::new(),
                paused_jobs: Vec::new(),
                is_index_paused: false,
                is_compaction_paused: false,
                erase_before_ms: None,
                restoring: None,
                draining: Vec::new(),
                members: (1..=nodes).map(member).collect(),
                version: 1,
                keyspaces: Vec::new(),
                fallbacks: None,
            },
            ring: RingDescription {
                epoch: VIEW.epoch,
                partitions: u32::try_from(nodes).unwrap(),
                members: (1..=nodes).map(described).collect(),
                owners: (0..nodes).map(list).collect(),
                keyspaces: Vec::new(),
            },
            bucket: Bucket::default_bucket(3),
            statuses: (1..=nodes).map(status).collect(),
        }
    }

    fn without(mut self, down: &[u64]) -> Self {
        self.statuses.retain(|own| !down.contains(&own.node.0));
        self
    }

    fn with_sick(mut self, node: usize, sickness: Sickness) -> Self {
        self.statuses[node - 1].sickness = Some(sickness);
        self
    }

    fn sick_nodes(&self) -> Vec<u64> {
        let mut nodes = Vec::new();
        for cause in self.health().causes {
            if let Cause::Sick { node, .. } = cause {
                nodes.push(node.0);
            }
        }
        nodes
    }

    fn cut(&mut self, from: usize, to: u64) {
        self.statuses[from - 1].peers.push(PeerStatus {
            node: NodeId(to),
            bridge: String::new(),
            links_up: 0,
            links: 1,
            in_flight: 0,
            state: PeerState::Down,
            state_ms: 60_000,
            cause: String::new(),
            outages: 1,
        });
    }

    fn seen(&self) -> Observations<'_> {
        Observations {
            cluster: &self.cluster,
            ring: &self.ring,
            buckets: std::slice::from_ref(&self.bucket),
            statuses: &self.statuses,
        }
    }

    fn health(&self) -> Health {
        Health::of(&self.seen())
    }

    fn stop(&self, node: u64) -> StopVerdict {
        StopVerdict::of(&self.seen(), NodeId(node))
    }

    fn messages(&self) -> Vec<String> {
        self.health().causes.iter().map(Cause::message).collect()
    }
}

fn described(node: u64) -> MemberDescription {
    let ClusterMember { node, client, bridge, zone, .. } = member(node);
    MemberDescription { node, client, bridge, zone }
}

fn member(node: u64) -> ClusterMember {
    ClusterMember {
        node: NodeId(node),
        state: MemberState::Active,
        client: String::new(),
        bridge: String::new(),
        zone: String::new(),
        capacity: 1,
        staged_zone: None,
        staged_capacity: None,
        is_up: true,
        view: VIEW,
        copied: VIEW.epoch,
        has_data: true,
        versions: None,
    }
}

fn status(node: u64) -> StatusDescription {
    StatusDescription {
        node: NodeId(node),
        store: StoreId(node),
        version: String::new(),
        cluster: String::new(),
        epoch: VIEW.epoch,
        process_id: 1,
        cpu_us: 0,
        file_system: String::new(),
        disk: Some(disk(1000)),
        clock: None,
        uptime_ms: 60_000,
        restarts: 0,
        rebuild: None,
        shards: Vec::new(),
        peers: Vec::new(),
        extensions: Vec::new(),
        is_serving: true,
        has_bad_configuration: false,
        lacks_seed: false,
        is_disk_hung: false,
        awaits_seed: false,
        over_quota: Vec::new(),
        tls: None,
        shared_settings: Vec::new(),
        sickness: None,
        transactions: Default::default(),
        redis: Default::default(),
        lagging_indexes: Vec::new(),
        lagging_histories: Vec::new(),
    }
}

fn disk(free_mib: u64) -> DiskUsage {
    DiskUsage { data_bytes: 0, free_bytes: free_mib << 20, reserve_bytes: 100 << 20 }
}

#[test]
fn a_cluster_whose_nodes_all_reply_is_healthy_also_with_fewer_than_n() {
    assert_eq!(World::of(3).health().to_string(), "healthy: 3 of 3 nodes are up");
    assert_eq!(World::of(1).health().verdict, Verdict::Healthy);
}

#[test]
fn an_unresponsive_node_is_reported_down_only_once() {
    let mut world = World::of(3).without(&[3]);
    world.cut(1, 3);
    world.cut(2, 3);
    assert_eq!(world.health().to_string(), "degraded: 2 of 3 nodes are up");
    assert_eq!(world.messages(), ["node-3 is down"]);
}

#[test]
fn keys_are_unavailable_without_a_quorum_or_without_any_owner() {
    let verdict = |nodes, down: &[u64]| World::of(nodes).without(down).health().verdict;
    assert_eq!(verdict(3, &[2, 3]), Verdict::Unavailable);
    assert_eq!(verdict(5, &[1, 2]), Verdict::Degraded, "fallbacks stand in");
    let world = World::of(5).without(&[1, 2, 3]);
    assert_eq!(world.health().verdict, Verdict::Unavailable);
    assert!(world.messages()[0].starts_with("1 of 5 partitions"));
    let mut strict = World::of(5).without(&[1, 2]);
    strict.bucket.strict = true;
    assert!(strict.messages()[0].starts_with("2 of 5 partitions"));
}

#[test]
fn a_decommissioned_node_does_not_degrade_health() {
    let mut world = World::of(3);
    world.cluster.members.push(ClusterMember { state: MemberState::Leaving, has_data: false, ..member(4) });
    world.cut(1, 4);
    assert_eq!(world.health().to_string(), "healthy: 3 of 3 nodes are up");
}

#[test]
fn a_partitioned_node_is_reported_once_unless_it_has_just_started() {
    let mut world = World::of(3);
    for (from, to) in [(1, 3), (2, 3), (3, 1), (3, 2)] {
        world.cut(from, to);
    }
    assert_eq!(world.messages(), ["node-3 runs, but node-1, node-2 can't connect to it"]);
    world.statuses[2].uptime_ms = 100;
    assert_eq!(world.health().verdict, Verdict::Healthy);
}

#[test]
fn a_rebalance_blocked_by_a_down_node_is_reported_as_one_cause() {
    let mut world = World::of(4).without(&[4]);
    world.cluster.waits_for = vec![NodeId(3), NodeId(4)];
    assert_eq!(world.messages(), ["the change to epoch 2 waits for node-4, which is down"]);
    world.cluster.members[3].state = MemberState::Removed;
    assert!(world.health().causes[0].advice().contains("cluster cancel"));
    world.cluster.waits_for.clear();
    assert_eq!(world.health().causes, [Cause::RemovedOwner { node: NodeId(4) }]);
}

#[test]
fn a_rebuilding_owner_does_not_count_towards_read_availability() {
    let mut world = World::of(3);
    world.statuses[0].rebuild = Some(RebuildStatus { missing_slices: 1, slices: 1 });
    assert_eq!(world.health().causes, [Cause::Rebuilding { node: NodeId(1) }]);
    assert_eq!(world.without(&[2]).health().verdict, Verdict::Unavailable);
}

#[test]
fn a_node_that_awaits_a_seed_makes_only_linearizable_buckets_unavailable() {
    let mut world = World::of(1);
    world.statuses[0].awaits_seed = true;
    assert_eq!(world.health().verdict, Verdict::Healthy);
    world.bucket.conflict = crate::version::ConflictRule::Linearizable;
    assert_eq!(world.health().verdict, Verdict::Unavailable);
    assert_eq!(world.health().causes, [Cause::AwaitsSeed { node: NodeId(1) }]);
}

#[test]
fn an_unconfirmed_rebuild_serves_reads_but_makes_a_stop_unsafe() {
    let mut world = World::of(3);
    world.statuses[0].rebuild = Some(RebuildStatus { missing_slices: 0, slices: 1 });
    assert_eq!(world.health().causes, [Cause::Rebuilding { node: NodeId(1) }]);
    assert!(!world.stop(2).is_safe);
    let health = world.without(&[2]).health();
    assert_eq!(health.verdict, Verdict::Degraded);
    assert_eq!(health.causes, [Cause::Down { node: NodeId(2) }]);
}

#[test]
fn a_paused_job_degrades_health() {
    let mut world = World::of(3);
    world.cluster.paused_jobs.push(JobKind::Gc);
    assert_eq!(world.health().verdict, Verdict::Degraded);
    assert_eq!(world.health().causes, [Cause::JobPaused { job: "gc" }]);
}

#[test]
fn low_disks_degrade_health_and_full_disks_make_writes_unavailable() {
    let mut world = World::of(3);
    for (free_mib, verdict) in [(150, Verdict::Degraded), (90, Verdict::Unavailable)] {
        world.statuses[0].disk = Some(disk(free_mib));
        world.statuses[1].disk = Some(disk(free_mib));
        assert_eq!(world.health().verdict, verdict);
    }
    assert!(world.messages()[1].starts_with("node-1 refuses puts: 90 MiB"));
}

#[test]
fn health_reports_clock_skew_and_failed_extensions_with_their_nodes() {
    let mut world = World::of(3);
    let clock = |offset_ms| ClockStatus { offset_ms, is_ahead: true, limit_ms: 500 };
    world.statuses[0].clock = Some(clock(500));
    world.statuses[1].clock = Some(clock(501));
    world.statuses[2].extensions.push(ExtensionStatus {
        name: "expiry".to_owned(),
        restarts: 9,
        state: ExtensionState::Ended { cause: "it panicked".to_owned() },
        lag_ms: Some(90_000),
    });
    let expected = [
        "the clock of node-2 is 501 ms ahead, over the limit of 500 ms",
        "extension expiry of node-3 has failed: it panicked",
    ];
    assert_eq!(world.messages(), expected);
}

#[test]
fn stopping_a_node_is_safe_only_if_every_strict_quorum_survives() {
    assert!(World::of(3).stop(1).is_safe);
    // Nodes 1 and 4 of six share no partition; fallbacks don't help nodes 2 and 3.
    let one_down = World::of(6).without(&[1]);
    assert_eq!([1, 2, 3, 4].map(|node| one_down.stop(node).is_safe), [true, false, false, true]);
    assert!(one_down.stop(2).reasons[0].ends_with("node-1") && !one_down.stop(2).is_permanent);

    let mut reconnecting = World::of(3);
    reconnecting.cut(2, 3);
    assert!(!reconnecting.stop(1).is_safe);

    let mut single_copies = World::of(3);
    single_copies.bucket = Bucket::default_bucket(1);
    assert!(single_copies.stop(1).is_permanent);
}

#[test]
fn stopping_a_node_is_unsafe_for_a_rebuild_source_and_during_a_rebalance() {
    let mut world = World::of(5);
    world.bucket = Bucket::default_bucket(5);
    world.statuses[1].rebuild = Some(RebuildStatus { missing_slices: 1, slices: 5 });
    assert_eq!(world.stop(1).reasons, ["node-2 rebuilds from node-1"]);
    assert!(world.stop(2).is_safe);
    world.cluster.view.phase = Phase::Copying;
    assert!(!world.stop(2).is_safe);
}

#[test]
fn an_expired_certificate_degrades_health_and_makes_every_stop_unsafe() {
    let mut world = World::of(3);
    world.statuses[1].tls = Some(crate::message::client::TlsStatus {
        accepts_plaintext: false,
        has_expired: true,
        has_bad_files: false,
        lacks_host: false,
    });
    assert_eq!(world.health().causes, [Cause::CertificateExpired { node: NodeId(2) }]);
    assert!(!world.stop(1).is_safe && !world.stop(2).is_safe);
}

#[test]
fn mixed_versions_are_a_notice_that_keeps_the_cluster_healthy_and_safe_to_restart() {
    let mut world = World::of(3);
    world.statuses.iter_mut().for_each(|status| status.version = "1.0.0".to_owned());
    assert_eq!(world.health().notices, []);
    world.statuses[1].version = "1.1.0".to_owned();
    world.cluster.members[1].versions = Some(crate::message::hello::VersionRange { min: 1, max: 2 });
    let health = world.health();
    assert_eq!(health.notices[0].message(), "the nodes run mixed versions: 1.0.0 on node-1, node-3; 1.1.0 on node-2");
    assert_eq!(health.notices[1], Cause::UpgradePending { active: 1, newest: 2 });
    assert!(health.verdict == Verdict::Healthy && world.stop(1).is_safe);
}

#[test]
fn members_that_have_outgrown_the_partitions_are_a_notice() {
    let notices = |members, partitions| {
        let mut world = World::of(members);
        world.ring.partitions = partitions;
        world.health().notices
    };
    assert_eq!(notices(64, 256), []);
    assert_eq!(notices(65, 256), [Cause::FewPartitions { partitions: 256, members: 65 }]);
    assert_eq!(notices(65, 512), []);
}

#[test]
fn a_consumer_is_a_cause_once_it_has_been_behind_for_a_minute() {
    let mut world = World::of(3);
    for (status, lag_ms) in world.statuses.iter_mut().zip([0, 59_999, 60_000]) {
        let (name, state) = ("index".to_owned(), ExtensionState::Shown(Vec::new()));
        status.extensions.push(ExtensionStatus { name, restarts: 0, state, lag_ms: Some(lag_ms) });
    }
    assert_eq!(world.messages(), ["extension index of node-3 has been behind its feed for 60 s"]);
}

#[test]
fn a_member_without_the_extension_of_the_others_is_a_notice() {
    use crate::message::client::{ExtensionState, ExtensionStatus};
    let mut world = World::of(3);
    let index = ExtensionStatus { name: "index".to_owned(), restarts: 0, state: ExtensionState::Silent, lag_ms: None };
    world.statuses[..2].iter_mut().for_each(|status| status.extensions.push(index.clone()));
    assert_eq!(world.health().notices, [Cause::ExtensionMissing { node: NodeId(3), extension: index.name }]);
}

#[test]
fn the_verdicts_count_quorums_by_zone() {
    let in_zones = |zones: [&str; 3], w: &str| {
        let mut world = World::of(3);
        for (member, zone) in world.ring.members.iter_mut().zip(zones) {
            member.zone = zone.to_owned();
        }
        world.bucket = Bucket { r: "local".parse().unwrap(), w: w.parse().unwrap(), dw: 0, ..world.bucket };
        world
    };
    let each = in_zones(["a", "b", "c"], "each");
    assert!(!each.stop(3).is_safe && each.stop(3).is_permanent);
    assert_eq!(each.without(&[3]).health().verdict, Verdict::Unavailable);
    let local = in_zones(["a", "a", "b"], "local");
    assert_eq!(super::needed_nodes(&local.ring, &local.bucket), [NodeId(1), NodeId(2)]);
    assert_eq!(local.without(&[1, 2]).health().verdict, Verdict::Degraded, "the zone that is left serves its clients");
}

#[test]
fn a_sick_node_degrades_health_and_is_the_only_owner_that_is_safe_to_stop() {
    for sickness in Sickness::ALL {
        let world = World::of(3).with_sick(2, sickness);
        assert_eq!(world.health().verdict, Verdict::Degraded);
        assert_eq!(world.health().causes, [Cause::Sick { node: NodeId(2), sickness }]);
        assert_eq!([1, 2, 3].map(|node| world.stop(node).is_safe), [false, true, false]);
        assert!(world.stop(1).reasons[0].ends_with("node-2") && !world.stop(1).is_permanent);
    }
}

#[test]
fn a_node_is_not_blamed_for_its_links_to_peers_that_are_down_starting_or_sick() {
    for sickness in [Sickness::Network, Sickness::NoQuorum] {
        let world = || World::of(3).with_sick(1, sickness);
        assert!(world().without(&[2, 3]).sick_nodes().is_empty());
        assert_eq!(world().with_sick(2, Sickness::Cpu).with_sick(3, Sickness::Cpu).sick_nodes(), [2, 3]);
        let mut restarted = world();
        restarted.statuses[1].uptime_ms = 100;
        restarted.statuses[2].uptime_ms = 100;
        assert!(restarted.sick_nodes().is_empty());
    }
    assert_eq!(World::of(3).with_sick(1, Sickness::Disk).without(&[3]).sick_nodes(), [1]);
}

#[test]
fn a_node_that_cannot_open_connections_is_blamed_instead_of_its_peers() {
    for sickness in [Sickness::Network, Sickness::NoQuorum] {
        let mut world = World::of(3).with_sick(3, sickness);
        world.cut(3, 1);
        world.cut(3, 2);
        assert_eq!(world.health().causes, [Cause::Sick { node: NodeId(3), sickness }]);
    }
}

#[test]
fn a_decommissioned_node_without_links_is_not_sick() {
    let mut world = World::of(3);
    world.cluster.members.push(ClusterMember { state: MemberState::Leaving, has_data: false, ..member(4) });
    world.statuses.push(status(4));
    assert_eq!(world.with_sick(4, Sickness::NoQuorum).health().verdict, Verdict::Healthy);
}
