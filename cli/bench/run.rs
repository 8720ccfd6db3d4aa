//! Run of a benchmark: its bucket, the load phase, the measurement, and the cleanup.

use std::sync::Arc;

use cartwheel::bucket::Bucket as Policy;
use cartwheel::message::client::RequestError;
use cartwheel_client::{Client, Error};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::intervals::{Intervals, Second};
use super::keys::KeySpace;
use super::nodes::Nodes;
use super::report::{Measured, Report};
use super::schedule::Schedule;
use super::threads::Threads;
use super::workload::{Cleanup, Workload};
use crate::connection::Target;
use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::policy::policy;
use crate::process_time;

/// The exit code of a command that SIGINT has ended.
pub const INTERRUPTED: u8 = 130;

pub async fn run(
    target: &Target,
    workload: &Arc<Workload>,
    intervals: Intervals,
    note: impl Fn(&str),
) -> Result<Report, Failure> {
    let client = target.connect().await?;
    let policy = bucket(&client, workload).await?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(|cause| Failure::Runtime { cause })?;
    let space = KeySpace::new(workload.prefix(), workload.keys, workload.zipf).in_groups(workload.mix.group_len());
    if workload.cleanup == Cleanup::Bucket {
        // A killed run leaves its bucket behind, so the user needs its name.
        note(&format!("created the bucket {}", policy.name));
    }
    let report =
        load_and_measure(target, workload, (&client, &policy), &space, (intervals, &mut interrupt), &note).await;
    tokio::select! {
        biased;
        outcome = workload.cleanup.perform(&client, &policy, space.prefix()) => note(&outcome),
        _ = interrupt.recv() => note(&format!("the keys {}* may remain in the bucket {}", space.prefix(), policy.name)),
    }
    report
}

async fn load_and_measure(
    target: &Target,
    workload: &Arc<Workload>,
    (client, policy): (&Client, &Policy),
    space: &KeySpace,
    (intervals, interrupt): (Intervals, &mut Signal),
    note: impl Fn(&str),
) -> Result<Report, Failure> {
    check_values(workload, policy)?;
    let nodes = Nodes::of(client, target).await?;
    if workload.loads_first() {
        let verb = workload.names.as_ref().map_or("writing", |_| "finding or writing");
        note(&format!("{verb} {} keys", workload.keys));
    }
    let mut threads = Threads::start(target, workload, space)?;
    tokio::select! {
        biased;
        loaded = threads.loaded() => loaded?,
        _ = interrupt.recv() => {
            note("interrupted before the measurement began");
            return Err(Failure::Exited(INTERRUPTED));
        }
    }
    note(&format!("{} for {:?}", workload.mix.name, workload.length));
    let (before, own_before) = (nodes.status().await, process_time::cpu_us());
    let schedule = Arc::new(Schedule::starting_now(workload.length, workload.rate));
    let pacer = schedule.pace().map_err(|cause| Failure::Runtime { cause })?;
    threads.begin(&schedule);
    let recorders = threads.recorders().to_vec();
    let (mut each_second, is_interrupted) = intervals.report(&schedule, &recorders, interrupt).await?;
    let (recorder, sent) = threads.ended().await;
    Second::add_late(&mut each_second, &recorders);
    let (elapsed, own_after) = (schedule.elapsed(), process_time::cpu_us());
    // If the pacer thread panicked, it stopped releasing operations, so none are counted as due but not started.
    let due = pacer.and_then(|pacer| pacer.join().ok());
    let after = nodes.status().await;
    Ok(Report::new(
        workload,
        policy,
        &recorder.with_due(due),
        Measured {
            elapsed,
            is_interrupted,
            each_second,
            timeout_ms: target.timeout_ms,
            nodes: nodes.count(),
            node_versions: after.versions(),
            sent,
            client_cpu_us: own_after.saturating_sub(own_before),
            server_cpu_us: after.cpu_us_since(&before),
            file_systems: after.file_systems(),
        },
    ))
}

/// Returns the policy of the benchmark's bucket, and creates the bucket if it is the benchmark's own.
async fn bucket(client: &Client, workload: &Workload) -> Result<Policy, Failure> {
    let is_own = workload.bucket == workload.mix.own_bucket() || workload.cleanup == Cleanup::Bucket;
    match policy(client, &workload.bucket).await {
        Err(error) if is_own && is_unknown(&error) => {
            Ok(client.create_bucket(workload.mix.policy(&workload.bucket)).await?)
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
