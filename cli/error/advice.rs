//! Advice for errors that the user can fix.

use cartwheel::limits::VALUE_LEN_CEILING;
use cartwheel::message::client::RequestError;
use cartwheel_client::Error;

/// Advice on a failed read or admin request. Only a request that changes something can have an unknown outcome.
pub fn on_request(error: &Error) -> Option<String> {
    let mut advice = Vec::from_iter(on(error));
    if error.outcome_is_unknown() {
        advice.push("The change may have been applied, or may still take effect.".to_owned());
    }
    (!advice.is_empty()).then(|| advice.join(" "))
}

fn on(error: &Error) -> Option<String> {
    let advice = match error {
        _ if error.is_tls() => {
            "Check that the node has TLS, that the files of --tls are this cluster's and have not expired, and that \
 the node's certificate names the host of --endpoint. `cartwheel cert client NAME` replaces a revoked certificate."
        }
        Error::LoginWithoutTls => "Pass --tls DIR or set CARTWHEEL_TLS; a cluster without TLS has no users.",
        Error::Unreachable { .. } => {
            "Check that a node runs there (`cartwheel dev` starts three), or set --endpoint or CARTWHEEL_ENDPOINTS."
        }
        Error::TimedOut { .. } => "Raise --timeout MS, or look for slow nodes with `cartwheel status`.",
        Error::RequestTooLong { .. } => return Some(cut()),
        _ => return error.refusal().and_then(on_refusal),
    };
    Some(advice.to_owned())
}

/// Advice on a failed write, including whether it may have been applied.
pub fn on_write(error: &Error) -> Option<String> {
    let surely = matches!(error.refusal(), Some(RequestError::OwnersDown { .. } | RequestError::ClockOff { .. }));
    let outcome = if error.outcome_is_unknown() {
        Some("The write may have been applied: read the key to check.")
    } else {
        surely.then_some("Nothing was written.")
    };
    let outcome = outcome.map(str::to_owned);
    let advice: Vec<String> = on(error).into_iter().chain(outcome).collect();
    (!advice.is_empty()).then(|| advice.join(" "))
}

fn on_refusal(refusal: &RequestError) -> Option<String> {
    let advice = match refusal {
        RequestError::Forbidden { .. } => {
            "An admin can grant the role: `cartwheel user grant NAME ROLE --bucket BUCKET`."
        }
        RequestError::UnknownBucket { .. } => {
            "List the buckets with `cartwheel bucket list`, or create one with `cartwheel bucket create`. \
             `cartwheel restore --bucket NAME` brings back a deleted bucket that had a history."
        }
        RequestError::BadContext(_) => {
            "A context is valid only for its key and cluster: read the key again with `cartwheel get -o json`."
        }
        RequestError::BadCursor(_) => {
            "A cursor is valid only for its bucket and direction, and unchanged: list without --cursor to start over."
        }
        RequestError::ContextRequired => {
            "Read the key with `cartwheel get -o json`, and pass its context with --context. A counter needs the context of a get."
        }
        RequestError::Restoring { .. } => {
            "If the restore has stopped, run `cartwheel restore SOURCE --resume --backup ID`."
        }
        RequestError::TooManySiblings { .. } => {
            "Read the key with `cartwheel get -o json`, and put the merged value with --context."
        }
        RequestError::RecordTooLarge { .. } => {
            "Only a client program can resolve it: see `RecordTooLarge` in docs/reference/CLIENT_MESSAGES.md."
        }
        RequestError::ValueTooLarge { .. } => return Some(cut()),
        RequestError::KeyLength { .. } => {
            "A key has at least one byte; `cartwheel bucket list -o json` shows the bucket's maximum."
        }
        RequestError::BadQuorum { .. } => {
            "A consistency level (r, w) is at most the bucket's replication factor (n), and w at most a majority in a \
             linearizable bucket: see `cartwheel bucket list`."
        }
        RequestError::BadBucket { .. } => "`cartwheel bucket --help` describes the commands and settings of buckets.",
        RequestError::ClockOff { .. } => "Try another node with --endpoint, and correct the clock of this node (NTP).",
        RequestError::RateLimited { .. } => {
            "Send fewer requests, or run `cartwheel bucket update NAME --rate-limit NUMBER`."
        }
        RequestError::QuotaExceeded { .. } => "`cartwheel bucket update NAME --quota SIZE` changes the quota.",
        RequestError::DiskFull { .. } => {
            "Delete keys, or free or add disk space: puts resume by themselves. `cartwheel status` shows each disk."
        }
        RequestError::Overloaded { .. } => "The node applies backpressure and did not start the request: retry later.",
        RequestError::TooManyConnections { .. } => {
            "Try another node with --endpoint, close unused clients, or raise clients.connections_max on this node."
        }
        RequestError::NoOwnerReplied { .. } => {
            "Find the nodes that are down with `cartwheel status`. With --notfound-ok the key reads as absent, and \
             can be written meanwhile."
        }
        RequestError::OwnersDown { .. } => {
            "Find the nodes that are down with `cartwheel status`, and retry when they are up. Permanently lost nodes \
             can be force-removed: see `cartwheel cluster remove --help`."
        }
        RequestError::QuorumUnreachable { .. } | RequestError::TimedOut { .. } => {
            "Find the nodes that are down with `cartwheel status`."
        }
        _ => on_handshake(refusal).or_else(|| on_data(refusal))?,
    };
    Some(advice.to_owned())
}

/// Advice on the errors with which a node refuses a connection.
fn on_handshake(refusal: &RequestError) -> Option<&'static str> {
    Some(match refusal {
        RequestError::TlsRequired => {
            "Pass --tls DIR or set CARTWHEEL_TLS: a directory with ca.crt, such as `admin` of `cluster init --tls`."
        }
        RequestError::Unauthenticated { .. } => {
            "Log in with --user NAME, or with a directory for --tls that has client.crt and client.key."
        }
        RequestError::WrongCluster { .. } => {
            "No endpoint belongs to the expected cluster: check --endpoint and --cluster, or their variables."
        }
        _ => return None,
    })
}

/// Advice on the errors of conditions, sets, counters and ordered keys.
fn on_data(refusal: &RequestError) -> Option<&'static str> {
    Some(match refusal {
        RequestError::ConditionFailed { version: Some(1..), .. } => {
            "Nothing was written. `cartwheel get -o json` shows the value with its version."
        }
        RequestError::ConditionFailed { exists: true, .. } => {
            "Read the current value and its context with `cartwheel get -o json`."
        }
        RequestError::ConditionFailed { exists: false, .. } => {
            "The key was deleted, has expired, or was never written: `cartwheel put --if-absent` creates it."
        }
        RequestError::WrongType { .. } => {
            "Write bytes with `put`, sets with `set add`, counters with `counter add` and maps with `map update`; only \
             bytes have conditions. \
             `cartwheel bucket list` shows each bucket's type, which is fixed when the bucket is created."
        }
        RequestError::CounterOverflow { .. } => "Subtract from the counter, or reset it with `cartwheel delete`.",
        RequestError::SetFull { .. } => {
            "Remove some with `cartwheel set remove` or `cartwheel map update --remove`, or use several keys."
        }
        RequestError::IncrementInDoubt => "Repeat the increment only if counting it twice is better than missing it.",
        RequestError::StaleCursor { .. } => "Remove the cursor file, and run the command again.",
        RequestError::NotOrdered { .. } => {
            "In a partitioned bucket, begin the prefix with a whole partition key and '/'. Any other prefix needs a new \
             bucket: run `cartwheel bucket create NAME --ordered`, and move the keys with `export` and `import`."
        }
        RequestError::NotPartitioned { .. } => {
            "This setting is fixed when a bucket is created: run `cartwheel bucket create NAME --partitioned`, and move the \
             keys with `export` and `import`."
        }
        RequestError::BadPartitionKey { .. } => "Give a key with its '/'. A query takes only the part before the '/'.",
        RequestError::NotLinearizable { .. } => {
            "This setting is fixed when a bucket is created: run `cartwheel bucket create NAME --linearizable`, and move \
             the keys with `export` and `import`."
        }
        _ => return None,
    })
}

/// Advice on a value or request that exceeds the size limit.
fn cut() -> String {
    format!(
        "Split it into several keys, or raise the bucket's limit: \
         `cartwheel bucket update NAME --value-len-max BYTES`, up to {VALUE_LEN_CEILING}."
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_client::{Attempt, AttemptError};

    use super::*;

    /// The error of a write that was refused at its first attempt.
    fn refused(refusal: RequestError) -> Error {
        let attempt = Attempt {
            endpoint: "127.0.0.1:7400".into(),
            cause: AttemptError::Refused(refusal.clone()),
            duration: Duration::from_millis(1),
            in_doubt: refusal.is_ambiguous(),
        };
        Error::Refused { refusal, attempts: vec![attempt] }
    }

    #[test]
    fn only_the_advice_on_a_write_mentions_its_possible_outcome() {
        let unreachable = refused(RequestError::QuorumUnreachable { required: 2, acknowledged: 1, failed: 2 });
        let read = on(&unreachable).unwrap();
        assert!(!read.contains("may have been applied"), "{read}");
        let write = on_write(&unreachable).unwrap();
        assert!(write.contains("cartwheel status"), "{write}");
        assert!(write.contains("may have been applied"), "{write}");
    }

    #[test]
    fn a_command_that_is_refused_after_a_lost_reply_may_have_been_applied() {
        let refusal = RequestError::LayoutRefused { cause: "no majority".to_owned() };
        assert_eq!(on_request(&refused(refusal.clone())), None);
        let mut attempts = refused(refusal.clone()).attempts().to_vec();
        attempts.insert(0, Attempt { cause: AttemptError::NoReply, in_doubt: true, ..attempts[0].clone() });
        assert!(on_request(&Error::Refused { refusal, attempts }).unwrap().contains("may have been applied"));
    }

    #[test]
    fn a_write_that_was_certainly_not_applied_is_reported_as_such() {
        let down = refused(RequestError::OwnersDown { required: 2, up: 1, owners: 3 });
        let (read, write) = (on(&down).unwrap(), on_write(&down).unwrap());
        assert!(!read.contains("written"), "{read}");
        assert!(write.contains("Nothing was written"), "{write}");
        assert_eq!(on_write(&Error::NoEntropy), None);
    }
}
