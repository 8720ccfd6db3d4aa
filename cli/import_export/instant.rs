//! The one instant of an export. If it can't be had, the export goes on with each key as it finds it.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel_backup::{InstantReader, ItemValue, TemporaryHistories};
use cartwheel_client::Client;

pub struct Instant<'a> {
    /// `None` unless the bucket is linearizable, and has had a history at the start.
    reader: Option<InstantReader<'a>>,
    /// Why the export of a linearizable bucket is not of one instant.
    pub failure: Option<String>,
}

impl<'a> Instant<'a> {
    pub async fn begin(client: &'a Client, bucket: &'a Bucket, temporary: &TemporaryHistories<'_>) -> Self {
        let reader = match &temporary.buckets {
            _ if !bucket.is_linearizable() || cartwheel::bucket::is_of_nodes(&bucket.name) && !bucket.has_history() => {
                return Self { reader: None, failure: None };
            }
            _ if temporary.cover(bucket) => {
                InstantReader::begin(client, bucket).await.map_err(|error| error.to_string())
            }
            Ok(_) => {
                Err("too many buckets have a temporary history: export again after the running backups".to_owned())
            }
            Err(error) => Err(error.to_string()),
        };
        Self { failure: reader.as_ref().err().cloned(), reader: reader.ok() }
    }

    /// Whether listed keys have to wait for [`Self::close`].
    pub fn is_reading(&self) -> bool {
        self.reader.is_some() && self.failure.is_none()
    }

    pub async fn close(&mut self) {
        if let (Some(reader), None) = (&mut self.reader, &self.failure) {
            self.failure = reader.close().await.err().map(|error| error.to_string());
        }
    }

    pub async fn next_old_values(&mut self) -> Option<Vec<(Bytes, ItemValue)>> {
        let (Some(reader), None) = (&mut self.reader, &self.failure) else {
            return None;
        };
        reader.next_old_values().await.inspect_err(|error| self.failure = Some(error.to_string())).ok()?
    }

    /// The listed keys without those whose old values are written.
    pub fn unchanged<T>(&mut self, mut listed: Vec<(Bytes, T)>) -> Vec<(Bytes, T)> {
        if let Some(reader) = &mut self.reader {
            listed.retain(|(key, _)| reader.take(key));
        }
        listed
    }
}
