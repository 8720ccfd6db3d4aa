//! Messages. Each request and each reply is a struct, and each request has one row in the message table.
//!
//! The message table also lists each message's sender, path through a node, and access (read or write). A message names
//! its reply type and its kind. The kind's number is on the wire, so the number never changes and is never reused.
//! A new message or field belongs to a new protocol version.

pub mod client;
mod codec;
#[doc(hidden)]
pub mod extensible;
pub mod frame;
pub mod hello;
#[doc(hidden)]
pub mod messagepack;
mod table;

use crate::key::BucketId;
use client::*;
use hello::{Hello, Welcome};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::client::{AskExtension, UserChange, UserDescription, UserList};
use crate::layout::EpochRecord;

pub(crate) use codec::short_list;
pub use codec::{DecodeError, decode, decode_exact, decode_stored, decode_value, encode, encode_as, encode_stored};
pub use table::{Access, Encoding, Kind, Path, Permission, Sender, TABLE, TableEntry};

/// A request to the local node or a remote one.
pub trait Message: Serialize + DeserializeOwned {
    /// The message's number in the message table.
    const KIND: Kind;
    type Reply: Serialize + DeserializeOwned;
}

macro_rules! bind_for_clients {
    (clients { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $encoding:ident $access:ident $permission:ident $($since:literal)?;)* } nodes $nodes:tt) => {
        $(impl Message for $message {
            const KIND: Kind = Kind($number);
            type Reply = $reply;
        })*
    };
}

crate::with_messages!(bind_for_clients);
