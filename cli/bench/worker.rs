//! Worker of a benchmark: runs one operation at a time and records each result.

use std::fmt::Debug;
use std::time::Instant;

use bytes::Bytes;
use cartwheel_client::{Bucket, Context, Error, Object};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::keys::{KeySpace, OwnKeys};
use super::mix::{Operation, QUERY_ITEMS};
use super::recorder::SharedRecorder;
use super::schedule::Schedule;
use super::workload::Workload;

/// The maximum number of keys in a scan, as in YCSB.
const SCAN_KEYS_MAX: u32 = 100;

const MAP_FIELDS: u32 = 10;

pub struct Worker {
    pub bucket: Bucket,
    space: KeySpace,
    own: OwnKeys,
    /// Contexts of the worker's written keys, by their index in the share.
    pub contexts: Vec<Context>,
    /// Where the last scan ended.
    cursor: Bytes,
    random: SmallRng,
}

impl Worker {
    pub fn new(bucket: Bucket, space: KeySpace, own: OwnKeys) -> Self {
        Self { bucket, random: space.random(own.first()), space, own, contexts: Vec::new(), cursor: Bytes::new() }
    }

    pub async fn work(mut self, workload: &Workload, schedule: &Schedule, recorder: &SharedRecorder) {
        while let Some(meant) = schedule.next().await {
            let operation = workload.mix.operation(&mut self.random);
            let outcome = self.perform(operation, workload).await;
            let mut recorder = recorder.lock();
            match outcome {
                Ok(()) => recorder.succeeded(operation, Instant::now() - meant),
                Err(kind) => recorder.failed(kind),
            }
        }
    }

    async fn perform(&mut self, operation: Operation, workload: &Workload) -> Result<(), String> {
        match operation {
            Operation::Get => {
                let number = if workload.mix.reads_latest {
                    self.own.latest(&mut self.random)
                } else {
                    self.space.any(&mut self.random)
                };
                self.get(number, workload).await.map(drop)
            }
            Operation::Put => self.put(workload).await,
            Operation::Insert => self.insert(workload).await,
            Operation::Modify => self.modify(workload).await,
            Operation::List => self.list(workload).await,
            Operation::Scan => self.scan(workload).await,
            Operation::Query => self.query(workload).await,
            Operation::Replace => {
                let (key, value) = (self.any_key(), workload.values.any(&mut self.random));
                succeeded(self.bucket.replace(key, value).send().await)
            }
            Operation::Increment => {
                let key = self.any_key();
                succeeded(self.bucket.counter(key).add(1).send().await)
            }
            Operation::SetField => {
                let (key, value) = (self.any_key(), workload.values.any(&mut self.random));
                let field = format!("field-{}", self.random.random_range(0..MAP_FIELDS));
                succeeded(self.bucket.map(key).update().set(field, value).send().await)
            }
            Operation::Transaction => self.transact(workload).await,
        }
    }

    fn any_key(&mut self) -> String {
        self.space.name(self.space.any(&mut self.random))
    }

    async fn transact(&mut self, workload: &Workload) -> Result<(), String> {
        let first = self.space.any(&mut self.random);
        let numbers = [first, self.space.other(first, &mut self.random)];
        let items =
            numbers.map(|number| self.bucket.item(self.space.name(number)).put(workload.values.any(&mut self.random)));
        succeeded(self.bucket.client().transact(items).send().await)
    }

    async fn query(&mut self, workload: &Workload) -> Result<(), String> {
        let (partition_key, len) = self.space.group_of(self.space.any(&mut self.random));
        let page = self.bucket.query(partition_key).limit(QUERY_ITEMS).page().await.map_err(|error| kind_of(&error))?;
        if page.items.len() as u64 != len {
            return Err("NotFound".to_owned());
        }
        page.items.into_iter().try_for_each(|item| check(Ok(item.object), workload).map(drop))
    }

    async fn scan(&mut self, workload: &Workload) -> Result<(), String> {
        let (start, limit) = (self.any_key(), self.random.random_range(1..=SCAN_KEYS_MAX));
        let scan = self.bucket.scan().prefix(self.space.prefix()).start(start).limit(limit);
        let page = scan.page().await.map_err(|error| kind_of(&error))?;
        if page.keys.is_empty() {
            return Err("NotFound".to_owned());
        }
        self.get_all(page.keys, workload).await
    }

    async fn get_all(&self, keys: Vec<Bytes>, workload: &Workload) -> Result<(), String> {
        for read in self.bucket.get_batch(keys).await {
            check(read, workload)?;
        }
        Ok(())
    }

    async fn put(&mut self, workload: &Workload) -> Result<(), String> {
        let (place, number) = self.own.write_next(&mut self.random);
        let context = self.contexts.get(place).cloned().unwrap_or_default();
        let context = self.write(number, context, workload).await?;
        match self.contexts.get_mut(place) {
            Some(kept) => *kept = context,
            // Without skew, keys are written in order, so this context belongs at the end of the list. With skew, all
            // keys were loaded and already have a context.
            None => self.contexts.push(context),
        }
        Ok(())
    }

    async fn insert(&mut self, workload: &Workload) -> Result<(), String> {
        let number = self.own.fresh();
        self.write(number, Context::default(), workload).await?;
        self.own.add();
        Ok(())
    }

    async fn modify(&mut self, workload: &Workload) -> Result<(), String> {
        let number = self.space.any(&mut self.random);
        let read = self.get(number, workload).await?;
        self.write(number, read.context, workload).await.map(drop)
    }

    /// Lists some keys, which come in the order of their hashes, and reads them.
    async fn list(&mut self, workload: &Workload) -> Result<(), String> {
        let limit = self.random.random_range(1..=SCAN_KEYS_MAX);
        let page = self.bucket.list().cursor(self.cursor.clone()).limit(limit);
        let page = page.page().await.map_err(|error| kind_of(&error))?;
        self.cursor = page.next.unwrap_or_default();
        self.get_all(page.keys, workload).await
    }

    async fn write(&mut self, number: u64, context: Context, workload: &Workload) -> Result<Context, String> {
        let value = workload.values.any(&mut self.random);
        let put = self.bucket.put(self.space.name(number), value);
        let written = put.context(context).send().await;
        Ok(written.map_err(|error| kind_of(&error))?.context)
    }

    async fn get(&self, number: u64, workload: &Workload) -> Result<Object, String> {
        let read = self.bucket.get(self.space.name(number)).send().await;
        check(read, workload)
    }
}

fn succeeded<T>(outcome: Result<T, Error>) -> Result<(), String> {
    outcome.map(drop).map_err(|error| kind_of(&error))
}

/// Fails unless the object has a value of the size that this run writes.
fn check(read: Result<Object, Error>, workload: &Workload) -> Result<Object, String> {
    let object = read.map_err(|error| kind_of(&error))?;
    match object.values.first() {
        None => Err("NotFound".to_owned()),
        Some(value) if value.bytes.len() != workload.values.len() => Err("OtherLength".to_owned()),
        Some(_) => Ok(object),
    }
}

/// The name under which an error is counted; if a node refused the request, the name of the refusal.
fn kind_of(error: &Error) -> String {
    match error.refusal() {
        Some(refusal) => name_of(refusal),
        None => name_of(error),
    }
}

fn name_of(variant: &impl Debug) -> String {
    let text = format!("{variant:?}");
    let end = text.find(|letter: char| !letter.is_alphanumeric());
    text[..end.unwrap_or(text.len())].to_owned()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel::message::client::RequestError;

    use super::*;

    #[test]
    fn a_refused_operation_is_counted_by_its_request_error() {
        let refused = Error::Refused { refusal: RequestError::Overloaded { retry_after_ms: 1 }, attempts: Vec::new() };
        assert_eq!(kind_of(&refused), "Overloaded");
        let late = Error::TimedOut { after: Duration::from_secs(1), attempts: Vec::new() };
        assert_eq!(kind_of(&late), "TimedOut");
        assert_eq!(kind_of(&Error::NoEndpoints), "NoEndpoints");
    }
}
