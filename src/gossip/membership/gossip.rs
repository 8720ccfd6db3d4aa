//! The gossip of one node: whom it contacts, what it sends, and what it learns.
//!
//! The node's actor calls [`Gossip::round`] once per round, and exchanges digests with each contact.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::MemberState;
use super::heartbeats::{Beat, Heartbeats, PHI_DOWN, Presence, Wakefulness};
use super::list::{MemberList, MemberVersions};
use super::member::{Life, Member, Profile, ProfileVersion, PublishedProfile};
use super::reachability::Reachability;
use crate::entropy::Entropy;
use crate::gossip::failure::Distances;
use crate::limits::GOSSIP_LEN_MAX;
use crate::node::{IncarnationId, NodeId};
use crate::ring::layout::LayoutProgress;
use crate::store::{DiskPressure, DiskUsage};
use crate::time::Moment;
use crate::version::Generation;

/// The phi at which a member counts as silent. In simulated clusters of 50 nodes, no live member exceeded phi 2. A
/// false positive is harmless, since gossip contacts silent members too.
const PHI_SILENT: f64 = 4.0;

/// The assumed rounds between two heartbeats of a member, until enough intervals are measured.
const ROUNDS_PER_BEAT: u32 = 2;

/// After this many gossip rounds without a heartbeat, a member's silence counts as an outage.
const ROUNDS_PER_OUTAGE: u32 = 10;

/// A gap of this many rounds between two gossip events means that this node was paused, since each round is an event.
const ROUNDS_PER_PAUSE: u32 = 3;

/// A peer that gossips with this node but accepts no connection is published as a connected neighbour for this many
/// rounds after its last message. It contacts each of its eight neighbours once in eight rounds.
const ROUNDS_ONE_WAY: u64 = 30;

#[derive(Clone, Debug)]
pub struct GossipOptions {
    pub node: NodeId,
    pub incarnation: IncarnationId,
    pub profile: Profile,
    /// The addresses of seed nodes, from which this node learns the other members.
    pub seeds: Vec<String>,
    /// The time between two rounds.
    pub round: Duration,
}

#[derive(Clone, Debug)]
pub struct Gossip {
    options: GossipOptions,
    list: MemberList,
    own: Beat,
    /// The heartbeats received from each other member.
    heard: BTreeMap<NodeId, Heartbeats>,
    /// Replaces the heartbeats in a large cluster.
    reachability: Reachability,
    /// Whether the last round was that of a large cluster.
    is_large: bool,
    /// The peers that have begun a round with this node since its own last round.
    callers: BTreeSet<NodeId>,
    /// The peers that have begun a round while this node's link to them was down, each with the number of that round.
    one_way: BTreeMap<NodeId, u64>,
    wakefulness: Wakefulness,
    rounds: u64,
}

/// What a node of a large cluster knows of itself at the start of a round.
#[derive(Clone, Debug)]
pub struct LargeRound {
    /// The neighbours to which its links are up.
    pub neighbours: BTreeSet<NodeId>,
    /// The [detached](Gossip::detached) members to which its links are up.
    pub detached: BTreeSet<NodeId>,
    pub generation: Generation,
    pub released_epoch: Option<u64>,
}

/// The error for a command that names a node that is not in the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{node} is not a member: start it with the address of a member as its seed")]
pub struct UnknownMember {
    pub node: NodeId,
}

impl Gossip {
    /// The gossip state of a starting node. The configured members are active, unless an operator has changed their
    /// state.
    pub fn new(options: GossipOptions, configured: impl IntoIterator<Item = NodeId>, now: Moment) -> Self {
        let life = Life::first(options.incarnation);
        let pause_min = options.round * ROUNDS_PER_PAUSE;
        let mut gossip = Self {
            list: MemberList::default(),
            own: Beat { life, count: 0 },
            heard: BTreeMap::new(),
            reachability: Reachability::default(),
            is_large: false,
            callers: BTreeSet::new(),
            one_way: BTreeMap::new(),
            wakefulness: Wakefulness::new(pause_min, now),
            rounds: 0,
            options,
        };
        for node in configured {
            gossip.list.merge(Member::new(node, MemberState::Active));
        }
        gossip.publish(gossip.options.profile.clone());
        gossip
    }

    pub fn list(&self) -> &MemberList {
        &self.list
    }

    /// The suspicion (phi, at least zero) that a member is down; infinite until this node receives its heartbeat.
    pub fn phi(&self, node: NodeId, now: Moment) -> f64 {
        if node == self.options.node {
            return 0.0;
        }
        let expected = self.options.round * ROUNDS_PER_BEAT;
        let awake = self.wakefulness.at(now);
        let heard = self.heard.get(&node);
        let phi = heard.map_or(f64::INFINITY, |heard| heard.phi(awake, expected));
        phi.min(self.reachability.phi(node, awake, self.options.round))
    }

    /// Whether a member that does not reply to this node is down, or only silent.
    pub fn presence(&self, node: NodeId, now: Moment) -> Presence {
        let expected = self.options.round * ROUNDS_PER_BEAT;
        let awake = self.wakefulness.at(now);
        let heard = self.heard.get(&node);
        let unheard = heard.and_then(|heard| heard.silence_until(PHI_DOWN, awake, expected));
        let unreached = self.reachability.silence(node, awake, self.options.round);
        unheard.into_iter().chain(unreached).max_by_key(|silence| silence.left).map_or(Presence::Down, Presence::Silent)
    }

    /// The members of a large cluster to which no neighbour has had a path for long. A node keeps a link to each of them.
    pub fn detached(&self, now: Moment) -> impl Iterator<Item = NodeId> {
        let detached = self.reachability.detached(self.wakefulness.at(now), self.options.round);
        detached.filter(|node| *node != self.options.node && !self.list.is_lost(*node))
    }

    /// The newest heartbeat that is known of a node.
    pub fn beat(&self, node: NodeId) -> Option<Beat> {
        if node == self.options.node { Some(self.own) } else { self.heard.get(&node).map(Heartbeats::newest) }
    }

    /// A member's last published profile, if its addresses override configured ones. Addresses from `cluster.members`
    /// override only after a heartbeat: the operator may have changed that list since the profile was saved.
    pub fn addressed(&self, node: NodeId) -> Option<&Profile> {
        let profile = &self.list.get(node)?.published.as_ref()?.profile;
        let was_reached = self.reachability.phi(node, Duration::ZERO, self.options.round).is_finite();
        (profile.own_bridge || self.beat(node).is_some() || was_reached).then_some(profile)
    }

    pub fn rounds(&self) -> u64 {
        self.rounds
    }

    /// Begins a round. Returns the nodes to send the digest to.
    pub fn round(&mut self, now: Moment, entropy: &mut dyn Entropy) -> Vec<Contact> {
        self.begin_round(now);
        if std::mem::take(&mut self.is_large) {
            self.reachability.forget_detached();
        }
        let others =
            self.list.iter().filter(|member| member.node != self.options.node && !self.list.is_lost(member.node));
        let is_live = |node: &NodeId| self.phi(*node, now) < PHI_SILENT;
        let (live, silent) = others.map(|member| member.node).partition(is_live);
        let seeds = &self.options.seeds;
        let candidates = Candidates { live, silent, seeds };
        candidates.choose(entropy)
    }

    /// Begins a round in a large cluster: publishes this node's connected neighbours, and updates which members are
    /// reachable. Returns the peer to send the checksum of the member list to.
    pub fn large_round(&mut self, own: LargeRound, now: Moment, entropy: &mut dyn Entropy) -> Option<NodeId> {
        self.begin_round(now);
        self.is_large = true;
        let LargeRound { mut neighbours, detached, generation, released_epoch } = own;
        let contact = pick(&Vec::from_iter(neighbours.union(&detached).copied()), entropy).copied();
        // Publish one-way peers as neighbours: they still coordinate writes, so they must not count as down and be
        // removed.
        let rounds = self.rounds;
        self.one_way.retain(|peer, round| {
            rounds - *round <= ROUNDS_ONE_WAY && !neighbours.contains(peer) && !detached.contains(peer)
        });
        neighbours.extend(self.one_way.keys());
        let others = &detached | &std::mem::take(&mut self.callers);
        let profile =
            Profile { neighbours, generation: Some(generation), released_epoch, ..self.options.profile.clone() };
        if profile != self.options.profile {
            self.publish(profile);
        }
        self.reachability.look(&self.list, &self.options.profile.neighbours, &others, self.wakefulness.at(now));
        contact
    }

    fn begin_round(&mut self, now: Moment) {
        self.wakefulness.wake(now);
        self.rounds += 1;
        self.own.count += 1;
        // The member list may have dropped members when it reached its size limit.
        let list = &self.list;
        self.heard.retain(|node, _| list.get(*node).is_some());
    }

    /// Notes that a peer has begun a round with this node. Returns whether the member list has the peer's checksum.
    pub fn check(&mut self, peer: NodeId, is_link_up: bool, checksum: u64) -> bool {
        if self.list.get(peer).is_some() {
            self.callers.insert(peer);
            if !is_link_up {
                self.one_way.insert(peer, self.rounds);
            }
        }
        self.list.checksum() == checksum
    }

    /// The gossip digest: the versions of all entries in this node's member list.
    pub fn digest(&self) -> Vec<MemberVersions> {
        let versions = self.list.iter().map(|member| MemberVersions {
            node: member.node,
            command: member.command.clone(),
            profile: member.published.as_ref().map(|own| own.version),
            // The other heartbeats that a node of a large cluster knows are old.
            beat: self.beat(member.node).filter(|_| !self.is_large || member.node == self.options.node),
        });
        versions.collect()
    }

    /// Records the heartbeats in a peer's digest. Returns the entries that the peer lacks, as many as fit one message.
    pub fn answer(&mut self, digest: &[MemberVersions], now: Moment, entropy: &mut dyn Entropy) -> Vec<Member> {
        self.wakefulness.wake(now);
        for versions in digest {
            self.observe(versions, now);
        }
        let random = entropy.next_u64();
        self.list.newer_than(digest, GOSSIP_LEN_MAX, random)
    }

    /// Merges entries of a peer. Returns whether the list changed.
    pub fn merge(&mut self, members: Vec<Member>) -> bool {
        let mut news = false;
        for member in members {
            let life = member.published.as_ref().map(|own| own.version.life);
            let own = life.filter(|_| member.node == self.options.node);
            news |= self.list.merge(member);
            self.outlive(own);
        }
        news
    }

    /// Applies an operator's command: the only way in which a member's state changes.
    pub fn change_state(&mut self, node: NodeId, state: MemberState) -> Result<(), UnknownMember> {
        let member = self.list.get(node).ok_or(UnknownMember { node })?;
        self.list.merge(member.next_state(state));
        Ok(())
    }

    /// Publishes a new profile of this node.
    pub fn publish(&mut self, profile: Profile) {
        let (node, life) = (self.options.node, self.own.life);
        let newest = self.list.get(node).and_then(|own| own.published.as_ref()).map(|own| own.version);
        let newest = newest.filter(|version| version.life == life);
        let change = newest.map_or(0, |version| version.change.saturating_add(1));
        let version = ProfileVersion { life, change };
        self.options.profile = profile.clone();
        let mut member = Member::new(node, MemberState::Joining);
        member.published = Some(PublishedProfile { version, profile });
        self.list.merge(member);
    }

    /// Publishes this node's progress in layout changes, if the progress has changed.
    pub fn report(&mut self, progress: LayoutProgress) {
        let profile = self.options.profile.clone();
        if profile.progress != progress {
            self.publish(Profile { progress, ..profile });
        }
    }

    /// Publishes this node's disk usage if the usage has crossed a watermark.
    pub fn report_disk(&mut self, disk: Option<DiskUsage>) {
        let low_disk = DiskUsage::reaches(disk, DiskPressure::Low);
        let pressure = |disk: Option<DiskUsage>| disk.map(|disk| disk.pressure());
        if pressure(low_disk) != pressure(self.options.profile.low_disk) {
            let profile = self.options.profile.clone();
            self.publish(Profile { low_disk, ..profile });
        }
    }

    /// Publishes this node's round trips to the other zones, if they have changed much.
    pub fn report_distances(&mut self, distances: Distances) {
        if distances.supersede(&self.options.profile.distances) {
            self.publish(Profile { distances, ..self.options.profile.clone() });
        }
    }

    /// Records the members that the layout has force-removed.
    pub fn force_remove(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.list.force_remove(nodes);
    }

    /// Records the heartbeat in a digest entry. This node's own entry may instead reveal an earlier run of the node.
    fn observe(&mut self, versions: &MemberVersions, now: Moment) {
        let node = versions.node;
        if node == self.options.node {
            self.outlive(versions.profile.map(|version| version.life));
            self.outlive(versions.beat.map(|beat| beat.life));
        } else if let Some(beat) = versions.beat.filter(|_| !self.is_large && self.list.get(node).is_some()) {
            let awake = self.wakefulness.at(now);
            let outage = self.options.round * ROUNDS_PER_OUTAGE;
            let heard = self.heard.entry(node);
            let heard = heard.or_insert_with(|| Heartbeats::new(beat));
            heard.hear(beat, awake, outage);
        }
    }

    /// If `other` is an earlier run of this node that outranks this run, takes a higher generation and publishes again.
    fn outlive(&mut self, other: Option<Life>) {
        let life = other.map_or(self.own.life, |other| self.own.life.after(other));
        if life != self.own.life {
            self.own = Beat { life, count: 0 };
            self.publish(self.options.profile.clone());
        }
    }
}
/// A node contacts a seed once in this many gossip rounds: often enough for two partitioned halves of a cluster to meet
/// within seconds, and seldom enough not to overload a seed that hundreds of nodes use.
const ROUNDS_PER_SEED: u64 = 10;

/// A node to exchange member lists with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contact {
    Member(NodeId),
    /// The configured address of a seed node, which need not be in the member list.
    Seed(String),
}

#[derive(Debug)]
pub struct Candidates<'a> {
    /// Members with a recent heartbeat.
    pub live: Vec<NodeId>,
    /// Members without a recent heartbeat.
    pub silent: Vec<NodeId>,
    pub seeds: &'a [String],
}

impl Candidates<'_> {
    /// The contacts of one gossip round: a live member, sometimes also a silent member, and sometimes a seed.
    ///
    /// The whole cluster together contacts each silent member about once a round. A node that knows no live member
    /// tries a silent member and a seed in every round.
    pub fn choose(&self, entropy: &mut dyn Entropy) -> Vec<Contact> {
        let alone = self.live.is_empty();
        let (live, silent) = (self.live.len() as u64, self.silent.len() as u64);
        let tries_silent = alone || entropy.next_u64() % (live + 1) < silent;
        let tries_seed = alone || entropy.next_u64().is_multiple_of(ROUNDS_PER_SEED);
        let live = pick(&self.live, entropy);
        let silent = pick(&self.silent, entropy).filter(|_| tries_silent);
        let seed = pick(self.seeds, entropy).filter(|_| tries_seed);
        live.into_iter().chain(silent).copied().map(Contact::Member).chain(seed.cloned().map(Contact::Seed)).collect()
    }
}

fn pick<'a, T>(all: &'a [T], entropy: &mut dyn Entropy) -> Option<&'a T> {
    let at = entropy.next_u64().checked_rem(all.len() as u64)?;
    all.get(usize::try_from(at).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Knuth's linear congruential generator.
    struct Congruential(u64);

    impl Entropy for Congruential {
        fn next_u64(&mut self) -> u64 {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005);
            self.0 = self.0.wrapping_add(1_442_695_040_888_963_407);
            self.0 >> 33
        }
    }

    fn contacts(live: u64, silent: u64, rounds: u64) -> Vec<Contact> {
        let candidates = Candidates {
            live: (0..live).map(NodeId).collect(),
            silent: (live..live + silent).map(NodeId).collect(),
            seeds: &["seed:7401".to_owned()],
        };
        let mut entropy = Congruential(0);
        (0..rounds).flat_map(|_| candidates.choose(&mut entropy)).collect()
    }

    #[test]
    fn without_live_members_gossip_contacts_a_silent_member_and_a_seed() {
        let seed = Contact::Seed("seed:7401".to_owned());
        assert_eq!(contacts(0, 1, 1), [Contact::Member(NodeId(0)), seed.clone()]);
        assert_eq!(contacts(0, 0, 1), [seed]);
    }

    #[test]
    fn gossip_occasionally_contacts_silent_members_and_seeds() {
        let contacts = contacts(9, 1, 1000);
        let count = |contact| contacts.iter().filter(|own| **own == contact).count();
        let live: usize = (0..9).map(|node| count(Contact::Member(NodeId(node)))).sum();
        assert_eq!(live, 1000);
        assert!((50..=200).contains(&count(Contact::Member(NodeId(9)))));
        assert!((50..=200).contains(&count(Contact::Seed("seed:7401".to_owned()))));
    }
}
