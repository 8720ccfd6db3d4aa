use super::*;

const TICK_MS: u64 = 10;
const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

fn id(index: usize) -> NodeId {
    NodeId(index as u64 + 1)
}

enum Packet {
    Probe(Probe),
    Reply(Probe),
}

/// Three monitors, and the network between them.
struct Cluster {
    monitors: Vec<Monitor>,
    now_ms: u64,
    /// The one-way delay on the connection that the first node has opened to the second.
    link_ms: [[u64; 3]; 3],
    disk_ms: [u64; 3],
    frozen: Option<usize>,
    ticked_ms: [u64; 3],
    /// The time of arrival, the sender and the receiver of each packet.
    packets: Vec<(u64, usize, usize, Packet)>,
    has_late_requests: bool,
    probes: usize,
}

impl Cluster {
    fn new(link_ms: u64) -> Self {
        let members = BTreeMap::from_iter((0..3).map(|index| (id(index), Some(IncarnationId(1)))));
        let mut monitors = Vec::from_iter((0..3).map(|index| Monitor::new(id(index), Duration::from_millis(50))));
        for monitor in &mut monitors {
            monitor.set_members(&members);
        }
        let mut cluster = Self {
            monitors,
            now_ms: 0,
            link_ms: [[link_ms; 3]; 3],
            disk_ms: [1; 3],
            frozen: None,
            ticked_ms: [0; 3],
            packets: Vec::new(),
            has_late_requests: false,
            probes: 0,
        };
        cluster.run(5000);
        cluster
    }

    fn now(&self) -> Moment {
        Moment::from_micros(self.now_ms * 1000)
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now_ms += 1;
            for node in 0..3 {
                if self.frozen != Some(node) {
                    self.tick(node);
                    self.deliver(node);
                }
            }
        }
    }

    fn tick(&mut self, node: usize) {
        let now = self.now();
        let Some(lag_ms) = self.now_ms.checked_sub(self.ticked_ms[node] + TICK_MS) else {
            return;
        };
        self.ticked_ms[node] = self.now_ms;
        let monitor = &mut self.monitors[node];
        for peer in (0..3).filter(|_| self.has_late_requests) {
            monitor.watch(id(peer), Concern::Late, now);
        }
        let delays = Delays { disk: Duration::from_millis(self.disk_ms[node]), lag: Duration::from_millis(lag_ms) };
        for peer in monitor.tick(delays, now) {
            let to = peer.0 as usize - 1;
            self.probes += 1;
            self.packets.push((self.now_ms + self.link_ms[node][to], node, to, Packet::Probe(monitor.report(now))));
        }
    }

    fn deliver(&mut self, node: usize) {
        let now = self.now();
        let arrived = self.packets.extract_if(.., |(at, _, to, _)| *to == node && *at <= self.now_ms);
        for (_, from, _, packet) in Vec::from_iter(arrived) {
            let monitor = &mut self.monitors[node];
            match packet {
                Packet::Reply(report) => monitor.on_reply(id(from), Some(report), now),
                Packet::Probe(report) => {
                    monitor.on_probe(report, now);
                    let reply = Packet::Reply(monitor.report(now));
                    self.packets.push((self.now_ms + self.link_ms[from][node], node, from, reply));
                }
            }
        }
    }

    fn ranking(&self, node: usize) -> Ranking {
        self.monitors[node].ranking(self.now())
    }

    fn sicknesses(&self) -> [Option<Sickness>; 3] {
        [A, B, C].map(|node| self.ranking(node).sickness)
    }

    fn is_healthy(&self) -> bool {
        (0..3).all(|node| self.ranking(node).ranks.is_empty())
    }
}

#[test]
fn a_slow_disk_is_avoided_at_once_reported_after_seconds_and_then_forgotten() {
    let mut cluster = Cluster::new(1);
    cluster.disk_ms[A] = 200;
    cluster.run(50);
    assert_eq!(cluster.sicknesses(), [Some(Sickness::Disk), None, None]);
    assert_eq!(cluster.ranking(B).rank(id(A)), Rank::Sick);
    assert_eq!(cluster.ranking(A).lasting_sickness, None);
    cluster.run(5000);
    assert_eq!(cluster.ranking(A).lasting_sickness, Some(Sickness::Disk));
    assert!(cluster.ranking(A).has_healthy_peer);
    cluster.disk_ms[A] = 1;
    cluster.run(15_000);
    assert!(cluster.is_healthy());
    cluster.probes = 0;
    cluster.run(5000);
    assert_eq!(cluster.probes, 0, "a healthy cluster sends no probes");
}

#[test]
fn a_peer_is_shown_as_slow_from_five_seconds_of_sickness_until_it_recovers() {
    use crate::gossip::failure::{Cause, Health, PeerState};
    let up = Health { state: PeerState::Up, cause: Cause::Replies, ..Health::NEVER_UP };
    let mut cluster = Cluster::new(1);
    cluster.disk_ms[A] = 200;
    cluster.run(4000);
    assert_eq!(up.with_ranking(id(A), &cluster.ranking(B)), up);
    cluster.run(2000);
    let shown = up.with_ranking(id(A), &cluster.ranking(B));
    assert_eq!((shown.state, shown.cause), (PeerState::Slow, Cause::Sick));
    assert_eq!(Health::NEVER_UP.with_ranking(id(A), &cluster.ranking(B)), Health::NEVER_UP);
    cluster.disk_ms[A] = 1;
    cluster.run(15_000);
    assert_eq!(up.with_ranking(id(A), &cluster.ranking(B)), up);
}

#[test]
fn nodes_that_are_all_slow_or_far_apart_are_healthy() {
    for link_ms in [1, 75] {
        let mut cluster = Cluster::new(link_ms);
        cluster.has_late_requests = true;
        for stalled_ms in 0..2000 {
            cluster.disk_ms = [stalled_ms; 3];
            cluster.run(1);
            assert!(cluster.is_healthy(), "after {stalled_ms} ms, with links of {link_ms} ms");
        }
    }
}

#[test]
fn a_node_that_pauses_again_and_again_stays_avoided_and_blames_its_own_cpu() {
    let mut cluster = Cluster::new(1);
    cluster.has_late_requests = true;
    for _ in 0..6 {
        cluster.frozen = Some(A);
        cluster.run(200);
        assert!(cluster.ranking(B).relays.is_empty());
        cluster.frozen = None;
        cluster.run(800);
        assert_eq!(cluster.sicknesses(), [Some(Sickness::Cpu), None, None]);
        assert!(!cluster.ranking(B).is_healthy(id(A)));
        assert_eq!(cluster.monitors[A].report(cluster.now()).avoids, []);
    }
    assert_eq!(cluster.ranking(A).lasting_sickness, Some(Sickness::Cpu));
}

#[test]
fn a_node_that_runs_for_3_ms_of_each_100_blames_its_own_cpu() {
    let mut cluster = Cluster::new(1);
    cluster.has_late_requests = true;
    for _ in 0..80 {
        cluster.frozen = Some(A);
        cluster.run(97);
        cluster.frozen = None;
        cluster.run(3);
    }
    assert_eq!(cluster.ranking(A).lasting_sickness, Some(Sickness::Cpu));
}

#[test]
fn disks_that_hang_one_after_the_other_all_stay_sick() {
    let mut cluster = Cluster::new(1);
    for hung in 1..=3 {
        for _ in 0..2000 {
            for delay_ms in &mut cluster.disk_ms[..hung] {
                *delay_ms += 10;
            }
            cluster.run(10);
        }
        for node in [A, B, C] {
            let Ranking { lasting_sickness, is_disk_hung, .. } = cluster.ranking(node);
            assert_eq!((lasting_sickness, is_disk_hung), ((node < hung).then_some(Sickness::Disk), node < hung));
        }
    }
}

#[test]
fn a_node_whose_own_connections_hang_tells_the_peers_that_reach_it() {
    let mut cluster = Cluster::new(1);
    cluster.has_late_requests = true;
    cluster.link_ms[A] = [60_000; 3];
    cluster.run(120);
    assert_eq!(cluster.sicknesses(), [Some(Sickness::Network), None, None]);
    assert_eq!(cluster.ranking(C).rank(id(A)), Rank::Sick);
}

#[test]
fn the_third_node_relays_around_a_cut_link() {
    let mut cluster = Cluster::new(1);
    cluster.link_ms[A][B] = 60_000;
    cluster.link_ms[B][A] = 60_000;
    let now = cluster.now();
    cluster.monitors[B].watch(id(A), Concern::Late, now);
    cluster.run(100);
    assert_eq!(cluster.sicknesses(), [None; 3]);
    assert_eq!(cluster.ranking(B).rank(id(A)), Rank::Silent);
    assert!(cluster.ranking(B).can_relay(id(C), id(A)));
}

#[test]
fn a_longer_round_trip_becomes_the_baseline_only_if_all_links_have_it() {
    let mut cluster = Cluster::new(1);
    cluster.has_late_requests = true;
    cluster.link_ms = [[75, 75, 75], [75, 1, 1], [75, 1, 1]];
    cluster.run(20_000);
    assert_eq!(cluster.sicknesses(), [Some(Sickness::Network), None, None]);
    cluster.link_ms = [[75; 3]; 3];
    cluster.run(20_000);
    cluster.link_ms[A][B] = 60_000;
    cluster.link_ms[B][A] = 60_000;
    cluster.run(5000);
    assert_eq!(cluster.sicknesses(), [None; 3]);
    assert!(cluster.ranking(B).can_relay(id(C), id(A)));
}

#[test]
fn members_behind_closed_links_count_as_up_unless_every_open_link_is_down() {
    let sickness = |open: u64, down: u64| {
        let mut monitor = Monitor::new(NodeId(0), Duration::from_millis(50));
        let link = |node| (NodeId(node), (1..=open).contains(&node).then_some(IncarnationId(1)));
        monitor.set_members(&(0..=open + down).map(link).collect());
        monitor.set_closed(25);
        monitor.tick(Delays::default(), Moment::default());
        monitor.ranking(Moment::default()).sickness
    };
    assert_eq!([sickness(14, 20), sickness(0, 14)], [None, Some(Sickness::NoQuorum)]);
}

#[test]
fn the_end_of_an_outage_is_not_reported_as_a_fault_of_the_network() {
    let at = |millis: u64| Moment::from_micros(millis * 1000);
    let members = |link| BTreeMap::from([(id(A), None), (id(B), link), (id(C), None)]);
    let mut monitor = Monitor::new(id(A), Duration::from_millis(50));
    let mut unlinked_peer = Monitor::new(id(B), Duration::from_millis(50));
    unlinked_peer.set_members(&members(None));
    monitor.set_members(&members(None));
    for now in (0..6000).step_by(100).map(at) {
        monitor.tick(Delays::default(), now);
    }
    monitor.set_members(&members(Some(IncarnationId(1))));
    let mut reported = Vec::new();
    for now in (6000..12_000).step_by(100).map(at) {
        monitor.on_reply(id(B), Some(unlinked_peer.report(now)), now);
        monitor.on_probe(unlinked_peer.report(now), now);
        monitor.tick(Delays::default(), now);
        reported.push(monitor.ranking(now).lasting_sickness);
    }
    reported.dedup();
    assert_eq!(reported, [Some(Sickness::NoQuorum), Some(Sickness::Network)]);
}

#[test]
fn a_node_whose_forty_links_hang_finds_itself_sick_within_three_timeouts() {
    let mut monitor = Monitor::new(id(A), Duration::from_millis(50));
    monitor.set_members(&BTreeMap::from_iter((0..=40).map(|index| (id(index), Some(IncarnationId(1))))));
    let at = |millis: u64| Moment::from_micros(millis * 1000);
    for now in (0..5000).step_by(5).map(at) {
        for peer in monitor.tick(Delays::default(), now) {
            monitor.on_reply(peer, Some(Monitor::new(peer, Duration::from_millis(50)).report(now)), now);
        }
    }
    assert_eq!(monitor.ranking(at(5000)).sickness, None);
    for owner in [20, 30] {
        monitor.watch(id(owner), Concern::Late, at(5000));
    }
    for now in (5000..5150).step_by(5).map(at) {
        monitor.tick(Delays::default(), now);
    }
    assert_eq!(monitor.ranking(at(5150)).sickness, Some(Sickness::Network));
}

#[test]
fn a_probe_from_before_a_sickness_does_not_end_it() {
    let mut cluster = Cluster::new(1);
    let delayed = cluster.monitors[A].report(cluster.now());
    cluster.disk_ms[A] = 200;
    cluster.run(50);
    let now = cluster.now();
    cluster.monitors[B].on_probe(delayed, now);
    assert_eq!(cluster.ranking(B).rank(id(A)), Rank::Sick);
}

/// The time until the unanswered probe of B is a stall, with a tolerance of 60 ms.
fn stall_ms(accusers: usize, jitter_ms: u64, lag_ms: u64, reported_ms: u32) -> u64 {
    let at = |millis: u64| Moment::from_micros(millis * 1000);
    let mut monitor = Monitor::new(id(A), Duration::from_millis(60));
    monitor.set_members(&BTreeMap::from_iter((0..8).map(|index| (id(index), Some(IncarnationId(1))))));
    for (sent, answered) in [(at(900), at(900)), (at(1000), at(1000 + jitter_ms))] {
        for peer in monitor.tick(Delays::default(), sent) {
            let report = Probe { delay_ms: reported_ms, ..Monitor::new(peer, Duration::ZERO).report(sent) };
            monitor.on_reply(peer, Some(report), answered);
        }
    }
    let delays = Delays { lag: Duration::from_millis(lag_ms), ..Delays::default() };
    assert!(monitor.tick(delays, at(1100)).contains(&id(B)));
    for accuser in (C..).take(accusers) {
        monitor.on_probe(Probe { node: id(accuser), avoids: vec![id(B)], ..monitor.report(at(1100)) }, at(1100));
    }
    for waited in 0..100 {
        monitor.tick(delays, at(1100 + waited));
        if monitor.ranking(at(1100 + waited)).rank(id(B)) == Rank::Silent {
            return waited;
        }
    }
    panic!("the probe has not stalled");
}

#[test]
fn each_of_up_to_three_suspicions_shortens_the_timeout_of_a_probe() {
    assert_eq!([0, 1, 2, 3, 5].map(|accusers| stall_ms(accusers, 0, 0, 0)), [60, 30, 20, 15, 15]);
}

#[test]
fn suspicions_make_no_stall_of_the_usual_jitter_or_of_the_lag_of_either_node() {
    assert_eq!([stall_ms(3, 12, 0, 0), stall_ms(3, 20, 0, 0)], [24, 40]);
    assert_eq!([stall_ms(3, 0, 12, 0), stall_ms(3, 0, 20, 0)], [24, 30]);
    assert_eq!([stall_ms(3, 0, 0, 12), stall_ms(3, 0, 0, 20)], [24, 30]);
}

#[test]
fn a_new_link_stalls_before_its_baseline_is_known_if_two_peers_suspect_its_node() {
    let rank_after_100_ms = |accusers: usize| {
        let at = |millis: u64| Moment::from_micros(millis * 1000);
        let mut monitor = Monitor::new(id(A), Duration::from_millis(60));
        let mut members = BTreeMap::from_iter([A, C, C + 1].map(|index| (id(index), Some(IncarnationId(1)))));
        monitor.set_members(&members);
        for sent in [800, 900, 1000] {
            for peer in monitor.tick(Delays::default(), at(sent)) {
                monitor.on_reply(peer, Some(Monitor::new(peer, Duration::ZERO).report(at(sent))), at(sent + 2));
            }
        }
        members.insert(id(B), Some(IncarnationId(1)));
        monitor.set_members(&members);
        assert!(monitor.tick(Delays::default(), at(1100)).contains(&id(B)));
        for accuser in (C..).take(accusers) {
            monitor.on_probe(Probe { node: id(accuser), avoids: vec![id(B)], ..monitor.report(at(1100)) }, at(1100));
        }
        monitor.tick(Delays::default(), at(1200));
        monitor.ranking(at(1200)).rank(id(B))
    };
    assert_eq!([0, 1, 2].map(rank_after_100_ms), [Rank::Healthy, Rank::Healthy, Rank::Silent]);
}

#[test]
fn a_slow_disk_is_no_outlier_while_most_peers_are_sick() {
    let sickness_beside = |sick_peers: usize| {
        let mut monitor = Monitor::new(id(0), Duration::from_millis(50));
        monitor.set_members(&BTreeMap::from_iter((0..4).map(|index| (id(index), Some(IncarnationId(1))))));
        let now = Moment::from_micros(100_000_000);
        for peer in 1..4 {
            let sickness = (peer <= sick_peers).then_some(Sickness::Disk);
            monitor.on_probe(Probe { node: id(peer), delay_ms: 1, sickness, ..monitor.report(now) }, now);
        }
        monitor.tick(Delays { disk: Duration::from_millis(200), lag: Duration::ZERO }, now);
        monitor.ranking(now).sickness
    };
    assert_eq!([sickness_beside(1), sickness_beside(2)], [Some(Sickness::Disk), None]);
}
