//! The commands on sets, and those that treat a hash as the set of its fields.

use bytes::Bytes;

use super::arguments::{ScanOptions, integer};
use super::key::Key;
use super::key::Type::{self, Set};
use super::reply::{Failure, Outcome, Reply};

pub(super) fn sadd(key: &mut Key, members: &[Bytes]) -> Outcome {
    key.insert(Set, members.iter().map(|member| (member.clone(), Bytes::new())).collect()).map(Reply::count)
}

pub(super) fn names(key: &mut Key, of: Type) -> Result<Vec<Reply>, Failure> {
    Ok(key.items(of)?.iter().map(|(name, _)| Reply::Bulk(name.clone())).collect())
}

pub(super) fn smismember(key: &mut Key, members: &[Bytes]) -> Outcome {
    let items = key.items(Set)?;
    Ok(Reply::Array(members.iter().map(|member| items.get(member).is_some().into()).collect()))
}

pub(super) fn sample_count(text: &[u8]) -> Result<i64, Failure> {
    let count = Some(integer(text)?).filter(|count| *count > i64::MIN);
    count.ok_or_else(|| format!("ERR value is out of range, value must between {} and {}", -i64::MAX, i64::MAX).into())
}

fn sample(key: &mut Key, count: i64) -> Result<Vec<Bytes>, Failure> {
    Ok(key.sample(Set, count)?.into_iter().map(|(member, _)| member).collect())
}

pub(super) fn srandmember(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    match arguments {
        [] => Ok(sample(key, 1)?.pop().into()),
        [count] => Ok(Reply::Array(sample(key, sample_count(count)?)?.into_iter().map(Reply::Bulk).collect())),
        _ => Err(Failure::SYNTAX),
    }
}

pub(super) fn spop(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let count = match arguments {
        [] => 1,
        [count] => {
            integer(count).ok().filter(|count| *count >= 0).ok_or("ERR value is out of range, must be positive")?
        }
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

/// One page has all items, as Redis has it for a small hash or set.
pub(super) fn scan(key: &mut Key, arguments: &[Bytes], of: Type) -> Outcome {
    ScanOptions::cursor(&arguments[0])?;
    let items = key.items(of)?;
    let given = if items.len() == 0 { &[] } else { &arguments[1..] };
    let options = ScanOptions::parse(if of == Set { "sscan" } else { "hscan" }, given)?;
    let has_values = of != Set && !options.without_values;
    let matching = items.bytes_with(&[]) * given.iter().map(|option| option.len().div_ceil(8)).max().unwrap_or(0);
    key.charge(matching)?;
    let found = key.items(of)?.iter().filter(|(name, _)| options.matches(name));
    let found = found.flat_map(|(name, value)| [Some(name), has_values.then_some(value)]).flatten();
    let found = found.cloned().map(Reply::Bulk).collect();

    Ok(Reply::Array(vec![Reply::text("0"), Reply::Array(found)]))
}
