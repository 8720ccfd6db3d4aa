//! The constraints of the API's model on single members, whose violations DynamoDB reports together.

use std::fmt::Display;
use std::ops::RangeInclusive;

use cartwheel_items::{CapacityDetail, Json, echo};

use crate::error::Error;

const MAX_VIOLATIONS: usize = 10;
pub const NAME_PATTERN: &str = "satisfy regular expression pattern: [a-zA-Z0-9_.-]+";

pub fn fits_name_pattern(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-'))
}

/// Of a table or an index.
pub fn is_valid_name(name: &str) -> bool {
    (3..=255).contains(&name.len()) && fits_name_pattern(name)
}

/// The error for a request with exactly one violation.
pub fn violation(message: impl Display) -> Error {
    Error::invalid(format!("1 validation error detected: {message}"))
}

/// The text of the rule that `value` breaks, to follow "Member must"; `None` if it is in the range.
pub fn outside<T: Display + PartialOrd>(quantity: &str, value: T, range: RangeInclusive<T>) -> Option<String> {
    if value < *range.start() {
        Some(format!("have {quantity} greater than or equal to {}", range.start()))
    } else if value > *range.end() {
        Some(format!("have {quantity} less than or equal to {}", range.end()))
    } else {
        None
    }
}

/// The beginning of a value, for a message.
pub fn show(json: Json) -> String {
    if let Ok(Some(text)) = json.text() {
        return echo(text).to_owned();
    }
    let mut buffer = std::io::Cursor::new([0; 1024]);
    _ = serde_json::to_writer(&mut buffer, &json);
    String::from_utf8_lossy(&buffer.get_ref()[..buffer.position() as usize]).into_owned()
}

/// A value of a request, with the path by which messages name it.
#[derive(Clone, Copy)]
pub struct Member<'p, 'a> {
    pub json: Json<'a>,
    place: Place<'p, 'a>,
}

#[derive(Clone, Copy)]
enum Place<'p, 'a> {
    Root,
    Named(&'p Member<'p, 'a>, &'static str),
    Numbered(&'p Member<'p, 'a>, usize),
    Keyed(&'p Member<'p, 'a>, &'a str),
}

impl<'a> Member<'_, 'a> {
    pub fn root(json: Json<'a>) -> Self {
        Self { json, place: Place::Root }
    }

    pub fn get(&self, name: &'static str) -> Member<'_, 'a> {
        Member { json: self.json.get(name), place: Place::Named(self, name) }
    }

    /// The elements of an array, numbered from 1. Fails unless each is an object or null.
    pub fn elements(&self) -> Result<impl Iterator<Item = Member<'_, 'a>>, Error> {
        for element in self.json.elements()? {
            element.entry()?;
        }
        Ok(self.json.elements()?.zip(1..).map(|(json, number)| Member { json, place: Place::Numbered(self, number) }))
    }

    pub fn entries(&self) -> Result<impl Iterator<Item = Member<'_, 'a>>, Error> {
        Ok(self.json.members()?.map(|(key, json)| Member { json, place: Place::Keyed(self, key) }))
    }

    fn path(&self) -> String {
        let path = match self.place {
            Place::Root => String::new(),
            Place::Named(parent, name) => format!("{}.{}{}", parent.path(), name[..1].to_lowercase(), &name[1..]),
            Place::Numbered(parent, number) => format!("{}.{number}.member", parent.path()),
            Place::Keyed(parent, key) => format!("{}.{}.member", parent.path(), echo(key)),
        };
        path.trim_start_matches('.').to_owned()
    }
}

/// Collects violations. Only `require` refuses a missing member, and only JSON of the wrong type fails at once.
#[derive(Default)]
pub struct Violations(Vec<String>);

impl Violations {
    pub fn add(&mut self, message: impl Display) {
        if self.0.len() < MAX_VIOLATIONS {
            self.0.push(message.to_string());
        }
    }

    pub fn must(&mut self, member: Member, rule: &str) {
        if self.0.len() < MAX_VIOLATIONS {
            let value = if member.json.is_null() { "null".to_owned() } else { format!("'{}'", show(member.json)) };
            self.add(format!("Value {value} at '{}' failed to satisfy constraint: Member must {rule}", member.path()));
        }
    }

    /// Adds the broken `rule`, if any, in the words of DynamoDB's newer validator, which doesn't repeat the value.
    pub fn must_at(&mut self, path: &str, rule: Option<String>) {
        if let Some(rule) = rule {
            self.add(format_args!("Value at '{path}' failed to satisfy constraint: Member must {rule}"));
        }
    }

    pub fn require<'p, 'a>(&mut self, member: Member<'p, 'a>) -> Member<'p, 'a> {
        if member.json.is_null() {
            self.must(member, "not be null");
        }
        member
    }

    pub fn one_of<'a>(&mut self, member: Member<'_, 'a>, choices: &[&str]) -> Result<Option<&'a str>, Error> {
        let choice = member.json.text()?;
        if choice.is_some_and(|choice| !choices.contains(&choice)) {
            self.must(member, &format!("satisfy enum value set: [{}]", choices.join(", ")));
        }
        Ok(choice)
    }

    pub fn integer(&mut self, member: Member, range: RangeInclusive<i64>) -> Result<Option<i64>, Error> {
        let integer = member.json.integer()?;
        if let Some(rule) = outside("value", integer.unwrap_or(*range.start()), range) {
            self.must(member, &rule);
        }
        Ok(integer)
    }

    fn length(&mut self, member: Member, length: usize, range: RangeInclusive<usize>) {
        if !member.json.is_null()
            && let Some(rule) = outside("length", length, range)
        {
            self.must(member, &rule);
        }
    }

    pub fn count(&mut self, array: Member, range: RangeInclusive<usize>) -> Result<(), Error> {
        self.length(array, array.json.elements()?.count(), range);
        Ok(())
    }

    /// A required name of a key attribute.
    pub fn attribute_name<'a>(&mut self, parent: Member<'_, 'a>) -> Result<&'a str, Error> {
        let member = self.require(parent.get("AttributeName"));
        let name = member.json.text_or_empty()?;
        self.length(member, name.len(), 1..=255);
        Ok(name)
    }

    /// Of a table or an index.
    pub fn name<'a>(&mut self, member: Member<'_, 'a>) -> Result<&'a str, Error> {
        let Some(name) = member.json.text()? else { return Ok("") };
        if !fits_name_pattern(name) {
            self.must(member, NAME_PATTERN);
        }
        self.length(member, name.chars().count(), 3..=255);
        Ok(name)
    }

    pub fn capacity_detail(&mut self, request: Member) -> Result<CapacityDetail, Error> {
        Ok(match self.one_of(request.get("ReturnConsumedCapacity"), &["INDEXES", "TOTAL", "NONE"])? {
            Some("INDEXES") => CapacityDetail::Indexes,
            Some("TOTAL") => CapacityDetail::Total,
            _ => CapacityDetail::None,
        })
    }

    pub fn wants_metrics(&mut self, request: Member) -> Result<bool, Error> {
        Ok(self.one_of(request.get("ReturnItemCollectionMetrics"), &["SIZE", "NONE"])? == Some("SIZE"))
    }

    pub fn wants_old_on_failure(&mut self, write: Member) -> Result<bool, Error> {
        Ok(self.one_of(write.get("ReturnValuesOnConditionCheckFailure"), &["ALL_OLD", "NONE"])? == Some("ALL_OLD"))
    }

    /// Fails with all violations so far.
    pub fn check(&self) -> Result<(), Error> {
        match self.0.as_slice() {
            [] => Ok(()),
            [only] => Err(violation(only)),
            all => Err(Error::invalid(format!("{} validation errors detected: {}", all.len(), all.join("; ")))),
        }
    }

    /// Fails with the first violation, without the prefix "1 validation error detected".
    pub fn check_first(&self) -> Result<(), Error> {
        match self.0.first() {
            Some(first) => Err(Error::invalid(first)),
            None => Ok(()),
        }
    }
}
