//! The changes of a table's history as the records of a stream.

use cartwheel_items::{Item, decode_item, is_key_attribute, item_size};
use cartwheel_wire::failpoints::{self, PlantedBug};
use cartwheel_wire::message::client::{ChangeCause, KeyChange, Sibling};
use cartwheel_wire::table::{StreamView, TableStream};
use serde_json::json;

use crate::error::{Error, ErrorName};
use crate::reply::Object;
use crate::store::{Store, Table};
use crate::stream_names::{sequence_number, view_name};

/// `None` if the change has left the item as it was, as a put of the same item or a new expiry does.
pub fn record_of(
    store: &impl Store,
    table: &Table,
    (stream, shard): (&TableStream, u64),
    change: &KeyChange,
) -> Result<Option<Object>, Error> {
    let (old, new) = (image(change.old.as_ref())?, image(change.new.as_ref())?);
    let (name, item) = match (&old, &new) {
        (None, Some(new)) => ("INSERT", new),
        (Some(old), Some(new)) if old != new || failpoints::is_planted(PlantedBug::StreamUnchangedItems) => {
            ("MODIFY", new)
        }
        (Some(old), None) => ("REMOVE", old),
        _ => return Ok(None),
    };
    let keys = item.iter().filter(|(name, _)| is_key_attribute(name, &table.schema.key));
    let keys = Item::from_iter(keys.map(|(name, value)| (name.clone(), value.clone())));
    let (old, new) = match stream.view {
        StreamView::KeysOnly => (None, None),
        StreamView::OldImage => (old.as_ref(), None),
        StreamView::NewImage => (None, new.as_ref()),
        StreamView::NewAndOldImages => (old.as_ref(), new.as_ref()),
    };
    let (segment, index) = change.position;

    let mut data = Object::default();
    data.put("ApproximateCreationDateTime", &(change.time_ms / 1000));
    data.put_item("Keys", Some(&keys));
    data.put_item("NewImage", new);
    data.put_item("OldImage", old);
    data.put("SequenceNumber", &sequence_number(shard, (segment, index.saturating_add(1))));
    data.put("SizeBytes", &[Some(&keys), old, new].into_iter().flatten().map(item_size).sum::<usize>());
    data.put("StreamViewType", &view_name(stream.view));

    let mut record = Object::default();
    record.put("awsRegion", &store.region());
    record.put_object("dynamodb", data);
    record.put("eventID", &format!("{:08x}{:08x}{segment:010x}{index:06x}", table.id, stream.created_ms as u32));
    record.put("eventName", &name);
    record.put("eventSource", &"aws:dynamodb");
    record.put("eventVersion", &"1.1");
    if change.cause == ChangeCause::Expiry {
        record.put("userIdentity", &json!({"PrincipalId": "dynamodb.amazonaws.com", "Type": "Service"}));
    }
    Ok(Some(record))
}

fn image(stored: Option<&Sibling>) -> Result<Option<Item>, Error> {
    let image = stored.map(|stored| decode_item(&stored.value)).transpose();
    image.map_err(|_| Error::new(ErrorName::InternalServerError, "An item in the table's history is malformed"))
}
