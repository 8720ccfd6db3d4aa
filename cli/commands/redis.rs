//! `cartwheel redis import|export URL`.

use clap::{Args, Subcommand};

use crate::connection::{self, Target};
use crate::error::failure::Failure;
use crate::error::redis::CopyError;
use crate::import_export::{CONCURRENCY, CONCURRENCY_MAX};
use crate::output::{self, Format};
use crate::redis_copy::database;
use crate::redis_copy::export::Exporter;
use crate::redis_copy::import::Importer;
use crate::redis_copy::login::Login;
use crate::redis_copy::report::Report;
use crate::redis_copy::server::Server;
use crate::whole_number;

/// Copy a database from or to a running Redis or Valkey
#[derive(Debug, Args)]
pub struct Redis {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Copy a database of Redis or Valkey into a bucket
    ///
    /// Strings, hashes, sets, lists and sorted sets are copied with their remaining time to live. Each key replaces the
    /// key of that name, and other keys of the bucket stay. The copy is no snapshot, and can be repeated after an
    /// interruption. If no bucket has the number of the database, the bucket is created.
    ///
    /// Other types, values over the limits and hashes with expiring fields are skipped and counted, and the exit code
    /// is 3.
    Import(Options),
    /// Copy a bucket into a database of Redis or Valkey
    ///
    /// Values are copied with their remaining time to live, and without content types and metadata. Each key replaces
    /// the key of that name, and other keys of the database stay. The copy is no snapshot, and can be repeated after an
    /// interruption.
    ///
    /// Malformed collections are skipped and counted, and the exit code is 3.
    Export(Options),
}

#[derive(Debug, Args)]
struct Options {
    #[command(flatten)]
    login: Login,
    /// Bucket to copy to or from; it must exist [default: the bucket with the number of the URL's database]
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Exit with 0 although keys were skipped
    #[arg(long)]
    allow_skipped: bool,
    /// Number of requests to Cartwheel in flight
    #[arg(long, value_name = "NUMBER", default_value_t = CONCURRENCY,
          value_parser = whole_number::between::<u16>(1, CONCURRENCY_MAX))]
    concurrency: u16,
}

impl Redis {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        match self.action {
            Action::Import(options) => connection::block_on(options.import(target, format)),
            Action::Export(options) => connection::block_on(options.export(target, format)),
        }
    }
}

impl Options {
    async fn import(&self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        // Redis comes first, so that a wrong URL leaves no bucket behind.
        let mut server = Server::connect(self.login.client()?, target.timeout()).await?;
        let expected_keys = count_keys(&mut server).await?;
        let client = target.connect().await?;
        let policy = match database::find(&client, self.bucket.as_deref(), server.database()).await? {
            Some(policy) => policy,
            None => database::create(&client, server.database()).await?,
        };
        let mut report = Report::start(&policy.name, expected_keys);
        let importer = Importer {
            server,
            bucket: client.bucket(&policy.name),
            policy,
            concurrency: self.concurrency.into(),
            report: &mut report,
            changed: Vec::new(),
        };
        let ended = importer.run().await;
        self.conclude(report, ended, "imported", format)
    }

    async fn export(&self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let server = Server::connect(self.login.client()?, target.timeout()).await?;
        let client = target.connect().await?;
        let number = server.database();
        let policy = database::find(&client, self.bucket.as_deref(), number).await?;
        let name = policy.ok_or(CopyError::NoDatabase { number })?.name;
        // Only the progress bar needs the size.
        let sizes = client.bucket_sizes().await.unwrap_or_default();
        let mut report = Report::start(&name, sizes.iter().find(|size| size.name == name).map(|size| size.keys));
        let (bucket, concurrency) = (client.bucket(&name), self.concurrency.into());
        let ended = Exporter { server, bucket, concurrency, report: &mut report }.run().await;
        self.conclude(report, ended, "exported", format)
    }

    /// Prints the summary, also of a copy that an error has stopped.
    fn conclude(
        &self,
        report: Report,
        ended: Result<(), Failure>,
        verb: &str,
        format: Option<Format>,
    ) -> Result<(), Failure> {
        let summary = report.finish(ended.is_err());
        // A closed pipe must not hide the exit code of the copy.
        if let Err(cause) = output::show(format, &summary, |summary| summary.as_text(verb)) {
            output::note(&format!("cartwheel: {cause}"));
        }
        ended?;
        if summary.skipped > 0 && !self.allow_skipped {
            let items = summary.transferred + summary.skipped;
            return Err(Failure::TransferSkipped { skipped: summary.skipped, items });
        }
        Ok(())
    }
}

/// Returns the number of keys in the URL's database, and names the other databases, which are easy to forget.
async fn count_keys(server: &mut Server) -> Result<Option<u64>, CopyError> {
    let (mut keys, mut others) = (None, Vec::new());
    for keyspace in server.keyspaces().await? {
        if keyspace.database == server.database() {
            keys = Some(keyspace.keys);
        } else {
            others.push(keyspace.database.to_string());
        }
    }
    if !others.is_empty() {
        let others = others.join(", ");
        output::note(&format!("other databases have keys too, and need an import of their own: {others}"));
    }
    Ok(keys)
}
