//! The members of a request that hold expressions, their placeholders, or the legacy parameters in their place.

use cartwheel_items::{
    Action, Condition, Constants, Fault, Invalid, Item, ItemWrite, Json, MAX_EXPRESSION_BYTES, Outline, Projection,
    Returns, Scope, Selector, Update, Wording, decode_item, echo, item_size, legacy, read_item, read_value, write_item,
};

/// Three expressions have no room for more, at three bytes each.
const MAX_PLACEHOLDERS: usize = MAX_EXPRESSION_BYTES;
const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";

/// Reads the placeholders. Fails if the request has both `legacy` members and `expressions` members.
/// `named` lists the faults whose message names the placeholder; in DynamoDB, they differ by operation.
pub fn scope<'a>(
    request: Json<'a>,
    legacy: &[&str],
    expressions: &[&str],
    named: &[Fault],
    wording: Wording,
) -> Result<Scope<'a>, Invalid> {
    let has_any = |members: &[&str]| members.iter().any(|member| request.has(member));
    let has_expression = has_any(expressions);
    if has_expression && has_any(legacy) {
        let present =
            |members: &[&str]| Vec::from_iter(members.iter().copied().filter(|name| request.has(name))).join(", ");
        return Err(mixed_styles(&present(legacy), &present(expressions)));
    }
    let placeholders = |member: &str| {
        let map = request.get(member);
        let problem = match map.members()?.count() {
            _ if map.is_null() => return map.members(),
            1..=MAX_PLACEHOLDERS if has_expression => return map.members(),
            0 if has_expression => "must not be empty".to_owned(),
            _ if has_expression => "has more entries than the expressions can use".to_owned(),
            _ => format!("can only be specified when using expressions{}", missing_expressions(member, expressions)),
        };
        Err(Invalid::new(format!("{member} {problem}")))
    };
    let mut scope = Scope::default();
    for (placeholder, name) in placeholders(NAMES)? {
        scope.define_name(placeholder, name.text_or_empty()?)?;
    }
    if expressions != ["ProjectionExpression"] {
        for (placeholder, value) in placeholders(VALUES)? {
            let value = read_value(value, wording).map_err(|invalid| naming(placeholder, invalid, named))?;
            scope.define_value(placeholder, value)?;
        }
    }
    Ok(scope)
}

pub fn mixed_styles(legacy: &str, expressions: &str) -> Invalid {
    Invalid::new(format!(
        "Can not use both expression and non-expression parameters in the same request: Non-expression parameters: \
         {{{legacy}}} Expression parameters: {{{expressions}}}"
    ))
}

fn missing_expressions(member: &str, expressions: &[&str]) -> String {
    match expressions {
        ["ProjectionExpression", others @ ..] if member == VALUES => {
            format!(": {} is null", others.join(" is null and "))
        }
        _ => String::new(),
    }
}

fn naming(placeholder: &str, invalid: Invalid, named: &[Fault]) -> Invalid {
    if !named.contains(&invalid.fault) {
        return invalid;
    }
    let message = format!("{VALUES} contains invalid value: {invalid} for key {}", echo(placeholder));
    Invalid::new(message).because(invalid.fault)
}

/// Parses a condition. With the older wording, the error for an overlong expression includes its size.
pub fn condition<'a>(
    member: &str,
    text: &'a str,
    scope: &mut Scope<'a>,
    wording: Wording,
) -> Result<Condition, Invalid> {
    match Condition::parse(member, text, scope) {
        Err(invalid) if wording == Wording::Older && text.len() > MAX_EXPRESSION_BYTES => {
            Err(Invalid::new(format!("{invalid} expression size: {}", text.len())))
        }
        result => result,
    }
}

pub fn projection<'a>(request: Json<'a>, scope: &mut Scope<'a>) -> Result<Option<Projection>, Invalid> {
    match request.get("ProjectionExpression").text()? {
        Some(text) => Projection::parse(text, scope).map(Some),
        None if request.has("AttributesToGet") => {
            legacy::attributes_to_get(request.get("AttributesToGet"), scope).map(Some)
        }
        None => Ok(None),
    }
}

/// The attributes that a read by key asks for.
pub struct Wanted {
    projection: Option<Projection>,
    constants: Constants,
}

impl Wanted {
    pub fn read(request: Json) -> Result<Self, Invalid> {
        let mut scope = scope(request, &["AttributesToGet"], &["ProjectionExpression"], &[], Wording::Current)?;
        Ok(Self { projection: projection(request, &mut scope)?, constants: scope.finish()? })
    }

    /// Returns a function from a stored item to its whole size, and the JSON of its wanted attributes.
    pub fn renderer(&self) -> impl Fn(Vec<u8>) -> Result<(usize, Vec<u8>), Invalid> {
        let project = self.projector();
        move |stored| {
            if self.projection.is_none()
                && let Outline { size, is_verbatim: true, .. } = Outline::of(&stored, |_| false)?
            {
                return Ok((size, stored));
            }
            let (item, mut json) = (decode_item(&stored)?, Vec::new());
            let size = item_size(&item);
            write_item(&mut json, &project(item));
            Ok((size, json))
        }
    }

    pub fn projector(&self) -> impl Fn(Item) -> Item {
        let selector = self.projection.as_ref().map(|projection| Selector::new(projection.paths(), &self.constants));
        move |item| match &selector {
            Some(selector) => selector.select(&item),
            None => item,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Put,
    Update,
    Delete,
    Check,
}

impl Verb {
    /// The member that has the key.
    pub fn subject(self) -> &'static str {
        if self == Self::Put { "Item" } else { "Key" }
    }
}

/// Reads a single write, or a part of a transaction.
pub fn item_write(verb: Verb, request: Json, returns: Returns, wording: Wording) -> Result<ItemWrite, Invalid> {
    const LEGACY: [&str; 3] = ["AttributeUpdates", "Expected", "ConditionalOperator"];
    const EXPRESSIONS: [&str; 2] = ["UpdateExpression", "ConditionExpression"];
    let item = read_item(request.get(verb.subject()), wording)?;
    let named: &[Fault] = match (wording, verb) {
        (Wording::Older, _) => &[Fault::EmptySet, Fault::Other],
        (_, Verb::Put) => &[Fault::EmptySet],
        (_, Verb::Delete) => &[Fault::EmptySet, Fault::SeveralTypes, Fault::NoType],
        _ => &[Fault::EmptySet, Fault::SeveralTypes],
    };
    let mut scope = match verb {
        Verb::Update => scope(request, &LEGACY, &EXPRESSIONS, named, wording)?,
        _ => scope(request, &LEGACY[1..], &EXPRESSIONS[1..], named, wording)?,
    };
    let action = match verb {
        Verb::Put => Action::Put,
        Verb::Delete => Action::Delete,
        Verb::Check => Action::Check,
        Verb::Update => Action::Update(match request.get("UpdateExpression").text()? {
            Some(text) => Update::parse(text, &mut scope)?,
            None => legacy::attribute_updates(request.get("AttributeUpdates"), &mut scope)?,
        }),
    };
    let condition = match request.get("ConditionExpression").text()? {
        Some(text) => condition("ConditionExpression", text, &mut scope, wording)?,
        None => legacy::expected(request.get("Expected"), request.get("ConditionalOperator").text()?, &mut scope)?,
    };
    Ok(ItemWrite { action, item, condition, constants: scope.finish()?, returns })
}
