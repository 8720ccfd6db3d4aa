//! Comparisons of trees with several records in each leaf, of which a part has changed.
//!
//! Other runs have a few keys, so each leaf has one record at most: no sums, no parents in place of leaves.

use cartwheel_client::{Bucket, BucketPolicy, DeleteItem, PutItem};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};

/// By seed: the keys of a slice, and one in how many changes. From 8192 keys on leaves count as long.
const SHAPES: [(usize, usize); 4] = [(9000, 12), (4000, 10), (4000, 50), (3000, 2)];

pub fn simulation(seed: u64) -> Simulation {
    let (keys, step) = SHAPES[seed as usize % SHAPES.len()];
    with_changes(seed, keys, step, "new")
}

/// The changed records fill several replies of one pull.
pub fn with_large_values(seed: u64) -> Simulation {
    with_changes(seed, 200, 1, "n".repeat(16_000).leak())
}

/// Node 3 is down during the changes, and gets no hints. In the end each node is read alone.
fn with_changes(seed: u64, keys: usize, step: usize, new: &'static str) -> Simulation {
    Simulation::from_seed(seed)
        .named("full trees")
        .configure(|config| {
            config.ring.partitions = 1;
            config.repair.hint_bytes_max = 0;
            config.repair.interval_ms = 1000;
            config.repair.scrub_bytes_per_second = 1;
        })
        .client("alice", move |cluster| alice(cluster, keys, step, new))
        .at(secs(15), Fault::Kill(vec![3]))
        .at(secs(25), Fault::Restart(vec![3]))
        .at_most(secs(200))
}

async fn alice(cluster: Cluster, keys: usize, step: usize, new: &'static str) -> ClientResult {
    let bucket = async |node| cluster.client_of([node], 4).await.unrecorded().bucket("carts");
    let (carts, all) = (bucket(1).await, Vec::from_iter(0..keys));
    cluster.until(secs(2)).await;
    // The checker does not know this bucket: it would take minutes to read so many keys one by one.
    let policy = BucketPolicy { name: "carts".to_owned(), ..BucketPolicy::default_bucket(3) };
    carts.client().create_bucket(policy).await?;
    write(&carts, &all, |_| Some("old")).await?;
    cluster.until(secs(16)).await;
    let value = |number| match (number % step, number / step % 5) {
        (0, 0) => None,
        (0, _) => Some(new),
        _ => Some("old"),
    };
    write(&carts, &Vec::from_iter((0..keys).step_by(step)), value).await?;
    cluster.until(secs(90)).await;
    for node in [3, 2, 1] {
        check(&bucket(node).await, &all, value).await?;
    }
    Ok(())
}

async fn write(carts: &Bucket, numbers: &[usize], value: impl Fn(usize) -> Option<&'static str>) -> ClientResult {
    for numbers in numbers.chunks(400) {
        let found = carts.get_batch(numbers.iter().map(usize::to_string)).send().await;
        let (mut puts, mut deletes) = (Vec::new(), Vec::new());
        for (number, found) in numbers.iter().zip(found) {
            let (key, context) = (number.to_string(), found?.context);
            match value(*number) {
                Some(value) => puts.push(PutItem::new(key, value).context(context)),
                None => deletes.push(DeleteItem::new(key, context)),
            }
        }
        let written = [carts.put_batch(puts).send().await, carts.delete_batch(deletes).send().await];
        written.into_iter().flatten().try_for_each(|outcome| outcome.map(drop))?;
    }
    Ok(())
}

async fn check(carts: &Bucket, numbers: &[usize], value: impl Fn(usize) -> Option<&'static str>) -> ClientResult {
    for numbers in numbers.chunks(400) {
        let found = carts.get_batch(numbers.iter().map(usize::to_string)).r(1).send().await;
        for (number, found) in numbers.iter().zip(found) {
            let values = found?.values;
            if !values.iter().map(|own| &own.bytes[..]).eq(value(*number).map(str::as_bytes)) {
                return Err(format!("key {number} has {values:?}").into());
            }
        }
    }
    Ok(())
}
