//! Fetches the records of a batch that a peer has sent only to a relay (`actors/frames/relay.rs`).

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::node::NodeId;
use cartwheel::replica::messages::RelayedRecords;
use futures::future::join_all;

use super::services::Services;
use crate::frames::{RELAY_WAIT, Reference, packed};

/// Replaces each reference by its record, from the relay or else from the sender. A reference stays if both lack it.
pub(super) async fn fetch_relayed<'a>(
    services: &Services,
    sender: NodeId,
    records: impl Iterator<Item = &'a mut Bytes>,
) {
    let mut by_relay = BTreeMap::<NodeId, Vec<(Reference, &mut Bytes)>>::new();
    for record in records {
        if let Some(reference) = Reference::parse(record) {
            by_relay.entry(reference.relay).or_default().push((reference, record));
        }
    }
    let mut fetches = Vec::new();
    for (relay, wanted) in by_relay {
        for wanted in packed(wanted, |(reference, _)| reference.len) {
            fetches.push(fetch(services, sender, relay, wanted));
        }
    }
    join_all(fetches).await;
}

async fn fetch(services: &Services, sender: NodeId, relay: NodeId, mut wanted: Vec<(Reference, &mut Bytes)>) {
    for source in [relay, sender] {
        let request =
            RelayedRecords { sender, numbers: wanted.iter().map(|(reference, _)| reference.number).collect() };
        let fetched = if source == sender {
            services.peers.call(sender, request).await
        } else if services.shards.monitor.ranking.read().is_healthy(relay) {
            services.peers.call_within(relay, request, RELAY_WAIT + RELAY_WAIT / 4).await
        } else {
            continue;
        };
        let mut fetched = fetched.unwrap_or_default().into_iter();
        wanted.retain_mut(|(reference, bytes)| match fetched.next() {
            Some(record) if record.len() == reference.len => {
                **bytes = record;
                false
            }
            _ => true,
        });
        if wanted.is_empty() {
            return;
        }
    }
}
