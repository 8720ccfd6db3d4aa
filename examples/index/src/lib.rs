//! A secondary index: which keys of the bucket `users` have this city as their value?
//!
//! The ordered bucket `by-city` has an entry `CITY/KEY` for each value. As in Cassandra's indexes, a change only adds
//! entries, and a query removes the stale ones. Repeated events, and two consumers during a takeover, then do no harm.

use actix::{Actor, Context, Handler, ResponseFuture, Supervised};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::{Got, Part, RequestError, Role, Scan};
use cartwheel::message::{Kind, Message};
use cartwheel_actors::extension::{Consumed, Data, Extension, NoSettings, NodeHandle, Reach, Request};
use serde::{Deserialize, Serialize};

const USERS: &str = "users";
const INDEX: &str = "by-city";

/// The extension.
pub fn extension() -> Extension {
    Extension::new("index", |node: NodeHandle, NoSettings {}| Index { data: node.data().clone() })
        .answers::<UsersIn>(Reach::Clients)
        .needs::<UsersIn>(Role::Read, USERS)
        .consumes(|_| USERS.to_owned())
        .build()
}

/// Requests the keys of the users in a city.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsersIn {
    /// The value to find.
    pub city: String,
}

impl Message for UsersIn {
    const KIND: Kind = Kind(0x8200);
    type Reply = Vec<Bytes>;
}

struct Index {
    data: Data,
}

impl Actor for Index {
    type Context = Context<Self>;
}

impl Supervised for Index {}

/// After an error the same changes come again, so the handler needs no retries.
impl Handler<Consumed> for Index {
    type Result = ResponseFuture<Result<(), RequestError>>;

    fn handle(&mut self, consumed: Consumed, _: &mut Self::Context) -> Self::Result {
        let data = self.data.clone();
        Box::pin(async move {
            if consumed.starts_over {
                let index = Bucket { name: INDEX.to_owned(), ordered: true, strict: true, ..Bucket::default_bucket(3) };
                data.create_bucket(index).await?;
            }
            if consumed.starts_over && consumed.share == 0 {
                // A truncation leaves entries of which no event tells.
                current_keys(&data, Bytes::new()).await?;
            }
            let events = consumed.events.iter();
            let entries =
                events.flat_map(|event| event.state.values.iter().filter_map(|city| entry(&city.value, &event.key)));
            data.replace_batch(INDEX, entries.map(|entry| (entry, Bytes::new()))).await.map(drop)
        })
    }
}

impl Handler<Request<UsersIn>> for Index {
    type Result = ResponseFuture<Result<Vec<Bytes>, RequestError>>;

    fn handle(&mut self, Request(UsersIn { city }): Request<UsersIn>, _: &mut Self::Context) -> Self::Result {
        let data = self.data.clone();
        Box::pin(async move { current_keys(&data, format!("{city}/").into()).await })
    }
}

/// `None` for a value that is no city: an entry that can never be written would stall the feed.
fn entry(city: &[u8], key: &[u8]) -> Option<Bytes> {
    (!city.contains(&b'/') && city.len() + key.len() < 1000).then(|| [city, b"/", key].concat().into())
}

/// The users of the entries with a prefix. Stale entries are removed.
async fn current_keys(data: &Data, prefix: Bytes) -> Result<Vec<Bytes>, RequestError> {
    let mut scan = Scan { bucket: INDEX.to_owned(), prefix, limit: 1000, ..Scan::default() };
    let mut keys = Vec::new();
    loop {
        let page = data.scan(scan.clone()).await?;
        if !page.incomplete.is_empty() {
            return Err(RequestError::overloaded());
        }
        // An entry is read before its user, so its delete can't take the entry of a later change.
        for (entry, Got { context, values, .. }) in
            page.keys.iter().zip(data.get_batch(INDEX, page.keys.clone()).await?)
        {
            let slash = entry.iter().position(|byte| *byte == b'/').unwrap_or(0);
            let key = entry.slice(slash + 1..);
            let user = data.key(USERS, key.clone()).get(Bytes::new(), Some(Part::Settled)).await?;
            if user.values.iter().any(|city| city.value == entry[..slash]) {
                keys.push(key);
            } else if !values.is_empty() {
                data.delete(INDEX, entry.clone(), context).await?;
            }
        }
        if page.next.is_empty() {
            return Ok(keys);
        }
        scan.cursor = page.next;
    }
}
