//! `cartwheel restore`.

use std::num::NonZeroU64;
use std::time::Instant;

use cartwheel::message::client::UserDescription;
use cartwheel_backup::{Gap, RestoreOptions, Restored, Totals, restore, restore_bucket};
use clap::Args;
use serde::Serialize;

use super::backup::{Report, size};
use crate::backup::{self, Location};
use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::output::{self, Format};

/// Restore a backup into a new, empty cluster of any size, or one bucket into a running cluster
///
/// Every file is verified before anything is written. For a whole backup, create the cluster with `cartwheel cluster
/// init`, start all its nodes, and keep clients away: the cluster refuses requests for data until every owner has been
/// compared with the backup. With --bucket, the other buckets keep serving.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    location: Location,
    /// The id or number of the backup [default: the newest finished one]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Restore only this bucket, which must be missing or empty in the cluster
    #[arg(long, conflicts_with = "resume")]
    bucket: Option<String>,
    /// Restore the bucket under this name
    #[arg(long = "as", value_name = "NEW", requires = "bucket")]
    new_name: Option<String>,
    /// Leave out missing and damaged files, and name them
    #[arg(long)]
    partial: bool,
    /// Leave out the users of the backup, which the original cluster may have deleted since
    #[arg(long)]
    without_users: bool,
    /// Limit the bytes per second, such as 50MB
    #[arg(long, value_parser = backup::rate)]
    rate: Option<NonZeroU64>,
    /// Continue an interrupted restore of the same backup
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
}

impl Restore {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let options = RestoreOptions {
            rate: self.rate,
            resumes: self.resume,
            is_partial: self.partial,
            has_users: !self.without_users,
        };
        let report = connection::block_on(async {
            let (began, repository) = (Instant::now(), self.location.open(false)?);
            let manifest = repository.finished(self.backup.as_deref()).await?;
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
            Ok(RestoreReport { report: Report::new(summary, totals, began), added_users: users, missing: gaps })
        })?;
        Ok(output::show(format, &report, as_text)?)
    }
}

fn as_text(RestoreReport { report, added_users, missing }: &RestoreReport) -> String {
    let mut lines = vec![report.as_text("restored")];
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
