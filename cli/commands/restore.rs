//! `cartwheel restore`.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::time::Instant;

use cartwheel::message::client::UserDescription;
use cartwheel_backup::{BackupError, Expired, Gap, HistoryOptions, RestoreOptions, Restored, RestoredHistory, Totals};
use cartwheel_backup::{restore, restore_bucket, restore_history, restore_point};
use clap::{Args, ValueHint};
use serde::Serialize;

use super::backup::{Report, size};
use crate::backup::{self, ClockOption, Location, Terminal};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::times;

/// Restore a backup into a new, empty cluster of any size, or one bucket into a running cluster
///
/// Every file is verified before anything is written. For a whole backup, create the cluster with `cartwheel cluster
/// init`, start all its nodes, and keep clients away: the cluster refuses requests for data until every owner has been
/// compared with the backup. With --bucket, the other buckets keep serving.
///
/// Without SOURCE, a bucket is restored from its history in the cluster: to the time of --at, or else as it was before its
/// deletion or truncation.
///
/// The restore of a bucket is all or nothing: clients see no key before its end. If it is interrupted, run it again.
#[derive(Debug, Args)]
pub struct Restore {
    /// A directory, or s3://BUCKET/PREFIX
    #[arg(required_unless_present = "bucket")]
    source: Option<String>,
    /// The key of encrypted backups, from `cartwheel backup key`
    #[arg(long, env = "CARTWHEEL_BACKUP_KEY_FILE", value_name = "FILE", value_hint = ValueHint::FilePath)]
    key_file: Option<PathBuf>,
    /// The id or number of the backup [default: the newest finished one that has the time]
    #[arg(long, value_name = "ID", requires = "source")]
    backup: Option<String>,
    /// Restore the buckets with a history to a time such as 2027-01-05T14:01:00Z, a local time such as 14:01, or an age
    /// such as 10m [default: the newest instant]
    #[arg(long, value_name = "TIME", value_parser = times::parse)]
    at: Option<u64>,
    #[command(flatten)]
    clocks: ClockOption,
    /// Restore only this bucket, which must be missing or empty in the cluster
    #[arg(long)]
    bucket: Option<String>,
    /// Restore the bucket under this name
    #[arg(long = "as", value_name = "NEW", requires = "bucket")]
    new_name: Option<String>,
    /// Bring back the values whose time to live has ended since; they get the bucket's time to live, if it has one
    #[arg(long, requires = "bucket")]
    revive_expired: bool,
    /// Leave out missing and damaged files, and name them
    #[arg(long, requires = "source")]
    partial: bool,
    /// Leave out the users of the backup, which the original cluster may have deleted since
    #[arg(long)]
    without_users: bool,
    /// Limit the bytes per second, such as 50MB
    #[arg(long, value_parser = backup::rate)]
    rate: Option<NonZeroU64>,
    /// Continue an interrupted restore of the same backup; the restore of one bucket does that by itself
    #[arg(long)]
    resume: bool,
}

#[derive(Serialize)]
struct RestoreReport {
    #[serde(flatten)]
    report: Report,
    added_users: Vec<UserDescription>,
    /// The files that a partial restore has left out.
    missing: Vec<Gap>,
    /// The buckets whose histories had ended before the instant, each with the time at which the restore has it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")] // Only in maps.
    ended_ms: BTreeMap<String, u64>,
}

#[derive(Serialize)]
struct HistoryReport {
    #[serde(flatten)]
    restored: RestoredHistory,
    seconds: f64,
}

impl Restore {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        if let Some(time_ms) = self.at {
            output::note(&format!("restoring to {}", times::show(time_ms)));
        }
        match (self.source.clone(), &self.bucket) {
            (None, Some(name)) => self.restore_from_history(name, target, format),
            (Some(name), None) if !name.contains(['/', ':']) && !name.is_empty() && !Path::new(&name).exists() => {
                Err(UsageError::NoBackupDirectory { name }.into())
            }
            (source, _) => {
                let location = Location { target: source.unwrap_or_default(), key_file: self.key_file.clone() };
                self.restore_from_backup(&location, target, format)
            }
        }
    }

    fn expired(&self) -> Expired {
        if self.revive_expired { Expired::Revive } else { Expired::LeaveOut }
    }

    fn restore_from_history(&self, name: &str, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let (began, terminal, new_name) =
            (Instant::now(), Terminal::default(), self.new_name.as_deref().unwrap_or(name));
        let restored = connection::block_on(backup::on_cluster(target, async |cluster| {
            let options = HistoryOptions {
                time_ms: self.at,
                wrong_clocks: self.clocks.rule(),
                expired: self.expired(),
                rate: self.rate,
            };
            restore_history(cluster, &terminal, (name, new_name), options).await
        }))?;
        let report = HistoryReport { restored, seconds: began.elapsed().as_secs_f64() };
        Ok(output::show(format, &report, |HistoryReport { restored, seconds }| {
            let bucket = &restored.bucket;
            let Totals { records, corrected_keys, expired_values, .. } = restored.totals;
            let mut text = output::wrapped(&format!(
                "Restored {} as it was at {} into {bucket}: copied {}, and undid the changes of {}, in {seconds:.1} s.",
                restored.source,
                times::show(restored.instant_ms),
                output::counted(records, "key"),
                output::counted(corrected_keys, "key"),
            ));
            if expired_values > 0 {
                text +=
                    &format!("\nLeft out {} whose time to live has ended.", output::counted(expired_values, "value"));
            }
            text
        })?)
    }

    fn restore_from_backup(&self, location: &Location, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let options = RestoreOptions {
            rate: self.rate,
            resumes: self.resume,
            is_partial: self.partial,
            has_users: !self.without_users,
            expired: self.expired(),
        };
        let report = connection::block_on(async {
            let (began, repository) = (Instant::now(), location.open(false)?);
            if let Some(time_ms) = self.at {
                self.clocks.rule().check_backups(&repository, time_ms).await?;
            }
            let mut manifest = restore_point(&repository, self.backup.as_deref(), self.at).await?;
            let bucket = manifest.buckets.iter().find(|bucket| Some(&bucket.name) == self.bucket.as_ref());
            match bucket {
                Some(bucket) if manifest.is_at_instant(bucket.id) => manifest.may_split_transactions = false,
                Some(bucket) if self.at.is_some() => {
                    return Err(BackupError::NotAtInstant { backup: manifest.id, bucket: bucket.name.clone() }.into());
                }
                Some(_) => manifest.instant = None,
                None => {
                    if let Some(note) = manifest.instant_note() {
                        output::note(&output::wrapped(&note));
                    }
                }
            }
            let mut ended_ms = manifest.ended_buckets();
            ended_ms.retain(|name, _| self.bucket.as_ref().is_none_or(|wanted| wanted == name));
            if let (Some((bucket, time_ms)), Some(_), Some(_)) = (ended_ms.first_key_value(), &self.bucket, self.at) {
                let (backup, bucket, time_ms) = (manifest.id, bucket.clone(), *time_ms);
                return Err(BackupError::BucketEnded { backup, bucket, time_ms }.into());
            }
            if let Some(warning) = manifest.transaction_warning() {
                output::note(&output::wrapped(&warning));
            }
            if manifest.is_best_effort {
                output::note("This is a best-effort backup: it may lack writes and deletes that were acknowledged.");
            }
            let restored = backup::on_cluster(target, async |cluster| match &self.bucket {
                Some(name) => {
                    restore_bucket(
                        cluster,
                        &repository,
                        &manifest,
                        (name, self.new_name.as_ref().unwrap_or(name)),
                        &options,
                    )
                    .await
                }
                None => restore(cluster, &repository, &manifest, &options).await,
            });
            let Restored { totals, gaps, users } = restored.await?;
            let mut summary = manifest.summary();
            if !gaps.is_empty() {
                summary.state = "partial";
            }
            let report = Report::new(summary, totals, began);
            Ok(RestoreReport { report, added_users: users, missing: gaps, ended_ms })
        })?;
        Ok(output::show(format, &report, as_text)?)
    }
}

fn as_text(RestoreReport { report, added_users, missing, ended_ms }: &RestoreReport) -> String {
    let mut lines = vec![report.as_text("restored")];
    for (name, time_ms) in ended_ms {
        lines.push(output::wrapped(&format!(
            "But {name} is as it was at {}: it has no history, was later deleted or truncated, or its history lagged. Later transactions lack their writes to it.",
            times::show(*time_ms)
        )));
    }
    let Totals { expired_values, discarded_intents, .. } = report.totals;
    if expired_values > 0 {
        lines.push(format!("Left out {} whose time to live has ended.", output::counted(expired_values, "value")));
    }
    if discarded_intents > 0 {
        let writes = output::counted(discarded_intents, "write");
        lines.push(format!("Left out {writes} of transactions whose commit the backup lacks."));
    }
    if !added_users.is_empty() {
        let names: Vec<&str> = added_users.iter().map(|user| &*user.name).collect();
        lines.push(output::wrapped(&format!(
            "Added the users {}: check them with `cartwheel user list`.",
            names.join(", ")
        )));
    }
    if !missing.is_empty() {
        let bytes = size(missing.iter().map(|gap| gap.bytes).sum());
        lines.push(format!(
            "The restore is partial: the keys of {} ({bytes}) are missing.",
            output::counted(missing.len(), "file")
        ));
    }
    let deltas = missing.iter().filter(|gap| gap.lost_leaves > 0).count();
    if deltas > 0 {
        let leaves: u32 = missing.iter().map(|gap| gap.lost_leaves).sum();
        lines.push(output::wrapped(&format!(
            "With {} among them, the unchanged keys of up to {leaves} Merkle leaves are missing too; a partition has \
             1024 leaves. An earlier backup may be more complete.",
            output::counted(deltas, "delta")
        )));
    }
    lines.join("\n")
}
