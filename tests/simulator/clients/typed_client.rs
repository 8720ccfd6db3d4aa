//! The client library, with its operations on typed keys recorded in the history.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::message::client::{Condition, Explain, ExplainStep, RequestError};
use cartwheel_client::{Attributes, Bucket, Client, Context, Error, FieldType, QuorumKind, Written};
use futures::TryStreamExt;

use super::cluster::Cluster;
use crate::dice::Dice;
use crate::history::{BucketKey, NEVER, Sees, Shows, Span, Takes, TypedBucket, TypedRead, TypedWrite};

pub(super) struct TypedClient {
    cluster: Cluster,
    client: Client,
}

/// An operation that needs no context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Plain {
    Replace(String),
    Delete,
    Expire,
    Add(Vec<String>),
    Remove(Vec<String>),
    Increment(i64),
    UpdateMap { removed: Vec<String>, values: Vec<(String, String)>, increments: Vec<(String, i64)> },
}

/// An acknowledged write, with its total if it is an increment.
pub(super) type Done = (Written, Option<i64>);

impl TypedWrite {
    /// A write that does nothing yet.
    pub(super) fn to(key: &BucketKey, is_strict: bool) -> Self {
        Self {
            key: key.clone(),
            request: 0,
            span: Span::begin(Duration::ZERO),
            adds: None,
            takes: Takes::Nothing,
            ttl: (NEVER, NEVER),
            condition: None,
            is_strict,
            is_over_http: false,
            is_retried: true,
            is_informed: false,
            context: Bytes::new(),
        }
    }
}

impl TypedClient {
    pub(super) fn new(cluster: &Cluster, client: Client) -> Self {
        Self { cluster: cluster.clone(), client }
    }

    pub(super) fn bucket(&self, key: &BucketKey) -> Bucket {
        self.client.bucket(&key.bucket)
    }

    /// Returns the index of the read in the history, and its context.
    pub(super) async fn get(&self, key: &BucketKey, sees: Sees, timeout: Duration) -> Option<(usize, Context)> {
        self.cluster.history.borrow_mut().typed_keys.insert(key.clone());
        let get = self.bucket(key).get(&*key.key).timeout(timeout);
        let get = match sees {
            Sees::Nothing => get,
            Sees::StrictWrites => get.strict(),
            Sees::Everything => get.strict().r(QuorumKind::All),
        };
        let (span, object) = self.timed(get).await;
        let object = object.inspect_err(|error| self.cluster.note(&format!("get {key}: {error}"))).ok()?;
        let shows = Shows::Items(items_of(key, object.values.iter().map(|value| (&value.bytes, &value.attributes))));
        self.cluster.happened("a typed read that was answered");
        Some((self.read(key, span, (shows, sees), &object.context), object.context))
    }

    /// Lists the bucket of a key; an ordered bucket in a random way, if there are dice. Returns false after an error.
    pub(super) async fn list(&self, key: &BucketKey, sees: Sees, dice: Option<&mut Dice>) -> bool {
        let (bucket, mut prefix) = (self.bucket(key), "");
        let keys = match (TypedBucket::of(key), dice) {
            (Some(TypedBucket::Files), None) => bucket.scan().keys(),
            (Some(TypedBucket::Files), Some(dice)) => {
                prefix = &key.key[..dice.below(3) as usize];
                let scan = bucket.scan().prefix(prefix).limit(1 + dice.below(3) as u32);
                if dice.one_in(2) { scan.reverse().keys() } else { scan.keys() }
            }
            _ => bucket.keys(),
        };
        let (span, Ok(listed)) = self.timed(keys.try_collect::<Vec<Bytes>>()).await else {
            return false;
        };
        self.cluster.happened("a typed listing that was answered");
        let all = self.cluster.history.borrow().typed_keys.clone();
        for key in all.iter().filter(|own| own.bucket == key.bucket && own.key.starts_with(prefix)) {
            // A key is listed until every owner has its delete (LIMITATIONS.md).
            let result = match listed.iter().filter(|own| **own == key.key.as_bytes()).count() {
                0 => (Shows::Items(Vec::new()), sees),
                1 if sees == Sees::Everything => (Shows::Something, sees),
                1 => (Shows::Something, Sees::Nothing),
                times => {
                    self.cluster.fail(format!("{key} is listed {times} times"));
                    continue;
                }
            };
            self.read(key, span, result, &Context::default());
        }
        true
    }

    /// Whether a set has an element. The library reads with the quorum of the bucket.
    pub(super) async fn contains(&self, key: &BucketKey, element: String) {
        let sees = if self.cluster.nodes() <= 3 { Sees::StrictWrites } else { Sees::Nothing };
        if let (span, Ok(is_there)) = self.timed(self.bucket(key).set(&*key.key).contains(&element)).await {
            self.read(key, span, (Shows::One(element, is_there), sees), &Context::default());
        }
    }

    pub(super) async fn write(&self, write: TypedWrite, request: impl IntoFuture<Output = Result<Written, Error>>) {
        self.write_all(vec![write], async { Ok(Some((request.await?, None))) }).await;
    }

    /// Records a request as one write for each of its elements, while it is sent. A killed client leaves its outcome
    /// unknown. A result of `None` has written nothing.
    pub(super) async fn write_all(
        &self,
        mut writes: Vec<TypedWrite>,
        request: impl Future<Output = Result<Option<Done>, Error>>,
    ) {
        let history = &self.cluster.history;
        let first = history.borrow().typed_writes.len();
        for write in &mut writes {
            (write.request, write.span) = (first, Span::begin(self.cluster.now()));
            history.borrow_mut().typed_keys.insert(write.key.clone());
            history.borrow_mut().typed_writes.push(write.clone());
        }
        let result = request.await.and_then(|done| done.ok_or(Error::NoEndpoints));
        let total = result.as_ref().ok().and_then(|(_, total)| *total);
        let (result, elements) = (result.map(|(written, _)| written), writes.len());
        for (index, mut write) in (first..).zip(writes) {
            write.span.end(self.cluster.now(), &result);
            if let Ok(written) = &result {
                let explain = written.explain.as_deref();
                write.context = Bytes::copy_from_slice(written.context.as_bytes());
                write.is_retried = written.in_doubt || explain.is_some_and(|explain| explain.forwarded_by.is_some());
                write.is_informed = explain.is_some_and(is_informed);
                self.cluster.happened(name_of(&write));
                self.note_result(&write, (written.found, elements), total, &written.context);
            }
            self.note_condition(&write, &result);
            self.check_full_set(&write.key, &result);
            let outcome = result.as_ref().map_or_else(ToString::to_string, |_| "ok".to_owned());
            let TypedWrite { key, adds, takes, ttl, condition, span, is_strict, is_over_http, .. } = &write;
            let ttl = Some(ttl.0).filter(|ttl| *ttl != NEVER);
            let since = span.asked.as_micros();
            self.cluster.note(&format!("since {since}: {key} adds {adds:?} takes {takes:?} ttl {ttl:?} if {condition:?} strict {is_strict} http {is_over_http}: {outcome}"));
            history.borrow_mut().typed_writes[index] = write;
        }
    }

    /// The result of an add, a remove or an increment is a read. `found` of its elements were in the set.
    fn note_result(
        &self,
        write: &TypedWrite,
        (found, elements): (usize, usize),
        total: Option<i64>,
        context: &Context,
    ) {
        let one = |element: &String| (found == 0 || found == elements).then(|| Shows::One(element.clone(), found > 0));
        let (shows, has_quorum) = match (&write.takes, &write.adds, total) {
            (_, item, _) if TypedBucket::of(&write.key) == Some(TypedBucket::Maps) => {
                let counter = item.as_ref().and_then(|item| item.split_once('#')).zip(total);
                let shown = |((field, _), total): ((&str, _), i64)| {
                    let items = if total == 0 { Vec::new() } else { increments_of(field, &total.to_string()) };
                    Shows::Field(field.to_owned(), items)
                };
                (counter.map(shown), write.is_informed)
            }
            // An increment may have expired at once.
            (_, _, Some(0)) => (Some(Shows::Items(Vec::new())), write.is_informed),
            (_, _, Some(total)) => (Some(Shows::Items(bits_of(&total.to_string()))), write.is_informed),
            (Takes::Element(element), ..) => (one(element), true),
            (_, Some(element), _) if TypedBucket::of(&write.key) == Some(TypedBucket::Sets) && !write.is_retried => {
                (one(element), write.is_informed)
            }
            _ => (None, false),
        };
        let sees = if write.is_strict && has_quorum { Sees::StrictWrites } else { Sees::Nothing };
        if let Some(shows) = shows {
            self.read(&write.key, write.span, (shows, sees), context);
        }
    }

    /// The outcome of a condition is a strict read.
    /// A set is full only of elements that were added. The checker sees to it that the refused add has no effect.
    fn check_full_set(&self, key: &BucketKey, result: &Result<Written, Error>) {
        let Err(Some(RequestError::SetFull { elements, elements_max, .. })) = result.as_ref().map_err(Error::refusal)
        else {
            return;
        };
        self.cluster.happened("an add to a full set");
        let history = self.cluster.history.borrow();
        let writes = history.typed_writes.iter().filter(|write| write.key == *key);
        let added = BTreeSet::from_iter(writes.filter_map(|write| write.adds.as_ref())).len() as u64;
        if elements <= elements_max || *elements > added {
            self.cluster
                .fail(format!("{key} is full with {elements} of {elements_max} elements, and {added} were added"));
        }
    }

    fn note_condition(&self, write: &TypedWrite, result: &Result<Written, Error>) {
        let shows = match (&write.condition, result.as_ref().map_err(Error::refusal), &write.takes) {
            (Some(Condition::Absent), Ok(_), _)
            | (_, Err(Some(RequestError::ConditionFailed { exists: false, .. })), _) => Shows::AtMost(Vec::new()),
            (Some(Condition::Unchanged), Ok(_), Takes::Read(read)) => {
                match self.cluster.history.borrow().typed_reads[*read].shows.clone() {
                    Shows::Items(items) => Shows::AtMost(items),
                    shows => shows,
                }
            }
            (_, Err(Some(RequestError::ConditionFailed { exists: true, .. })), _) => Shows::Something,
            _ => return,
        };
        self.cluster.happened(if result.is_ok() { "a condition that held" } else { "a condition that failed" });
        let context = Context::from_bytes(write.context.clone());
        self.read(&write.key, write.span, (shows, Sees::StrictWrites), &context);
    }

    async fn timed<T>(&self, request: impl IntoFuture<Output = Result<T, Error>>) -> (Span, Result<T, Error>) {
        let mut span = Span::begin(self.cluster.now());
        let result = request.await;
        span.end(self.cluster.now(), &result);
        (span, result)
    }

    fn read(&self, key: &BucketKey, span: Span, (shows, sees): (Shows, Sees), context: &Context) -> usize {
        let index = self.cluster.history.borrow().typed_reads.len();
        let since = span.asked.as_micros();
        self.cluster.note(&format!("since {since}: {key} read {index} shows {shows:?}, sees {sees:?}"));
        let context = Bytes::copy_from_slice(context.as_bytes());
        let read = TypedRead { key: key.clone(), span, shows, sees, context };
        self.cluster.history.borrow_mut().typed_reads.push(read);
        index
    }
}

/// The values as text; for a counter, the numbers of the bits of its total; for a map, both with the names of fields.
pub(super) fn items_of<'a>(key: &BucketKey, values: impl Iterator<Item = (&'a Bytes, &'a Attributes)>) -> Vec<String> {
    let mut items = Vec::new();
    for (value, attributes) in values {
        let text = String::from_utf8_lossy(value).into_owned();
        match (TypedBucket::of(key), FieldType::of(attributes)) {
            (Some(TypedBucket::Counters), _) => items.extend(bits_of(&text)),
            (Some(TypedBucket::Maps), Some((FieldType::Counter, field))) => items.extend(increments_of(field, &text)),
            (Some(TypedBucket::Maps), Some((FieldType::Value, field))) => items.push(format!("{field}={text}")),
            _ => items.push(text),
        }
    }
    items
}

fn bits_of(total: &str) -> Vec<String> {
    match total.trim_start_matches('-').parse::<u128>() {
        Ok(total @ 1..) => (0..u128::BITS).filter(|bit| total >> bit & 1 == 1).map(|bit| bit.to_string()).collect(),
        _ => vec![format!("the total {total}")],
    }
}

fn increments_of(field: &str, total: &str) -> Vec<String> {
    bits_of(total).iter().map(|bit| format!("{field}#{bit}")).collect()
}

fn is_informed(explain: &Explain) -> bool {
    let steps = || explain.events.iter().map(|event| &event.step);
    let replies =
        steps().filter(|step| matches!(step, ExplainStep::Same | ExplainStep::Answered(_) | ExplainStep::Absent));
    replies.count() >= 2 || !steps().any(|step| matches!(step, ExplainStep::Failed(_)))
}

fn name_of(write: &TypedWrite) -> &'static str {
    match (TypedBucket::of(&write.key), &write.takes, &write.adds) {
        (_, Takes::All, None) => "a plain delete",
        (_, Takes::All, Some(_)) => "a plain overwrite",
        (_, Takes::Field(_), _) => "a removal of a map's field",
        (_, Takes::OtherValues, _) => "a value that is set in a map",
        (Some(TypedBucket::Maps), _, Some(_)) => "an increment in a map",
        (Some(TypedBucket::Maps), _, None) => "a delete of a map",
        (Some(TypedBucket::Sets), Takes::Element(_), _) => "a remove from a set",
        (Some(TypedBucket::Sets), _, Some(_)) => "an add to a set",
        (Some(TypedBucket::Sets), _, None) => "a delete of a set",
        (Some(TypedBucket::Counters), _, Some(_)) => "an increment",
        (Some(TypedBucket::Counters), _, None) => "a delete of a counter",
        (_, _, Some(_)) if write.ttl.1 != NEVER => "a put that expires",
        _ => "a put or delete in a bucket that operators change",
    }
}
