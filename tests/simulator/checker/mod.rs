//! What no history may show, judged by what the clients saw: one sweep over each key.
//!
//! At strict quorums a key is a set of values that every client sees move forward:
//!
//! ```text
//!   acknowledged, or shown by a read ──► must be shown by every later read …
//!   … until a write is asked whose context has seen it  ──► may be shown or not …
//!   … until that write is acknowledged or shown, or a read lacks the value ──► never again
//! ```
//!
//! What a read has shown stays only where two reads have an owner in common: elsewhere, with few
//! answers to a read and many to a write, an acknowledgement alone promises something.
//!
//! A write of unknown outcome may replace what its context covered and may never do so. While
//! an owner is rolled back, quorums of others need not meet; then only what a read's own context
//! has seen must be shown. Where extensions write as well, each value may be replaced by one of
//! them from a time on that the run has stated.
//!
//! A write that its client has sent again under its request id is one write: see `repeated.rs`; what
//! covers one attempt covers all, with the exceptions in `covering.rs`.
//! A read is held to its own context however few owners it asks: it shows what that context has seen,
//! or what replaced it, and nothing that the context has seen replaced.
//! What a buffered bucket may lose is in `promise.rs`.
//! Where the last writer wins, `lww.rs` has the rule instead.
//! What a listing may and must show is in `listing.rs`.
//! Sets, counters, expiry and conditions are in `typed.rs`, and operator commands in `metadata.rs`.
//! Registers are in `linearizable.rs`, and transactions in `serializable.rs`.
//! The histories of buckets are in `changes.rs`.

mod bucket_ids;
pub(crate) mod changes;
mod covering;
mod ending;
mod key;
mod linearizable;
mod listing;
mod lww;
mod metadata;
mod promise;
mod repeated;
mod rollback;
mod serializable;
mod typed;
mod unrecorded;
mod violation;

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::version::ConflictRule;

use crate::history::{Asked, BucketKey, History, Page, Read, Write};

pub use linearizable::check_register;
pub(crate) use rollback::rewind;
pub use violation::Violation;

/// All violations of a history.
pub fn check(history: &History) -> Vec<Violation> {
    let mut keys: BTreeMap<&BucketKey, key::KeyHistory<'_>> = BTreeMap::new();
    let writes = repeated::writes(history);
    for write in writes.iter() {
        keys.entry(&write.key).or_default().writes.push(write);
    }
    let reads = unrecorded::reads(history);
    for read in reads.iter() {
        keys.entry(&read.key).or_default().reads.push(read);
    }
    for damage in &history.damages {
        keys.entry(&damage.key).or_default().damages.push(damage);
    }
    let mut violations: Vec<_> = keys.into_iter().flat_map(|(name, key)| check_key(history, name, key)).collect();
    let ids = bucket_ids::BucketIds::of(history);
    violations.extend(metadata::check(history, &ids));
    violations.extend(typed::check(history, &ids));
    violations.extend(linearizable::check(history, &ids));
    violations.extend(serializable::check(history));
    violations.extend(listing::check(history, &writes));
    violations.extend(ending::check(history, &writes));
    violations.extend(history.too_few.iter().cloned().map(Violation::QuorumNotMet));
    violations.extend(history.failed_probes.iter().cloned().map(Violation::Unavailable));
    violations.extend(history.twice.iter().cloned().map(Violation::DotReused));
    violations.extend(requests(&history.writes, &history.reads));
    violations.extend(pages(&history.pages));
    violations
}

fn check_key(history: &History, name: &BucketKey, key: key::KeyHistory<'_>) -> Vec<Violation> {
    let Some(promise) = promise::Promise::of(history, name) else {
        return Vec::new();
    };
    if history.conflict(name) != ConflictRule::Lww {
        return key.check(name, &promise, history.extensions_write_after);
    }
    let mut versions = history.versions.get(name).cloned().unwrap_or_default();
    let told = key.writes.iter().filter_map(|write| Some(((write.stamp?, write.dot?), write.value.clone())));
    versions.extend(told);
    let lww = lww::Lww { key: name, versions, shows_stay: promise.shows_stay() };
    lww.check(&key)
}
/// How long after its time a request may end: two of the longest steps of our campaigns.
const GRACE: Duration = Duration::from_millis(20);

pub(super) fn requests(writes: &[Write], reads: &[Read]) -> Vec<Violation> {
    let writes = writes.iter().map(|write| {
        let ended = write.ended.map(|ended| ended.at);
        (&write.key, write.asked, ended)
    });
    let reads = reads.iter().map(|read| {
        let ended = read.ended.as_ref().map(|ended| ended.at);
        (&read.key, read.asked, ended)
    });
    let late = writes.chain(reads).filter(|(_, asked, ended)| is_late(*asked, *ended));
    late.map(|(key, asked, _)| Violation::PastDeadline { asked: asked.at, key: key.clone() }).collect()
}

pub(super) fn pages(pages: &[Page]) -> Vec<Violation> {
    let late = pages.iter().filter(|page| {
        let ended = page.ended.as_ref().map(|ended| ended.at);
        is_late(page.asked, ended)
    });
    late.map(|page| Violation::PagePastDeadline { asked: page.asked.at, bucket: page.bucket.to_string() }).collect()
}

fn is_late(asked: Asked, ended: Option<Duration>) -> bool {
    let limit = asked.at + asked.patience + GRACE;
    ended.is_none_or(|ended| ended > limit)
}
