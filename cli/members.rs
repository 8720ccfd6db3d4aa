//! Requests to every member of the cluster, each over a connection of its own.

use std::time::Duration;

use cartwheel::message::client::MemberDescription;
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};
use futures::future::join_all;
use serde::Serialize;

use crate::arguments::Target;
use crate::failure::Failure;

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
    let replies = ask(target, ring.members, request)
        .await
        .into_iter()
        .map(Reply::into_parts);
    let replies = replies.map(|(member, reply, error)| NodeReply {
        node: member.node,
        client: member.client,
        reply,
        error,
    });
    Ok(replies.collect())
}

/// Sends a request to each of these members.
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
