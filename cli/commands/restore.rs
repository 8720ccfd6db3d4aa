//! `cartwheel restore`.

use std::num::NonZeroU64;
use std::time::Instant;

use clap::Args;

use super::backup::Report;
use crate::arguments::Target;
use crate::backup::{self, Repository, RestoreOptions};
use crate::connection;
use crate::failure::Failure;
use crate::output::{self, Format};

/// Restore a backup into a new, empty cluster of any size
///
/// Create the cluster with `cartwheel cluster init`, start all its nodes, and keep clients away. Every file of the backup
/// is verified before anything is written. The cluster refuses requests for data until every owner has been compared
/// with the backup.
#[derive(Debug, Args)]
pub struct Restore {
    /// A directory, or s3://BUCKET/PREFIX
    source: String,
    /// The id of the backup [default: the newest finished one]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Limit the bytes per second, such as 50MB
    #[arg(long, value_parser = backup::rate)]
    rate: Option<NonZeroU64>,
    /// Continue an interrupted restore of the same backup
    #[arg(long)]
    resume: bool,
}

impl Restore {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let options = RestoreOptions {
            rate: self.rate,
            resumes: self.resume,
        };
        let report = connection::block_on(async {
            let (began, repository) = (Instant::now(), Repository::open(&self.source)?);
            let manifest = repository.finished(self.backup.as_deref()).await?;
            let totals = backup::restore(target, &repository, &manifest, &options).await?;
            Ok(Report::new(manifest.summary(), totals, began))
        })?;
        Ok(output::show(format, &report, |report| {
            report.as_text("restored")
        })?)
    }
}
