//! The check that requests succeed whenever `health`, `--safe-to-stop` and `/health/ready` say that they will.

use cartwheel::health::{Health, Observations, StopVerdict, Verdict};
use cartwheel::node::NodeId;
use cartwheel::quorum::QuorumKind::{All, Count, Each, Local, Quorum};
use cartwheel_client::{BucketPolicy, Client, ConflictRule, Error};
use futures::future::try_join_all;

use super::cluster::Cluster;
use super::http_client::is_ready;
use crate::dice::Dice;
use crate::time::secs;

const BUCKET: &str = "verdicts";
const KEYS: usize = 6;

/// Stops a node of a healthy cluster, which has a new bucket with random quorums, and starts the node again.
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
