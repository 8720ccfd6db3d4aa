//! Run of a benchmark: connections, the load phase, and the concurrent workers.

use std::cell::RefCell;
use std::time::Duration;

use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::client::{RequestError, StatusDescription};
use cartwheel_client::{Bucket, Client, Context, Error, RequestCounts};
use futures::future::{join, join_all, try_join_all};
use futures::stream::{self, StreamExt, TryStreamExt};

use super::intervals::Intervals;
use super::keys::{KeySpace, OwnKeys};
use super::recorder::Recorder;
use super::report::{Measured, Report};
use super::schedule::Schedule;
use super::worker::Worker;
use super::workload::{Cleanup, Workload};
use crate::connection::Target;
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::policy::{default_policy, policy};
use crate::process_time;

/// Default bucket of the benchmark, separate from the buckets with real data.
pub const OWN_BUCKET: &str = "cartwheel-bench";

pub async fn run(
    target: &Target,
    workload: &Workload,
    intervals: Intervals,
    note: impl Fn(&str),
) -> Result<Report, Failure> {
    let client = target.connect().await?;
    let policy = bucket(&client, workload).await?;
    let space = KeySpace::new(workload.prefix(), workload.keys, workload.zipf);
    if workload.cleanup == Cleanup::Bucket {
        // An interrupted run leaves its bucket behind, so the user needs its name.
        note(&format!("created the bucket {}", policy.name));
    }
    let report = load_and_measure(target, workload, (&client, &policy), &space, intervals, &note).await;
    note(&workload.cleanup.perform(&client, &policy, space.prefix()).await);
    report
}

async fn load_and_measure(
    target: &Target,
    workload: &Workload,
    (client, policy): (&Client, &Policy),
    space: &KeySpace,
    intervals: Intervals,
    note: impl Fn(&str),
) -> Result<Report, Failure> {
    check_values(workload, policy)?;
    let nodes = Nodes::of(client, target).await?;
    let connections = (0..workload.connections).map(|number| connection(target, number, workload.direct));
    let clients = try_join_all(connections).await?;
    let mut workers = workers(&clients, workload, space);
    if workload.loads_first() {
        let verb = workload.names.as_ref().map_or("writing", |_| "finding or writing");
        note(&format!("{verb} {} keys", workload.keys));
        load_all(workload, space, &mut workers).await?;
    }
    note(&format!("{} for {:?}", workload.mix.name, workload.length));
    let (before, own_before) = (nodes.status().await, process_time::cpu_us());
    let sent_before: Vec<RequestCounts> = clients.iter().map(Client::request_counts).collect();
    let (recorder, elapsed) = measure(workload, workers, intervals).await?;
    let own_after = process_time::cpu_us();
    let sent = sent_since(&clients, &sent_before);
    drop(clients);
    let after = nodes.status().await;
    Ok(Report::new(
        workload,
        policy,
        &recorder,
        Measured {
            elapsed,
            nodes: nodes.count(),
            sent,
            client_cpu_us: own_after.saturating_sub(own_before),
            server_cpu_us: after.cpu_us_since(&before),
            file_systems: after.file_systems(),
        },
    ))
}

/// Returns the policy of the benchmark's bucket, and creates the bucket if it is the benchmark's own.
async fn bucket(client: &Client, workload: &Workload) -> Result<Policy, Failure> {
    let is_own = workload.bucket == OWN_BUCKET || workload.cleanup == Cleanup::Bucket;
    match policy(client, &workload.bucket).await {
        Err(error) if is_own && is_unknown(&error) => {
            Ok(client.create_bucket(default_policy(&workload.bucket)).await?)
        }
        known => Ok(known?),
    }
}

/// Rejects values over the bucket's limit: the run would only measure refusals.
fn check_values(workload: &Workload, policy: &Policy) -> Result<(), UsageError> {
    let (len, limit) = (workload.values.len(), policy.value_len_max);
    if u32::try_from(len).is_ok_and(|len| len <= limit) {
        Ok(())
    } else {
        Err(UsageError::LongValues { len, limit, bucket: policy.name.clone() })
    }
}

fn is_unknown(error: &Error) -> bool {
    matches!(error.refusal(), Some(RequestError::UnknownBucket { .. }))
}

/// Creates the workers, with one connection per `depth` workers.
fn workers(clients: &[Client], workload: &Workload, space: &KeySpace) -> Vec<Worker> {
    let total = workload.workers();
    let workers = (0..total).zip(clients.iter().cycle());
    let workers = workers.map(|(number, client)| {
        let own = space.share(number, total);
        Worker::new(client.bucket(&workload.bucket), space.clone(), own)
    });
    workers.collect()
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
async fn connection(target: &Target, number: u32, direct: bool) -> Result<Client, Failure> {
    let mut endpoints = target.endpoints.clone();
    let count = endpoints.len().max(1);
    endpoints.rotate_left(usize::try_from(number).unwrap_or(0) % count);
    let builder = target.builder(&endpoints)?;
    let builder = if direct { builder.follow_layout() } else { builder.connections(1) };
    Ok(builder.build().await?)
}

async fn load_all(workload: &Workload, space: &KeySpace, workers: &mut [Worker]) -> Result<(), Failure> {
    let total = workload.workers();
    let loads = (0..total).zip(workers.iter_mut());
    let loads = loads.map(async |(number, worker)| {
        let own = space.share(number, total);
        worker.contexts = load(&worker.bucket, space, own, workload).await?;
        Ok::<(), Error>(())
    });
    try_join_all(loads).await?;
    Ok(())
}

async fn measure(
    workload: &Workload,
    workers: Vec<Worker>,
    intervals: Intervals,
) -> Result<(Recorder, Duration), Failure> {
    let recorder = RefCell::new(Recorder::default());
    let schedule = Schedule::starting_now(workload.length, workload.rate);
    let pacer = schedule.pace().map_err(|cause| Failure::Runtime { cause })?;
    let loops = workers.into_iter().map(|worker| worker.work(workload, &schedule, &recorder));
    let reports = intervals.report(&schedule, &recorder);
    // Opt out of the cooperative budget of tokio 1.55, which all futures of a `join_all` share: with thousands of
    // workers in one task, some would wait for seconds.
    let (_, reported) = tokio::task::unconstrained(join(join_all(loops), reports)).await;
    reported?;
    let elapsed = schedule.elapsed();
    // If the pacer thread panicked, it stopped releasing operations, so none are counted as due but not started.
    let due = pacer.and_then(|pacer| pacer.join().ok());
    Ok((recorder.into_inner().with_due(due), elapsed))
}
/// Writes a worker's share of the keys, or reads the keys of an earlier run. Returns the keys' contexts in key order,
/// or no contexts if the workload overwrites nothing.
pub async fn load(
    bucket: &Bucket,
    space: &KeySpace,
    mut own: OwnKeys,
    workload: &Workload,
) -> Result<Vec<Context>, Error> {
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

/// Connections to all nodes that reply.
pub struct Nodes {
    clients: Vec<Option<Client>>,
}

/// Status of each node; `None` for a node that did not reply.
pub struct NodesStatus {
    answers: Vec<Option<StatusDescription>>,
}

impl Nodes {
    /// Connects to every member that replies within the timeout.
    pub async fn of(client: &Client, target: &Target) -> Result<Self, Error> {
        let members = client.ring().await?.members.into_iter();
        let clients = members.map(async |member| target.connect_member(&member.client, target.timeout()).await);
        let clients = join_all(clients).await.into_iter().map(Result::ok).collect();
        Ok(Self { clients })
    }

    pub fn count(&self) -> usize {
        self.clients.len()
    }

    pub async fn status(&self) -> NodesStatus {
        let asked = self.clients.iter().map(async |client| match client {
            Some(client) => client.status().await.ok(),
            None => None,
        });
        let answers = join_all(asked).await;
        NodesStatus { answers }
    }
}

impl NodesStatus {
    /// CPU time of all nodes since an earlier status. None if a node did not reply or was restarted in between, because
    /// the sum would be incomplete.
    pub fn cpu_us_since(&self, earlier: &Self) -> Option<u64> {
        let pairs = self.answers.iter().zip(&earlier.answers);
        let spent = pairs.map(|(after, before)| {
            let (after, before) = (after.as_ref()?, before.as_ref()?);
            let same = after.process_id == before.process_id;
            same.then(|| after.cpu_us.saturating_sub(before.cpu_us))
        });
        spent.sum()
    }

    /// The distinct file systems of the nodes' data directories.
    pub fn file_systems(&self) -> Vec<String> {
        let answers = self.answers.iter().flatten();
        let mut file_systems: Vec<String> = answers.map(|status| status.file_system.clone()).collect();
        file_systems.sort();
        file_systems.dedup();
        file_systems
    }
}
