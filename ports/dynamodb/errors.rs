//! The errors of a cluster under DynamoDB's names, by which an SDK decides whether to retry.

use cartwheel::message::client::{ErrorKind, RequestError};
use cartwheel_dynamodb_api::{Error, ErrorName};

pub fn translated(error: RequestError) -> Error {
    let name = match &error {
        RequestError::UnknownBucket { .. } => return not_found(),
        RequestError::Overloaded { .. } | RequestError::RateLimited { .. } => ErrorName::Throttling,
        RequestError::QuotaExceeded { .. } | RequestError::DiskFull { .. } => ErrorName::LimitExceeded,
        RequestError::Forbidden { .. } | RequestError::TlsRequired => ErrorName::AccessDenied,
        RequestError::Unauthenticated { .. } => ErrorName::UnrecognizedClient,
        RequestError::LayoutRefused { .. } | RequestError::WrongStamp { .. } => ErrorName::ServiceUnavailable,
        error => match error.kind() {
            ErrorKind::Retry | ErrorKind::RetryElsewhere => ErrorName::ServiceUnavailable,
            ErrorKind::OutcomeUnknown => ErrorName::InternalServerError,
            ErrorKind::FixRequest | ErrorKind::Conflict | ErrorKind::NotAllowed => ErrorName::Validation,
        },
    };
    Error::new(name, error.to_string())
}

pub fn not_found() -> Error {
    Error::new(ErrorName::ResourceNotFound, "Requested resource not found")
}

pub fn undecodable(subject: &str) -> RequestError {
    RequestError::BadReply { cause: format!("{subject} is malformed") }
}
