//! The start of a backup: hinted handoff and anti-entropy bring every acknowledged write to every available owner.

use std::time::Duration;
use tokio::time::Instant;

use cartwheel::message::client::{HintsForOwner, JobKind, PeerRepair};
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use futures::future::try_join_all;

use crate::BackupError;
use crate::host::{Event, Host};
use crate::nodes::Nodes;

const POLL: Duration = Duration::from_millis(100);

/// The interval at which a failed exchange is started again.
const REPAIR_AGAIN: Duration = Duration::from_secs(1);

/// The time after which the operator learns what the backup waits for.
const NOTE_AFTER: Duration = Duration::from_secs(5);

struct Preparation<'a> {
    nodes: &'a Nodes,
    host: &'a dyn Host,
    began: Instant,
    timeout: Duration,
}

/// Waits until each owner that is up has every write that any node that is up has now.
pub async fn prepare(nodes: &Nodes, host: &dyn Host, timeout: Duration) -> Result<(), BackupError> {
    let own = Preparation { nodes, host, began: Instant::now(), timeout };
    let up = || nodes.up.iter();
    // Anti-entropy does not see the records on fallbacks, so hints come first.
    try_join_all(up().map(|(node, client)| own.hand_off(*node, client))).await?;
    try_join_all(up().map(|(node, client)| own.repair(*node, client))).await?;
    Ok(())
}

impl Preparation<'_> {
    /// Waits until a node has delivered the hints from before the backup.
    async fn hand_off(&self, node: NodeId, client: &Client) -> Result<(), BackupError> {
        // The first count that ends during the backup may have begun earlier, and missed a hint.
        self.count_after(self.began, node, client).await?;
        self.count_after(Instant::now(), node, client).await?;
        self.until(async || {
            let waited_ms = self.began.elapsed().as_millis();
            let is_due = |own: &&HintsForOwner| {
                let is_old = own.oldest_ms.is_some_and(|age| u128::from(age) >= waited_ms);
                is_old && !self.nodes.down.contains_key(&own.owner)
            };
            let Some(owner) = client.hints().await?.owners.iter().find(is_due).map(|own| own.owner) else {
                return Ok(None);
            };
            if client.cluster().await?.paused_jobs.contains(&JobKind::Hints) {
                return Err(BackupError::Paused { job: "hints" });
            }
            Ok(Some(format!("{node} to deliver its hints to {owner}")))
        })
        .await
    }

    /// Waits until the node has finished a count of its hints after `since`.
    async fn count_after(&self, since: Instant, node: NodeId, client: &Client) -> Result<(), BackupError> {
        self.until(async || {
            let waited = since.elapsed();
            let is_counted = is_within(client.hints().await?.counted_ms, waited);
            Ok((!is_counted).then(|| format!("{node} to count its hints")))
        })
        .await
    }

    /// Waits until a node has completed a new exchange with each member that is up.
    async fn repair(&self, node: NodeId, client: &Client) -> Result<(), BackupError> {
        let is_member = |node| self.nodes.ring.members.iter().any(|member| member.node == node);
        let (since, mut started) = (Instant::now(), None::<Instant>);
        self.until(async || {
            let waited = since.elapsed();
            let repair = client.repair().await?;
            let is_due = |own: &&PeerRepair| {
                let is_needed = is_member(node) && is_member(own.peer) && self.nodes.up.contains_key(&own.peer);
                is_needed && !is_within(own.complete_ms, waited)
            };
            let Some(PeerRepair { peer, error, .. }) = repair.peers.iter().find(is_due) else {
                return Ok(None);
            };
            if repair.is_paused {
                return Err(BackupError::Paused { job: "repair" });
            }
            if started.is_none_or(|started| started.elapsed() >= REPAIR_AGAIN) {
                started = Some(Instant::now());
                client.repair_now().await?;
            }
            let error = error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
            Ok(Some(format!("a repair exchange of {node} with {peer}{error}")))
        })
        .await
    }

    /// Polls until `look` returns `None`, or the timeout passes. `Some` describes what is still awaited.
    async fn until(
        &self,
        mut look: impl AsyncFnMut() -> Result<Option<String>, BackupError>,
    ) -> Result<(), BackupError> {
        let mut told = String::new();
        while let Some(what) = look().await? {
            let waited = self.began.elapsed();
            if waited > self.timeout {
                return Err(BackupError::NotPrepared { waited, what });
            }
            if waited > NOTE_AFTER && told != what {
                self.host.report(Event::Note(&format!("waiting for {what}")));
                told = what;
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }
}

/// Whether an event is younger than `waited`. Measure `waited` before the request that returns the event's age.
fn is_within(age_ms: Option<u64>, waited: Duration) -> bool {
    age_ms.is_some_and(|age| u128::from(age) < waited.as_millis())
}
