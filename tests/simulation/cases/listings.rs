//! A listing shows what an owner has missed, and goes on behind a full page where it ended.

use cartwheel::bucket::Bucket;
use cartwheel::version::ConflictRule;
use cartwheel_simulation::{ClientResult, Cluster, Fault, RecordedBucket, Simulation, links, secs};
use futures::TryStreamExt;
use futures::future::try_join_all;

use super::without_repair;

/// Some for each partition, so that a page ends in the middle of one.
const KEYS: u64 = 12;

/// Node 3 is cut off and misses all keys; when it is back, and nobody has read any, they are
/// listed through each node.
pub fn with_stale_owner(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("listings")
        .configure(|config| {
            without_repair(config);
            config.ring.partitions = 4;
        })
        .client("alice", alice)
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(6), Fault::Mend(away))
}

/// Node 3 has all keys and is alone when they are listed through it, one to a page.
pub fn with_one_owner_up(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("listings of one owner")
        .configure(|config| config.ring.partitions = 4)
        .client("bob", bob)
        .at(secs(4), Fault::Cut(away.clone()))
        .at(secs(10), Fault::Mend(away))
}

/// Two buckets share every slice, and none of their keys.
pub fn with_two_buckets(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("listings of two buckets")
        .configure(|config| config.ring.partitions = 4)
        .client("carol", carol)
}

/// Node 3 is cut off while half of the keys are deleted and the others replaced. Each node then lists them.
pub fn after_missed_deletes(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("listings after missed deletes")
        .configure(|config| {
            without_repair(config);
            config.ring.partitions = 4;
        })
        .client("dave", dave)
        .at(secs(6), Fault::Cut(away.clone()))
        .at(secs(12), Fault::Mend(away))
}

/// A get repairs the keys that it reads, so each kind of listing has a bucket of its own.
async fn dave(cluster: Cluster) -> ClientResult {
    let (names, client) = (["keys", "ordered", "values", "registers"], cluster.client_of([1], 4).await);
    let client = client.unrecorded();
    for name in names {
        let conflict = if name == "registers" { ConflictRule::Linearizable } else { ConflictRule::Siblings };
        let policy =
            Bucket { name: name.to_owned(), conflict, ordered: name == "ordered", ..Bucket::default_bucket(3) };
        client.create_bucket(policy).await?;
        try_join_all((0..KEYS).map(|key| client.bucket(name).put(key.to_string(), "old").into_future())).await?;
    }
    client.create_bucket(Bucket { name: "files".to_owned(), ordered: true, ..Bucket::default_bucket(3) }).await?;
    let files = client.bucket("files");
    for key in ["emptied/1", "emptied/2", "kept/1", "kept/2"] {
        files.put(key, "old").await?;
    }
    cluster.until(secs(9)).await;
    for key in ["emptied/1", "emptied/2", "kept/1"] {
        files.delete(key).context(files.get(key).await?.context).await?;
    }
    files.put("new/1", "new").await?;
    for name in names {
        let change = async |key: u64| {
            let (bucket, text) = (client.bucket(name), key.to_string());
            let context = bucket.get(&text).await?.context;
            if key < KEYS / 2 {
                return bucket.put(&text, "new").context(context).await.map(drop);
            }
            bucket.delete(&text).context(context).await.map(drop)
        };
        try_join_all((0..KEYS).map(change)).await?;
    }
    cluster.until(secs(18)).await;
    let stale = cluster.client_of([3], 4).await;
    let prefixes = stale.unrecorded().bucket("files").scan().delimiter("/").page().await?.prefixes;
    if prefixes != ["kept/", "new/"] {
        cluster.fail(format!("the listing of the files has {prefixes:?}"));
    }
    for name in names {
        let (bucket, mut keys) = (stale.unrecorded().bucket(name), Vec::new());
        match name {
            "keys" => keys = bucket.keys().try_collect().await?,
            "ordered" => keys = bucket.scan().keys().try_collect().await?,
            _ => {
                for page in bucket.list().values().limit(5).pages().try_collect::<Vec<_>>().await? {
                    for (key, object) in page.keys.into_iter().zip(page.objects) {
                        let object = if let Some(object) = object { object } else { bucket.get(&key).await? };
                        if object.values.iter().any(|value| value.bytes != "new") {
                            cluster.fail(format!("the listing of {name} has an old value of {key:?}"));
                        }
                        keys.extend((!object.is_absent()).then_some(key));
                    }
                }
            }
        }
        keys.sort();
        if !keys.iter().eq(&Vec::from_iter((0..KEYS / 2).map(|key| key.to_string()))) {
            cluster.fail(format!("the listing of {name} has {keys:?}"));
        }
    }
    Ok(())
}

async fn carol(cluster: Cluster) -> ClientResult {
    let client = cluster.client().await;
    let policy = Bucket { name: "wishes".to_owned(), ..Bucket::default_bucket(3) };
    let wishes = client.create_bucket(policy).await?;
    put_all(&client.bucket()).await?;
    for key in 0..KEYS {
        wishes.put(format!("wish-{key}"), "tea").await?;
    }
    // A listing reads only the Merkle leaves with keys of its bucket, so these need keys of another bucket too.
    super::slow_exchanges::fill(client.unrecorded()).await?;
    list_all(&cluster, 1, 3).await
}

async fn bob(cluster: Cluster) -> ClientResult {
    put_all(&cluster.client().await.bucket()).await?;
    // The other owners are away by then.
    cluster.until(secs(7)).await;
    list_all(&cluster, 3, 1).await
}

async fn alice(cluster: Cluster) -> ClientResult {
    let carts = cluster.client_of([1], 4).await.bucket();
    // The links are down by then.
    cluster.until(secs(5)).await;
    put_all(&carts).await?;
    // They are up again.
    cluster.until(secs(12)).await;
    for node in 1..=cluster.nodes() {
        list_all(&cluster, node, 2).await?;
    }
    Ok(())
}

async fn put_all(carts: &RecordedBucket) -> ClientResult {
    for key in 0..KEYS {
        carts.put(format!("cart-{key}"), "milk").await?;
    }
    Ok(())
}

async fn list_all(cluster: &Cluster, node: u64, limit: u32) -> ClientResult {
    let carts = cluster.client_of([node], 4).await.bucket();
    let mut list = carts.list().limit(limit);
    while let Some(next) = list.page().await?.next {
        list = list.cursor(next);
    }
    Ok(())
}
