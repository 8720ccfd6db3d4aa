//! Requests for the ring: members, owners, and the location of a key.

use std::future::ready;
use std::sync::Arc;

use cartwheel::config::{self, Config, FoundingMember};
use cartwheel::key::KeyHash;
use cartwheel::keyspace::Replication;
use cartwheel::message::client::{
    Founding, FoundingDescription, KeyspaceDescription, KeyspaceOwners, Locate, Located, MemberDescription,
    RequestError, Ring as RingRequest, RingDescription,
};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Layout, LayoutMember};

use crate::bridge::Router;
use crate::cluster::KnownBuckets;
use crate::gossip::Members;

/// Sources of addresses newer than the addresses in the committed layout.
struct Addresses {
    members: Members,
    founding: Vec<config::FoundingMember>,
}

pub fn routes(router: &mut Router, buckets: &KnownBuckets, members: &Members, config: &Config) {
    let addresses = Arc::new(Addresses { members: members.clone(), founding: config.cluster.members.clone() });
    let (snapshot, own) = (buckets.ring.clone(), Arc::clone(&addresses));
    router.route(move |_: RingRequest| {
        let (ring, addresses) = (snapshot.current(), Arc::clone(&own));
        async move { Ok(describe(&ring, &addresses)) }
    });
    let buckets = buckets.clone();
    router.route(move |request: Locate| {
        let (buckets, addresses) = (buckets.clone(), Arc::clone(&addresses));
        async move { locate(&*buckets.ring_of(&request.bucket).await?, &request, &addresses) }
    });
}

fn describe(ring: &Ring, addresses: &Addresses) -> RingDescription {
    let layout = ring.layout();
    let members = layout.members().iter().map(|member| describe_member(layout, member, addresses));
    let owners = layout.preference_lists().iter().map(|list| list.to_vec());
    RingDescription {
        epoch: layout.view().epoch,
        partitions: 1 << layout.partition_bits(),
        members: members.collect(),
        owners: owners.collect(),
        keyspaces: describe_keyspaces(ring),
    }
}

fn describe_keyspaces(ring: &Ring) -> Vec<KeyspaceOwners> {
    let mut keyspaces = Vec::new();
    for KeyspaceDescription { keyspace, replication, .. } in ring.describe_keyspaces() {
        let (lists, n) = ring.layout().preference_lists_of(keyspace);
        let owners = match replication {
            Replication::Total(_) => Vec::new(),
            Replication::ByZone(_) => lists.iter().map(|list| list.to_vec()).collect(),
        };
        keyspaces.push(KeyspaceOwners { keyspace, n, owners });
    }
    keyspaces
}

fn describe_member(layout: &Layout, member: &LayoutMember, addresses: &Addresses) -> MemberDescription {
    let gossip = addresses.members.current();
    let founder = addresses.founding.iter().find(|own| own.id == member.node);
    let (client, bridge) = match (gossip.addressed(member.node), founder) {
        (Some(profile), _) => (&profile.client, &profile.bridge),
        (None, Some(founder)) => (&founder.client, &founder.bridge),
        (None, None) => (&member.client, &member.bridge),
    };
    MemberDescription {
        node: member.node,
        client: client.clone(),
        bridge: bridge.clone(),
        zone: layout.zone(member.node).to_owned(),
    }
}

fn locate(ring: &Ring, request: &Locate, addresses: &Addresses) -> Result<Located, RequestError> {
    let target = ring.locate(&request.bucket, &request.key)?;
    let owners = target.owners().iter();
    let layout = ring.layout();
    let members = owners.filter_map(|owner| layout.member(*owner));
    let members = members.map(|member| describe_member(layout, member, addresses));
    Ok(Located {
        hash: KeyHash::of(target.bucket.id, &request.key).0,
        partition: target.partition().0,
        owners: members.collect(),
    })
}
pub fn founding_routes(router: &mut Router, config: &Config) {
    let cluster = &config.cluster;
    let founding = FoundingDescription {
        cluster: cluster.id.to_string(),
        partitions: config.ring.partitions,
        members: cluster.members.iter().map(describe_founder).collect(),
        secret: cluster.secret.digest(cluster.id),
        founding_version: config.fixed_settings().founding_version,
    };
    router.route(move |_: Founding| ready(Ok(founding.clone())));
}

fn describe_founder(member: &FoundingMember) -> MemberDescription {
    MemberDescription {
        node: member.id,
        client: member.client.clone(),
        bridge: member.bridge.clone(),
        zone: String::new(),
    }
}
