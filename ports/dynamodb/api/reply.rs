//! The JSON of replies, written as it is made, so that a page of items is never held as a tree.

use cartwheel_items::{Item, write_item, write_text};
use serde::Serialize;

#[derive(Clone, Debug, Default)]
pub struct Object(Vec<u8>);

#[derive(Default)]
pub struct Array(Vec<u8>);

fn next_part(bytes: &mut Vec<u8>, opening: u8) -> &mut Vec<u8> {
    bytes.reserve(128);
    bytes.push(if bytes.is_empty() { opening } else { b',' });
    bytes
}

fn closed(mut bytes: Vec<u8>, brackets: &[u8; 2]) -> Vec<u8> {
    bytes.extend_from_slice(if bytes.is_empty() { brackets } else { &brackets[1..] });
    bytes
}

pub fn reply_with(name: &str, value: &impl Serialize) -> Vec<u8> {
    let mut reply = Object::default();
    reply.put(name, value);
    reply.finish()
}

impl Object {
    fn member(&mut self, name: &str) -> &mut Vec<u8> {
        write_text(next_part(&mut self.0, b'{'), name);
        self.0.push(b':');
        &mut self.0
    }

    pub fn put(&mut self, name: &str, value: &impl Serialize) {
        _ = serde_json::to_writer(self.member(name), value);
    }

    /// Leaves the member out if there is no item.
    pub fn put_item(&mut self, name: &str, item: Option<&Item>) {
        if let Some(item) = item {
            write_item(self.member(name), item);
        }
    }

    /// Adds a member that is JSON already.
    pub fn put_json(&mut self, name: &str, json: &[u8]) {
        self.member(name).extend_from_slice(json);
    }

    pub fn put_object(&mut self, name: &str, object: Self) {
        self.member(name).extend(object.finish());
    }

    pub fn put_array(&mut self, name: &str, array: Array) {
        self.member(name).extend(closed(array.0, b"[]"));
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn finish(self) -> Vec<u8> {
        closed(self.0, b"{}")
    }
}

impl Array {
    pub fn push_item(&mut self, item: &Item) {
        write_item(next_part(&mut self.0, b'['), item);
    }

    /// Adds an element that is JSON already.
    pub fn push_json(&mut self, json: &[u8]) {
        next_part(&mut self.0, b'[').extend_from_slice(json);
    }

    pub fn push_object(&mut self, object: Object) {
        next_part(&mut self.0, b'[').extend(object.finish());
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Drops the elements that were pushed since `bytes()` returned this length.
    pub fn truncate(&mut self, bytes: usize) {
        self.0.truncate(bytes);
    }
}
