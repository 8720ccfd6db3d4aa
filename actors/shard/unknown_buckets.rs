//! Requests for buckets that this node does not know. Such a request waits while the node asks its peers.
//!
//! These requests have a byte limit separate from the coordinators', since any client can send unknown bucket names.

use std::sync::Arc;

use actix::Addr;
use cartwheel::coordination::ClientRequest;
use cartwheel::limits::{UNKNOWN_BUCKET_BYTES_MAX, UNKNOWN_BUCKET_REQUEST_LEN};
use cartwheel::message::client::RequestError;
use cartwheel::node::ShardId;
use cartwheel::ring::Ring;
use tokio::sync::Semaphore;

use crate::cluster::KnownBuckets;
use crate::coordination::actor::{CoordinatorActor, Requests};
use crate::frames::ReplyTo;
use crate::runtime::{Clock, post};

/// Holds requests for unknown buckets until the peers have replied, and dispatches the requests to their shards.
#[derive(Clone)]
pub struct UnknownBuckets {
    /// Looks up buckets, locally and at the peers.
    pub buckets: KnownBuckets,
    clock: Arc<dyn Clock>,
    /// The free capacity for waiting requests, as one permit per byte.
    free: Arc<Semaphore>,
}

impl UnknownBuckets {
    pub fn new(buckets: KnownBuckets, clock: Arc<dyn Clock>) -> Self {
        let free = Arc::new(Semaphore::new(UNKNOWN_BUCKET_BYTES_MAX));
        Self { buckets, clock, free }
    }

    /// Asks the peers for a request's bucket, and afterwards dispatches the request to its shard.
    pub fn send_later(&self, coordinators: &[Addr<CoordinatorActor>], request: ClientRequest<ReplyTo>) {
        let len = UNKNOWN_BUCKET_REQUEST_LEN + request.key_request.len();
        let len = u32::try_from(len).unwrap_or(u32::MAX);
        let Ok(held) = Arc::clone(&self.free).try_acquire_many_owned(len) else {
            return request.client.reply(Err(RequestError::overloaded()));
        };
        let (unknown, coordinators) = (self.clone(), coordinators.to_vec());
        actix_rt::spawn(async move {
            let asked = unknown.ask(&request).await;
            drop(held);
            match asked {
                Ok(ring) => send(&coordinators, &ring, request),
                Err(error) => request.client.reply(Err(error)),
            }
        });
    }

    /// Asks the peers for a request's bucket within the request's deadline, and returns the updated ring.
    async fn ask(&self, request: &ClientRequest<ReplyTo>) -> Result<Arc<Ring>, RequestError> {
        let wait = request.deadline.since(self.clock.now());
        let asked = tokio::time::timeout(wait, self.buckets.ring_of(request.key_request.bucket())).await;
        asked.unwrap_or_else(|_| Err(RequestError::no_reply_within(wait)))
    }
}

fn send(coordinators: &[Addr<CoordinatorActor>], ring: &Arc<Ring>, request: ClientRequest<ReplyTo>) {
    let (key_request, shards) = (&request.key_request, u16::try_from(coordinators.len()));
    let shard = ring.shard_of(key_request.bucket(), key_request.key(), shards.unwrap_or(u16::MAX));
    // Any shard can refuse a request for a bucket that does not exist.
    let coordinator = &coordinators[shard.unwrap_or(ShardId(0)).index()];
    post(coordinator, Requests(vec![request], Arc::clone(ring)));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use actix::{Actor, Context, Handler, ResponseFuture, System};
    use bytes::Bytes;
    use cartwheel::bucket::Bucket;
    use cartwheel::coordination::KeyRequest;
    use cartwheel::message::client::{ClientReply, Get, QuorumOptions};
    use cartwheel::node::NodeId;
    use cartwheel::ring::layout::Layout;
    use tokio::sync::oneshot;

    use super::*;
    use crate::cluster::AskForBuckets;
    use crate::runtime::{MonotonicClock, Snapshot};

    /// Members that never reply.
    struct Silent;

    impl Actor for Silent {
        type Context = Context<Self>;
    }

    impl Handler<AskForBuckets> for Silent {
        type Result = ResponseFuture<Result<(), RequestError>>;

        fn handle(&mut self, _: AskForBuckets, _: &mut Self::Context) -> Self::Result {
            Box::pin(std::future::pending())
        }
    }

    fn unknown() -> UnknownBuckets {
        let ring = Ring::new(Arc::new(Layout::first(Vec::new(), 0)), [Bucket::default_bucket(1)]);
        let buckets = KnownBuckets { ring: Snapshot::new(ring), ask: Silent.start().recipient() };
        UnknownBuckets::new(buckets, Arc::new(MonotonicClock::default()))
    }

    type Reply = oneshot::Receiver<Result<ClientReply, RequestError>>;

    /// Sends a request with a key of this length, which waits so long.
    fn send(unknown: &UnknownBuckets, len: usize, wait: Duration) -> Reply {
        let (sender, reply) = oneshot::channel();
        let credit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let get = Get {
            bucket: "crats".to_owned(),
            key: Bytes::from(vec![0; len]),
            context: Bytes::new(),
            options: QuorumOptions::default(),
            part: None,
        };
        let request = ClientRequest {
            client: ReplyTo::local(NodeId(1), sender, credit),
            key_request: KeyRequest::Get(get),
            deadline: unknown.clock.now().after(wait),
            repeated: false,
            forwarded_by: None,
            is_relayed: false,
        };
        unknown.send_later(&[], request);
        reply
    }

    #[test]
    fn requests_for_unknown_buckets_hold_few_bytes() {
        System::new().block_on(async {
            let (unknown, wait) = (unknown(), Duration::from_secs(60));
            let mut first = send(&unknown, UNKNOWN_BUCKET_BYTES_MAX / 2, wait);
            let second = send(&unknown, UNKNOWN_BUCKET_BYTES_MAX / 2, wait);
            let second = tokio::time::timeout(Duration::from_secs(10), second).await;
            let second = second.expect("it is refused at once").unwrap();
            assert_eq!(second, Err(RequestError::overloaded()));
            assert!(first.try_recv().is_err(), "it waits");
        });
    }

    #[test]
    fn a_request_for_an_unknown_bucket_ends_at_its_deadline() {
        System::new().block_on(async {
            let reply = send(&unknown(), 1, Duration::from_millis(20));
            let reply = tokio::time::timeout(Duration::from_secs(10), reply).await.expect("it ends").unwrap();
            std::assert_matches!(reply, Err(RequestError::TimedOut { .. }));
        });
    }
}
