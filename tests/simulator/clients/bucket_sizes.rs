//! The check that the size of each bucket is that of its listing.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel_client::{Client, ConflictRule, Error, Page};
use futures::TryStreamExt;

use super::cluster::Cluster;
use crate::time::secs;

/// The counts wait for the deletion of expired values, which may need a full pass over their index.
const PATIENCE: Duration = secs(45);

/// Fails the run unless a node comes to count as many keys in each bucket as it lists.
pub(super) async fn compare_sizes(cluster: &Cluster, node: u64) {
    let client = cluster.library_client(vec![node], 4, None).await;
    let until = cluster.now() + PATIENCE;
    // An idle history writes a segment now and then, so many buckets may never all agree at one moment.
    let mut agreed = BTreeSet::new();
    while let Some(difference) =
        first_difference(cluster, &client, &mut agreed).await.unwrap_or_else(|error| Some(error.to_string()))
    {
        if cluster.now() > until {
            return cluster.fail(format!("the sizes at node {node} are wrong: {difference}"));
        }
        cluster.sleep(secs(1)).await;
    }
    cluster.happened("sizes that equal the listings");
}

/// Skips the buckets in `agreed`, and adds those whose size is right.
async fn first_difference(
    cluster: &Cluster,
    client: &Client,
    agreed: &mut BTreeSet<BucketId>,
) -> Result<Option<String>, Error> {
    let sizes = client.bucket_sizes().await?;
    for bucket in client.buckets().await? {
        // A size is that of one owner, and only anti-entropy gives an owner the registers and the records of the nodes'
        // own buckets that it has missed: no client reads them from all owners.
        let needs_anti_entropy = bucket.name.starts_with('@') || bucket.conflict == ConflictRule::Linearizable;
        if agreed.contains(&bucket.id) || needs_anti_entropy && cluster.history.borrow().without_anti_entropy {
            continue;
        }
        let pages: Vec<Page> = client.bucket(&bucket.name).list().pages().try_collect().await?;
        let listed: u64 = pages.iter().map(|page| page.keys.len() as u64).sum();
        let counted = sizes.iter().find(|size| size.name == bucket.name).map(|size| size.keys);
        if counted != Some(listed) {
            return Ok(Some(format!("{} lists {listed} keys, and counts {counted:?}", bucket.name)));
        }
        agreed.insert(bucket.id);
    }
    Ok(None)
}
