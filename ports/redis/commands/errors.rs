//! The errors of the cluster as Redis errors. No error code here makes a client library retry a write on its own.

use crate::Failure;
use cartwheel::message::client::{ErrorKind, RequestError};

pub const OVER_SHARE: &str = "OOM this client holds its whole share of the node's memory; read the replies, use fewer keys in one command, or raise memory.budget";

pub const TOO_LATE: &str = "TRYAGAIN earlier keys of this pipeline or command have taken all its time";
pub const CONTENDED: &str =
    "TRYAGAIN other clients have kept changing the keys of this transaction until its time was up";
pub const LEADER_LOST: &str =
    "INDOUBT the command may or may not have been applied: the connection that ran it was closed";

/// The Redis error for a request that has changed nothing. `TRYAGAIN` marks transient failures.
pub fn of_read(error: RequestError) -> Failure {
    let code = match (&error, error.kind()) {
        (RequestError::Unauthenticated { .. }, _) => "NOAUTH",
        (RequestError::Forbidden { .. }, _) => "NOPERM",
        (RequestError::DiskFull { .. } | RequestError::QuotaExceeded { .. }, _) => "OOM",
        (RequestError::WrongStamp { .. }, _)
        | (_, ErrorKind::Retry | ErrorKind::RetryElsewhere | ErrorKind::OutcomeUnknown) => "TRYAGAIN",
        _ => "ERR",
    };
    format!("{code} {error}").into()
}

/// The Redis error for a write: `INDOUBT` if the write may have been applied, and otherwise the same as for a read.
pub fn of_write(error: RequestError) -> Failure {
    if error.is_ambiguous() {
        return format!("INDOUBT the command may or may not have been applied: {error}").into();
    }
    of_read(error)
}

pub fn no_database(number: u8) -> Failure {
    format!("ERR DB index is out of range: no bucket is the database {number}; run `cartwheel bucket create NAME --linearizable --redis-database {number}`, or `bucket update` with that flag").into()
}

pub fn needs_linearizable(command: &str, bucket: &str) -> Failure {
    format!("ERR this '{command}' reads and then writes, which the last-writer-wins bucket {bucket:?} can't do atomically: use a database with a linearizable bucket").into()
}
