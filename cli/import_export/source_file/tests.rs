use std::io::Write;

use flate2::write::GzEncoder;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::Syntax::{Csv, Json};
use super::*;

/// The lines that are not empty with their numbers, or the error.
fn read(bytes: impl Into<Vec<u8>>, syntax: Syntax) -> Result<Vec<(usize, Value)>, String> {
    let form = Form::Keyed("{id}".parse().unwrap());
    let file = SourceFile::of(Cursor::new(bytes.into()), syntax, &form).map_err(|error| error.to_string())?;
    let mut objects = Vec::new();
    for (number, line) in (1..).zip(file.lines.lines()) {
        let line = line.map_err(|error| format!("{} {number}: {error}", file.unit))?;
        if !line.trim().is_empty() {
            objects.push((number, serde_json::from_str(&line).unwrap()));
        }
    }
    Ok(objects)
}

fn objects(bytes: impl Into<Vec<u8>>, syntax: Syntax) -> Vec<Value> {
    read(bytes, syntax).unwrap().into_iter().map(|(_, object)| object).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn every_way_to_save_two_objects_gives_the_same_objects() {
    let expected = [json!({"id": "007", "note": "a, b"}), json!({"id": "é", "note": ""})];
    let [first, second] = &expected;
    for (syntax, text) in [
        (Csv, "id,note\n007,\"a, b\"\né,".to_owned()),
        (Csv, "\r\n;;\r\n id ;note;\r\n007;a, b;\r\n;;\r\n\r\né;;\r\n".to_owned()),
        (Csv, "\"id\"\t\"note\"\r007\ta, b\ré\t\r".to_owned()),
        (Json, format!("\n{first}\r\n{second}")),
        (Csv, "id,note\n007,\"a, b\"\n\u{feff}id,note\né,\n".to_owned()),
        (Csv, format!("{first}\n{second}")),
        (Json, format!("{first:#}\n{second:#}\n")),
        (Json, json!(expected).to_string()),
        (Json, format!("{:#}\n[]", json!(expected)).replace('\n', "\r\n")),
    ] {
        let marked = format!("\u{feff}{text}");
        for bytes in [text.clone().into(), marked.clone().into(), utf_16(&marked), gzip(&utf_16(&marked))] {
            assert_eq!(objects(bytes, syntax), expected, "{text}");
        }
    }
}

#[test]
fn a_page_of_aws_gives_its_items_and_a_plain_object_keeps_its_member_items() {
    let item = json!({"id": {"S": "o1"}});
    let page = format!(r#"{{"Items": [{item}], "Count": 1, "ScannedCount": 1, "ConsumedCapacity": null}}"#);
    assert_eq!(objects(page.clone(), Json), std::slice::from_ref(&item));
    let reply = format!(r#"{{"Count":1,"ScannedCount":1,"Items":[{item}]}}"#);
    assert_eq!(objects(reply, Json), std::slice::from_ref(&item));
    assert_eq!(objects(page.replace(", ", ",\n").repeat(2), Json), [item.clone(), item]);
    assert!(objects("{\n\"Items\": [],\n\"ScannedCount\": 0}", Json).is_empty());
    for order in [json!({"Items": [{"price": {"net": 1}}], "id": 1}), json!({"Items": [], "id": 1})] {
        assert_eq!(objects(format!("{order}\n"), Json), std::slice::from_ref(&order));
        assert_eq!(objects(format!("{order:#}"), Json), [order]);
    }
}

#[test]
fn a_single_cell_may_equal_its_header() {
    assert_eq!(objects("id\n1\nid\n", Csv), [json!({"id": "1"}), json!({"id": "id"})]);
}

#[test]
fn a_row_has_the_number_of_its_first_line() {
    for ending in ["\n", "\r\n"] {
        let text = "id,note\n1,a\n\n\n2,\"two\nlines\"\n3,c".replace('\n', ending);
        assert_eq!(Vec::from_iter(read(text, Csv).unwrap().into_iter().map(|(line, _)| line)), [2, 5, 7]);
    }
}

#[test]
fn a_file_that_would_be_misread_gets_one_message_with_the_cause() {
    let cut = gzip(&b"{\"id\":1}\n".repeat(10));
    let with_lone_surrogate = |before: &str, after: &str| [utf_16(before), vec![0x3d, 0xd8], utf_16(after)].concat();
    let half_a_character = [utf_16("\u{feff}id\n1\n2"), vec![b'3']].concat();
    for (syntax, bytes, cause) in [
        (Csv, &b"Orders of May\nid,note\n1,a"[..], "no column \"id\""),
        (Csv, b"id,a,a\n1,2,3", "two of its columns"),
        (Csv, b"id,note\n1,a\n2,3,5", "line 3: the header has 2 columns, and this row has 3"),
        (Csv, b"id,note\n1", "line 2: the header has 2 columns, and this row has 1"),
        (Csv, b"id,\n1,lost", "column 2 has a value"),
        (Csv, b"id,note\n1,\"open\n2,b\n", "line 2: a quote is not closed"),
        (Csv, b"id,note\n0,a\n1,\"open\n2,b\n3,\"c\"\n", "line 3: a quote is not closed"),
        (Csv, b"\xef\xbb\xbfid,note\n1,caf\xe9", "line 2: the text is not UTF-8"),
        (Csv, b"id\tv\na\t\"tall\nb\tb\nc\t5\"\n", "line 2: two quotes enclose tabs"),
        (Csv, b"id,note\n1,caf\xe9", "line 2: the text is not UTF-8"),
        (Csv, &with_lone_surrogate("\u{feff}id,note\n1,a\n2,", "b\n"), "line 3: the text is not UTF-8, nor intact"),
        (Json, &with_lone_surrogate("\u{feff}{\"id\":1}\n{\"id\":\"", "\"}"), "line 2: "),
        (Json, &with_lone_surrogate("\u{feff}[{\"id\":\"", "\"}]"), "object 1: invalid unicode"),
        (Csv, &half_a_character, "line 3: the text is not UTF-8"),
        (Csv, "\u{feff}id,note\n1,a\n\u{feff}2,b".as_bytes(), "line 3: a byte order mark begins another file"),
        (Csv, b"PK\x03\x04\x14\0\0\0", "ZIP"),
        (Json, b"PAR1\x15\x04\x15\0", "Parquet"),
        (Json, b"id,note\n1,a", "--format csv"),
        (Json, &utf_16("{\"id\":1}"), "UTF-16 without a byte order mark"),
        (Json, b"[{\"id\":1},\n{\"id\":", "object 2: EOF while parsing"),
        (Json, b"[{\"id\":1}] junk", "object 2"),
        (Json, &cut[..cut.len() - 4], "end of file"),
    ] {
        let error = read(bytes, syntax).unwrap_err();
        assert!(error.contains(cause), "{cause}: {error}");
    }
}

#[test]
fn an_endless_record_is_refused_at_the_limit() {
    let form = Form::Keyed("{id}".parse().unwrap());
    let endless = Cursor::new(b"id\n\"").chain(io::repeat(b'x'));
    let error = io::read_to_string(SourceFile::of(endless, Csv, &form).unwrap().lines).unwrap_err();
    assert!(error.to_string().contains("longer than"), "{error}");
}

proptest! {
    #[test]
    fn any_text_of_a_cell_stays_as_it_is(notes in prop::collection::vec("[a0 é,;\t\"\\\\\r\n]{0,6}", 1..5), semicolons: bool) {
        let mut file = csv::WriterBuilder::new().delimiter(if semicolons { b';' } else { b',' }).from_writer(Vec::new());
        file.write_record(["id", "note"]).unwrap();
        for note in &notes {
            file.write_record(["007", note]).unwrap();
        }
        let expected = Vec::from_iter(notes.iter().map(|note| json!({"id": "007", "note": note})));
        assert_eq!(objects(file.into_inner().unwrap(), Csv), expected);
    }
}

#[test]
fn a_space_after_every_delimiter_of_the_header_is_no_part_of_the_cells() {
    assert_eq!(read("name, id\nAnn, 1\n", Syntax::Csv), read("name,id\nAnn,1\n", Syntax::Csv));
    assert_eq!(read("name,id\nAnn, 1\n", Syntax::Csv).unwrap()[0].1["id"], " 1");
}
