//! The operator who makes backups during the faults. To the checker, a complete backup is a read of every typed key.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::time::WallTime;
use cartwheel_backup::{
    BackupError, BackupOptions, Event, Files, Host, ItemValue, Manifest, PruneOptions, Repository, RestoreOptions,
    Storage, Target,
};
use futures::future::{LocalBoxFuture, ready};
use time::OffsetDateTime;
use tokio::time::timeout;

use super::Cluster;
use super::typed_client::items_of;
use super::typed_worker::Workload;
use crate::dice::Dice;
use crate::history::{BucketKey, Does, Expects, RegisterCall, Sees, Shows, Span, Told, TypedBucket, TypedRead};
use crate::time::{millis, secs};

/// The bucket into which another one is restored.
const COPY: &str = "copy";

/// A command that takes longer is killed.
const PATIENCE: Duration = secs(10);

/// Backs up, prunes and restores until a time.
pub(super) async fn back_up(cluster: Cluster, load: &Workload, until: Duration) {
    let (mut dice, machine) = (cluster.dice(), Machine::new(&cluster));
    let repository = Repository::new("backups", machine.clone(), machine);
    // All backups of a repository have the same buckets.
    let mut selection = BTreeSet::new();
    let mut restorable = load.buckets.clone();
    let mut selection_dice = Dice::new(cluster.seed, "backup selection");
    if selection_dice.one_in(4) {
        restorable = vec![*selection_dice.pick(&load.buckets)];
        selection.insert(restorable[0].name().to_owned());
    }
    while cluster.now() < until {
        cluster.sleep(millis(dice.below(4_000))).await;
        let Ok(client) = cluster.builder().build().await else {
            continue;
        };
        let target = Target { client: &client, builder: &|| cluster.builder(), timeout: secs(2) };
        let operator = Operator { cluster: &cluster, target, repository: &repository };
        if let Some(manifest) = operator.create(load, &selection, &mut dice).await {
            operator.prune(&manifest, &mut dice).await;
            if dice.one_in(2) {
                operator.restore(&manifest, *dice.pick(&restorable), &mut dice).await;
            }
        }
    }
}

struct Operator<'a> {
    cluster: &'a Cluster,
    target: Target<'a>,
    repository: &'a Repository,
}

impl Operator<'_> {
    async fn create(&self, load: &Workload, selection: &BTreeSet<String>, dice: &mut Dice) -> Option<Manifest> {
        let options = BackupOptions {
            selection: selection.clone(),
            rate: None,
            is_full: dice.one_in(8),
            is_best_effort: false,
            prepare_timeout: secs(8),
        };
        let mut span = Span::begin(self.cluster.now());
        let (manifest, _) = self
            .run("command: backup create", cartwheel_backup::create(&self.target, self.repository, &options))
            .await?;
        span.end(self.cluster.now(), &Ok::<_, cartwheel_client::Error>(()));
        let buckets: BTreeSet<_> = manifest.buckets.iter().map(|bucket| bucket.name.clone()).collect();
        if !selection.is_empty() && buckets != *selection {
            self.cluster.fail(format!("the backup of {selection:?} has {buckets:?}"));
        }
        let keys = self.cluster.history.borrow().typed_keys.clone();
        for bucket in load.buckets.iter().filter(|bucket| manifest.buckets.iter().any(|own| own.name == bucket.name()))
        {
            let values = self.values(&manifest, *bucket).await;
            for key in keys.iter().filter(|key| TypedBucket::of(key) == Some(*bucket)) {
                let values = values.get(key.key.as_bytes()).into_iter().flatten();
                self.record(key, span, items_of(key, values.map(|value| (&value.bytes, &value.attributes))));
            }
        }
        Some(manifest)
    }

    fn record(&self, key: &BucketKey, span: Span, items: Vec<String>) {
        let items = Vec::from_iter(BTreeSet::from_iter(items));
        self.cluster.note(&format!("since {}: the backup of {key} has {items:?}", span.asked.as_micros()));
        if TypedBucket::of(key) == Some(TypedBucket::Registers) {
            let call = RegisterCall {
                key: key.key.to_string(),
                asked: span.asked,
                ended: span.ended,
                does: Does::Backup,
                expects: Expects::Anything,
                told: Told::Found(0, items.into_iter().next()),
                context: Bytes::new(),
            };
            return self.cluster.history.borrow_mut().register_calls.push(call);
        }
        let read = TypedRead {
            key: key.clone(),
            span,
            shows: Shows::Items(items),
            sees: Sees::StrictWrites,
            context: Bytes::new(),
        };
        self.cluster.history.borrow_mut().typed_reads.push(read);
    }

    /// Whatever the dates of the backups, the newest one stays intact.
    async fn prune(&self, newest: &Manifest, dice: &mut Dice) {
        let options = PruneOptions {
            keep: 1 + dice.below(2) as u32,
            keep_for: Duration::ZERO,
            verifies: true,
            is_dry_run: false,
        };
        let pruned = self.run("command: backup prune", cartwheel_backup::prune(self.repository, options)).await;
        if pruned.is_none() || self.repository.finished(None).await.ok().as_ref() != Some(newest) {
            self.cluster.fail("a prune has failed, or has removed the newest backup");
        }
    }

    async fn restore(&self, manifest: &Manifest, bucket: TypedBucket, dice: &mut Dice) {
        let (client, options) = (
            self.target.client,
            RestoreOptions {
                rate: None,
                resumes: false,
                is_partial: false,
                has_users: false,
                expired: Default::default(),
            },
        );
        // A name of its own keeps a late attempt to delete an earlier copy away from this one.
        let copy = format!("{COPY}-{}", manifest.id);
        if let Some(policy) = manifest.buckets.iter().find(|own| own.name == bucket.name())
            && policy.is_linearizable()
            && dice.one_in(2)
        {
            // The restore then finds an empty bucket.
            let _ = client.create_bucket(Bucket { name: copy.clone(), ..policy.clone() }).await;
        }
        let began = self.cluster.now();
        let restore =
            cartwheel_backup::restore_bucket(&self.target, self.repository, manifest, (bucket.name(), &copy), &options);
        if self.run("command: restore of a bucket", restore).await.is_some() {
            self.compare(manifest, bucket, &copy, began).await;
        }
        let _ = client.delete_bucket(&copy).await;
    }

    /// A copy may lack a value that a fallback still has, but it has no other values than the backup. Its versions
    /// are above those that the original had when the restore `began`.
    async fn compare(&self, manifest: &Manifest, bucket: TypedBucket, copy: &str, began: Duration) {
        for (key, values) in self.values(manifest, bucket).await {
            let Ok(object) = self.target.client.bucket(copy).get(&key).strict().await else {
                return;
            };
            let before = self.cluster.history.borrow().highest_version(&String::from_utf8_lossy(&key), began);
            if let Some(version @ 1..) = object.version
                && version <= before
            {
                self.cluster.fail(format!("the restore has lowered the version of {key:?} from {before} to {version}"));
            }
            let found: Vec<ItemValue> = object.values.into_iter().map(ItemValue::from).collect();
            if !found.iter().all(|own| values.iter().any(|value| value.bytes == own.bytes) || own.expires_ms != Some(0))
            {
                self.cluster.fail(format!("{key:?} was restored as {found:?}, and the backup has {values:?}"));
            }
        }
    }

    async fn values(&self, manifest: &Manifest, bucket: TypedBucket) -> BTreeMap<Bytes, Vec<ItemValue>> {
        let now = WallTime(turmoil::since_epoch().unwrap_or_default().as_millis() as u64);
        let values = cartwheel_backup::values_of(self.repository, manifest, bucket.name(), now).await;
        values
            .inspect_err(|error| self.cluster.fail(format!("a complete backup can't be read: {error}")))
            .into_iter()
            .flatten()
            .collect()
    }

    async fn run<T>(&self, what: &'static str, command: impl Future<Output = Result<T, BackupError>>) -> Option<T> {
        run(self.cluster, what, command).await
    }
}

/// Runs a command, and notes how it has ended.
pub(super) async fn run<T>(
    cluster: &Cluster,
    what: &'static str,
    command: impl Future<Output = Result<T, BackupError>>,
) -> Option<T> {
    match timeout(PATIENCE, command).await {
        Ok(Ok(outcome)) => {
            cluster.happened(what);
            return Some(outcome);
        }
        Ok(Err(error)) => cluster.note(&format!("{what} has failed: {error}")),
        Err(_) => cluster.note(&format!("{what} was killed")),
    }
    None
}

/// The machine of the operator, whose date jumps by years.
pub struct Machine {
    cluster: Cluster,
    files: RefCell<BTreeMap<String, Bytes>>,
    dice: RefCell<Dice>,
}

impl Machine {
    /// A machine without files.
    pub fn new(cluster: &Cluster) -> Rc<Self> {
        let dice = cluster.named(format!("date of {}", cluster.name())).dice().into();
        Rc::new(Self { cluster: cluster.clone(), files: RefCell::default(), dice })
    }
}

impl Host for Machine {
    fn report(&self, event: Event<'_>) {
        if let Event::Note(text) = event {
            self.cluster.note(text);
        }
    }

    fn now(&self) -> OffsetDateTime {
        OffsetDateTime::UNIX_EPOCH + secs(self.dice.borrow_mut().below(1 << 32))
    }

    fn random(&self) -> u16 {
        self.dice.borrow_mut().below(1 << 16) as u16
    }
}

impl Storage for Machine {
    fn read(&self, file: &str) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        Box::pin(ready(self.files.borrow().get(file).cloned().ok_or(io::ErrorKind::NotFound.into())))
    }

    fn write(&self, file: &str, bytes: Bytes) -> LocalBoxFuture<'_, io::Result<u64>> {
        let len = bytes.len() as u64;
        if self.files.borrow_mut().insert(file.to_owned(), bytes).is_some() {
            self.cluster.fail(format!("{file} was written twice"));
        }
        Box::pin(ready(Ok(len)))
    }

    fn remove(&self, file: &str) -> LocalBoxFuture<'_, io::Result<()>> {
        self.files.borrow_mut().remove(file);
        Box::pin(ready(Ok(())))
    }

    fn list(&self, folder: &str) -> LocalBoxFuture<'_, io::Result<Files>> {
        let files = self.files.borrow();
        let files = files.iter().filter(|(file, _)| file.starts_with(folder));
        Box::pin(ready(Ok(files.map(|(file, bytes)| (file.clone(), bytes.len() as u64)).collect())))
    }
}
