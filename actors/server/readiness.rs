//! Readiness: whether any request of a client can succeed at this node. A member in a minority is ready.

use std::time::Duration;

use cartwheel::health::BLOCKED_MS;

use super::services::Services;

/// Fails with the reason why the node is not ready.
pub(super) fn check_ready(services: &Services) -> Result<(), &'static str> {
    let Services { shards, peers, .. } = services;
    if !services.drain.is_serving() {
        return Err("it is stopping");
    }
    let now = shards.clock.now();
    if shards.stats.iter().any(|stats| now.since(stats.lock().reported) >= Duration::from_millis(BLOCKED_MS)) {
        return Err("a shard is blocked");
    }
    let ring = shards.ring.current();
    let links = Vec::from_iter(ring.layout().members().iter().filter_map(|member| peers.link(member.node)));
    let is_linked = links.iter().any(|link| link.is_up());
    // A node with a new disk learns only from the members that it has left.
    let is_shut_out = !is_linked && links.iter().any(|link| link.is_shut_out());
    if is_shut_out || ring.has_left(shards.node, services.members.current().list()) {
        return Err("it is decommissioned: stop it, or let it join again");
    }
    if ring.layout().member(shards.node).is_none() && !is_linked {
        return Err("it owns no data, and reaches no member");
    }
    if ring.restoring().is_some() {
        return Err("its cluster is in an unfinished restore: wait, or run `cartwheel restore --resume`");
    }
    if let Some(tls) = &services.tls
        && !tls.accepts_plaintext()
    {
        let status = tls.status(shards.clock.wall());
        if status.has_expired {
            return Err("its certificate or CA has expired");
        }
        if status.lacks_host {
            return Err("its certificate lacks the host of its address for clients");
        }
    }
    if !services.auth.accepts_logins() {
        return Err("its store is new, and no majority of the members has sent it the users yet");
    }
    Ok(())
}
