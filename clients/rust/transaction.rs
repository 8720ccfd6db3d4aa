//! Transactions and snapshot reads across the keys of linearizable buckets.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{
    BucketKey, Expiry, GetSnapshot, GotSnapshot, ItemAction, ItemCondition, ItemFailure, ItemResult, PlannedUpdate,
    RequestError, Transact, TransactItem,
};
use cartwheel_wire::version::{Attributes, RequestId};

use crate::bucket::Bucket;
use crate::client::Client;
use crate::error::Error;
use crate::object::Object;
use crate::options::{at, attribute_options, awaited, expiry_options};
use crate::put::boxed;
use crate::time_limit::TimeLimit;

/// [`Client::update_all`] starts over only with this much time left, or its commit could end with an unknown outcome.
const ROUND_TIME_MIN: Duration = Duration::from_millis(100);

/// One key of a transaction, from [`Bucket::item`]. Without an action, the item only checks its condition.
#[derive(Clone, Debug)]
#[must_use = "an item does nothing until it is part of a transaction"]
pub struct Item {
    bucket: String,
    key: Bytes,
    condition: Option<ItemCondition>,
    action: ItemAction,
    attributes: Attributes,
    expiry: Option<Expiry>,
}

attribute_options!(Item);
expiry_options!(Item: "the value, or of a new counter");

/// A transaction, from [`Client::transact`]. Await it, or call [`send`](Self::send).
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Transaction {
    client: Client,
    items: Vec<Item>,
    request_id: Option<RequestId>,
    timeout: Option<Duration>,
}

awaited!(Transaction => Result<Vec<ItemResult>, Error>);

impl Bucket {
    /// A key of this linearizable bucket, for a transaction or a snapshot read.
    pub fn item(&self, key: impl AsRef<[u8]>) -> Item {
        Item {
            bucket: self.name().to_owned(),
            key: Bytes::copy_from_slice(key.as_ref()),
            condition: None,
            action: ItemAction::Check,
            attributes: Attributes::default(),
            expiry: None,
        }
    }
}

impl Item {
    /// Stores a value.
    pub fn put(mut self, value: impl Into<Bytes>) -> Self {
        self.action = ItemAction::Store { value: value.into(), attributes: None };
        self
    }

    /// Deletes the key's value, if it has one.
    pub fn delete(mut self) -> Self {
        self.action = ItemAction::Delete;
        self
    }

    /// Adds a number, which may be negative, to decimal text. A key without a value counts as 0.
    #[expect(clippy::should_implement_trait, reason = "it has the name of `Counter::add`")]
    pub fn add(mut self, delta: i64) -> Self {
        self.action = ItemAction::Increment { delta, bound: None };
        self
    }

    /// Like [`add`](Self::add), but the transaction fails if the total would pass the bound: a maximum, or a minimum for a
    /// negative number.
    pub fn add_within(mut self, delta: i64, bound: i64) -> Self {
        self.action = ItemAction::Increment { delta, bound: Some(bound) };
        self
    }

    /// Requires the key to have this [version](Object::version); 0 stands for no value. An item has one condition.
    pub fn if_version(mut self, version: u64) -> Self {
        self.condition = Some(ItemCondition::Version(version));
        self
    }

    /// Requires the key to have no value.
    pub fn if_absent(self) -> Self {
        self.if_version(0)
    }

    /// Requires the key to have a value.
    pub fn if_exists(mut self) -> Self {
        self.condition = Some(ItemCondition::Exists);
        self
    }

    /// Requires the key to have this value.
    pub fn if_value(mut self, value: impl Into<Bytes>) -> Self {
        self.condition = Some(ItemCondition::Value(value.into()));
        self
    }

    /// The item that turns what a snapshot has read into `next`. A changed value keeps its attributes and its expiry.
    fn replacing(self, read: Object, next: Option<Bytes>) -> Self {
        let mut item = self.if_version(read.version.unwrap_or(0));
        (item.action, item.attributes, item.expiry) = (ItemAction::Check, Attributes::default(), None);
        match (read.values.into_iter().next(), next) {
            (Some(old), Some(next)) if old.bytes != next => {
                item.attributes = old.attributes;
                item.expiry = Some(old.expires.map_or(Expiry::Never, at));
                item.put(next)
            }
            (None, Some(next)) => item.put(next),
            (Some(_), None) => item.delete(),
            _ => item,
        }
    }

    fn into_message(self) -> TransactItem {
        let Self { bucket, key, condition, mut action, attributes, expiry } = self;
        if let ItemAction::Store { attributes: stored, .. } = &mut action {
            *stored = boxed(attributes);
        }
        TransactItem { bucket, key, condition, action, expiry }
    }
}

impl Transaction {
    /// Sets the id of the transaction. By default each transaction has a new id, shared by its retries only.
    ///
    /// Within ten minutes, a transaction with the same id and items, by the same user through any client and node, gets
    /// the outcome of the first that was decided, and has no further effect. One with other items in the same keyspaces
    /// is refused with [`RequestIdReused`](RequestError::RequestIdReused).
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sets the timeout of the transaction with all its attempts.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Sends the transaction, like `.await` but without its allocation. Returns one result for each item.
    ///
    /// Fails with [`TransactionFailed`](RequestError::TransactionFailed), which names the item, if a condition is false.
    pub async fn send(self) -> Result<Vec<ItemResult>, Error> {
        let request = self.request_id.unwrap_or_else(|| self.client.new_request_id());
        let items = self.items.into_iter().map(Item::into_message).collect();
        self.client.shared().transact(Transact { items, request }, self.client.shared().time(self.timeout)).await
    }
}

impl Client {
    /// Applies up to 1000 items with distinct keys, all or none. Transactions are strictly serializable with each other,
    /// and with the operations on single keys.
    ///
    /// ```no_run
    /// # async fn example(client: cartwheel_client::Client) -> Result<(), cartwheel_client::Error> {
    /// let (stock, orders) = (client.bucket("stock"), client.bucket("orders"));
    /// let order = orders.item("alice/7").put("two towels, one soap").if_absent();
    /// client.transact([stock.item("towel").add_within(-2, 0), stock.item("soap").add_within(-1, 0), order]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn transact(&self, items: impl IntoIterator<Item = Item>) -> Transaction {
        Transaction { client: self.clone(), items: items.into_iter().collect(), request_id: None, timeout: None }
    }

    /// Reads up to 1000 distinct keys as they all were at one instant. The actions and conditions of the items are ignored.
    pub async fn snapshot(&self, keys: &[Item]) -> Result<Vec<Object>, Error> {
        let snapshot = self.get_snapshot(keys, None, self.shared().time(None)).await?;
        Ok(snapshot.items.into_iter().map(Object::from).collect())
    }

    async fn get_snapshot(
        &self,
        keys: &[Item],
        update: Option<PlannedUpdate>,
        time: TimeLimit,
    ) -> Result<GotSnapshot, Error> {
        let exchange = self.shared().exchange();
        let owners = keys.first().map_or(&[][..], |item| exchange.owners(&item.bucket, &item.key));
        let keys = keys.iter().map(|item| BucketKey { bucket: item.bucket.clone(), key: item.key.clone() }).collect();
        let (snapshot, _) = exchange.ask_with_route(&GetSnapshot { keys, update }, owners, false, time).await?;
        Ok(snapshot)
    }

    /// Reads a snapshot of the keys, lets `change` edit their values, and commits the result if no key has changed since.
    /// Otherwise it starts again, until the client's timeout. An error of `change` ends the update without a write.
    ///
    /// Updates of contended keys take turns, and each then has up to two seconds for `change`.
    /// `None` stands for no value. A changed value keeps its attributes and its expiry.
    ///
    /// ```no_run
    /// # async fn example(client: cartwheel_client::Client) -> Result<(), cartwheel_client::Error> {
    /// let seats = client.bucket("seats");
    /// client
    ///     .update_all(&[seats.item("12a"), seats.item("14c")], |passengers| {
    ///         passengers.swap(0, 1);
    ///         Ok(())
    ///     })
    ///     .await
    /// # }
    /// ```
    pub async fn update_all<T, E: From<Error>>(
        &self,
        keys: &[Item],
        mut change: impl FnMut(&mut [Option<Bytes>]) -> Result<T, E>,
    ) -> Result<T, E> {
        let time = self.shared().time(None);
        let mut has_lost_a_race = false;
        let mut last_try_ms = 0;
        loop {
            let request = self.new_request_id();
            let update = PlannedUpdate { request, has_lost_a_race, last_try_ms };
            let snapshot = self.get_snapshot(keys, Some(update), time).await?;
            let began = time.elapsed();
            let read = Vec::from_iter(snapshot.items.into_iter().map(Object::from));
            let mut values = Vec::from_iter(read.iter().map(|object| Some(object.values.first()?.bytes.clone())));
            let result = change(&mut values);
            let mut ended = time.elapsed();
            let mut items = Vec::with_capacity(keys.len());
            for ((key, read), next) in keys.iter().zip(read).zip(values) {
                items.push(key.clone().replacing(read, next).into_message());
            }
            if result.is_err() || items.iter().all(|item| item.action == ItemAction::Check) {
                if snapshot.is_reserved {
                    self.release(items, request, time).await;
                }
                return result;
            }
            match self.shared().transact(Transact { items, request }, time).await {
                Ok(_) => return result,
                Err(error) if is_lost_race(&error) && time.allows(ROUND_TIME_MIN) => has_lost_a_race = true,
                Err(error) => return Err(error.into()),
            }
            // Count the commit in `last_try_ms` only under a key lock: otherwise it mostly waits for other updates.
            if snapshot.is_reserved {
                ended = time.elapsed();
            }
            last_try_ms = ended.saturating_sub(began).as_millis() as u32;
        }
    }

    /// Releases the key locks of an update that writes nothing. If the release fails, the locks end a little later.
    async fn release(&self, mut items: Vec<TransactItem>, request: RequestId, time: TimeLimit) {
        for item in &mut items {
            (item.condition, item.action, item.expiry) = (None, ItemAction::Check, None);
        }
        let _ = self.shared().transact(Transact { items, request }, time).await;
    }
}

fn is_lost_race(error: &Error) -> bool {
    matches!(
        error.refusal(),
        Some(RequestError::TransactionFailed { failure: ItemFailure::ConditionFailed { .. }, .. })
    )
}
