//! The items of bulk loads: a node builds their records, and sends each to all its owners.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::consensus::register::PortRules;
use cartwheel::coordination::load::LoadBatch;
use cartwheel::message::client::{LoadWrite, LoadWritten, RequestError};
use cartwheel::replica::Action;
use cartwheel::replica::messages::LoadRecords;
use cartwheel::ring::Ring;
use cartwheel::store::{DiskPressure, DiskUsage};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use crate::background::NodeContext;
use crate::background::local_records::LocalRecords;

/// How long a write waits for the last owners after a quorum. A slow owner slows the load, or repair would have to copy
/// everything; a frozen one must not stop it.
const STRAGGLER_WAIT: Duration = Duration::from_secs(1);

impl NodeContext {
    pub(crate) async fn write_load(
        &self,
        write: LoadWrite,
        rules: Option<Arc<dyn PortRules>>,
        wait: Duration,
    ) -> Result<LoadWritten, RequestError> {
        let load = write.load;
        let ring = self.shards.unknown.buckets.ring_with(|ring| ring.bucket_of(load).is_some()).await?;
        let (mut batch, view) = (LoadBatch::new(&ring, write, rules.as_ref())?, ring.layout().view());
        let mut calls = FuturesUnordered::new();
        for (owner, records) in std::mem::take(&mut batch.by_owner) {
            let call = self.peers.call_within(owner, LoadRecords { load, view, records }, wait * 3 / 4);
            calls.push(async move { (owner, call.await) });
        }
        let (mut stored, mut refusal, mut deadline) = (BTreeSet::new(), None, Instant::now() + wait);
        while let Ok(Some((owner, reply))) = timeout_at(deadline, calls.next()).await {
            match reply.map_err(|error| error.into_refusal()) {
                Ok(()) => _ = stored.insert(owner),
                Err(error @ (RequestError::DiskFull { .. } | RequestError::Overloaded { .. })) => refusal = Some(error),
                Err(_) => {}
            }
            if batch.check_quorums(&stored).is_ok() {
                deadline = deadline.min(Instant::now() + STRAGGLER_WAIT);
            }
        }
        batch.check_quorums(&stored).map_err(|error| refusal.unwrap_or(error))?;
        Ok(LoadWritten { refused: batch.refused })
    }

    pub(crate) async fn store_load(
        &self,
        LoadRecords { load, view, records }: LoadRecords,
    ) -> Result<(), RequestError> {
        let is_current = |ring: &Ring| ring.leases().loads.contains_key(&load) && ring.layout().view() == view;
        let ring = self.shards.unknown.buckets.ring_with(is_current).await?;
        let bucket = ring.bucket_of(load).filter(|_| is_current(&ring)).ok_or_else(RequestError::overloaded)?;
        let disk = self.store.upgrade().and_then(|store| store.disk_usage());
        if let Some(disk) = DiskUsage::reaches(disk, DiskPressure::Full) {
            return Err(RequestError::disk_full(self.node, disk));
        }
        let mut actions = Vec::with_capacity(records.len());
        for (key, record) in records {
            actions.push((ring.target(bucket, &key), Action::Load(record)));
        }
        let count = actions.len();
        let stored = LocalRecords(self).execute(actions).await;
        // A new owner may have copied the slice meanwhile.
        if stored as usize == count && is_current(&self.ring()) { Ok(()) } else { Err(RequestError::overloaded()) }
    }
}
