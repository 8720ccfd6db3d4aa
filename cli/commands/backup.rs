//! `cartwheel backup`.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use cartwheel::message::client::ErrorKind;
use cartwheel_backup::{BackupError, BackupOptions, Follower, PruneOptions, Pruned, Repository, Summary, Totals};
use clap::{ArgGroup, Args, Subcommand, ValueHint};
use serde::Serialize;

use crate::backup::{self, Location};
use crate::connection::{self, Target};
use crate::error::failure::{Failure, FailureKind};
use crate::output::{self, Format};
use crate::{times, whole_number};

/// Back up a running cluster to a directory or an S3 bucket; verify, list and delete backups
///
/// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and, for other providers, AWS_ENDPOINT.
#[derive(Debug, Args)]
pub struct Backup {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Create(Create),
    Follow(Follow),
    /// List the backups, the newest first
    List {
        #[command(flatten)]
        location: Location,
    },
    /// Read every file of a backup, and mark damaged files so that the next backup replaces them
    Verify {
        #[command(flatten)]
        location: Location,
        /// The id or number of the backup [default: the newest finished one]
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// Delete old backups, and the files that no remaining backup uses
    #[command(group = ArgGroup::new("kept").args(["keep_for", "keep"]).multiple(true).required(true))]
    Prune {
        #[command(flatten)]
        location: Location,
        /// Keep the backups that restore this much time before the newest one, such as 7d
        #[arg(long, value_name = "DURATION", value_parser = cartwheel::units::duration)]
        keep_for: Option<Duration>,
        /// Keep at least this many complete backups, beside those that `backup follow` has created for a new or ended history
        #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, u32::MAX.into()))]
        keep: Option<u32>,
        /// Check only the file sizes of the newest complete backup, and not its checksums
        #[arg(long)]
        no_verify: bool,
        /// Name the backups that would be deleted, without verifying or deleting any
        #[arg(long)]
        dry_run: bool,
    },
    /// Delete one backup, and the files that no other backup uses
    Delete {
        #[command(flatten)]
        location: Location,
        /// The id or number of the backup
        id: String,
    },
    /// Write a new key file for encrypted backups
    Key {
        /// The file, which must not exist
        #[arg(value_hint = ValueHint::FilePath)]
        file: PathBuf,
    },
}

/// Back up a running cluster
///
/// A backup has all buckets and users, and every write and delete that was acknowledged before its start. It copies
/// only the key ranges that have changed since the last backup in TARGET, and continues an interrupted backup. It has all buckets
/// with a history at one instant, which is the end of the backup.
#[derive(Debug, Args)]
struct Create {
    #[command(flatten)]
    location: Location,
    /// Limit the bytes per second, such as 50MB
    #[arg(long, value_parser = backup::rate)]
    rate: Option<NonZeroU64>,
    /// Copy all records, and reuse no file of an earlier backup
    #[arg(long)]
    full: bool,
    /// Back up only this bucket; may be repeated. All backups in one location must name the same buckets
    #[arg(long, value_name = "NAME")]
    bucket: Vec<String>,
    /// Back up even if acknowledged writes may be only on nodes that are down
    #[arg(long)]
    best_effort: bool,
    /// Timeout of the hinted handoff and repair that precede the backup
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = cartwheel::units::duration)]
    prepare_timeout: Duration,
}

/// Keep adding the changes of all buckets with a history to the newest backup, so that a restore can reach any instant
///
/// It creates a backup if TARGET has none, or if the cluster has other histories than the newest backup. It moves on to each
/// new backup. It runs until it is stopped, and retries after an error, unless that shows at the start that nothing
/// can be stored.
#[derive(Debug, Args)]
struct Follow {
    #[command(flatten)]
    location: Location,
    /// The time between two copies, which is about what the loss of the cluster would cost
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = cartwheel::units::duration)]
    interval: Duration,
}

/// The outcome of a backup or a restore.
#[derive(Serialize)]
pub struct Report {
    #[serde(flatten)]
    summary: Summary,
    #[serde(flatten)]
    pub totals: Totals,
    seconds: f64,
}

impl Report {
    pub fn new(summary: Summary, totals: Totals, began: Instant) -> Self {
        let seconds = began.elapsed().as_secs_f64();
        Self { summary, totals, seconds }
    }

    pub fn as_text(&self, verb: &str) -> String {
        let Self { summary: Summary { backup, state, instant_ms, .. }, totals, seconds } = self;
        let instant =
            instant_ms.map(|ms| format!(" The linearizable buckets are as they were at {}.", times::show(ms)));
        let (records, bytes, rate) =
            (output::counted(totals.records, "record"), size(totals.bytes), totals.bytes as f64 / 1e6 / seconds);
        let reused = (totals.reused_bytes > 0).then(|| format!(", and reused {}", size(totals.reused_bytes)));
        let skipped =
            (totals.skipped_records > 0).then(|| format!("; {} more were stored already", totals.skipped_records));
        output::wrapped(&format!(
            "Backup {backup} ({state}): {verb} {records}, {bytes}, in {seconds:.1} s ({rate:.1} MB/s){}.{}",
            reused.or(skipped).unwrap_or_default(),
            instant.unwrap_or_default()
        ))
    }
}

impl Backup {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            match self.command {
                Command::Create(create) => create.run(target, format).await,
                Command::Follow(follow) => follow.run(target).await,
                Command::List { location } => list(&location.open(false)?, format).await,
                Command::Verify { location, backup } => verify(&location.open(false)?, backup.as_deref(), format).await,
                Command::Prune { location, keep_for, keep, no_verify, dry_run } => {
                    let (keep, keep_for) = (keep.unwrap_or(1), keep_for.unwrap_or_default());
                    let options = PruneOptions { keep, keep_for, verifies: !no_verify, is_dry_run: dry_run };
                    show_pruned(&cartwheel_backup::prune(&location.open(false)?, options).await?, dry_run, format)
                }
                Command::Delete { location, id } => {
                    show_pruned(&cartwheel_backup::delete(&location.open(false)?, &id).await?, false, format)
                }
                Command::Key { file } => create_key(file, format),
            }
        })
    }
}

impl Create {
    async fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let (repository, began) = (self.location.open(true)?, Instant::now());
        let options = BackupOptions {
            rate: self.rate,
            selection: self.bucket.iter().cloned().collect(),
            is_full: self.full,
            is_best_effort: self.best_effort,
            prepare_timeout: self.prepare_timeout,
        };
        let (manifest, totals) =
            backup::on_cluster(target, async |cluster| cartwheel_backup::create(cluster, &repository, &options).await)
                .await?;
        output::show(format, &Report::new(manifest.summary(), totals, began), |report| report.as_text("copied"))?;
        if manifest.may_split_transactions {
            let advice = "fix the cause in the warnings above, and run the backup again".to_owned();
            return Err(Failure::NoInstant { what: format!("the backup {}", manifest.id), advice });
        }
        Ok(())
    }
}

impl Follow {
    /// The least time between two copies, and the longest pause after errors in a row.
    const INTERVAL_MIN: Duration = Duration::from_millis(100);
    const BACKOFF_MAX: Duration = Duration::from_secs(60);

    /// Needs no handler for signals, since every file appears atomically.
    async fn run(self, target: &Target) -> Result<(), Failure> {
        let repository = self.location.open(true)?;
        let options = BackupOptions {
            rate: None,
            selection: BTreeSet::new(),
            is_full: false,
            is_best_effort: false,
            prepare_timeout: Duration::from_secs(3600),
        };
        let (interval, mut failures, mut has_begun) = (self.interval.max(Self::INTERVAL_MIN), 0, false);
        let mut follower = Follower::new(options, interval);
        backup::on_cluster(target, async |cluster| {
            loop {
                let began = Instant::now();
                let mut pause = interval;
                match follower.step(cluster, &repository).await {
                    Ok(time_ms) => {
                        if failures > 0 || !has_begun {
                            output::note(&format!(
                                "{} can restore up to {}, and follows",
                                repository.name,
                                times::show(time_ms)
                            ));
                        }
                        (failures, has_begun) = (0, true);
                    }
                    // No retry mends a wrong location, key or role, or the lack of any history.
                    Err(error) if !has_begun && is_lasting(&error) => return Err(error),
                    Err(error) => {
                        pause = began.elapsed() + Self::BACKOFF_MAX.min(Duration::from_secs(1 << failures.min(6)));
                        failures += 1;
                        output::note(&format!("warning: {error}; retrying"));
                    }
                }
                tokio::time::sleep(pause.saturating_sub(began.elapsed())).await;
            }
        })
        .await
    }
}

fn is_lasting(error: &BackupError) -> bool {
    match error {
        BackupError::Request(error) => error.kind() == ErrorKind::NotAllowed,
        // S3 has been retried for minutes already.
        BackupError::File { .. }
        | BackupError::NothingToFollow
        | BackupError::MixedClusters { .. }
        | BackupError::Encrypted { .. }
        | BackupError::OtherCluster { .. }
        | BackupError::OtherFormat { .. }
        | BackupError::OfRelease01 { .. } => true,
        _ => false,
    }
}

fn create_key(path: PathBuf, format: Option<Format>) -> Result<(), Failure> {
    let file = path.display().to_string();
    backup::create_key(&path).map_err(|cause| Failure::File { action: "create", path, cause })?;
    Ok(output::show(format, &file, |file| {
        output::wrapped(&format!(
            "The key is in {file}. Keep a copy away from the cluster and its backups: without the key, no backup can be restored."
        ))
    })?)
}

async fn verify(repository: &Repository, id: Option<&str>, format: Option<Format>) -> Result<(), Failure> {
    let manifest = cartwheel_backup::restore_point(repository, id, None).await?;
    cartwheel_backup::verify(repository, &manifest, None).await?;
    Ok(output::show(format, &manifest.summary(), |own| {
        output::wrapped(&format!(
            "Backup {} ({}) is intact: {}, {}.",
            own.backup,
            state_of(own),
            output::counted(own.files, "file"),
            size(own.size)
        ))
    })?)
}

/// Lists the intact manifests, and fails afterwards if any manifest is damaged.
async fn list(repository: &Repository, format: Option<Format>) -> Result<(), Failure> {
    let (marked, mut backups, mut outcome) = (repository.marked().await?, Vec::new(), Ok(()));
    for backup in repository.backups().await? {
        match repository.manifest(&backup).await {
            Ok(manifest) if manifest.uses_any(&marked) => {
                backups.push(Summary { state: "damaged", ..manifest.summary() })
            }
            Ok(manifest) => {
                let latest_ms = cartwheel_backup::latest_instant(repository, &manifest).await?;
                backups.push(Summary { latest_ms, ..manifest.summary() });
            }
            Err(error @ BackupError::Damaged { .. }) => {
                output::note(&error.to_string());
                outcome = Err(Failure::Shown(FailureKind::Refused));
            }
            Err(error) => return Err(error.into()),
        }
    }
    if backups.is_empty() && outcome.is_ok() {
        output::note(&format!("{} has no backup", repository.name));
    }
    output::show(format, &backups, |backups| {
        let has_instants = backups.iter().any(|own| own.instant_ms.is_some());
        let headings = ["backup", "state", "buckets", "files", "size", "restores from", "to"];
        let columns = if has_instants { headings.len() } else { headings.len() - 2 };
        let mut table = output::table(&headings[..columns]);
        for own in backups {
            let (buckets, files) = (own.buckets.to_string(), own.files.to_string());
            let [from, to] = [own.instant_ms, own.latest_ms].map(|time| time.map_or("-".to_owned(), times::show));
            table.add_row(&[&own.backup, &state_of(own), &buckets, &files, &size(own.size), &from, &to][..columns]);
        }
        table.trim_fmt()
    })?;
    outcome
}

fn state_of(summary: &Summary) -> String {
    let warning = if summary.may_split_transactions { ", may split transactions" } else { "" };
    format!("{}{warning}", summary.state)
}

fn show_pruned(pruned: &Pruned, is_dry_run: bool, format: Option<Format>) -> Result<(), Failure> {
    let [remove, keep, free] = if is_dry_run { ["Would remove", "keep", "free"] } else { ["Removed", "kept", "freed"] };
    Ok(output::show(format, pruned, |Pruned { kept, removed, freed_bytes, earliest_ms }| {
        let mut totals = format!(
            "{remove} {}, {keep} {}, and {free} {}.",
            output::counted(removed.len(), "backup"),
            kept.len(),
            size(*freed_bytes)
        );
        if let Some(earliest) = earliest_ms.filter(|own| own.before != own.after) {
            let (after, before) = (times::show(earliest.after), times::show(earliest.before));
            totals += &format!("\nA restore then reaches back to {after}, instead of {before}.");
        }
        removed.iter().fold(totals, |text, id| format!("{text}\n- {id}"))
    })?)
}

pub fn size(bytes: u64) -> String {
    ByteSize(bytes).display().iec().to_string()
}
