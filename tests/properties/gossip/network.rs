//! Gossiping nodes without a shell: rounds of one second, and messages that are lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::entropy::Entropy;
use cartwheel::gossip::membership::{Contact, Gossip, GossipOptions, MemberState, Profile};
use cartwheel::node::{IncarnationId, NodeId};
use cartwheel::time::Moment;
use cartwheel_simulation::Dice;

pub const ROUND_MS: u64 = 1000;

/// The phi from which a node takes another one for silent.
pub const PHI_SILENT: f64 = 4.0;

/// One message in so many is lost.
const MESSAGES_PER_LOSS: u64 = 20;

/// Nodes, and the links between them.
pub struct Network {
    pub nodes: BTreeMap<u64, Gossip>,
    pub round: u64,
    /// Exchanges that were begun in the last round, reached or not.
    pub begun: BTreeMap<u64, Vec<u64>>,
    cut: BTreeSet<(u64, u64)>,
    dice: Dice,
}

/// The address of a node.
pub fn address(node: u64) -> String {
    format!("node-{node}:7401")
}

/// The profile of a node.
pub fn profile(node: u64) -> Profile {
    Profile { bridge: address(node), capacity: 1, ..Profile::default() }
}

impl Network {
    pub fn new(seed: u64) -> Self {
        Self {
            nodes: BTreeMap::new(),
            round: 0,
            begun: BTreeMap::new(),
            cut: BTreeSet::new(),
            dice: Dice::new(seed, "gossip"),
        }
    }

    /// Nodes that are configured with all others, and know nothing more.
    pub fn configured(seed: u64, nodes: u64) -> Self {
        let mut network = Self::new(seed);
        for node in 1..=nodes {
            network.start(node, &[], 1..=nodes);
        }
        network
    }

    /// Starts a node, or starts it again.
    pub fn start(&mut self, node: u64, seeds: &[u64], configured: impl IntoIterator<Item = u64>) {
        let options = GossipOptions {
            node: NodeId(node),
            incarnation: IncarnationId(self.dice.next_u64()),
            profile: profile(node),
            seeds: seeds.iter().copied().map(address).collect(),
            round: Duration::from_millis(ROUND_MS),
        };
        let configured = configured.into_iter().map(NodeId);
        let gossip = Gossip::new(options, configured, self.now(0));
        self.nodes.insert(node, gossip);
    }

    pub fn stop(&mut self, node: u64) {
        self.nodes.remove(&node);
    }

    /// What is sent between these nodes is lost.
    pub fn cut(&mut self, some: &[u64], others: &[u64]) {
        for (one, other) in some.iter().flat_map(|one| others.iter().map(move |o| (one, o))) {
            self.cut.extend([(*one, *other), (*other, *one)]);
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    pub fn rounds(&mut self, rounds: u64) {
        for _ in 0..rounds {
            self.round();
        }
    }

    /// Lets every node begin a round, each at its own time.
    pub fn round(&mut self) {
        self.round += 1;
        self.begun.clear();
        let mut order: Vec<(u64, u64)> = self.nodes.keys().map(|node| (0, *node)).collect();
        for (at, _) in &mut order {
            *at = self.dice.below(ROUND_MS);
        }
        order.sort_unstable();
        for (at, node) in order {
            let now = self.now(at);
            let gossip = self.nodes.get_mut(&node).expect("a node that runs");
            for contact in gossip.round(now, &mut self.dice) {
                let peer = self.resolve(&contact);
                self.begun.entry(node).or_default().push(peer);
                self.exchange(node, peer, now);
            }
        }
    }

    /// Counts the rounds until something is true.
    #[track_caller]
    pub fn rounds_until(&mut self, at_most: u64, is_true: impl Fn(&Self) -> bool) -> u64 {
        let before = self.round;
        while !is_true(self) {
            let rounds = self.round - before;
            assert!(rounds < at_most, "not yet after {rounds} rounds");
            self.round();
        }
        self.round - before
    }

    /// Whether every node has the same list.
    pub fn agree(&self) -> bool {
        let mut lists = self.nodes.values().map(Gossip::list);
        let first = lists.next();
        lists.all(|list| Some(list) == first)
    }

    /// Whether every node hears every other.
    pub fn hear_each_other(&self) -> bool {
        let nodes = || self.nodes.keys().copied();
        nodes().all(|node| nodes().all(|other| self.hears(node, other)))
    }

    /// Whether a node takes another one for live.
    pub fn hears(&self, node: u64, other: u64) -> bool {
        self.phi(node, other) < PHI_SILENT
    }

    pub fn phi(&self, node: u64, other: u64) -> f64 {
        self.nodes[&node].phi(NodeId(other), self.now(ROUND_MS))
    }

    /// The state of a member in the list of a node.
    pub fn state(&self, node: u64, member: u64) -> Option<MemberState> {
        let member = self.nodes[&node].list().get(NodeId(member));
        member.map(|member| member.command.state)
    }

    /// Gives an operator's command to a node.
    pub fn command(&mut self, node: u64, member: u64, state: MemberState) {
        let gossip = self.nodes.get_mut(&node).expect("a node that runs");
        gossip.change_state(NodeId(member), state).expect("a member");
    }

    fn now(&self, at_ms: u64) -> Moment {
        Moment::from_micros((self.round * ROUND_MS + at_ms) * 1000)
    }

    fn resolve(&self, contact: &Contact) -> u64 {
        match contact {
            Contact::Member(NodeId(node)) => *node,
            Contact::Seed(seed) => {
                let mut all = 1..=u64::MAX;
                all.find(|node| address(*node) == *seed).expect("an address")
            }
        }
    }

    fn exchange(&mut self, node: u64, peer: u64, now: Moment) {
        let digest = self.nodes[&node].digest();
        if !self.arrives(node, peer) {
            return;
        }
        let answering = self.nodes.get_mut(&peer).expect("a node that runs");
        let newer = answering.answer(&digest, now, &mut self.dice);
        let digest = answering.digest();
        if !self.arrives(peer, node) {
            return;
        }
        let asking = self.nodes.get_mut(&node).expect("a node that runs");
        asking.merge(newer);
        let newer = asking.answer(&digest, now, &mut self.dice);
        if self.arrives(node, peer) {
            let answering = self.nodes.get_mut(&peer).expect("a node that runs");
            answering.merge(newer);
        }
    }

    fn arrives(&mut self, from: u64, to: u64) -> bool {
        let is_lost = self.dice.one_in(MESSAGES_PER_LOSS);
        !is_lost && self.nodes.contains_key(&to) && !self.cut.contains(&(from, to))
    }
}
