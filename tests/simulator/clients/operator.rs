//! The operators of the random mix, who send commands at the same time through different nodes.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::{
    Founding, HotKeys, JobChange, MetadataExport, SliceLeaves, SliceRead, SlowRequests, Survey,
};
use cartwheel_client::Client;
use futures::future::{OptionFuture, join_all, join3};

use super::backups::back_up;
use super::cluster::{ClientResult, Cluster};
use super::dynamodb::change_table;
use super::histories::use_histories;
use super::layout_commands::{change_layout, change_replication};
use super::metadata_commands::MetadataCommands;
use super::recovery::recover;
use super::tail_latency::check_tail_latency;
use super::typed_worker::{TypedLoad, Workload};
use crate::dice::Dice;
use crate::faults::GrayFault;
use crate::feature::{Feature, Features};
use crate::progress::OldCopy;
use crate::time::{millis, secs};

/// The features that are commands, each with the longest time between two of an operator's commands.
const COMMANDS: [(Feature, Duration); 13] = [
    (Feature::BucketUpdates, millis(600)),
    (Feature::Truncations, secs(6)),
    (Feature::BucketDeletions, secs(8)),
    (Feature::Users, secs(1)),
    (Feature::JobSettings, secs(2)),
    (Feature::Inspection, secs(2)),
    (Feature::LayoutChanges, secs(2)),
    (Feature::Replication, secs(3)),
    (Feature::Cancel, secs(6)),
    (Feature::Upgrade, secs(4)),
    (Feature::Redis, secs(6)),
    (Feature::DynamoDb, secs(2)),
    (Feature::Erasures, secs(8)),
];

/// The operators for each kind of command.
const RIVALS: u64 = 2;

/// Longer than the hold-down of a node that has stalled, and than the interval of anti-entropy, which recovers registers.
const REST_AFTER_FAULTS: Duration = secs(12);

/// Creates the buckets of the typed workload, sends the commands of these features until a time, and recovers.
pub async fn operate(
    cluster: Cluster,
    features: Features,
    TypedLoad(load): TypedLoad,
    until: Duration,
) -> ClientResult {
    let activation = features.has(Feature::NewestVersion).then(|| activate_newest_version(&cluster, &load, until));
    let histories = features.has(Feature::History).then(|| use_histories(&cluster, &features, &load));
    let commands = send_commands(&cluster, &features, &load, until);
    join3(OptionFuture::from(activation), commands, OptionFuture::from(histories)).await;
    if features.has(Feature::JobSettings) {
        resume_the_growth(&cluster, &load).await;
    }
    if features.has(Feature::Recovery) {
        recover(&cluster, &load).await;
        if features.has(Feature::Verdicts) {
            super::verdicts::check_verdicts(&cluster, features.has(Feature::Http)).await;
        }
        if features.has(Feature::TailLatency) {
            let fault = *Dice::new(cluster.seed, "gray fault").pick(&GrayFault::ALL);
            check_tail_latency(&cluster, fault, REST_AFTER_FAULTS).await?;
        }
    }
    Ok(())
}

async fn send_commands(cluster: &Cluster, features: &Features, load: &Workload, until: Duration) {
    create_buckets(cluster, load, until).await;
    let commands = COMMANDS.into_iter().filter(|(feature, _)| features.has(*feature));
    let operators = commands.flat_map(|command| (0..RIVALS).map(move |rival| (command, rival)));
    let operators = operators.map(async |((feature, pause_max), rival)| {
        let cluster = cluster.named(format!("{} of {feature} {rival}", cluster.name()));
        let mut dice = cluster.dice();
        let pause_ms_max = pause_max.as_millis() as u64 * dice.between(1, 4);
        loop {
            let next = cluster.now() + millis(dice.below(pause_ms_max));
            if next >= until {
                return;
            }
            cluster.until(next).await;
            if let Some(client) = connect(&cluster, &mut dice).await {
                let commands = MetadataCommands { cluster: &cluster, client: &client, load };
                send(feature, features, &commands, &mut dice).await;
            }
        }
    });
    let backups = OptionFuture::from(
        features
            .has(Feature::Backups)
            .then(|| back_up(cluster.named(format!("{} of backups", cluster.name())), load, until)),
    );
    futures::join!(join_all(operators), backups);
}

/// The recovery waits for the faults of an old copy, which wait for the growth, which a paused job would stop for ever.
async fn resume_the_growth(cluster: &Cluster, load: &Workload) {
    while cluster.progress.old_copy.get() == OldCopy::Growing {
        let client = cluster.library_client(vec![1], 0, None).await;
        if let Ok(described) = client.cluster().await {
            for kind in described.all_paused_jobs() {
                MetadataCommands { cluster, client: &client, load }.change_job(kind, JobChange::Resume).await;
            }
        }
        cluster.sleep(secs(1)).await;
    }
}

/// The activation needs all nodes up, so the first attempts follow each other closely, before the faults begin.
async fn activate_newest_version(cluster: &Cluster, load: &Workload, until: Duration) {
    let cluster = &cluster.named(format!("{} of the version", cluster.name()));
    let mut dice = cluster.dice();
    let mut pause = millis(25);
    while cluster.now() < until {
        if let Some(client) = connect(cluster, &mut dice).await
            && (MetadataCommands { cluster, client: &client, load }).upgrade().await
        {
            if cluster.now() < secs(1) {
                cluster.happened("a cluster version that was activated in the first second");
            }
            return;
        }
        cluster.sleep(pause).await;
        pause = secs(1).min(2 * pause);
    }
}

async fn create_buckets(cluster: &Cluster, load: &Workload, until: Duration) {
    let mut dice = cluster.dice();
    for bucket in &load.buckets {
        while cluster.now() < until && !cluster.history.borrow().has_bucket(bucket.name()) {
            if let Some(client) = connect(cluster, &mut dice).await
                && (MetadataCommands { cluster, client: &client, load }).create_bucket(*bucket).await
            {
                break;
            }
            cluster.sleep(millis(100)).await;
        }
    }
}

/// A client of two nodes, whose retries may overtake their first attempts.
async fn connect(cluster: &Cluster, dice: &mut Dice) -> Option<Client> {
    let serving = cluster.serving();
    let mut nodes = vec![*dice.pick(&serving), *dice.pick(&serving)];
    nodes.dedup();
    let attempt_timeout = millis(*dice.pick(&[400, 2_000]));
    tokio::time::timeout(secs(1), cluster.library_client(nodes, 4, Some(attempt_timeout))).await.ok()
}

async fn send(feature: Feature, features: &Features, commands: &MetadataCommands<'_>, dice: &mut Dice) {
    let MetadataCommands { cluster, client, .. } = *commands;
    let cancel = async || {
        cluster.history.borrow_mut().may_have_cancelled = true;
        cluster.command("command: cancel", "", client.cancel_layout().await);
    };
    match feature {
        Feature::BucketUpdates => commands.update_bucket(dice).await,
        Feature::Truncations => commands.truncate_bucket(dice).await,
        Feature::BucketDeletions => commands.delete_bucket(dice).await,
        Feature::Users if features.has(Feature::DynamoDb) && dice.one_in(3) => commands.change_access_key(dice).await,
        Feature::Users => commands.change_user(dice).await,
        Feature::JobSettings => commands.change_any_job(dice).await,
        Feature::Inspection => inspect(cluster, client).await,
        Feature::Erasures => delete_and_erase(cluster, dice).await,
        Feature::Cancel => cancel().await,
        Feature::Redis => commands.renumber_database(features, dice).await,
        Feature::DynamoDb => change_table(cluster, client, commands.load).await,
        Feature::Upgrade => _ = commands.upgrade().await,
        _ => {
            let committed = match feature {
                Feature::Replication => change_replication(cluster, client, dice).await,
                _ => change_layout(cluster, client, dice).await,
            };
            // A change can be cancelled only for some rounds of gossip.
            if committed.is_some() && features.has(Feature::Cancel) && dice.one_in(2) {
                cluster.sleep(millis(dice.below(400))).await;
                cancel().await;
            }
        }
    }
}

async fn delete_and_erase(cluster: &Cluster, dice: &mut Dice) {
    let (bucket, number) = (cluster.client().await.bucket(), dice.below(1 << 40));
    let (key, value) = (format!("secret-{number}"), format!("erased-{number}"));
    let Ok(put) = bucket.put(key.clone(), value.clone()).await else { return };
    cluster.sleep(millis(dice.below(2_000))).await;
    if bucket.delete(key, put.context).await.is_ok() {
        // The request may fail during faults.
        let _ = cluster.erase(&value).await;
    }
}

/// These requests may fail during faults. A run fails if one makes an actor panic, or leaves something behind.
async fn inspect(cluster: &Cluster, client: &Client) {
    let (bucket, (partition, n)) = (client.bucket("default"), (0, 3));
    let read = SliceRead {
        partition,
        n,
        leaves: (0, 1024),
        after: Bytes::new(),
        bytes_max: 1_000,
        keyspace: None,
        keys: Vec::new(),
    };
    let leaves = SliceLeaves { partition, n, keyspace: None };
    let _ = futures::join!(client.hints(), client.repair(), client.repair_now(), client.jobs(), client.users());
    let _ =
        futures::join!(client.ask(&Survey {}), client.plan_layout(), client.layout_history(), client.bucket_sizes());
    let _ = futures::join!(
        bucket.locate("key-0"),
        bucket.tombstone("key-0"),
        client.ask(&Founding {}),
        client.ask(&HotKeys { bucket: None }),
        client.ask(&SlowRequests {})
    );
    let _ = futures::join!(client.ask(&MetadataExport {}), client.ask(&read), client.ask(&leaves));
    cluster.happened("command: inspection");
}
