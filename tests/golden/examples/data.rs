//! Get, put, delete and list.

use bytes::Bytes;
use cartwheel::message::client::Store;
use cartwheel::message::client::{
    Delete, DeleteBatch, Deleted, Get, GetBatch, Got, List, ListItems, Listed, ListedItem, ListedItems, Operation,
    Outcomes, Put, PutBatch, PutDone, QuorumOptions, RequestError, Sibling,
};
use cartwheel::ring::quorum::QuorumKind;
use cartwheel::version::{Attributes, Issued, RequestId, Stamp};

use super::{Example, explain, reply, request};

pub fn examples() -> Vec<Example> {
    [singles(), batches(), listings()].into_iter().flatten().collect()
}

fn singles() -> Vec<Example> {
    vec![
        request("blind, as the bucket says", get()),
        request("with a context and all options", get_with_options()),
        reply::<Get>("nothing", not_found()),
        reply::<Get>("two siblings", siblings()),
        reply::<Get>("explained", Got { explain: Some(Box::new(explain::example())), ..not_found() }),
        request("blind, without attributes", put()),
        request("with a context and attributes", put_with_attributes()),
        reply::<Put>("done", put_done()),
        reply::<Put>("explained", PutDone { explain: Some(Box::new(explain::example())), ..put_done() }),
        request("what a context covers", delete()),
        reply::<Delete>("done", deleted()),
    ]
}

fn batches() -> Vec<Example> {
    let items = vec![get(), get_with_options()];
    let got = vec![Ok(siblings()), Err(RequestError::ContextRequired), Ok(not_found())];
    vec![
        request("two keys", GetBatch { items }),
        reply::<GetBatch>("found, failed and not found", Outcomes { items: got }),
        request("two keys", PutBatch { items: vec![put(), put_with_attributes()] }),
        reply::<PutBatch>("done", Outcomes { items: vec![Ok(put_done())] }),
        request("one key", DeleteBatch { items: vec![delete()] }),
        reply::<DeleteBatch>("done", Outcomes { items: vec![Ok(deleted())] }),
        reply::<DeleteBatch>("nothing asked", Outcomes { items: Vec::new() }),
    ]
}

fn listings() -> Vec<Example> {
    let values = vec![Sibling { value: Bytes::from_static(b"milk"), attributes: None, expires_ms: None }];
    let got =
        Got { values, context: Bytes::from_static(b"a context"), explain: None, from_fallbacks: false, version: None };
    let items =
        vec![ListedItem { key: key(), got: Some(got) }, ListedItem { key: Bytes::from_static(b"other"), got: None }];
    vec![
        request("the first page", ListItems { bucket: bucket(), cursor: Bytes::new(), limit: 1000 }),
        reply::<ListItems>(
            "a value, and a key that needs a get",
            ListedItems { items, next: Bytes::new(), incomplete: Vec::new() },
        ),
        request("the first page", List { bucket: bucket(), cursor: Bytes::new(), limit: 1000 }),
        reply::<List>(
            "a page with more behind it",
            Listed {
                keys: vec![key(), Bytes::from_static(b"\x00\xff")],
                next: Bytes::from_static(b"next"),
                incomplete: vec![0, 255],
            },
        ),
    ]
}

fn bucket() -> String {
    "default".to_owned()
}

fn key() -> Bytes {
    Bytes::from_static(b"cart:1001")
}

fn context() -> Bytes {
    Bytes::from_static(b"a sealed context")
}

pub fn get() -> Get {
    let options = QuorumOptions::default();
    Get { bucket: bucket(), key: key(), context: Bytes::new(), options, part: None }
}

fn get_with_options() -> Get {
    let options = QuorumOptions {
        notfound_ok: true,
        r: QuorumKind::Local,
        w: 2.into(),
        pr: 3,
        pw: 4,
        dw: 5,
        explain: true,
        strict: true,
    };
    Get { context: context(), options, ..get() }
}

fn not_found() -> Got {
    Got { values: Vec::new(), context: Bytes::new(), from_fallbacks: false, explain: None, version: None }
}

fn siblings() -> Got {
    let plain = Sibling { value: Bytes::from_static(b"milk"), attributes: None, expires_ms: None };
    let described =
        Sibling { value: Bytes::new(), attributes: Some(attributes()), expires_ms: Some(1_700_000_000_000) };
    Got { values: vec![plain, described], context: context(), from_fallbacks: false, explain: None, version: None }
}

fn attributes() -> Box<Attributes> {
    Box::new(Attributes {
        content_type: "text/plain".to_owned(),
        metadata: vec![("language".to_owned(), "français".to_owned())],
    })
}

pub fn put() -> Put {
    Put {
        bucket: bucket(),
        key: key(),
        operation: Operation::store(Bytes::from_static(b"milk"), Bytes::new()),
        request: RequestId::new(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff),
        options: QuorumOptions::default(),
        issued: Some(Issued { stamp: Stamp(1_800_000_000_000 << 16), is_final: false }),
        expiry: None,
    }
}

fn put_with_attributes() -> Put {
    Put {
        issued: Some(Issued { stamp: Stamp(1_800_000_000_000 << 16), is_final: false }),
        operation: Operation::Store(Store {
            value: Bytes::from_static(b"milk"),
            attributes: Some(attributes()),
            context: context(),
            condition: None,
        }),
        ..put()
    }
}

fn put_done() -> PutDone {
    PutDone { context: context(), explain: None, found: 0, total: None, version: None, replies: None }
}

pub fn delete() -> Delete {
    Delete {
        issued: Some(Issued { stamp: Stamp(1_800_000_000_000 << 16), is_final: false }),
        bucket: bucket(),
        key: key(),
        context: context(),
        request: RequestId::new(1),
        options: QuorumOptions::default(),
        condition: None,
    }
}

fn deleted() -> Deleted {
    Deleted { context: context(), explain: None, found: 0, version: None }
}
