//! Updates, and the item that they make of an item.

use cartwheel_wire::table::KeySchema;
use serde::{Deserialize, Serialize};

use crate::encoding::check_name;
use crate::invalid::Invalid;
use crate::key::is_key_attribute;
use crate::number::Number;
use crate::path::{Constants, Element, Path, Slot, ValueId};
use crate::value::{Item, MAX_ITEM_BYTES, MAX_LEVELS, Value, item_size};

/// The operands and functions of one `SET`, more than an expression of 4096 bytes has.
const MAX_TERMS: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {
    Path(Path),
    Value(ValueId),
    IfNotExists,
    ListAppend,
    Plus,
    Minus,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edit {
    /// In postfix order.
    Set(Vec<Term>),
    Remove,
    Add(ValueId),
    Delete(ValueId),
}

/// Edits of paths of which none contains another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    pub(crate) edits: Vec<(Path, Edit)>,
    /// Whether it comes from `AttributeUpdates`, which have other messages.
    pub(crate) is_legacy: bool,
}

/// An intermediate result, which copies nothing until its size is known.
enum Computed<'a> {
    Number(Number),
    Lists(Vec<&'a [Value]>),
    Other(&'a Value),
}

fn wrong_type() -> Invalid {
    Invalid::new("An operand in the update expression has an incorrect data type")
}

fn too_large() -> Invalid {
    Invalid::new("Item size to update has exceeded the maximum allowed size")
}

impl Update {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.edits.iter().map(|(path, _)| path)
    }

    /// Such an update creates no item.
    pub(crate) fn only_removes(&self) -> bool {
        !self.edits.is_empty() && self.edits.iter().all(|(_, edit)| matches!(edit, Edit::Remove | Edit::Delete(_)))
    }

    /// Whether a decoded update has paths that a parser could have made.
    pub(crate) fn is_well_formed(&self, constants: &Constants) -> bool {
        let is_known = |element: &Element| match element {
            Element::Name(name) => check_name(constants.name(*name)).is_ok(),
            Element::Index(_) => true,
        };
        let mut paths: Vec<&[Element]> = self.paths().map(|path| path.0.as_slice()).collect();
        paths.sort();
        self.edits.iter().all(|(_, edit)| !matches!(edit, Edit::Set(terms) if terms.len() > MAX_TERMS))
            && paths.windows(2).all(|pair| !pair[1].starts_with(pair[0]))
            && paths.iter().all(|path| {
                matches!(path, [Element::Name(_), ..]) && path.len() <= MAX_LEVELS && path.iter().all(is_known)
            })
    }

    pub fn check_keeps_key(&self, key: &KeySchema, constants: &Constants) -> Result<(), Invalid> {
        match self.paths().map(|path| path.attribute(constants)).find(|name| is_key_attribute(name, key)) {
            Some(name) => {
                Err(Invalid::parameter(format!("Cannot update attribute {name}. This attribute is part of the key")))
            }
            None => Ok(()),
        }
    }

    /// Refuses `SET` clauses whose attribute names and values exceed an item, even if `if_not_exists` would drop a value.
    pub fn check_operand_size(&self, constants: &Constants) -> Result<(), Invalid> {
        let mut size = 0;
        for (path, edit) in &self.edits {
            let Edit::Set(terms) = edit else {
                continue;
            };
            if let Some(Element::Name(name)) = path.0.last() {
                size += constants.name(*name).len();
            }
            for term in terms {
                if let Term::Value(value) = term {
                    size += constants.value(*value).size();
                }
                // Each size takes a pass over a value, and an expression may repeat one value hundreds of times.
                if size > MAX_ITEM_BYTES {
                    return Err(too_large());
                }
            }
        }
        Ok(())
    }

    /// Returns the updated item. All operands are read from `old`, or from `key` if there is no old item.
    pub(crate) fn apply(&self, old: Option<&Item>, key: &Item, constants: &Constants) -> Result<Item, Invalid> {
        let before = old.unwrap_or(key);
        let mut changes = self.changes(before, constants)?;
        let mut item = before.clone();
        for (path, value) in &changes {
            if path.slot(&mut item, constants).is_none() && (old.is_some() || value.is_some()) {
                return Err(Invalid::new("The document path provided in the update expression is invalid for update"));
            }
            if path.0.len() + value.as_ref().map_or(0, Value::depth) > MAX_LEVELS {
                return Err(Invalid::new("Nesting Levels have exceeded supported limits"));
            }
        }
        changes.sort_by_key(|(path, _)| *path);
        let mut removals = Vec::new();
        for (path, value) in changes {
            match (path.slot(&mut item, constants), value) {
                (Some(Slot::Member(map, name)), Some(value)) => _ = map.insert(name.to_owned(), value),
                (Some(Slot::Member(map, name)), None) => _ = map.remove(name),
                (Some(Slot::Position(list, index)), Some(value)) if index < list.len() => list[index] = value,
                (Some(Slot::Position(list, _)), Some(value)) => list.push(value),
                (Some(Slot::Position(_, index)), None) if path.find(before, constants).is_some() => {
                    removals.push((path, index));
                }
                _ => {}
            }
        }
        remove_elements(&mut item, removals, constants);
        if item_size(&item) > MAX_ITEM_BYTES { Err(too_large()) } else { Ok(item) }
    }

    /// The new value of each path; `None` removes it. Fails as soon as the values together exceed the item size limit.
    fn changes(&self, item: &Item, constants: &Constants) -> Result<Vec<(&Path, Option<Value>)>, Invalid> {
        for (path, edit) in &self.edits {
            if let Edit::Add(value) | Edit::Delete(value) = edit
                && path.find(item, constants).is_some_and(|old| old.type_name() != constants.value(*value).type_name())
            {
                return Err(if self.is_legacy {
                    Invalid::new("Type mismatch for attribute to update")
                } else {
                    wrong_type()
                });
            }
        }
        let mut changes = Vec::new();
        let mut size = 0;
        for (path, edit) in &self.edits {
            let value = match (edit, path.find(item, constants)) {
                (Edit::Set(terms), _) => Some(compute(terms, item, constants)?.into_value()?),
                (Edit::Remove, _) | (Edit::Delete(_), None) => None,
                (Edit::Add(value), None) => Some(constants.value(*value).clone()),
                (Edit::Add(value), Some(old)) => Some(add(old, constants.value(*value))?),
                (Edit::Delete(value), Some(old)) => delete(old, constants.value(*value)),
            };
            if let Some(value) = &value {
                size += value.size();
                if let Some(Element::Name(name)) = path.0.last() {
                    size += constants.name(*name).len();
                }
            }
            if size > MAX_ITEM_BYTES {
                return Err(too_large());
            }
            changes.push((path, value));
        }
        Ok(changes)
    }
}

/// Removes list elements in one pass for each list, inner lists first, so that no removal shifts a pending index.
fn remove_elements(item: &mut Item, mut removals: Vec<(&Path, usize)>, constants: &Constants) {
    fn parent(path: &Path) -> &[Element] {
        path.0.split_last().map_or(&[], |(_, parent)| parent)
    }
    removals.sort_by_key(|(path, index)| (parent(path), *index));
    for siblings in removals.chunk_by(|left, right| parent(left.0) == parent(right.0)).rev() {
        if let Some(Slot::Position(list, _)) = siblings[0].0.slot(item, constants) {
            let mut removed = siblings.iter().map(|(_, index)| Some(*index)).peekable();
            let mut positions = 0..;
            list.retain(|_| removed.next_if_eq(&positions.next()).is_none());
        }
    }
}

impl<'a> Computed<'a> {
    fn of(value: &'a Value) -> Self {
        match value {
            Value::Number(number) => Self::Number(*number),
            Value::List(list) => Self::Lists(vec![list]),
            other => Self::Other(other),
        }
    }

    fn into_value(self) -> Result<Value, Invalid> {
        match self {
            Self::Number(number) => Ok(Value::Number(number)),
            Self::Other(value) => Ok(value.clone()),
            Self::Lists(lists) => {
                let mut size = 0;
                for element in lists.iter().copied().flatten() {
                    size += 1 + element.size();
                    if size > MAX_ITEM_BYTES {
                        return Err(too_large());
                    }
                }
                Ok(Value::List(lists.concat()))
            }
        }
    }

    fn combine(self, operator: &Term, right: Self) -> Result<Self, Invalid> {
        match (self, operator, right) {
            (Self::Number(left), Term::Plus, Self::Number(right)) => left.plus(right).map(Self::Number),
            (Self::Number(left), Term::Minus, Self::Number(right)) => left.plus(right.negated()).map(Self::Number),
            (Self::Lists(left), Term::ListAppend, Self::Lists(right)) => Ok(Self::Lists([left, right].concat())),
            _ => Err(wrong_type()),
        }
    }
}

fn compute<'a>(terms: &[Term], item: &'a Item, constants: &'a Constants) -> Result<Computed<'a>, Invalid> {
    // Errors go on the stack too, since `if_not_exists` discards the error of the operand that it doesn't use.
    let mut stack: Vec<Result<Computed, Invalid>> = Vec::new();
    for term in terms {
        let result = match term {
            Term::Value(value) => Ok(Computed::of(constants.value(*value))),
            Term::Path(path) => match path.find(item, constants) {
                Some(value) => Ok(Computed::of(value)),
                None => {
                    Err(Invalid::new("The provided expression refers to an attribute that does not exist in the item"))
                }
            },
            operator => {
                let right = stack.pop().ok_or_else(wrong_type)?;
                let left = stack.pop().ok_or_else(wrong_type)?;
                match operator {
                    Term::IfNotExists => left.or(right),
                    _ => left.and_then(|left| left.combine(operator, right?)),
                }
            }
        };
        stack.push(result);
    }
    stack.pop().ok_or_else(wrong_type)?
}

fn add(old: &Value, more: &Value) -> Result<Value, Invalid> {
    fn union<T: Clone + Ord>(old: &[T], more: &[T]) -> Vec<T> {
        let mut set = [old, more].concat();
        set.sort();
        set.dedup();
        set
    }
    Ok(match (old, more) {
        (Value::Number(old), Value::Number(more)) => Value::Number(old.plus(*more)?),
        (Value::StringSet(old), Value::StringSet(more)) => Value::StringSet(union(old, more)),
        (Value::NumberSet(old), Value::NumberSet(more)) => Value::NumberSet(union(old, more)),
        (Value::BinarySet(old), Value::BinarySet(more)) => Value::BinarySet(union(old, more)),
        (Value::List(old), Value::List(more)) => Computed::Lists(vec![old, more]).into_value()?,
        _ => return Err(wrong_type()),
    })
}

/// The set `old` without the members of `gone`; `None` if no member is left.
fn delete(old: &Value, gone: &Value) -> Option<Value> {
    fn difference<T: Clone + Ord>(old: &[T], gone: &[T]) -> Option<Vec<T>> {
        let set: Vec<T> = old.iter().filter(|member| gone.binary_search(member).is_err()).cloned().collect();
        (!set.is_empty()).then_some(set)
    }
    match (old, gone) {
        (Value::StringSet(old), Value::StringSet(gone)) => difference(old, gone).map(Value::StringSet),
        (Value::NumberSet(old), Value::NumberSet(gone)) => difference(old, gone).map(Value::NumberSet),
        (Value::BinarySet(old), Value::BinarySet(gone)) => difference(old, gone).map(Value::BinarySet),
        _ => Some(old.clone()),
    }
}
