//! Command failures: message, advice and exit code.

use std::io;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel_actors::node::StartError;
use cartwheel_backup::BackupError;
use cartwheel_storage::OpenError;
use serde_json::json;

use super::advice;
use super::redis::CopyError;
use super::usage::UsageError;
use crate::import_export::JournalError;
use crate::local_cluster::{ClusterFileError, PortError, ProcessError};
use crate::node::ServeError;
use crate::node::sources::ConfigurationError;
use crate::output::{self, Format};

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("not found: bucket {bucket:?} has no key {}", quoted(key))]
    NotFound { bucket: String, key: String },
    /// The command's output already shows the failure, so no error message is printed.
    #[error("see the output")]
    Shown(FailureKind),
    /// `cartwheel lock` or its command has failed with this exit code, and has printed its message.
    #[error("the command has exited with {0}")]
    Exited(u8),
    #[error(transparent)]
    Configuration(#[from] ConfigurationError),
    #[error(transparent)]
    TlsFiles(#[from] crate::node::TlsFilesError),
    /// The directory of `--tls` is unusable.
    #[error(transparent)]
    Tls(#[from] cartwheel_client::TlsError),
    #[error("can't make the certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error(
        "no node would accept the new certificate ({0}), so nothing was written: the CA's name may repeat a part, such as DC, or the CA may have constraints. Sign with openssl, as in docs/operating/SECURITY.md"
    )]
    Unverifiable(cartwheel_client::rustls::Error),
    /// A read or an admin request failed.
    #[error("{0}")]
    Request(#[from] cartwheel_client::Error),
    /// A write failed, or its outcome is unknown.
    #[error("{0}")]
    Write(cartwheel_client::Error),
    #[error("the bucket {name:?} is no DynamoDB table, so it has no index")]
    NoTable { name: String },
    #[error("the set has no element {element}")]
    NoElement { element: String },
    /// Too few owners replied while some owners were rebuilding.
    #[error("{failure}\n  {rebuilds}")]
    DuringRebuild { failure: Box<Failure>, rebuilds: String, advice: &'static str },
    #[error("bucket {name:?} already exists with another policy: {differences}")]
    BucketDiffers { name: String, differences: String },
    /// A node can't start, or has hit a fatal error.
    #[error("{0}")]
    Serve(#[from] ServeError),
    #[error("{0}")]
    ClusterFile(#[from] ClusterFileError),
    #[error("{0}")]
    Port(#[from] PortError),
    /// A node process of a local cluster ended or did not start.
    #[error("{0}")]
    Process(#[from] ProcessError),
    /// A node of a local cluster runs but does not serve.
    #[error("{node} was not ready within {waited:?}: see its log")]
    NeverServed { node: String, waited: Duration },
    #[error(
        "no operation has succeeded, and {errors} have failed: the report counts them by kind. Check that --bucket and --keys suit the workload, or leave them out"
    )]
    NothingMeasured { errors: u64 },
    #[error("all nodes have ended")]
    AllEnded,
    #[error(transparent)]
    Backup(BackupError),
    /// Standard output is closed or broken.
    #[error("can't write to standard output: {0}")]
    Output(#[from] io::Error),
    /// Arguments that contradict each other.
    #[error("{0}")]
    Usage(#[from] UsageError),
    #[error("can't {action} {}: {cause}", .path.display())]
    File { action: &'static str, path: PathBuf, cause: io::Error },
    /// The value exceeds the maximum size that any bucket allows.
    #[error("{} is longer than {limit} bytes, the maximum of any bucket", .path.display())]
    EndlessValue { path: PathBuf, limit: u64 },
    /// The operating system could not provide timers or sockets for the runtime.
    #[error("can't start: {cause}")]
    Runtime { cause: io::Error },
    #[error(
        "incomplete listing: fewer than r = {r} owners replied for {} partitions (the first is {}); their keys \
         may be missing",
        .partitions.len(), .partitions.first().copied().unwrap_or_default()
    )]
    Incomplete { r: u8, partitions: Vec<u16> },
    #[error("{what} is stored, but not of one instant, so it may hold a part of a transaction: {advice}")]
    NoInstant { what: String, advice: String },
    #[error("{0}, so nothing was imported: fix that, and run the import again")]
    NotLoaded(Box<cartwheel_client::Error>),
    #[error("the reply has no explain events: the node does not support explain")]
    NotExplained,
    #[error("export incomplete: the reader closed the pipe")]
    ReaderGone,
    #[error("undo incomplete: the reader closed the pipe. Run the command again, with its output in a file")]
    UndoReaderGone,
    /// The journal file does not belong to this import.
    #[error("{0}")]
    Journal(#[from] JournalError),
    #[error(transparent)]
    Redis(#[from] CopyError),
    /// An import or export with failed items; the summary names them.
    #[error("{failed} of {items} items failed")]
    Transfer { failed: u64, items: u64 },
    #[error("{skipped} of {items} items were skipped; --allow-skipped accepts this")]
    TransferSkipped { skipped: u64, items: u64 },
    #[error("stopped after {failed} failures; the limit is set by --failures-max")]
    TransferStopped { failed: u64 },
}

impl Failure {
    /// The failure for a key without a value. With JSON output no message is printed, since the JSON shows the result.
    pub fn not_found(bucket: String, key: String, format: Option<Format>) -> Self {
        match format {
            Some(Format::Json) => Self::Shown(FailureKind::NotFound),
            _ => Self::NotFound { bucket, key },
        }
    }

    /// The kind, which determines the exit code.
    pub fn kind(&self) -> FailureKind {
        match self {
            Self::NotFound { .. } => FailureKind::NotFound,
            Self::Shown(kind) => *kind,
            Self::DuringRebuild { failure, .. } => failure.kind(),
            Self::Configuration(_) | Self::TlsFiles(_) | Self::Tls(_) | Self::Usage(_) | Self::Journal(_) => {
                FailureKind::Usage
            }
            // The wrong program is installed, so systemd must not start it again.
            Self::Serve(
                ServeError::Start(StartError::Version(_))
                | ServeError::Store(OpenError::UnknownFormat { .. } | OpenError::OfRelease01 { .. }),
            ) => FailureKind::Usage,
            // Bad settings give the same exit code under `dev` as under `serve`.
            Self::Process(error) if error.is_usage() => FailureKind::Usage,
            Self::Redis(CopyError::Unreachable { .. }) => FailureKind::Unreachable,
            Self::Redis(error) if error.is_usage() => FailureKind::Usage,
            Self::NoElement { .. } => FailureKind::NotFound,
            Self::Request(error) | Self::Write(error) => kind_of(error),
            _ => FailureKind::Refused,
        }
    }

    fn advice(&self) -> Option<String> {
        match self {
            Self::Request(error) => advice::on_request(error),
            Self::Write(error) => advice::on_write(error),
            Self::DuringRebuild { failure, advice, .. } => {
                // The advice on a write says whether the write may have been applied.
                let own = failure.advice().unwrap_or_default();
                Some(format!("{advice} {own}").trim_end().to_owned())
            }
            Self::Tls(_) => {
                Some("Give --tls a directory with ca.crt, such as `admin` of `cluster init --tls`.".to_owned())
            }
            Self::Serve(error) => error.advice().map(str::to_owned),
            Self::Configuration(error) => error.advice().map(str::to_owned),
            Self::BucketDiffers { .. } => Some(
                "`cartwheel bucket update` changes quorums, limits and the time to live, and `cartwheel cluster set \
                 replication` changes the replicas. The keyspace, \
                 conflict rule, durability, type and order are fixed when a bucket is created: create a bucket with \
                 another name, and move the keys with `cartwheel export` and `cartwheel import`."
                    .to_owned(),
            ),
            Self::ClusterFile(error) => error.advice().map(str::to_owned),
            Self::Port(error) => Some(error.advice().to_owned()),
            Self::Journal(error) => Some(error.advice().to_owned()),
            _ => None,
        }
    }

    /// Prints the failure on standard error in the given format and returns the exit code.
    pub fn report(&self, format: Option<Format>) -> ExitCode {
        // The reader of the pipe closed it because it needs no more output.
        if matches!(self, Self::Output(cause) if cause.kind() == io::ErrorKind::BrokenPipe) {
            return ExitCode::SUCCESS;
        }
        match self {
            Self::Shown(kind) => return kind.code().into(),
            Self::Exited(code) => return (*code).into(),
            _ => {}
        }
        let (kind, message, advice) = (self.kind(), self.to_string(), self.advice());
        match (format, &advice) {
            (Some(Format::Json), _) => {
                let error = json!({ "kind": kind.name(), "message": message, "advice": advice });
                output::note(&json!({ "error": error }).to_string());
            }
            (_, Some(advice)) => output::note(&format!("cartwheel: {message}\n  {advice}")),
            (_, None) => output::note(&format!("cartwheel: {message}")),
        }
        ExitCode::from(kind.code())
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Request(error) => Self::Request(*error),
            error => Self::Backup(error),
        }
    }
}

fn kind_of(error: &cartwheel_client::Error) -> FailureKind {
    use cartwheel_client::Error;
    match error {
        _ if error.is_tls() => FailureKind::Refused,
        Error::Unreachable { .. } | Error::TimedOut { .. } => FailureKind::Unreachable,
        Error::NoEndpoints | Error::LoginWithoutTls | Error::BadLease { .. } => FailureKind::Usage,
        _ => match error.refusal() {
            Some(RequestError::TimedOut { .. }) => FailureKind::Unreachable,
            _ => FailureKind::Refused,
        },
    }
}
/// Failure class, one per exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    NotFound,
    Usage,
    Refused,
    Unreachable,
}

impl FailureKind {
    pub fn code(self) -> u8 {
        match self {
            Self::NotFound => 1,
            Self::Usage => 2,
            Self::Refused => 3,
            Self::Unreachable => 4,
        }
    }

    /// The name of this failure class in JSON output.
    pub fn name(self) -> &'static str {
        match self {
            Self::NotFound => "not_found",
            Self::Usage => "usage",
            Self::Refused => "refused",
            Self::Unreachable => "unreachable",
        }
    }
}

/// A key in quotes, unless it is the JSON of key attributes.
fn quoted(key: &str) -> String {
    if key.starts_with("{\"") { key.to_owned() } else { format!("{key:?}") }
}
