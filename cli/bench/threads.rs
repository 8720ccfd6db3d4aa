//! The threads of a benchmark. Each has its own event loop, connections, workers and recorder.

use std::sync::Arc;
use std::thread;

use cartwheel_client::{Bucket, Client, Context, Error, RequestCounts};
use futures::future::{join_all, try_join_all};
use futures::stream::{self, StreamExt, TryStreamExt};
use tokio::sync::{mpsc, oneshot, watch};

use super::keys::{KeySpace, OwnKeys};
use super::recorder::{Recorder, SharedRecorder};
use super::schedule::Schedule;
use super::worker::Worker;
use super::workload::Workload;
use crate::connection::{self, Target};
use crate::error::failure::Failure;

/// The threads end when this is dropped, unless they measure.
pub struct Threads {
    recorders: Vec<SharedRecorder>,
    /// Each thread sends the outcome of its load phase.
    loaded: mpsc::Receiver<Result<(), Failure>>,
    schedule: watch::Sender<Option<Arc<Schedule>>>,
    sent: Vec<oneshot::Receiver<RequestCounts>>,
}

struct Share {
    target: Target,
    workload: Arc<Workload>,
    space: KeySpace,
    /// The numbers of the thread's connections.
    connections: Vec<u32>,
    recorder: SharedRecorder,
}

impl Threads {
    /// Starts the threads, which connect, and load their keys.
    pub fn start(target: &Target, workload: &Arc<Workload>, space: &KeySpace) -> Result<Self, Failure> {
        let (is_loaded, loaded) = mpsc::channel(workload.threads as usize);
        let mut own = Self { recorders: Vec::new(), loaded, schedule: watch::Sender::new(None), sent: Vec::new() };
        for number in 0..workload.threads {
            let share = Share {
                target: target.clone(),
                workload: Arc::clone(workload),
                space: space.clone(),
                connections: (number..workload.connections).step_by(workload.threads as usize).collect(),
                recorder: SharedRecorder::default(),
            };
            let ((ended, sent), is_loaded, schedule) =
                (oneshot::channel(), is_loaded.clone(), own.schedule.subscribe());
            own.recorders.push(share.recorder.clone());
            own.sent.push(sent);
            // A send fails only if the run has dropped its receivers.
            let work = move || match connection::block_on(share.run(&is_loaded, schedule)) {
                Ok(counts) => _ = ended.send(counts),
                Err(failure) => _ = is_loaded.try_send(Err(failure)),
            };
            thread::Builder::new().name("bench".to_owned()).spawn(work).map_err(|cause| Failure::Runtime { cause })?;
        }
        Ok(own)
    }

    /// Waits until all threads have loaded their keys, or one has failed.
    pub async fn loaded(&mut self) -> Result<(), Failure> {
        for _ in &self.recorders {
            self.loaded.recv().await.transpose()?;
        }
        Ok(())
    }

    pub fn begin(&self, schedule: &Arc<Schedule>) {
        self.schedule.send_replace(Some(Arc::clone(schedule)));
    }

    pub fn recorders(&self) -> &[SharedRecorder] {
        &self.recorders
    }

    /// Waits for the last operations. Returns all that the threads have recorded, and sent during the measurement.
    pub async fn ended(self) -> (Recorder, RequestCounts) {
        let (mut all, mut sent) = (Recorder::default(), RequestCounts::default());
        for counts in join_all(self.sent).await.into_iter().flatten() {
            sent.requests += counts.requests;
            sent.hedges += counts.hedges;
            sent.pings += counts.pings;
        }
        for recorder in &self.recorders {
            all.add(&recorder.lock());
        }
        (all, sent)
    }
}

impl Share {
    async fn run(
        self,
        is_loaded: &mpsc::Sender<Result<(), Failure>>,
        mut schedule: watch::Receiver<Option<Arc<Schedule>>>,
    ) -> Result<RequestCounts, Failure> {
        let (clients, workers) = tokio::select! {
            biased;
            () = is_loaded.closed() => return Ok(RequestCounts::default()),
            prepared = self.prepare() => prepared?,
        };
        // The channel has room for all threads.
        let _ = is_loaded.try_send(Ok(()));
        let Ok(Some(schedule)) = schedule.wait_for(Option::is_some).await.map(|found| found.clone()) else {
            return Ok(RequestCounts::default());
        };
        let before = Vec::from_iter(clients.iter().map(Client::request_counts));
        let loops = workers.into_iter().map(|worker| worker.work(&self.workload, &schedule, &self.recorder));
        // Opt out of the cooperative budget of tokio 1.55, which all futures of a `join_all` share: with thousands of
        // workers in one task, some would wait for seconds.
        tokio::task::unconstrained(join_all(loops)).await;
        Ok(sent_since(&clients, &before))
    }

    /// Connects, creates `depth` workers for each connection, and loads their keys.
    async fn prepare(&self) -> Result<(Vec<Client>, Vec<Worker>), Failure> {
        let Self { target, workload, space, .. } = self;
        let connections = self.connections.iter().map(|number| connect(target, *number, workload.direct));
        let (clients, mut workers) = (try_join_all(connections).await?, Vec::new());
        for (connection, client) in self.connections.iter().zip(&clients) {
            for number in (u64::from(*connection)..workload.workers()).step_by(workload.connections as usize) {
                workers.push(async move {
                    let own = || space.share(number, workload.workers());
                    let mut worker = Worker::new(client.bucket(&workload.bucket), space.clone(), own());
                    if workload.loads_first() {
                        worker.contexts = load(&worker.bucket, space, own(), workload).await?;
                    }
                    Ok::<_, Error>(worker)
                });
            }
        }
        let workers = try_join_all(workers).await?;
        Ok((clients, workers))
    }
}

/// The messages that all clients have sent since the counts in `before` were taken.
fn sent_since(clients: &[Client], before: &[RequestCounts]) -> RequestCounts {
    let mut sent = RequestCounts::default();
    for (client, before) in clients.iter().zip(before) {
        let after = client.request_counts();
        sent.requests += after.requests - before.requests;
        sent.hedges += after.hedges - before.hedges;
        sent.pings += after.pings - before.pings;
    }
    sent
}

/// Picks one endpoint round-robin, and keeps the others for failover. A `direct` client connects to all nodes.
async fn connect(target: &Target, number: u32, direct: bool) -> Result<Client, Failure> {
    let mut endpoints = target.endpoints.clone();
    let count = endpoints.len().max(1);
    endpoints.rotate_left(usize::try_from(number).unwrap_or(0) % count);
    let builder = target.builder(&endpoints)?;
    let builder = if direct { builder.follow_layout() } else { builder.connections(1) };
    Ok(builder.build().await?)
}

/// Writes a worker's share of the keys, or reads the keys of an earlier run. Returns the keys' contexts in key order,
/// or no contexts if the workload overwrites nothing.
async fn load(bucket: &Bucket, space: &KeySpace, mut own: OwnKeys, workload: &Workload) -> Result<Vec<Context>, Error> {
    // The last key is loaded last, so if the last key exists, all keys exist.
    let is_loaded = match workload.names {
        None => false,
        Some(_) => !bucket.get(space.name(own.last())).await?.is_absent(),
    };
    if is_loaded && !workload.replaces() {
        return Ok(Vec::new());
    }
    let mut random = space.random(own.first());
    let contexts = (0..own.count()).map(|_| {
        let (_, number) = own.next();
        let (name, value) = (space.name(number), workload.values.any(&mut random));
        async move {
            if is_loaded {
                Ok(bucket.get(name).await?.context)
            } else {
                Ok(bucket.put(name, value).send().await?.context)
            }
        }
    });
    let depth = workload.load_depth();
    stream::iter(contexts).buffered(depth).try_collect().await
}
