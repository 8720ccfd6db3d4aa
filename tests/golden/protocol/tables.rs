//! The tables of the page against those of the code: kinds, errors, limits, hashes.

use cartwheel::key::{BucketId, KeyHash};
use cartwheel::limits::{
    ANSWER_FRAME_LEN_MAX, ANSWER_VALUES_LEN_MAX, ATTRIBUTES_LEN_MAX, BATCH_ITEMS_MAX, BUCKET_NAME_LEN_MAX, BUCKETS_MAX,
    CLIENT_FRAME_LEN_MAX, CONTEXT_LEN_MAX, HELLO_FRAME_LEN_MAX, KEY_LEN_CEILING, KEY_LEN_MAX, LIST_LIMIT_MAX, N_MAX,
    RECORD_LEN_MAX, SESSION_BYTES_MAX, SESSION_REQUESTS_MAX, SIBLINGS_CEILING, SIBLINGS_MAX, VALUE_LEN_CEILING,
    VALUE_LEN_MAX,
};
use cartwheel::limits::{ELEMENTS_MAX, QUERY_PAGE_BYTES, TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use cartwheel::limits::{FIELD_NAME_LEN_MAX, MAP_CONTEXT_LEN_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::message::{Permission, Sender, TABLE, decode_value};

use super::document::Document;
use super::types::{FIRST_OF_NODES, written};
use crate::examples::{self, Part};

#[test]
fn the_documented_message_kinds_match_the_code() {
    let rows = Document::read().table("kind");
    let known = TABLE.iter().map(|entry| {
        let clients = match entry.sender {
            Sender::Anyone => "clients, nodes",
            Sender::Client => "clients",
            Sender::Node => "nodes",
        };
        let permission = match entry.permission {
            Permission::OfItems => "per item".to_owned(),
            Permission::OfExtension => "per extension".to_owned(),
            permission => format!("{permission:?}").to_lowercase(),
        };
        let kind = entry.kind.0.to_string();
        [kind, entry.name.to_owned(), written(entry.reply), clients.to_owned(), permission].to_vec()
    });
    assert_eq!(rows, known.collect::<Vec<_>>(), "left: page, right: code");
}

#[test]
fn the_documented_retry_and_outcome_flags_of_errors_match_the_code() {
    let document = Document::read();
    let sections = document.sections();
    let errors = sections.iter().find(|(heading, _)| heading.starts_with("`RequestError`"));
    let (_, lines) = errors.expect("the section of errors");
    let rows = super::document::table(lines, "variant").expect("a table");
    let yes_or_no = |yes| if yes { "yes" } else { "no" };
    let examples = examples::all();
    let errors = examples.iter().filter(|example| example.part == Part::Error);
    for example in errors {
        let error: RequestError = decode_value(&example.bytes).expect("an error");
        let row = rows.iter().find(|row| row[0] == example.label);
        let row = row.unwrap_or_else(|| panic!("{} is not described", example.label));
        let kind = match error {
            RequestError::Other { .. } => "any".to_owned(),
            _ => format!("{:?}", error.kind()),
        };
        let expected = [&kind, yes_or_no(error.is_retryable())];
        assert_eq!(row[2..4], expected, "{}: kind, retry", example.label);
        assert!(!row[4].is_empty(), "{}: what to do", example.label);
    }
}

#[test]
fn the_documented_errors_of_each_request_match_the_code() {
    let rows = Document::read().table("request");
    let examples = examples::all();
    let errors = examples.iter().filter(|one| one.part == Part::Error);
    let errors = errors.map(|one| {
        let error: RequestError = decode_value(&one.bytes).expect("an error");
        (one.label, error)
    });
    let errors: Vec<_> = errors.collect();
    let requests = TABLE.iter().filter(|entry| entry.kind < FIRST_OF_NODES);
    let known = requests.map(|entry| {
        let ends = errors.iter().filter(|(_, error)| error.can_end(entry.kind));
        let mut names: Vec<&str> = ends.map(|(label, _)| *label).collect();
        names.retain(|name| !EVERYWHERE.contains(name));
        names.dedup();
        vec![entry.name.to_owned(), names.join("`, `")]
    });
    assert_eq!(rows, known.collect::<Vec<_>>(), "left: page, right: code");
}

/// The errors that any request can end with: the page names them above the table.
const EVERYWHERE: [&str; 6] = ["UnknownKind", "VersionInactive", "Malformed", "Other", "Unauthenticated", "Forbidden"];

macro_rules! limits {
    ($($name:ident),* $(,)?) => {
        vec![$(vec![stringify!($name).to_owned(), $name.to_string()]),*]
    };
}

#[test]
fn the_documented_limits_match_the_code() {
    let rows: Vec<Vec<String>> = Document::read().table("limit").into_iter().map(|row| row[..2].to_vec()).collect();
    let known = limits![
        HELLO_FRAME_LEN_MAX,
        CLIENT_FRAME_LEN_MAX,
        ANSWER_FRAME_LEN_MAX,
        ANSWER_VALUES_LEN_MAX,
        KEY_LEN_MAX,
        KEY_LEN_CEILING,
        VALUE_LEN_MAX,
        VALUE_LEN_CEILING,
        ATTRIBUTES_LEN_MAX,
        CONTEXT_LEN_MAX,
        MAP_CONTEXT_LEN_MAX,
        FIELD_NAME_LEN_MAX,
        SIBLINGS_MAX,
        SIBLINGS_CEILING,
        RECORD_LEN_MAX,
        BATCH_ITEMS_MAX,
        ELEMENTS_MAX,
        LIST_LIMIT_MAX,
        QUERY_PAGE_BYTES,
        TRANSACTION_KEYS_MAX,
        TRANSACTION_BYTES_MAX,
        BUCKET_NAME_LEN_MAX,
        N_MAX,
        BUCKETS_MAX,
        SESSION_REQUESTS_MAX,
        SESSION_BYTES_MAX,
    ];
    assert_eq!(rows, known, "left: page, right: code");
}

#[test]
fn the_documented_hashes_match_the_code() {
    let rows = Document::read().table("bucket id");
    assert_eq!(rows.len(), 8);
    for row in rows {
        let bucket = BucketId(row[0].parse().expect("a number"));
        let hash = KeyHash::of(bucket, row[1].as_bytes());
        assert_eq!(row[2], format!("{:#018x}", hash.0), "{row:?}");
        assert_eq!(row[3], hash.partition(8).0.to_string(), "{row:?}");
    }
}
