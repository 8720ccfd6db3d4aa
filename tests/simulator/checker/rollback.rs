//! What must hold when all nodes go back to snapshots, which loses the writes since the snapshots and nothing else.
//!
//! ```text
//!   ── kept ── snapshots ── lost ── rollback
//!                  └─────────────────────────── restored ──►
//! ```
//!
//! Registers are linearizable along both branches, and their versions rise from the lost branch to the restored one.
//! All other checks see the restored branch, on which the writes of the lost branch have an unknown outcome.

use std::collections::BTreeSet;

use super::bucket_ids::BucketIds;
use super::linearizable;
use super::violation::Violation;
use crate::history::{BucketKey, Does, History, NEVER, Outcome, RegisterCall, Rollback, Span, Told, TypedBucket};

/// Checks what needs the lost branch, and then turns the history into that of the restored branch.
pub(crate) fn rewind(history: &mut History) -> Vec<Violation> {
    let Some(rollback) = history.rollback else {
        return Vec::new();
    };
    let mut violations = check_lost_branch(history, rollback);
    violations.extend(check_versions(history, rollback));
    rewind_registers(history, rollback);
    rewind_values(history, rollback);
    for write in &mut history.typed_writes {
        if doubt(&mut write.span, rollback) {
            write.context.clear();
        }
    }
    for transaction in &mut history.list_transactions {
        doubt(&mut transaction.span, rollback);
    }
    for command in &mut history.commands {
        doubt(&mut command.span, rollback);
    }
    violations
}

/// Makes the outcome of an operation unknown if it may be lost, and says whether it has done so.
fn doubt(span: &mut Span, rollback: Rollback) -> bool {
    let may_be_lost = span.is_possible() && rollback.meets(span.asked, span.ended);
    if may_be_lost {
        span.outcome = Outcome::Unknown;
    }
    may_be_lost
}

/// The result of a call whose reply does not count.
fn without_reply(call: &mut RegisterCall) {
    let has_no_effect = call.told == Told::Refused || matches!(call.does, Does::Get | Does::Backup);
    call.told = if has_no_effect { Told::Refused } else { Told::Unknown };
    call.context.clear();
}

fn check_lost_branch(history: &mut History, rollback: Rollback) -> Vec<Violation> {
    let all = history.register_calls.clone();
    history.register_calls.retain(|call| call.asked <= rollback.at);
    for call in &mut history.register_calls {
        if call.ended > rollback.at {
            without_reply(call);
        }
    }
    let violations = linearizable::check(history, &BucketIds::of(history));
    history.register_calls = all;
    violations
}

/// Only the clocks tell the restored nodes of the versions that they have lost (CONSENSUS.md, "Combined faults").
fn may_versions_fall(history: &History, rollback: Rollback) -> bool {
    let mut ahead = BTreeSet::new();
    for clock in &history.wrong_clocks {
        if clock.is_ahead {
            ahead.insert(clock.node);
        } else if clock.until.is_none_or(|until| until >= rollback.at) {
            return true;
        }
    }
    let majority = if history.nodes < 3 { 1 } else { 2 };
    ahead.len() >= majority
}

fn check_versions(history: &History, rollback: Rollback) -> Option<Violation> {
    if may_versions_fall(history, rollback) {
        return None;
    }
    for call in history.register_calls.iter().filter(|call| call.asked > rollback.at) {
        if let Told::Written(after @ 1.., _) = call.told
            && let before = history.highest_version(&call.key, rollback.at)
            && after <= before
        {
            let key = BucketKey::new(TypedBucket::Registers.name(), &call.key);
            let first = format!("the version has fallen from {before} to {after} at {:?}", call.ended);
            return Some(Violation::NotLinearizable { key, first });
        }
    }
    None
}

fn rewind_registers(history: &mut History, rollback: Rollback) {
    for call in &mut history.register_calls {
        if call.asked > rollback.to && call.ended < rollback.at {
            // No snapshot has the write, and no connection that carries it survives.
            call.told = Told::Refused;
            call.context.clear();
        } else if rollback.meets(call.asked, call.ended) {
            without_reply(call);
        }
    }
}

fn rewind_values(history: &mut History, rollback: Rollback) {
    let mut lost_values = BTreeSet::new();
    let mut lost_contexts = BTreeSet::new();
    for write in &mut history.writes {
        if write.is_possible() && rollback.meets(write.asked.at, write.ended.map_or(NEVER, |ended| ended.at)) {
            lost_values.extend(write.value.clone());
            lost_contexts.extend(write.context_out);
            if let Some(ended) = &mut write.ended {
                ended.with = Outcome::Unknown;
            }
        }
    }
    for read in &mut history.reads {
        if let Some(ended) = &mut read.ended
            && rollback.meets(read.asked.at, ended.at)
        {
            lost_contexts.extend(read.context_out.take());
            ended.with = None;
        }
    }
    for page in &mut history.pages {
        if let Some(ended) = &mut page.ended
            && rollback.meets(page.asked.at, ended.at)
        {
            ended.with = None;
        }
    }
    // A session can't keep its guarantees for the writes that no node has any more.
    for read in history.reads.iter_mut().filter(|read| read.asked.at > rollback.at) {
        read.seen.retain(|value| !lost_values.contains(value));
        if read.context_in.is_some_and(|context| lost_contexts.contains(&context)) {
            read.context_in = None;
            read.handed = Default::default();
        }
    }
}
