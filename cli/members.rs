//! Requests to every member of the cluster, each over a connection of its own.

use std::time::Duration;

use cartwheel::message::client::{ClusterMember, MemberDescription, RingDescription};
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};
use futures::future::join_all;
use serde::Serialize;

use crate::connection::Target;
use crate::error::failure::Failure;

/// Upper limit of the timeout per member, so that a dead member does not delay the output.
const PATIENCE: Duration = Duration::from_secs(2);

pub struct Reply<T> {
    pub member: MemberDescription,
    pub outcome: Result<T, Error>,
}

impl<T> Reply<T> {
    /// The member, and its reply or the reason why there is none.
    pub fn into_parts(self) -> (MemberDescription, Option<T>, Option<String>) {
        match self.outcome {
            Ok(reply) => (self.member, Some(reply), None),
            Err(error) => (self.member, None, Some(error.to_string())),
        }
    }
}

/// The reply of one member, as commands print it.
#[derive(Serialize)]
pub struct NodeReply<T> {
    pub node: NodeId,
    pub client: String,
    /// `None` if the member did not reply.
    pub reply: Option<T>,
    pub error: Option<String>,
}

impl<T> NodeReply<T> {
    /// A line for a member that did not reply.
    pub fn silence(&self) -> Option<String> {
        Some(format!("{}: {}", self.node, self.error.as_ref()?))
    }
}

/// Sends a request to each member. Fails only if no endpoint returns the member list.
pub async fn ask_each<T>(
    target: &Target,
    request: impl AsyncFn(Client) -> Result<T, Error>,
) -> Result<Vec<NodeReply<T>>, Failure> {
    let ring = target.connect().await?.ring().await?;
    Ok(replies_of(target, ring.members, request).await)
}

/// Like [`ask_each`], but also asks the nodes that are joining, which the ring does not list yet.
pub async fn ask_each_and_joining<T>(
    target: &Target,
    request: impl AsyncFn(Client) -> Result<T, Error>,
) -> Result<Vec<NodeReply<T>>, Failure> {
    let client = target.connect().await?;
    let (ring, cluster) = (client.ring().await?, client.cluster().await?);
    let is_in_ring = |node| ring.members.iter().any(|own| own.node == node);
    let listed = cluster.members.iter().filter(|member| is_in_ring(member.node) || !member.is_gone());
    let members = listed.map(|member| described(member, &ring)).collect();
    Ok(replies_of(target, members, request).await)
}

async fn replies_of<T>(
    target: &Target,
    members: Vec<MemberDescription>,
    request: impl AsyncFn(Client) -> Result<T, Error>,
) -> Vec<NodeReply<T>> {
    let replies = ask(target, members, request).await.into_iter().map(Reply::into_parts);
    let replies =
        replies.map(|(member, reply, error)| NodeReply { node: member.node, client: member.client, reply, error });
    replies.collect()
}

pub async fn ask<T>(
    target: &Target,
    members: Vec<MemberDescription>,
    request: impl AsyncFn(Client) -> Result<T, Error>,
) -> Vec<Reply<T>> {
    let patience = target.timeout().min(PATIENCE);
    let asked = members.into_iter().map(async |member| {
        let outcome = match target.connect_member(&member.client, patience).await {
            Ok(client) => request(client).await,
            Err(error) => Err(error),
        };
        Reply { member, outcome }
    });
    join_all(asked).await
}

/// A member's addresses and zone: from the ring, as in other commands, unless the node has not joined the ring yet.
pub fn described(member: &ClusterMember, ring: &RingDescription) -> MemberDescription {
    let owner = ring.members.iter().find(|own| own.node == member.node);
    owner.cloned().unwrap_or_else(|| MemberDescription {
        node: member.node,
        client: member.client.clone(),
        bridge: member.bridge.clone(),
        zone: member.zone.clone(),
    })
}
