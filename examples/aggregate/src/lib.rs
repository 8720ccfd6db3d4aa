//! An aggregate: the total of each customer's orders.
//!
//! The partitioned bucket `orders` has an amount under `CUSTOMER/ORDER`, and the bucket `totals` has their sum under
//! `CUSTOMER`. Both are linearizable. An event only says whose total to compute again, so a repeated event does no harm.

use std::collections::BTreeSet;

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::split_key;
use cartwheel::message::client::{Condition, Got, Operation, Query, RequestError, Role, Store};
use cartwheel::message::{Kind, Message};
use cartwheel::version::ConflictRule;
use cartwheel_actors::extension::{Consumed, Data, Extension, NoSettings, NodeHandle, Reach, Request};
use serde::{Deserialize, Serialize};

/// The source.
pub const ORDERS: &str = "orders";
/// The view.
pub const TOTALS: &str = "totals";

/// The compare-and-sets of one total, after which the feed delivers the event again.
const ATTEMPTS_MAX: u32 = 5;

/// The extension.
pub fn extension() -> Extension {
    Extension::new("aggregate", |node: NodeHandle, NoSettings {}| Aggregate { data: node.data().clone() })
        .answers::<TotalOf>(Reach::Clients)
        .needs::<TotalOf>(Role::Read, ORDERS)
        .consumes(|_| ORDERS.to_owned())
        .build()
}

/// Requests the total of a customer's orders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TotalOf {
    /// The partition key of the orders.
    pub customer: String,
}

impl Message for TotalOf {
    const KIND: Kind = Kind(0x8400);
    type Reply = i64;
}

struct Aggregate {
    data: Data,
}

impl Actor for Aggregate {
    type Context = Context<Self>;
}

impl Supervised for Aggregate {}

impl Handler<Consumed> for Aggregate {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        let data = self.data.clone();
        Box::pin(async move {
            if consumed.starts_over {
                create_totals(&data).await?;
            }
            if consumed.starts_over && consumed.share == 0 {
                // No event tells of the orders that a truncation has removed.
                update_all_totals(&data).await?;
            }
            for customer in customers_of(&consumed) {
                update_total(&data, customer).await?;
            }
            Ok(())
        })
    }
}

impl Handler<Request<TotalOf>> for Aggregate {
    type Result = ResponseFuture<Result<i64, RequestError>>;

    fn handle(&mut self, Request(TotalOf { customer }): Request<TotalOf>, _: &mut Self::Context) -> Self::Result {
        let data = self.data.clone();
        Box::pin(async move {
            match data.get(TOTALS, customer.into()).await {
                // The first events create the view.
                Err(RequestError::UnknownBucket { .. }) => Ok(0),
                got => Ok(amount(&got?)),
            }
        })
    }
}

/// Reads the view, reads the source, and writes the view unless another consumer has written it meanwhile.
async fn update_total(data: &Data, customer: Bytes) -> Result<(), RequestError> {
    let mut attempts = 0;
    loop {
        let version = data.get(TOTALS, customer.clone()).await?.version.unwrap_or(0);
        let total = sum_of_orders(data, customer.clone()).await?;
        // An unchanged total is written too: only a new version stops the stale write of another consumer.
        let condition = Some(Condition::Version(version));
        let store = Store { value: total.to_string().into(), condition, ..Store::default() };
        let written = data.key(TOTALS, customer.clone()).put(Operation::Store(store), None).await;
        attempts += 1;
        match written.map_err(RequestError::from) {
            Err(RequestError::ConditionFailed { .. }) if attempts < ATTEMPTS_MAX => {}
            written => return written.map(drop),
        }
    }
}

async fn update_all_totals(data: &Data) -> Result<(), RequestError> {
    let mut cursor = Bytes::new();
    loop {
        let page = data.list(TOTALS, cursor, 1000).await?;
        if !page.incomplete.is_empty() {
            return Err(RequestError::overloaded());
        }
        for customer in page.keys {
            update_total(data, customer).await?;
        }
        if page.next.is_empty() {
            return Ok(());
        }
        cursor = page.next;
    }
}

/// Creates the view, unless it exists.
pub async fn create_totals(data: &Data) -> Result<(), RequestError> {
    let totals = Bucket { name: TOTALS.to_owned(), conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
    data.create_bucket(totals).await.map(drop)
}

/// The customers whose orders have changed.
pub fn customers_of(consumed: &Consumed) -> BTreeSet<Bytes> {
    let mut customers = BTreeSet::new();
    for event in &consumed.events {
        if let Some((customer, _)) = split_key(&event.key) {
            customers.insert(Bytes::copy_from_slice(customer));
        }
    }
    customers
}

/// Reads all orders of a customer, and adds their amounts.
pub async fn sum_of_orders(data: &Data, customer: Bytes) -> Result<i64, RequestError> {
    let mut query = Query { bucket: ORDERS.to_owned(), partition_key: customer, limit: 1000, ..Query::default() };
    let mut total: i64 = 0;
    loop {
        let page = data.query(query.clone()).await?;
        for order in &page.items {
            total = total.saturating_add(amount(&order.got));
        }
        if page.next.is_empty() {
            return Ok(total);
        }
        query.cursor = page.next;
    }
}

/// Zero for a value that is no number: an error would stall the feed.
fn amount(got: &Got) -> i64 {
    let Some(sibling) = got.values.first() else {
        return 0;
    };
    String::from_utf8_lossy(&sibling.value).parse().unwrap_or(0)
}
