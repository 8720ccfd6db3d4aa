//! The operators of the random mix who copy data: at one instant, by bulk loads, by an undo, and to a time.

use std::time::Duration;

use cartwheel::message::client::{HistoryLease, LeaseStep};
use cartwheel::message::hello::VERSION_OF_2_0;
use futures::future::{OptionFuture, join, join4};

use super::cluster::Cluster;
use super::histories::connect;
use super::instants::{back_up_vault, create_vault, export_vault, transfer, vault_repository};
use super::loads::{Loading, undo_a_deploy};
use super::true_times::restore_to_true_times;
use crate::feature::{Feature, Features};
use crate::time::{millis, secs};

pub async fn copy(cluster: Cluster, features: &Features, until: Duration) {
    let named = |role: &str| cluster.named(format!("{} {role}", cluster.name()));
    let is_new = || cluster.history.borrow().metadata.last().is_some_and(|(_, own)| own.version >= VERSION_OF_2_0);
    while !is_new() {
        if cluster.now() >= until {
            return;
        }
        cluster.sleep(millis(200)).await;
    }
    let tellers = join(transfer_until(named("teller 1"), until), transfer_until(named("teller 2"), until));
    let instants = features.has(Feature::Instants).then(|| join(tellers, copy_the_vault(named("of the vault"), until)));
    let loads = features.has(Feature::Loads).then(|| load(named("of loads"), !features.destroys_records(), until));
    let undoes = features.has(Feature::Loads) && !features.destroys_records();
    let undos = undoes.then(|| undo(named("of deploys"), until));
    let has_true_times = features.has(Feature::TrueTimes) && !features.destroys_records();
    let restores = OptionFuture::from(has_true_times.then(|| restore_to_true_times(named("of true times"), until)));
    join4(OptionFuture::from(instants), OptionFuture::from(loads), OptionFuture::from(undos), restores).await;
}

async fn transfer_until(cluster: Cluster, until: Duration) {
    let mut dice = cluster.dice();
    while cluster.now() < until {
        cluster.sleep(millis(dice.below(300))).await;
        if cluster.history.borrow().has_bucket(super::instants::VAULT)
            && let Some(client) = connect(&cluster, &mut dice).await
        {
            while cluster.now() < until && transfer(&client, &mut dice).await.is_ok() && !dice.one_in(8) {
                cluster.sleep(millis(dice.below(150))).await;
            }
        }
    }
}

async fn copy_the_vault(cluster: Cluster, until: Duration) {
    let (mut dice, repository) = (cluster.dice(), vault_repository(&cluster));
    while cluster.now() < until {
        if let Some(client) = connect(&cluster, &mut dice).await
            && let Ok(policy) = create_vault(&cluster, &client).await
        {
            cluster.sleep(millis(dice.below(1_500))).await;
            if dice.one_in(2) {
                back_up_vault(&cluster, &client, &repository).await;
            } else {
                export_vault(&cluster, &client, &policy, millis(400)).await;
            }
        }
        cluster.sleep(millis(200)).await;
    }
    // Few copies end among the faults. These meet what the faults have left.
    let Some(client) = connect(&cluster, &mut dice).await else { return };
    let teller = || transfer_until(cluster.named("last teller"), cluster.now() + secs(3));
    join(teller(), back_up_vault(&cluster, &client, &repository)).await;
    if let Ok(policy) = create_vault(&cluster, &client).await {
        join(teller(), export_vault(&cluster, &client, &policy, millis(400))).await;
    }
}

async fn load(cluster: Cluster, keeps_disks: bool, until: Duration) {
    let mut dice = cluster.dice();
    while cluster.now() < until {
        if let (Some(loader), Some(writer)) = (connect(&cluster, &mut dice).await, connect(&cluster, &mut dice).await) {
            let pause = millis(dice.below(1_000));
            Loading { cluster: &cluster, loader: &loader, writer: &writer, pause, keeps_disks }.load(&mut dice).await;
        }
        cluster.sleep(millis(dice.below(3_000))).await;
    }
}

async fn undo(cluster: Cluster, until: Duration) {
    let mut dice = cluster.dice();
    while cluster.now() < until {
        if let Some(client) = connect(&cluster, &mut dice).await {
            undo_a_deploy(&cluster, &client).await;
        }
        cluster.sleep(millis(dice.between(1_000, 8_000))).await;
    }
}

/// Ends what killed commands have left in the metadata. The nodes would do so after an hour, and tombstone GC waits.
pub(super) async fn end_leases(cluster: &Cluster) {
    loop {
        let Some((_, metadata)) = cluster.history.borrow().metadata.last().cloned() else { return };
        if metadata.leases.histories.is_empty() && metadata.leases.loads.is_empty() {
            return;
        }
        let client = cluster.library_client(cluster.serving(), 2, None).await;
        for lease in metadata.leases.histories.into_keys() {
            let _ = client.ask(&HistoryLease { lease, step: LeaseStep::End }).await;
        }
        for bucket in metadata.buckets.iter().filter(|bucket| bucket.is_loading()) {
            let _ = client.delete_bucket(&bucket.name).await;
        }
        cluster.sleep(secs(1)).await;
    }
}
