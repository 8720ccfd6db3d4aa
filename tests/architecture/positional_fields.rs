//! MessagePack bodies and stored records have no field names: a field is known by its position alone. In rmp-serde 1.3,
//! an attribute that leaves a field out moves the next value into its place, and no error says so; an untagged enum
//! tells its variants apart by fields that have no names.

use std::path::Path;

use crate::workspace;

/// Attributes of serde under which a value is written in another shape than it is read.
const FORBIDDEN: [&str; 4] = ["skip_serializing_if", "skip_serializing", "skip_deserializing", "untagged"];

/// Its untagged enum is only read, and tells a tagged error from anything else.
const SKIPS_UNKNOWN_ERRORS: &str = "message/client/error_kind.rs";

/// What is written as JSON alone, whose fields have names.
const JSON_ALONE: [&str; 3] = ["cli", "ports/http", "tests/simulator/history/json.rs"];

#[test]
fn no_message_or_stored_record_leaves_out_a_field() {
    let all = workspace::sources().into_iter();
    let positional = all.filter(|path| !JSON_ALONE.iter().any(|json| path.starts_with(json)));
    let positional = positional.filter(|path| !path.ends_with(SKIPS_UNKNOWN_ERRORS));
    let forbidden: Vec<_> = positional
        .map(|path| (forbidden_attributes(&workspace::read(&path)), path))
        .filter(|(lines, _)| !lines.is_empty())
        .collect();
    assert!(
        forbidden.is_empty(),
        "rmp-serde would move values into other fields: write every field, and give every enum \
         its tag, at these lines: {forbidden:?}"
    );
}

/// What is exempt must not go through MessagePack.
#[test]
fn json_only_code_does_not_use_messagepack() {
    let json = workspace::sources().into_iter().filter(|path| JSON_ALONE.iter().any(|json| path.starts_with(json)));
    let mut json = json.peekable();
    assert!(json.peek().is_some());
    let encoding = ["rmp_serde", "messagepack", "impl Message for"];
    let encodes = |path: &dyn AsRef<Path>| {
        let source = workspace::read(path);
        encoding.iter().any(|name| source.contains(name))
    };
    let both: Vec<_> = json.filter(|path| encodes(path)).collect();
    assert!(both.is_empty(), "{both:?} write MessagePack too");
}

/// The lines of all attributes of serde that are forbidden; an attribute may take several lines.
fn forbidden_attributes(source: &str) -> Vec<usize> {
    let attributes = source.match_indices("serde(").map(|(start, _)| start);
    let attributes = attributes.filter(|start| is_attribute(source, *start));
    let forbidden = attributes.filter(|start| {
        let attribute = &source[*start..];
        let end = attribute.find(")]").unwrap_or(attribute.len());
        // A struct that is only encoded as a map may leave out a new field, and has to say so.
        if attribute[end..].starts_with(")] // Only in maps.") {
            return false;
        }
        if attribute[end..].starts_with(")] // Only as the last field.") {
            // No value follows the last field of a struct or a variant, so none can move.
            return !matches!(attribute[end..].lines().nth(2), Some("}" | "    },"));
        }
        let attribute = &attribute[..end];
        let mut words = attribute.split(|c: char| !c.is_alphanumeric() && c != '_');
        words.any(|word| FORBIDDEN.contains(&word))
    });
    forbidden.map(|start| source[..start].matches('\n').count() + 1).collect()
}

/// Neither a comment nor a text.
fn is_attribute(source: &str, start: usize) -> bool {
    let line = source[..start].rsplit('\n').next().unwrap_or_default();
    let line = line.trim_start();
    line.is_empty() || line.starts_with("#[")
}

#[test]
fn a_forbidden_attribute_is_found() {
    let source = "#[derive(Serialize)]\n#[serde(UNTAGGED)]\nenum A {}\n\
                  #[serde(default)]\n    #[serde(\n        default,\n        SKIP = \"f\",\n    )]\n\
                  // #[serde(UNTAGGED)]\n#[cfg_attr(test, serde(SKIP = \"g\"))]\n";
    let source = source.replace("UNTAGGED", FORBIDDEN[3]);
    let source = source.replace("SKIP", FORBIDDEN[0]);
    assert_eq!(forbidden_attributes(&source), [2, 5, 10]);
}

#[test]
fn only_the_last_field_of_an_array_may_be_left_out() {
    let field = format!("    #[serde({} = \"f\")] // Only as the last field.\n    a: Option<u8>,\n", FORBIDDEN[0]);
    assert_eq!(forbidden_attributes(&format!("struct A {{\n{field}{field}}}\n")), [2]);
}
