//! The messages between nodes. The message table and the client messages are in `wire/message/`.

pub mod clock;
pub mod feed;
pub mod layout;
pub mod membership;
pub mod probe;
pub mod query;
pub mod register;
pub mod replica;
pub mod transaction;
pub mod tree;

use bytes::Bytes;
use clock::*;
use feed::*;
use layout::*;
use membership::*;
use probe::*;
use query::*;
use register::*;
use replica::*;
use transaction::*;
use tree::*;

use self::client::{BucketSize, ClusterDescription};
use crate::key::BucketId;
use crate::layout::paxos::{Ballot, Promise, Refused};
use crate::layout::{Epoch, LayoutNews, LayoutState};

pub use cartwheel_wire::message::{
    Access, DecodeError, Encoding, Kind, Message, Path, Permission, Sender, TABLE, TableEntry, client, decode,
    decode_exact, decode_stored, decode_value, encode, encode_as, encode_stored, frame, hello, messagepack,
};

macro_rules! bind_for_nodes {
    (clients $clients:tt nodes { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $encoding:ident $access:ident $permission:ident $since:literal;)* }) => {
        $(impl Message for $message {
            const KIND: Kind = Kind($number);
            type Reply = $reply;
        })*
    };
}

cartwheel_wire::with_messages!(bind_for_nodes);
