//! The choice of the peers for a round of gossip.

use crate::entropy::Entropy;
use crate::node::NodeId;

/// A node contacts a seed once in this many gossip rounds: often enough for two partitioned halves of a cluster to meet
/// within seconds, and seldom enough not to overload a seed that hundreds of nodes use.
const ROUNDS_PER_SEED: u64 = 10;

/// A node to exchange member lists with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contact {
    /// A node in the member list.
    Member(NodeId),
    /// The configured address of a seed node, which need not be in the member list.
    Seed(String),
}

/// The nodes to choose from.
#[derive(Debug)]
pub struct Candidates<'a> {
    /// Members with a recent heartbeat.
    pub live: Vec<NodeId>,
    /// Members without a recent heartbeat.
    pub silent: Vec<NodeId>,
    /// The configured addresses of the seed nodes.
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
        let members = live.into_iter().chain(silent).copied();
        let members = members.map(Contact::Member);
        members.chain(seed.cloned().map(Contact::Seed)).collect()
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
        let rounds = (0..rounds).flat_map(|_| candidates.choose(&mut entropy));
        rounds.collect()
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
