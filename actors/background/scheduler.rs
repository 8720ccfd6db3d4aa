//! The actor that admits the steps of all background jobs. The logic is in `src/background/`.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, SpawnHandle, Supervised};
use cartwheel::background::{Grant, JobProgress, Paused, Scheduler, StepReport};
use cartwheel::message::client::{JobKind, Jobs, JobsDescription, RequestError};
use tokio::sync::oneshot;

use crate::bridge::Call;
use crate::runtime::{StoreRebuild, post};
use crate::shard::ShardDispatcher;

/// The polling interval of a job that waits for `jobs resume`.
pub(crate) const RESUME_POLL: Duration = Duration::from_millis(500);

type Waiter = oneshot::Sender<Result<Permit, Paused>>;

pub struct SchedulerActor {
    shards: Arc<ShardDispatcher>,
    rebuild: Arc<StoreRebuild>,
    scheduler: Scheduler<Waiter>,
    timer: Option<SpawnHandle>,
}

/// A job's handle on the scheduler. A job waits for each permit, so jobs can't flood the scheduler's mailbox.
#[derive(Clone)]
pub struct SchedulerHandle(pub Addr<SchedulerActor>);

/// The permission for one step of a job. The step ends when the permit is dropped.
pub struct Permit {
    pub grant: Grant,
    report: Option<StepReport>,
    scheduler: Addr<SchedulerActor>,
}

#[derive(Message)]
#[rtype(result = "()")]
enum Input {
    Request(JobKind, Waiter),
    Finish(u64, Option<StepReport>),
    Progress(JobKind, JobProgress),
    WaitsFor(JobKind, Option<String>),
    StoreBytes(u64),
}

impl SchedulerHandle {
    /// Waits until a job may take a step.
    pub async fn admit(&self, kind: JobKind) -> Result<Permit, Paused> {
        loop {
            let (waiter, answer) = oneshot::channel();
            post(&self.0, Input::Request(kind, waiter));
            match answer.await {
                Ok(answer) => return answer,
                // The scheduler has restarted.
                Err(_) => tokio::time::sleep(RESUME_POLL).await,
            }
        }
    }

    pub fn set_progress(&self, kind: JobKind, progress: JobProgress) {
        post(&self.0, Input::Progress(kind, progress));
    }

    /// Tells operators what a job is waiting for between steps; `None` if the job has nothing to do.
    pub fn set_wait(&self, kind: JobKind, waits_for: Option<String>) {
        post(&self.0, Input::WaitsFor(kind, waits_for));
    }

    /// Sets the estimated size of all records, on which the rate of the scrub depends.
    pub fn set_store_bytes(&self, bytes: u64) {
        post(&self.0, Input::StoreBytes(bytes));
    }

    pub fn set_idle(&self, kind: JobKind) {
        self.set_progress(kind, JobProgress::default());
        self.set_wait(kind, None);
    }
}

impl Permit {
    /// Ends a step that has processed records.
    pub fn finish(mut self, report: StepReport) {
        self.report = Some(report);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        post(&self.scheduler, Input::Finish(self.grant.step, self.report));
    }
}

impl SchedulerActor {
    pub fn new(shards: Arc<ShardDispatcher>, rebuild: Arc<StoreRebuild>, scrub_bytes_per_second: u64) -> Self {
        Self { shards, rebuild, scheduler: Scheduler::new(scrub_bytes_per_second), timer: None }
    }

    fn dispatch(&mut self, context: &mut Context<Self>) {
        self.scheduler.configure(self.shards.ring.read().job_settings());
        self.scheduler.cancel(Waiter::is_closed);
        let now = self.shards.clock.now();
        while let Some((waiter, grant)) = self.scheduler.next(now) {
            let (report, scheduler) = (None, context.address());
            // If the job has stopped waiting, the permit is dropped, which ends the step.
            let _ = waiter.send(grant.map(|grant| Permit { grant, report, scheduler }));
        }
        if let Some(timer) = self.timer.take() {
            context.cancel_future(timer);
        }
        let wake = |actor: &mut Self, context: &mut Context<Self>| {
            actor.timer = None;
            actor.dispatch(context);
        };
        self.timer = self.scheduler.wake_in(now).map(|wait| context.run_later(wait, wake));
    }
}

impl Actor for SchedulerActor {
    type Context = Context<Self>;
}

impl Supervised for SchedulerActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.scheduler.clear();
        self.timer = None;
    }
}

impl Handler<Input> for SchedulerActor {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Self::Context) {
        match input {
            Input::Request(kind, waiter) => self.scheduler.request(kind, waiter),
            Input::Finish(step, report) => {
                let (local, now) = (self.shards.client_load(), self.shards.clock.now());
                self.scheduler.finish(step, report, local, now);
            }
            Input::Progress(kind, progress) => return self.scheduler.set_progress(kind, progress),
            Input::StoreBytes(bytes) => self.scheduler.set_store_bytes(bytes),
            Input::WaitsFor(kind, waits_for) => return self.scheduler.set_wait(kind, waits_for),
        }
        self.dispatch(context);
    }
}

impl Handler<Call<Jobs>> for SchedulerActor {
    type Result = Result<JobsDescription, RequestError>;

    fn handle(&mut self, _: Call<Jobs>, context: &mut Self::Context) -> Self::Result {
        self.dispatch(context);
        let now = self.shards.clock.now();
        let kinds = JobKind::ALL.into_iter().filter(|kind| kind.is_in_lists());
        let erased_before = self.rebuild.compaction().and_then(|state| state.erased_before);
        Ok(JobsDescription {
            node: self.shards.node,
            jobs: kinds.map(|kind| self.scheduler.describe(kind, now)).collect(),
            index: Some(self.scheduler.describe(JobKind::Index, now)),
            compaction: Some(self.scheduler.describe(JobKind::Compaction, now)),
            erased_before_ms: erased_before.map(|time| time.0),
            is_erasing: self.shards.ring.read().erase_before() > erased_before,
        })
    }
}
