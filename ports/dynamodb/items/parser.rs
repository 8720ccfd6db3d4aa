//! The tokens, paths and limits that all kinds of expression share.

use std::ops::Range;

use crate::invalid::Invalid;
use crate::path::{Element, Path, ValueId};
use crate::reserved::is_reserved;
use crate::scope::{Scope, is_word_byte};
use crate::value::{MAX_LEVELS, Value};

pub const MAX_EXPRESSION_BYTES: usize = 4096;
const MAX_OPERATORS: usize = 300;
const KEYWORDS: [&str; 9] = ["AND", "OR", "NOT", "BETWEEN", "IN", "SET", "REMOVE", "ADD", "DELETE"];

/// The error is a message without the name of the expression.
pub type Parsed<T> = Result<T, String>;

pub struct Parser<'s, 'a> {
    pub scope: &'s mut Scope<'a>,
    text: &'a str,
    tokens: Vec<Range<usize>>,
    next: usize,
    depth: usize,
    operators: usize,
    /// The first semantic error, which is reported only if the syntax is right.
    complaint: Option<String>,
}

/// A character that begins no other token is a token by itself.
fn tokenize(text: &str) -> Vec<Range<usize>> {
    let mut tokens = Vec::new();
    let mut start = 0;
    while let Some(first) = text[start..].chars().next() {
        let rest = &text.as_bytes()[start + first.len_utf8()..];
        let more = match first {
            '#' | ':' | 'a'..='z' | 'A'..='Z' => rest.iter().take_while(|byte| is_word_byte(**byte)).count(),
            '1'..='9' => rest.iter().take_while(|byte| byte.is_ascii_digit()).count(),
            '<' => usize::from(matches!(rest.first(), Some(b'=' | b'>'))),
            '>' => usize::from(rest.first() == Some(&b'=')),
            _ => 0,
        };
        let end = start + first.len_utf8() + more;
        if !first.is_ascii_whitespace() {
            tokens.push(start..end);
        }
        start = end;
    }
    tokens
}

fn is_identifier(token: &str) -> bool {
    token.starts_with(|first: char| first.is_ascii_alphabetic())
        && !KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(token))
}

impl<'s, 'a> Parser<'s, 'a> {
    /// Parses all of the `text` of a request's `member` by a `rule`.
    pub fn run<T>(
        member: &str,
        text: &'a str,
        scope: &'s mut Scope<'a>,
        rule: impl FnOnce(&mut Self) -> Parsed<T>,
    ) -> Result<T, Invalid> {
        let invalid = |message: &str| Invalid::new(format!("Invalid {member}: {message}"));
        if text.is_empty() {
            return Err(invalid("The expression can not be empty;"));
        }
        if text.len() > MAX_EXPRESSION_BYTES {
            return Err(invalid("Expression size has exceeded the maximum allowed size;"));
        }
        let mut parser = Self { scope, text, tokens: tokenize(text), next: 0, depth: 0, operators: 0, complaint: None };
        if parser.has_redundant_parentheses() {
            return Err(invalid("The expression has redundant parentheses;"));
        }
        let parsed = rule(&mut parser).map_err(|message| invalid(&message))?;
        if !parser.peek().is_empty() {
            return Err(invalid(&parser.syntax_error()));
        }
        if parser.operators > MAX_OPERATORS {
            parser
                .complain(format!("The expression contains too many operators; operator count: {}", parser.operators));
        }
        match parser.complaint {
            Some(complaint) => Err(invalid(&complaint)),
            None => Ok(parsed),
        }
    }

    fn has_redundant_parentheses(&self) -> bool {
        let mut open = Vec::new();
        for position in 0..self.tokens.len() {
            if self.token(position) == "(" {
                open.push(position);
            } else if self.token(position) == ")"
                && let Some(inner) = open.pop()
                && open.last().is_some_and(|outer| outer + 1 == inner)
                && self.token(position + 1) == ")"
            {
                return true;
            }
        }
        false
    }

    fn token(&self, position: usize) -> &'a str {
        self.tokens.get(position).map_or("", |range| &self.text[range.clone()])
    }

    /// Empty at the end.
    pub fn peek(&self) -> &'a str {
        self.token(self.next)
    }

    /// The name of the function whose call comes next.
    pub fn function(&self) -> Option<&'a str> {
        (self.token(self.next + 1) == "(" && is_identifier(self.peek())).then(|| self.peek())
    }

    /// The token after the parenthesis that closes the next one.
    pub fn after_group(&self) -> &'a str {
        let mut open = 0;
        for position in self.next..self.tokens.len() {
            open += i32::from(self.token(position) == "(") - i32::from(self.token(position) == ")");
            if open == 0 {
                return self.token(position + 1);
            }
        }
        ""
    }

    pub fn accept(&mut self, token: &str) -> bool {
        let is_next = self.peek().eq_ignore_ascii_case(token);
        self.next += usize::from(is_next);
        is_next
    }

    pub fn accept_operator(&mut self, token: &str) -> bool {
        let is_next = self.accept(token);
        self.operators += usize::from(is_next);
        is_next
    }

    pub fn require(&mut self, token: &str) -> Parsed<()> {
        if self.accept(token) { Ok(()) } else { Err(self.syntax_error()) }
    }

    pub fn syntax_error(&self) -> String {
        let token = if self.peek().is_empty() { "<EOF>" } else { self.peek() };
        let start = self.tokens.get(self.next.saturating_sub(1)).map_or(0, |range| range.start);
        let end = self.tokens.get(self.next + 1).or(self.tokens.last()).map_or(self.text.len(), |range| range.end);
        format!("Syntax error; token: \"{token}\", near: \"{}\"", &self.text[start..end])
    }

    pub fn complain(&mut self, message: String) {
        self.complaint.get_or_insert(message);
    }

    pub fn require_type(&mut self, operator: &str, value: ValueId, is_allowed: impl Fn(&Value) -> bool) {
        let value = self.scope.constants.value(value);
        if !is_allowed(value) {
            self.complain_of_type(operator, value.type_name());
        }
    }

    pub fn complain_of_type(&mut self, operator: &str, type_name: &str) {
        self.complain(format!(
            "Incorrect operand type for operator or function; operator or function: {operator}, operand type: \
             {type_name}"
        ));
    }

    /// Parses `rule` in parentheses. All recursion passes through here, so this bounds its depth.
    pub fn parenthesized<T>(&mut self, rule: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.require("(")?;
        self.depth += 1;
        if self.depth > MAX_OPERATORS {
            return Err("The expression has too many nested parentheses;".to_owned());
        }
        let parsed = rule(self)?;
        self.depth -= 1;
        self.require(")")?;
        Ok(parsed)
    }

    /// One or more, with commas between them.
    pub fn list<T>(&mut self, rule: impl Fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut list = Vec::new();
        while list.is_empty() || self.accept(",") {
            list.push(rule(self)?);
        }
        Ok(list)
    }

    /// Parses a function call with exactly `N` operands, and returns them.
    pub fn call<T, const N: usize>(&mut self, rule: impl Fn(&mut Self) -> Parsed<T>) -> Parsed<[T; N]> {
        let function = self.peek();
        self.accept_operator(function);
        self.parenthesized(|parser| parser.list(rule))?.try_into().map_err(|operands: Vec<T>| {
            format!(
                "Incorrect number of operands for operator or function; operator or function: {function}, number of \
                 operands: {}",
                operands.len()
            )
        })
    }

    /// Takes a value's placeholder, if one comes next.
    pub fn value(&mut self) -> Option<ValueId> {
        let token = self.peek();
        if !token.starts_with(':') || token.len() == 1 {
            return None;
        }
        self.next += 1;
        if let Some(value) = self.scope.use_value(token) {
            return Some(value);
        }
        self.complain(format!(
            "An expression attribute value used in expression is not defined; attribute value: {token}"
        ));
        Some(self.scope.add_value(Value::Null))
    }

    pub fn path(&mut self) -> Parsed<Path> {
        let mut elements = vec![self.name()?];
        loop {
            if self.accept(".") {
                elements.push(self.name()?);
            } else if self.accept("[") {
                elements.push(Element::Index(self.peek().parse().map_err(|_| self.syntax_error())?));
                self.next += 1;
                self.require("]")?;
            } else if elements.len() > MAX_LEVELS {
                return Err(format!(
                    "The document path has too many nesting levels; nesting levels: {}",
                    elements.len()
                ));
            } else {
                return Ok(Path(elements));
            }
        }
    }

    fn name(&mut self) -> Parsed<Element> {
        let token = self.peek();
        let is_placeholder = token.starts_with('#') && token.len() > 1;
        if !is_placeholder && !is_identifier(token) {
            return Err(self.syntax_error());
        }
        self.next += 1;
        if let Some(name) = self.scope.use_name(token) {
            return Ok(Element::Name(name));
        }
        if is_placeholder {
            self.complain(format!(
                "An expression attribute name used in the document path is not defined; attribute name: {token}"
            ));
        } else if is_reserved(token) {
            return Err(format!("Attribute name is a reserved keyword; reserved keyword: {token}"));
        }
        Ok(Element::Name(self.scope.add_name(token)))
    }
}

pub fn needs_path(function: &str) -> String {
    format!("Operator or function requires a document path; operator or function: {function}")
}

pub fn unknown_function(function: &str) -> String {
    format!("Invalid function name; function: {function}")
}
