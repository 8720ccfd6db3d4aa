//! The unions, intersections and differences of sets and sorted sets.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::arguments::{count_of, integer, is};
use crate::key::Key;
use crate::key::Type::{Set, SortedSet};
use crate::keys::Keys;
use crate::reply::{Failure, Outcome, Reply};
use crate::score::Score;
use crate::sorted_sets::{self, Member};

/// The work for each member of an input, in the bytes of [`Key::work`]: an insertion into a tree.
const MEMBER_WORK: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Union,
    Intersection,
    Difference,
}

/// What a command on sorted sets does with its result, which decides its options.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    Members,
    Count,
    Stored,
}

/// The members of an input with their scores, which are 1 in a set.
type Input = Vec<(Bytes, f64)>;

fn input_of(key: &mut Key, allows_scores: bool) -> Result<Input, Failure> {
    let of = if allows_scores && key.value_type() == Some(SortedSet) { SortedSet } else { Set };
    let items = key.items(of)?;
    let work = MEMBER_WORK * items.len() + items.bytes() / 4;
    key.charge(work)?;
    let score = |stored: &[u8]| if of == Set { 1.0 } else { Score::of_stored(stored).0 };
    Ok(key.items(of)?.iter().map(|(name, stored)| (name, score(&stored))).collect())
}

fn inputs_of(keys: &mut Keys, names: &[Bytes], allows_scores: bool) -> Result<Vec<Input>, Failure> {
    names.iter().map(|name| keys.with(name, |key| input_of(key, allows_scores))).collect()
}

/// `aggregate` merges the scores of a member.
fn combine(mut inputs: Vec<Input>, operator: Operator, aggregate: fn(f64, f64) -> f64) -> BTreeMap<Bytes, f64> {
    if operator != Operator::Difference {
        // Redis adds the scores in this order, on which their rounding depends.
        inputs.sort_by_key(Vec::len);
    }
    let mut inputs = inputs.into_iter();
    let mut result =
        BTreeMap::from_iter(inputs.next().unwrap_or_default().into_iter().map(|(name, score)| (name, or_zero(score))));
    for input in inputs {
        let mut common = BTreeMap::new();
        for (name, score) in input {
            match (operator, result.remove(&name)) {
                (Operator::Union, None) => _ = result.insert(name, or_zero(score)),
                (Operator::Union, Some(old)) => _ = result.insert(name, aggregate(old, or_zero(score))),
                (Operator::Intersection, Some(old)) => _ = common.insert(name, aggregate(old, score)),
                (Operator::Intersection, None) | (Operator::Difference, _) => {}
            }
        }
        if operator == Operator::Intersection {
            result = common;
        }
    }
    result
}

fn or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn sum(one: f64, other: f64) -> f64 {
    or_zero(one + other)
}

fn members(keys: &mut Keys, names: &[Bytes], operator: Operator) -> Result<Vec<Bytes>, Failure> {
    Ok(combine(inputs_of(keys, names, false)?, operator, sum).into_keys().collect())
}

pub(crate) fn sets(keys: &mut Keys, names: &[Bytes], operator: Operator) -> Outcome {
    Ok(Reply::Set(members(keys, names, operator)?.into_iter().map(Reply::Bulk).collect()))
}

pub(crate) fn store_sets(keys: &mut Keys, names: &[Bytes], operator: Operator) -> Outcome {
    let items = members(keys, &names[1..], operator)?.into_iter().map(|name| (name, Bytes::new())).collect();
    keys.overwrite(&names[0], |key| key.replace_items(Set, items)).map(Reply::count)
}

fn limit_of(text: &[u8]) -> Result<usize, Failure> {
    let limit = count_of(text).map_err(|_| "ERR LIMIT can't be negative")?;
    Ok(if limit == 0 { usize::MAX } else { limit })
}

/// `SINTERCARD numkeys key [key …] [LIMIT limit]`
pub(crate) fn sintercard(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    let count =
        count_of(&arguments[0]).ok().filter(|count| *count > 0).ok_or("ERR numkeys should be greater than 0")?;
    let (names, options) =
        arguments[1..].split_at_checked(count).ok_or("ERR Number of keys can't be greater than number of args")?;
    let mut limit = usize::MAX;
    for option in options.chunks(2) {
        match option {
            [name, value] if is(name, "limit") => limit = limit_of(value)?,
            _ => return Err(Failure::SYNTAX),
        }
    }
    Ok(Reply::count(members(keys, names, Operator::Intersection)?.len().min(limit)))
}

struct Options {
    weights: Vec<f64>,
    aggregate: fn(f64, f64) -> f64,
    with_scores: bool,
    limit: usize,
}

impl Options {
    fn parse(mut words: &[Bytes], inputs: usize, operator: Operator, output: Output) -> Result<Self, Failure> {
        let mut options = Self { weights: vec![1.0; inputs], aggregate: sum, with_scores: false, limit: usize::MAX };
        let merges_scores = operator != Operator::Difference && output != Output::Count;
        while let [name, rest @ ..] = words {
            let mut values = 1;
            if merges_scores && is(name, "weights") && rest.len() >= inputs {
                values = inputs;
                for (weight, text) in options.weights.iter_mut().zip(rest) {
                    *weight = Score::parse(text).map_err(|_| "ERR weight value is not a float")?.0;
                }
            } else if merges_scores && is(name, "aggregate") && !rest.is_empty() {
                options.aggregate = match &rest[0].to_ascii_lowercase()[..] {
                    b"sum" => sum,
                    b"min" => |old, new| if new < old { new } else { old },
                    b"max" => |old, new| if new > old { new } else { old },
                    _ => return Err(Failure::SYNTAX),
                };
            } else if output == Output::Members && is(name, "withscores") {
                values = 0;
                options.with_scores = true;
            } else if output == Output::Count && is(name, "limit") && !rest.is_empty() {
                options.limit = limit_of(&rest[0])?;
            } else {
                return Err(Failure::SYNTAX);
            }
            words = &rest[values..];
        }
        Ok(options)
    }
}

/// `numkeys key [key …] [option …]`
fn combine_sorted_sets(
    keys: &mut Keys,
    arguments: &[Bytes],
    operator: Operator,
    output: Output,
) -> Result<(Vec<Member>, Options), Failure> {
    let count = integer(&arguments[0])?;
    if count < 1 {
        let operator = ["zunion", "zinter", "zdiff"][operator as usize];
        let suffix = ["", "card", "store"][output as usize];
        return Err(format!("ERR at least 1 input key is needed for '{operator}{suffix}' command").into());
    }
    let (names, options) = arguments[1..].split_at_checked(count as usize).ok_or(Failure::SYNTAX)?;
    let mut inputs = inputs_of(keys, names, true)?;
    let options = Options::parse(options, names.len(), operator, output)?;
    for (input, weight) in inputs.iter_mut().zip(&options.weights) {
        for (_, score) in input {
            *score *= weight;
        }
    }
    let combined = combine(inputs, operator, options.aggregate);
    let mut members = Vec::from_iter(combined.into_iter().map(|(name, score)| (Score(score), name)));
    members.sort();
    Ok((members, options))
}

pub(crate) fn sorted_sets(keys: &mut Keys, arguments: &[Bytes], operator: Operator, output: Output) -> Outcome {
    let (members, options) = combine_sorted_sets(keys, arguments, operator, output)?;
    if output == Output::Count {
        return Ok(Reply::count(members.len().min(options.limit)));
    }
    Ok(sorted_sets::reply_of(members, options.with_scores))
}

pub(crate) fn store_sorted_sets(keys: &mut Keys, arguments: &[Bytes], operator: Operator) -> Outcome {
    let (members, _) = combine_sorted_sets(keys, &arguments[1..], operator, Output::Stored)?;
    keys.overwrite(&arguments[0], |key| sorted_sets::store(key, members))
}
