//! Why the owners of a deleted key have not purged its tombstone.

use cartwheel::message::client::{TombstoneDescription, TombstoneWait};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use serde::Serialize;

use crate::connection::Target;
use crate::failure::Failure;
use crate::members::{self, Reply};

/// The tombstone on one owner.
#[derive(Serialize)]
pub struct Kept {
    node: NodeId,
    /// Empty if the owner has no tombstone.
    reasons: Vec<String>,
    /// Reason why the owner did not reply.
    error: Option<String>,
}

pub async fn ask_owners(target: &Target, bucket: &str, key: &[u8]) -> Result<Vec<Kept>, Failure> {
    let located = target.connect().await?.bucket(bucket).locate(key).await?;
    let request = async |client: Client| client.bucket(bucket).tombstone(key).await;
    let replies = members::ask(target, located.owners, request).await;
    Ok(replies.into_iter().map(Kept::from).collect())
}

impl From<Reply<TombstoneDescription>> for Kept {
    fn from(reply: Reply<TombstoneDescription>) -> Self {
        let (member, tombstone, error) = reply.into_parts();
        let waits = tombstone.iter().flat_map(|tombstone| &tombstone.waits_for);
        Self { node: member.node, reasons: waits.map(reason).collect(), error }
    }
}

impl Kept {
    /// Formats one line for each reason why the tombstone is kept.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let node = self.node;
        let reasons = self.reasons.iter();
        let reasons = reasons.map(move |reason| format!("{node} keeps a tombstone: {reason}"));
        reasons.chain(self.error.as_ref().map(|error| format!("{node}: {error}")))
    }
}

fn reason(wait: &TombstoneWait) -> String {
    match wait {
        TombstoneWait::Clock { owner, dot, counter } => {
            let (origin, needed) = (dot.origin, dot.counter);
            format!(
                "the last known clock of {owner} is at {counter} for origin {origin}, and anti-entropy must raise \
                 it to {needed}"
            )
        }
        TombstoneWait::GracePeriod { left_ms } => {
            let seconds = left_ms.div_ceil(1000);
            format!("it waits at least {seconds} s more for late writes (repair.max_write_age_ms)")
        }
        TombstoneWait::Fallback { node } => {
            format!("{node} still has to hand off records of the partition")
        }
        TombstoneWait::Exchange { peer } => {
            format!("it waits for an anti-entropy exchange with {peer}")
        }
        TombstoneWait::Scrub => "the next scrub purges it".to_owned(),
    }
}
