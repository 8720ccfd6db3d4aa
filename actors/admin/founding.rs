//! Requests of joining nodes for the settings with which the cluster was created.

use std::future::ready;

use cartwheel::config::{Config, FoundingMember};
use cartwheel::message::client::{Founding, FoundingDescription, MemberDescription};

use crate::bridge::Router;

pub fn routes(router: &mut Router, config: &Config) {
    let cluster = &config.cluster;
    let founding = FoundingDescription {
        cluster: cluster.id.to_string(),
        partitions: config.ring.partitions,
        members: cluster.members.iter().map(describe).collect(),
        secret: cluster.secret.digest(cluster.id),
    };
    router.route(move |_: Founding| ready(Ok(founding.clone())));
}

fn describe(member: &FoundingMember) -> MemberDescription {
    MemberDescription {
        node: member.id,
        client: member.client.clone(),
        bridge: member.bridge.clone(),
        zone: String::new(),
    }
}
