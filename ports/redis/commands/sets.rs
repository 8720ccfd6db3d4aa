//! The commands on sets, and those that treat a hash or sorted set as the set of its names.

use bytes::Bytes;

use crate::arguments::{ScanOptions, count_of, is, signed_count};
use crate::key::Key;
use crate::key::Type::{self, Set, SortedSet};
use crate::reply::{Failure, Outcome, Reply};
use crate::score::Score;
use crate::sorted_sets;

pub(crate) fn sadd(key: &mut Key, members: &[Bytes]) -> Outcome {
    key.insert(Set, members.iter().map(|member| (member.clone(), Bytes::new())).collect()).map(Reply::count)
}

pub(crate) fn names(key: &mut Key, of: Type) -> Result<Vec<Reply>, Failure> {
    Ok(key.items(of)?.iter().map(|(name, _)| Reply::Bulk(name)).collect())
}

pub(crate) fn smismember(key: &mut Key, members: &[Bytes]) -> Outcome {
    let items = key.items(Set)?;
    Ok(Reply::Array(members.iter().map(|member| items.get(member).is_some().into()).collect()))
}

fn sample(key: &mut Key, count: i64) -> Result<Vec<Bytes>, Failure> {
    Ok(key.sample(Set, count)?.into_iter().map(|(member, _)| member).collect())
}

pub(crate) fn srandmember(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    match arguments {
        [] => Ok(sample(key, 1)?.pop().into()),
        [count] => Ok(Reply::Array(sample(key, signed_count(count)?)?.into_iter().map(Reply::Bulk).collect())),
        _ => Err(Failure::SYNTAX),
    }
}

pub(crate) fn spop(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let count = match arguments {
        [] => 1,
        [count] => count_of(count)? as i64,
        _ => return Err(Failure::SYNTAX),
    };
    let mut members = sample(key, count)?;
    key.remove(Set, &members)?;
    Ok(if arguments.is_empty() {
        members.pop().into()
    } else {
        Reply::Set(members.into_iter().map(Reply::Bulk).collect())
    })
}

/// `HRANDFIELD` and `ZRANDMEMBER`.
pub(crate) fn random_items(key: &mut Key, arguments: &[Bytes], of: Type) -> Outcome {
    let [count, options @ ..] = arguments else {
        return Ok(key.sample(of, 1)?.pop().map(|(name, _)| name).into());
    };
    let count = signed_count(count)?;
    let has_values = match options {
        [] => false,
        [option] if is(option, if of == SortedSet { "withscores" } else { "withvalues" }) => true,
        _ => return Err(Failure::SYNTAX),
    };
    if has_values && count.abs() > i64::MAX / 2 {
        return Err("ERR value is out of range".into());
    }
    let mut replies = Vec::new();
    for (name, value) in key.sample(of, count)? {
        replies.push(Reply::Bulk(name));
        if has_values {
            replies.push(if of == SortedSet { Score::of_stored(&value).reply() } else { Reply::Bulk(value) });
        }
    }
    Ok(if has_values { Reply::Pairs(replies) } else { Reply::Array(replies) })
}

/// `HSCAN`, `SSCAN` and `ZSCAN`. The first page has all items, as in Redis for a small collection.
pub(crate) fn scan(key: &mut Key, arguments: &[Bytes], of: Type, command: &str) -> Outcome {
    ScanOptions::cursor(&arguments[0])?;
    let items = key.items(of)?;
    let given = if items.len() == 0 { &[] } else { &arguments[1..] };
    let options = ScanOptions::parse(command, given)?;
    let matching = items.bytes() * given.iter().map(|option| option.len().div_ceil(8)).max().unwrap_or(0);
    key.charge(matching)?;
    let items: Vec<_> = if of == SortedSet {
        let members = sorted_sets::sorted(key)?;
        key.work += 12 * members.len();
        members.iter().map(|(score, name)| (name.clone(), score.text())).collect()
    } else {
        key.items(of)?.iter().collect()
    };
    let mut found = Vec::new();
    for (name, value) in items.into_iter().filter(|(name, _)| options.matches(name)) {
        found.push(Reply::Bulk(name));
        if of != Set && !options.without_values {
            found.push(Reply::Bulk(value));
        }
    }
    Ok(Reply::Array(vec![Reply::text("0"), Reply::Array(found)]))
}
