//! One exchange at least for every line of the table of kinds, and every variant of every enum
//! that a message can carry: for golden bytes, and for round trips.

mod backup;
mod bucket;
mod clock;
mod data;
mod data_types;
mod errors;
mod explain;
mod feed;
mod hello;
mod jobs;
mod layout;
mod load;
mod membership;
mod probe;
mod query;
mod register;
mod replica;
mod slices;
mod status;
pub mod table;
mod tombstone;
mod transaction;
mod tree;
mod users;
#[cfg(test)]
pub mod variants;

use bytes::Bytes;
use cartwheel::message::client::RequestError;
use cartwheel::message::hello::VersionRange;
use cartwheel::message::{self, DecodeError, Kind, Message};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The versions in the examples of release 1.0, whose bytes never change.
pub const ONLY_VERSION_1: VersionRange = VersionRange { min: 1, max: 1 };

/// One body of a message.
pub struct Example {
    /// The line of the table.
    pub kind: Kind,
    /// Whether it is the question, an answer or an error.
    pub part: Part,
    /// What it shows.
    pub label: &'static str,
    /// The body.
    pub bytes: Bytes,
    /// Decodes a body of the same type and encodes it again.
    pub recode: fn(Kind, &[u8]) -> Result<Bytes, DecodeError>,
    /// Whether a body decodes to what the example was made of.
    pub is_the_same: Check,
}

/// Looks at a body.
type Check = Box<dyn Fn(&[u8]) -> Result<bool, DecodeError>>;

/// Which part of an exchange a body is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The question.
    Request,
    /// Its answer.
    Reply,
    /// The body of any error frame.
    Error,
}

/// Every example, by kind; errors last.
pub fn all() -> Vec<Example> {
    let mut all = hello::examples();
    all.extend(data::examples());
    all.extend(data_types::examples());
    all.extend(backup::examples());
    all.extend(bucket::examples());
    all.extend(status::examples());
    all.extend(replica::examples());
    all.extend(register::examples());
    all.extend(tombstone::examples());
    all.extend(tree::examples());
    all.extend(feed::examples());
    all.extend(clock::examples());
    all.extend(probe::examples());
    all.extend(membership::examples());
    all.extend(layout::examples());
    all.extend(jobs::examples());
    all.extend(users::examples());
    all.extend(slices::examples());
    all.extend(load::examples());
    all.extend(query::examples());
    all.extend(transaction::examples());
    all.extend(table::examples());
    all.sort_by_key(|example| example.kind);
    all.extend(errors::examples());
    all
}

/// A question.
fn request<M>(label: &'static str, message: M) -> Example
where
    M: Message + PartialEq + 'static,
{
    body(M::KIND, Part::Request, label, message)
}

/// An answer to a question of type `M`.
fn reply<M>(label: &'static str, reply: M::Reply) -> Example
where
    M: Message,
    M::Reply: PartialEq + 'static,
{
    body(M::KIND, Part::Reply, label, reply)
}

/// The body of an error frame.
fn error(label: &'static str, error: RequestError) -> Example {
    body(Kind::NONE, Part::Error, label, error)
}

fn body<T>(kind: Kind, part: Part, label: &'static str, value: T) -> Example
where
    T: Serialize + DeserializeOwned + PartialEq + 'static,
{
    let is_exact = part == Part::Request && kind != Kind(1);
    let decode = move |kind, bytes: &[u8]| {
        if is_exact { message::decode_exact::<T>(kind, bytes) } else { message::decode(kind, bytes) }
    };
    Example {
        kind,
        part,
        label,
        bytes: message::encode_as(kind, &value),
        recode: |kind, bytes| message::decode::<T>(kind, bytes).map(|value| message::encode_as(kind, &value)),
        is_the_same: Box::new(move |bytes| Ok(decode(Kind::NONE, bytes)? == value)),
    }
}

/// The last part of an error: its variant.
#[derive(serde::Deserialize)]
#[serde(transparent)]
pub struct ErrorDetail(#[serde(with = "RequestError")] pub RequestError);

impl std::fmt::Debug for ErrorDetail {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(out)
    }
}
