//! Progress of a layout change, and the wait for its end.

use std::time::{Duration, Instant};

use cartwheel::message::client::{ClusterDescription, JobDescription};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::{MemberEvent, Phase, View};
use cartwheel_client::{Client, JobKind};
use indicatif::{HumanDuration, ProgressBar, ProgressStyle};

use crate::connection::{Target, patiently};
use crate::error::failure::{Failure, FailureKind};
use crate::{members, output};

const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Interval at which unchanged progress is printed again.
const REPEAT_EVERY: Duration = Duration::from_secs(10);

/// Waits until an epoch is stable on all running nodes, and all running decommissioned nodes have drained their data.
pub async fn settled(client: &Client, epoch: u64) -> Result<(), Failure> {
    let phase = Phase::Stable;
    let (end, mut shown, mut since) = (View { epoch, phase }, None, Instant::now());
    loop {
        let cluster = patiently(async || Ok(client.cluster().await?)).await?;
        if has_ended(&cluster, end) {
            output::note(&output::wrapped(&progress(&cluster)));
            return check_not_cancelled(client, epoch).await;
        }
        // Each reply may come from a different node, and some nodes still report an older phase.
        let is_news = cluster.view.epoch >= epoch && Some(cluster.view) > shown;
        if is_news && cluster.view < end || since.elapsed() >= REPEAT_EVERY {
            output::note(&output::wrapped(&progress(&cluster)));
            (shown, since) = (shown.max(Some(cluster.view)), Instant::now());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn check_not_cancelled(client: &Client, epoch: u64) -> Result<(), Failure> {
    let history = patiently(async || Ok(client.layout_history().await?)).await?;
    let cancelled = MemberEvent::Cancelled { epoch };
    if history.iter().any(|record| record.events.contains(&cancelled)) {
        output::note(&format!("the layout change to epoch {epoch} was cancelled"));
        return Err(Failure::Shown(FailureKind::Refused));
    }
    Ok(())
}

fn has_ended(cluster: &ClusterDescription, end: View) -> bool {
    let mut up = cluster.members.iter().filter(|member| member.is_up);
    cluster.view >= end && up.all(|own| own.view >= end && !cluster.draining.contains(&own.node))
}

/// The phase of the layout change, and the nodes that it waits for.
pub fn progress(cluster: &ClusterDescription) -> String {
    let (View { epoch, phase }, moving) = (cluster.view, cluster.moving);
    if phase == Phase::Stable {
        let notes: String = cluster.draining.iter().map(|node| has_data(cluster, *node)).collect();
        return format!("epoch {epoch}, no layout change in progress{notes}");
    }
    let awaited: Vec<_> = cluster.waits_for.iter().map(NodeId::to_string).collect();
    let waits = if awaited.is_empty() { String::new() } else { format!("; waiting for {}", awaited.join(", ")) };
    let mut awaited = cluster.members.iter().filter(|own| cluster.waits_for.contains(&own.node));
    let is_stuck = phase <= Phase::Copying && awaited.any(|own| !own.is_up);
    let advice = if is_stuck {
        "; start the nodes that are down, or run `cartwheel cluster cancel`"
    } else if cluster.paused_jobs.contains(&JobKind::Rebalance) {
        "; the rebalance is paused: run `cartwheel jobs resume rebalance`"
    } else {
        ""
    };
    format!("layout change to epoch {epoch}: {phase}, {moving} partition replicas move{waits}{advice}")
}

/// The note on a node that is still draining its data.
fn has_data(cluster: &ClusterDescription, node: NodeId) -> String {
    let mut members = cluster.members.iter();
    if members.any(|member| member.node == node && member.is_up) {
        format!("; {node} must not be stopped yet")
    } else {
        format!("; {node} is down and may have data: start it so that it can drain, or force-remove it")
    }
}

const POLL: Duration = Duration::from_millis(500);

/// Without a terminal, the number of polls between two printed lines of progress.
const POLLS_PER_LINE: u64 = 20;

pub struct TransferBar(ProgressBar);

impl TransferBar {
    /// Shows the bar on standard error until `wait` ends.
    pub async fn shown_during<T>(target: &Target, wait: impl Future<Output = T>) -> T {
        let style = ProgressStyle::with_template("{bar:30} {msg}").unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = Self(ProgressBar::no_length().with_style(style));
        tokio::select! {
            biased;
            outcome = wait => outcome,
            never = bar.follow(target) => match never {},
        }
    }

    async fn follow(&self, target: &Target) -> std::convert::Infallible {
        let mut polls = 0;
        loop {
            tokio::time::sleep(POLL).await;
            polls += 1;
            // The wait itself reports a cluster that does not reply.
            let nodes = members::ask_each(target, async |client: Client| client.jobs().await).await.unwrap_or_default();
            let jobs = nodes.into_iter().flat_map(|node| node.reply).flat_map(|node| node.jobs);
            let jobs: Vec<_> = jobs.filter(|job| job.kind == JobKind::Rebalance && job.total > 0).collect();
            self.show(&jobs, polls % POLLS_PER_LINE == 0);
        }
    }

    fn show(&self, jobs: &[JobDescription], prints: bool) {
        let sum = |of: fn(&JobDescription) -> u64| jobs.iter().map(of).sum::<u64>();
        let (done, total) = (sum(|job| job.done), sum(|job| job.total));
        let Some(percent) = (done * 100).checked_div(total) else {
            return;
        };
        let eta = jobs.iter().filter_map(|job| job.eta_ms).max().map(Duration::from_millis);
        let eta = eta.map(|eta| format!(", ETA {:#}", HumanDuration(eta))).unwrap_or_default();
        let text = format!("{percent}% transferred, {:.1} MB/s{eta}", sum(|job| job.bytes_per_second) as f64 / 1e6);
        if prints && self.0.is_hidden() {
            output::note(&text);
        }
        self.0.set_length(total);
        self.0.set_message(text);
        self.0.set_position(done);
    }
}

impl Drop for TransferBar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

#[cfg(test)]
pub(super) mod tests {
    use cartwheel::gossip::membership::MemberState;
    use cartwheel::message::client::ClusterMember;

    use super::*;

    const END: View = View { epoch: 2, phase: Phase::Stable };

    pub fn member(node: u64, is_up: bool) -> ClusterMember {
        ClusterMember {
            node: NodeId(node),
            state: MemberState::Active,
            client: String::new(),
            bridge: String::new(),
            zone: String::new(),
            capacity: 1,
            staged_zone: None,
            staged_capacity: None,
            is_up,
            view: END,
            copied: 2,
            has_data: true,
            versions: None,
        }
    }

    /// Node 1 is up, and node 2 is down.
    fn cluster(draining: &[u64]) -> ClusterDescription {
        ClusterDescription {
            buckets_with_lost_slices: Vec::new(),
            view: END,
            moving: 12,
            waits_for: Vec::new(),
            paused_jobs: Vec::new(),
            is_index_paused: false,
            is_compaction_paused: false,
            erase_before_ms: None,
            restoring: None,
            draining: draining.iter().copied().map(NodeId).collect(),
            members: vec![member(1, true), member(2, false)],
            version: 1,
            keyspaces: Vec::new(),
            fallbacks: None,
        }
    }

    #[test]
    fn rebalance_progress_lists_the_nodes_that_it_waits_for() {
        let mut cluster = cluster(&[]);
        cluster.view.phase = Phase::Copying;
        cluster.waits_for = vec![NodeId(2), NodeId(3)];
        assert_eq!(
            progress(&cluster),
            "layout change to epoch 2: copying, 12 partition replicas move; waiting for node-2, node-3; \
             start the nodes that are down, or run `cartwheel cluster cancel`"
        );
    }

    #[test]
    fn a_decommissioned_node_is_awaited_while_up_and_reported_while_down() {
        assert!(!has_ended(&cluster(&[1]), END));
        assert!(has_ended(&cluster(&[2]), END));
        assert!(progress(&cluster(&[2])).contains("node-2 is down and may have data"));
    }

    #[test]
    fn a_decommission_that_is_only_staged_is_not_waited_for() {
        let mut cluster = cluster(&[]);
        cluster.members[0].state = MemberState::Leaving;
        assert!(has_ended(&cluster, END));
    }
}
