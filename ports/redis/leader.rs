//! The leadership of a commit queue. All connections of a node share the queues.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_actors::runtime::Locked;
use cartwheel_redis::group_commit::Queue;
use cartwheel_redis::{CommitQueues, Ending, Member, QueueId, Scope};
use tokio::sync::oneshot;

pub type Connection = oneshot::Sender<Turn>;
pub type Queues = Locked<CommitQueues<Member<Connection>>>;

pub enum Turn {
    Ended(Ending),
    Lead(Leader),
}

/// The lead passes to the first waiting transaction when this value is dropped.
pub struct Leader {
    all: Arc<Queues>,
    id: QueueId,
    scope: Scope,
    /// The time that the last group of the queue has taken from its locks to its commit.
    pub last_try: Duration,
}

impl Leader {
    pub fn of_new_queue(all: &Arc<Queues>, scope: Scope) -> Self {
        Self { all: Arc::clone(all), id: all.lock().open(), scope, last_try: Duration::ZERO }
    }
}

impl Queue<Connection> for Leader {
    fn claim(&self, keys: Vec<Bytes>) {
        self.all.lock().claim(self.id, &self.scope, keys);
    }

    fn queue_or_claim(&self, keys: Vec<Bytes>, members: &mut Vec<Member<Connection>>) {
        self.all.lock().queue_or_claim(self.id, &self.scope, keys, members);
    }

    fn take_waiting(&self, members: usize) -> Vec<Member<Connection>> {
        self.all.lock().take_waiting(self.id, members)
    }

    fn defer(&self, members: Vec<Member<Connection>>) {
        self.all.lock().defer(self.id, members);
    }
}

impl Drop for Leader {
    fn drop(&mut self) {
        // The mutex must be free before the send: if the connection closes just now, the new leader is dropped here.
        let next = self.all.lock().next_leader(self.id, |next| !next.connection.is_closed());
        if let Some(next) = next {
            let _ = next.connection.send(Turn::Lead(Self {
                all: Arc::clone(&self.all),
                scope: self.scope.clone(),
                ..*self
            }));
        }
    }
}
