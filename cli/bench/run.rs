//! Run of a benchmark: connections, the load phase, and the concurrent workers.

use std::cell::RefCell;
use std::time::Duration;

use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::client::RequestError;
use cartwheel_client::{Client, Error};
use futures::future::{join, join_all, try_join_all};

use super::cleanup::Cleanup;
use super::cluster_time::Nodes;
use super::intervals::Intervals;
use super::keys::KeySpace;
use super::load::load;
use super::recorder::Recorder;
use super::report::{Measured, Report};
use super::schedule::Schedule;
use super::worker::Worker;
use super::workload::Workload;
use crate::connection::Target;
use crate::failure::Failure;
use crate::policy::{default_policy, policy};
use crate::process_time;
use crate::usage_error::UsageError;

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
    let mut workers = workers(target, workload, space).await?;
    if workload.loads_first() {
        let verb = workload.names.as_ref().map_or("writing", |_| "finding or writing");
        note(&format!("{verb} {} keys", workload.keys));
        load_all(workload, space, &mut workers).await?;
    }
    note(&format!("{} for {:?}", workload.mix.name, workload.length));
    let (before, own_before) = (nodes.status().await, process_time::cpu_us());
    let (recorder, elapsed) = measure(workload, workers, intervals).await?;
    let own_after = process_time::cpu_us();
    let after = nodes.status().await;
    Ok(Report::new(
        workload,
        policy,
        &recorder,
        Measured {
            elapsed,
            nodes: nodes.count(),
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
    match u32::try_from(len).is_ok_and(|len| len <= limit) {
        true => Ok(()),
        false => Err(UsageError::LongValues { len, limit, bucket: policy.name.clone() }),
    }
}

fn is_unknown(error: &Error) -> bool {
    matches!(error.refusal(), Some(RequestError::UnknownBucket { .. }))
}

/// Creates the workers, with one connection per `depth` workers.
async fn workers(target: &Target, workload: &Workload, space: &KeySpace) -> Result<Vec<Worker>, Failure> {
    let connections = (0..workload.connections).map(|number| connection(target, number, workload.direct));
    let clients = try_join_all(connections).await?;
    let total = workload.workers();
    let workers = (0..total).zip(clients.iter().cycle());
    let workers = workers.map(|(number, client)| {
        let own = space.share(number, total);
        Worker::new(client.bucket(&workload.bucket), space.clone(), own)
    });
    Ok(workers.collect())
}

/// Picks one endpoint round-robin, and keeps the others for failover. A `direct` client connects to all nodes.
async fn connection(target: &Target, number: u32, direct: bool) -> Result<Client, Failure> {
    let mut endpoints = target.endpoints.clone();
    let count = endpoints.len().max(1);
    endpoints.rotate_left(usize::try_from(number).unwrap_or(0) % count);
    let builder = target.builder(&endpoints)?;
    let builder = match direct {
        true => builder.follow_layout(),
        false => builder.connections(1),
    };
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
    // Opt out of tokio's cooperative budget: with thousands of workers in one task, some would wait for seconds.
    let (_, reported) = tokio::task::unconstrained(join(join_all(loops), reports)).await;
    reported?;
    let elapsed = schedule.elapsed();
    // If the pacer thread panicked, it stopped releasing operations, so none are counted as due but not started.
    let due = pacer.and_then(|pacer| pacer.join().ok());
    Ok((recorder.into_inner().with_due(due), elapsed))
}
