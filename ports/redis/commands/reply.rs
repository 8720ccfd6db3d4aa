//! The reply to a command, in either version of the protocol.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    Ok,
    Status(Cow<'static, str>),
    Error(Failure),
    Integer(i64),
    Bulk(Bytes),
    #[default]
    Nil,
    NilArray,
    Array(Vec<Reply>),
    Set(Vec<Reply>),
    /// Names and values in turn.
    Map(Vec<Reply>),
    /// Names and values in turn, which RESP3 sends as an array of pairs.
    Pairs(Vec<Reply>),
    Push(Vec<Reply>),
    /// The text of a float, which RESP2 sends as a bulk string.
    Double(String),
}

/// An error reply: a code in upper case, a space, and a text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure(pub Cow<'static, str>);

/// The first word of an error reply, as far as the port itself acts on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// `INDOUBT`: the write may or may not have been applied.
    InDoubt,
    Other,
}

pub(crate) const NOT_EXECUTED: &str = "ERR not executed: the commands on one key";

pub(crate) type Outcome = Result<Reply, Failure>;

impl Failure {
    pub const SYNTAX: Self = Self(Cow::Borrowed("ERR syntax error"));
    pub const NO_INTEGER: Self = Self(Cow::Borrowed("ERR value is not an integer or out of range"));
    pub const NO_KEY: Self = Self(Cow::Borrowed("ERR no such key"));
    pub const WRONG_TYPE: Self =
        Self(Cow::Borrowed("WRONGTYPE Operation against a key holding the wrong kind of value"));
    pub const TOO_MUCH_WORK: Self = Self(Cow::Borrowed(
        "ERR not executed: the replies for one key of a pipeline or transaction are over their limit (32 MiB, or beside a write 256 KiB and four times the value): send fewer commands at once",
    ));

    /// The error's code. A failure travels between nodes as one text, so the code is read from the text.
    pub fn code(&self) -> Code {
        match self.0.split_once(' ') {
            Some(("INDOUBT", _)) => Code::InDoubt,
            _ => Code::Other,
        }
    }

    /// Whether this is the refusal of a write that would take a collection over its limit.
    pub fn is_full_collection(&self) -> bool {
        self.0.starts_with("ERR a collection of ")
    }

    /// Whether a write is refused for a size that Redis allows. No program expects that, so the refusal aborts the whole
    /// transaction or script.
    pub fn is_over_a_limit(&self) -> bool {
        let is_long_string = self.0.starts_with("ERR string exceeds maximum allowed size: ");
        self.is_full_collection() || is_long_string || self.0.starts_with(NOT_EXECUTED)
    }

    pub fn arity(command: &str) -> Self {
        format!("ERR wrong number of arguments for '{command}' command").into()
    }
}

impl From<&'static str> for Failure {
    fn from(text: &'static str) -> Self {
        Self(text.into())
    }
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl Reply {
    pub fn text(text: impl Into<String>) -> Self {
        Self::Bulk(text.into().into())
    }

    pub fn count(count: usize) -> Self {
        Self::Integer(count as i64)
    }

    pub fn is_over_a_limit(&self) -> bool {
        matches!(self, Self::Error(failure) if failure.is_over_a_limit())
    }

    /// The number of arrays around the innermost element.
    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Array(all) | Self::Set(all) | Self::Map(all) | Self::Pairs(all) | Self::Push(all) => {
                1 + all.iter().map(Self::depth).max().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// About the bytes that the reply takes in memory.
    pub fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Bulk(bytes) => bytes.len(),
                Self::Double(text) => text.len(),
                Self::Status(text) | Self::Error(Failure(text)) => text.len(),
                Self::Array(all) | Self::Set(all) | Self::Map(all) | Self::Pairs(all) | Self::Push(all) => {
                    all.iter().map(Self::size).sum()
                }
                Self::Ok | Self::Integer(_) | Self::Nil | Self::NilArray => 0,
            }
    }
}

impl From<bool> for Reply {
    fn from(is_true: bool) -> Self {
        Self::Integer(is_true.into())
    }
}

impl From<Option<Bytes>> for Reply {
    fn from(value: Option<Bytes>) -> Self {
        value.map_or(Self::Nil, Self::Bulk)
    }
}
