//! The parameters from before expressions, compiled to what expressions are compiled to.

use std::collections::{BTreeMap, BTreeSet};

use crate::condition::{Condition, Operand, Step, Test};
use crate::encoding::{Wording, read_value};
use crate::invalid::{Fault, Invalid, echo};
use crate::json::Json;
use crate::key_condition::KeyConditions;
use crate::projection::Projection;
use crate::scope::Scope;
use crate::update::{Edit, Term, Update};
use crate::value::Value;

/// DynamoDB states no limit. An expression has room for far fewer.
const MAX_ATTRIBUTES: usize = 65_536;

/// A `ComparisonOperator` with its values.
type Comparison<'a> = (&'a str, Vec<Value>);

fn check_count(count: usize) -> Result<(), Invalid> {
    if count > MAX_ATTRIBUTES {
        return Err(Invalid::parameter(format!("A parameter can name at most {MAX_ATTRIBUTES} attributes")));
    }
    Ok(())
}

fn entries<'a>(json: Json<'a>) -> Result<BTreeMap<&'a str, Json<'a>>, Invalid> {
    check_count(json.members()?.count())?;
    json.members()?.map(|(name, entry)| Ok((name, entry.entry()?))).collect()
}

fn value_of(entry: Json) -> Result<Option<Value>, Invalid> {
    if entry.has("Value") { read_value(entry.get("Value"), Wording::Current).map(Some) } else { Ok(None) }
}

fn values_of(entry: Json) -> Result<Vec<Value>, Invalid> {
    entry.get("AttributeValueList").elements()?.map(|value| read_value(value, Wording::Current)).collect()
}

pub fn attributes_to_get<'a>(json: Json<'a>, scope: &mut Scope<'a>) -> Result<Projection, Invalid> {
    check_count(json.elements()?.count())?;
    let mut paths = BTreeSet::new();
    for name in json.elements()? {
        let name = name.text_or_empty()?;
        if !paths.insert(scope.attribute(name)?) {
            return Err(Invalid::parameter(format!("Duplicate value in attribute name: {}", echo(name))));
        }
    }
    Ok(Projection(paths.into_iter().collect()))
}

pub fn attribute_updates<'a>(json: Json<'a>, scope: &mut Scope<'a>) -> Result<Update, Invalid> {
    let unsuited = |message: &str| Err(Invalid::parameter(message).because(Fault::LegacyAction));
    let mut edits = Vec::new();
    for (name, entry) in entries(json)? {
        let edit = match (entry.get("Action").text()?.unwrap_or("PUT"), value_of(entry)?) {
            ("PUT", Some(value)) => Edit::Set(vec![Term::Value(scope.add_value(value))]),
            ("DELETE", None) => Edit::Remove,
            ("DELETE", Some(value)) if value.is_set() => Edit::Delete(scope.add_value(value)),
            ("ADD", Some(value)) if value.is_set() || matches!(value, Value::Number(_) | Value::List(_)) => {
                Edit::Add(scope.add_value(value))
            }
            ("DELETE", Some(value)) => {
                let type_name = value.type_name();
                return unsuited(&format!("DELETE action with value is not supported for the type {type_name}"));
            }
            ("ADD", Some(value)) => {
                return unsuited(&format!("ADD action is not supported for the type {}", value.type_name()));
            }
            ("PUT" | "ADD", None) => {
                return unsuited("Only DELETE action is allowed when no attribute value is specified");
            }
            _ => return Err(Invalid::new("Member must satisfy enum value set: [ADD, DELETE, PUT]' for Action")),
        };
        edits.push((scope.attribute(name)?, edit));
    }
    Ok(Update { edits, is_legacy: true })
}

/// `Expected`, joined by a `ConditionalOperator`.
pub fn expected<'a>(json: Json<'a>, joiner: Option<&str>, scope: &mut Scope<'a>) -> Result<Condition, Invalid> {
    join(json, joiner, scope, expectation)
}

/// `QueryFilter` or `ScanFilter`, joined by a `ConditionalOperator`.
pub fn filter<'a>(json: Json<'a>, joiner: Option<&str>, scope: &mut Scope<'a>) -> Result<Condition, Invalid> {
    join(json, joiner, scope, |_, entry| Ok((entry.get("ComparisonOperator").text_or_empty()?, values_of(entry)?)))
}

pub fn key_conditions<'a>(json: Json<'a>, scope: &mut Scope<'a>) -> Result<KeyConditions, Invalid> {
    KeyConditions::new(&filter(json, None, scope)?)
        .map_err(|_| Invalid::new("Attempted conditional constraint is not an indexable operation"))
}

fn expectation<'a>(name: &str, entry: Json<'a>) -> Result<Comparison<'a>, Invalid> {
    let has_list = entry.has("AttributeValueList");
    let list = values_of(entry)?;
    let problem = match (entry.get("ComparisonOperator").text()?, entry.get("Exists").flag()?, value_of(entry)?) {
        (Some(_), Some(_), _) => "Exists and ComparisonOperator cannot be used together",
        (_, _, Some(_)) if has_list => "Value and AttributeValueList cannot be used together",
        (None, ..) if has_list => "AttributeValueList can only be used with a ComparisonOperator",
        (None, Some(true), None) => "Value must be provided when Exists is true",
        (None, None, None) => "Value must be provided when Exists is null",
        (None, Some(false), Some(_)) => "Value cannot be used when Exists is false",
        (None, Some(false), None) => return Ok(("NULL", list)),
        (operator, _, Some(value)) => return Ok((operator.unwrap_or("EQ"), vec![value])),
        (Some(operator), None, None) => {
            let lacks_values = match test_of(operator)? {
                Test::Exists | Test::NotExists => false,
                Test::Between | Test::In => list.is_empty(),
                _ => !has_list,
            };
            if !lacks_values {
                return Ok((operator, list));
            }
            &format!("Value or AttributeValueList must be used with ComparisonOperator: {operator}")
        }
    };
    Err(Invalid::parameter(format!("{problem} for Attribute: {}", echo(name))))
}

fn join<'a>(
    json: Json<'a>,
    joiner: Option<&str>,
    scope: &mut Scope<'a>,
    read: impl Fn(&str, Json<'a>) -> Result<Comparison<'a>, Invalid>,
) -> Result<Condition, Invalid> {
    let entries = entries(json)?;
    let joiner = match (joiner, entries.len()) {
        (None, _) | (Some("AND"), 2..) => Ok(Step::And),
        (Some("OR"), 2..) => Ok(Step::Or),
        (_, 0) => Err("ConditionalOperator cannot be used without Filter or Expected"),
        (_, 1) => Err("ConditionalOperator can only be used when Filter or Expected has two or more elements"),
        _ => Err("Failed to satisfy constraint: Member must satisfy enum value set: [ALL, OR]"),
    };
    let joiner = joiner.map_err(Invalid::new)?;
    let mut steps = Vec::new();
    for (position, (name, entry)) in entries.into_iter().enumerate() {
        let path = Operand::Path(scope.attribute(name)?);
        let (operator, values) = read(name, entry)?;
        let test = test_of(operator)?;
        check_values(operator, test, &values)?;
        let mut operands = vec![path.clone()];
        operands.extend(values.into_iter().map(|value| Operand::Value(scope.add_value(value))));
        steps.push(Step::Test(test, operands));
        if operator == "NOT_CONTAINS" {
            steps.extend([Step::Not, Step::Test(Test::Exists, vec![path]), Step::And]);
        }
        if position > 0 {
            steps.push(joiner.clone());
        }
    }
    Ok(Condition(steps))
}

fn test_of(operator: &str) -> Result<Test, Invalid> {
    Ok(match operator {
        "EQ" => Test::Equal,
        "NE" => Test::NotEqual,
        "LT" => Test::Less,
        "LE" => Test::LessOrEqual,
        "GT" => Test::Greater,
        "GE" => Test::GreaterOrEqual,
        "BETWEEN" => Test::Between,
        "IN" => Test::In,
        "NOT_NULL" => Test::Exists,
        "NULL" => Test::NotExists,
        "BEGINS_WITH" => Test::BeginsWith,
        "CONTAINS" | "NOT_CONTAINS" => Test::Contains,
        _ => return Err(Invalid::parameter("Invalid comparison operator")),
    })
}

fn check_values(operator: &str, test: Test, values: &[Value]) -> Result<(), Invalid> {
    let count = match test {
        Test::Exists | Test::NotExists => 0,
        Test::Between => 2,
        Test::In => values.len().max(1),
        _ => 1,
    };
    if values.len() != count {
        return Err(Invalid::parameter(format!("Invalid number of argument(s) for the {operator} ComparisonOperator")));
    }
    for value in values {
        let is_allowed = match test {
            Test::In => value.key_type().is_some(),
            Test::Contains => value.key_type().is_some() || matches!(value, Value::Bool(_) | Value::Null),
            _ => test.takes(value),
        };
        if !is_allowed {
            let name = value.type_name();
            return Err(Invalid::parameter(format!(
                "ComparisonOperator {operator} is not valid for {name} AttributeValue type"
            )));
        }
    }
    if values.windows(2).any(|pair| pair[0].type_name() != pair[1].type_name()) {
        return Err(Invalid::parameter("AttributeValues inside AttributeValueList must be of same type"));
    }
    if test == Test::Between && Test::Greater.relates(&values[0], &values[1]) {
        return Err(Invalid::new(
            "The BETWEEN condition was provided a range where the lower bound is greater than the upper bound",
        ));
    }
    Ok(())
}
