//! A node of another cluster at the address of a member, with the member's node id, as when a pod's address is reused.

use std::rc::Rc;
use std::time::Duration;

use cartwheel::config::{Config, FoundingMember};
use cartwheel::node::{ClusterId, NodeId};
use cartwheel::store::Family;
use cartwheel::version::ContextSecret;
use tokio::time::sleep;

use super::node::{NodeEnvironment, client_address};
use crate::dice::{Dice, seed_of};
use crate::disk::Disk;
use crate::trace::now;

const OTHER_CLUSTER: ClusterId = ClusterId(8);
const OTHER_SECRET: [u8; 16] = [8; 16];

const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The environment of a stranger on the host of a member. This function also starts the check of the stranger.
///
/// Its HTTP, Redis and DynamoDB ports are off: those protocols have no cluster id by which a client could refuse it.
pub(super) fn in_place_of(member: &NodeEnvironment) -> NodeEnvironment {
    let seed = seed_of(member.seed, &format!("stranger on {} at {:?}", member.host, now()));
    // A sole member acknowledges writes. A stranger with peers sends its `Hello` to the members, at its peers' addresses.
    let has_peers = Dice::new(seed, "peers").one_in(2);
    let client = client_address(&member.addresses, member.node);
    let bridge = format!("{}:{}", member.host, member.addresses.client_port(member.node) + 1);
    let own = FoundingMember { id: NodeId(member.node), client, bridge };
    let configure_member = Rc::clone(&member.configure);
    let configure = move |config: &mut Config| {
        configure_member(config);
        config.listen.http = "off".to_owned();
        config.listen.redis = "off".to_owned();
        config.listen.dynamodb = "off".to_owned();
        config.cluster.id = OTHER_CLUSTER;
        config.cluster.secret = ContextSecret::new(OTHER_SECRET);
        config.cluster.members.retain(|peer| has_peers && peer.id != own.id);
        config.cluster.members.push(own.clone());
    };
    let stranger = NodeEnvironment {
        seed,
        configure: Rc::new(configure),
        disk: Rc::new(Disk::new(Dice::new(seed, "store"))),
        features: Default::default(),
        extensions: Default::default(),
        machine: Default::default(),
        panics_until: Duration::ZERO,
        exited_nodes: Default::default(),
        members: Default::default(),
        ..member.clone()
    };
    tokio::task::spawn_local(check(stranger.clone()));
    stranger
}

/// No record may reach the stranger, from a client or from a member, and the members must not make it end.
async fn check(stranger: NodeEnvironment) {
    let name = format!("the node of another cluster on {}", stranger.host);
    while stranger.members.of(stranger.node).is_none() {
        sleep(LOOK_EVERY).await;
    }
    stranger.history.borrow_mut().happened("a node of another cluster at a member's address");
    loop {
        let records = stranger.disk.store.memory().count(Family::Objects);
        if records > 0 {
            return stranger.trace.fail(format!("at {:?} {name} has {records} records", now()));
        }
        if let Some(reason) = stranger.exited_nodes.take().into_values().next() {
            return stranger.trace.fail(format!("{name} gave up: {reason}"));
        }
        sleep(LOOK_EVERY).await;
    }
}
