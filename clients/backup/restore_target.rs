//! The bucket that a restore fills in a running cluster, by a bulk load.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::cluster::auth::check_not_of_nodes;
use cartwheel::message::Message;
use cartwheel::message::client::{Put, RequestError};
use cartwheel::table::KeySchema;
use cartwheel::time::WallTime;
use cartwheel_client::{Client, Error};
use futures::{StreamExt, TryStreamExt};

use crate::error::BackupError;
use crate::host::{Event, Host};
use crate::item_value::ItemValue;
use crate::load::{Load, LoadSink};
use crate::meter::{Meter, Totals};

/// What a restore does with the values that have expired since the restored time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Expired {
    #[default]
    LeaveOut,
    /// They get the bucket's time to live, if it has one.
    Revive,
}

pub struct RestoreTarget<'a> {
    client: &'a Client,
    host: &'a dyn Host,
    original: &'a Bucket,
    /// The policy that the bucket gets if it is missing.
    policy: Bucket,
}

/// Takes the keys of a restore.
pub struct KeyWriter<'a> {
    sink: &'a mut LoadSink<Bytes>,
    pub meter: &'a Meter<'a>,
    /// The values that expire up to this time are left out, or revived.
    pub now: WallTime,
    expired: Expired,
    pub totals: &'a mut Totals,
}

/// How a restore reads its source.
pub struct Reading {
    /// A hash of the source, and whether it gives the same keys in the same order each time.
    pub source: (u64, bool),
    pub expired: Expired,
}

impl KeyWriter<'_> {
    /// Adds a key of the copy.
    pub async fn copy(&mut self, key: Bytes, values: Vec<ItemValue>) {
        let values = self.unexpired(values);
        if !values.is_empty() {
            self.totals.records += 1;
            self.push(key, values).await;
        }
    }

    /// Replaces or deletes the values of registers, by the changes of their history.
    pub async fn replace(&mut self, values: BTreeMap<Bytes, Option<ItemValue>>) {
        for (key, value) in values {
            self.totals.corrected_keys += 1;
            let values = self.unexpired(Vec::from_iter(value));
            self.push(key, values).await;
        }
    }

    fn unexpired(&mut self, mut values: Vec<ItemValue>) -> Vec<ItemValue> {
        for value in values.iter_mut().filter(|value| value.has_expired(self.now.0)) {
            if self.expired == Expired::Revive {
                value.expires_ms = None;
            } else {
                self.totals.expired_values += 1;
            }
        }
        values.retain(|value| !value.has_expired(self.now.0));
        values
    }

    async fn push(&mut self, key: Bytes, values: Vec<ItemValue>) {
        let bytes = key.len() + values.iter().map(|value| value.bytes.len()).sum::<usize>();
        self.totals.bytes += bytes as u64;
        self.meter.pace(bytes).await;
        self.sink.push(key.clone(), values, key).await;
    }
}

impl<'a> RestoreTarget<'a> {
    /// Checks that the bucket `name` is missing or empty, and changes nothing.
    pub async fn open(
        client: &'a Client,
        host: &'a dyn Host,
        original: &'a Bucket,
        name: &str,
    ) -> Result<Self, BackupError> {
        for name in [original.original_name(), name] {
            let refused = |refusal| Error::Refused { refusal, attempts: Vec::new() };
            check_not_of_nodes(Put::KIND, Some(name)).map_err(refused)?;
        }
        // Another bucket may be that Redis database by now. A copy under another name needs no history.
        let history_ms = if name == original.original_name() { original.history_ms } else { 0 };
        let mut policy =
            Bucket { name: name.to_owned(), redis_database: None, history_ms, ..original.clone() }.with_first_history();
        // In another cluster, the keyspace with this number may have other replicas: `None` lets the bucket's n choose one.
        if let Some(keyspace) = policy.keyspace {
            let is_known = client.buckets().await?.iter().any(|bucket| bucket.keyspace() == keyspace);
            let replicas = client.ring().await?.preference_lists(keyspace).1;
            if replicas < policy.n || !is_known && keyspace.initial_n() != policy.n {
                policy.keyspace = None;
            }
        }
        let target = Self { client, host, original, policy };
        target.check().await?;
        Ok(target)
    }

    /// Loads the keys that `fill` writes, and gives the bucket its name. After an error, no bucket has changed.
    pub async fn restore(
        &self,
        Reading { source, expired }: Reading,
        meter: Meter<'_>,
        fill: impl AsyncFnOnce(&mut KeyWriter<'_>) -> Result<(), BackupError>,
    ) -> Result<Totals, BackupError> {
        let (existing, bucket) = (self.check().await?, self.policy.name.clone());
        let load = Load::begin(self.client, &self.policy.name, source, Some(self.policy.clone())).await?;
        if load.state.progress > 0 {
            self.note(&format!("resuming an interrupted restore, which has stored {} keys", load.state.progress));
        }
        // A resumed load must leave out the same values.
        let (mut totals, now) = (Totals::default(), self.original.time_of_expiry(WallTime(load.state.began_ms)));
        let fill = async |sink: &mut LoadSink<Bytes>| {
            fill(&mut KeyWriter { sink, meter: &meter, now, expired, totals: &mut totals }).await
        };
        let stored = |key: Bytes, refusal: Option<RequestError>| match refusal {
            Some(cause) => {
                let (bucket, key) = (bucket.clone(), key.escape_ascii().to_string());
                Err(BackupError::KeyRefused { bucket, key, cause: Box::new(cause) })
            }
            None => Ok(()),
        };
        match load.write(fill, stored).await {
            Ok(()) => drop(meter),
            Err(BackupError::Request(cause)) => return Err(BackupError::Interrupted { bucket, cause }),
            Err(error) => {
                load.abort().await;
                return Err(error);
            }
        }
        match load.commit().await {
            Err(error) if matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => {
                load.abort().await;
                return Err(BackupError::WrittenMeanwhile { bucket });
            }
            Err(cause) => return Err(BackupError::NotCommitted { bucket, cause: Box::new(cause) }),
            Ok(()) => self.note_differences(existing.as_ref()),
        }
        Ok(totals)
    }

    /// Returns the target bucket, if it exists. Refuses one of another type, conflict rule or primary key, and one that
    /// has keys.
    async fn check(&self) -> Result<Option<Bucket>, BackupError> {
        let (policy, bucket) = (&self.policy, self.policy.name.clone());
        match self.client.buckets().await?.into_iter().find(|own| own.name == bucket) {
            None => Ok(None),
            Some(own)
                if (own.value_type, own.conflict) != (policy.value_type, policy.conflict)
                    || primary_key(&own) != primary_key(policy) =>
            {
                Err(BackupError::BucketDiffers { bucket })
            }
            Some(_) if self.client.bucket(&bucket).keys().boxed_local().try_next().await?.is_some() => {
                Err(BackupError::BucketNotEmpty { bucket })
            }
            Some(own) => Ok(Some(own)),
        }
    }

    /// Tells the operator what the restored bucket lacks of the original, or of the `existing` one.
    fn note_differences(&self, existing: Option<&Bucket>) {
        let (name, former) = (&self.policy.name, existing.unwrap_or(self.original));
        note_time_to_live(self.host, name, former);
        let has_stream = former.table.as_ref().and_then(|schema| schema.stream).is_some_and(|own| own.is_enabled());
        if existing.is_some() {
            if has_stream {
                self.note(&format!("the stream of {name} has a new ARN, and no records for the restored items"));
            } else if former.has_feed() && former.table.is_none() {
                self.note(&format!("the cursors of watches and histories of {name} have ended, as at a truncation"));
            }
            return;
        }
        if has_stream {
            self.note(&format!("the table {name} has no stream: UpdateTable turns one on"));
        }
        if former.has_history() && !self.policy.has_history() {
            self.note(&format!(
                "the new bucket has no history: `cartwheel bucket update {name} --history DURATION` turns one on"
            ));
        }
        if let Some(number) = former.redis_database {
            self.note(&format!(
                "the new bucket is no Redis database: `cartwheel bucket update {name} --redis-database {number}` gives it the number that it has in the backup"
            ));
        }
    }

    fn note(&self, text: &str) {
        self.host.report(Event::Note(text));
    }
}

fn primary_key(bucket: &Bucket) -> Option<&KeySchema> {
    bucket.table.as_ref().map(|schema| &schema.key)
}

/// Tells the operator that the table `name` no longer has the time to live of this policy.
pub fn note_time_to_live(host: &dyn Host, name: &str, policy: &Bucket) {
    if let Some(ttl) = policy.table.as_ref().and_then(|schema| schema.ttl.as_ref()) {
        host.report(Event::Note(&format!(
            "the time to live of the table {name} is off, so that no restored item expires: UpdateTimeToLive with the attribute {:?} turns it on again",
            ttl.attribute
        )));
    }
}
