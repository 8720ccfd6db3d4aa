//! The initial gossip of a node: the members of its configuration.

use std::time::Duration;

use cartwheel::cluster::Progress;
use cartwheel::config::Config;
use cartwheel::membership::{Gossip, GossipOptions, Profile};
use cartwheel::message::hello::VersionRange;
use cartwheel::node::IncarnationId;
use cartwheel::time::Moment;

/// The gossip state of a starting node. The other founding members are its seeds.
pub fn first_gossip(config: &Config, versions: VersionRange, incarnation: IncarnationId, now: Moment) -> Gossip {
    let options = GossipOptions {
        node: config.node.id,
        incarnation,
        profile: profile(config, versions),
        seeds: config.peers().map(|member| member.bridge.clone()).collect(),
        round: Duration::from_millis(u64::from(config.gossip.round_ms)),
    };
    Gossip::new(options, config.member_ids(), now)
}

fn profile(config: &Config, versions: VersionRange) -> Profile {
    Profile {
        client: config.public_client().to_owned(),
        bridge: config.public_bridge().to_owned(),
        own_bridge: !config.node.bridge.is_empty(),
        zone: config.node.zone.clone(),
        capacity: config.node.capacity,
        progress: Progress::default(),
        low_disk: None,
        versions,
    }
}
