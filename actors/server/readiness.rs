//! Gathers the facts for a node's [`Readiness`].

use cartwheel::cluster::health::Readiness;

use super::services::Services;

/// Fails with the reason why the node is not ready.
pub(super) fn check_ready(services: &Services) -> Result<(), &'static str> {
    let Services { shards, peers, .. } = services;
    let now = shards.clock.now();
    let ring = shards.ring.current();
    let links = Vec::from_iter(ring.layout().members().iter().filter_map(|member| peers.link(member.node)));
    let ranking = shards.monitor.ranking.current();
    let readiness = Readiness {
        is_stopping: !services.drain.is_serving(),
        shard_silence: shards.stats.iter().map(|stats| now.since(stats.lock().reported)).max().unwrap_or_default(),
        is_member: ring.layout().member(shards.node).is_some(),
        has_left: ring.has_left(shards.node, services.members.current().list()),
        reaches_a_member: links.iter().any(|link| link.is_open()),
        is_shut_out: links.iter().any(|link| link.is_shut_out()),
        is_restoring: ring.restoring().is_some(),
        sickness: ranking.lasting_sickness,
        has_healthy_peer: ranking.has_healthy_peer,
        tls: services.tls.as_ref().map(|tls| tls.status(shards.clock.wall())),
    };
    readiness.check(|| services.auth.accepts_logins())
}
