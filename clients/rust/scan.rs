//! Listing of the keys of an ordered bucket, by prefix or range.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::limits::LIST_LIMIT_MAX;
use cartwheel_wire::message::client::{Scan as ScanMessage, Scanned};
use futures::TryStreamExt;
use futures::future::ready;
use futures::stream::{BoxStream, StreamExt, iter, try_unfold};

use crate::batch::GetBatch;
use crate::error::Error;
use crate::object::Object;
use crate::options::range_options;
use crate::shared::Target;

/// The most keys whose values are read at once. It bounds the memory of a scan of large values.
const ENTRIES_AT_ONCE: usize = 64;

/// A paged listing of an ordered bucket, in byte order. A key must meet prefix, start and end together.
///
/// Await [`page`](Self::page), or stream [`pages`](Self::pages), [`keys`](Self::keys) or [`entries`](Self::entries).
#[derive(Clone, Debug)]
#[must_use = "nothing is listed until a page is awaited"]
pub struct Scan {
    target: Target,
    message: ScanMessage,
    timeout: Option<Duration>,
}

/// One page of a scan. A page may be short or empty although further pages follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScanPage {
    /// The keys.
    pub keys: Vec<Bytes>,
    /// The common prefixes, if the scan has a [delimiter](Scan::delimiter).
    pub prefixes: Vec<Bytes>,
    /// Cursor of the next page, if there is one.
    pub next: Option<Bytes>,
    /// Partitions for which fewer than r owners replied: their keys may be missing.
    pub incomplete: Vec<u16>,
}

impl From<Scanned> for ScanPage {
    fn from(scanned: Scanned) -> Self {
        Self {
            keys: scanned.keys,
            prefixes: scanned.prefixes,
            next: Some(scanned.next).filter(|next| !next.is_empty()),
            incomplete: scanned.incomplete,
        }
    }
}

impl ScanPage {
    fn complete_keys(self) -> Result<Vec<Bytes>, Error> {
        if self.incomplete.is_empty() {
            Ok(self.keys)
        } else {
            Err(Error::IncompleteListing { partitions: self.incomplete })
        }
    }
}

range_options!(Scan: "key");

impl Scan {
    pub(crate) fn new(target: Target) -> Self {
        let message =
            ScanMessage { bucket: target.bucket.to_string(), limit: LIST_LIMIT_MAX, ..ScanMessage::default() };
        Self { target, message, timeout: None }
    }

    /// Groups the keys that contain the delimiter after the prefix: each group is one of [`ScanPage::prefixes`].
    pub fn delimiter(mut self, delimiter: impl AsRef<[u8]>) -> Self {
        self.message.delimiter = Bytes::copy_from_slice(delimiter.as_ref());
        self
    }

    /// Reads one page.
    pub async fn page(&self) -> Result<ScanPage, Error> {
        let time = self.target.time(self.timeout);
        let scanned = self.target.exchange().ask(&self.message, time).await?;
        Ok(scanned.into())
    }

    /// Streams all pages, each read when the stream is polled. An error ends the stream; to continue, start the same
    /// scan at the `next` of the last page.
    pub fn pages(self) -> BoxStream<'static, Result<ScanPage, Error>> {
        try_unfold(Some(self), |scan| async move {
            let Some(scan) = scan else { return Ok(None) };
            let page = scan.page().await?;
            let rest = page.next.clone().map(|next| scan.cursor(next));
            Ok(Some((page, rest)))
        })
        .boxed()
    }

    /// Streams the keys of all pages, without common prefixes. A page that may lack keys ends the stream with
    /// [`Error::IncompleteListing`].
    pub fn keys(self) -> BoxStream<'static, Result<Bytes, Error>> {
        let pages = self.pages().and_then(|page| ready(page.complete_keys()));
        flattened(pages.boxed())
    }

    /// Streams the [`keys`](Self::keys) with their values. The values are read after their page, and a key that has no
    /// value by then is left out.
    pub fn entries(self) -> BoxStream<'static, Result<(Bytes, Object), Error>> {
        let (target, timeout) = (self.target.clone(), self.timeout);
        let chunks = self.keys().ready_chunks(ENTRIES_AT_ONCE);
        let entries = chunks.then(move |keys| read(target.clone(), keys, timeout));
        flattened(entries.boxed())
    }
}

async fn read(
    target: Target,
    keys: Vec<Result<Bytes, Error>>,
    timeout: Option<Duration>,
) -> Result<Vec<(Bytes, Object)>, Error> {
    let mut batch = GetBatch::new(target, keys.into_iter().collect::<Result<_, _>>()?);
    if let Some(timeout) = timeout {
        batch = batch.timeout(timeout);
    }
    batch.entries().await
}

/// Streams the items of all lists, and ends after the first error.
fn flattened<T: Send + 'static>(
    lists: BoxStream<'static, Result<Vec<T>, Error>>,
) -> BoxStream<'static, Result<T, Error>> {
    let lists = try_unfold(lists, |mut lists| async move {
        let list = lists.try_next().await?;
        Ok::<_, Error>(list.map(|list| (iter(list).map(Ok::<T, Error>), lists)))
    });
    lists.try_flatten().boxed()
}
