//! The commands on sorted sets. A sorted set is stored as a hash from members to scores, and a range selects or sorts its members.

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

/// A sort costs about as much as this many passes that select a few members.
const SELECTIONS_MAX: usize = 4;

/// The first `count` members in `order` among those with a wanted score, from one pass over the set. `None` if a sort is
/// cheaper: the members are many, or the commands of the batch can share it.
pub(crate) fn select(
    key: &mut Key,
    order: Order,
    count: usize,
    is_wanted: impl Fn(Score) -> bool,
) -> Result<Option<Vec<Member>>, Failure> {
    let items = key.items(SortedSet)?;
    if items.sorted.is_some() || items.selections >= SELECTIONS_MAX || count > items.len() / SELECTIONS_MAX {
        return Ok(None);
    }
    items.selections += 1;
    let compare = |one: &(Score, &[u8]), other: &(Score, &[u8])| match order {
        Order::Ascending => one.cmp(other),
        Order::Descending => other.cmp(one),
    };
    // Members from `bound` on are known not to be among the first.
    let (mut first, mut bound) = (Vec::new(), None);
    items.visit(|name, stored| {
        let member = (Score::of_stored(stored), name);
        if is_wanted(member.0) && bound.is_none_or(|bound| compare(&member, &bound).is_lt()) {
            first.push(member);
            if first.len() > 2 * count + 64 {
                bound = Some(*first.select_nth_unstable_by(count, compare).1);
                first.truncate(count);
            }
        }
    });
    first.sort_unstable_by(compare);
    let members = Vec::from_iter(first.iter().take(count).map(|(score, name)| (*score, Bytes::copy_from_slice(name))));
    key.work += items.len() + 8 * members.len();
    Ok(Some(members))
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
    let members = match select(key, order, count, |_| true)? {
        Some(members) => members,
        None => {
            let all = sorted(key)?;
            page(key, &all, order, 0, count)
        }
    };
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

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::key::Environment;

    #[test]
    fn a_selection_has_the_members_with_which_a_sort_begins() {
        for seed in 0..40_u64 {
            let draw = |number: u64| xxh3_64(&(seed << 32 | number).to_be_bytes());
            let member =
                |number| (Bytes::from(format!("{}", draw(number) % 900)), Score((draw(number) >> 58) as f64).stored());
            let environment = Environment { value_len_max: u32::MAX, ..Environment::default() };
            let mut key = Key::new(None, environment);
            key.insert(SortedSet, (0..800).map(member).collect()).unwrap();
            // Some members are stored, and some are changed, added or removed since.
            let mut key = Key::new(key.into_value(), environment);
            key.insert(SortedSet, (800..830).map(member).collect()).unwrap();
            key.remove(SortedSet, &Vec::from_iter((0..30).map(|number| member(number).0))).unwrap();
            let (count, is_wanted) = (seed as usize, |score: Score| score.0 >= (seed % 5) as f64);
            let mut all = sorted(&mut key.clone()).unwrap().to_vec();
            all.retain(|(score, _)| is_wanted(*score));
            for order in [Order::Ascending, Order::Descending] {
                let expected = page(&mut key, &all, order, 0, count);
                assert_eq!(select(&mut key, order, count, is_wanted).unwrap(), Some(expected), "seed {seed}");
            }
        }
    }
}
