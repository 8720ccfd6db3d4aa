//! `Query` and `Scan`: one page of the items of a table or an index.

use std::collections::BTreeSet;

use cartwheel_items::{
    Invalid, Item, Json, Outline, Selector, SortCondition, Value, check_index_keys, check_primary_key, decode_item,
    echo, is_key_attribute, is_projected, item_size, segment_range,
};
use cartwheel_wire::table::{Index, IndexProjection, KeySchema};

use crate::capacity::{Consumed, Rate};
use crate::error::Error;
use crate::page_request::{self, INVALID_START, Kind, PageRequest, Select};
use crate::reply::{Array, Object};
use crate::store::{Access, Range, Read, Store, Table, Wants};
use crate::table_names;

/// The limit on a page's items before the filter. The item that reaches the limit is the last of its page.
pub const MAX_PAGE_BYTES: usize = 1 << 20;
/// The bytes that the filter may look at before a page ends early.
const MAX_PAGE_WORK: usize = 64 << 20;

pub async fn query(store: &impl Store, json: Json<'_>) -> Result<Vec<u8>, Error> {
    let is_reversed = json.get("ScanIndexForward").flag()? == Some(false);
    let request = PageRequest::read(Kind::Query, json)?;
    let table = table_names::open(store, request.table, Access::Read).await?;
    let source = Source::new(&request, &table)?;
    source.check_start_key()?;
    let (partition, sort) = request.keys.bind(source.key, &request.constants)?;
    source.check_start_in_range(&partition, sort.as_ref())?;
    let filtered = request.filter.paths().into_iter().map(|path| path.attribute(&request.constants));
    if let Some(name) = filtered.filter(|name| is_key_attribute(name, source.key)).min() {
        let member = if json.has("QueryFilter") { "QueryFilter" } else { "Filter Expression" };
        return Err(Error::invalid(format!(
            "{member} can only contain non-primary key attributes: Primary key attribute: {name}"
        )));
    }
    source.read(store, Range::Query { partition: &partition, sort: sort.as_ref(), is_reversed }).await
}

pub async fn scan(store: &impl Store, json: Json<'_>) -> Result<Vec<u8>, Error> {
    let request = PageRequest::read(Kind::Scan, json)?;
    let (segment, segments) = page_request::segment(json)?;
    let table = table_names::open(store, request.table, Access::Read).await?;
    let source = Source::new(&request, &table)?;
    if let Some(after) = &request.after {
        check_index_keys(after, None, &table.schema)
            .or_else(|invalid| source.check_start_key().map_err(|_| invalid))?;
        source.check_start_key()?;
        let hashes = segment_range(segment, segments);
        if after
            .get(&source.key.partition.name)
            .is_some_and(|key| !hashes.contains(&store.segment_hash(&table, source.index, key)))
        {
            return Err(Error::invalid(format!(
                "{INVALID_START}: Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment. \
                 TotalSegments: {segments} Segment: {segment}"
            )));
        }
    }
    source.read(store, Range::Scan { segment, segments }).await
}

/// The table or the index that a request reads.
struct Source<'a> {
    request: &'a PageRequest<'a>,
    table: &'a Table,
    index: Option<&'a Index>,
    key: &'a KeySchema,
    selector: Option<Selector<'a>>,
    /// Whether a local index is asked for attributes that it doesn't project.
    fetches: bool,
}

#[derive(Default)]
struct Page {
    items: Array,
    count: usize,
    scanned: usize,
    /// The size of the items as the index projects them.
    entry_bytes: usize,
    /// The size of the items as the filter sees them.
    bytes: usize,
    /// The size of the items that a local index has fetched, each rounded up to whole read units.
    fetched_bytes: usize,
    work: usize,
    last_key: Option<Item>,
}

fn find_index<'a>(request: &PageRequest, table: &'a Table) -> Result<Option<&'a Index>, Error> {
    let Some(name) = request.index else { return Ok(None) };
    match table.schema.index(name) {
        Some(index) if !index.is_global => Ok(Some(index)),
        _ if request.is_consistent => {
            Err(Error::invalid("Consistent reads are not supported on global secondary indexes"))
        }
        None => Err(Error::invalid(format!("The table does not have the specified index: {name}"))),
        Some(index) if index.is_backfilling => {
            Err(Error::invalid(format!("Cannot read from backfilling global secondary index: {name}")))
        }
        Some(index) if matches!(request.select, Select::All) && index.projection != IndexProjection::All => {
            Err(Error::parameter(format!(
                "Select type ALL_ATTRIBUTES is not supported for global secondary index {name} because its \
                 projection type is not ALL"
            )))
        }
        index => Ok(index),
    }
}

impl<'a> Source<'a> {
    fn new(request: &'a PageRequest, table: &'a Table) -> Result<Self, Error> {
        let index = find_index(request, table)?;
        let mut paths = request.filter.paths();
        let mut selector = None;
        if let Select::Specific(projection) = &request.select {
            paths.extend(projection.paths());
            selector = Some(Selector::new(projection.paths(), &request.constants));
        }
        let fetches = match index {
            Some(index) if !index.is_global && index.projection != IndexProjection::All => {
                matches!(request.select, Select::All)
                    || paths.iter().any(|path| !is_projected(path.attribute(&request.constants), index, &table.schema))
            }
            _ => false,
        };
        Ok(Self { request, table, index, key: index.map_or(&table.schema.key, |index| &index.key), selector, fetches })
    }

    fn is_key(&self, name: &str) -> bool {
        is_key_attribute(name, self.key) || is_key_attribute(name, &self.table.schema.key)
    }

    fn projects(&self, name: &str) -> bool {
        self.index.is_none_or(|index| is_projected(name, index, &self.table.schema))
    }

    fn check_start_key(&self) -> Result<(), Invalid> {
        let Some(after) = &self.request.after else { return Ok(()) };
        let mut attributes = self.key.attributes().chain(self.table.schema.key.attributes());
        let has_types = attributes.all(|key| after.get(&key.name).and_then(Value::key_type) == Some(key.key_type));
        if !has_types || !after.keys().all(|name| self.is_key(name)) {
            return Err(Invalid::new(INVALID_START));
        }
        check_primary_key(after, &self.table.schema.key)?;
        check_primary_key(after, self.key)
    }

    fn check_start_in_range(&self, partition: &Value, sort: Option<&SortCondition>) -> Result<(), Error> {
        let Some(after) = &self.request.after else { return Ok(()) };
        let problem = match (sort, &self.key.sort) {
            (Some(sort), Some(key)) if after.get(&key.name).is_some_and(|value| !sort.holds(value)) => {
                "The provided starting key does not match the range key predicate"
            }
            _ if after.get(&self.key.partition.name) == Some(partition) => return Ok(()),
            (Some(_), _) => "The query can return at most one row and cannot be restarted",
            (None, None) if self.index.is_none() => "The provided exclusive start key is invalid",
            (None, _) => "The provided starting key is outside query boundaries based on provided conditions",
        };
        Err(Error::invalid(problem))
    }

    fn check_keys_are_scalars(&self) -> Result<(), Error> {
        for path in self.request.filter.paths() {
            let name = path.attribute(&self.request.constants);
            if path.is_nested() && self.is_key(name) {
                let kind = if is_key_attribute(name, &self.table.schema.key) { "Key" } else { "IndexKey" };
                return Err(Error::invalid(format!(
                    "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: \
                     {kind}: {name}"
                )));
            }
        }
        Ok(())
    }

    /// Unlike a local index, a global one fetches nothing that it doesn't project.
    fn check_selection_is_projected(&self) -> Result<(), Error> {
        let Some(index) = self.index else { return Ok(()) };
        let Select::Specific(projection) = &self.request.select else { return Ok(()) };
        let names = projection.paths().iter().map(|path| path.attribute(&self.request.constants));
        let missing: BTreeSet<&str> = names.filter(|name| !self.projects(name)).collect();
        if !index.is_global || missing.is_empty() {
            return Ok(());
        }
        let list = Vec::from_iter(missing).join(", ");
        Err(Error::parameter(format!("Global secondary index {} does not project [{}]", index.name, echo(&list))))
    }

    async fn read(&self, store: &impl Store, range: Range<'_>) -> Result<Vec<u8>, Error> {
        self.check_keys_are_scalars()?;
        self.check_selection_is_projected()?;
        let Self { request, table, index, fetches, .. } = *self;
        let mut page = Page::default();
        let mut taken = Ok(());
        let take = |stored: &[u8]| {
            taken = self.take(stored, &mut page);
            if taken.is_ok() && page.last_key.is_none() { Wants::More } else { Wants::NoMore }
        };
        let read = Read { table, index, range, after: request.after.as_ref(), limit: request.limit, fetches };
        let reached = store.read(read, take).await?;
        taken?;

        let rate = Rate::of_read(request.is_consistent);
        let mut consumed = Consumed::new(request.detail);
        consumed.add_read(table, request.index, rate, page.entry_bytes);
        if page.fetched_bytes > 0 {
            consumed.add_read(table, None, rate, page.fetched_bytes);
        }
        let mut reply = Object::default();
        consumed.report_one(&mut reply);
        reply.put("Count", &page.count);
        reply.put("ScannedCount", &page.scanned);
        reply.put_item("LastEvaluatedKey", page.last_key.or(reached).as_ref());
        if !matches!(request.select, Select::Count) {
            reply.put_array("Items", page.items);
        }
        Ok(reply.finish())
    }

    /// Counts an item, and adds it to the page if it passes the filter. Sets `last_key` once the page is full.
    fn take(&self, stored: &[u8], page: &mut Page) -> Result<(), Invalid> {
        if !self.take_verbatim(stored, page)? {
            self.take_decoded(decode_item(stored)?, page)?;
        }
        if page.scanned >= self.request.limit || page.bytes >= MAX_PAGE_BYTES || page.work >= MAX_PAGE_WORK {
            page.last_key = Some(Outline::of(stored, |name| self.is_key(name))?.attributes);
        }
        Ok(())
    }

    /// Takes an item without decoding it. Returns false if a filter, a projection or its stored form forbids that.
    fn take_verbatim(&self, stored: &[u8], page: &mut Page) -> Result<bool, Invalid> {
        let projects_all = self.index.is_none_or(|index| index.projection == IndexProjection::All);
        if !projects_all || !self.request.filter.is_empty() || self.selector.is_some() {
            return Ok(false);
        }
        let Outline { size, is_verbatim, .. } = Outline::of(stored, |_| false)?;
        if is_verbatim {
            page.entry_bytes += size;
            page.bytes += size;
            page.scanned += 1;
            page.count += 1;
            if !matches!(self.request.select, Select::Count) {
                page.items.push_json(stored);
            }
        }
        Ok(is_verbatim)
    }

    fn take_decoded(&self, mut item: Item, page: &mut Page) -> Result<(), Invalid> {
        let request = self.request;
        if !self.fetches {
            item.retain(|name, _| self.projects(name));
        }
        let fetched = item.iter().filter(|(name, _)| self.fetches && !self.projects(name));
        let bytes = item_size(&item);
        page.entry_bytes += bytes - fetched.map(|(name, value)| name.len() + value.size()).sum::<usize>();
        page.bytes += bytes;
        if self.fetches {
            page.fetched_bytes += bytes.next_multiple_of(4096);
        }
        page.scanned += 1;
        if request.filter.holds(&item, &request.constants, &mut page.work)? {
            page.count += 1;
            match (&request.select, &self.selector) {
                (Select::Count, _) => {}
                (_, Some(selector)) => page.items.push_item(&selector.select(&item)),
                (Select::Projected, None) if self.fetches => {
                    item.retain(|name, _| self.projects(name));
                    page.items.push_item(&item);
                }
                (_, None) => page.items.push_item(&item),
            }
        }
        Ok(())
    }
}
