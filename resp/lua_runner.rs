//! Runs scripts at the node of their connection: on the connection's shard if they are brief, and otherwise aside.

use std::sync::Arc;

use cartwheel::redis::{Failure, Interpreter, ScriptBudget, ScriptLimit, ScriptLimits};
use cartwheel_actors::runtime::Shards;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// The name of the thread for long scripts, which no extension can have.
const THREAD: &str = "@scripts";

pub struct LuaRunner {
    pub interpreter: Arc<dyn Interpreter>,
    pub shards: Arc<dyn Shards>,
}

impl LuaRunner {
    /// Does `work` within the limits of a shard, or else again on the thread for long scripts. Each connection has at
    /// most one job in that thread's queue, and a job is skipped after its `deadline`.
    pub async fn run<T: Send + 'static>(
        &self,
        deadline: Instant,
        work: impl Fn(&dyn Interpreter, &mut ScriptBudget) -> Result<T, ScriptLimit> + Send + 'static,
    ) -> Result<T, Failure> {
        if let Ok(result) = work(&*self.interpreter, &mut ScriptBudget::new(ScriptLimits::ON_A_SHARD)) {
            return Ok(result);
        }
        let interpreter = Arc::clone(&self.interpreter);
        let (sender, outcome) = oneshot::channel();
        let job = move || {
            if !sender.is_closed() {
                let _ = sender.send(work(&*interpreter, &mut ScriptBudget::new(ScriptLimits::ASIDE)));
            }
        };
        self.shards.run_extension(THREAD, Box::new(job));
        match timeout_at(deadline, outcome).await {
            Ok(Ok(outcome)) => Ok(outcome?),
            _ => Err("TRYAGAIN other long scripts at this node have taken the time of this script".into()),
        }
    }
}
