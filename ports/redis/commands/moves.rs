//! The commands that move or copy data between keys, and those that pop from the first of several keys.

use bytes::Bytes;

use crate::arguments::{integer, is};
use crate::key::Key;
use crate::key::Type::Set;
use crate::keys::Keys;
use crate::lists::{self, End};
use crate::ranges::{Form, Range};
use crate::reply::{Failure, Outcome, Reply};
use crate::sorted_sets::{self, Order};

/// A copy of a key's state; `None` for a missing key.
fn copy_of(keys: &mut Keys, name: &Bytes) -> Result<Option<Key>, Failure> {
    keys.with(name, |key| if key.exists() { key.duplicate().map(Some) } else { Ok(None) })
}

fn exists(keys: &mut Keys, name: &Bytes) -> Result<bool, Failure> {
    keys.with(name, |key| Ok(key.exists()))
}

fn store(keys: &mut Keys, name: &Bytes, source: Key) -> Result<(), Failure> {
    keys.overwrite(name, |key| {
        key.copy(source);
        Ok(())
    })
}

pub(crate) fn rename(keys: &mut Keys, names: &[Bytes]) -> Result<(), Failure> {
    let source = copy_of(keys, &names[0])?.ok_or(Failure::NO_KEY)?;
    if names[0] != names[1] {
        store(keys, &names[1], source)?;
        keys.with(&names[0], |key| Ok(key.delete()))?;
    }
    Ok(())
}

pub(crate) fn renamenx(keys: &mut Keys, names: &[Bytes]) -> Outcome {
    if exists(keys, &names[1])? && exists(keys, &names[0])? {
        return Ok(false.into());
    }
    rename(keys, names).map(|()| true.into())
}

/// `COPY source destination [REPLACE]`
pub(crate) fn copy(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    if let Some(option) = arguments[2..].iter().find(|option| !is(option, "replace")) {
        return Err(if is(option, "db") { "ERR COPY takes no other database".into() } else { Failure::SYNTAX });
    }
    if arguments[0] == arguments[1] {
        return Err("ERR source and destination objects are the same".into());
    }
    let is_taken = arguments.len() == 2 && exists(keys, &arguments[1])?;
    match copy_of(keys, &arguments[0])? {
        Some(source) if !is_taken => store(keys, &arguments[1], source).map(|()| true.into()),
        _ => Ok(false.into()),
    }
}

pub(crate) fn smove(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    let (source, destination, member) = (&arguments[0], &arguments[1], &arguments[2]);
    // As in Redis, a missing source replies 0 even if the destination has the wrong type.
    let destination_check = keys.with(destination, |key| key.items(Set).map(drop));
    if !exists(keys, source)? {
        return Ok(false.into());
    }
    let is_member = keys.with(source, |key| Ok(key.items(Set)?.get(member).is_some()))?;
    destination_check?;
    if is_member && source != destination {
        keys.with(destination, |key| key.insert(Set, vec![(member.clone(), Bytes::new())]))?;
        keys.with(source, |key| key.remove(Set, &arguments[2..]))?;
    }
    Ok(is_member.into())
}

pub(crate) fn lmove(keys: &mut Keys, names: &[Bytes], from: End, to: End) -> Outcome {
    let Some(element) = keys.with(&names[0], |key| lists::peek(key, from))? else {
        return Ok(Reply::Nil);
    };
    if names[0] == names[1] {
        keys.with(&names[0], |key| lists::rotate(key, from, to))?;
    } else {
        keys.with(&names[1], |key| lists::push(key, std::slice::from_ref(&element), to))?;
        keys.with(&names[0], |key| lists::take(key, 1, from))?;
    }
    Ok(Reply::Bulk(element))
}

/// `numkeys key [key …] end [COUNT count]`: takes items from the first key that has any.
fn pop_first<E: Copy>(
    keys: &mut Keys,
    arguments: &[Bytes],
    parse_end: fn(&[u8]) -> Result<E, Failure>,
    take: fn(&mut Key, usize, E) -> Result<Vec<Reply>, Failure>,
) -> Outcome {
    let positive = |text: &[u8]| integer(text).ok().filter(|number| *number > 0).map(|number| number as usize);
    let names = positive(&arguments[0]).ok_or("ERR numkeys should be greater than 0")?;
    let Some((names, [end, options @ ..])) = arguments[1..].split_at_checked(names) else {
        return Err(Failure::SYNTAX);
    };
    let end = parse_end(end)?;
    let mut count = 1;
    if let [option, given, ..] = options
        && is(option, "count")
    {
        count = positive(given).ok_or("ERR count should be greater than 0")?;
    }
    if !options.is_empty() && (options.len() != 2 || !is(&options[0], "count")) {
        return Err(Failure::SYNTAX);
    }
    for name in names {
        let taken = keys.with(name, |key| take(key, count, end))?;
        if !taken.is_empty() {
            return Ok(Reply::Array(vec![Reply::Bulk(name.clone()), Reply::Array(taken)]));
        }
    }
    Ok(Reply::NilArray)
}

pub(crate) fn lmpop(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    pop_first(keys, arguments, End::parse, lists::take)
}

pub(crate) fn zmpop(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    let parse_end = |text: &[u8]| match &text.to_ascii_lowercase()[..] {
        b"min" => Ok(Order::Ascending),
        b"max" => Ok(Order::Descending),
        _ => Err(Failure::SYNTAX),
    };
    pop_first(keys, arguments, parse_end, |key, count, order| {
        let members = sorted_sets::take(key, count, order)?.into_iter();
        Ok(members.map(|member| Reply::Array(sorted_sets::in_turn(vec![member]))).collect())
    })
}

pub(crate) fn zrangestore(keys: &mut Keys, arguments: &[Bytes]) -> Outcome {
    let range = Range::parse(&arguments[2..], Form::Stored)?;
    let members = keys.with(&arguments[1], |key| range.members(key))?;
    keys.overwrite(&arguments[0], |key| sorted_sets::store(key, members))
}
