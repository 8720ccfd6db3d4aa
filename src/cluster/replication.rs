//! Changes of a keyspace's replication: staging, checks, and the owners in the next epoch (REPLICATION.md, "Keyspaces").

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::bucket::{Bucket, BucketError, is_of_nodes};
use crate::keyspace::{Keyspace, Replication};
use crate::limits::N_DEFAULT;
use crate::message::client::{
    BucketQuorums, KeyspaceDescription, PlanWarning, PlannedLayout, ReplicationChange, RequestError,
};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::claim::{Candidate, ClaimError, ClaimRequest, claim};
use crate::ring::layout::{Epoch, KeyspaceLayout};
use crate::ring::quorum::majority;

/// A keyspace that needs more members than a layout would have.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} would have {members} active members, and the bucket {bucket} needs {replicas}{}: let a new node join first, or {}{}",
    if zone.is_empty() { "the cluster".to_owned() } else { format!("the zone {zone:?}") },
    if *is_staged { " by its staged replication" } else { "" },
    if *is_staged { "drop the staged changes with `cluster clear`" } else { "lower the replicas with `cluster set replication`" },
    if *members == 0 { "; `cluster status` shows the names of the zones" } else { "" }
)]
pub struct TooFewMembers {
    /// Empty for a replication that names no zones.
    pub zone: String,
    pub members: usize,
    /// One of the keyspace's buckets.
    pub bucket: String,
    pub replicas: u8,
    pub is_staged: bool,
}

impl Ring {
    /// Describes the keyspaces that have buckets. Empty if no replication is changed or staged, and no bucket names its
    /// keyspace.
    pub fn describe_keyspaces(&self) -> Vec<KeyspaceDescription> {
        let epoch = &self.layout.state().epoch;
        let is_changed = !epoch.keyspaces.is_empty() || !epoch.staged_replication.is_empty();
        if !is_changed && self.buckets().all(|bucket| bucket.keyspace.is_none()) {
            return Vec::new();
        }
        let describe = |keyspace| KeyspaceDescription {
            keyspace,
            replication: epoch.replication(keyspace),
            staged: epoch.staged_replication.get(&keyspace).cloned(),
        };
        self.keyspaces().into_iter().map(describe).collect()
    }

    /// The layout that stages a replication for the keyspace of a bucket; `None` if that replication is staged already.
    pub fn with_staged_replication(
        &self,
        bucket: &str,
        replication: &Replication,
    ) -> Result<Option<Epoch>, RequestError> {
        replication.check().map_err(|error| RequestError::LayoutRefused { cause: error.to_string() })?;
        let keyspace = self.bucket(bucket)?.keyspace();
        let epoch = &self.layout.state().epoch;
        if epoch.next_replication(keyspace) == *replication {
            return Ok(None);
        }
        // Lowering n needs no `--force` if the keyspace has only one client bucket, so the operator must name that
        // bucket. A keyspace may have none, as after the deletion of a bucket with a history.
        if let Some(client) = self.client_bucket_in(keyspace)
            && is_of_nodes(bucket)
            && replication.n() < epoch.replication(keyspace).n()
        {
            let cause = format!("{bucket} shares its replicas with the bucket {}: name that bucket", client.name);
            return Err(RequestError::LayoutRefused { cause });
        }
        let mut next = epoch.revised(|_| {});
        if epoch.replication(keyspace) == *replication {
            next.staged_replication.remove(&keyspace);
        } else {
            next.staged_replication.insert(keyspace, replication.clone());
        }
        Ok(Some(next))
    }

    /// The layout without staged replications; `None` if there are none.
    pub fn without_staged_replication(&self) -> Option<Epoch> {
        let epoch = &self.layout.state().epoch;
        if epoch.staged_replication.is_empty() {
            return None;
        }
        Some(Epoch { staged_replication: BTreeMap::new(), ..epoch.revised(|_| {}) })
    }

    /// The keyspace of a new bucket: the one that the bucket names, an unused one, or the one numbered by its n.
    pub(super) fn keyspace_for(&self, bucket: &Bucket) -> Result<Keyspace, RequestError> {
        let Some(wanted) = bucket.keyspace else {
            return Ok(bucket.keyspace());
        };
        let state = self.layout.state();
        let mut used = self.keyspaces();
        for epoch in state.former.iter().chain([&state.epoch]) {
            used.extend(epoch.keyspaces.keys().chain(epoch.staged_replication.keys()));
        }
        if wanted != Keyspace::OWN {
            // The bucket's own n is checked against the members, and so is the replication of a keyspace in use.
            if used.contains(&wanted) || wanted.initial_n() == bucket.n {
                return Ok(wanted);
            }
            return Err(RequestError::BadBucket { cause: BucketError::Keyspace(wanted).to_string() });
        }
        Keyspace::unshared(bucket.n).find(|keyspace| !used.contains(keyspace)).ok_or_else(|| {
            let cause = format!("all keyspaces for buckets with n = {} are in use: share one of them", bucket.n);
            RequestError::BadBucket { cause }
        })
    }

    /// Refuses a policy whose r and w overlap, but would not among the replicas that its keyspace has in either epoch.
    pub(super) fn check_overlap(&self, bucket: &Bucket) -> Result<(), RequestError> {
        let state = self.layout.state();
        for epoch in state.former.iter().chain([&state.epoch]) {
            let applied = bucket.with_n(epoch.n(bucket.keyspace()));
            if bucket.quorums_overlap() && !applied.quorums_overlap() {
                let Bucket { n, r, w, .. } = applied;
                let keyspace = bucket.keyspace();
                let cause = format!(
                    "r = {r} and w = {w} don't overlap among the {n} replicas of the keyspace {keyspace}: use `quorum`"
                );
                return Err(RequestError::BadBucket { cause });
            }
        }
        Ok(())
    }

    /// Checks that each keyspace gets the replicas of its next replication from these members.
    pub(super) fn check_members(&self, candidates: &[Candidate]) -> Result<(), TooFewMembers> {
        let epoch = &self.layout.state().epoch;
        for bucket in self.buckets() {
            self.check_replicas(bucket, &epoch.next_replication(bucket.keyspace()), candidates)?;
        }
        Ok(())
    }

    /// Checks that the members that a force-removal leaves suffice for each keyspace's committed or staged replication.
    /// Unstaging a replication needs Paxos, which may have no quorum until the lost member is force-removed.
    pub(super) fn check_survivors(&self, survivors: &[Candidate]) -> Result<(), TooFewMembers> {
        let epoch = &self.layout.state().epoch;
        for bucket in self.buckets() {
            if self.check_replicas(bucket, &epoch.next_replication(bucket.keyspace()), survivors).is_err() {
                self.check_replicas(bucket, &epoch.replication(bucket.keyspace()), survivors)?;
            }
        }
        Ok(())
    }

    /// Checks that `candidates` suffice for a replication. A keyspace that is short of members now may stay so, unless
    /// it loses more members or its replication changes.
    fn check_replicas(
        &self,
        bucket: &Bucket,
        replication: &Replication,
        candidates: &[Candidate],
    ) -> Result<(), TooFewMembers> {
        let epoch = &self.layout.state().epoch;
        let is_staged = *replication != epoch.replication(bucket.keyspace());
        let too_few = |zone: &str, replicas, members| TooFewMembers {
            zone: zone.to_owned(),
            members,
            bucket: self.name_for_operators(bucket),
            replicas,
            is_staged,
        };
        match replication {
            &Replication::Total(n) => {
                let members = candidates.len();
                // As for a new bucket, a small cluster is assumed to grow to three members.
                let may_stay_short = (!is_staged || n <= N_DEFAULT) && members >= self.layout.members().len();
                if members < n.into() && !may_stay_short {
                    return Err(too_few("", n, members));
                }
            }
            Replication::ByZone(zones) => {
                for (zone, &replicas) in zones {
                    let members = in_zone(candidates, zone).len();
                    let may_stay_short = !is_staged && members >= in_zone(&epoch.candidates, zone).len();
                    if members < replicas.into() && !may_stay_short {
                        return Err(too_few(zone, replicas, members));
                    }
                }
            }
        }
        Ok(())
    }

    /// Names a bucket's keyspace by a bucket that an operator has created, if the keyspace has one.
    fn name_for_operators(&self, bucket: &Bucket) -> String {
        if let Some(client) = self.client_bucket_in(bucket.keyspace()) {
            return client.name.clone();
        }
        match self.buckets_in(bucket.keyspace()).find(|other| !other.is_derived()) {
            Some(created) => created.name.clone(),
            None => bucket.name.clone(),
        }
    }

    fn client_bucket_in(&self, keyspace: Keyspace) -> Option<&Arc<Bucket>> {
        self.buckets_in(keyspace).find(|bucket| !is_of_nodes(&bucket.name))
    }

    /// The changed keyspaces of the next epoch, with the `staged` replications. `successors` maps each replaced node to
    /// the node that inherits its slices.
    pub(super) fn claim_keyspaces(
        &self,
        staged: &BTreeMap<Keyspace, Replication>,
        candidates: &[Candidate],
        successors: &BTreeMap<NodeId, NodeId>,
    ) -> Result<BTreeMap<Keyspace, KeyspaceLayout>, ClaimError> {
        let epoch = &self.layout.state().epoch;
        let mut keyspaces = BTreeMap::new();
        let mut kept = self.keyspaces();
        // A shared keyspace keeps its replication for the buckets that are created later.
        kept.extend(epoch.keyspaces.keys().filter(|keyspace| keyspace.is_shared()));
        for keyspace in kept {
            let replication = match staged.get(&keyspace) {
                Some(staged) if self.buckets_in(keyspace).next().is_some() => staged.clone(),
                _ => epoch.replication(keyspace),
            };
            let replication = without_lost_zones(replication, candidates);
            let mut owners = Vec::new();
            if let Replication::ByZone(zones) = &replication {
                let mut current = Vec::new();
                for partition in 0..epoch.owners.len() {
                    let owners = epoch.claimed_owners(partition, keyspace).iter();
                    current.push(owners.map(|node| *successors.get(node).unwrap_or(node)).collect());
                }
                owners = claim_by_zone(zones, candidates, &current)?;
            }
            if replication != Replication::Total(keyspace.initial_n()) {
                keyspaces.insert(keyspace, KeyspaceLayout { replication, owners });
            }
        }
        Ok(keyspaces)
    }

    /// The keyspaces whose replication differs between two epochs.
    pub(super) fn replication_changes(&self, former: &Epoch, next: &Epoch) -> Vec<ReplicationChange> {
        let mut changes = Vec::new();
        for keyspace in self.keyspaces() {
            let (from, to) = (former.replication(keyspace), next.replication(keyspace));
            if from == to {
                continue;
            }
            let mut moved = 0;
            for partition in 0..next.owners.len() {
                let old = former.claimed_owners(partition, keyspace);
                moved += next.claimed_owners(partition, keyspace).iter().filter(|node| !old.contains(node)).count();
            }
            let mut buckets = Vec::new();
            for bucket in self.buckets_in(keyspace) {
                let Bucket { name, r, w, .. } = self.policy_with_n(bucket, to.n());
                buckets.push(BucketQuorums { name, r, w });
            }
            let moved = u32::try_from(moved).unwrap_or(u32::MAX);
            changes.push(ReplicationChange { keyspace, from, to, buckets, moved, bytes: None });
        }
        changes
    }

    /// The warnings about the quorums of the buckets whose replication changes.
    pub(super) fn quorum_warnings(&self, former: &Epoch, next: &Epoch) -> Vec<PlanWarning> {
        let (mut no_overlap, mut stopped, mut cross_zone) = (Vec::new(), Vec::new(), Vec::new());
        for keyspace in self.keyspaces() {
            if former.replication(keyspace) == next.replication(keyspace) {
                continue;
            }
            let needs_one_zone = majority_needs_one_zone(next, keyspace);
            for bucket in self.buckets_in(keyspace) {
                let before = self.policy_with_n(bucket, former.n(keyspace));
                let after = self.policy_with_n(bucket, next.n(keyspace));
                if after.is_linearizable() {
                    if needs_one_zone {
                        stopped.push(after.name);
                    }
                } else if before.quorums_overlap() && !after.quorums_overlap() {
                    no_overlap.push(after.name);
                } else if let Replication::ByZone(zones) = next.replication(keyspace)
                    && zones.values().any(|replicas| *replicas < after.r.count().max(after.w.count()))
                {
                    cross_zone.push(after.name);
                }
            }
        }
        let mut warnings = Vec::new();
        if !no_overlap.is_empty() {
            warnings.push(PlanWarning::NoOverlap { buckets: no_overlap });
        }
        if !stopped.is_empty() {
            warnings.push(PlanWarning::ZoneLossStops { buckets: stopped });
        }
        if !cross_zone.is_empty() {
            warnings.push(PlanWarning::CrossZoneQuorums { buckets: cross_zone });
        }
        warnings
    }
}

/// Refuses a plan that weakens the guarantee of a bucket, with all causes. The operator may force such a plan.
pub fn check_guarantees(plan: &PlannedLayout) -> Result<(), RequestError> {
    let mut causes = Vec::new();
    for change in &plan.replication {
        if let Some(buckets) = change.shared_loss() {
            causes.push(format!(
                "the buckets {} share the keyspace {}, and would all go from {} to {} replica(s): drop the change with `cluster clear`, and create a bucket with `--keyspace own` instead; or preview the change with `cluster plan --force`, and commit it with --force",
                buckets.join(", "),
                change.keyspace,
                change.from.n(),
                change.to.n()
            ));
        }
    }
    for warning in &plan.warnings {
        let cause = match warning {
            PlanWarning::NoOverlap { buckets } => format!(
                "r and w of the buckets {} would no longer overlap, so a get could miss an acknowledged put: set both to `quorum` or `local` with `bucket update`, or override with --force",
                buckets.join(", ")
            ),
            PlanWarning::ZoneLossStops { buckets } => format!(
                "the loss of one zone would stop the linearizable buckets {}, which need a majority of their replicas: add a replica at a third site, or override with --force",
                buckets.join(", ")
            ),
            _ => continue,
        };
        causes.push(cause);
    }
    if causes.is_empty() { Ok(()) } else { Err(RequestError::LayoutRefused { cause: causes.join("; ") }) }
}

fn in_zone(candidates: &[Candidate], zone: &str) -> Vec<Candidate> {
    candidates.iter().filter(|candidate| candidate.zone == zone).cloned().collect()
}

/// Drops the zones that have no member. Only a forced commit leaves such a zone, and no majority could stage a change.
fn without_lost_zones(replication: Replication, candidates: &[Candidate]) -> Replication {
    let n = replication.n();
    let Replication::ByZone(mut zones) = replication else {
        return replication;
    };
    zones.retain(|zone, _| !in_zone(candidates, zone).is_empty());
    if zones.is_empty() { Replication::Total(n) } else { Replication::ByZone(zones) }
}

/// The owners of each partition, from one claim for each zone. The zones take turns in a preference list.
fn claim_by_zone(
    zones: &BTreeMap<String, u8>,
    candidates: &[Candidate],
    current: &[Vec<NodeId>],
) -> Result<Vec<Vec<NodeId>>, ClaimError> {
    let partitions = current.len();
    let mut claims = Vec::new();
    for (zone, replicas) in zones {
        let candidates = &in_zone(candidates, zone);
        let mut current = current.to_vec();
        for owners in &mut current {
            owners.retain(|node| candidates.iter().any(|candidate| candidate.node == *node));
        }
        claims.push(claim(&ClaimRequest { partitions, depth: usize::from(*replicas), candidates, current: &current })?);
    }
    let depth = zones.values().copied().max().unwrap_or(0);
    let mut lists = vec![Vec::new(); partitions];
    for (partition, list) in lists.iter_mut().enumerate() {
        // Choose the first zone by a hash: the plain partition number may correlate with a claim's first owners.
        let first_zone = xxh3_64(&(partition as u64).to_be_bytes()) % claims.len() as u64;
        for position in 0..usize::from(depth) {
            for claim in claims.iter().cycle().skip(first_zone as usize).take(claims.len()) {
                list.extend(claim[partition].get(position));
            }
        }
    }
    Ok(lists)
}

/// Whether some slice has owners in several zones, and no majority of owners without one of these zones.
fn majority_needs_one_zone(epoch: &Epoch, keyspace: Keyspace) -> bool {
    let zones = BTreeMap::from_iter(epoch.candidates.iter().map(|candidate| (candidate.node, &candidate.zone)));
    (0..epoch.owners.len()).any(|partition| {
        let mut by_zone = BTreeMap::<_, u8>::new();
        for owner in epoch.claimed_owners(partition, keyspace) {
            *by_zone.entry(zones.get(owner)).or_default() += 1;
        }
        let owners: u8 = by_zone.values().sum();
        by_zone.len() > 1 && by_zone.values().any(|lost| owners - lost < majority(owners))
    })
}

#[cfg(test)]
mod tests;
