//! The grammar of conditions, filters and key conditions.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::condition::{Condition, Operand, Step, Test};
use crate::invalid::{Invalid, echo};
use crate::parser::{Parsed, Parser, needs_path, unknown_function};
use crate::scope::Scope;
use crate::value::{TYPE_NAMES, Value};

const MAX_CANDIDATES: usize = 100;
const FUNCTIONS: [Test; 5] = [Test::Exists, Test::NotExists, Test::HasType, Test::BeginsWith, Test::Contains];
const INFIX: [Test; 8] = [
    Test::Equal,
    Test::NotEqual,
    Test::Less,
    Test::LessOrEqual,
    Test::Greater,
    Test::GreaterOrEqual,
    Test::Between,
    Test::In,
];

impl Condition {
    /// Errors name the request's `member`, such as `FilterExpression`.
    pub fn parse<'a>(member: &str, text: &'a str, scope: &mut Scope<'a>) -> Result<Self, Invalid> {
        let mut steps = Vec::new();
        Parser::run(member, text, scope, |parser| disjunction(parser, &mut steps))?;
        Ok(Self(steps))
    }
}

fn disjunction(parser: &mut Parser, steps: &mut Vec<Step>) -> Parsed<()> {
    conjunction(parser, steps)?;
    while parser.accept_operator("OR") {
        conjunction(parser, steps)?;
        steps.push(Step::Or);
    }
    Ok(())
}

fn conjunction(parser: &mut Parser, steps: &mut Vec<Step>) -> Parsed<()> {
    negation(parser, steps)?;
    while parser.accept_operator("AND") {
        negation(parser, steps)?;
        steps.push(Step::And);
    }
    Ok(())
}

fn negation(parser: &mut Parser, steps: &mut Vec<Step>) -> Parsed<()> {
    let mut negations = 0;
    while parser.accept_operator("NOT") {
        negations += 1;
    }
    // A group before a comparison, as in `(a) = b`, is an operand rather than a nested condition.
    if parser.peek() == "(" && infix(parser.after_group()).is_none() {
        parser.parenthesized(|parser| disjunction(parser, steps))?;
    } else {
        let (test, operands) = test(parser)?;
        check_operands(parser, test, &operands);
        steps.push(Step::Test(test, operands));
    }
    steps.extend(std::iter::repeat_n(Step::Not, negations));
    Ok(())
}

fn infix(token: &str) -> Option<Test> {
    INFIX.into_iter().find(|test| test.name().eq_ignore_ascii_case(token))
}

fn test(parser: &mut Parser) -> Parsed<(Test, Vec<Operand>)> {
    match FUNCTIONS.into_iter().find(|test| parser.function() == Some(test.name())) {
        Some(test @ (Test::Exists | Test::NotExists)) => return Ok((test, parser.call::<_, 1>(operand)?.into())),
        Some(test) => return Ok((test, parser.call::<_, 2>(operand)?.into())),
        None => {}
    }
    let mut operands = vec![operand(parser)?];
    let test = infix(parser.peek()).ok_or_else(|| parser.syntax_error())?;
    parser.accept_operator(test.name());
    if test == Test::In {
        operands.extend(parser.parenthesized(|parser| parser.list(operand))?);
    } else {
        operands.push(operand(parser)?);
    }
    if test == Test::Between {
        parser.require("AND")?;
        operands.push(operand(parser)?);
    }
    Ok((test, operands))
}

fn operand(parser: &mut Parser) -> Parsed<Operand> {
    if let Some(value) = parser.value() {
        return Ok(Operand::Value(value));
    }
    match parser.function() {
        None if parser.peek() == "(" => parser.parenthesized(operand),
        None => parser.path().map(Operand::Path),
        Some("size") => parser.call(operand).map(|[inner]| size(parser, inner)),
        Some(name) if FUNCTIONS.iter().any(|test| test.name() == name) => {
            Err(format!("The function is not allowed to be used this way in an expression; function: {name}"))
        }
        Some(name) => Err(unknown_function(name)),
    }
}

fn size(parser: &mut Parser, inner: Operand) -> Operand {
    match inner {
        Operand::Path(path) => Operand::Size(path),
        Operand::Value(value) => {
            parser
                .require_type("size", value, |value| !matches!(value, Value::Number(_) | Value::Bool(_) | Value::Null));
            Operand::SizeOfValue(value)
        }
        Operand::Size(_) | Operand::SizeOfValue(_) => {
            parser.complain_of_type("size", "N");
            inner
        }
    }
}

fn check_operands(parser: &mut Parser, test: Test, operands: &[Operand]) {
    for operand in operands {
        match operand {
            Operand::Value(value) => parser.require_type(test.name(), *value, |value| test.takes(value)),
            _ if operand.is_size() && test == Test::BeginsWith => parser.complain_of_type(test.name(), "N"),
            _ => {}
        }
    }
    let constants = &parser.scope.constants;
    match (test, operands) {
        (Test::Exists | Test::NotExists, [operand]) if !matches!(operand, Operand::Path(_)) => {
            parser.complain(needs_path(test.name()));
        }
        (Test::In, [_, candidates @ ..]) if candidates.len() > MAX_CANDIDATES => parser.complain(format!(
            "The IN operator is provided with too many operands; number of operands: {}",
            candidates.len()
        )),
        (Test::HasType, [_, Operand::Value(name)]) => match constants.value(*name) {
            Value::String(name) if TYPE_NAMES.contains(&name.as_str()) => {}
            Value::String(name) => parser.complain(format!(
                "Invalid attribute type name found; type: {}, valid types: {{B,NULL,SS,BOOL,L,BS,N,NS,S,M}}",
                echo(name)
            )),
            other => parser.complain_of_type(test.name(), other.type_name()),
        },
        (Test::Between, [_, Operand::Value(low), Operand::Value(high)]) => {
            if let Err(complaint) = check_bounds(constants.value(*low), constants.value(*high)) {
                parser.complain(complaint);
            }
        }
        (_, [Operand::Path(left), Operand::Path(right)]) if left == right && test != Test::In => {
            parser.complain(format!(
                "The first operand must be distinct from the remaining operands for this operator or function; \
             operator: {}, first operand: {}",
                test.name(),
                left.show(constants)
            ))
        }
        _ => {}
    }
}

fn check_bounds(low: &Value, high: &Value) -> Parsed<()> {
    let requirement = match low.order(high) {
        None => "same data type for lower and upper bounds",
        Some(order) if order.is_gt() => "upper bound to be greater than or equal to lower bound",
        Some(_) => return Ok(()),
    };
    let show = |value: &Value| {
        let content = match value {
            Value::String(text) => echo(text).to_owned(),
            Value::Number(number) => number.to_string(),
            Value::Binary(bytes) => BASE64_STANDARD.encode(bytes.get(..1024).unwrap_or(bytes)),
            _ => String::new(),
        };
        format!("bound operand: AttributeValue: {{{}:{content}}}", value.type_name())
    };
    Err(format!("The BETWEEN operator requires {requirement}; lower {}, upper {}", show(low), show(high)))
}
