//! The range of keys that a Query asks for.

use cartwheel_wire::table::KeySchema;

use crate::condition::{Condition, Operand, Step, Test};
use crate::invalid::Invalid;
use crate::key::{check_key_size, with_limits};
use crate::path::{Constants, Path, ValueId};
use crate::value::Value;

/// Its values have the type of the sort key, and a size that it allows. `Between` includes both bounds, which ascend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SortCondition {
    Equal(Value),
    Less(Value),
    LessOrEqual(Value),
    Greater(Value),
    GreaterOrEqual(Value),
    Between(Value, Value),
    BeginsWith(Value),
}

impl SortCondition {
    pub fn holds(&self, key: &Value) -> bool {
        match self {
            Self::Equal(value) => key == value,
            Self::Less(bound) => Test::Less.relates(key, bound),
            Self::LessOrEqual(bound) => Test::LessOrEqual.relates(key, bound),
            Self::Greater(bound) => Test::Greater.relates(key, bound),
            Self::GreaterOrEqual(bound) => Test::GreaterOrEqual.relates(key, bound),
            Self::Between(low, high) => Test::LessOrEqual.relates(low, key) && Test::LessOrEqual.relates(key, high),
            Self::BeginsWith(prefix) => key.begins_with(prefix),
        }
    }
}

struct Clause {
    path: Path,
    test: Test,
    /// The bounds of `BETWEEN`, or else the one value twice.
    values: [ValueId; 2],
}

/// Comparisons of distinct attributes with constants, which must all hold.
#[derive(Default)]
pub struct KeyConditions(Vec<Clause>);

fn invalid_operator(name: &str) -> Invalid {
    Invalid::new(format!("Invalid operator used in KeyConditionExpression: {name}"))
}

fn invalid_shape(rule: &str) -> Invalid {
    Invalid::new(format!("Invalid KeyConditionExpression: KeyConditionExpressions {rule}"))
}

impl Clause {
    fn new(test: Test, operands: &[Operand]) -> Result<Self, Invalid> {
        let mirrored = match test {
            Test::Equal => Some(Test::Equal),
            Test::Less => Some(Test::Greater),
            Test::LessOrEqual => Some(Test::GreaterOrEqual),
            Test::Greater => Some(Test::Less),
            Test::GreaterOrEqual => Some(Test::LessOrEqual),
            Test::Between | Test::BeginsWith => None,
            _ => return Err(invalid_operator(test.name())),
        };
        let (path, test, values) = match (operands, mirrored) {
            ([Operand::Path(path), Operand::Value(value)], _) => (path, test, [*value; 2]),
            ([Operand::Value(value), Operand::Path(path)], Some(mirrored)) => (path, mirrored, [*value; 2]),
            ([Operand::Path(path), Operand::Value(low), Operand::Value(high)], _) => (path, test, [*low, *high]),
            _ => return Err(invalid_shape("must compare a key attribute with values")),
        };
        if path.is_nested() {
            return Err(invalid_shape("cannot have conditions on nested attributes"));
        }
        Ok(Self { path: path.clone(), test, values })
    }

    fn sort_condition(&self, constants: &Constants) -> SortCondition {
        let value = constants.value(self.values[0]).clone();
        match self.test {
            Test::Less => SortCondition::Less(value),
            Test::LessOrEqual => SortCondition::LessOrEqual(value),
            Test::Greater => SortCondition::Greater(value),
            Test::GreaterOrEqual => SortCondition::GreaterOrEqual(value),
            Test::Between => SortCondition::Between(value, constants.value(self.values[1]).clone()),
            Test::BeginsWith => SortCondition::BeginsWith(value),
            _ => SortCondition::Equal(value),
        }
    }
}

impl KeyConditions {
    pub fn new(condition: &Condition) -> Result<Self, Invalid> {
        let mut clauses = Vec::new();
        for step in &condition.0 {
            match step {
                Step::And => {}
                Step::Or => return Err(invalid_operator("OR")),
                Step::Not => return Err(invalid_operator("NOT")),
                Step::Test(test, operands) => clauses.push(Clause::new(*test, operands)?),
            }
        }
        clauses.sort_by(|left, right| left.path.cmp(&right.path));
        if clauses.windows(2).any(|pair| pair[0].path == pair[1].path) {
            return Err(invalid_shape("must only contain one condition per key"));
        }
        Ok(Self(clauses))
    }

    /// Checks the conditions against the key schema. Returns the partition key's value and the sort key's condition.
    pub fn bind(&self, key: &KeySchema, constants: &Constants) -> Result<(Value, Option<SortCondition>), Invalid> {
        let attributes = key.attributes().count();
        if self.0.len() > attributes {
            return Err(Invalid::new(format!(
                "The number of query conditions ({}) exceeds the number of key attributes defined in the schema \
                 ({attributes})",
                self.0.len()
            )));
        }
        let clause_of = |name: &str| match self.0.iter().find(|clause| clause.path.attribute(constants) == name) {
            Some(clause) => Ok(clause),
            None => Err(Invalid::new(format!("Query condition missed key schema element: {name}"))),
        };
        let partition = clause_of(&key.partition.name)?;
        if partition.test != Test::Equal {
            return Err(Invalid::new("Query key condition not supported"));
        }
        let sort = match &key.sort {
            Some(attribute) if self.0.len() > 1 => Some(clause_of(&attribute.name)?),
            _ => None,
        };
        for (clause, (attribute, limit)) in [partition].into_iter().chain(sort).zip(with_limits(key)) {
            for value in clause.values.map(|value| constants.value(value)) {
                if value.key_type() != Some(attribute.key_type) {
                    return Err(Invalid::parameter("Condition parameter type does not match schema type"));
                }
                check_key_size(value, attribute, limit)?;
            }
        }
        Ok((constants.value(partition.values[0]).clone(), sort.map(|clause| clause.sort_condition(constants))))
    }
}
