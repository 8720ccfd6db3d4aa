//! The clients and operators of the DynamoDB API.

mod audit;
mod commands;
mod items;
mod jobs;
mod lists;
mod pages;
mod sdk;
mod streams;
mod tables;

use super::cluster::Cluster;
use super::typed_worker::Workload;
use super::work::RetryPolicy;
use crate::dice::Dice;
use crate::time::millis;

pub(super) use audit::audit_tables;
pub(super) use commands::change_table;
pub use sdk::{Call, DYNAMODB_PORT, Failure, Sdk};
pub(super) use streams::consume_stream;
pub use tables::table_definition;

/// A call costs a connection, and an indexed write several writes, so this worker rests longer than the others.
const REST_MS_MAX_LEAST: u64 = 150;

pub(super) async fn work(cluster: Cluster, load: &Workload, retry_policy: RetryPolicy) {
    let mut sdk = Sdk::unreliable(&cluster, retry_policy);
    let has_hot_item = retry_policy == RetryPolicy::Patient && Dice::new(cluster.seed, lists::HOT_KEY).one_in(4);
    let has_jobs = Dice::new(cluster.seed, tables::JOBS).one_in(3);
    while cluster.now() < load.until {
        let mut table = if sdk.dice.one_in(3) { tables::LISTS } else { tables::any_indexed(&mut sdk) };
        if has_jobs && sdk.dice.one_in(12) {
            table = tables::JOBS;
        }
        if !tables::provide(&mut sdk, table).await {
            cluster.sleep(millis(200)).await;
        } else if table == tables::JOBS {
            jobs::run_queue(&mut sdk).await;
        } else if table == tables::LISTS && has_hot_item && sdk.dice.one_in(3) {
            lists::step_on_hot_item(&cluster).await;
        } else if table == tables::LISTS {
            lists::step(&mut sdk).await;
        } else if table == tables::GOODS && sdk.dice.one_in(10) {
            pages::read_beside_moves(&mut sdk).await;
        } else if sdk.dice.one_in(4) {
            pages::read_any(&mut sdk, table).await;
        } else {
            items::step(&mut sdk, table, load.short_ttl).await;
        }
        cluster.sleep(millis(sdk.dice.below(load.rest_ms_max.max(REST_MS_MAX_LEAST)))).await;
    }
}
