//! The commands on sorted sets. A sorted set is stored as a hash from members to scores, and a range sorts its members.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::arguments::{count_of, is};
use crate::key::Key;
use crate::key::Type::SortedSet;
use crate::reply::{Failure, Outcome, Reply};
use crate::score::Score;

/// A member after its score, which is the order of a sorted set.
pub(crate) type Member = (Score, Bytes);

/// The end of a sorted set at which a pop, a rank or a range begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Ascending,
    Descending,
}

/// All members in ascending order. The commands of a batch share one sort while the set does not change.
pub(crate) fn sorted(key: &mut Key) -> Result<Arc<[Member]>, Failure> {
    let items = key.items(SortedSet)?;
    if let Some(members) = &items.sorted {
        return Ok(Arc::clone(members));
    }
    let mut members = Vec::from_iter(items.iter().map(|(name, score)| (Score::of_stored(&score), name)));
    // The stable sort is linear for members that were added in order, as timestamps are.
    members.sort();
    let members = Arc::clone(items.sorted.insert(members.into()));
    key.work += 8 * items.len() + items.bytes() / 8;
    Ok(members)
}

/// Up to `count` members in `order`, after skipping `offset`. `members` must be ascending.
pub(crate) fn page(key: &mut Key, members: &[Member], order: Order, offset: usize, count: usize) -> Vec<Member> {
    let page = match order {
        Order::Ascending => Vec::from_iter(members.iter().skip(offset).take(count).cloned()),
        Order::Descending => Vec::from_iter(members.iter().rev().skip(offset).take(count).cloned()),
    };
    key.work += 8 * page.len();
    page
}

pub(crate) fn reply_of(members: Vec<Member>, with_scores: bool) -> Reply {
    if with_scores {
        return Reply::Pairs(in_turn(members));
    }
    Reply::Array(members.into_iter().map(|(_, name)| Reply::Bulk(name)).collect())
}

pub(crate) fn in_turn(members: Vec<Member>) -> Vec<Reply> {
    members.into_iter().flat_map(|(score, name)| [Reply::Bulk(name), score.reply()]).collect()
}

pub(crate) fn remove(key: &mut Key, members: &[Member]) -> Result<usize, Failure> {
    key.remove(SortedSet, &Vec::from_iter(members.iter().map(|(_, name)| name.clone())))
}

/// Replaces the value of a key by these members.
pub(crate) fn store(key: &mut Key, members: Vec<Member>) -> Outcome {
    let items = members.into_iter().map(|(score, name)| (name, score.stored())).collect();
    key.replace_items(SortedSet, items).map(Reply::count)
}

fn score_of(key: &mut Key, name: &Bytes) -> Result<Option<Score>, Failure> {
    Ok(key.items(SortedSet)?.get(name).map(|stored| Score::of_stored(&stored)))
}

pub(crate) fn zscore(key: &mut Key, name: &Bytes) -> Outcome {
    Ok(score_of(key, name)?.map_or(Reply::Nil, Score::reply))
}

pub(crate) fn zmscore(key: &mut Key, names: &[Bytes]) -> Outcome {
    names.iter().map(|name| zscore(key, name)).collect::<Result<_, _>>().map(Reply::Array)
}

#[derive(Default)]
struct AddOptions {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
    ch: bool,
    incr: bool,
}

impl AddOptions {
    /// Takes the options from the start of `arguments`, and checks them and the number of the others.
    fn parse(arguments: &mut &[Bytes], incr: bool) -> Result<Self, Failure> {
        let mut options = Self { incr, ..Self::default() };
        while let Some(first) = arguments.first() {
            match &first.to_ascii_lowercase()[..] {
                b"nx" => options.nx = true,
                b"xx" => options.xx = true,
                b"gt" => options.gt = true,
                b"lt" => options.lt = true,
                b"ch" => options.ch = true,
                b"incr" => options.incr = true,
                _ => break,
            }
            *arguments = &arguments[1..];
        }
        if arguments.is_empty() || !arguments.len().is_multiple_of(2) {
            return Err(Failure::SYNTAX);
        }
        if options.nx && options.xx {
            return Err("ERR XX and NX options at the same time are not compatible".into());
        }
        if u8::from(options.nx) + u8::from(options.gt) + u8::from(options.lt) > 1 {
            return Err("ERR GT, LT, and/or NX options at the same time are not compatible".into());
        }
        if options.incr && arguments.len() > 2 {
            return Err("ERR INCR option supports a single increment-element pair".into());
        }
        Ok(options)
    }

    /// The next score of a member; `None` if the options leave the member alone.
    fn next(&self, old: Option<Score>, given: Score) -> Result<Option<Score>, Failure> {
        let Some(old) = old else {
            return Ok((!self.xx).then_some(given));
        };
        if self.nx {
            return Ok(None);
        }
        let next = if self.incr { Score(old.0 + given.0) } else { given };
        if next.0.is_nan() {
            return Err("ERR resulting score is not a number (NaN)".into());
        }
        let is_refused = self.gt && next <= old || self.lt && next >= old;
        Ok((!is_refused).then_some(next))
    }
}

/// `ZADD`, and with `incr` also `ZINCRBY`.
pub(crate) fn zadd(key: &mut Key, mut arguments: &[Bytes], incr: bool) -> Outcome {
    let options = AddOptions::parse(&mut arguments, incr)?;
    let mut given = Vec::new();
    for [score, name] in arguments.as_chunks().0 {
        given.push((Score::parse(score)?, name));
    }
    let mut pending = BTreeMap::new();
    let mut changes = Vec::new();
    let mut last = None;
    for (score, name) in given {
        let old = pending.get(name).copied().or(score_of(key, name)?);
        last = options.next(old, score)?;
        if let Some(next) = last
            && last != old
        {
            pending.insert(name, next);
            changes.push((name.clone(), next.stored()));
        }
    }
    let changed = changes.len();
    let added = key.insert(SortedSet, changes)?;
    if options.incr {
        return Ok(last.map_or(Reply::Nil, Score::reply));
    }
    Ok(Reply::count(if options.ch { changed } else { added }))
}

pub(crate) fn zrank(key: &mut Key, arguments: &[Bytes], order: Order, command: &str) -> Outcome {
    let with_score = match &arguments[1..] {
        [] => false,
        [option] if is(option, "withscore") => true,
        [_] => return Err(Failure::SYNTAX),
        _ => return Err(Failure::arity(command)),
    };
    let Some(score) = score_of(key, &arguments[0])? else {
        return Ok(if with_score { Reply::NilArray } else { Reply::Nil });
    };
    let (members, wanted) = (sorted(key)?, (score, arguments[0].clone()));
    let rank = match order {
        Order::Ascending => members.partition_point(|member| *member < wanted),
        Order::Descending => members.len() - members.partition_point(|member| *member <= wanted),
    };
    Ok(if with_score { Reply::Array(vec![Reply::count(rank), score.reply()]) } else { Reply::count(rank) })
}

pub(crate) fn take(key: &mut Key, count: usize, order: Order) -> Result<Vec<Member>, Failure> {
    let all = sorted(key)?;
    let members = page(key, &all, order, 0, count);
    remove(key, &members)?;
    Ok(members)
}

pub(crate) fn zpop(key: &mut Key, arguments: &[Bytes], order: Order) -> Outcome {
    match arguments {
        [] => Ok(Reply::Array(in_turn(take(key, 1, order)?))),
        [count] => Ok(Reply::Pairs(in_turn(take(key, count_of(count)?, order)?))),
        _ => Err(Failure::SYNTAX),
    }
}
