//! Without client writes, a cluster stops writing records, although clients watch and read it, and a node is down.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel_client::{Bucket, Error, Watch};
use futures::future::{join_all, try_join_all};

use super::cluster::Cluster;
use super::copies::WATCHED;
use crate::dice::Dice;
use crate::time::{millis, secs};

/// The prefix and the number of the keys that are written once, and then only read.
const PREFIX: &str = "idle";
const KEYS: usize = 8;

/// The time in which a bucket may get no record.
const QUIET: Duration = secs(1);

/// Repairs, handoffs and expiries write too, so each bucket has this many chances to be quiet.
const ATTEMPTS: u32 = 15;

/// Call this once no other client writes. The node that is down returns when the cluster is healed.
pub(super) async fn check_idle_cluster(cluster: &Cluster) {
    while !cluster.progress.are_faults_over() {
        cluster.sleep(millis(200)).await;
    }
    if !cluster.history.borrow().has_bucket(WATCHED) {
        return;
    }
    let up = stop_one_and_restart_another(cluster).await;
    let bucket = cluster.library_client(up, 4, None).await.bucket(WATCHED);
    let keys: Vec<_> = (0..KEYS).map(|number| format!("{PREFIX}{number}")).collect();
    // A write that fails may leave its record on some owners, which must come to rest too.
    join_all(keys.iter().map(|key| bucket.put(key.clone(), "once").timeout(secs(2)).into_future())).await;
    let mut watch = bucket.watch().prefix(PREFIX).heartbeat(QUIET / 2).outage_max(Duration::ZERO);
    // Each history renews its feed cursor in a segment, so with dozens of them no period is quiet for all buckets.
    let mut busy: Option<BTreeMap<BucketId, Vec<u64>>> = None;
    for _ in 0..ATTEMPTS {
        let Ok(written) = records_written_while_reading(cluster, &bucket, &mut watch, &keys).await else {
            // The node that is down may leave a partition without a majority, and a refused reader proves nothing.
            cluster.sleep(QUIET / 2).await;
            continue;
        };
        let busy = busy.get_or_insert_with(|| written.keys().map(|id| (*id, Vec::new())).collect());
        busy.retain(|id, _| written.contains_key(id));
        if busy.is_empty() {
            return cluster.happened("a watched cluster that stopped writing");
        }
        for (id, periods) in busy {
            periods.push(written[id]);
        }
    }
    for (id, periods) in busy.into_iter().flatten().filter(|(_, periods)| periods.len() > ATTEMPTS as usize / 2) {
        cluster.fail(format!("without client writes, {id:?} got {periods:?} records in periods of {QUIET:?}"));
    }
}

/// Returns the nodes that are up. The restarted node can't recover its registers while the other node is down.
async fn stop_one_and_restart_another(cluster: &Cluster) -> Vec<u64> {
    let mut dice = Dice::new(cluster.seed, "idle nodes");
    let mut up = cluster.serving();
    if up.len() >= 3 {
        let down = *dice.pick(&up);
        up.retain(|node| *node != down);
        cluster.crash(&[down]);
    }
    let restarted = *dice.pick(&up);
    cluster.crash(&[restarted]);
    cluster.sleep(millis(100)).await;
    cluster.progress.starts.borrow_mut().push(restarted);
    cluster.sleep(secs(1)).await;
    up
}

/// Gets all keys, and follows their changes for [`QUIET`]. Returns the buckets that have got records, with their numbers.
async fn records_written_while_reading(
    cluster: &Cluster,
    bucket: &Bucket,
    watch: &mut Watch,
    keys: &[String],
) -> Result<BTreeMap<BucketId, u64>, Error> {
    cluster.history.borrow_mut().records_written.clear();
    try_join_all(keys.iter().map(|key| bucket.get(key.clone()).timeout(QUIET).into_future())).await?;
    let until = cluster.now() + QUIET;
    while cluster.now() < until {
        watch.next().await?;
    }
    Ok(cluster.history.borrow().records_written.clone())
}
