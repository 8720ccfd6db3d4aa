//! Runs scripts at the node of their connection: on the connection's shard if they are brief, and otherwise aside.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel::consensus::register::PortRules;
use cartwheel::ring::layout::Principal;
use cartwheel_actors::runtime::{Clock, Locked, Shards};
use cartwheel_lua::LuaInterpreter;
use cartwheel_redis::{Admission, CommandRules, Failure, Interpreter, ScriptBudget, ScriptLimit, ScriptLimits};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};

/// The name of the thread that waits for the script worker, which no extension can have.
const THREAD: &str = "@scripts";

const NO_TURN: &str = "TRYAGAIN other long scripts at this node have taken the time of this script";

/// The interpreter of scripts, whose time limits count by `clock`.
pub fn lua_interpreter(clock: &Arc<dyn Clock>) -> Arc<dyn Interpreter> {
    let clock = Arc::clone(clock);
    Arc::new(LuaInterpreter::new(move || clock.now()))
}

/// The rules that every node needs, whether or not it serves the Redis port.
pub fn command_rules(clock: &Arc<dyn Clock>) -> Arc<dyn PortRules> {
    Arc::new(CommandRules { interpreter: lua_interpreter(clock) })
}

pub struct LuaRunner {
    pub interpreter: Arc<dyn Interpreter>,
    worker: Arc<dyn Interpreter>,
    shards: Arc<dyn Shards>,
    /// One permit, so that jobs wait in their connections, where they end with their deadlines.
    thread: Arc<Semaphore>,
    /// One permit for each user, which a first run needs to wait for the thread. So the users take turns, and a later run
    /// waits for at most one first run of each user.
    users: Locked<BTreeMap<Principal, Arc<Semaphore>>>,
}

impl LuaRunner {
    pub fn new(interpreter: Arc<dyn Interpreter>, worker: Arc<dyn Interpreter>, shards: Arc<dyn Shards>) -> Self {
        Self { interpreter, worker, shards, thread: Arc::new(Semaphore::new(1)), users: Locked::default() }
    }

    fn queue_of(&self, user: &Principal) -> Arc<Semaphore> {
        let mut users = self.users.lock();
        users.retain(|_, queue| Arc::strong_count(queue) > 1);
        Arc::clone(users.entry(user.clone()).or_insert_with(|| Arc::new(Semaphore::new(1))))
    }

    /// Runs `work` inline within the limits of a shard. If it exceeds them, runs it again with the script worker.
    pub async fn run<T: Send + 'static>(
        &self,
        user: &Principal,
        deadline: Instant,
        admission: &mut Admission,
        work: impl Fn(&dyn Interpreter, &mut ScriptBudget) -> Result<T, ScriptLimit> + Send + 'static,
    ) -> Result<T, Failure> {
        if let Ok(result) = work(&*self.interpreter, &mut ScriptBudget::new(ScriptLimits::ON_A_SHARD)) {
            return Ok(result);
        }
        let mut turn = None;
        let mut start_by = deadline;
        if *admission == Admission::Waiting {
            // The rest of the time is for two runs of this script, and for one of another script in between.
            let now = Instant::now();
            start_by = now + deadline.saturating_duration_since(now) / 4;
            turn = Some(acquire(self.queue_of(user), start_by).await?);
        }
        let permit = acquire(Arc::clone(&self.thread), start_by).await?;
        *admission = Admission::Admitted;
        let worker = Arc::clone(&self.worker);
        let (sender, outcome) = oneshot::channel();
        let job = move || {
            let _ = sender.send(work(&*worker, &mut ScriptBudget::new(ScriptLimits::ASIDE)));
            drop((permit, turn));
        };
        self.shards.run_extension(THREAD, Box::new(job));
        match timeout_at(deadline, outcome).await {
            Ok(Ok(outcome)) => Ok(outcome?),
            _ => Err(NO_TURN.into()),
        }
    }
}

async fn acquire(semaphore: Arc<Semaphore>, deadline: Instant) -> Result<OwnedSemaphorePermit, Failure> {
    match timeout_at(deadline, semaphore.acquire_owned()).await {
        Ok(Ok(permit)) => Ok(permit),
        _ => Err(NO_TURN.into()),
    }
}
