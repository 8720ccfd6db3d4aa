//! Document paths, and the constants that they and the expressions of a request refer to.

use serde::{Deserialize, Serialize};

use crate::invalid::echo;
use crate::value::{Item, Value};

/// The names and values of a request, each once, however often its expressions use it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Constants {
    pub(crate) names: Vec<String>,
    pub(crate) values: Vec<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NameId(pub usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueId(pub usize);

impl Constants {
    pub(crate) fn name(&self, id: NameId) -> &str {
        self.names.get(id.0).map_or("", String::as_str)
    }

    pub(crate) fn value(&self, id: ValueId) -> &Value {
        self.values.get(id.0).unwrap_or(&Value::Null)
    }

    /// In bytes, as an item's.
    pub fn size(&self) -> usize {
        self.names.iter().map(String::len).chain(self.values.iter().map(Value::size)).sum()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Element {
    Name(NameId),
    Index(usize),
}

/// Begins with a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Path(pub(crate) Vec<Element>);

/// The place that a path names, which need not have a value.
pub enum Slot<'a> {
    Member(&'a mut Item, &'a str),
    Position(&'a mut Vec<Value>, usize),
}

impl Path {
    pub fn attribute<'a>(&self, constants: &'a Constants) -> &'a str {
        match self.0.first() {
            Some(Element::Name(name)) => constants.name(*name),
            _ => "",
        }
    }

    pub fn is_nested(&self) -> bool {
        self.0.len() > 1
    }

    pub(crate) fn find<'a>(&self, item: &'a Item, constants: &Constants) -> Option<&'a Value> {
        let mut value = item.get(self.attribute(constants))?;
        for element in self.0.iter().skip(1) {
            value = match (value, element) {
                (Value::Map(map), Element::Name(name)) => map.get(constants.name(*name))?,
                (Value::List(list), Element::Index(index)) => list.get(*index)?,
                _ => return None,
            };
        }
        Some(value)
    }

    /// `None` if the parent is missing or of the wrong type.
    pub(crate) fn slot<'a>(&self, item: &'a mut Item, constants: &'a Constants) -> Option<Slot<'a>> {
        let mut slot = Slot::Member(item, self.attribute(constants));
        for element in self.0.iter().skip(1) {
            let parent = match slot {
                Slot::Member(map, name) => map.get_mut(name)?,
                Slot::Position(list, index) => list.get_mut(index)?,
            };
            slot = match (parent, element) {
                (Value::Map(map), Element::Name(name)) => Slot::Member(map, constants.name(*name)),
                (Value::List(list), Element::Index(index)) => Slot::Position(list, *index),
                _ => return None,
            };
        }
        Some(slot)
    }

    /// As messages have it: `[a, [0], b]`.
    pub(crate) fn show(&self, constants: &Constants) -> String {
        let show = |element: &Element| match element {
            Element::Name(name) => echo(constants.name(*name)).to_owned(),
            Element::Index(index) => format!("[{index}]"),
        };
        format!("[{}]", self.0.iter().map(show).collect::<Vec<_>>().join(", "))
    }
}

/// The error message if one path contains another, or else if two paths use one value as both a map and a list.
pub fn clash(paths: &[&Path], constants: &Constants) -> Option<String> {
    let complaint = |verb, one: &Path, two: &Path| {
        let both = format!("path one: {}, path two: {}", one.show(constants), two.show(constants));
        format!("Two document paths {verb} with each other; must remove or rewrite one of these paths; {both}")
    };
    let mut conflict = None;
    for (position, one) in paths.iter().enumerate() {
        for two in &paths[position + 1..] {
            match one.0.iter().zip(&two.0).find(|(left, right)| left != right) {
                None => return Some(complaint("overlap", one, two)),
                Some((Element::Name(_), Element::Name(_)) | (Element::Index(_), Element::Index(_))) => {}
                Some(_) => _ = conflict.get_or_insert_with(|| complaint("conflict", one, two)),
            }
        }
    }
    conflict
}
