//! Listing of the keys of a bucket.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::limits::LIST_LIMIT_MAX;
use cartwheel_wire::message::client::{List as ListMessage, ListItems, Listed, ListedItems};
use futures::TryStreamExt;
use futures::stream::{BoxStream, StreamExt, try_unfold};

use crate::Object;
use crate::error::Error;
use crate::hook::{self, Call, Reply, Request};
use crate::shared::Target;

/// A paged listing of a bucket's keys. Await [`page`](Self::page), or stream [`pages`](Self::pages).
#[derive(Clone, Debug)]
#[must_use = "nothing is listed until a page is awaited"]
pub struct List {
    target: Target,
    cursor: Bytes,
    limit: u32,
    timeout: Option<Duration>,
    has_values: bool,
}

/// One page of a listing, in the order of the keys' hashes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The keys.
    pub keys: Vec<Bytes>,
    /// With [`List::values`], what a get of each key returns; `None` where only a get can tell. Otherwise empty.
    pub objects: Vec<Option<Object>>,
    /// Cursor of the next page, if there is one.
    pub next: Option<Bytes>,
    /// Partitions of this page for which fewer than r owners replied: their keys may be missing.
    pub incomplete: Vec<u16>,
}

impl From<Listed> for Page {
    fn from(listed: Listed) -> Self {
        let next = Some(listed.next).filter(|next| !next.is_empty());
        Self { keys: listed.keys, objects: Vec::new(), next, incomplete: listed.incomplete }
    }
}

impl From<ListedItems> for Page {
    fn from(ListedItems { items, next, incomplete }: ListedItems) -> Self {
        let (keys, objects) = items.into_iter().map(|item| (item.key, item.got.map(Object::from))).unzip();
        Self { objects, ..Listed { keys, next, incomplete }.into() }
    }
}

impl List {
    pub(crate) fn new(target: Target) -> Self {
        Self { target, cursor: Bytes::new(), limit: LIST_LIMIT_MAX, timeout: None, has_values: false }
    }

    /// Sets the cursor to start from, which is the `next` field of an earlier page.
    pub fn cursor(mut self, cursor: impl Into<Bytes>) -> Self {
        self.cursor = cursor.into();
        self
    }

    /// Sets the maximum number of keys per page.
    pub fn limit(mut self, limit: u32) -> Self {
        self.limit = limit;
        self
    }

    /// Makes the pages have [`Page::objects`] too, which costs far less than gets. Needs cluster version 4.
    pub fn values(mut self) -> Self {
        self.has_values = true;
        self
    }

    /// Sets the timeout of each page.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Reads one page.
    pub async fn page(&self) -> Result<Page, Error> {
        let (bucket, cursor, limit) = (self.target.bucket.to_string(), self.cursor.clone(), self.limit);
        let mut timeout = self.timeout;
        let ending = self.target.hook.as_ref().map(|hook| {
            let requests = vec![Request::List { cursor: &self.cursor, limit: self.limit }];
            hook.begin(Call { requests, is_batch: false, options: &mut Default::default(), timeout: &mut timeout })
        });
        let (exchange, time) = (self.target.exchange(), self.target.time(timeout));
        let mut page = if self.has_values {
            exchange.ask(&ListItems { bucket, cursor, limit }, time).await.map(Page::from)
        } else {
            exchange.ask(&ListMessage { bucket, cursor, limit }, time).await.map(Page::from)
        };
        hook::end(ending, std::slice::from_mut(&mut page), Reply::Page);
        page
    }

    /// Streams the keys of all pages. A page that may lack keys ends the stream with [`Error::IncompleteListing`].
    pub fn keys(self) -> BoxStream<'static, Result<Bytes, Error>> {
        let keys = try_unfold(self.pages(), |mut pages| async move {
            match pages.try_next().await? {
                Some(Page { incomplete, .. }) if !incomplete.is_empty() => {
                    Err(Error::IncompleteListing { partitions: incomplete })
                }
                page => Ok(page.map(|page| (futures::stream::iter(page.keys).map(Ok), pages))),
            }
        });
        keys.try_flatten().boxed()
    }

    /// Streams all pages, each read when the stream is polled. An error ends the stream; to continue,
    /// start a listing at the `next` of the last page.
    pub fn pages(self) -> BoxStream<'static, Result<Page, Error>> {
        try_unfold(Some(self), |list| async move {
            let Some(list) = list else { return Ok(None) };
            let page = list.page().await?;
            let rest = page.next.clone().map(|next| list.cursor(next));
            Ok(Some((page, rest)))
        })
        .boxed()
    }
}
