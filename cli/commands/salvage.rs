//! `cartwheel salvage --config FILE` (decision 59).

mod lost_store;
mod offer;
mod report;

use std::path::PathBuf;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::config::Config;
use cartwheel::membership::MemberState;
use cartwheel::message::client::MetadataExport;
use cartwheel::store::StoredKey;
use cartwheel_actors::extension::Extension;
use cartwheel_client::Client;
use clap::{Args, ValueHint};
use futures::future::join_all;
use lost_store::{LostStore, refused};
use offer::Offers;
use report::{Line, Report};

use crate::configuration::{self, Sources};
use crate::connection::Target;
use crate::failure::Failure;
use crate::output::{self, Format};
use crate::policy::policy;
use crate::{connection, node};

/// Recover values from the disk of a force-removed node
///
/// Run it on that node's machine, with the node stopped, as an admin.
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
    /// Put the values as new writes: as siblings, or over older values in a last-writer-wins bucket
    #[arg(long)]
    write: bool,
    /// In a last-writer-wins bucket, also OVERWRITE newer values and deletes. For keys whose newer value came from the
    /// salvage of another node
    #[arg(long, requires_all = ["write", "bucket", "prefix"])]
    older: bool,
    /// Continue although the store's log is damaged, without the writes after the damage
    #[arg(long)]
    accept_lost_writes: bool,
}

impl Salvage {
    pub fn run(self, target: &Target, format: Option<Format>, extensions: &[Extension]) -> Result<(), Failure> {
        let (config, memory, _) = node::load(self.sources()?, extensions, node::Asking::Once)?;
        let store = LostStore::open(&config, memory, self.accept_lost_writes)?;
        let ((buckets, deleted), mut report) = (store.buckets()?, Report::new(format));
        connection::block_on(async {
            let mut offers = self.connect(target, &config).await?;
            offers.deleted.extend(deleted);
            for partition in (0..=u16::MAX).take(config.ring.partitions as usize) {
                self.offer_partition((&store, &buckets), partition, &offers, &mut report).await?;
            }
            report.finish()
        })
    }

    fn sources(&self) -> Result<Sources, Failure> {
        let mut sources = Sources::default();
        sources.file(&self.config)?;
        sources.environment(configuration::variables())?;
        if let Some(data) = &self.data {
            sources.setting("--data", "node.data_dir", data)?;
        }
        Ok(sources)
    }

    async fn connect(&self, target: &Target, config: &Config) -> Result<Offers, Failure> {
        let client = target.builder(&target.endpoints)?.cluster(config.cluster.id).build().await?;
        if self.write {
            check_lost(&client, config).await?;
        }
        let buckets = match &self.bucket {
            Some(name) => vec![policy(&client, name).await?],
            None => client.buckets().await?,
        };
        Ok(Offers {
            deleted: client.ask(&MetadataExport {}).await?.deleted,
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

    /// Skips keys outside the chosen bucket and prefix.
    async fn offer(&self, (stored, record): &(Bytes, Bytes), buckets: &[Bucket], offers: &Offers) -> Option<Line> {
        let parsed = StoredKey::parse(stored.clone()).ok();
        if parsed.as_ref().is_some_and(|key| offers.deleted.contains(&key.bucket())) {
            return Some(Line { is_of_deleted_bucket: true, ..Line::default() });
        }
        let locate = |key: StoredKey| Some((buckets.iter().find(|bucket| bucket.id == key.bucket())?, key.key()));
        let Some((bucket, key)) = parsed.and_then(locate) else {
            return Some(Line::failed(format!("the store does not know the bucket of {}", output::readable(stored))));
        };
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

/// Refuses a node that is still a member: on its return the node would hand off the salvaged values a second time.
async fn check_lost(client: &Client, config: &Config) -> Result<(), Failure> {
    let (node, members) = (config.node.id, client.cluster().await?.members);
    if members.iter().any(|member| member.node == node && member.state != MemberState::Removed) {
        let cause = format!("{node} was not force-removed: start it, and it transfers its records by itself");
        return Err(refused(config.node.data_dir.as_ref(), cause));
    }
    Ok(())
}
