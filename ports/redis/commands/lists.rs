//! The commands on lists.

use bytes::Bytes;

use crate::arguments::{count_of, index_range, integer, is, signed_count};
use crate::items::OVERHEAD;
use crate::key::Key;
use crate::reply::{Failure, Outcome, Reply};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Left,
    Right,
}

impl End {
    pub(crate) fn parse(text: &[u8]) -> Result<Self, Failure> {
        match &text.to_ascii_lowercase()[..] {
            b"left" => Ok(Self::Left),
            b"right" => Ok(Self::Right),
            _ => Err(Failure::SYNTAX),
        }
    }
}

pub(crate) fn len(key: &mut Key) -> Result<usize, Failure> {
    Ok(key.elements()?.all().len())
}

/// Fails if the list would be over its limit with the `added` elements, and without `removed_len` bytes.
fn check_room(key: &mut Key, added: &[Bytes], removed_len: usize) -> Result<(), Failure> {
    let added_len: usize = added.iter().map(|element| OVERHEAD + element.len()).sum();
    let bytes = key.elements()?.bytes() + added_len - removed_len;
    key.check_collection_len(bytes)
}

pub(crate) fn push(key: &mut Key, added: &[Bytes], end: End) -> Outcome {
    check_room(key, added, 0)?;
    let elements = key.elements()?;
    for element in added {
        elements.insert(if end == End::Left { 0 } else { elements.all().len() }, element.clone());
    }
    key.note_changed_list();
    len(key).map(Reply::count)
}

pub(crate) fn push_if_exists(key: &mut Key, added: &[Bytes], end: End) -> Outcome {
    if len(key)? == 0 { Ok(Reply::Integer(0)) } else { push(key, added, end) }
}

pub(crate) fn peek(key: &mut Key, end: End) -> Result<Option<Bytes>, Failure> {
    let all = key.elements()?.all();
    Ok(if end == End::Left { all.front() } else { all.back() }.cloned())
}

/// Moves the element at one end of a list to an end of the same list, which keeps its expiry.
pub(crate) fn rotate(key: &mut Key, from: End, to: End) -> Result<(), Failure> {
    let elements = key.elements()?;
    let last = elements.all().len().saturating_sub(1);
    if let Some(element) = elements.remove(if from == End::Left { 0 } else { last }) {
        elements.insert(if to == End::Left { 0 } else { last }, element);
        key.note_changed_list();
    }
    Ok(())
}

pub(crate) fn take(key: &mut Key, count: usize, end: End) -> Result<Vec<Reply>, Failure> {
    let elements = key.elements()?;
    let mut taken = Vec::new();
    for _ in 0..count.min(elements.all().len()) {
        taken.push(elements.remove(if end == End::Left { 0 } else { elements.all().len() - 1 }).into());
    }
    if !taken.is_empty() {
        key.note_changed_list();
    }
    Ok(taken)
}

pub(crate) fn pop(key: &mut Key, arguments: &[Bytes], end: End) -> Outcome {
    match arguments {
        [] => Ok(take(key, 1, end)?.pop().unwrap_or_default()),
        [count] => {
            let count = count_of(count)?;
            if key.exists() { take(key, count, end).map(Reply::Array) } else { Ok(Reply::NilArray) }
        }
        _ => Err(Failure::arity(if end == End::Left { "lpop" } else { "rpop" })),
    }
}

/// The index that an argument names; `None` outside the list.
fn index_of(text: &[u8], len: usize) -> Result<Option<usize>, Failure> {
    let index = integer(text)?;
    let index = if index < 0 { index + len as i64 } else { index };
    Ok(usize::try_from(index).ok().filter(|index| *index < len))
}

pub(crate) fn lindex(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let all = key.elements()?.all();
    if all.is_empty() {
        return Ok(Reply::Nil);
    }
    Ok(index_of(&arguments[0], all.len())?.map(|index| all[index].clone()).into())
}

pub(crate) fn lrange(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let (first, last) = (integer(&arguments[0])?, integer(&arguments[1])?);
    let all = key.elements()?.all();
    Ok(Reply::Array(all.range(index_range(first, last, all.len())).cloned().map(Reply::Bulk).collect()))
}

pub(crate) fn lset(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let all = key.elements()?.all();
    if all.is_empty() {
        return Err(Failure::NO_KEY);
    }
    let index = index_of(&arguments[0], all.len())?.ok_or("ERR index out of range")?;
    let (removed_len, moved) = (OVERHEAD + all[index].len(), all.len());
    check_room(key, &arguments[1..], removed_len)?;
    let elements = key.elements()?;
    elements.remove(index);
    elements.insert(index, arguments[1].clone());
    key.work += moved;
    key.note_changed_list();
    Ok(Reply::Ok)
}

/// The indexes of the elements that equal `wanted`, in ascending order.
fn matches(key: &mut Key, wanted: &Bytes) -> Result<Vec<usize>, Failure> {
    let elements = key.elements()?;
    let found = (0..).zip(elements.all()).filter(|(_, element)| *element == wanted).map(|(index, _)| index).collect();
    key.work += elements.bytes() / 4;
    Ok(found)
}

pub(crate) fn linsert(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let is_after = is(&arguments[0], "after");
    if !is_after && !is(&arguments[0], "before") {
        return Err(Failure::SYNTAX);
    }
    let Some(&pivot) = matches(key, &arguments[1])?.first() else {
        return Ok(Reply::Integer(if key.exists() { -1 } else { 0 }));
    };
    check_room(key, &arguments[2..], 0)?;
    key.elements()?.insert(pivot + usize::from(is_after), arguments[2].clone());
    key.note_changed_list();
    len(key).map(Reply::count)
}

pub(crate) fn lrem(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let count = signed_count(&arguments[0])?;
    let found = matches(key, &arguments[1])?;
    let most = found.len().min(count.unsigned_abs() as usize);
    let removed = match count {
        0 => &found[..],
        1.. => &found[..most],
        _ => &found[found.len() - most..],
    };
    if !removed.is_empty() {
        key.elements()?.retain(|index| removed.binary_search(&index).is_err());
        key.note_changed_list();
    }
    Ok(Reply::count(removed.len()))
}

pub(crate) fn ltrim(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let (first, last) = (integer(&arguments[0])?, integer(&arguments[1])?);
    let len = len(key)?;
    let kept = index_range(first, last, len);
    take(key, len - kept.end, End::Right)?;
    take(key, kept.start, End::Left)?;
    Ok(Reply::Ok)
}

/// `LPOS key element [RANK rank] [COUNT count] [MAXLEN len]`
pub(crate) fn lpos(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    const ZERO_RANK: &str = "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";
    let (mut rank, mut count, mut compared) = (1, None, 0);
    for option in arguments[1..].chunks(2) {
        match option {
            [name, value] if is(name, "rank") => {
                rank = signed_count(value)?;
                if rank == 0 {
                    return Err(ZERO_RANK.into());
                }
            }
            [name, value] if is(name, "count") => {
                count = Some(count_of(value).map_err(|_| "ERR COUNT can't be negative")?);
            }
            [name, value] if is(name, "maxlen") => {
                compared = count_of(value).map_err(|_| "ERR MAXLEN can't be negative")?;
            }
            _ => return Err(Failure::SYNTAX),
        }
    }
    let mut found = matches(key, &arguments[0])?;
    let len = len(key)?;
    if rank < 0 {
        found.reverse();
    }
    if compared > 0 {
        found.retain(|index| if rank < 0 { len - index <= compared } else { *index < compared });
    }
    let mut found = found.into_iter().skip(rank.unsigned_abs() as usize - 1).map(Reply::count);
    Ok(match count {
        None => found.next().unwrap_or_default(),
        Some(0) => Reply::Array(found.collect()),
        Some(count) => Reply::Array(found.take(count).collect()),
    })
}
