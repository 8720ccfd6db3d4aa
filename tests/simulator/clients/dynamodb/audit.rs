//! The last look at the tables of a healed cluster: every index equals its table.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::table::TableSchema;
use cartwheel_client::{Client, Error};
use cartwheel_dynamodb::entry_keys;
use cartwheel_items::decode_item;
use futures::TryStreamExt;
use serde_json::Value;

use super::commands::shorten_feed;
use super::pages::PagedRead;
use super::sdk::Sdk;
use super::tables::{self, GOODS, LISTS};
use super::{items, lists};
use crate::clients::cluster::{ClientResult, Cluster};
use crate::history::{NEVER, expiry_of};
use crate::time::secs;

/// The time for the backfill of a time to live, and for the two sweeps after its expiries.
const PATIENCE: Duration = secs(45);

const PAGE_ITEMS: usize = 5;

pub(in crate::clients) async fn audit_tables(cluster: &Cluster) {
    purge_deleted_tables(cluster).await;
    if tables::all(cluster).is_empty() {
        return;
    }
    let client = cluster.library_client(cluster.serving(), 4, None).await;
    let sdk = &mut Sdk::new(cluster);
    let until = cluster.now() + PATIENCE;
    while let Err(difference) = compare_all(sdk, &client).await {
        cluster.note(&format!("the tables have not settled: {difference}"));
        if cluster.now() > until {
            return cluster.fail(format!("{PATIENCE:?} after the last look began, {difference}"));
        }
        cluster.sleep(secs(2)).await;
    }
    for table in tables::all(cluster).iter().filter(|table| table.has_feed()) {
        if let Err(error) = shorten_feed(&client, &table.name).await {
            cluster.fail(format!("the feed retention of {} can't be changed: {error}", table.name));
        }
    }
}

/// The feed of a deleted table can't be shortened, and an erasure would wait an hour for its tombstones.
async fn purge_deleted_tables(cluster: &Cluster) {
    let newest = cluster.history.borrow().metadata.last().map(|(_, metadata)| metadata.buckets.clone());
    for table in newest.iter().flatten().filter(|bucket| bucket.table.is_some() && bucket.is_deleted()) {
        let client = cluster.library_client(cluster.serving(), 4, None).await;
        // Its retention may have ended meanwhile. After any other failure, the stores do not settle.
        let _ = client.delete_bucket(&table.name).await;
    }
}

async fn compare_all(sdk: &mut Sdk<'_>, client: &Client) -> ClientResult {
    let ring = client.ring().await?;
    for member in ring.members {
        if sdk.cluster.serving().contains(&member.node.0) && !sdk.is_ready(member.node.0).await {
            return Err(format!("{} fails the probe of a load balancer", member.node).into());
        }
    }
    for bucket in tables::all(sdk.cluster) {
        let schema = bucket.table.as_ref().ok_or("a table has no schema")?;
        if schema.is_backfilling() {
            return Err(format!("{} is backfilling: {schema:?}", bucket.name).into());
        }
        let is_read = match &*bucket.name {
            LISTS => lists::read(sdk, &[&lists::KEYS[..], &[lists::HOT_KEY]].concat()).await.is_some(),
            GOODS => items::get(sdk, GOODS, &tables::keys()).await,
            _ => true,
        };
        if !is_read {
            return Err(format!("{} can't be read", bucket.name).into());
        }
        let stored = values_of(client, &bucket.name).await?;
        // The entries come first, since a read of an index removes the stale entries that the sweep has left.
        if schema.has_global_indexes() {
            compare_entries(client, &bucket, schema, &stored).await?;
        }
        let items: Vec<Value> = stored.values().map(|item| serde_json::from_slice(item)).collect::<Result<_, _>>()?;
        if schema.ttl.is_some()
            && let Some(item) = items.iter().find(|item| expiry_of(item) != NEVER)
        {
            return Err(format!("{item} of {} has not expired", bucket.name).into());
        }
        let mut differences = Vec::new();
        for index in schema.indexes.iter().map(Some).chain([None]) {
            let scan = PagedRead::scan(&bucket.name, schema, index, PAGE_ITEMS);
            differences.extend(compare_pages(sdk, &scan, &items).await?);
            if let Some(item) = items.iter().find(|item| index.is_some() && scan.covers(item)) {
                differences.extend(compare_pages(sdk, &scan.query_around(item), &items).await?);
                sdk.cluster.happened("an index that equals its table");
            }
        }
        if let Some(difference) = differences.pop() {
            // Only a late write excuses a wrong page.
            if values_of(client, &bucket.name).await? != stored {
                return Err(difference.into());
            }
            sdk.cluster.fail(difference);
        }
    }
    Ok(())
}

async fn values_of(client: &Client, bucket: &str) -> Result<BTreeMap<Bytes, Bytes>, Error> {
    let objects: Vec<_> = client.bucket(bucket).scan().entries().try_collect().await?;
    Ok(objects.into_iter().filter_map(|(key, object)| Some((key, object.values.first()?.bytes.clone()))).collect())
}

async fn compare_entries(
    client: &Client,
    bucket: &Bucket,
    schema: &TableSchema,
    items: &BTreeMap<Bytes, Bytes>,
) -> ClientResult {
    let mut needed = BTreeSet::new();
    for (key, item) in items {
        needed.extend(entry_keys(schema, key, &decode_item(item).map_err(|invalid| invalid.to_string())?));
    }
    let name = bucket.indexes_name();
    let found = BTreeSet::from_iter(values_of(client, &name).await?.into_keys());
    if found != needed {
        return Err(format!("{name} lacks {:?}, and has the stale {:?}", &needed - &found, &found - &needed).into());
    }
    Ok(())
}

/// Describes a difference between the pages of a read and the items.
async fn compare_pages(sdk: &mut Sdk<'_>, read: &PagedRead<'_>, items: &[Value]) -> Result<Option<String>, String> {
    let found = read.items(sdk).await.ok_or_else(|| format!("{} fails", read.request()))?;
    let expected = Vec::from_iter(items.iter().filter(|item| read.covers(item)));
    if found.len() != expected.len() || !expected.iter().all(|item| found.contains(item)) {
        return Ok(Some(format!("{} shows {found:?}, not {expected:?}", read.request())));
    }
    Ok(None)
}
