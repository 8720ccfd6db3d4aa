//! The parts of an item that a request asks for.

use std::collections::BTreeMap;

use crate::invalid::Invalid;
use crate::parser::Parser;
use crate::path::{Constants, Element, Path, clash};
use crate::scope::Scope;
use crate::value::{Item, Value};

/// Paths of which none contains another.
pub struct Projection(pub(crate) Vec<Path>);

/// The paths of a projection as a tree, so that the work for an item doesn't grow with their number.
/// A node without children takes the whole value.
#[derive(Default)]
pub struct Selector<'a> {
    names: BTreeMap<&'a str, Selector<'a>>,
    indexes: BTreeMap<usize, Selector<'a>>,
}

impl Projection {
    pub fn parse<'a>(text: &'a str, scope: &mut Scope<'a>) -> Result<Self, Invalid> {
        Parser::run("ProjectionExpression", text, scope, |parser| {
            let paths = parser.list(Parser::path)?;
            if let Some(complaint) = clash(&Vec::from_iter(&paths), &parser.scope.constants) {
                parser.complain(complaint);
            }
            Ok(Self(paths))
        })
    }

    pub fn paths(&self) -> &[Path] {
        &self.0
    }
}

impl<'a> Selector<'a> {
    pub fn new<'p>(paths: impl IntoIterator<Item = &'p Path>, constants: &'a Constants) -> Self {
        let mut root = Self::default();
        for path in paths {
            let mut node = &mut root;
            for element in &path.0 {
                node = match element {
                    Element::Name(name) => node.names.entry(constants.name(*name)).or_default(),
                    Element::Index(index) => node.indexes.entry(*index).or_default(),
                };
            }
        }
        root
    }

    /// The elements of a list are compacted, in the order of their indexes.
    pub fn select(&self, item: &Item) -> Item {
        let mut selected = Item::new();
        for (name, value) in item {
            if let Some(node) = self.names.get(name.as_str())
                && let Some(part) = node.part_of(value)
            {
                selected.insert(name.clone(), part);
            }
        }
        selected
    }

    fn part_of(&self, value: &Value) -> Option<Value> {
        match value {
            _ if self.names.is_empty() && self.indexes.is_empty() => Some(value.clone()),
            Value::Map(map) => {
                let parts = self.select(map);
                (!parts.is_empty()).then_some(Value::Map(parts))
            }
            Value::List(list) => {
                let nodes = self.indexes.range(..list.len());
                let parts: Vec<Value> = nodes.filter_map(|(index, node)| node.part_of(&list[*index])).collect();
                (!parts.is_empty()).then_some(Value::List(parts))
            }
            _ => None,
        }
    }
}
