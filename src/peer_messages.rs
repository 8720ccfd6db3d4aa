//! Gives each message between nodes its kind and its reply, from the table in `wire/message/table.rs`.

use bytes::Bytes;

use crate::admission::usage::SizesRead;
use crate::anti_entropy::messages::*;
use crate::consensus::messages::register::*;
use crate::consensus::messages::transaction::*;
use crate::feed::messages::*;
use crate::gossip::messages::clock::*;
use crate::gossip::messages::membership::*;
use crate::gossip::messages::probe::*;
use crate::key::BucketId;
use crate::message::client::{BucketSize, ClusterDescription};
use crate::message::{Kind, Message};
use crate::replica::list_messages::*;
use crate::replica::messages::*;
use crate::replica::query_messages::*;
use crate::ring::layout::paxos::{Ballot, Promise, Refused};
use crate::ring::layout::{Epoch, LayoutNews, LayoutState};
use crate::ring::messages::*;

macro_rules! bind_for_nodes {
    (clients $clients:tt nodes { $($number:literal $message:ty => $reply:ty: $sender:ident $path:ident $encoding:ident $access:ident $permission:ident $($since:literal)?;)* }) => {
        $(impl Message for $message {
            const KIND: Kind = Kind($number);
            type Reply = $reply;
        })*
    };
}

cartwheel_wire::with_messages!(bind_for_nodes);
