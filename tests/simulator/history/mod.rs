//! What the clients of a run know: all that the checker judges by.

mod bucket_key;
mod changes;
mod clock_lag;
mod command;
mod damage;
mod dropped_ids;
mod items;
mod json;
mod lists;
mod operation;
mod probe;
mod read;
mod register;
mod span;
mod typed;
mod write;

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::keyspace::Keyspace;
use cartwheel::ring::layout::Metadata;
use cartwheel::version::{self, ConflictRule, Dot, Stamp};

pub use bucket_key::{BucketKey, DEFAULT};
pub(crate) use bucket_key::{NAME, name_of};
pub(crate) use changes::{AUDITED, AuditedWrite, ChangeLogs, Closing, FollowedHistory};
pub use clock_lag::ClockLag;
pub use command::{Command, FIRST_DATABASE, GRANTED_BUCKET, Setting};
pub use damage::Damage;
pub use damage::{LostFact, Rollback, UnsyncedLoss, WrongClock};
pub use dropped_ids::DroppedIds;
pub(crate) use items::{ItemWrite, expiry_of, indexed_since, readable_items};
pub use json::json_lines;
pub use lists::ListTransaction;
pub use operation::{Asked, Ended};
pub use probe::{FailedProbe, WellOwners};
pub use read::Read;
pub use read::{Excerpt, Page};
pub use register::{Does, Expects, RegisterCall, Told};
pub use span::{NEVER, START, Span};
pub use typed::{Sees, Shows, Takes, TypedBucket, TypedRead, TypedWrite, field_of};
pub use write::ContextDigest;
pub use write::{Outcome, Write};

/// The versions of a key, by what decides between them, each with the name of its value; a delete
/// has none.
pub type Versions = BTreeMap<(Stamp, Dot), Option<String>>;

/// The history of a run.
#[derive(Debug, Default)]
pub struct History {
    /// Puts and deletes, in the order in which they were asked.
    pub writes: Vec<Write>,
    /// Reads, in the order in which they were asked.
    pub reads: Vec<Read>,
    /// Pages of listings, in the order in which they were asked.
    pub pages: Vec<Page>,
    /// The copies that readers of change feeds keep.
    pub(crate) copies: Vec<Rc<RefCell<BucketCopy>>>,
    /// What the clients know of the histories of buckets.
    pub(crate) change_logs: ChangeLogs,
    /// The writes of the typed workload, in the order in which they were asked.
    pub typed_writes: Vec<TypedWrite>,
    /// The reads of the typed workload, in the order in which they ended.
    pub typed_reads: Vec<TypedRead>,
    /// The operations on the linearizable bucket, in the order in which they were asked.
    pub register_calls: Vec<RegisterCall>,
    /// The appends to lists and the reads of lists, in the order in which they were recorded.
    pub list_transactions: Vec<ListTransaction>,
    /// The writes of the DynamoDB tables with indexes, in the order in which they were asked.
    pub(crate) item_writes: Vec<ItemWrite>,
    /// The DynamoDB tables whose creation was acknowledged, and which no operator deletes.
    pub(crate) lasting_tables: BTreeSet<&'static str>,
    /// Until when the disk of each node was last full.
    pub full_disks: BTreeMap<u64, Duration>,
    /// The keys of the workloads of transactions, queries and DynamoDB tables.
    pub partitioned_keys: BTreeSet<BucketKey>,
    /// The keys of the typed workload.
    pub typed_keys: BTreeSet<BucketKey>,
    /// The commands that change the metadata, in the order in which they were asked.
    pub commands: Vec<Command>,
    /// The metadata of the newest layout on any disk, each time that layout has changed.
    pub metadata: Vec<(Duration, Metadata)>,
    /// The replication factors that operators have tried to stage, by keyspace.
    pub(crate) staged_ns: BTreeMap<Keyspace, BTreeSet<u8>>,
    /// Whether an operator has asked for a cancellation, which may have got only some votes.
    pub(crate) may_have_cancelled: bool,
    /// When an operator last asked for `cluster commit --without`, which ends all feeds.
    pub(crate) forced_commit: Option<Duration>,
    /// The messages that clients have sent, and the fields of their writes: false for a field that was always empty.
    pub sent: BTreeMap<String, bool>,
    /// The number of leading bits of a key's hash that name its partition.
    pub partition_bits: u8,
    /// The number of nodes.
    pub nodes: u64,
    /// The number of zones, over which the nodes are spread by turns.
    pub zones: u64,
    /// Whether every request counts owners only, whatever its bucket says.
    pub strict: bool,
    /// Whether reads write nothing back: what one has shown the next may miss.
    pub without_read_repair: bool,
    /// Whether the nodes never compare their data.
    pub without_anti_entropy: bool,
    /// Every bucket that a client has opened, by its name.
    pub buckets: BTreeMap<String, Arc<Bucket>>,
    /// Every key that was asked for, but for those that no node takes.
    pub keys: BTreeSet<BucketKey>,
    /// The nodes that were destroyed, or have heard that they were force-removed: they never serve again.
    pub lost: BTreeSet<u64>,
    /// When each node's store was last replaced by a copy.
    pub rolled_back: BTreeMap<u64, Duration>,
    /// The nodes that have had a second process.
    pub(crate) duplicated: BTreeSet<u64>,
    /// The time that the whole cluster has lost by going back to its snapshots.
    pub rollback: Option<Rollback>,
    /// The time of each requested erasure, with a value that was deleted before it.
    pub erasures: Vec<(cartwheel::time::WallTime, String)>,
    /// When each wipe of a store has happened, and at which node.
    pub(crate) wipes: Vec<(Duration, u64)>,
    /// The time of a wipe, and that of another store's loss before the wiped store was rebuilt.
    pub(crate) losses_during_rebuilds: Vec<(Duration, Duration)>,
    /// When each node was destroyed.
    pub(crate) destroyed: BTreeMap<u64, Duration>,
    /// When the other nodes had taken over all slices of each lost node.
    pub(crate) replaced: BTreeMap<u64, Duration>,
    /// The jumps and drifts of wall clocks.
    pub wrong_clocks: Vec<WrongClock>,
    /// The pause of a virtual machine; a run has at most one.
    pub clock_lag: ClockLag,
    /// The times in which owners lacked what they had acknowledged.
    pub damages: Vec<Damage>,
    /// What owners of buffered buckets have forgotten when they lost power.
    pub unsynced_losses: Vec<UnsyncedLoss>,
    /// By key, the request ids that its owners have dropped from what their records remember.
    pub dropped_ids: BTreeMap<BucketKey, DroppedIds>,
    /// Every dot that was seen anywhere, with the key and value that it names.
    pub dots: BTreeMap<Dot, (BucketKey, String)>,
    /// When each dot was given to a store for the first time, and which node minted it.
    pub(crate) minted: BTreeMap<Dot, (Duration, u64)>,
    /// When the processes of nodes have ended, with all that they coordinated.
    pub(crate) ended: Vec<(Duration, u64)>,
    /// The versions of every key where the last writer wins.
    pub versions: BTreeMap<BucketKey, Versions>,
    /// Of every key of a buffered bucket, the dots of each value.
    pub(crate) buffered: BTreeMap<BucketKey, BTreeMap<String, BTreeSet<Dot>>>,
    /// Writes that were acknowledged by too few places.
    pub too_few: Vec<String>,
    /// The keys whose gets must succeed now if a majority of their owners is well. Empty in a run without probes.
    pub(crate) well_owners: BTreeMap<BucketKey, WellOwners>,
    /// The keys that could not be read although a majority of their owners was well.
    pub failed_probes: Vec<FailedProbe>,
    /// Dots that named two things.
    pub twice: Vec<String>,
    /// What every key held when all was healed, read from all owners.
    pub last: BTreeMap<BucketKey, BTreeSet<String>>,
    /// Extensions write as well: they may replace what a client has put, no sooner than this after
    /// it was asked. Nothing if only clients write.
    pub extensions_write_after: Option<Duration>,
    /// How often what must happen sometimes has happened.
    pub happened: BTreeMap<&'static str, u64>,
    /// How often each fault, or its end, came.
    pub faults: BTreeMap<&'static str, u64>,
    /// By key and context, the values that it is known to cover.
    pub(crate) contexts: BTreeMap<(BucketKey, Vec<u8>), BTreeSet<String>>,
    /// How many records of each bucket all stores were given.
    pub(crate) records_written: BTreeMap<BucketId, u64>,
    /// How many operations were begun.
    pub(crate) begun: u64,
    /// How many clients were made.
    clients: u64,
    /// A client dies at this time: what is given up now is so for that.
    pub(crate) dying: Option<Duration>,
}

impl History {
    /// Notes that a node's disk has so many per cent of its reserve free from now on.
    pub(crate) fn note_free_space(&mut self, node: u64, per_cent: u64, now: Duration) {
        if per_cent < 100 {
            self.full_disks.insert(node, NEVER);
        } else if let Some(until) = self.full_disks.get_mut(&node) {
            *until = now.min(*until);
        }
    }

    /// Whether a node may have refused a write for a full disk at or after this time.
    pub(crate) fn had_a_full_disk_since(&self, since: Duration) -> bool {
        /// A node polls its free space, and may be paused meanwhile.
        const DETECTION: Duration = Duration::from_secs(5);
        self.full_disks.values().any(|until| until.saturating_add(DETECTION) >= since)
    }

    /// Notes that something happened that must happen sometimes.
    pub fn happened(&mut self, what: &'static str) {
        *self.happened.entry(what).or_default() += 1;
    }

    /// Whether an operation may have met a state that a rollback of the whole cluster has lost.
    pub(crate) fn may_be_lost(&self, span: Span) -> bool {
        self.rollback.is_some_and(|rollback| rollback.meets(span.asked, span.ended))
    }

    /// The highest version of a register that a client has been told before a time; 0 if there is none.
    pub(crate) fn highest_version(&self, key: &str, before: Duration) -> u64 {
        let calls = self.register_calls.iter().filter(|call| call.key == key && call.ended < before);
        calls.filter_map(|call| call.told.version()).max().unwrap_or(0)
    }

    /// Whether the newest layout has a bucket that a client has created.
    pub(crate) fn has_bucket(&self, name: &str) -> bool {
        let mut buckets = self.metadata.last().into_iter().flat_map(|(_, metadata)| &metadata.buckets);
        buckets.any(|bucket| bucket.name == name)
    }

    /// The keys of the typed workload whose buckets exist.
    pub(crate) fn existing_typed_keys(&self) -> impl Iterator<Item = BucketKey> {
        self.typed_keys.iter().filter(|key| self.has_bucket(&key.bucket)).cloned()
    }

    /// The keys of all workloads that have a place in the ring.
    pub(crate) fn all_keys(&self) -> BTreeSet<BucketKey> {
        let partitioned = self.partitioned_keys.iter().filter(|key| self.has_bucket(&key.bucket));
        self.keys.iter().chain(partitioned).cloned().chain(self.existing_typed_keys()).collect()
    }

    /// Whether fallbacks count for the quorums of a bucket.
    pub fn has_fallbacks(&self, bucket: &Bucket) -> bool {
        !self.strict && !bucket.is_strict() && self.nodes > u64::from(self.least_n(bucket))
    }

    /// The policy of a bucket with each replication factor that the bucket may have had so far.
    pub(crate) fn policies_of(&self, bucket: &Bucket) -> Vec<Bucket> {
        let Some(staged) = self.staged_ns.get(&bucket.keyspace()) else {
            return vec![bucket.clone()];
        };
        staged.iter().copied().chain([bucket.keyspace().initial_n()]).map(|n| bucket.with_n(n)).collect()
    }

    /// The fewest replicas that a bucket may have had so far.
    pub(crate) fn least_n(&self, bucket: &Bucket) -> u8 {
        self.policies_of(bucket).iter().map(|policy| policy.n).fold(bucket.n, u8::min)
    }

    /// The fewest owners that have acknowledged a write to a bucket.
    pub(crate) fn least_w(&self, bucket: &Bucket) -> u8 {
        self.policies_of(bucket).iter().map(|policy| policy.w.least(policy.n)).fold(bucket.n, u8::min)
    }

    /// What becomes of concurrent values of a key.
    pub(crate) fn conflict(&self, key: &BucketKey) -> ConflictRule {
        let policy = self.buckets.get(&*key.bucket);
        policy.map_or(ConflictRule::Siblings, |policy| policy.conflict)
    }

    /// Notes a version of a key where the last writer wins.
    pub(crate) fn version(&mut self, dot: Dot, key: &BucketKey, stamp: Stamp, name: Option<String>) {
        let what = format!("{} stamped {}", name.as_deref().unwrap_or("a delete"), stamp.0);
        self.dot(dot, key, &what);
        let versions = self.versions.entry(key.clone()).or_default();
        versions.insert((stamp, dot), name);
    }

    /// Notes the last dots of a record that a node gave to its store: the first to do so has minted them.
    pub(crate) fn learns(&mut self, seen: &version::History, at: Duration, node: u64) {
        let last = seen.covered().map(|(origin, counter)| Dot { origin, counter });
        for dot in last.chain(seen.dots()) {
            let first = self.minted.entry(dot).or_insert((at, node));
            *first = (*first).min((at, node));
        }
    }

    /// Whether the node that minted a dot has ended so soon after that it may have written no hints for it.
    pub(crate) fn lost_coordinator_of(&self, dot: Dot, linger_max: Duration) -> bool {
        let minted = self.minted.get(&dot);
        minted.is_some_and(|(at, node)| {
            let soon = *at..*at + linger_max;
            let mut ended = self.ended.iter();
            ended.any(|(ended, other)| other == node && soon.contains(ended))
        })
    }

    /// Whether any node has ended so soon after a dot was minted that it may have marked the version as that of
    /// a retry, and written no hints for the mark.
    pub(crate) fn lost_marker_of(&self, dot: Dot, within: Duration) -> bool {
        let minted = self.minted.get(&dot);
        minted.is_some_and(|(at, _)| {
            let soon = *at..*at + within;
            self.ended.iter().any(|(ended, _)| soon.contains(ended))
        })
    }

    /// Whether an acknowledgement of a key promises that it is synced.
    pub(crate) fn is_synced(&self, key: &BucketKey) -> bool {
        let policy = self.buckets.get(&*key.bucket);
        policy.is_none_or(|policy| policy.durability.is_synced())
    }

    /// Notes that a key was asked for; one that no node takes has no place to be looked at.
    pub(crate) fn asks_for(&mut self, key: &BucketKey, policy: &Bucket) {
        let longest = usize::try_from(policy.key_len_max).unwrap_or(usize::MAX);
        if (1..=longest).contains(&key.key.len()) && !self.keys.contains(key) {
            self.keys.insert(key.clone());
        }
    }

    /// Notes the policy of a bucket, as the cluster has answered it. One name is one bucket for ever, though operators
    /// may change its n; false if it was another until now.
    pub(crate) fn opens(&mut self, policy: &Arc<Bucket>) -> bool {
        let known = Arc::clone(self.buckets.entry(policy.name.clone()).or_insert_with(|| Arc::clone(policy)));
        // A majority of two is also all, so only the policy with the larger n tells what the other must be.
        let (smaller, larger) = if known.n < policy.n { (&known, policy) } else { (policy, &known) };
        let was_staged = |n| self.staged_ns.get(&known.keyspace()).is_some_and(|staged| staged.contains(&n));
        let is_explained = policy.n == known.n || policy.n == known.keyspace().initial_n() || was_staged(policy.n);
        is_explained && larger.with_n(smaller.n) == **smaller
    }

    /// The number of a client that is made now.
    pub(crate) fn next_client(&mut self) -> u64 {
        self.clients += 1;
        self.clients
    }

    /// The values that a context of a key is known to cover.
    pub(crate) fn covered(&self, key: &BucketKey, context: &[u8]) -> BTreeSet<String> {
        let place = (key.clone(), context.to_vec());
        self.contexts.get(&place).cloned().unwrap_or_default()
    }

    /// Notes values that a context covers.
    pub(crate) fn covers(&mut self, key: &BucketKey, context: &[u8], values: BTreeSet<String>) {
        let place = (key.clone(), context.to_vec());
        match self.contexts.entry(place) {
            // Most contexts are new, and cover all that was ever written.
            Entry::Vacant(unknown) => {
                unknown.insert(values);
            }
            Entry::Occupied(known) => known.into_mut().extend(values),
        }
    }

    /// Notes what a dot names.
    pub fn dot(&mut self, dot: Dot, key: &BucketKey, value: &str) {
        match self.dots.get(&dot) {
            Some((first, named)) if first == key && named == value => {}
            Some(first) => {
                let twice = format!("{dot} is {first:?} and {:?}", (key, value));
                self.twice.push(twice);
            }
            None => {
                self.dots.insert(dot, (key.clone(), value.to_owned()));
                if !self.is_synced(key) {
                    let values = self.buffered.entry(key.clone()).or_default();
                    values.entry(value.to_owned()).or_default().insert(dot);
                }
            }
        }
    }
}

/// The history while the run goes on.
pub type SharedHistory = Rc<RefCell<History>>;

/// A reader's copy of the keys with a prefix of one letter, of one key, or of all keys.
#[derive(Clone, Debug)]
pub(crate) struct BucketCopy {
    pub bucket: &'static str,
    pub prefix: &'static str,
    /// Whether a cursor may seem older than it is.
    pub has_wrong_clocks: bool,
    /// Whether the watch leaves out the keys that exist at its first batch.
    pub is_from_now: bool,
    pub shares: Vec<ShareCopy>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ShareCopy {
    pub keys: BTreeMap<Bytes, Vec<Bytes>>,
    pub cursor: Bytes,
    pub caught_up: Duration,
    /// When the first batch was asked for, and when it arrived.
    pub asked: Duration,
    pub started: Duration,
}
