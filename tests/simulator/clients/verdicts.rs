//! The check that requests succeed whenever `health`, `--safe-to-stop` and `/health/ready` say that they will, and
//! that they name the hung disks for which requests fail.

use std::time::Duration;

use cartwheel::cluster::health::{Cause, Health, Observations, StopVerdict, Verdict};
use cartwheel::gossip::failure::Sickness;
use cartwheel::node::NodeId;
use cartwheel::ring::quorum::QuorumKind::{All, Count, Each, Local, Quorum};
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use futures::future::{join_all, try_join_all};

use super::cluster::Cluster;
use super::http_client::is_ready;
use crate::dice::Dice;
use crate::faults::Fault;
use crate::time::{millis, secs};

const BUCKET: &str = "verdicts";
const KEYS: usize = 6;
const HUNG_KEY: &str = "hung";

/// The time in which a hang is noticed, and has lasted long enough to be reported.
const HANG: Duration = secs(9);

/// Stops a node of a healthy cluster, which has a new bucket with random quorums, and starts the node again. In some
/// runs, all disks but one hang instead.
pub(super) async fn check_verdicts(cluster: &Cluster, has_http: bool) {
    let mut dice = Dice::new(cluster.seed, "verdicts");
    let (r, w) = *dice.pick(&[(Local, Each), (Local, Local), (Quorum, Quorum), (Count(1), All)]);
    let policy = BucketPolicy::default_bucket(3);
    let policy = BucketPolicy { name: BUCKET.to_owned(), r, w, dw: 1, conflict: ConflictRule::Lww, ..policy };
    let operator = cluster.library_client(cluster.serving(), 4, None).await;
    let created = async { Ok((operator.create_bucket(policy).await?, operator.ring().await?)) };
    // A small cluster may refuse the bucket, and an actor may panic.
    let Some((bucket, ring)) = cluster.command("command: a bucket for verdicts", "", created.await) else {
        return;
    };
    let mut check = Check { cluster, bucket, has_http, clients: Vec::new() };
    for member in ring.members {
        check.clients.push((member.node, cluster.library_client(vec![member.node.0], 8, None).await));
    }
    let stopped = dice.pick(&check.clients).0;
    if (3..=5).contains(&check.clients.len()) && dice.one_in(3) {
        if let Err(error) = check.hang_disks().await {
            cluster.note(&format!("no verdict: {error}"));
        }
        return;
    }
    if let Err(error) = check.stop(stopped).await {
        cluster.note(&format!("no verdict: {error}"));
    }
    cluster.progress.starts.borrow_mut().push(stopped.0);
}

struct Check<'a> {
    cluster: &'a Cluster,
    bucket: BucketPolicy,
    has_http: bool,
    /// One client of each member that runs.
    clients: Vec<(NodeId, Client)>,
}

impl Check<'_> {
    async fn stop(&mut self, node: NodeId) -> Result<(), Error> {
        let (health, stop) = self.judge(node).await?;
        if health.verdict != Verdict::Healthy || self.clients.len() < 2 {
            return Ok(());
        }
        self.expect_service("the cluster is healthy").await;
        self.cluster.crash(&[node.0]);
        self.clients.retain(|(running, _)| *running != node);
        if stop.is_safe {
            self.expect_service(&format!("{node} was safe to stop")).await;
            self.cluster.happened("requests after a stop that was safe");
        } else if self.judge(node).await?.0.verdict != Verdict::Unavailable {
            self.expect_service(&format!("the cluster is available without {node}")).await;
        }
        Ok(())
    }

    /// Hangs the syncs of the last owner of a key, and later those of all other nodes but its first owner.
    async fn hang_disks(&self) -> Result<(), Error> {
        let located = self.clients[0].1.bucket(BUCKET).locate(HUNG_KEY).await?;
        let owners = Vec::from_iter(located.owners.iter().map(|owner| owner.node));
        let [healthy, .., last] = owners[..] else {
            return Ok(());
        };
        let Some((_, client)) = self.clients.iter().find(|(node, _)| *node == healthy) else {
            return Ok(());
        };
        if self.judge(healthy).await?.0.verdict != Verdict::Healthy {
            return Ok(());
        }
        let others = Vec::from_iter(self.clients.iter().map(|(node, _)| node.0).filter(|node| *node != healthy.0));
        // Random stalls can make a busy disk an outlier, which `health` is right to name.
        self.cluster.inject(self.cluster.now(), Fault::SteadyDisks);
        let mut judged = Ok(());
        for hung in [vec![last.0], others.clone()] {
            self.cluster.inject(self.cluster.now(), Fault::StickSyncs(hung.clone()));
            let put = async |turn: u64| {
                self.cluster.sleep(millis(100 * turn)).await;
                client.bucket(BUCKET).put(HUNG_KEY, "value").timeout(secs(1)).await.is_ok()
            };
            let puts = join_all((0..HANG.as_millis() as u64 / 100).map(put)).await;
            judged = judged.and(self.expect_hung(&hung, &owners, puts.last() == Some(&true)).await);
        }
        self.cluster.inject(self.cluster.now(), Fault::Unstick(others));
        judged
    }

    /// Fails the run unless `health` blames the hung disks of these owners, and only hung disks. If the last put has
    /// failed, the cluster must be unavailable, and the first owner not safe to stop.
    async fn expect_hung(&self, hung: &[u64], owners: &[NodeId], has_put: bool) -> Result<(), Error> {
        let (health, stop) = self.judge(owners[0]).await?;
        let blames = |node: &NodeId| health.causes.contains(&Cause::Sick { node: *node, sickness: Sickness::Disk });
        let blames_all = owners.iter().all(|owner| blames(owner) || !hung.contains(&owner.0));
        let is_false = |cause: &Cause| match cause {
            Cause::Sick { node, sickness } => *sickness != Sickness::Disk || !hung.contains(&node.0),
            cause => matches!(cause, Cause::Unreachable { .. }),
        };
        let hides_the_failure = !has_put && (stop.is_safe || health.verdict != Verdict::Unavailable);
        if !blames_all || health.causes.iter().any(is_false) || hides_the_failure {
            let put = if has_put { "succeeds" } else { "fails" };
            self.cluster
                .fail(format!("the disks of {hung:?} hang, a put {put}, and the verdicts are {health:?} and {stop:?}"));
        }
        if hung.len() > 1 {
            self.cluster.happened("a verdict on several hung disks");
        }
        Ok(())
    }

    async fn judge(&self, node: NodeId) -> Result<(Health, StopVerdict), Error> {
        let (_, first) = &self.clients[0];
        let (cluster, ring) = futures::try_join!(first.cluster(), first.ring())?;
        let statuses = try_join_all(self.clients.iter().map(|(_, client)| client.status())).await?;
        let buckets = std::slice::from_ref(&self.bucket);
        let seen = Observations { cluster: &cluster, ring: &ring, buckets, statuses: &statuses };
        Ok((Health::of(&seen), StopVerdict::of(&seen, node)))
    }

    /// Fails the run unless every running member is ready, and serves puts and gets.
    async fn expect_service(&self, promise: &str) {
        for (node, client) in &self.clients {
            if self.has_http && !is_ready(self.cluster, node.0).await {
                self.cluster.fail(format!("{promise}, but {node} is not ready"));
            }
            let bucket = client.bucket(BUCKET);
            let requests = (0..KEYS).map(async |key| {
                bucket.put(key.to_string(), "value").timeout(secs(10)).await?;
                bucket.get(key.to_string()).timeout(secs(10)).await
            });
            if let Err(error) = try_join_all(requests).await {
                let BucketPolicy { r, w, .. } = self.bucket;
                return self.cluster.fail(format!("{promise}, but {node} fails r = {r}, w = {w}: {error}"));
            }
        }
    }
}
