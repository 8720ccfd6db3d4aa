//! The requests for temporary histories, and the end of all leases that their commands no longer renew.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::cluster::{Lease, LeaseTimer};
use cartwheel::key::BucketId;
use cartwheel::message::Message;
use cartwheel::message::client::{Get, HistoryLease, LeaseStep, LoadChange, LoadStep, RequestError};
use cartwheel::ring::Ring;
use cartwheel::store::{DiskPressure, DiskUsage};

use super::MetadataAdmin;
use crate::background::NodeContext;
use crate::bridge::Router;
use crate::server::Gateway;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl MetadataAdmin {
    pub(super) fn route_history_leases(&self, router: &mut Router) {
        let own = self.clone();
        router.route_command(move |request, envelope| own.on_behalf_of(&envelope).lease(request, envelope.wait));
    }

    async fn lease(self, request: HistoryLease, wait: Duration) -> Result<Vec<BucketId>, RequestError> {
        let HistoryLease { lease, step } = request;
        self.refresh("temporary histories").await?;
        let ring = self.layouts.ring.current();
        for id in ring.leased_buckets(lease) {
            if let Some(bucket) = ring.bucket_of(id) {
                self.authorize_as(&ring, Get::KIND, &bucket.name)?;
            }
        }
        let ring = match step {
            LeaseStep::Begin(names) => {
                if names.is_empty() {
                    return Ok(Vec::new());
                }
                for name in &names {
                    self.authorize_as(&ring, Get::KIND, name)?;
                }
                // The fence comes second, so that the members that are up have no write refused.
                self.revise(wait / 2, |ring| ring.with_history_lease(lease, &names)).await?;
                self.revise(wait / 2, |ring| Ok(ring.with_fence(lease))).await?
            }
            LeaseStep::Renew => {
                let command = self.command_id(0, false);
                self.revise(wait, |ring| ring.with_command(command, || Ok(ring.with_renewed_lease(lease)))).await?
            }
            LeaseStep::End => self.revise(wait, |ring| Ok(ring.without_history_lease(lease))).await?,
        };
        Ok(Vec::from_iter(ring.leased_buckets(lease)))
    }

    /// Checks that the client of a command could send another kind of request for a bucket.
    pub(super) fn authorize_as(
        &self,
        ring: &Ring,
        kind: cartwheel::message::Kind,
        name: &str,
    ) -> Result<(), RequestError> {
        match &self.layouts.authority {
            Some(authority) => ring.users().authorize(&authority.principal, kind, Some(name)),
            None => Ok(()),
        }
    }
}

/// Ends the leases that have expired, if this node is the first that is up, or lacks disk space.
pub(crate) async fn end_expired_leases(node: Arc<NodeContext>, gateway: Gateway) {
    let (mut timer, caller) = (LeaseTimer::default(), gateway.own_caller());
    loop {
        let (ring, disk) = (node.ring(), node.store.upgrade().and_then(|store| store.disk_usage()));
        let lacks_space = DiskUsage::reaches(disk, DiskPressure::Low).is_some();
        let mut expired = timer.expired(ring.leases(), lacks_space, node.now());
        expired.retain(|_| lacks_space || gateway.is_worker(0));
        for lease in expired {
            tracing::info!(%lease, lacks_space, "a node ends a lease");
            let change = |id, step| {
                let name = ring.leases().loads.get(&id).map(|load| load.name.clone()).unwrap_or_default();
                LoadChange { name, step, request: 0 }
            };
            // The next look tries again.
            let _ = match lease {
                Lease::Histories(lease) => {
                    gateway.ask(&caller, &HistoryLease { lease, step: LeaseStep::End }, 0).await.map(drop)
                }
                Lease::Load(id) => gateway.ask(&caller, &change(id, LoadStep::Abort(id)), 0).await.map(drop),
                Lease::Seal(id) => gateway.ask(&caller, &change(id, LoadStep::Unseal(id)), 0).await.map(drop),
            };
        }
        if timer.is_running() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        } else {
            gateway.ring_after(&ring).await;
        }
    }
}
