//! `cartwheel backup`.

use std::num::NonZeroU64;
use std::path::Path;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::arguments::Target;
use crate::backup::{self, BackupError, BackupOptions, Repository, Summary, Totals};
use crate::failure::Failure;
use crate::failure_kind::FailureKind;
use crate::output::{self, Format};
use crate::usage_error::UsageError;
use crate::{connection, whole_number};

/// Back up a running cluster to a directory or an S3 bucket; verify, list and prune backups
///
/// A backup has all buckets and users, and every write and delete that was acknowledged before its start. It copies
/// only the key ranges that have changed since the last backup in TARGET, and continues an interrupted backup. For S3,
/// set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and, for other providers, AWS_ENDPOINT.
#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub struct Backup {
    #[command(subcommand)]
    command: Option<Command>,
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(required = true, value_name = "TARGET")]
    location: Option<String>,
    /// Limit the bytes per second, such as 50MB
    #[arg(long, value_parser = backup::rate)]
    rate: Option<NonZeroU64>,
    /// Copy all records, and reuse no file of an earlier backup
    #[arg(long)]
    full: bool,
    /// Back up even if acknowledged writes may be only on nodes that are down
    #[arg(long)]
    best_effort: bool,
    /// Timeout of the hinted handoff and repair that precede the backup
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = whole_number::from::<u64>(1))]
    prepare_timeout: u64,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Read every file of a backup, and compare it with its checksum
    Verify {
        /// A directory, or s3://BUCKET/PREFIX
        target: String,
        /// The id of the backup [default: the newest finished one]
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
    /// List the backups, the newest first
    List {
        /// A directory, or s3://BUCKET/PREFIX
        target: String,
    },
    /// Delete old backups, and the files that no remaining backup uses
    Prune {
        /// A directory, or s3://BUCKET/PREFIX
        target: String,
        /// The number of complete backups to keep
        #[arg(long, value_name = "NUMBER", value_parser = whole_number::between::<u32>(1, u32::MAX.into()))]
        keep: u32,
        /// Check only the file sizes of the newest complete backup, and not its checksums
        #[arg(long)]
        no_verify: bool,
    },
}

/// The outcome of a backup or a restore.
#[derive(Serialize)]
pub struct Report {
    #[serde(flatten)]
    summary: Summary,
    #[serde(flatten)]
    totals: Totals,
    seconds: f64,
}

impl Report {
    pub fn new(summary: Summary, totals: Totals, began: Instant) -> Self {
        let seconds = began.elapsed().as_secs_f64();
        Self {
            summary,
            totals,
            seconds,
        }
    }

    pub fn as_text(&self, verb: &str) -> String {
        let Self {
            summary: Summary { backup, state, .. },
            totals,
            seconds,
        } = self;
        let (records, bytes, rate) = (
            output::counted(totals.records, "record"),
            size(totals.bytes),
            totals.bytes as f64 / 1e6 / seconds,
        );
        let reused = (totals.reused_bytes > 0)
            .then(|| format!(", and reused {}", size(totals.reused_bytes)));
        let skipped = (totals.skipped_records > 0)
            .then(|| format!("; {} more were stored already", totals.skipped_records));
        output::wrapped(&format!(
            "Backup {backup} ({state}): {verb} {records}, {bytes}, in {seconds:.1} s ({rate:.1} MB/s){}.",
            reused.or(skipped).unwrap_or_default()
        ))
    }
}

impl Backup {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        connection::block_on(async {
            match &self.command {
                None => self.create(target, format).await,
                Some(Command::Verify { target, backup }) => {
                    verify(target, backup.as_deref(), format).await
                }
                Some(Command::List { target }) => list(target, format).await,
                Some(Command::Prune {
                    target,
                    keep,
                    no_verify,
                }) => prune(target, *keep, !no_verify, format).await,
            }
        })
    }

    async fn create(&self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let location = self.location.as_deref().unwrap_or_default();
        if !location.contains('/') && !Path::new(location).is_dir() {
            return Err(UsageError::BackupWord {
                word: location.to_owned(),
            }
            .into());
        }
        let repository = Repository::open(location)?;
        let options = BackupOptions {
            rate: self.rate,
            is_full: self.full,
            is_best_effort: self.best_effort,
            prepare_timeout: Duration::from_secs(self.prepare_timeout),
        };
        let began = Instant::now();
        let (summary, totals) = backup::create(target, &repository, &options).await?;
        let report = Report::new(summary, totals, began);
        Ok(output::show(format, &report, |report| {
            report.as_text("copied")
        })?)
    }
}

async fn verify(location: &str, id: Option<&str>, format: Option<Format>) -> Result<(), Failure> {
    let repository = Repository::open(location)?;
    let manifest = repository.finished(id).await?;
    backup::verify(&repository, &manifest, None).await?;
    Ok(output::show(format, &manifest.summary(), |own| {
        output::wrapped(&format!(
            "Backup {} ({}) is intact: {}, {}.",
            own.backup,
            own.state,
            output::counted(own.files, "file"),
            size(own.size)
        ))
    })?)
}

/// Lists the intact manifests, and fails afterwards if any manifest is damaged.
async fn list(location: &str, format: Option<Format>) -> Result<(), Failure> {
    let (repository, mut backups, mut outcome) = (Repository::open(location)?, Vec::new(), Ok(()));
    for id in repository.backups().await? {
        match repository.manifest(&id).await {
            Ok(manifest) => backups.push(manifest.summary()),
            Err(error @ BackupError::Damaged { .. }) => {
                output::note(&error.to_string());
                outcome = Err(Failure::Shown(FailureKind::Refused));
            }
            Err(error) => return Err(error.into()),
        }
    }
    if backups.is_empty() && outcome.is_ok() {
        repository.check_exists()?;
        output::note(&format!("{location} has no backup"));
    }
    output::show(format, &backups, |backups| {
        let mut table = output::table(&["backup", "state", "buckets", "files", "size"]);
        for own in backups {
            let (buckets, files) = (own.buckets.to_string(), own.files.to_string());
            table.add_row([&own.backup, own.state, &buckets, &files, &size(own.size)]);
        }
        table.trim_fmt()
    })?;
    outcome
}

async fn prune(
    location: &str,
    keep: u32,
    verifies: bool,
    format: Option<Format>,
) -> Result<(), Failure> {
    let pruned = backup::prune(&Repository::open(location)?, keep, verifies).await?;
    Ok(output::show(format, &pruned, |own| {
        let (removed, kept) = (output::counted(own.removed.len(), "backup"), own.kept.len());
        format!(
            "Removed {removed}, kept {kept}, and freed {}.",
            size(own.freed_bytes)
        )
    })?)
}

fn size(bytes: u64) -> String {
    ByteSize(bytes).display().si().to_string()
}
