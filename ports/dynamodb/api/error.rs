//! The errors of the API.

use std::fmt;

use cartwheel_items::{Fault, Invalid};

use crate::reply::Object;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorName {
    Validation,
    Serialization,
    UnknownOperation,
    ResourceNotFound,
    TableNotFound,
    ResourceInUse,
    LimitExceeded,
    Throttling,
    InternalServerError,
    ServiceUnavailable,
    AccessDenied,
    UnrecognizedClient,
    InvalidSignature,
    IncompleteSignature,
    MissingAuthenticationToken,
    RequestEntityTooLarge,
    ItemCollectionSizeLimitExceeded,
    ConditionalCheckFailed,
    TransactionCanceled,
    TransactionConflict,
    TransactionInProgress,
    IdempotentParameterMismatch,
    TrimmedDataAccess,
}

impl ErrorName {
    /// As the SDKs know it, such as `ValidationException`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Validation => "ValidationException",
            Self::Serialization => "SerializationException",
            Self::UnknownOperation => "UnknownOperationException",
            Self::ResourceNotFound => "ResourceNotFoundException",
            Self::TableNotFound => "TableNotFoundException",
            Self::ResourceInUse => "ResourceInUseException",
            Self::LimitExceeded => "LimitExceededException",
            Self::Throttling => "ThrottlingException",
            Self::InternalServerError => "InternalServerError",
            Self::ServiceUnavailable => "ServiceUnavailable",
            Self::AccessDenied => "AccessDeniedException",
            Self::UnrecognizedClient => "UnrecognizedClientException",
            Self::InvalidSignature => "InvalidSignatureException",
            Self::IncompleteSignature => "IncompleteSignatureException",
            Self::MissingAuthenticationToken => "MissingAuthenticationTokenException",
            Self::RequestEntityTooLarge => "RequestEntityTooLarge",
            Self::ItemCollectionSizeLimitExceeded => "ItemCollectionSizeLimitExceededException",
            Self::ConditionalCheckFailed => "ConditionalCheckFailedException",
            Self::TransactionCanceled => "TransactionCanceledException",
            Self::TransactionConflict => "TransactionConflictException",
            Self::TransactionInProgress => "TransactionInProgressException",
            Self::IdempotentParameterMismatch => "IdempotentParameterMismatchException",
            Self::TrimmedDataAccess => "TrimmedDataAccessException",
        }
    }

    fn namespace(self) -> &'static str {
        match self {
            Self::Validation => "com.amazon.coral.validate",
            Self::Throttling => "com.amazon.coral.availability",
            Self::Serialization
            | Self::UnknownOperation
            | Self::AccessDenied
            | Self::UnrecognizedClient
            | Self::InvalidSignature
            | Self::IncompleteSignature
            | Self::MissingAuthenticationToken => "com.amazon.coral.service",
            _ => "com.amazonaws.dynamodb.v20120810",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Error {
    pub name: ErrorName,
    pub message: String,
    /// Further members of the reply.
    pub(crate) details: Object,
}

impl Error {
    pub fn new(name: ErrorName, message: impl Into<String>) -> Self {
        Self { name, message: message.into(), details: Object::default() }
    }

    pub(crate) fn invalid(message: impl AsRef<str>) -> Self {
        Invalid::new(message).into()
    }

    pub(crate) fn parameter(message: impl fmt::Display) -> Self {
        Invalid::parameter(message).into()
    }

    pub(crate) fn unsupported(member: &str, feature: &str) -> Self {
        Self::invalid(format!("{member} is not supported: Cartwheel has no {feature}"))
    }

    pub fn status(&self) -> u16 {
        match self.name {
            ErrorName::RequestEntityTooLarge => 413,
            ErrorName::InternalServerError => 500,
            ErrorName::ServiceUnavailable => 503,
            _ => 400,
        }
    }

    pub fn to_json(&self) -> Vec<u8> {
        // The SDKs' models spell the member in two ways.
        let member = match self.name {
            ErrorName::Serialization
            | ErrorName::TransactionCanceled
            | ErrorName::TransactionInProgress
            | ErrorName::IdempotentParameterMismatch => "Message",
            _ => "message",
        };
        let mut reply = self.details.clone();
        reply.put("__type", &format!("{}#{}", self.name.namespace(), self.name.as_str()));
        reply.put(member, &self.message);
        reply.finish()
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        let name = if invalid.fault == Fault::Malformed { ErrorName::Serialization } else { ErrorName::Validation };
        Self::new(name, invalid.message)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}: {}", self.name.as_str(), self.message)
    }
}

impl std::error::Error for Error {}
