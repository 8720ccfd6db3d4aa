//! The types that the page describes, and whether a body is of one of them.

use std::collections::BTreeMap;

use rmpv::Value;

use super::document::{Document, table};

/// The structs and enums of the page, by name.
pub struct Schema {
    pub structs: BTreeMap<String, Vec<Field>>,
    pub enums: BTreeMap<String, Vec<Variant>>,
    /// Whether structs are maps, and not arrays.
    pub has_names: bool,
}

/// One row of a struct's table.
#[derive(Debug, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    pub of: String,
    /// Whether a map may lack the field: the row calls it optional, and it may be nil or is said to be left out.
    pub may_be_absent: bool,
    /// Whether an array may lack the field, as its last one: the row says that it is left out.
    pub is_left_out: bool,
}

/// One row of an enum's table; the payload is empty for none.
pub struct Variant {
    pub name: String,
    pub payload: String,
}

impl Schema {
    pub fn read(document: &Document) -> Self {
        let (mut structs, mut enums) = (BTreeMap::new(), BTreeMap::new());
        for (heading, lines) in document.sections() {
            let Some((name, kind)) = type_heading(heading) else {
                continue;
            };
            let twice = match kind {
                "" => structs.insert(name.to_owned(), fields(&lines)).is_some(),
                _ => enums.insert(name.to_owned(), variants(&lines)).is_some(),
            };
            assert!(!twice, "{name} is described twice");
        }
        Self { structs, enums, has_names: false }
    }

    /// Whether the value is of this type, as the page writes types.
    pub fn check(&self, value: &Value, of: &str) -> Result<(), String> {
        let wrong = || Err(format!("{value} is not {of}"));
        let inner = of.strip_prefix('(').and_then(|of| of.strip_suffix(')'));
        if let Some(of) = inner.filter(|inner| !inner.is_empty()) {
            return self.check(value, of);
        }
        if let Some(of) = of.strip_suffix(" or nil") {
            return if value.is_nil() { Ok(()) } else { self.check(value, of) };
        }
        if let Some(of) = of.strip_prefix("array of ") {
            let Some(items) = value.as_array() else {
                return wrong();
            };
            return items.iter().try_for_each(|item| self.check(item, of));
        }
        if let Some(list) = of.strip_prefix('[').and_then(|of| of.strip_suffix(']')) {
            return self.check_fields(value, &fields_of(list));
        }
        let of_range = |most: u64| value.as_u64().is_some_and(|number| number <= most);
        let right = match of {
            "bool" => value.is_bool(),
            "str" => value.is_str(),
            "bin" => value.is_bin(),
            "u8" => of_range(u8::MAX.into()),
            "u16" => of_range(u16::MAX.into()),
            "u32" => of_range(u32::MAX.into()),
            "u64" => of_range(u64::MAX),
            "i64" => value.as_i64().is_some(),
            "u8 or str" => of_range(u8::MAX.into()) || value.is_str(),
            "map of str to u8" => match value.as_map() {
                Some(entries) => entries.iter().all(|(key, n)| key.is_str() && self.check(n, "u8").is_ok()),
                None => false,
            },
            "()" => value.is_nil(),
            name => return self.check_named(value, name),
        };
        if right { Ok(()) } else { wrong() }
    }

    /// Fields without names are a tuple, which is always an array.
    fn check_fields(&self, value: &Value, fields: &[Field]) -> Result<(), String> {
        if !self.has_names || fields.iter().all(|field| field.name.is_empty()) {
            let fields = match fields {
                [rest @ .., last]
                    if last.is_left_out && value.as_array().is_some_and(|all| all.len() == rest.len()) =>
                {
                    rest
                }
                all => all,
            };
            return self.check_list(value, fields.iter().map(|field| &*field.of));
        }
        let entries = value.as_map().ok_or_else(|| format!("{value} is not a map"))?;
        let (names, values): (Vec<_>, Vec<_>) = entries.iter().cloned().unzip();
        let is_expected = |field: &&Field| !field.may_be_absent || names.contains(&Value::from(&*field.name));
        let fields: Vec<_> = fields.iter().filter(is_expected).collect();
        if !names.iter().map(Value::as_str).eq(fields.iter().map(|field| Some(&*field.name))) {
            return Err(format!("{value} does not have the fields {fields:?}"));
        }
        self.check_list(&values.into(), fields.iter().map(|field| &*field.of))
    }

    fn check_list<'a>(&self, value: &Value, types: impl IntoIterator<Item = &'a str>) -> Result<(), String> {
        let types: Vec<&str> = types.into_iter().collect();
        let items = value.as_array().map_or(&[][..], Vec::as_slice);
        if !value.is_array() || items.len() != types.len() {
            return Err(format!("{value} is not an array of {}", types.len()));
        }
        let mut pairs = items.iter().zip(types);
        pairs.try_for_each(|(item, of)| self.check(item, of))
    }

    fn check_named(&self, value: &Value, name: &str) -> Result<(), String> {
        let (name, argument) = generic(name);
        let filled = |of: &str| of.replace("<T>", &format!("<{argument}>"));
        let filled = |of: &str| {
            if of == "T" { argument.to_owned() } else { filled(of) }
        };
        if let Some(fields) = self.structs.get(&name) {
            let filled = fields.iter().map(|field| Field { name: field.name.clone(), of: filled(&field.of), ..*field });
            let fields: Vec<_> = filled.collect();
            if self.has_names && fields.is_empty() {
                return (*value == Value::Map(Vec::new())).then_some(()).ok_or(format!("{value} is not the empty map"));
            }
            return self.check_fields(value, &fields);
        }
        let value = match (&*name, value.as_array().map(Vec::as_slice)) {
            ("RequestError", Some([kind, Value::String(_), detail])) => {
                self.check(kind, "ErrorKind").map(|()| detail)?
            }
            ("RequestError", _) => return Err(format!("{value} is not kind, message and detail")),
            _ => value,
        };
        let variants = self.enums.get(&name).ok_or_else(|| format!("{name} is not described"))?;
        let (variant, payload) = written_variant(value)?;
        let known = variants.iter().find(|known| known.name == variant);
        let known = known.ok_or_else(|| format!("{name} has no variant {variant}"))?;
        match (payload, &*known.payload) {
            (None, "") => Ok(()),
            (Some(payload), of) if !of.is_empty() => self.check(payload, &filled(of)),
            _ => Err(format!("{value} does not have the payload of {variant}")),
        }
    }
}

/// "Name" or "Name (enum)", of a heading that describes a type.
fn type_heading(heading: &str) -> Option<(&str, &str)> {
    let (name, kind) = heading.strip_prefix('`')?.split_once('`')?;
    Some((name, kind.trim()))
}

fn fields(lines: &[&str]) -> Vec<Field> {
    let rows = table(lines, "field").unwrap_or_default();
    let field = |row: Vec<String>| Field {
        name: row[0].clone(),
        of: row[1].clone(),
        is_left_out: row.get(2).is_some_and(|meaning| meaning.contains("left out")),
        may_be_absent: row.get(2).is_some_and(|meaning| {
            meaning.starts_with("optional:") && (row[1].ends_with(" or nil") || meaning.contains("left out"))
        }),
    };
    rows.into_iter().map(field).collect()
}

fn variants(lines: &[&str]) -> Vec<Variant> {
    let rows = table(lines, "variant").expect("an enum has a table of its variants");
    let variant = |row: Vec<String>| Variant { name: row[0].clone(), payload: row[1].replace("none", "") };
    rows.into_iter().map(variant).collect()
}

/// The name under which a type is described, and its argument, if it has one.
fn generic(name: &str) -> (String, &str) {
    match name.split_once('<') {
        Some((name, argument)) => (format!("{name}<T>"), argument.trim_end_matches('>')),
        None => (name.to_owned(), ""),
    }
}

/// The types of a list, with or without names before them.
fn fields_of(list: &str) -> Vec<Field> {
    let parts = list.split(", ").map(|part| part.split_once(": ").unwrap_or(("", part)));
    parts
        .map(|(name, of)| Field { name: name.to_owned(), of: of.to_owned(), may_be_absent: false, is_left_out: false })
        .collect()
}

/// The name of a variant and its payload.
fn written_variant(value: &Value) -> Result<(&str, Option<&Value>), String> {
    let entry = value.as_map().map(Vec::as_slice);
    let (name, payload) = match entry {
        Some([(name, payload)]) => (name, Some(payload)),
        _ => (value, None),
    };
    let name = name.as_str().ok_or_else(|| format!("{value} is no variant"))?;
    Ok((name, payload))
}

#[test]
fn the_schema_check_rejects_values_of_another_type() {
    let schema = Schema::read(&Document::read());
    let five = Value::from(5);
    assert!(schema.check(&five, "u8").is_ok());
    assert!(schema.check(&Value::from(256), "u8").is_err());
    assert!(schema.check(&five, "str or nil").is_err());
    assert!(schema.check(&Value::Nil, "str or nil").is_ok());
    let pair = Value::Array(vec![five.clone(), five.clone()]);
    assert!(schema.check(&pair, "Dot").is_ok());
    assert!(schema.check(&pair, "array of str").is_err());
    assert!(schema.check(&five, "Dot").is_err());
    let named = |name: &str, payload: &Value| Value::Map(vec![(name.into(), payload.clone())]);
    assert!(schema.check(&"Asked".into(), "ExplainStep").is_ok());
    assert!(schema.check(&named("Asked", &pair), "ExplainStep").is_err());
    assert!(schema.check(&named("Minted", &pair), "ExplainStep").is_ok());
    assert!(schema.check(&"Minted".into(), "ExplainStep").is_err());
    assert!(schema.check(&named("Ok", &pair), "Result<Dot>").is_ok());
    assert!(schema.check(&named("Ok", &five), "Result<Dot>").is_err());
    assert!(schema.check(&five, "Unheard").is_err());
}
