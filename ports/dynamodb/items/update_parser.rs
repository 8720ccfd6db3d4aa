//! The grammar of update expressions.

use crate::invalid::Invalid;
use crate::parser::{Parsed, Parser, needs_path, unknown_function};
use crate::path::{Path, ValueId, clash};
use crate::scope::Scope;
use crate::update::{Edit, Term, Update};
use crate::value::Value;

const SECTIONS: [&str; 4] = ["SET", "REMOVE", "ADD", "DELETE"];

impl Update {
    pub fn parse<'a>(text: &'a str, scope: &mut Scope<'a>) -> Result<Self, Invalid> {
        Parser::run("UpdateExpression", text, scope, update)
    }
}

fn update(parser: &mut Parser) -> Parsed<Update> {
    let mut sections: [Vec<(Path, Edit)>; 4] = Default::default();
    while let Some(position) = SECTIONS.iter().position(|section| parser.accept(section)) {
        let section = SECTIONS[position];
        if !sections[position].is_empty() {
            return Err(format!("The \"{section}\" section can only be used once in an update expression;"));
        }
        sections[position] = parser.list(|parser| Ok((parser.path()?, edit(parser, section)?)))?;
    }
    let update = Update { edits: sections.into_iter().flatten().collect(), is_legacy: false };
    if update.edits.is_empty() {
        return Err(parser.syntax_error());
    }
    if let Some(complaint) = clash(&Vec::from_iter(update.paths()), &parser.scope.constants) {
        parser.complain(complaint);
    }
    Ok(update)
}

fn edit(parser: &mut Parser, section: &str) -> Parsed<Edit> {
    match section {
        "SET" => {
            parser.require("=")?;
            sum(parser).map(Edit::Set)
        }
        "ADD" => amount(parser, section).map(Edit::Add),
        "DELETE" => amount(parser, section).map(Edit::Delete),
        _ => Ok(Edit::Remove),
    }
}

fn amount(parser: &mut Parser, section: &str) -> Parsed<ValueId> {
    let value = parser.value().ok_or_else(|| parser.syntax_error())?;
    let wrong_type = match parser.scope.constants.value(value) {
        Value::Number(_) if section == "DELETE" => "NUMBER",
        Value::Number(_) | Value::StringSet(_) | Value::NumberSet(_) | Value::BinarySet(_) => return Ok(value),
        Value::String(_) => "STRING",
        Value::Binary(_) => "Binary",
        Value::Bool(_) => "BOOL",
        Value::Null => "NULL",
        Value::List(_) => "LIST",
        Value::Map(_) => "MAP",
    };
    parser.complain(format!(
        "Incorrect operand type for operator or function; operator: {section}, operand type: {wrong_type}, typeSet: \
         ALLOWED_FOR_ADD_OPERAND"
    ));
    Ok(value)
}

fn sum(parser: &mut Parser) -> Parsed<Vec<Term>> {
    let left = operand(parser)?;
    for (name, operator) in [("+", Term::Plus), ("-", Term::Minus)] {
        if parser.accept_operator(name) {
            let operands = [left, operand(parser)?];
            require_types(parser, name, &operands, "N");
            return Ok(postfix(operands, operator));
        }
    }
    Ok(left)
}

fn operand(parser: &mut Parser) -> Parsed<Vec<Term>> {
    if let Some(value) = parser.value() {
        return Ok(vec![Term::Value(value)]);
    }
    match parser.function() {
        None if parser.peek() == "(" => parser.parenthesized(sum),
        None => Ok(vec![Term::Path(parser.path()?)]),
        Some(name @ "list_append") => {
            let operands = parser.call(operand)?;
            require_types(parser, name, &operands, "L");
            Ok(postfix(operands, Term::ListAppend))
        }
        Some(name @ "if_not_exists") => {
            let operands = parser.call(operand)?;
            match operands[0].as_slice() {
                [Term::Path(_)] => Ok(postfix(operands, Term::IfNotExists)),
                _ => Err(needs_path(name)),
            }
        }
        Some(name) => Err(unknown_function(name)),
    }
}

fn require_types(parser: &mut Parser, operator: &str, operands: &[Vec<Term>; 2], type_name: &str) {
    for operand in operands {
        if let [Term::Value(value)] = operand.as_slice() {
            parser.require_type(operator, *value, |value| value.type_name() == type_name);
        }
    }
}

fn postfix([mut terms, right]: [Vec<Term>; 2], operator: Term) -> Vec<Term> {
    terms.extend(right);
    terms.push(operator);
    terms
}
