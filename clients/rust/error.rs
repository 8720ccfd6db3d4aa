//! Request errors.

use std::time::Duration;

use cartwheel_wire::message::client::RequestError;

use crate::ErrorKind;
use crate::attempt::{Attempt, AttemptError, Listed};
use crate::connection_error::{BadAnswer, ConnectionError};

/// Reason why a request failed, or why its outcome is unknown.
///
/// The variant describes the request's last attempt. [`attempts`](Self::attempts) returns all attempts, and
/// [`kind`](Self::kind) says what to do. Numbers are available as fields, so no text has to be parsed.
/// [`outcome_is_unknown`](Self::outcome_is_unknown) returns whether a failed write may have been applied.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A node refused the request.
    #[error("{}", refused(.refusal, .attempts))]
    Refused {
        /// Why the node refused the request.
        refusal: RequestError,
        /// All attempts of the request.
        attempts: Vec<Attempt>,
    },

    /// Until the deadline or the retry limit, no endpoint was reachable or every connection broke.
    #[error("no node reachable after {}", Listed(.attempts))]
    Unreachable {
        /// All attempts of the request.
        attempts: Vec<Attempt>,
    },

    /// The request timed out.
    #[error("no reply within {after:.1?} after {}", Listed(.attempts))]
    TimedOut {
        /// Total time of all attempts.
        after: Duration,
        /// All attempts of the request.
        attempts: Vec<Attempt>,
    },

    /// A node sent an invalid reply.
    #[error("invalid reply after {}", Listed(.attempts))]
    BadAnswer {
        /// The violation of the protocol.
        cause: BadAnswer,
        /// All attempts of the request.
        attempts: Vec<Attempt>,
    },

    /// The request exceeds the nodes' size limit, and was not sent.
    #[error("a request of {len} bytes is over the nodes' limit of {limit}")]
    RequestTooLong {
        /// Length of the request.
        len: u64,
        /// The maximum length of a request.
        limit: u64,
    },

    /// A key has siblings where one value was expected.
    #[error(transparent)]
    Conflict(#[from] crate::Conflict),
    /// A value can't be encoded, or a stored value can't be decoded. The value was not written.
    #[error("the value does not fit its type: {cause}")]
    Codec {
        /// The error of the codec.
        cause: std::sync::Arc<dyn std::error::Error + Send + Sync>,
    },
    /// Too few owners of some partitions have replied to a listing.
    #[error("the listing may lack the keys of {} partitions: too few of their owners replied", .partitions.len())]
    IncompleteListing {
        /// The partitions.
        partitions: Vec<u16>,
    },
    /// A delete has a request id and no context, so its retry would delete a later value. Nothing was sent.
    #[error("a delete with a request id needs a context: read the key first")]
    IdWithoutContext,
    /// Another holder had the lock for the whole wait.
    #[error("the lock is held by another client (waited {waited:.1?}): wait longer, or try again later")]
    LockHeld {
        /// The time since the first try.
        waited: Duration,
    },
    /// The lease of a lock has ended, or its key was changed by another client.
    #[error("the lease of the lock was lost, so another client may hold the lock now")]
    LeaseLost,
    /// The lease of a lock is out of range. Nothing was sent.
    #[error("a lease of {lease:?} is outside the limits of 500 ms to one day")]
    BadLease {
        /// The lease that was asked for.
        lease: Duration,
    },
    /// A connection URL is invalid.
    #[error(transparent)]
    Url(#[from] UrlError),
    /// The builder has no endpoints.
    #[error("no endpoints: at least one is required")]
    NoEndpoints,

    /// The builder has a login, but no TLS.
    #[error("a password is sent only with TLS")]
    LoginWithoutTls,
    /// The operating system provides no random numbers, which request ids need.
    #[error("the operating system provides no random numbers")]
    NoEntropy,
}

/// What is wrong with a connection URL. The text never quotes a part that could be a password.
#[derive(Clone, Debug, thiserror::Error)]
#[error("invalid URL: {0}")]
pub struct UrlError(pub(crate) String);

impl Error {
    /// Whether a later request may succeed without any change by the caller.
    pub fn is_transient(&self) -> bool {
        matches!(self.kind(), ErrorKind::Retry | ErrorKind::RetryElsewhere | ErrorKind::OutcomeUnknown)
            || matches!(self.refusal(), Some(RequestError::WrongStamp { .. }))
    }

    /// The failed attempts of the request, in their order.
    pub fn attempts(&self) -> &[Attempt] {
        match self {
            Self::Refused { attempts, .. }
            | Self::Unreachable { attempts }
            | Self::TimedOut { attempts, .. }
            | Self::BadAnswer { attempts, .. } => attempts,
            _ => &[],
        }
    }

    /// Whether a write with this error may have been applied.
    ///
    /// `false` guarantees that this request wrote nothing; an earlier request with the same id may have been applied.
    /// After `true`, read the key or write again: at worst the value becomes a duplicate sibling. In a linearizable
    /// bucket the write may still be applied later, also after a read that has not shown it.
    pub fn outcome_is_unknown(&self) -> bool {
        Attempt::any_in_doubt(self.attempts()) && !self.refusal().is_some_and(RequestError::is_definite)
    }

    /// What the caller should do. The client has already retried within the deadline.
    pub fn kind(&self) -> ErrorKind {
        match self {
            _ if self.outcome_is_unknown() => ErrorKind::OutcomeUnknown,
            // The request is a read, or a write that was not applied, so its outcome is known.
            Self::Refused { refusal, .. } if refusal.is_ambiguous() => ErrorKind::Retry,
            Self::Refused { refusal, .. } => refusal.kind(),
            Self::Unreachable { .. } if self.is_tls() => ErrorKind::NotAllowed,
            Self::Unreachable { .. } | Self::TimedOut { .. } | Self::NoEntropy => ErrorKind::Retry,
            Self::BadAnswer { .. } => ErrorKind::RetryElsewhere,
            Self::IncompleteListing { .. } => ErrorKind::Retry,
            Self::Conflict(_) | Self::LockHeld { .. } | Self::LeaseLost => ErrorKind::Conflict,
            Self::RequestTooLong { .. }
            | Self::Codec { .. }
            | Self::IdWithoutContext
            | Self::BadLease { .. }
            | Self::Url(_)
            | Self::NoEndpoints
            | Self::LoginWithoutTls => ErrorKind::FixRequest,
        }
    }

    /// Whether the last attempt ended in a failed TLS handshake ([`ConnectionError::Tls`]).
    pub fn is_tls(&self) -> bool {
        let cause = self.attempts().last().map(|last| &last.cause);
        matches!(cause, Some(AttemptError::Connection(error)) if matches!(**error, ConnectionError::Tls { .. }))
    }

    /// The node's refusal, if a refusal ended the request.
    pub fn refusal(&self) -> Option<&RequestError> {
        match self {
            Self::Refused { refusal, .. } => Some(refusal),
            _ => None,
        }
    }

    /// Prepends earlier attempts to this error's attempts.
    pub(crate) fn after(mut self, earlier: Vec<Attempt>) -> Self {
        if let Self::Refused { attempts, .. }
        | Self::Unreachable { attempts }
        | Self::TimedOut { attempts, .. }
        | Self::BadAnswer { attempts, .. } = &mut self
        {
            attempts.splice(..0, earlier);
        }
        self
    }

    /// The error of a request whose last attempt was refused, got an invalid reply or had no connection.
    pub(crate) fn of(attempts: Vec<Attempt>) -> Self {
        let (refusal, cause) = match attempts.last().map(|last| &last.cause) {
            Some(AttemptError::Refused(refusal)) => (Some(refusal), None),
            Some(AttemptError::BadAnswer(cause)) => (None, Some(cause)),
            Some(AttemptError::Connection(error)) => match &**error {
                ConnectionError::Refused { refusal } => (Some(refusal), None),
                ConnectionError::BadAnswer { cause } => (None, Some(cause)),
                _ => (None, None),
            },
            Some(AttemptError::NoReply) | None => (None, None),
        };
        match (refusal.cloned(), cause.cloned()) {
            (Some(refusal), _) => Self::Refused { refusal, attempts },
            (_, Some(cause)) => Self::BadAnswer { cause, attempts },
            _ => Self::Unreachable { attempts },
        }
    }
}

fn refused(refusal: &RequestError, attempts: &[Attempt]) -> String {
    match attempts {
        [] | [_] => format!("{refusal}{}", refusal.advice_on_levels()),
        _ => format!("refused after {}{}", Listed(attempts), refusal.advice_on_levels()),
    }
}
