//! Conditions and filters, and whether an item meets them.

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::invalid::Invalid;
use crate::path::{Constants, Path, ValueId};
use crate::value::{Item, Value};

/// The most bytes that a condition may look at in one item: 40 times the largest item.
const MAX_WORK: usize = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    Path(Path),
    Value(ValueId),
    Size(Path),
    SizeOfValue(ValueId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Test {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Between,
    In,
    Exists,
    NotExists,
    HasType,
    BeginsWith,
    Contains,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    Test(Test, Vec<Operand>),
    And,
    Or,
    Not,
}

/// Steps in postfix order. The default has none, and always holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition(pub(crate) Vec<Step>);

impl Test {
    /// The spelling in an expression.
    pub fn name(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Between => "BETWEEN",
            Self::In => "IN",
            Self::Exists => "attribute_exists",
            Self::NotExists => "attribute_not_exists",
            Self::HasType => "attribute_type",
            Self::BeginsWith => "begins_with",
            Self::Contains => "contains",
        }
    }

    /// Whether the test takes a constant of this type.
    pub fn takes(self, value: &Value) -> bool {
        match self {
            Self::Less | Self::LessOrEqual | Self::Greater | Self::GreaterOrEqual | Self::Between => {
                value.key_type().is_some()
            }
            Self::BeginsWith => matches!(value, Value::String(_) | Value::Binary(_)),
            _ => true,
        }
    }

    /// Evaluates a test of two operands; false for any other test.
    pub fn relates(self, left: &Value, right: &Value) -> bool {
        match self {
            Self::Equal => left == right,
            Self::NotEqual => left != right,
            Self::Less => left.order(right).is_some_and(Ordering::is_lt),
            Self::LessOrEqual => left.order(right).is_some_and(Ordering::is_le),
            Self::Greater => left.order(right).is_some_and(Ordering::is_gt),
            Self::GreaterOrEqual => left.order(right).is_some_and(Ordering::is_ge),
            Self::HasType => matches!(right, Value::String(name) if name == left.type_name()),
            Self::BeginsWith => left.begins_with(right),
            Self::Contains => left.contains(right),
            Self::Between | Self::In | Self::Exists | Self::NotExists => false,
        }
    }

    fn holds(self, operands: &[Option<Cow<Value>>]) -> bool {
        match (self, operands) {
            (Self::Exists, [value]) => value.is_some(),
            (Self::NotExists, [value]) => value.is_none(),
            (Self::In, [value @ Some(_), candidates @ ..]) => candidates.contains(value),
            (Self::Between, [Some(value), Some(low), Some(high)]) => {
                Self::LessOrEqual.relates(low, value) && Self::LessOrEqual.relates(value, high)
            }
            (_, [Some(left), Some(right)]) => self.relates(left, right),
            // With a missing attribute, only `<>` holds.
            _ => self == Self::NotEqual,
        }
    }
}

impl Condition {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn paths(&self) -> Vec<&Path> {
        let mut paths = Vec::new();
        for step in &self.0 {
            let Step::Test(_, operands) = step else { continue };
            for operand in operands {
                if let Operand::Path(path) | Operand::Size(path) = operand {
                    paths.push(path);
                }
            }
        }
        paths
    }

    /// Evaluates the condition, and adds the bytes that it examines to `work`. Fails beyond 16 MiB for this item.
    pub fn holds(&self, item: &Item, constants: &Constants, work: &mut usize) -> Result<bool, Invalid> {
        let limit = *work + MAX_WORK;
        let mut results = Vec::new();
        let mut values = Vec::new();
        for step in &self.0 {
            let result = match step {
                Step::And => (results.pop() == Some(true)) & (results.pop() == Some(true)),
                Step::Or => (results.pop() == Some(true)) | (results.pop() == Some(true)),
                Step::Not => results.pop() == Some(false),
                Step::Test(test, operands) => {
                    values.clear();
                    for operand in operands {
                        values.push(operand.evaluate(item, constants, work));
                        if *work > limit {
                            return Err(Invalid::new("The operands of the condition add up to more than 16 MiB"));
                        }
                    }
                    test.holds(&values)
                }
            };
            results.push(result);
        }
        Ok(results.pop().unwrap_or(true))
    }
}

impl Operand {
    pub fn is_size(&self) -> bool {
        matches!(self, Self::Size(_) | Self::SizeOfValue(_))
    }

    fn evaluate<'a>(&self, item: &'a Item, constants: &'a Constants, work: &mut usize) -> Option<Cow<'a, Value>> {
        *work += 1;
        let value = match self {
            Self::Path(path) | Self::Size(path) => path.find(item, constants)?,
            Self::Value(value) | Self::SizeOfValue(value) => constants.value(*value),
        };
        *work += value.size();
        if self.is_size() { value.length().map(Cow::Owned) } else { Some(Cow::Borrowed(value)) }
    }
}
