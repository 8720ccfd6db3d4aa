//! From changed keys to events: a strict majority get of each key, which must reflect the logged writes.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::coordination::{ClientRequest, KeyRequest};
use cartwheel::feed::{Changed, Scope};
use cartwheel::limits::WATCH_BYTES_MAX;
use cartwheel::message::client::{Get, Got, Part, QuorumOptions, RequestError};
use cartwheel::node::NodeId;
use cartwheel::time::Moment;
use cartwheel::usage::Pieces;
use cartwheel::version::{Context, ContextSecret};
use tokio::sync::{Semaphore, oneshot};

use crate::frames::ReplyTo;
use crate::runtime::Reservation;
use crate::shard::ShardDispatcher;

/// The most gets of all watches in flight.
pub const GETS_MAX: usize = 400;

pub struct Gets<'a> {
    pub shards: &'a ShardDispatcher,
    pub secret: &'a ContextSecret,
    pub credits: &'a Arc<Semaphore>,
    pub scope: &'a Scope,
    /// The states that were read.
    pub held: &'a Reservation,
    pub deadline: Moment,
}

pub enum States {
    /// The states of the first keys: as many as fit into a reply, and at least one.
    Read(Vec<Got>),
    /// No reachable owner has a write that these members have logged.
    Unreplicated(Vec<NodeId>),
}

impl Gets<'_> {
    pub async fn states(&self, changed: &[Changed]) -> Result<States, RequestError> {
        let mut states = Vec::with_capacity(changed.len());
        let mut bytes = 0;
        while states.len() < changed.len() {
            let unread = &changed[states.len()..];
            let (keys, _reserved) = match self.reserve(unread, Pieces { keys: states.len(), bytes }) {
                Some((count, reserved)) => (&unread[..count], reserved),
                None if states.is_empty() => return Err(RequestError::overloaded()),
                None => break,
            };
            for (key, got) in keys.iter().zip(self.get(keys).await?) {
                let got = match got {
                    Err(RequestError::NotCaughtUp { asked }) if key.is_lost(self.scope, asked) => {
                        let mut key = key.clone();
                        key.context = Context::default();
                        self.get(&[key]).await?.remove(0)
                    }
                    got => got,
                };
                let len = key.key.len() + got.as_ref().map_or(0, len_of);
                self.held.add(len);
                bytes += len;
                match got {
                    Ok(got) if bytes <= WATCH_BYTES_MAX || states.is_empty() => states.push(got),
                    _ if !states.is_empty() => return Ok(States::Read(states)),
                    Err(RequestError::NotCaughtUp { .. }) => return Ok(States::Unreplicated(key.sources.clone())),
                    failed => _ = failed?,
                }
            }
        }
        Ok(States::Read(states))
    }

    /// The number of keys to read next, and their memory; `None` if the page or the client's share is full.
    fn reserve(&self, unread: &[Changed], read: Pieces) -> Option<(usize, Reservation)> {
        let room = WATCH_BYTES_MAX.saturating_sub(read.bytes);
        // A client that is short of memory still gets one key.
        for keys_max in [GETS_MAX, 1] {
            let lens = unread.iter().take(keys_max).map(|key| self.shards.expected_len(&self.scope.bucket, &key.key));
            let (count, bytes) = read.next(lens, room);
            if read.keys > 0 && (bytes > room || !self.held.account().has_room(bytes)) {
                return None;
            }
            if let Ok(reserved) = self.held.account().reserve(bytes) {
                return Some((count, reserved));
            }
        }
        None
    }

    async fn get(&self, keys: &[Changed]) -> Result<Vec<Result<Got, RequestError>>, RequestError> {
        let node = self.shards.node;
        let credits = Arc::clone(self.credits).acquire_many_owned(keys.len() as u32).await;
        let mut credits = credits.map_err(|_| RequestError::Restarted { node })?;
        let mut replies = Vec::with_capacity(keys.len());
        let mut requests = self.shards.requests();
        for (key, credit) in keys.iter().zip(std::iter::from_fn(|| credits.split(1))) {
            let (sender, reply) = oneshot::channel();
            requests.push(self.request(ReplyTo::local(node, sender, credit), &key.key, &key.context));
            replies.push(reply);
        }
        requests.send();
        let mut states = Vec::with_capacity(keys.len());
        // The last reply tends to arrive last, so this order wakes the task least.
        for reply in replies.into_iter().rev() {
            states.push(match reply.await.unwrap_or(Err(RequestError::Restarted { node })) {
                Ok(reply) => reply.into_got().map_err(RequestError::bad_reply),
                // One key with too many siblings must not stop the feed. Its context covers only these values.
                Err(RequestError::RecordTooLarge { values, context, .. }) => {
                    Ok(Got { values, context, explain: None, from_fallbacks: false, version: None })
                }
                // The coordinator has other metadata than this node, and the next request finds out which.
                Err(RequestError::BadContext(_) | RequestError::BadQuorum { .. }) => Err(RequestError::overloaded()),
                Err(error) => Err(error),
            });
        }
        states.reverse();
        Ok(states)
    }

    fn request(&self, client: ReplyTo, key: &Bytes, context: &Context) -> ClientRequest<ReplyTo> {
        let bucket = &self.scope.bucket;
        let key_request = KeyRequest::Get(Get {
            bucket: bucket.name.clone(),
            key: key.clone(),
            context: context.seal(self.secret, bucket.id, key),
            options: QuorumOptions::default(),
            part: Some(Part::Settled),
        });
        ClientRequest { client, key_request, deadline: self.deadline, repeated: false, forwarded_by: None }
    }
}

fn len_of(got: &Got) -> usize {
    let values = got.values.iter().map(|one| 16 + one.value.len() + one.attributes.as_ref().map_or(0, |own| own.len()));
    got.context.len() + values.sum::<usize>()
}
