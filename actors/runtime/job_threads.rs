//! The threads among which the drainers and the indexer spread their buckets.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;

use cartwheel::key::BucketId;
use futures::FutureExt;
use tokio::sync::oneshot;

use super::Shards;

/// The shards do most of a job's work, which is gets and puts.
const SHARDS_PER_THREAD: u16 = 2;

#[derive(Clone)]
pub struct JobThreads {
    threads: Arc<dyn Shards>,
    count: u16,
}

impl JobThreads {
    pub(crate) fn beside(threads: Arc<dyn Shards>, shards: u16) -> Self {
        Self { threads, count: shards.div_ceil(SHARDS_PER_THREAD).max(1) }
    }

    pub fn count(&self) -> usize {
        self.count.into()
    }

    /// Runs work on the thread of a bucket. Dropping the call ends the work, and a panic of the work goes on in the
    /// caller, whose supervisor handles it.
    pub async fn run<T, Work>(&self, bucket: BucketId, begin: impl FnOnce() -> Work + Send + 'static) -> T
    where
        T: Send + 'static,
        Work: Future<Output = T> + 'static,
    {
        let (mut reply, outcome) = oneshot::channel();
        let spawn = move || {
            actix_rt::spawn(async move {
                tokio::select! {
                    biased;
                    () = reply.closed() => {}
                    outcome = AssertUnwindSafe(Box::pin(begin())).catch_unwind() => drop(reply.send(outcome)),
                }
            });
        };
        // The lowest digits of an id choose the node of its jobs, and the highest bits are flags.
        self.threads.run_job((bucket.0 >> 8) as u16 % self.count, Box::new(spawn));
        match outcome.await {
            Ok(outcome) => outcome.unwrap_or_else(|panic| resume_unwind(panic)),
            // The node is stopping, and the caller's thread with it.
            Err(_) => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::runtime::ArbiterShards;

    #[test]
    fn buckets_run_on_several_threads_and_a_panic_reaches_the_caller() {
        actix_rt::System::new().block_on(async {
            let threads = JobThreads::beside(Arc::new(ArbiterShards::default()), 8);
            let mut names = BTreeSet::new();
            for id in 0..16 {
                names.insert(
                    threads.run(BucketId(id << 8), || async { format!("{:?}", std::thread::current().id()) }).await,
                );
            }
            assert_eq!(names.len(), 4);
            let failing = threads.run::<(), _>(BucketId(0), || async { panic!("planned") });
            assert!(AssertUnwindSafe(failing).catch_unwind().await.is_err());
        });
    }
}
