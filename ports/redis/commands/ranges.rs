//! The commands on a range of a sorted set: by rank, by score, or by the bytes of the members.

use std::ops::{Bound, RangeBounds};

use bytes::Bytes;

use crate::arguments::{index_range, integer, is};
use crate::key::Key;
use crate::key::Type::SortedSet;
use crate::reply::{Failure, Outcome, Reply};
use crate::score::Score;
use crate::sorted_sets::{self, Member, Order};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum By {
    Rank,
    Score,
    Name,
}

enum Bounds {
    Ranks(i64, i64),
    Scores(Bound<Score>, Bound<Score>),
    Names(Bound<Bytes>, Bound<Bytes>),
    /// A range of names that begins at `+` or ends at `-`.
    Nothing,
}

impl Bounds {
    fn parse(by: By, min: &Bytes, max: &Bytes) -> Result<Self, Failure> {
        Ok(match by {
            By::Rank => Self::Ranks(integer(min)?, integer(max)?),
            By::Score => Self::Scores(score_bound(min)?, score_bound(max)?),
            By::Name => {
                let names = Self::Names(name_bound(min)?, name_bound(max)?);
                if *min == "+" || *max == "-" { Self::Nothing } else { names }
            }
        })
    }

    /// The part of the ascending members that is within the bounds. Ranks count in the `order`.
    fn within<'a>(&self, members: &'a [Member], order: Order) -> &'a [Member] {
        match self {
            Self::Ranks(first, last) => {
                let ranks = index_range(*first, *last, members.len());
                match order {
                    Order::Ascending => &members[ranks],
                    Order::Descending => &members[members.len() - ranks.end..members.len() - ranks.start],
                }
            }
            Self::Scores(min, max) => between(members, |(score, _)| score, min.as_ref(), max.as_ref()),
            // As in Redis, a range of names is defined only if all scores are equal.
            Self::Names(min, max) => between(members, |(_, name)| name, min.as_ref(), max.as_ref()),
            Self::Nothing => &[],
        }
    }
}

/// Binary search among members that ascend in this `part`.
fn between<'a, T: Ord>(members: &'a [Member], part: fn(&Member) -> &T, min: Bound<&T>, max: Bound<&T>) -> &'a [Member] {
    let is_below = |member: &Member| !RangeBounds::<T>::contains(&(min, Bound::Unbounded), part(member));
    let is_not_above = |member: &Member| RangeBounds::<T>::contains(&(Bound::Unbounded, max), part(member));
    let rest = &members[members.partition_point(is_below)..];
    &rest[..rest.partition_point(is_not_above)]
}

fn score_bound(text: &[u8]) -> Result<Bound<Score>, Failure> {
    // Redis reads an empty number as 0.
    let score = |text: &[u8]| if text.is_empty() { Some(Score(0.0)) } else { Score::rounded(text) };
    let bound = match text {
        [b'(', rest @ ..] => score(rest).map(Bound::Excluded),
        _ => score(text).map(Bound::Included),
    };
    bound.ok_or_else(|| "ERR min or max is not a float".into())
}

fn name_bound(text: &Bytes) -> Result<Bound<Bytes>, Failure> {
    match text[..] {
        [b'-' | b'+'] => Ok(Bound::Unbounded),
        [b'[', ..] => Ok(Bound::Included(text.slice(1..))),
        [b'(', ..] => Ok(Bound::Excluded(text.slice(1..))),
        _ => Err("ERR min or max not valid string range item".into()),
    }
}

pub(crate) struct Range {
    bounds: Bounds,
    order: Order,
    offset: i64,
    /// Negative for no limit.
    count: i64,
    with_scores: bool,
}

/// The options that a command fixes, and so does not take.
#[derive(Clone, Copy)]
pub(crate) enum Form {
    /// `ZRANGE`.
    Any,
    /// `ZRANGESTORE`, which has no `WITHSCORES`.
    Stored,
    Fixed(By, Order),
}

impl Range {
    /// `arguments` are the two bounds and the options.
    pub(crate) fn parse(arguments: &[Bytes], form: Form) -> Result<Self, Failure> {
        let (mut by, mut order) = match form {
            Form::Fixed(by, order) => (Some(by), Some(order)),
            Form::Any | Form::Stored => (None, None),
        };
        let (mut offset, mut count, mut with_scores) = (0, -1, false);
        let mut options = &arguments[2..];
        while let [option, rest @ ..] = options {
            options = rest;
            if is(option, "withscores") && !matches!(form, Form::Stored) {
                with_scores = true;
            } else if is(option, "limit") && rest.len() >= 2 {
                (offset, count) = (integer(&rest[0])?, integer(&rest[1])?);
                options = &rest[2..];
            } else if is(option, "rev") && order.is_none() {
                order = Some(Order::Descending);
            } else if is(option, "byscore") && by.is_none() {
                by = Some(By::Score);
            } else if is(option, "bylex") && by.is_none() {
                by = Some(By::Name);
            } else {
                return Err(Failure::SYNTAX);
            }
        }
        let (by, order) = (by.unwrap_or(By::Rank), order.unwrap_or(Order::Ascending));
        if by == By::Rank {
            if count != -1 {
                return Err(
                    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX".into()
                );
            }
            offset = 0;
        }
        if by == By::Name && with_scores {
            return Err("ERR syntax error, WITHSCORES not supported in combination with BYLEX".into());
        }
        let is_swapped = by != By::Rank && order == Order::Descending;
        let bounds = Bounds::parse(by, &arguments[usize::from(is_swapped)], &arguments[usize::from(!is_swapped)])?;
        Ok(Self { bounds, order, offset, count, with_scores })
    }

    pub(crate) fn members(&self, key: &mut Key) -> Result<Vec<Member>, Failure> {
        let or_all = |count: i64| usize::try_from(count).unwrap_or(usize::MAX);
        let (offset, count) = (or_all(self.offset), or_all(self.count));
        let selected = match &self.bounds {
            Bounds::Ranks(first, last) => {
                let ranks = index_range(*first, *last, key.items(SortedSet)?.len());
                sorted_sets::select(key, self.order, ranks.end, |_| true)?.map(|members| (members, ranks.start))
            }
            Bounds::Scores(min, max) => {
                let is_wanted = |score| (*min, *max).contains(&score);
                sorted_sets::select(key, self.order, offset.saturating_add(count), is_wanted)?
                    .map(|members| (members, offset))
            }
            Bounds::Names(..) | Bounds::Nothing => None,
        };
        if let Some((members, skipped)) = selected {
            return Ok(members.into_iter().skip(skipped).collect());
        }
        let all = sorted_sets::sorted(key)?;
        Ok(sorted_sets::page(key, self.bounds.within(&all, self.order), self.order, offset, count))
    }
}

pub(crate) fn zrange(key: &mut Key, arguments: &[Bytes], form: Form) -> Outcome {
    let range = Range::parse(arguments, form)?;
    Ok(sorted_sets::reply_of(range.members(key)?, range.with_scores))
}

pub(crate) fn count(key: &mut Key, arguments: &[Bytes], by: By) -> Outcome {
    let bounds = Bounds::parse(by, &arguments[0], &arguments[1])?;
    Ok(Reply::count(bounds.within(&sorted_sets::sorted(key)?, Order::Ascending).len()))
}

pub(crate) fn remove(key: &mut Key, arguments: &[Bytes], by: By) -> Outcome {
    let bounds = Bounds::parse(by, &arguments[0], &arguments[1])?;
    let all = sorted_sets::sorted(key)?;
    sorted_sets::remove(key, bounds.within(&all, Order::Ascending)).map(Reply::count)
}
