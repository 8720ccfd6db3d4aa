//! The commands on hashes.

use bytes::Bytes;

use crate::arguments::{integer, is, sum};
use crate::float::Float;
use crate::key::Key;
use crate::key::Type::Hash;
use crate::reply::{Failure, Outcome, Reply};

pub(crate) fn field(key: &mut Key, name: &Bytes) -> Result<Option<Bytes>, Failure> {
    Ok(key.items(Hash)?.get(name))
}

pub(crate) fn hset(key: &mut Key, arguments: &[Bytes], command: &str) -> Outcome {
    let (pairs, []) = arguments.as_chunks::<2>() else {
        return Err(Failure::arity(command));
    };
    key.insert(Hash, pairs.iter().cloned().map(Into::into).collect()).map(Reply::count)
}

pub(crate) fn hsetnx(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if field(key, &arguments[0])?.is_some() { Ok(false.into()) } else { hset(key, arguments, "hsetnx") }
}

pub(crate) fn hmget(key: &mut Key, names: &[Bytes]) -> Outcome {
    let items = key.items(Hash)?;
    Ok(Reply::Array(names.iter().map(|name| items.get(name).into()).collect()))
}

pub(crate) fn hgetdel(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    if !is(&arguments[0], "fields") {
        return Err(Failure::SYNTAX);
    }
    let names = &arguments[2..];
    if integer(&arguments[1])? != names.len() as i64 {
        return Err("ERR numfields should be greater than 0 and match the provided number of fields".into());
    }
    let take = |name| {
        let value = field(key, name)?;
        key.remove(Hash, std::slice::from_ref(name)).map(|_| value.into())
    };
    names.iter().map(take).collect::<Result<_, _>>().map(Reply::Array)
}

pub(crate) fn hgetall(key: &mut Key, _: &[Bytes]) -> Outcome {
    Ok(Reply::Map(in_turn(key.items(Hash)?.iter())))
}

pub(crate) fn hvals(key: &mut Key, _: &[Bytes]) -> Outcome {
    Ok(Reply::Array(key.items(Hash)?.iter().map(|(_, value)| Reply::Bulk(value)).collect()))
}

fn in_turn(items: impl IntoIterator<Item = (Bytes, Bytes)>) -> Vec<Reply> {
    items.into_iter().flat_map(|(name, value)| [Reply::Bulk(name), Reply::Bulk(value)]).collect()
}

pub(crate) fn hincrby(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let delta = integer(&arguments[1])?;
    let old = field(key, &arguments[0])?.map_or(Ok(0), |text| integer(&text));
    let total = sum(old.map_err(|_| "ERR hash value is not an integer")?, delta)?;
    key.insert(Hash, vec![(arguments[0].clone(), total.to_string().into())]).map(|_| Reply::Integer(total))
}

pub(crate) fn hincrbyfloat(key: &mut Key, arguments: &[Bytes]) -> Outcome {
    let delta =
        Some(Float::parse(&arguments[1])?).filter(|delta| delta.is_finite()).ok_or("ERR value is NaN or Infinity")?;
    let old = Float::parse(field(key, &arguments[0])?.as_deref().unwrap_or(b"0"));
    let total = old.map_err(|_| "ERR hash value is not a float")?.plus(delta)?;
    key.work += Float::work(&total);
    key.insert(Hash, vec![(arguments[0].clone(), total.clone())]).map(|_| Reply::Bulk(total))
}
