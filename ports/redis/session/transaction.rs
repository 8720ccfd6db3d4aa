//! `MULTI` and `EXEC`, and the commands that are atomic across keys by themselves.

use std::collections::VecDeque;
use std::sync::Arc;

use cartwheel::bucket::{Bucket, RedisAtomicity};
use cartwheel::limits::TRANSACTION_KEYS_MAX;
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, REDIS_ARGUMENTS_MAX};
use cartwheel::message::Access;
use cartwheel_redis::{
    AtomicityRules, Batch, Call, Code, Failure, Neighbour, Neighbours, NotCommitted, Placement, Reply, Shape, Watched,
};

use super::Session;

/// The commands since `MULTI`.
#[derive(Default)]
pub(super) struct Transaction {
    pub queued: Batch,
    /// Whether a command was rejected after `MULTI`, so that `EXEC` must abort.
    pub has_failed: bool,
}

impl Transaction {
    /// Keeps the shape of a command's reply for `EXEC`, and returns `QUEUED`. Fails if the transaction is too large.
    pub(super) fn queue(&mut self, shape: Shape) -> Result<Shape, Failure> {
        let queued = &mut self.queued;
        match &shape {
            Shape::Ready(reply) => queued.bytes += reply.size(),
            // The text of `EVALSHA` was no word of the command.
            Shape::Script { call, .. } => queued.bytes += call.arguments_len(),
            _ => {}
        }
        if queued.words > REDIS_ARGUMENTS_MAX || queued.bytes > CLIENT_FRAME_LEN_MAX as usize {
            return Err(format!("ERR a transaction has at most {REDIS_ARGUMENTS_MAX} words and {CLIENT_FRAME_LEN_MAX} bytes: use a pipeline without MULTI").into());
        }
        queued.shapes.push(shape);
        Ok(Shape::Ready(Reply::Status("QUEUED".into())))
    }
}

enum Ran {
    /// The reply to each command of a committed transaction.
    Replies(Vec<Reply>),
    /// A watched key has changed.
    Touched,
    /// The commands are still to run, key by key.
    ByKey(Batch),
}

impl Session<'_> {
    /// Takes a batch of the one command `name`, which is atomic across keys in Redis.
    pub(super) async fn accept_atomic(&mut self, name: &'static str, mut batch: Batch) {
        match self.place(name, &batch, None).await {
            Ok(Placement::Transaction) => self.add_neighbour(name, batch).await,
            Ok(Placement::ByKey) => {
                self.batch.calls.append(&mut batch.calls);
                self.batch.shapes.append(&mut batch.shapes);
            }
            Ok(Placement::Refused(failure)) | Err(failure) => {
                self.batch.shapes.push(Shape::Ready(Reply::Error(failure)))
            }
        }
    }

    /// Decides how to run atomic commands, and counts them for the operator if they will not be atomic.
    async fn place(&self, name: &str, batch: &Batch, watched: Option<&Watched>) -> Result<Placement, Failure> {
        if batch.is_on_one_key(watched) {
            return Ok(Placement::ByKey);
        }
        let bucket = self.database(Access::Read).await?.bucket;
        Ok(self.counted(name, &bucket, batch.placement(watched, self.rules(&bucket))))
    }

    fn rules<'b>(&self, bucket: &'b Bucket) -> AtomicityRules<'b> {
        let allows_batches = self.shared.config.multi_key_writes;
        AtomicityRules { bucket, allows_batches, keys_max: TRANSACTION_KEYS_MAX }
    }

    fn counted(&self, name: &str, bucket: &Bucket, placement: Placement) -> Placement {
        match placement {
            Placement::Refused(_) => self.count_refusal(name),
            // In any other bucket, running key by key is the operator's choice.
            Placement::ByKey if has_transactions(bucket) => self.shared.gateway.count_non_atomic_command(name),
            Placement::ByKey | Placement::Transaction => {}
        }
        placement
    }

    /// Lets atomic commands wait for the next flush, so that they can share a commit with those that follow.
    async fn add_neighbour(&mut self, name: &'static str, batch: Batch) {
        if !self.neighbours.have_room_for(&self.batch, &batch, TRANSACTION_KEYS_MAX) {
            self.run_batch().await;
        }
        // The open batch keeps its sizes, which bound the neighbours too.
        let (calls, shapes) = (std::mem::take(&mut self.batch.calls), std::mem::take(&mut self.batch.shapes));
        self.batch.words += batch.words;
        self.batch.bytes += batch.bytes;
        self.batch.large_bytes += batch.large_bytes;
        self.neighbours.push(Neighbour { before: Batch { calls, shapes, ..Batch::default() }, name, batch });
    }

    /// Runs neighbours as one transaction, and queues their replies. Returns those that are still to run alone: all of
    /// them, if they are cheaper alone, or if the transaction fails without an effect, perhaps because of only one.
    pub(super) async fn run_neighbours(&mut self, neighbours: Neighbours) -> VecDeque<Neighbour> {
        let Some(merged) = neighbours.merged() else {
            return VecDeque::from_iter(neighbours);
        };
        if self.hides_a_change(&merged).await {
            return VecDeque::from_iter(neighbours);
        }
        match self.transact(&Arc::new(merged), None).await {
            Ok(replies) => neighbours.replies(replies).into_iter().for_each(|reply| self.output.push(reply)),
            Err(NotCommitted::Failed(failure)) if failure.code() == Code::InDoubt => {
                for neighbour in neighbours {
                    self.run_by_key(neighbour.before).await;
                    self.output.push(Reply::Error(failure.clone()));
                }
            }
            Err(_) => return VecDeque::from_iter(neighbours),
        }
        VecDeque::new()
    }

    pub(super) async fn run_neighbour(&mut self, neighbour: Neighbour) {
        let is_exec = neighbour.is_exec();
        let reply = if is_exec {
            self.exec_alone(neighbour.batch, None).await
        } else {
            self.run_alone(neighbour.name, neighbour.batch).await
        };
        self.output.push(reply);
    }

    /// The reply to the one command of a batch.
    async fn run_alone(&mut self, name: &str, batch: Batch) -> Reply {
        match self.run_atomically(name, batch, None).await {
            Ok(Ran::Replies(mut replies)) => replies.pop().unwrap_or_default(),
            Ok(Ran::Touched) => Reply::NilArray,
            Ok(Ran::ByKey(Batch { calls, mut shapes, .. })) => {
                let is_transaction = false;
                let mut replies = self.run(calls, is_transaction).await.into_iter();
                shapes.pop().map(|shape| shape.reply(&mut replies)).unwrap_or_default()
            }
            Err(failure) => Reply::Error(failure),
        }
    }

    /// Runs a batch as a transaction. Returns it unrun, as `ByKey`, if it has one key, or if it can't be a transaction and
    /// the settings allow running it key by key.
    async fn run_atomically(&mut self, name: &str, batch: Batch, watched: Option<&Watched>) -> Result<Ran, Failure> {
        let mut placement = self.place(name, &batch, watched).await?;
        let batch = Arc::new(batch);
        if placement == Placement::Transaction {
            match self.transact(&batch, watched).await {
                Ok(replies) => return Ok(Ran::Replies(replies)),
                Err(NotCommitted::Touched) => return Ok(Ran::Touched),
                Err(NotCommitted::Failed(failure)) => {
                    if failure.is_over_a_limit() {
                        self.count_refusal(name);
                    }
                    return Err(failure);
                }
                Err(NotCommitted::TooLarge(cause)) => {
                    let bucket = self.database(Access::Read).await?.bucket;
                    placement =
                        self.counted(name, &bucket, batch.without_transaction(watched, self.rules(&bucket), &cause));
                }
            }
        }
        match placement {
            Placement::Refused(failure) => Err(failure),
            Placement::ByKey | Placement::Transaction => Ok(Ran::ByKey(Arc::unwrap_or_clone(batch))),
        }
    }

    /// Returns one reply for each command.
    pub(super) async fn transact(
        &mut self,
        batch: &Arc<Batch>,
        watched: Option<&Watched>,
    ) -> Result<Vec<Reply>, NotCommitted> {
        let access = if batch.writes() { Access::Write } else { Access::Read };
        let committed = self.database(access).await?.transact(batch, watched).await?;
        if let Some(watched) = &mut self.watched {
            watched.observe_commit(&committed);
        }
        let (hits, misses) = batch.hits_and_misses(&committed.replies);
        let mut stats = self.shared.stats.lock();
        stats.hits += hits;
        stats.misses += misses;
        Ok(committed.replies)
    }

    pub(super) fn discard(&mut self) -> Result<Shape, Failure> {
        if self.transaction.take().is_none() {
            return Err("ERR DISCARD without MULTI".into());
        }
        self.unwatch();
        Ok(Shape::Ready(Reply::Ok))
    }

    pub(super) fn unwatch(&mut self) {
        self.watched = None;
        self.watch_failure = None;
    }

    /// Whether an `EXEC` may wait for the commands that follow it, to share their commit.
    pub(super) async fn is_exec_a_neighbour(&self) -> bool {
        self.transaction.as_ref().is_some_and(|transaction| !transaction.has_failed)
            && self.watched.is_none()
            && self.watch_failure.is_none()
            && self.database(Access::Read).await.is_ok_and(|database| has_transactions(&database.bucket))
    }

    pub(super) async fn exec(&mut self) {
        let is_neighbour = self.is_exec_a_neighbour().await;
        let Some(transaction) = self.transaction.take() else {
            return self.batch.shapes.push(Shape::Ready(Reply::Error("ERR EXEC without MULTI".into())));
        };
        if is_neighbour {
            return self.add_neighbour("exec", transaction.queued).await;
        }
        self.flush().await;
        let reply = self.run_transaction(transaction).await;
        self.unwatch();
        self.output.push(reply);
    }

    /// Runs the commands that were queued since `MULTI`, and returns the reply to `EXEC`:
    ///
    /// - `EXECABORT` if nothing was written because of an error;
    /// - `INDOUBT` if a transaction may have committed;
    /// - a nil array if a watched key may have changed;
    /// - otherwise an array with the reply of each command.
    async fn run_transaction(&mut self, transaction: Transaction) -> Reply {
        if transaction.has_failed {
            return aborted(" previous errors.");
        }
        if let Some(Failure(cause)) = &self.watch_failure {
            self.count_refusal("exec");
            return aborted(&format!(" its WATCH: {cause}"));
        }
        let watched = self.watched.take();
        if watched.as_ref().is_some_and(|watched| watched.is_touched) {
            return Reply::NilArray;
        }
        self.exec_alone(transaction.queued, watched).await
    }

    async fn exec_alone(&mut self, batch: Batch, watched: Option<Watched>) -> Reply {
        match self.run_atomically("exec", batch, watched.as_ref()).await {
            Ok(Ran::Replies(replies)) => Reply::Array(replies),
            Ok(Ran::Touched) => Reply::NilArray,
            Ok(Ran::ByKey(batch)) => {
                self.watched = watched;
                self.exec_by_key(batch).await
            }
            Err(failure) if failure.code() == Code::InDoubt => Reply::Error(failure),
            Err(Failure(cause)) => aborted(&format!(": {cause}")),
        }
    }

    /// Runs the calls on each key as one operation. With a `WATCH`, there is only the watched key.
    async fn exec_by_key(&mut self, Batch { mut calls, shapes, .. }: Batch) -> Reply {
        if let Some(watched) = &mut self.watched {
            // This makes the writes conditional on the version that `WATCH` has read.
            watched.is_executing = true;
            // Even a transaction without calls must find out whether the key has changed.
            if calls.is_empty()
                && let Ok(read) = Call::new("exists", Vec::new())
            {
                calls.extend(watched.keys().map(|key| (key.clone(), read.clone())));
            }
        }
        let is_transaction = true;
        let replies = self.run(calls, is_transaction).await;
        // The run itself may have found that the watched key has another version.
        if self.watched.as_ref().is_some_and(|watched| watched.is_touched) {
            return Reply::NilArray;
        }
        if let Some(Reply::Error(Failure(cause))) = replies.first()
            && replies.iter().all(Reply::is_over_a_limit)
        {
            return aborted(&format!(": {cause}"));
        }
        let mut replies = replies.into_iter();
        Reply::Array(shapes.into_iter().map(|shape| shape.reply(&mut replies)).collect())
    }
}

pub(super) fn has_transactions(bucket: &Bucket) -> bool {
    bucket.is_linearizable() && bucket.atomicity() == RedisAtomicity::Strict
}

fn aborted(cause: &str) -> Reply {
    Reply::Error(format!("EXECABORT Transaction discarded because of{cause}").into())
}
