//! The placeholders that the expressions of a request share.

use std::collections::BTreeMap;

use crate::encoding::check_name;
use crate::invalid::{Fault, Invalid, echo};
use crate::path::{Constants, Element, NameId, Path, ValueId};
use crate::value::Value;

const MAX_PLACEHOLDER_BYTES: usize = 255;
const MAX_CONSTANT_BYTES: usize = 2 << 20;
const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";

struct Placeholder<Id> {
    id: Id,
    is_used: bool,
}

/// Collects the constants of a request while its expressions are parsed.
#[derive(Default)]
pub struct Scope<'a> {
    pub(crate) constants: Constants,
    name_ids: BTreeMap<&'a str, NameId>,
    names: BTreeMap<&'a str, Placeholder<NameId>>,
    values: BTreeMap<&'a str, Placeholder<ValueId>>,
}

pub fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

fn check_placeholder(placeholder: &str, sigil: char, member: &str) -> Result<(), Invalid> {
    let word = placeholder.strip_prefix(sigil).unwrap_or_default();
    let problem = if word.is_empty() || !word.bytes().all(is_word_byte) {
        format!("Syntax error; key: \"{}\"", echo(placeholder))
    } else if placeholder.len() > MAX_PLACEHOLDER_BYTES {
        format!("The expression attribute map contains a key that is too long; size of key: {}", placeholder.len())
    } else {
        return Ok(());
    };
    let fault = if placeholder.starts_with(sigil) { Fault::Other } else { Fault::NoSigil };
    Err(Invalid::new(format!("{member} contains invalid key: {problem}")).because(fault))
}

fn check_used<Id>(placeholders: &BTreeMap<&str, Placeholder<Id>>, member: &str) -> Result<(), Invalid> {
    let unused: Vec<&str> = placeholders.iter().filter(|(_, found)| !found.is_used).map(|(key, _)| *key).collect();
    if unused.is_empty() {
        return Ok(());
    }
    let keys = unused.join(", ");
    Err(Invalid::new(format!("Value provided in {member} unused in expressions: keys: {{{}}}", echo(&keys))))
}

impl<'a> Scope<'a> {
    pub fn define_name(&mut self, placeholder: &'a str, name: &'a str) -> Result<(), Invalid> {
        check_placeholder(placeholder, '#', NAMES)?;
        if let Err(invalid) = check_name(name) {
            return Err(Invalid::new(format!("{NAMES} contains invalid value: {invalid} for key {placeholder}")));
        }
        let id = self.add_name(name);
        self.names.insert(placeholder, Placeholder { id, is_used: false });
        Ok(())
    }

    pub fn define_value(&mut self, placeholder: &'a str, value: Value) -> Result<(), Invalid> {
        check_placeholder(placeholder, ':', VALUES)?;
        let id = self.add_value(value);
        self.values.insert(placeholder, Placeholder { id, is_used: false });
        Ok(())
    }

    /// Fails if a placeholder is unused, or the constants take over 2 MiB.
    pub fn finish(self) -> Result<Constants, Invalid> {
        check_used(&self.names, NAMES)?;
        check_used(&self.values, VALUES)?;
        if self.constants.size() > MAX_CONSTANT_BYTES {
            return Err(Invalid::new(format!("Combined size of {NAMES} and {VALUES} exceeds max size")));
        }
        Ok(self.constants)
    }

    /// Equal names have equal ids.
    pub(crate) fn add_name(&mut self, name: &'a str) -> NameId {
        *self.name_ids.entry(name).or_insert_with(|| {
            self.constants.names.push(name.to_owned());
            NameId(self.constants.names.len() - 1)
        })
    }

    pub(crate) fn add_value(&mut self, value: Value) -> ValueId {
        self.constants.values.push(value);
        ValueId(self.constants.values.len() - 1)
    }

    pub(crate) fn attribute(&mut self, name: &'a str) -> Result<Path, Invalid> {
        Ok(Path(vec![Element::Name(self.add_name(check_name(name)?))]))
    }

    pub(crate) fn use_name(&mut self, placeholder: &str) -> Option<NameId> {
        let found = self.names.get_mut(placeholder)?;
        found.is_used = true;
        Some(found.id)
    }

    pub(crate) fn use_value(&mut self, placeholder: &str) -> Option<ValueId> {
        let found = self.values.get_mut(placeholder)?;
        found.is_used = true;
        Some(found.id)
    }
}
