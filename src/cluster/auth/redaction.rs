//! Removes from a reply what its reader may not see. Every user may monitor the nodes, but not read every key.

use std::any::Any;

use crate::cluster::RedisDatabase;
use crate::message::Message;
use crate::message::client::{Get, MemberStatus, RedisStatus, SlowRequestsDescription, StatusDescription, UserList};
use crate::ring::Ring;
use crate::ring::layout::Principal;

/// Redacts any reply with users' keys or identities: a slow log, a status, or a survey. Other replies stay as they are.
pub fn redact(reply: &mut dyn Any, ring: &Ring, reader: &Principal) {
    let may_read = |bucket: &str| ring.users().authorize(reader, Get::KIND, Some(bucket)).is_ok();
    if let Some(SlowRequestsDescription { requests, .. }) = reply.downcast_mut() {
        let is_admin = ring.users().authorize(reader, UserList::KIND, None).is_ok();
        for request in requests {
            if !may_read(&request.bucket) {
                request.key = None;
            }
            let is_own = matches!(reader, Principal::User { name, .. } if request.user.as_ref() == Some(name));
            if !is_admin && !is_own {
                (request.user, request.address) = (None, None);
            }
        }
    } else if let Some(StatusDescription { redis, .. }) = reply.downcast_mut() {
        redact(redis, ring, reader);
    } else if let Some(redis) = reply.downcast_mut::<RedisStatus>() {
        for collection in &mut redis.large_collections {
            if !matches!(ring.database(collection.database), RedisDatabase::Bucket(bucket) if may_read(&bucket.name)) {
                collection.key = HIDDEN.to_owned();
            }
        }
    } else if let Some(survey) = reply.downcast_mut::<Vec<MemberStatus>>() {
        for status in survey.iter_mut().filter_map(|member| member.status.as_mut()) {
            redact(status, ring, reader);
        }
    }
}

const HIDDEN: &str = "(hidden)";
