//! Recorder of latencies and errors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::latencies::Latencies;
use super::mix::Operation;

/// Latencies of successful operations and counts of failed ones.
#[derive(Default)]
pub struct Recorder {
    by_operation: BTreeMap<Operation, Latencies>,
    /// Latencies since the last interval ended.
    interval: Latencies,
    errors: BTreeMap<String, u64>,
}

/// The recorder of one thread, which only the report of each second contends for.
#[derive(Clone, Default)]
pub struct SharedRecorder(Arc<Mutex<Recorder>>);

impl SharedRecorder {
    pub fn lock(&self) -> MutexGuard<'_, Recorder> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recorder {
    /// Adds the operations and errors of another thread.
    pub fn add(&mut self, other: &Self) {
        for (operation, latencies) in &other.by_operation {
            self.by_operation.entry(*operation).or_default().add(latencies);
        }
        for (kind, count) in &other.errors {
            *self.errors.entry(kind.clone()).or_default() += count;
        }
    }
    pub fn succeeded(&mut self, operation: Operation, latency: Duration) {
        self.interval.record(latency);
        self.by_operation.entry(operation).or_default().record(latency);
    }

    pub fn failed(&mut self, kind: String) {
        *self.errors.entry(kind).or_default() += 1;
    }

    /// The latencies since the last call.
    pub fn end_interval(&mut self) -> Latencies {
        std::mem::take(&mut self.interval)
    }

    /// In an open loop, counts each operation that was due but never started as an error.
    pub fn with_due(mut self, due: Option<u64>) -> Self {
        let ended = self.all().count() + self.errors();
        let never = due.unwrap_or(ended).saturating_sub(ended);
        if never > 0 {
            self.errors.insert("NotStarted".to_owned(), never);
        }
        self
    }

    /// The latencies of all successful operations.
    pub fn all(&self) -> Latencies {
        let mut all = Latencies::default();
        self.by_operation.values().for_each(|some| all.add(some));
        all
    }

    pub fn by_operation(&self) -> &BTreeMap<Operation, Latencies> {
        &self.by_operation
    }

    pub fn errors(&self) -> u64 {
        self.errors.values().sum()
    }

    pub fn errors_by_kind(&self) -> &BTreeMap<String, u64> {
        &self.errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_due_operation_that_never_started_is_an_error() {
        let mut recorder = Recorder::default();
        recorder.succeeded(Operation::Get, MS);
        recorder.failed("TimedOut".to_owned());
        let recorder = recorder.with_due(Some(5));
        assert_eq!(recorder.errors_by_kind()["NotStarted"], 3);
        let closed = Recorder::default().with_due(None);
        assert!(closed.errors_by_kind().is_empty());
    }

    #[test]
    fn errors_are_counted_by_kind_and_not_as_operations() {
        let mut recorder = Recorder::default();
        for kind in ["NotFound", "Overloaded", "NotFound"] {
            recorder.failed(kind.to_owned());
        }
        assert_eq!(recorder.errors_by_kind()["NotFound"], 2);
        assert_eq!(recorder.all().count(), 0);
    }

    #[test]
    fn an_operation_counts_for_its_kind_its_interval_and_the_run() {
        let mut recorder = Recorder::default();
        recorder.succeeded(Operation::Get, MS);
        recorder.succeeded(Operation::Put, 2 * MS);
        assert_eq!(recorder.end_interval().count(), 2);
        recorder.succeeded(Operation::Put, 3 * MS);
        assert_eq!(recorder.end_interval().count(), 1);
        assert_eq!(recorder.end_interval().count(), 0);
        assert_eq!(recorder.by_operation()[&Operation::Put].count(), 2);
        assert_eq!(recorder.all().count(), 3);
    }
}
