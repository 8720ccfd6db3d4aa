//! Queries of a table or an index. A query goes on until its page is full, its range ends, or its time is over.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::SORT_KEY_SEPARATOR;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel::message::client::{QueriedItem, Query, RequestError};
use cartwheel::table::Index;
use cartwheel_actors::QuerySource;
use cartwheel_dynamodb_api::{Range, Read, Wants};
use cartwheel_items::{Item, SortCondition, Value};
use tokio::time::{Instant, timeout};

use crate::index_entries::{Entry, ITEMS_AT_ONCE, IndexEntries, NamedItem, Stale, outline_of};
use crate::index_page::IndexPage;
use crate::keys::{KeyRange, entry_key, entry_partition, item_key, item_partition, parse_entry, sort_part};
use crate::last_key;
use crate::session::{self, Session};

/// How long a read waits for the removal of the stale entries that it has met.
const REMOVAL_TIME: Duration = Duration::from_millis(100);

/// The time after which a read that has met only deleted items, or too few others, returns its progress.
pub const PROGRESS_AFTER: Duration = Duration::from_secs(5);

pub struct Reader<'a, F> {
    /// The caller's role and the table's rate limit were checked before.
    pub session: Session<'a>,
    pub bucket: &'a Bucket,
    pub read: Read<'a>,
    pub take: F,
}

/// The pages of a range of one partition key.
struct Pages {
    /// `None` after the last page.
    next: Option<Query>,
    source: QuerySource,
    began: Instant,
}

impl Pages {
    fn new(bucket: &str, partition: Vec<u8>, range: KeyRange, reverse: bool, limit: u32) -> Self {
        let is_empty = range.is_empty();
        let query = Query {
            bucket: bucket.to_owned(),
            partition_key: partition.into(),
            prefix: range.prefix.into(),
            start: range.start.into(),
            end: range.end.unwrap_or_default().into(),
            reverse,
            cursor: Bytes::new(),
            limit,
            accepts_progress: Some(true),
        };
        Self { next: if is_empty { None } else { Some(query) }, source: QuerySource::Records, began: Instant::now() }
    }

    async fn next(&mut self, session: &Session<'_>) -> Result<Option<Vec<QueriedItem>>, RequestError> {
        let Some(query) = self.next.take() else {
            return Ok(None);
        };
        let page =
            session::read(async || session.gateway.query(&session.caller, query.clone(), self.source).await).await?;
        if !page.next.is_empty() {
            self.next = Some(Query { cursor: page.next, limit: grown(query.limit), ..query });
        }
        Ok(Some(page.items))
    }

    /// The last key that the pages have covered, once the time is over and the range is not.
    fn overdue_at(&self) -> Option<&Bytes> {
        let query = self.next.as_ref()?;
        (self.began.elapsed() >= PROGRESS_AFTER).then_some(&query.cursor)
    }
}

/// The limit of the next page. It grows, since a long run of keys may yield no item.
pub fn grown(limit: u32) -> u32 {
    LIST_LIMIT_MAX.min(4 * limit)
}

impl<'a, F: FnMut(&[u8]) -> Wants> Reader<'a, F> {
    /// Returns the key attributes at which the read has ended early.
    pub async fn run(mut self) -> Result<Option<Item>, RequestError> {
        // The stored keys have hashes, and those of an index name no table.
        let partition = match self.read.range {
            Range::Query { partition: Value::Number(number), .. } => Some(number.to_string().into_bytes()),
            Range::Query { partition, .. } => partition.key_bytes().map(Vec::from),
            Range::Scan { .. } => None,
        };
        self.session.caller.trace.name(&self.bucket.name, partition.map(Bytes::from).as_ref());
        match (self.read.range, self.read.index) {
            (Range::Scan { segment, segments }, _) => self.scan(segment, segments).await,
            (Range::Query { partition, sort, is_reversed }, None) => self.query(partition, sort, is_reversed).await,
            (Range::Query { partition, sort, is_reversed }, Some(index)) => {
                let mut range = KeyRange::of_entries(sort);
                if let Some(after) = self.after(Some(index)) {
                    range.skip_through(sort_part(&after), is_reversed);
                }
                if index.is_global {
                    return self.query_global(index, partition, range, is_reversed).await;
                }
                self.query_local(index, partition, range, is_reversed).await
            }
        }
    }

    pub(crate) fn limit(&self) -> u32 {
        self.read.limit.clamp(1, LIST_LIMIT_MAX as usize) as u32
    }

    /// The key of the item, or of its entry in `index`, after which the read begins.
    pub(crate) fn after(&self, index: Option<&Index>) -> Option<Bytes> {
        let item = self.read.after?;
        let key = item_key(&self.read.table.schema, item)?;
        match index {
            Some(index) => entry_key(index, &key, item),
            None => Some(key),
        }
    }

    async fn query(
        &mut self,
        partition: &Value,
        sort: Option<&SortCondition>,
        reverse: bool,
    ) -> Result<Option<Item>, RequestError> {
        let mut range = KeyRange::of_items(sort);
        if let Some(after) = self.after(None) {
            range.skip_through(sort_part(&after), reverse);
        }
        let mut pages = Pages::new(&self.bucket.name, item_partition(partition), range, reverse, self.limit());
        while let Some(page) = pages.next(&self.session).await? {
            for QueriedItem { got, .. } in page {
                if let Some(stored) = got.values.first()
                    && (self.take)(&stored.value) == Wants::NoMore
                {
                    return Ok(None);
                }
            }
            if let Some(key) = pages.overdue_at()
                && let Some(reached) = last_key::of_item(&self.read.table.schema, key)
            {
                return Ok(Some(reached));
            }
        }
        Ok(None)
    }

    async fn query_global(
        &mut self,
        index: &'a Index,
        partition: &Value,
        range: KeyRange,
        reverse: bool,
    ) -> Result<Option<Item>, RequestError> {
        let entries = IndexEntries::new(&self.session, self.bucket, &self.read.table.schema);
        let mut page = self.index_page(index, range.clone());
        let mut pages = Pages::new(&entries.bucket, entry_partition(index, partition), range, reverse, self.limit());
        while !page.is_full()
            && let Some(listed) = pages.next(&self.session).await?
        {
            let listed = Vec::from_iter(listed.into_iter().map(|entry| (entry.key, entry.got.version.unwrap_or(0))));
            self.fill(&mut page, &entries, &listed).await?;
            if let Some(entry) = pages.overdue_at()
                && let Some(reached) = page.cut_at(entry)
            {
                self.take_page(page);
                return Ok(Some(reached));
            }
        }
        self.take_page(page);
        Ok(None)
    }

    async fn query_local(
        &mut self,
        index: &'a Index,
        partition: &Value,
        range: KeyRange,
        reverse: bool,
    ) -> Result<Option<Item>, RequestError> {
        let entries = range.after(&[entry_partition(index, partition), vec![SORT_KEY_SEPARATOR]].concat());
        let pages = Pages::new(&self.bucket.name, item_partition(partition), entries, reverse, self.limit());
        let mut pages = Pages { source: QuerySource::LocalIndex, ..pages };
        let mut page = self.index_page(index, range);
        while !page.is_full()
            && let Some(listed) = pages.next(&self.session).await?
        {
            for QueriedItem { key: local, mut got } in listed {
                let entry = local.slice_ref(sort_part(&local));
                if let (Some((_, key)), Some(stored)) = (parse_entry(&entry), got.values.pop()) {
                    let outline = outline_of(&self.read.table.schema, &stored.value)?;
                    self.session.held.add(page.add(NamedItem {
                        entry: entry.clone(),
                        key,
                        stored: stored.value,
                        outline,
                    })?);
                }
                page.pass(&entry);
            }
            if let Some(local) = pages.overdue_at()
                && let Some(reached) = page.cut_at(&local.slice_ref(sort_part(local)))
            {
                self.take_page(page);
                return Ok(Some(reached));
            }
        }
        self.take_page(page);
        Ok(None)
    }

    pub(crate) fn index_page(&self, index: &'a Index, keys: KeyRange) -> IndexPage<'a> {
        let mut page = IndexPage::new(&self.read.table.schema, index, self.read.range, keys, self.read.limit);
        page.fetches = self.read.fetches;
        page
    }

    /// Adds the items of the next entries to a page, until it is full.
    pub(crate) async fn fill(
        &self,
        page: &mut IndexPage<'_>,
        entries: &IndexEntries<'_>,
        listed: &[Entry],
    ) -> Result<(), RequestError> {
        let mut stale = Stale::default();
        for some in listed.chunks(ITEMS_AT_ONCE) {
            entries.resolve(some, &mut stale, |item| page.add(item).map(|len| self.session.held.add(len))).await?;
            if let Some((last, _)) = some.last() {
                page.pass(last);
            }
            if page.is_full() {
                break;
            }
        }
        // The indexer's sweep removes the entries that stay.
        let _ = timeout(REMOVAL_TIME, entries.remove(stale)).await;
        Ok(())
    }

    pub(crate) fn take_page(&mut self, page: IndexPage<'_>) {
        for stored in page.into_items() {
            if (self.take)(&stored) == Wants::NoMore {
                break;
            }
        }
    }
}
