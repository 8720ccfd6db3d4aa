//! A bulk load: batches of items go into a bucket that no client sees, which gets its name at the end (BACKUP.md,
//! "Bulk loads").

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::limits::{LOAD_LEASE, VALUE_LEN_CEILING};
use cartwheel::message::client::{LoadChange, LoadItem, LoadState, LoadStep, LoadValue, LoadWrite, RequestError};
use cartwheel_client::{Client, Error};
use futures::channel::mpsc;
use futures::future::{Fuse, FusedFuture};
use futures::{FutureExt, SinkExt, StreamExt};
use tokio::time::sleep;

use crate::change_copy::{Histories, PATIENCE};
use crate::item_value::ItemValue;

/// A batch is full at these bytes or items. An owner stores it in steps between which it serves its clients.
const BATCH_LEN: usize = 512 * 1024;
const BATCH_ITEMS: usize = 2000;
const BATCHES_AT_ONCE: usize = 8;

/// The bytes of an item or a value besides its key and contents.
const OVERHEAD: usize = 24;

/// An interrupted load repeats at most this much work.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const _: () = assert!(RENEWAL_INTERVAL.as_secs() * 4 < LOAD_LEASE.as_secs());

/// An owner may have to wait for a compaction.
const EXTRA_TIME: Duration = Duration::from_secs(10);

pub struct Load<'a> {
    requests: Histories<'a>,
    name: &'a str,
    may_resume: bool,
    pub state: LoadState,
}

/// Takes the items of a load in the order of their source. `T` names an item to the caller.
pub struct LoadSink<T> {
    batches: mpsc::Sender<Batch<T>>,
    open: Batch<T>,
}

struct Batch<T> {
    first: u64,
    items: Vec<LoadItem>,
    tags: Vec<T>,
    len: usize,
}

impl<T> Batch<T> {
    fn at(first: u64) -> Self {
        Self { first, items: Vec::new(), tags: Vec::new(), len: 0 }
    }

    fn end(&self) -> u64 {
        self.first + self.tags.len() as u64
    }
}

fn len_of(value: &ItemValue) -> usize {
    OVERHEAD + value.bytes.len() + value.attributes.len()
}

/// Whether the values of a key make one item. Only a restore may continue an item.
pub fn fits_one_request(values: &[ItemValue]) -> bool {
    values.len() == 1 || values.iter().map(len_of).sum::<usize>() <= VALUE_LEN_CEILING as usize
}

impl<T: Clone> LoadSink<T> {
    /// Replaces the values of a key; none deletes it. Waits while the nodes are behind. A key that does not fit into one
    /// request becomes several items, each with the tag.
    pub async fn push(&mut self, key: Bytes, values: Vec<ItemValue>, tag: T) {
        let (mut item, mut len) = (LoadItem { key, ..LoadItem::default() }, 0);
        for value in values {
            let (value_len, ItemValue { bytes, attributes, expires_ms }) = (len_of(&value), value);
            if len > 0 && len + value_len > VALUE_LEN_CEILING as usize {
                let next = LoadItem { key: item.key.clone(), values: Vec::new(), is_continued: true };
                self.add(std::mem::replace(&mut item, next), tag.clone(), std::mem::take(&mut len)).await;
            }
            len += value_len;
            let attributes = (!attributes.is_empty()).then(|| Box::new(attributes));
            item.values.push(LoadValue { value: bytes, attributes, expires_ms });
        }
        self.add(item, tag, len).await;
    }

    async fn add(&mut self, item: LoadItem, tag: T, values_len: usize) {
        let len = OVERHEAD + item.key.len() + values_len;
        if self.open.len + len > BATCH_LEN || self.open.tags.len() == BATCH_ITEMS {
            self.flush().await;
        }
        self.open.len += len;
        self.open.items.push(item);
        self.open.tags.push(tag);
    }

    async fn flush(&mut self) {
        let next = Batch::at(self.open.end());
        let full = std::mem::replace(&mut self.open, next);
        if !full.items.is_empty() {
            // The receiver outlives the sink.
            let _ = self.batches.send(full).await;
        }
    }
}

impl<'a> Load<'a> {
    /// Begins a load into the bucket `name`, or with `may_resume` continues an interrupted one of the same `source`.
    pub async fn begin(
        client: &'a Client,
        name: &'a str,
        (source, may_resume): (u64, bool),
        restored: Option<Bucket>,
    ) -> Result<Self, Error> {
        let requests = Histories { client, patience: PATIENCE };
        let step = LoadStep::Begin { source, may_resume, restored: restored.map(Box::new) };
        let state = change(Histories { patience: EXTRA_TIME, ..requests }, name, step).await?;
        Ok(Self { requests, name, may_resume, state })
    }

    /// Stores the items that `fill` pushes. `stored` gets the tag of each in order, with the refusal if the bucket has not
    /// taken it. An error of either ends the work.
    pub async fn write<T: Clone, E: From<Error>>(
        &self,
        fill: impl AsyncFnOnce(&mut LoadSink<T>) -> Result<(), E>,
        mut stored: impl FnMut(T, Option<RequestError>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (sender, batches) = mpsc::channel(0);
        let filling = async move {
            let mut sink = LoadSink { batches: sender, open: Batch::at(0) };
            fill(&mut sink).await?;
            sink.flush().await;
            Ok::<_, E>(())
        };
        let mut filling = pin!(filling.fuse());
        let mut written = pin!(batches.map(|batch| self.send(batch)).buffered(BATCHES_AT_ONCE).fuse());
        // A resumed load must report a refused item again, so the progress stays before the first one.
        let (mut progress, mut advances, mut renewal) = (0, self.may_resume, pin!(Fuse::terminated()));
        let mut timer = pin!(sleep(RENEWAL_INTERVAL).fuse());
        loop {
            futures::select_biased! {
                batch = written.next() => {
                    let Some((batch, refused)) = batch.transpose()? else {
                        return if filling.is_terminated() { Ok(()) } else { filling.await };
                    };
                    advances &= refused.is_empty();
                    progress = if advances { batch.end() } else { progress };
                    report(batch.tags, refused, &mut stored)?;
                }
                filled = filling => filled?,
                () = timer => renewal.set(self.renew(progress).fuse()),
                () = renewal => timer.set(sleep(RENEWAL_INTERVAL).fuse()),
            }
        }
    }

    async fn send<T>(&self, mut batch: Batch<T>) -> Result<(Batch<T>, Vec<(u32, RequestError)>), Error> {
        let items = std::mem::take(&mut batch.items);
        if batch.end() <= self.state.progress {
            return Ok((batch, Vec::new()));
        }
        let write = LoadWrite { name: self.name.to_owned(), load: self.state.load, first: batch.first, items };
        Ok((batch, self.requests.ask_within(&write, EXTRA_TIME).await?.refused))
    }

    /// A failure shows in the writes.
    async fn renew(&self, progress: u64) {
        let _ = change(self.requests, self.name, LoadStep::Renew { load: self.state.load, progress }).await;
    }

    /// Gives the bucket its name. Fails with `ConditionFailed` if a bucket of that name has keys.
    pub async fn commit(&self) -> Result<(), Error> {
        change(self.requests, self.name, LoadStep::Commit(self.state.load)).await.map(drop)
    }

    /// Drops what was loaded. If that fails, the nodes drop it after an hour.
    pub async fn abort(&self) {
        let requests = Histories { patience: Duration::ZERO, ..self.requests };
        let _ = change(requests, self.name, LoadStep::Abort(self.state.load)).await;
    }
}

async fn change(requests: Histories<'_>, name: &str, step: LoadStep) -> Result<LoadState, Error> {
    let request = (u128::from_be_bytes(requests.client.new_request_id().0) as u64).max(1);
    requests.ask_within(&LoadChange { name: name.to_owned(), step, request }, EXTRA_TIME).await
}

fn report<T, E>(
    tags: Vec<T>,
    refused: Vec<(u32, RequestError)>,
    stored: &mut impl FnMut(T, Option<RequestError>) -> Result<(), E>,
) -> Result<(), E> {
    let mut refused = refused.into_iter().peekable();
    for (position, tag) in (0..).zip(tags) {
        stored(tag, refused.next_if(|(own, _)| *own == position).map(|(_, refusal)| refusal))?;
    }
    Ok(())
}
