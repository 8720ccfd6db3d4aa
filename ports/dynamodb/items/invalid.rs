//! Why input is refused, in DynamoDB's words.

use std::fmt;

use serde::{Deserialize, Serialize};

const MAX_ECHO_BYTES: usize = 2048;
const MAX_MESSAGE_BYTES: usize = 16 * 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invalid {
    pub fault: Fault,
    /// At most 16 KiB.
    pub message: String,
}

/// The kinds of mistake that DynamoDB reports in different ways, depending on the operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Broken JSON, or JSON of the wrong type.
    Malformed,
    NoType,
    SeveralTypes,
    FalseNull,
    EmptySet,
    EmptyKey,
    /// An action of `AttributeUpdates` whose value doesn't suit it.
    LegacyAction,
    /// A placeholder without its `#` or `:`.
    NoSigil,
    Other,
}

impl Invalid {
    pub fn new(message: impl AsRef<str>) -> Self {
        let message = message.as_ref();
        Self { fault: Fault::Other, message: message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)].to_owned() }
    }

    /// With the words that begin most of DynamoDB's messages.
    pub fn parameter(message: impl fmt::Display) -> Self {
        Self::new(format!("One or more parameter values were invalid: {message}"))
    }

    pub fn malformed(message: impl AsRef<str>) -> Self {
        Self::new(message).because(Fault::Malformed)
    }

    pub fn because(self, fault: Fault) -> Self {
        Self { fault, ..self }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl std::error::Error for Invalid {}

/// The part of some input that a message may repeat: its first 2 KiB.
pub fn echo(input: &str) -> &str {
    &input[..input.floor_char_boundary(MAX_ECHO_BYTES)]
}
