//! Query: the items of one partition key.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::key::split_key;
use cartwheel_wire::limits::{LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use cartwheel_wire::message::client::{Queried, Query as QueryMessage};
use futures::TryStreamExt;
use futures::stream::{BoxStream, StreamExt, iter, try_unfold};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::object::Object;
use crate::options::range_options;
use crate::shared::Target;

/// A paged read of one partition key, in the byte order of the sort keys. A sort key must meet prefix, start and end
/// together.
///
/// Await [`page`](Self::page), or stream [`items`](Self::items). Each item is what a get would return; a page is no snapshot.
#[derive(Clone, Debug)]
#[must_use = "nothing is read until a page is awaited"]
pub struct Query {
    target: Target,
    message: QueryMessage,
    timeout: Option<Duration>,
}

/// One page of a query. It has as many items as the limit, or 1 MiB, or it is the last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueryPage {
    /// The keys that have a value.
    pub items: Vec<QueryItem>,
    /// The cursor of the next page, which may be empty; `None` after the last page.
    pub next: Option<Bytes>,
}

/// A key of a partitioned bucket, with its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryItem {
    /// The whole key, as gets and puts take it.
    pub key: Bytes,
    /// The values, the context and the version.
    pub object: Object,
}

impl QueryItem {
    /// The part of the key after its first `/`.
    pub fn sort_key(&self) -> &[u8] {
        split_key(&self.key).map_or(&[], |(_, sort_key)| sort_key)
    }
}

impl Bucket {
    /// Reads the keys of this partitioned bucket that begin with a partition key and `/`.
    ///
    /// ```no_run
    /// # async fn example(orders: cartwheel_client::Bucket) -> Result<(), cartwheel_client::Error> {
    /// orders.put("alice/2027-01-02", "two towels").await?;
    /// let newest = orders.query("alice").reverse().limit(10).page().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn query(&self, partition_key: impl AsRef<[u8]>) -> Query {
        let message = QueryMessage {
            bucket: self.name().to_owned(),
            partition_key: Bytes::copy_from_slice(partition_key.as_ref()),
            limit: LIST_LIMIT_MAX,
            ..QueryMessage::default()
        };
        Query { target: self.target(), message, timeout: None }
    }
}

range_options!(Query: "sort key");

impl Query {
    /// Reads one page. Behind very many deleted or expired keys a page takes several requests, and the timeout applies to
    /// each.
    pub async fn page(&self) -> Result<QueryPage, Error> {
        let (mut message, mut page, mut bytes) = (self.message.clone(), QueryPage::default(), 0);
        loop {
            let Queried { items, next, is_progress } = self.send(&mut message).await?;
            message.limit = message.limit.min(LIST_LIMIT_MAX).saturating_sub(items.len() as u32);
            for item in items {
                bytes += item.key.len() + item.got.values.iter().map(|sibling| sibling.value.len()).sum::<usize>();
                page.items.push(QueryItem { key: item.key, object: item.got.into() });
            }
            if is_progress != Some(true) || bytes >= QUERY_PAGE_BYTES {
                page.next = Some(next).filter(|next| !next.is_empty());
                return Ok(page);
            }
            message.cursor = next;
        }
    }

    async fn send(&self, message: &mut QueryMessage) -> Result<Queried, Error> {
        let (exchange, time) = (self.target.exchange(), self.target.time(self.timeout));
        let owners = exchange.owners(&message.bucket, &message.partition_key);
        message.accepts_progress = Some(true);
        Ok(exchange.ask_with_route(&*message, owners, false, time).await?.0)
    }

    /// Streams the items of all pages, each read when the stream is polled. An error ends the stream; the key of the last
    /// item is the cursor from which to continue.
    pub fn items(self) -> BoxStream<'static, Result<QueryItem, Error>> {
        let pages = try_unfold(Some(self), |query| async move {
            let Some(query) = query else { return Ok::<_, Error>(None) };
            let QueryPage { items, next } = query.page().await?;
            Ok(Some((iter(items).map(Ok), next.map(|next| query.cursor(next)))))
        });
        pages.try_flatten().boxed()
    }
}
