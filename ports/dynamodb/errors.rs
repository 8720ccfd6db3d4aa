//! The errors of a cluster under DynamoDB's names, by which an SDK decides whether to retry.

use cartwheel::coordination::listing::CursorError;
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
        // The table was truncated between two of the port's own pages. A retry reads the new table.
        RequestError::BadCursor(CursorError::OtherBucket { .. }) => ErrorName::ServiceUnavailable,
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

#[cfg(test)]
mod tests {
    use cartwheel::key::BucketId;

    use super::*;

    #[test]
    fn a_read_that_meets_a_truncation_is_retried_and_a_damaged_iterator_is_not() {
        let truncated = CursorError::OtherBucket { wanted: BucketId(2), found: BucketId(1) };
        assert_eq!(translated(truncated.into()).name, ErrorName::ServiceUnavailable);
        assert_eq!(translated(CursorError::Damaged.into()).name, ErrorName::Validation);
    }
}
