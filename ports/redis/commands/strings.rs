//! The commands on strings, which also hold numbers.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::arguments::{integer, is, sum};
use crate::expiry::Unit;
use crate::float::Float;
use crate::key::Key;
use crate::reply::{Failure, Outcome, Reply};

/// A condition of `SET` or `DELEX`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition<'a> {
    Exists(bool),
    Value { is_equal: bool, to: &'a Bytes },
    Digest { is_equal: bool, to: &'a Bytes },
}

/// The options of `SET` and `GETEX`.
#[derive(Default)]
struct Options<'a> {
    condition: Option<Condition<'a>>,
    expiry: Option<(Unit, &'a Bytes)>,
    /// `KEEPTTL`, or `PERSIST`.
    has_expiry_flag: bool,
    gets: bool,
}

impl<'a> Condition<'a> {
    fn comparing(option: &[u8], to: &'a Bytes) -> Option<Self> {
        Some(match &option.to_ascii_lowercase()[..] {
            b"ifeq" => Self::Value { is_equal: true, to },
            b"ifne" => Self::Value { is_equal: false, to },
            b"ifdeq" => Self::Digest { is_equal: true, to },
            b"ifdne" => Self::Digest { is_equal: false, to },
            _ => return None,
        })
    }

    fn holds(self, key: &mut Key) -> Result<bool, Failure> {
        Ok(match self {
            Self::Exists(exists) => key.exists() == exists,
            Self::Value { is_equal, to } => (key.string()?.as_ref() == Some(to)) == is_equal,
            Self::Digest { is_equal, to } => match digest(key)? {
                Some(_) if to.len() != 16 => return Err("ERR must be exactly 16 hexadecimal characters".into()),
                digest => digest.is_some_and(|digest| digest.eq_ignore_ascii_case(to)) == is_equal,
            },
        })
    }
}

impl<'a> Options<'a> {
    fn parse(options: &'a [Bytes], expiry_flag: &str) -> Option<Self> {
        let mut parsed = Self::default();
        let mut options = options.iter();
        while let Some(option) = options.next() {
            let is_conflict = if is(option, "get") || is(option, expiry_flag) {
                *(if is(option, "get") { &mut parsed.gets } else { &mut parsed.has_expiry_flag }) = true;
                false
            } else if let Some(unit) = Unit::of(option) {
                parsed.expiry.replace((unit, options.next()?)).is_some_and(|(earlier, _)| earlier != unit)
            } else if is(option, "nx") || is(option, "xx") {
                let condition = Condition::Exists(is(option, "xx"));
                parsed.condition.replace(condition).is_some_and(|earlier| earlier != condition)
            } else {
                parsed.condition.replace(Condition::comparing(option, options.next()?)?).is_some()
            };
            if is_conflict || parsed.has_expiry_flag && parsed.expiry.is_some() {
                return None;
            }
        }
        Some(parsed)
    }

    fn time(&self, key: &Key, command: &str) -> Result<Option<i64>, Failure> {
        self.expiry.map(|(unit, time)| unit.time(key, time, 1, command)).transpose()
    }
}

/// Whether a `SET` with these arguments depends on the old value.
pub(crate) fn set_reads(arguments: &[Bytes]) -> bool {
    Options::parse(&arguments[1..], "keepttl")
        .is_some_and(|own| own.condition.is_some() || own.gets || own.has_expiry_flag)
}

pub(crate) fn set(key: &mut Key, arguments: &[Bytes], command: &str) -> Outcome {
    let options = Options::parse(&arguments[1..], "keepttl").ok_or(Failure::SYNTAX)?;
    let time = options.time(key, command)?;
    let old = options.gets.then(|| key.string()).transpose()?;
    let holds = options.condition.map_or(Ok(true), |condition| condition.holds(key))?;
    if holds && time.is_some_and(|time| time <= key.now_ms()) {
        // The new value would expire at once. A missing key stays unchanged, so its `WATCH` holds.
        key.delete();
    } else if holds {
        // `KEEPTTL` keeps at least 1 ms: a lease may outlast its time after a failover, and the new value must not
        // expire at once.
        let kept =
            (options.has_expiry_flag && key.exists()).then(|| key.expiry().map(|time| time.max(key.now_ms() + 1)));
        key.replace(&arguments[0])?;
        time.map(Some).or(kept).into_iter().for_each(|time| key.set_expiry(time));
    }
    Ok(old.map_or(if holds { Reply::Ok } else { Reply::Nil }, Reply::from))
}

pub(crate) fn setex(key: &mut Key, arguments: &[Bytes], unit: Unit, command: &str) -> Outcome {
    let time = unit.time(key, &arguments[0], 1, command)?;
    key.replace(&arguments[1])?;
    key.set_expiry(Some(time));
    Ok(Reply::Ok)
}

pub(crate) fn setnx(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if key.exists() { Ok(false.into()) } else { key.replace(&arguments[0]).map(|()| true.into()) }
}

pub(crate) fn getset(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let old = key.string()?;
    key.replace(&arguments[0]).map(|()| old.into())
}

pub(crate) fn getdel(key: &mut Key, _: &[Bytes]) -> Outcome {
    let old = key.string()?;
    key.delete();
    Ok(old.into())
}

pub(crate) fn getex(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let options = Options::parse(arguments, "persist").filter(|own| own.condition.is_none() && !own.gets);
    let options = options.ok_or(Failure::SYNTAX)?;
    let time = options.time(key, "getex")?;
    let value = key.string()?;
    if !arguments.is_empty() {
        key.set_expiry(time);
    }
    Ok(value.into())
}

pub(crate) fn digest(key: &mut Key) -> Result<Option<Bytes>, Failure> {
    let value = key.string()?.inspect(|value| key.work += value.len() / 16);
    Ok(value.map(|value| format!("{:016x}", xxh3_64(&value)).into()))
}

pub(crate) fn delifeq(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    Ok((key.string()?.as_ref() == Some(&arguments[0]) && key.delete()).into())
}

pub(crate) fn delex(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let holds = match arguments {
        [] => true,
        [_, _] if !key.exists() => false,
        [_, _] if key.string().is_err() => {
            return Err("ERR Key should be of string type if conditions are specified".into());
        }
        [option, to] => Condition::comparing(option, to)
            .ok_or("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?
            .holds(key)?,
        _ => return Err(Failure::arity("delex")),
    };
    Ok((holds && key.delete()).into())
}

pub(crate) fn len(key: &Key) -> Result<usize, Failure> {
    Ok(key.string()?.map_or(0, |value| value.len()))
}

pub(crate) fn getrange(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let (start, end) = (integer(&arguments[0])?, integer(&arguments[1])?);
    let value = key.string()?.unwrap_or_default();
    let index = |index: i64| (if index < 0 { (index + value.len() as i64).max(0) } else { index }) as usize;
    let range = index(start)..(index(end) + 1).min(value.len());
    Ok(Reply::Bulk(if range.is_empty() || start < 0 && start > end { Bytes::new() } else { value.slice(range) }))
}

pub(crate) fn append(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    write_at(key, len(key)?, &arguments[0])
}

pub(crate) fn setrange(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let offset = usize::try_from(integer(&arguments[0])?).map_err(|_| "ERR offset is out of range")?;
    if arguments[1].is_empty() { len(key).map(Reply::count) } else { write_at(key, offset, &arguments[1]) }
}

/// The index of a bit's byte, the byte, and the bit's mask.
fn bit(key: &Key, offset: u32) -> Result<(usize, u8, u8), Failure> {
    let index = offset as usize / 8;
    Ok((index, key.string()?.and_then(|value| value.get(index).copied()).unwrap_or(0), 0x80 >> (offset % 8)))
}

fn bit_offset(text: &[u8]) -> Result<u32, Failure> {
    let offset = integer(text).ok().and_then(|offset| offset.try_into().ok());
    offset.ok_or_else(|| "ERR bit offset is not an integer or out of range".into())
}

pub(crate) fn getbit(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    bit(key, bit_offset(&arguments[0])?).map(|(_, byte, mask)| (byte & mask != 0).into())
}

pub(crate) fn setbit(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let (offset, Ok(wanted @ 0..=1)) = (bit_offset(&arguments[0])?, integer(&arguments[1])) else {
        return Err("ERR bit is not an integer or out of range".into());
    };
    let (index, byte, mask) = bit(key, offset)?;
    let was_set = byte & mask != 0;
    if was_set != (wanted == 1) || index >= len(key)? {
        write_at(key, index, &[if wanted == 1 { byte | mask } else { byte & !mask }])?;
    }
    Ok(was_set.into())
}

fn write_at(key: &mut Key, offset: usize, part: &[u8]) -> Outcome {
    let end = offset.saturating_add(part.len());
    let len = len(key)?.max(end);
    key.edit(len as u64, |old| {
        let mut bytes = Vec::from(old);
        bytes.resize(len, 0);
        bytes[offset..end].copy_from_slice(part);
        bytes.into()
    })?;
    key.work += len / 16;
    Ok(Reply::count(len))
}

pub(crate) fn increment(key: &mut Key, delta: i64) -> Outcome {
    let total = sum(key.string()?.map_or(Ok(0), |text| integer(&text))?, delta)?;
    let text = total.to_string();
    key.edit(text.len() as u64, |_| text.into()).map(|()| Reply::Integer(total))
}

pub(crate) fn decrby(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    increment(key, integer(&arguments[0])?.checked_neg().ok_or("ERR decrement would overflow")?)
}

pub(crate) fn incrbyfloat(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let total = Float::parse(key.string()?.as_deref().unwrap_or(b"0"))?.plus(Float::parse(&arguments[0])?)?;
    key.work += Float::work(&total);
    key.edit(total.len() as u64, |_| total.clone()).map(|()| Reply::Bulk(total))
}
