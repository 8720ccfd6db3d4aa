//! Runs the commands of a pipeline in their order (REDIS.md, "Pipelines").

use std::collections::VecDeque;
use std::iter;
use std::sync::Arc;

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::TRANSACTION_KEYS_MAX;
use cartwheel::message::Access;
use cartwheel_redis::{Batch, Code, Failure, Neighbour, NotCommitted, Reply, Run, Shape, errors};
use tokio::time::Instant;

use super::transaction::has_transactions;
use super::{Session, TIMEOUT};

/// The commands of an earlier batch that have not run. Each step is a batch of its own, with its own deadline and check
/// of the memory.
#[derive(Default)]
pub(super) struct Leftover {
    steps: VecDeque<Step>,
    /// The words and the bytes of the whole batch.
    pub words: usize,
    pub bytes: usize,
    /// Whether a step has failed after most of its time. The next ones would each take as long.
    is_late: bool,
}

enum Step {
    /// Plain commands that are not cut into runs yet.
    Plain(Batch),
    Run(Run),
    /// An atomic command that shares no commit, without the plain commands before it.
    Alone(Neighbour),
}

impl Session<'_> {
    pub fn has_leftover(&self) -> bool {
        !self.leftover.steps.is_empty()
    }

    /// Runs all commands so far, and queues their replies.
    pub(super) async fn flush(&mut self) {
        self.run_batch().await;
        while self.has_leftover() {
            self.deadline = Instant::now() + TIMEOUT;
            Box::pin(self.run_leftover()).await;
        }
    }

    /// Runs the neighbours and the batch as far as they run together, and queues their replies. The later commands are
    /// left over for [`Self::run_leftover`]. Does nothing while an earlier batch has such commands.
    pub async fn run_batch(&mut self) {
        if self.has_leftover() {
            return;
        }
        let mut batch = std::mem::take(&mut self.batch);
        if self.neighbours.is_empty() && batch.is_on_one_key(None) && !self.hides_a_change(&batch).await {
            return self.run_by_key(batch).await;
        }
        if !self.neighbours.is_empty() && failpoints::is_planted(PlantedBug::OvertakeAPendingTransaction) {
            let mut replies = self.run(std::mem::take(&mut batch.calls), false).await.into_iter();
            batch.shapes = batch.shapes.into_iter().map(|shape| Shape::Ready(shape.reply(&mut replies))).collect();
        }
        self.leftover = Leftover { words: batch.words, bytes: batch.bytes, ..Leftover::default() };
        let neighbours = std::mem::take(&mut self.neighbours);
        for mut neighbour in Box::pin(self.run_neighbours(neighbours)).await {
            self.leave_plain(std::mem::take(&mut neighbour.before));
            self.leftover.steps.push_back(Step::Alone(neighbour));
        }
        self.leave_plain(batch);
        Box::pin(self.run_leftover()).await;
    }

    fn leave_plain(&mut self, batch: Batch) {
        if !batch.shapes.is_empty() {
            self.leftover.steps.push_back(Step::Plain(batch));
        }
    }

    /// Runs the steps that are left over, up to the first one that uses a key.
    pub async fn run_leftover(&mut self) {
        let errors_before = self.output.errors;
        while let Some(step) = self.leftover.steps.pop_front() {
            match step {
                Step::Plain(batch) if batch.calls.is_empty() => {
                    self.run_by_key(batch).await;
                    continue;
                }
                Step::Plain(batch) | Step::Run(Run::ByKey(batch) | Run::Shared(batch)) if self.leftover.is_late => {
                    self.fail_all(batch, errors::TOO_LATE.into());
                    continue;
                }
                Step::Plain(batch) if self.keeps_order().await => {
                    self.run_next(batch.into_runs(TRANSACTION_KEYS_MAX));
                    continue;
                }
                Step::Plain(batch) | Step::Run(Run::ByKey(batch) | Run::Shared(batch))
                    if self.hides_a_change(&batch).await =>
                {
                    self.run_next(batch.into_commands().into_iter().map(Run::ByKey).collect());
                    continue;
                }
                Step::Plain(batch) | Step::Run(Run::ByKey(batch)) => self.run_by_key(batch).await,
                Step::Run(Run::Shared(batch)) => self.run_shared(batch).await,
                Step::Alone(neighbour) => self.run_neighbour(neighbour).await,
            }
            break;
        }
        self.leftover.is_late |= self.output.errors > errors_before && self.has_little_time();
    }

    fn has_little_time(&self) -> bool {
        self.deadline < Instant::now() + TIMEOUT / 2
    }

    async fn keeps_order(&self) -> bool {
        !failpoints::is_planted(PlantedBug::RunAPipelineInParallel)
            && self.database(Access::Read).await.is_ok_and(|database| has_transactions(&database.bucket))
    }

    /// Whether the database's history could lack a write, if these commands ran as one.
    pub(super) async fn hides_a_change(&self, batch: &Batch) -> bool {
        batch.may_overwrite_itself()
            && Box::pin(self.database(Access::Read)).await.is_ok_and(|database| database.bucket.has_history())
    }

    fn run_next(&mut self, runs: Vec<Run>) {
        for run in runs.into_iter().rev() {
            self.leftover.steps.push_front(Step::Run(run));
        }
    }

    async fn run_shared(&mut self, batch: Batch) {
        let batch = Arc::new(batch);
        match self.transact(&batch, None).await {
            Ok(replies) => {
                for reply in replies {
                    self.output.push(reply);
                }
            }
            Err(NotCommitted::Failed(failure)) if failure.code() == Code::InDoubt => {
                self.fail_all(Arc::unwrap_or_clone(batch), failure);
            }
            // Perhaps only one of the commands is at fault.
            Err(_) => {
                self.leftover.is_late |= self.has_little_time();
                self.run_next(Arc::unwrap_or_clone(batch).into_keys().into_iter().map(Run::ByKey).collect());
            }
        }
    }

    /// Runs the calls on each key as one operation, all keys in parallel, and queues the replies.
    pub(super) async fn run_by_key(&mut self, Batch { calls, shapes, .. }: Batch) {
        let is_transaction = false;
        let mut replies = self.run(calls, is_transaction).await.into_iter();
        for shape in shapes {
            self.output.push(shape.reply(&mut replies));
        }
    }

    fn fail_all(&mut self, batch: Batch, failure: Failure) {
        for shape in batch.shapes {
            self.output.push(shape.reply(&mut iter::repeat(Reply::Error(failure.clone()))));
        }
    }
}
