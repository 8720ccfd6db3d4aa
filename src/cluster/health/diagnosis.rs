//! What is wrong with each member.

use std::collections::{BTreeMap, BTreeSet};

use super::cause::Cause;
use super::observations::{Observations, confirmed_sickness, unreachable_from};
use crate::gossip::failure::Sickness;
use crate::gossip::membership::MemberState;
use crate::message::client::{ClusterMember, ExtensionState, ExtensionStatus, LaggingIndexes, StatusDescription};
use crate::node::NodeId;
use crate::store::DiskPressure;

/// The lag from which a consumer counts as behind: longer than the catch-up after a failover.
const EXTENSION_LAG_MS: u64 = 60_000;

/// A shard that is silent for this long counts as blocked. Shards report every few ms, but may stall for seconds.
pub(super) const BLOCKED_MS: u64 = 10_000;

/// The health problems of all members, ordered by node id.
pub(super) fn causes(seen: &Observations<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();
    for member in &seen.cluster.members {
        let status = seen.status(member.node);
        match status.filter(|_| member.state != MemberState::Removed) {
            Some(status) => causes.extend(of_running(seen, status)),
            None => causes.extend(of_absent(seen, member)),
        }
    }
    let members = &seen.ring.members;
    let (up, required) = (members.iter().filter(|member| seen.is_up(member.node)).count(), members.len() / 2 + 1);
    if up < required {
        causes.push(Cause::NoMajority { up, required });
    }
    causes.extend(super::settings::differences(seen.statuses));
    let paused = seen.cluster.all_paused_jobs();
    causes.extend(paused.map(|kind| Cause::JobPaused { job: kind.name() }));
    causes
}

/// The findings that an operator should know of, but that don't change the verdict.
pub(super) fn notices(seen: &Observations<'_>) -> Vec<Cause> {
    let mut versions = BTreeMap::<_, Vec<_>>::new();
    seen.statuses.iter().for_each(|status| versions.entry(status.version.clone()).or_default().push(status.node));
    let mut notices = Vec::from_iter((versions.len() > 1).then_some(Cause::MixedVersions { versions }));
    let (active, members) = (seen.cluster.version, seen.cluster.members.iter().filter(|member| !member.is_gone()));
    let newest = members.filter_map(|member| Some(member.versions?.max)).max().filter(|newest| *newest > active);
    notices.extend(newest.map(|newest| Cause::UpgradePending { active, newest }));
    let over_quota: BTreeSet<_> = seen.statuses.iter().flat_map(|status| status.over_quota.clone()).collect();
    notices.extend(over_quota.into_iter().map(|bucket| Cause::OverQuota { bucket }));
    let open = seen.statuses.iter().filter(|status| status.tls.is_some_and(|tls| tls.accepts_plaintext));
    notices.extend(open.map(|status| Cause::AcceptsPlaintext { node: status.node }));
    if seen.ring.members.len() > 1 {
        let founders = seen.statuses.iter().filter(|status| status.lacks_seed);
        notices.extend(founders.map(|status| Cause::FounderLacksSeed { node: status.node }));
    }
    notices.extend(missing_extensions(seen));
    notices.extend(of_redis_ports(seen));
    for lagging in seen.statuses.iter().flat_map(|status| &status.lagging_indexes) {
        if is_expected(lagging) {
            notices.push(Cause::LaggingIndexes(lagging.clone()));
        }
    }
    let (partitions, members) = (seen.ring.partitions, u32::try_from(seen.ring.members.len()).unwrap_or(u32::MAX));
    if crate::ring::layout::has_outgrown(members, partitions) {
        notices.push(Cause::FewPartitions { partitions, members });
    }
    notices
}

fn is_expected(lagging: &LaggingIndexes) -> bool {
    lagging.is_backfilling && lagging.error.is_none()
}

fn of_redis_ports(seen: &Observations<'_>) -> Vec<Cause> {
    let mut notices = Vec::new();
    let mut collections = BTreeMap::new();
    for StatusDescription { node, redis, .. } in seen.statuses {
        if !redis.refused_commands.is_empty() {
            notices.push(Cause::RefusedCommands { node: *node, commands: redis.refused_commands.clone() });
        }
        if !redis.non_atomic_commands.is_empty() {
            notices.push(Cause::NonAtomicCommands { node: *node, commands: redis.non_atomic_commands.clone() });
        }
        for collection in &redis.large_collections {
            collections.insert((collection.database, &collection.key), collection.clone());
        }
    }
    notices.extend(collections.into_values().map(Cause::LargeCollection));
    notices
}

fn missing_extensions(seen: &Observations<'_>) -> Vec<Cause> {
    let names = |status: &StatusDescription| BTreeSet::from_iter(status.extensions.iter().map(|own| own.name.clone()));
    let all: BTreeSet<_> = seen.statuses.iter().flat_map(names).collect();
    let mut notices = Vec::new();
    for status in seen.ring.members.iter().filter_map(|member| seen.status(member.node)) {
        let missing = &all - &names(status);
        notices.extend(missing.into_iter().map(|extension| Cause::ExtensionMissing { node: status.node, extension }));
    }
    notices
}

/// The problem that a silent or removed member causes; none if it has no data and no layout change waits for it.
fn of_absent(seen: &Observations<'_>, member: &ClusterMember) -> Option<Cause> {
    let (node, is_removed) = (member.node, member.state == MemberState::Removed);
    if seen.cluster.waits_for.contains(&node) {
        let epoch = seen.cluster.view.epoch;
        Some(Cause::ChangeWaits { node, epoch, is_removed })
    } else if is_removed {
        member.has_data.then_some(Cause::RemovedOwner { node })
    } else {
        member.has_data.then_some(Cause::Down { node })
    }
}

fn of_running(seen: &Observations<'_>, status: &StatusDescription) -> Vec<Cause> {
    let (node, mut causes) = (status.node, of_files(status));
    let from = unreachable_from(seen, status);
    // Don't blame the network for a sick disk or CPU: peers also mark a node as down if it answers no write.
    if !from.is_empty() && !status.sickness.is_some_and(Sickness::is_local) {
        causes.push(Cause::Unreachable { node, from });
    }
    if let Some(sickness) = confirmed_sickness(seen, status) {
        causes.push(Cause::Sick { node, sickness });
    }
    // A rebuild that lacks no slice only waits to hear from all owners. If one is down, that is reported instead.
    let all_are_up = || seen.data_nodes().into_iter().all(|other| seen.is_up(other));
    if status.lacks_slices() || status.rebuild.is_some() && all_are_up() {
        causes.push(Cause::Rebuilding { node });
    }
    if let Some(disk) = status.disk.filter(|disk| disk.pressure() > DiskPressure::Normal) {
        causes.push(Cause::DiskPressure { node, disk });
    }
    if let Some(clock) = status.clock.filter(|clock| clock.offset_ms > clock.limit_ms) {
        causes.push(Cause::ClockOff { node, clock });
    }
    if status.shards.iter().any(|shard| shard.reported_ms >= BLOCKED_MS) {
        causes.push(Cause::Blocked { node });
    }
    for lagging in &status.lagging_indexes {
        if !is_expected(lagging) {
            causes.push(Cause::LaggingIndexes(lagging.clone()));
        }
    }
    causes.extend(status.lagging_histories.iter().cloned().map(Cause::LaggingHistory));
    if status.transactions.stuck > 0 {
        causes.push(Cause::StuckTransactions { node, transactions: status.transactions.stuck });
    }
    causes.extend(status.extensions.iter().filter_map(|extension| of_extension(node, extension.clone())));
    causes
}

fn of_extension(
    node: NodeId,
    ExtensionStatus { name: extension, state, lag_ms, .. }: ExtensionStatus,
) -> Option<Cause> {
    match state {
        ExtensionState::BackingOff { cause, .. } | ExtensionState::Ended { cause } => {
            Some(Cause::ExtensionFailed { node, extension, cause })
        }
        ExtensionState::Stalled { cause, .. } => Some(Cause::ExtensionStalled { node, extension, cause }),
        ExtensionState::Shown(_) | ExtensionState::Silent => {
            let lag_ms = lag_ms.filter(|lag_ms| *lag_ms >= EXTENSION_LAG_MS)?;
            Some(Cause::ExtensionLagging { node, extension, lag_ms })
        }
    }
}

/// What is wrong with the certificates and the configuration of a running node.
pub(super) fn of_files(status: &StatusDescription) -> Vec<Cause> {
    let (node, tls) = (status.node, status.tls);
    let causes = [
        (tls.is_some_and(|tls| tls.has_expired), Cause::CertificateExpired { node }),
        (tls.is_some_and(|tls| tls.has_bad_files), Cause::WouldNotStart { node, files: "TLS files" }),
        (tls.is_some_and(|tls| tls.lacks_host), Cause::CertificateLacksHost { node }),
        (status.has_bad_configuration, Cause::WouldNotStart { node, files: "configuration" }),
    ];
    causes.into_iter().filter_map(|(applies, cause)| applies.then_some(cause)).collect()
}
