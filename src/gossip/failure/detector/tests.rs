use super::*;

const PEER: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(3);

fn at(millis: u64) -> Moment {
    Moment::from_micros(millis * 1000)
}

/// A detector with two peers, a few milliseconds after its start, as it is run by a coordinator.
struct World {
    detector: Detector,
    millis: u64,
    phi: f64,
    story: Vec<(u64, NodeId, PeerState)>,
}

impl World {
    fn new() -> Self {
        let detector = Detector::new(DetectorOptions {
            silent_after: Duration::from_secs(1),
            forwards_late_after: Duration::from_millis(200),
        });
        let (millis, phi) = (0, 0.0);
        let mut world = Self { detector, millis, phi, story: Vec::new() };
        world.detector.link_up(PEER);
        world.detector.link_up(OTHER);
        world.run(10);
        world.story.clear();
        world
    }

    fn now(&self) -> Moment {
        at(self.millis)
    }

    /// Lets time pass, with a tick every ten milliseconds.
    fn run(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.millis += 10;
            self.tick();
        }
    }

    fn tick(&mut self) {
        let phi = self.phi;
        self.detector.tick(at(self.millis), |_| phi);
        let changes = self.detector.changes().map(|(node, health)| (self.millis, node, health.state));
        self.story.extend(changes);
    }

    fn send(&mut self, node: NodeId) {
        self.detector.sent(node, Class::Replica, self.now());
    }

    fn reply(&mut self, node: NodeId) {
        self.detector.replied(node, Class::Replica, false, self.now());
    }

    /// Reads that take so long, one every ten milliseconds from both peers.
    fn read(&mut self, count: u64, millis: u64) {
        for _ in 0..count {
            self.run(10);
            for (node, millis) in [(PEER, millis), (OTHER, 1)] {
                let latency = Some(Duration::from_millis(millis));
                self.detector.read(node, latency, true, at(self.millis));
            }
        }
    }

    fn state(&self) -> PeerState {
        self.detector.state(PEER)
    }

    fn outages(&self) -> u32 {
        self.detector.peers[&PEER].health.outages
    }
}

use PeerState::{Down, Slow, Up};

#[test]
fn a_peer_whose_link_was_never_up_is_down() {
    let world = World::new();
    assert_eq!(world.detector.state(NodeId(9)), Down);
    assert_eq!(world.detector.check(NodeId(9)), Err(Away::Unlinked));
}

#[test]
fn an_unresponsive_peer_is_marked_down_once_and_up_on_its_next_reply() {
    let mut world = World::new();
    world.run(5_000);
    assert_eq!(world.state(), Up, "nothing was sent to it");
    world.send(PEER);
    world.run(990);
    assert_eq!(world.state(), Up);
    world.run(60_000);
    assert_eq!(world.state(), Down);
    world.reply(PEER);
    world.run(10);
    assert_eq!(world.state(), Up);
    let story = [(6_010, PEER, Down), (66_010, PEER, Up)];
    assert_eq!(world.story, story);
}

#[test]
fn a_raised_phi_halves_the_time_until_a_silent_peer_is_marked_down() {
    for (phi, down_after) in [(f64::INFINITY, 1_000), (1.0, 1_000), (5.0, 500)] {
        let mut world = World::new();
        world.phi = phi;
        world.run(60_000);
        assert_eq!(world.state(), Up, "heartbeats alone prove nothing");
        world.send(PEER);
        world.run(2_000);
        assert_eq!(world.story, [(60_010 + down_after, PEER, Down)], "{phi}");
    }
}

#[test]
fn a_local_pause_does_not_mark_peers_down_or_slow() {
    let mut world = World::new();
    world.read(20, 1);
    world.send(PEER);
    world.send(OTHER);
    world.millis += 60_000;
    let whole_pause = Some(Duration::from_secs(60));
    let read = |world: &mut World| {
        let now = world.now();
        world.detector.read(PEER, whole_pause, true, now);
    };
    read(&mut world);
    world.tick();
    read(&mut world);
    world.run(500);
    assert_eq!(world.story, []);
    world.run(500);
    assert_eq!(world.state(), Down, "it is silent now");
}

#[test]
fn a_flapping_peer_must_stay_up_longer_each_time_and_the_penalty_decays() {
    let mut world = World::new();
    let flap = |world: &mut World| {
        world.run(10);
        let now = world.now();
        world.detector.link_down(PEER, now);
        world.detector.link_up(PEER);
        let flapped = world.millis;
        while world.state() != Up {
            assert_eq!(world.state(), Slow, "it gets writes");
            world.run(10);
        }
        world.millis - flapped
    };
    let waits = [(); 8].map(|()| flap(&mut world) / 1_000);
    assert_eq!(waits, [0, 1, 2, 4, 8, 16, 32, 32]);
    assert_eq!(world.outages(), 8);
    world.run(600_000);
    assert_eq!(flap(&mut world), 0);
}

#[test]
fn a_slow_peer_is_demoted_and_comes_back() {
    let mut world = World::new();
    world.read(50, 3);
    assert_eq!(world.state(), Up, "nobody feels that");
    world.read(50, 40);
    assert_eq!((world.state(), world.detector.state(OTHER)), (Slow, Up));
    let rank = |node| world.detector.rank(node, world.now());
    assert!(rank(OTHER) < rank(PEER));
    world.read(20, 1);
    assert_eq!(world.state(), Slow, "for five seconds at least");
    world.read(500, 1);
    let states: Vec<_> = world.story.iter().map(|(_, _, state)| *state).collect();
    assert_eq!(states, [Slow, Up]);
}

#[test]
fn a_slow_peer_without_new_latency_samples_is_marked_up_again() {
    let mut world = World::new();
    world.read(50, 40);
    assert_eq!(world.state(), Slow);
    world.run(31_000);
    assert_eq!(world.state(), Up);
}

#[test]
fn a_late_peer_gets_occasional_probe_reads_until_it_replies_in_time() {
    let mut world = World::new();
    let detector = &mut world.detector;
    assert!(detector.is_preferred(PEER, at(50)));
    detector.read_is_late(PEER, at(100));
    assert!(!detector.is_preferred(PEER, at(599)));
    assert!(detector.is_preferred(PEER, at(600)), "one read");
    assert!(!detector.is_preferred(PEER, at(601)));
    detector.read(PEER, None, true, at(602));
    assert!(detector.is_preferred(PEER, at(602)));
}

#[test]
fn forwarding_skips_a_peer_that_answers_no_forwarded_request() {
    let mut world = World::new();
    for millis in [100, 105] {
        world.detector.sent(PEER, Class::Forward, at(millis));
    }
    let passes = |world: &World, millis| world.detector.rank(PEER, at(millis)).0 == Down;
    assert!(!passes(&world, 299) && passes(&world, 300));
    let detector = &mut world.detector;
    detector.replied(PEER, Class::Forward, true, at(400));
    assert!(!passes(&world, 599) && passes(&world, 600));
    let detector = &mut world.detector;
    detector.replied(PEER, Class::Forward, false, at(700));
    assert!(!passes(&world, 9_000), "nothing is in flight");
}
