//! An acknowledged change of the metadata is never undone, and takes effect once.

use std::time::Duration;

use super::bucket_ids::{BucketIds, LOOK_LAG};
use super::violation::Violation;
use crate::history::{History, NEVER, Setting, Span, TypedBucket};

pub(super) fn check(history: &History, ids: &BucketIds<'_>) -> Vec<Violation> {
    let (mut settings, mut buckets) = (Vec::new(), Vec::new());
    for command in &history.commands {
        let setting = command.sets.map(|(setting, _)| setting);
        settings.extend(setting.filter(|setting| !settings.contains(setting)));
        buckets.extend(command.empties.filter(|bucket| !buckets.contains(bucket)));
    }
    let undone = settings.into_iter().filter_map(|setting| undone(history, setting));
    let emptied = buckets.into_iter().filter_map(|bucket| emptied_unasked(ids, bucket));
    undone.chain(emptied).chain(not_emptied(history, ids)).collect()
}

/// Each value of a setting stems from a command that no acknowledged command has followed.
fn undone(history: &History, setting: Setting) -> Option<Violation> {
    let own = history.commands.iter().filter_map(|command| {
        let (own, value) = command.sets?;
        (own == setting && command.span.is_possible()).then_some((command.span, value))
    });
    let own: Vec<(Span, Option<u64>)> = own.collect();
    let is_explained = |found: Option<u64>, at: Duration| {
        let acknowledged = own.iter().filter(|(span, _)| span.acknowledged() < at.saturating_sub(LOOK_LAG));
        let last_asked = acknowledged.map(|(span, _)| span.asked).max();
        let explains = |(span, value): &(Span, Option<u64>)| {
            *value == found && span.asked <= at && Some(span.acknowledged()) >= last_asked
        };
        last_asked.is_none() && found == Setting::ABSENT || own.iter().any(explains)
    };
    let ends = history.metadata.iter().skip(1).map(|(at, _)| *at).chain([NEVER]);
    history.metadata.iter().zip(ends).find_map(|((from, metadata), until)| {
        let found = setting.of(metadata);
        let at = [*from, until].into_iter().find(|at| !is_explained(found, *at))?;
        Some(Violation::Undone { what: format!("{setting:?} is {found:?} since {from:?}"), at })
    })
}

/// Each retired id needs a command of its own that was running at the time.
fn emptied_unasked(ids: &BucketIds<'_>, bucket: TypedBucket) -> Option<Violation> {
    let mut resets: Vec<Span> = ids.resets(bucket).map(|reset| reset.span).collect();
    resets.sort_by_key(Span::acknowledged);
    let mut retirements = ids.retirements(bucket);
    retirements.sort_unstable();
    retirements.into_iter().find_map(|at| {
        let is_running = |reset: &Span| reset.asked <= at && at.saturating_sub(LOOK_LAG) <= reset.acknowledged();
        let reset = resets.iter().position(is_running).map(|index| resets.remove(index));
        reset.is_none().then(|| Violation::Undone { what: format!("{bucket:?} was emptied by no command"), at })
    })
}

/// The id that has acknowledged a write stays, or is retired; and is retired by the next acknowledged truncation.
fn not_emptied(history: &History, ids: &BucketIds<'_>) -> Option<Violation> {
    history.typed_writes.iter().find_map(|write| {
        let (bucket, id) = (TypedBucket::of(&write.key)?, ids.of_context(&write.key, &write.context)?);
        let retired_at = ids.retired_at(id);
        let later = ids.resets(bucket).filter(|reset| reset.span.asked > write.span.ended);
        let due: Duration = later.map(|reset| reset.span.acknowledged()).min().unwrap_or(NEVER);
        let what = if retired_at == NEVER && ids.last(bucket.name()) != Some(id) {
            "is unknown in the end"
        } else if due.saturating_add(LOOK_LAG) < retired_at {
            "has outlived a truncation or deletion"
        } else {
            return None;
        };
        Some(Violation::Undone {
            what: format!("{id:?}, which has acknowledged a write to {}, {what}", write.key),
            at: write.span.ended,
        })
    })
}
