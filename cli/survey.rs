//! Collects the status of every member. A member counts as "up" if it serves, and replies at its client address or to
//! the node that the command has reached.

use std::time::{Duration, Instant};

use cartwheel::bucket::Bucket;
use cartwheel::cluster::health::{Health, Observations, StopVerdict};
use cartwheel::message::client::{ClusterDescription, MemberDescription, RingDescription, StatusDescription};
use cartwheel::node::NodeId;
use cartwheel_client::{Client, Error};

use crate::connection::Target;
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::members::{self, Reply, described};
use crate::output;

/// The cluster as one node describes it, with the reply of each member.
pub struct Survey {
    cluster: ClusterDescription,
    ring: RingDescription,
    buckets: Vec<Bucket>,
    pub members: Vec<Surveyed>,
}

pub struct Surveyed {
    pub member: MemberDescription,
    /// The member's status, or the reason why the member returned none.
    pub status: Result<StatusDescription, String>,
    /// The member's request rate; `None` if the rate was not measured.
    pub requests_per_second: Option<u64>,
    /// Whether the member did not reply at its client address, and its status comes through an endpoint.
    pub is_relayed: bool,
}

/// A node's status, and the request rate measured just before that status.
type Sample = (StatusDescription, Option<u64>);

impl Survey {
    /// Asks all members. With a window, also measures each member's request rate over that time.
    pub async fn take(target: &Target, window: Option<Duration>) -> Result<Self, Failure> {
        let client = target.connect().await?;
        let (cluster, ring) = (client.cluster().await?, client.ring().await?);
        let buckets = client.buckets().await?;
        let mut members = ask(target, &cluster, &ring, window).await;
        ask_through(&client, &mut members).await;
        Ok(Self { cluster, ring, buckets, members })
    }

    /// Names the members that are up, but can't be reached from this machine.
    pub fn note_unreachable(&self) {
        let relayed: Vec<String> = self
            .members
            .iter()
            .filter(|own| own.is_relayed)
            .map(|own| format!("{} ({})", own.member.node, own.member.client))
            .collect();
        if !relayed.is_empty() {
            output::note(&output::wrapped(&format!(
                "Not reachable from here at their own addresses, but up: {}.",
                relayed.join(", ")
            )));
        }
    }

    pub fn health(&self) -> Health {
        self.judge(Health::of)
    }

    pub fn stop(&self, node: NodeId) -> Result<StopVerdict, UsageError> {
        if self.cluster.members.iter().any(|member| member.node == node) {
            Ok(self.judge(|seen| StopVerdict::of(seen, node)))
        } else {
            Err(UsageError::NoMember { node })
        }
    }

    fn judge<T>(&self, verdict: impl FnOnce(&Observations<'_>) -> T) -> T {
        let statuses = self.members.iter().filter_map(|own| own.status.as_ref().ok());
        let statuses: Vec<StatusDescription> = statuses.cloned().collect();
        verdict(&Observations { cluster: &self.cluster, ring: &self.ring, buckets: &self.buckets, statuses: &statuses })
    }
}

/// Requests the status of every member that is not decommissioned or force-removed.
pub async fn ask(
    target: &Target,
    cluster: &ClusterDescription,
    ring: &RingDescription,
    window: Option<Duration>,
) -> Vec<Surveyed> {
    let present = cluster.members.iter().filter(|member| !member.is_gone());
    let present = present.map(|member| described(member, ring)).collect();
    let request = async |client: Client| sample(&client, window).await;
    let replies = members::ask(target, present, request).await;
    replies.into_iter().map(Surveyed::from).collect()
}

/// Asks the connected node for the status of the members that did not reply: behind a tunnel or a proxy, only that node
/// is reachable.
pub async fn ask_through(client: &Client, members: &mut [Surveyed]) {
    if members.iter().all(|member| member.status.is_ok()) {
        return;
    }
    let relayed = client.ask(&cartwheel::message::client::Survey {}).await.unwrap_or_default();
    for status in relayed.into_iter().filter_map(|member| member.status).filter(|status| status.is_serving) {
        if let Some(silent) = members.iter_mut().find(|own| own.member.node == status.node && own.status.is_err()) {
            (silent.status, silent.is_relayed) = (Ok(status), true);
        }
    }
}

async fn sample(client: &Client, window: Option<Duration>) -> Result<Sample, Error> {
    let Some(window) = window else {
        return Ok((client.status().await?, None));
    };
    let counters = client.counters().await?;
    let (before, began) = (counters.coordinators.requests.all().answered(), Instant::now());
    tokio::time::sleep(window).await;
    // Stop the clock before the request: a node reads its shard counters first, and may then wait for an extension.
    let elapsed_ms = began.elapsed().as_millis().max(1);
    let status = client.status().await?;
    let after: u64 = status.shards.iter().map(|shard| shard.answered).sum();
    let rate = u128::from(after.saturating_sub(before)) * 1000 / elapsed_ms;
    Ok((status, u64::try_from(rate).ok()))
}

impl From<Reply<Sample>> for Surveyed {
    fn from(Reply { member, outcome }: Reply<Sample>) -> Self {
        let (status, requests_per_second) = match outcome {
            Ok((status, _)) if !status.is_serving => (Err("it is stopping".to_owned()), None),
            Ok((status, rate)) if status.node == member.node => (Ok(status), rate),
            Ok((status, _)) => (Err(format!("{} replies at its address", status.node)), None),
            Err(error) => (Err(error.to_string()), None),
        };
        Self { member, status, requests_per_second, is_relayed: false }
    }
}
