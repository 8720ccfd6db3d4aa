//! Bulk loads beside a client that writes their bucket, and the undo of a deploy.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::version::Attributes;
use cartwheel_backup::{BackupError, Damage, ItemValue, Load, LoadSink, Undo, UndoMode, WrongClocks, close_history};
use cartwheel_client::{BucketPolicy, Bytes, Client, ConflictRule, Error};
use futures::future::join;

use super::backups::run;
use super::cluster::Cluster;
use crate::dice::Dice;
use crate::time::{millis, secs};

/// The keys of a load, most of which it writes or deletes several times.
const KEYS: u64 = 12;

/// The values from this number on have metadata, and are so large that a load takes several batches.
const LARGE: u64 = 1_000;

/// One load.
pub struct Loading<'a> {
    /// The cluster that gets the bucket.
    pub cluster: &'a Cluster,
    /// The client that sends the load.
    pub loader: &'a Client,
    /// The client that writes another key of the bucket at about the time of the commit.
    pub writer: &'a Client,
    /// The time between the first half of the items and the second.
    pub pause: Duration,
    /// False if faults may take acknowledged records.
    pub keeps_disks: bool,
}

impl Loading<'_> {
    /// Loads a new bucket, checks it, and deletes it. Returns whether the load has got its name.
    pub async fn load(&self, dice: &mut Dice) -> bool {
        let conflict = *dice.pick(&[ConflictRule::Siblings, ConflictRule::Lww, ConflictRule::Linearizable]);
        let name = format!("loaded-{}", self.cluster.now().as_micros());
        let policy = BucketPolicy { name: name.clone(), conflict, ..BucketPolicy::default_bucket(3) };
        let is_import = !dice.one_in(4);
        if is_import && self.loader.create_bucket(policy.clone()).await.is_err() {
            return false;
        }
        let first = if dice.one_in(8) { LARGE } else { 0 };
        let items = Vec::from_iter(
            (first..first + 3 * KEYS).map(|number| (dice.below(KEYS), (!dice.one_in(4)).then_some(number))),
        );
        let restored = (!is_import).then_some(policy);
        let filled = self.fill(&name, restored, &items);
        let mut is_committed = false;
        if let Ok(Some(load)) = tokio::time::timeout(secs(10) + self.pause, async { filled.await.ok() }).await {
            // Most puts come within the few round trips of the commit's first steps.
            let span_ms = *dice.pick(&[10, 20, 40, 150]);
            let write = async {
                self.cluster.sleep(Duration::from_micros(dice.below(span_ms * 1000))).await;
                self.writer.bucket(&name).put("written", "by a client").strict().await.is_ok()
            };
            let commit = async {
                self.cluster.sleep(millis(4)).await;
                Ok(load.commit().await?)
            };
            let (committed, is_written) = join(run(self.cluster, "command: a bulk load", commit), write).await;
            is_committed = committed.is_some();
            if self.keeps_disks {
                self.check(&name, is_committed.then_some(&items), is_written).await;
            }
            load.abort().await;
        }
        let _ = self.loader.delete_bucket(&name).await;
        is_committed
    }

    async fn fill<'a>(
        &'a self,
        name: &'a str,
        restored: Option<BucketPolicy>,
        items: &[(u64, Option<u64>)],
    ) -> Result<Load<'a>, Error> {
        let load = Load::begin(self.loader, name, (7, true), restored).await?;
        // The second write sends the first items again, as a resumed load does.
        for count in [items.len() / 2, items.len()] {
            let fill = async |sink: &mut LoadSink<()>| {
                for (key, number) in &items[..count] {
                    sink.push(format!("key-{key}").into(), Vec::from_iter(number.map(value_of)), ()).await;
                }
                Ok::<_, Error>(())
            };
            let stored = |(), refusal: Option<RequestError>| {
                refusal.inspect(|refusal| self.cluster.fail(format!("a load has refused an item: {refusal}")));
                Ok(())
            };
            load.write(fill, stored).await?;
            if count < items.len() {
                self.cluster.sleep(self.pause).await;
            }
        }
        Ok(load)
    }

    async fn check(&self, name: &str, items: Option<&Vec<(u64, Option<u64>)>>, is_written: bool) {
        let mut expected = BTreeMap::new();
        for (key, number) in items.into_iter().flatten() {
            expected.insert(format!("key-{key}"), Vec::from_iter(number.map(|number| value_of(number).bytes)));
        }
        if is_written {
            expected.insert("written".to_owned(), vec![Bytes::from("by a client")]);
            self.cluster.happened(if items.is_some() { "a put after a load" } else { "a put that has failed a load" });
        }
        // This node may not have heard of the commit, and would read the former bucket.
        let _ = self.loader.raise_versions(name).await;
        for (key, expected) in expected {
            let Ok(object) = self.loader.bucket(name).get(&key).strict().await else { return };
            let found = Vec::from_iter(object.values.into_iter().map(|value| value.bytes));
            if found != expected {
                self.cluster.fail(format!("after a load, {name} has {found:?} for {key}, and not {expected:?}"));
            }
        }
    }
}

fn value_of(number: u64) -> ItemValue {
    let (mut bytes, mut attributes) = (number.to_string().into_bytes(), Attributes::default());
    if number >= LARGE {
        bytes.resize(32 * 1024, b' ');
        attributes.metadata.push(("number".to_owned(), number.to_string()));
    }
    ItemValue { bytes: bytes.into(), attributes, expires_ms: None }
}

/// Damages two keys, of which a client then repairs one, and undoes the damage.
pub(super) async fn undo_a_deploy(cluster: &Cluster, client: &Client) {
    let (name, conflict) = ("deploys".to_owned(), ConflictRule::Linearizable);
    let policy = BucketPolicy { name, conflict, history_ms: 3_600_000, ..BucketPolicy::default_bucket(3) };
    let policy = BucketPolicy { feed_retention_ms: 60_000, ..policy }.with_first_history();
    let (bucket, prefix) = (client.bucket(&policy.name), format!("{}/", cluster.now().as_micros()));
    let keys = [format!("{prefix}damaged"), format!("{prefix}repaired")];
    let undo = async {
        client.create_bucket(policy.clone()).await?;
        let mut times_ms = Vec::new();
        for value in ["good", "bad"] {
            for key in &keys {
                bucket.put(key, value).await?;
            }
            times_ms.push(close_history(client, &policy.name).await?.time_ms);
        }
        bucket.put(&keys[1], "newer").await?;
        let (from_ms, until_ms, wrong_clocks) = (times_ms[0] + 1, times_ms[1], WrongClocks::Ignore);
        let damage = Damage { from_ms, until_ms, prefix: prefix.clone().into(), wrong_clocks, ..Damage::default() };
        Undo::plan(client, &policy.name, damage).await?.run(UndoMode::Write, |_| Ok::<_, BackupError>(())).await?;
        let mut values = Vec::new();
        for key in &keys {
            values.extend(bucket.get(key).await?.values.into_iter().map(|value| value.bytes));
        }
        Ok(values)
    };
    if let Some(values) = run(cluster, "command: undo", undo).await
        && values != ["good", "newer"]
    {
        cluster.fail(format!("an undo has left {values:?} in {keys:?}"));
    }
}
