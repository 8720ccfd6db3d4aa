//! `cartwheel salvage --config FILE`.
//!
//! The records of a force-removed node can return only as new writes: the cluster has closed their origins, so their
//! dots count as superseded. An operator must ask for that, or any old machine would resurrect the keys deleted since.

mod offer;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::bucket::{Bucket, SCRIPTS_BUCKET};
use cartwheel::config::{Config, MemoryParts, StoreThreads};
use cartwheel::gossip::membership::MemberState;
use cartwheel::key::BucketId;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::{Founding, MetadataExport};
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::{Family, StoredKey, successor};
use cartwheel_actors::extension::Extension;
use cartwheel_actors::reason_of_refusal;
use cartwheel_client::Client;
use cartwheel_dynamodb::is_indexer_position;
use cartwheel_storage::{holds_store, is_open};
use clap::{Args, ValueHint};
use futures::future::join_all;
use serde::Serialize;

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::node::sources::Sources;
use crate::node::{self, NodeStore};
use crate::output::{self, Format};
use crate::policy::policy;
use offer::{Offered, Offers};

/// Recover values from the disk of a force-removed node, or from an outdated copy
///
/// Run it on that node's machine, as an admin, while no node uses the directory.
/// It prints a line for each key with values that the cluster
/// lacks, and writes nothing to the cluster without --write. Review the lines first: the cluster purges tombstones and
/// the history of replaced values within minutes, so some of these values may have been removed on purpose. Deletes
/// that only the lost node has are not replayed, nor are expired values or those of a deleted or truncated bucket.
/// Opening the store changes its files: copy a damaged store first.
#[derive(Debug, Args)]
pub struct Salvage {
    /// Only the keys of this bucket
    bucket: Option<String>,
    /// Configuration file of the lost node
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    config: PathBuf,
    /// Directory of its store (node.data_dir)
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data: Option<String>,
    /// Only the keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Put the values as new writes: as siblings, or over older values in a last-writer-wins or linearizable bucket
    #[arg(long)]
    write: bool,
    /// In such a bucket, also OVERWRITE newer values and deletes. For keys whose newer value came from the
    /// salvage of another node
    #[arg(long, requires_all = ["write", "bucket", "prefix"])]
    older: bool,
    /// Continue although the store's log is damaged, without the writes after the damage
    #[arg(long)]
    accept_lost_writes: bool,
}

impl Salvage {
    pub fn run(self, target: &Target, format: Option<Format>, extensions: &[Extension]) -> Result<(), Failure> {
        let (config, memory, _) =
            node::load(Sources::of_stopped_node(&self.config, self.data.as_deref())?, extensions, node::Asking::Once)?;
        let store = LostStore::open(&config, memory, self.accept_lost_writes)?;
        let ((buckets, deleted), mut report) = (store.buckets()?, Report::new(format));
        connection::block_on(async {
            let mut offers = self.connect(target, &config).await?;
            if self.write && !store.is_refused()? {
                check_lost(&offers.client, &config).await?;
            }
            offers.deleted.extend(deleted);
            for partition in (0..=u16::MAX).take(config.ring.partitions as usize) {
                self.offer_partition((&store, &buckets), partition, &offers, &mut report).await?;
            }
            report.finish()
        })
    }

    async fn connect(&self, target: &Target, config: &Config) -> Result<Offers, Failure> {
        let client = target.builder(&target.endpoints)?.cluster(config.cluster.id).build().await?;
        check_secret(&client, config).await?;
        let buckets = match &self.bucket {
            Some(name) => vec![policy(&client, name).await?],
            None => client.buckets().await?,
        };
        let mut deleted = client.ask(&MetadataExport {}).await?.deleted;
        // The lost store may still know such a bucket by a name that another bucket has now.
        deleted.extend(client.buckets().await?.iter().filter(|bucket| bucket.is_deleted()).map(|bucket| bucket.id));
        Ok(Offers {
            deleted,
            owners: u8::try_from(client.ring().await?.members.len()).unwrap_or(u8::MAX),
            client,
            buckets,
            secret: config.cluster.secret.clone(),
            writes: self.write,
            writes_older: self.older,
        })
    }

    /// Salvages one partition. After a damaged block, only the rest of this partition is skipped.
    async fn offer_partition(
        &self,
        (store, buckets): (&LostStore<'_>, &[Bucket]),
        partition: u16,
        offers: &Offers,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let mut after = Bytes::new();
        loop {
            let page = match store.page(partition, &after) {
                Ok(page) => page,
                Err(error) => {
                    return report.add(&Line::failed(format!("the rest of partition {partition}: {error}")));
                }
            };
            let Some((last, _)) = page.last() else {
                return Ok(());
            };
            let lines = join_all(page.iter().map(|entry| self.offer(entry, buckets, offers))).await;
            lines.iter().flatten().try_for_each(|line| report.add(line))?;
            after = last.clone();
        }
    }

    /// Salvages one stored record, and returns its report line; `None` for an internal key, or one outside the chosen
    /// bucket and prefix.
    async fn offer(&self, (stored, record): &(Bytes, Bytes), buckets: &[Bucket], offers: &Offers) -> Option<Line> {
        let parsed = StoredKey::parse(stored.clone()).ok();
        if parsed.as_ref().is_some_and(|key| offers.deleted.contains(&key.bucket())) {
            return Some(Line { is_of_deleted_bucket: true, ..Line::default() });
        }
        let locate = |key: StoredKey| Some((buckets.iter().find(|bucket| bucket.id == key.bucket())?, key.key()));
        let Some((bucket, key)) = parsed.and_then(locate) else {
            return Some(Line::failed(format!("the store does not know the bucket of {}", output::readable(stored))));
        };
        // Skip internal keys: a transaction record means nothing without its intents, the indexer rebuilds the index
        // entries of salvaged items, and clients load their scripts again.
        let is_derived = bucket.holds_transactions() || bucket.holds_indexes() || bucket.name == SCRIPTS_BUCKET;
        // A segment of a history can't be put back among later ones.
        if is_derived || bucket.holds_history() || is_indexer_position(&bucket.name, &key) {
            return None;
        }
        let is_other = self.bucket.as_ref().is_some_and(|chosen| *chosen != bucket.name);
        if is_other || !key.starts_with(self.prefix.as_bytes()) {
            return None;
        }
        let mut line = Line { bucket: bucket.name.clone(), key: output::readable(&key), ..Line::default() };
        let outcome = offers.offer(bucket, &key, record, &mut line.offered).await;
        line.error = outcome.err().map(|error| error.to_string());
        Some(line)
    }
}

/// Fails unless the lost node's configuration has the cluster's current secret, which verifies the cluster's contexts.
async fn check_secret(client: &Client, config: &Config) -> Result<(), Failure> {
    let current = client.ask(&Founding {}).await?.secret;
    if config.fixed_settings().accepts(current) {
        return Ok(());
    }
    let cause = "the cluster has changed its secret: give the lost node's cluster.secret both secrets, as OLD,NEW";
    Err(refused(config.node.data_dir.as_ref(), cause))
}

/// Refuses a node that is still a member: on its return the node would hand off the salvaged values a second time.
async fn check_lost(client: &Client, config: &Config) -> Result<(), Failure> {
    let (node, members) = (config.node.id, client.cluster().await?.members);
    if members.iter().any(|member| member.node == node && member.state != MemberState::Removed) {
        let cause = format!("{node} was not force-removed: start it, and it transfers its records by itself");
        return Err(refused(config.node.data_dir.as_ref(), cause));
    }
    Ok(())
}

/// A salvage scans the tables in order, and must fit the usual limit of 1024 open files.
const OPEN_FILES_MAX: Option<u32> = Some(256);

/// The number of records read at a time, which is also the number of keys in flight.
const PAGE: usize = 32;

/// The store of a lost node, opened without starting the node.
pub struct LostStore<'a> {
    store: NodeStore,
    path: &'a Path,
}

impl<'a> LostStore<'a> {
    pub fn open(config: &'a Config, memory: MemoryParts, accept_lost_writes: bool) -> Result<Self, Failure> {
        let path = Path::new(&config.node.data_dir);
        if !holds_store(path) {
            return Err(refused(path, "it holds no store: name the directory of the lost node with --data"));
        }
        if is_open(path) {
            return Err(refused(path, "its node is running: only a stopped node can be salvaged"));
        }
        let store = NodeStore::open(config, (memory, StoreThreads::FEWEST), &[], OPEN_FILES_MAX, accept_lost_writes)?;
        Ok(Self { store, path })
    }

    /// Whether the store records a refusal, so that no node can start with it again.
    fn is_refused(&self) -> Result<bool, Failure> {
        let reason = reason_of_refusal(&*self.store.shared());
        reason.map(|reason| reason.is_some()).map_err(|cause| refused(self.path, cause))
    }

    /// The lost node's own bucket list: after a network partition, the cluster may use an id for another bucket.
    /// Also returns the ids of the buckets that the node knew to be deleted.
    pub fn buckets(&self) -> Result<(Vec<Bucket>, Vec<BucketId>), Failure> {
        let (mut buckets, mut deleted) = (vec![Bucket::default_bucket(N_DEFAULT)], Vec::new());
        let key = Bytes::from_static(LayoutState::KEY);
        for (_, layout) in self.scan(Family::Meta, &key, &successor(&key))? {
            let layout = LayoutState::parse(&layout).map_err(|cause| refused(self.path, cause))?;
            buckets.extend(layout.epoch.metadata.buckets.to_vec());
            deleted.extend(layout.epoch.metadata.deleted);
        }
        Ok((buckets, deleted))
    }

    /// The next records of a partition after a stored key; empty at the partition's end.
    pub fn page(&self, partition: u16, after: &Bytes) -> Result<Vec<(Bytes, Bytes)>, Failure> {
        let [high, low] = partition.to_be_bytes();
        let from = successor(after).max(Bytes::copy_from_slice(&[high, low]));
        self.scan(Family::Objects, &from, &[high, low, u8::MAX])
    }

    fn scan(&self, family: Family, from: &[u8], until: &[u8]) -> Result<Vec<(Bytes, Bytes)>, Failure> {
        let entries = self.store.shared().scan(family, from, until, PAGE);
        entries.map_err(|cause| refused(self.path, cause))
    }
}

pub fn refused(path: &Path, cause: impl ToString) -> Failure {
    Failure::File { action: "salvage", path: path.to_owned(), cause: std::io::Error::other(cause.to_string()) }
}

#[derive(Default, Serialize)]
pub struct Line {
    pub bucket: String,
    pub key: String,
    #[serde(flatten)]
    pub offered: Offered,
    pub error: Option<String>,
    #[serde(skip)]
    pub is_of_deleted_bucket: bool,
}

impl Line {
    /// A report line for a failure that does not belong to a key.
    pub fn failed(error: String) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    fn as_text(&self) -> String {
        let Offered { present, missing, older, written, .. } = self.offered;
        let outcome = match (&self.error, older) {
            (Some(error), _) => format!("failed: {error}"),
            (None, 0) => format!("{present} present, {missing} missing, {written} written"),
            (None, _) => format!("{present} present, {older} missing but older, {written} written"),
        };
        let sum = self.offered.sum.as_ref().map(|sum| format!(" (a sum of {sum})"));
        format!("{}\t{}\t{outcome}{}", self.bucket, self.key, sum.unwrap_or_default())
    }
}

#[derive(Default)]
pub struct Report {
    format: Option<Format>,
    keys: u64,
    missing: usize,
    written: usize,
    failed: u64,
    expired: usize,
    of_deleted_buckets: u64,
}

impl Report {
    pub fn new(format: Option<Format>) -> Self {
        Self { format, ..Self::default() }
    }

    /// Counts a line, and prints it unless the cluster has all values of the key.
    pub fn add(&mut self, line: &Line) -> Result<(), Failure> {
        if line.is_of_deleted_bucket {
            self.of_deleted_buckets += 1;
            return Ok(());
        }
        self.keys += 1;
        self.expired += line.offered.expired;
        self.missing += line.offered.missing;
        self.written += line.offered.written;
        self.failed += u64::from(line.error.is_some());
        if line.offered.missing == 0 && line.error.is_none() {
            return Ok(());
        }
        // Avoid `Failure::Output`, which would make a closed pipe look like a complete salvage.
        let (action, path) = ("finish the salvage without", "standard output".into());
        output::show(self.format, line, Line::as_text).map_err(|cause| Failure::File { action, path, cause })
    }

    pub fn finish(self) -> Result<(), Failure> {
        let Self { keys, missing, written, failed, .. } = self;
        output::note(&format!("{keys} keys compared, {missing} values missing, {written} written"));
        if self.expired > 0 || self.of_deleted_buckets > 0 {
            output::note(&format!(
                "skipped: {} expired values, and {} keys of deleted or truncated buckets",
                self.expired, self.of_deleted_buckets
            ));
        }
        match failed {
            0 => Ok(()),
            _ => Err(Failure::Transfer { failed, items: keys }),
        }
    }
}
