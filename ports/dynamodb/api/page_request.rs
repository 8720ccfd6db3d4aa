//! The requests of `Query` and `Scan`, as far as they can be checked without their table.

use cartwheel_items::{
    CapacityDetail, Condition, Constants, Fault, Invalid, Item, Json, KeyConditions, Projection, Scope, Wording,
    legacy, read_item,
};

use crate::constraints::{Member, Violations, outside, violation};
use crate::error::Error;
use crate::{expressions, table_names};

const MAX_SEGMENTS: i64 = 1_000_000;
pub const INVALID_START: &str = "The provided starting key is invalid";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Query,
    Scan,
}

pub enum Select {
    All,
    /// What the index projects; all attributes without an index.
    Projected,
    Specific(Projection),
    Count,
}

pub struct PageRequest<'a> {
    pub table: &'a str,
    pub index: Option<&'a str>,
    /// Empty for a Scan.
    pub keys: KeyConditions,
    pub after: Option<Item>,
    pub limit: usize,
    pub filter: Condition,
    pub select: Select,
    pub constants: Constants,
    pub is_consistent: bool,
    pub detail: CapacityDetail,
}

impl Kind {
    fn legacy_filter(self) -> &'static str {
        if self == Self::Query { "QueryFilter" } else { "ScanFilter" }
    }

    fn scope(self, request: Json<'_>) -> Result<Scope<'_>, Invalid> {
        const EXPRESSIONS: [&str; 3] = ["ProjectionExpression", "FilterExpression", "KeyConditionExpression"];
        let legacy = ["AttributesToGet", self.legacy_filter(), "ConditionalOperator", "KeyConditions"];
        // `is_excluded`: `KeyConditions` counts as a legacy member. Alone, it may accompany a filter or a projection.
        let is_excluded = request.has("KeyConditionExpression") || legacy[..3].iter().any(|member| request.has(member));
        let (legacy, members) = match self {
            Self::Query if is_excluded => (&legacy[..], &EXPRESSIONS[..]),
            Self::Query => (&legacy[..3], &EXPRESSIONS[..]),
            Self::Scan => (&legacy[..3], &EXPRESSIONS[..2]),
        };
        let named: &[Fault] = if self == Self::Query { &[Fault::EmptySet, Fault::NoType] } else { &[Fault::EmptySet] };
        expressions::scope(request, legacy, members, named, Wording::Current)
    }
}

impl<'a> PageRequest<'a> {
    pub fn read(kind: Kind, request: Json<'a>) -> Result<Self, Error> {
        let root = Member::root(request);
        let mut violations = Violations::default();
        let limit = request.get("Limit").integer()?.unwrap_or(i64::MAX);
        violations.must_at("Limit", outside("value", limit, 1..=i64::MAX));
        if kind == Kind::Scan {
            for (member, range) in [("Segment", 0..=MAX_SEGMENTS - 1), ("TotalSegments", 1..=MAX_SEGMENTS)] {
                violations.must_at(member, outside("value", request.get(member).integer()?.unwrap_or(1), range));
            }
        }
        let table = table_names::of_items(root, &mut violations)?;
        let detail = violations.capacity_detail(root)?;
        violations.name(root.get("IndexName"))?;
        violations.count(root.get("AttributesToGet"), 1..=usize::MAX)?;
        for member in ["KeyConditions", kind.legacy_filter()] {
            for condition in root.get(member).entries()? {
                condition.json.entry()?;
                violations.require(condition.get("ComparisonOperator"));
            }
        }
        violations.check()?;

        let mut scope = kind.scope(request)?;
        Ok(Self {
            table,
            index: request.get("IndexName").text()?,
            after: start_key(kind, request.get("ExclusiveStartKey"))?,
            limit: limit.min(i32::MAX.into()) as usize,
            filter: filter(kind, request, &mut scope)?,
            select: select(root, &mut scope)?,
            keys: if kind == Kind::Query { key_conditions(request, &mut scope)? } else { KeyConditions::default() },
            constants: scope.finish()?,
            is_consistent: request.get("ConsistentRead").flag()? == Some(true),
            detail,
        })
    }
}

fn start_key(kind: Kind, json: Json) -> Result<Option<Item>, Invalid> {
    if json.is_null() {
        return Ok(None);
    }
    read_item(json, Wording::Current).map(Some).map_err(|invalid| match (invalid.fault, kind) {
        (Fault::NoType | Fault::SeveralTypes, _) | (Fault::EmptySet | Fault::FalseNull, Kind::Scan) => {
            Invalid::new(format!("{INVALID_START}: {invalid}"))
        }
        _ => invalid,
    })
}

fn filter<'a>(kind: Kind, request: Json<'a>, scope: &mut Scope<'a>) -> Result<Condition, Invalid> {
    let wording = if kind == Kind::Scan { Wording::Older } else { Wording::Current };
    match request.get("FilterExpression").text()? {
        Some(text) => expressions::condition("FilterExpression", text, scope, wording),
        None => legacy::filter(request.get(kind.legacy_filter()), request.get("ConditionalOperator").text()?, scope),
    }
}

fn key_conditions<'a>(request: Json<'a>, scope: &mut Scope<'a>) -> Result<KeyConditions, Invalid> {
    let legacy = request.get("KeyConditions");
    match request.get("KeyConditionExpression").text()? {
        Some(text) => KeyConditions::new(&Condition::parse("KeyConditionExpression", text, scope)?),
        None if legacy.members()?.next().is_some() => legacy::key_conditions(legacy, scope),
        None => Err(Invalid::new(
            "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.",
        )),
    }
}

fn select<'a>(root: Member<'_, 'a>, scope: &mut Scope<'a>) -> Result<Select, Error> {
    const CHOICES: [&str; 4] = ["SPECIFIC_ATTRIBUTES", "COUNT", "ALL_ATTRIBUTES", "ALL_PROJECTED_ATTRIBUTES"];
    let mut violations = Violations::default();
    let choice = violations.one_of(root.get("Select"), &CHOICES)?;
    violations.check()?;
    match (choice, expressions::projection(root.json, scope)?) {
        (None | Some("SPECIFIC_ATTRIBUTES"), Some(projection)) => Ok(Select::Specific(projection)),
        (Some(choice), Some(_)) => {
            let member = if root.json.has("AttributesToGet") { "AttributesToGet" } else { "ProjectionExpression" };
            let choice = if choice == "COUNT" { "only the Count" } else { choice };
            Err(violation(format!("Cannot specify the {member} when choosing to get {choice}")))
        }
        (Some("SPECIFIC_ATTRIBUTES"), None) => Err(violation(
            "Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES",
        )),
        (Some("COUNT"), None) => Ok(Select::Count),
        (Some("ALL_ATTRIBUTES"), None) => Ok(Select::All),
        (Some(_), None) if !root.json.has("IndexName") => {
            Err(violation("ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName"))
        }
        (_, None) => Ok(Select::Projected),
    }
}

/// The segment of a Scan, and the number of segments. `PageRequest::read` checks their ranges.
pub fn segment(request: Json) -> Result<(u32, u32), Error> {
    let problem = match (request.get("Segment").integer()?, request.get("TotalSegments").integer()?) {
        (None, None) => return Ok((0, 1)),
        (Some(segment), Some(total)) if segment < total => return Ok((segment as u32, total as u32)),
        (Some(_), Some(_)) => "The Segment parameter is zero-based and must be less than parameter TotalSegments",
        (Some(_), None) => {
            "The TotalSegments parameter is required but was not present in the request when Segment parameter is \
             present"
        }
        (None, Some(_)) => {
            "The Segment parameter is required but was not present in the request when parameter TotalSegments is \
             present"
        }
    };
    Err(Error::invalid(problem))
}
