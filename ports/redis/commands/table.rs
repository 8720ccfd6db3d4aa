//! The table of the commands on one key, and a list of calls as it travels to a proposer.
//!
//! ```text
//!   [ [name, argument, …], … ]          MessagePack, all as byte strings, and without the key
//! ```

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::arguments::integer;
use crate::expiry::Unit::{Ex, ExAt, Px, PxAt};
use crate::key::Key;
use crate::key::Type::{Hash, Set, SortedSet};
use crate::lists::End::{Left, Right};
use crate::ranges::Form::{self, Fixed};
use crate::ranges::{self, By};
use crate::reply::{Failure, Outcome, Reply};
use crate::sorted_sets::Order::{Ascending, Descending};
use crate::{expiry, hashes, lists, sets, sorted_sets, strings};
use Effect::{Delete, Overwrite, Read, Update};
use Flag::{HeadOnly, Internal, Lua, PlainPut, SetOptions, SetsExpiry};
use cartwheel::limits::{REDIS_ARGUMENTS_MAX, REDIS_REPLY_LEN_MAX};
use cartwheel::message::hello::CLUSTER_VERSIONS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Read,
    /// Neither the new value nor the reply depends on the old value.
    Overwrite,
    /// Only the reply depends on the old value.
    Delete,
    /// The command reads and then writes, which needs a linearizable bucket.
    Update,
}

/// A property of a command besides its [`Effect`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flag {
    /// The command needs only the key's existence and expiry, so its get returns no value.
    HeadOnly,
    /// With one argument, the command is an ordinary put of that argument.
    PlainPut,
    /// Clients can't call the command by this name.
    Internal,
    /// The arguments are those of `EVAL`, and an [`Interpreter`](super::Interpreter) runs the call.
    Lua,
    /// The command takes the options of `SET`, some of which make it an [`Effect::Update`].
    SetOptions,
    /// The command sets an expiry, which a last-writer-wins bucket allows after a write in the same transaction.
    SetsExpiry,
}

#[derive(Debug)]
pub struct KeyCommand {
    /// In lower case.
    pub name: &'static str,
    /// The number of arguments after the key.
    pub arguments: RangeInclusive<usize>,
    pub effect: Effect,
    flags: &'static [Flag],
    /// The first cluster version with the command. Any owner may be the proposer, so all nodes must know the command:
    /// the row of a new command is `KeyCommand { since: 4, ..row(…) }`.
    pub since: u16,
    run: fn(&mut Key, &[Bytes]) -> Outcome,
}

const MANY: usize = usize::MAX;

const fn row(
    name: &'static str,
    arguments: RangeInclusive<usize>,
    effect: Effect,
    run: fn(&mut Key, &[Bytes]) -> Outcome,
) -> KeyCommand {
    KeyCommand { name, arguments, effect, flags: &[], since: CLUSTER_VERSIONS.min, run }
}

/// The most frequent commands come first.
pub static KEY_COMMANDS: &[KeyCommand] = &[
    row("get", 0..=0, Read, |key, _| key.string().map(Reply::from)),
    row("set", 1..=MANY, Overwrite, |key, with| strings::set(key, with, "set")).flags(&[PlainPut, SetOptions]),
    row("eval", 2..=MANY, Update, |_, _| Err("ERR a script needs an interpreter".into())).flags(&[Internal, Lua]),
    row("del", 0..=0, Delete, |key, _| Ok(key.delete().into())),
    row("exists", 0..=0, Read, |key, _| Ok(key.exists().into())).flags(&[HeadOnly]),
    row("mget", 0..=0, Read, |key, _| Ok(key.string().ok().flatten().into())),
    row("incr", 0..=0, Update, |key, _| strings::increment(key, 1)),
    row("incrby", 1..=1, Update, |key, with| strings::increment(key, integer(&with[0])?)),
    row("decr", 0..=0, Update, |key, _| strings::increment(key, -1)),
    row("decrby", 1..=1, Update, strings::decrby),
    row("incrbyfloat", 1..=1, Update, strings::incrbyfloat),
    row("setex", 2..=2, Overwrite, |key, with| strings::setex(key, with, Ex, "setex")),
    row("psetex", 2..=2, Overwrite, |key, with| strings::setex(key, with, Px, "psetex")),
    row("msetex", 1..=MANY, Overwrite, |key, with| strings::set(key, with, "msetex")).flags(&[SetOptions]),
    row("setnx", 1..=1, Update, strings::setnx),
    row("getset", 1..=1, Update, strings::getset),
    row("getdel", 0..=0, Update, strings::getdel),
    row("getex", 0..=MANY, Update, strings::getex),
    row("delifeq", 1..=1, Update, strings::delifeq),
    row("delex", 0..=MANY, Update, strings::delex),
    row("digest", 0..=0, Read, |key, _| strings::digest(key).map(Reply::from)),
    row("strlen", 0..=0, Read, |key, _| strings::len(key).map(Reply::count)),
    row("append", 1..=1, Update, strings::append),
    row("getrange", 2..=2, Read, strings::getrange),
    row("substr", 2..=2, Read, strings::getrange),
    row("setrange", 2..=2, Update, strings::setrange),
    row("getbit", 1..=1, Read, strings::getbit),
    row("setbit", 2..=2, Update, strings::setbit),
    row("type", 0..=0, Read, |key, _| Ok(Reply::Status(key.type_name().into()))),
    row("expire", 1..=MANY, Update, |key, with| expiry::expire(key, with, Ex, "expire")).flags(&[SetsExpiry]),
    row("pexpire", 1..=MANY, Update, |key, with| expiry::expire(key, with, Px, "pexpire")).flags(&[SetsExpiry]),
    row("expireat", 1..=MANY, Update, |key, with| expiry::expire(key, with, ExAt, "expireat")).flags(&[SetsExpiry]),
    row("pexpireat", 1..=MANY, Update, |key, with| expiry::expire(key, with, PxAt, "pexpireat")).flags(&[SetsExpiry]),
    row("persist", 0..=0, Update, expiry::persist),
    row("ttl", 0..=0, Read, |key, _| expiry::ttl(key, Ex)).flags(&[HeadOnly]),
    row("pttl", 0..=0, Read, |key, _| expiry::ttl(key, Px)).flags(&[HeadOnly]),
    row("expiretime", 0..=0, Read, |key, _| expiry::ttl(key, ExAt)).flags(&[HeadOnly]),
    row("pexpiretime", 0..=0, Read, |key, _| expiry::ttl(key, PxAt)).flags(&[HeadOnly]),
    row("hget", 1..=1, Read, |key, with| hashes::field(key, &with[0]).map(Reply::from)),
    row("hset", 2..=MANY, Update, |key, with| hashes::hset(key, with, "hset")),
    row("hmset", 2..=MANY, Update, |key, with| hashes::hset(key, with, "hmset").map(|_| Reply::Ok)),
    row("hsetnx", 2..=2, Update, hashes::hsetnx),
    row("hmget", 1..=MANY, Read, hashes::hmget),
    row("hgetall", 0..=0, Read, hashes::hgetall),
    row("hdel", 1..=MANY, Update, |key, with| key.remove(Hash, with).map(Reply::count)),
    row("hgetdel", 3..=MANY, Update, hashes::hgetdel),
    row("hexists", 1..=1, Read, |key, with| Ok(hashes::field(key, &with[0])?.is_some().into())),
    row("hstrlen", 1..=1, Read, |key, with| Ok(Reply::count(hashes::field(key, &with[0])?.unwrap_or_default().len()))),
    row("hlen", 0..=0, Read, |key, _| Ok(Reply::count(key.items(Hash)?.len()))),
    row("hkeys", 0..=0, Read, |key, _| sets::names(key, Hash).map(Reply::Array)),
    row("hvals", 0..=0, Read, hashes::hvals),
    row("hincrby", 2..=2, Update, hashes::hincrby),
    row("hincrbyfloat", 2..=2, Update, hashes::hincrbyfloat),
    row("hrandfield", 0..=MANY, Read, |key, with| sets::random_items(key, with, Hash)),
    row("hscan", 1..=MANY, Read, |key, with| sets::scan(key, with, Hash, "hscan")),
    row("sadd", 1..=MANY, Update, sets::sadd),
    row("srem", 1..=MANY, Update, |key, with| key.remove(Set, with).map(Reply::count)),
    row("smembers", 0..=0, Read, |key, _| sets::names(key, Set).map(Reply::Set)),
    row("sismember", 1..=1, Read, |key, with| Ok(key.items(Set)?.get(&with[0]).is_some().into())),
    row("smismember", 1..=MANY, Read, sets::smismember),
    row("scard", 0..=0, Read, |key, _| Ok(Reply::count(key.items(Set)?.len()))),
    row("spop", 0..=MANY, Update, sets::spop),
    row("srandmember", 0..=MANY, Read, sets::srandmember),
    row("sscan", 1..=MANY, Read, |key, with| sets::scan(key, with, Set, "sscan")),
    row("lpush", 1..=MANY, Update, |key, with| lists::push(key, with, Left)),
    row("rpush", 1..=MANY, Update, |key, with| lists::push(key, with, Right)),
    row("lpushx", 1..=MANY, Update, |key, with| lists::push_if_exists(key, with, Left)),
    row("rpushx", 1..=MANY, Update, |key, with| lists::push_if_exists(key, with, Right)),
    row("lpop", 0..=MANY, Update, |key, with| lists::pop(key, with, Left)),
    row("rpop", 0..=MANY, Update, |key, with| lists::pop(key, with, Right)),
    row("llen", 0..=0, Read, |key, _| lists::len(key).map(Reply::count)),
    row("lindex", 1..=1, Read, lists::lindex),
    row("lrange", 2..=2, Read, lists::lrange),
    row("lpos", 1..=MANY, Read, lists::lpos),
    row("lset", 2..=2, Update, lists::lset),
    row("linsert", 3..=3, Update, lists::linsert),
    row("lrem", 2..=2, Update, lists::lrem),
    row("ltrim", 2..=2, Update, lists::ltrim),
    row("zadd", 2..=MANY, Update, |key, with| sorted_sets::zadd(key, with, false)),
    row("zincrby", 2..=2, Update, |key, with| sorted_sets::zadd(key, with, true)),
    row("zrem", 1..=MANY, Update, |key, with| key.remove(SortedSet, with).map(Reply::count)),
    row("zcard", 0..=0, Read, |key, _| Ok(Reply::count(key.items(SortedSet)?.len()))),
    row("zscore", 1..=1, Read, |key, with| sorted_sets::zscore(key, &with[0])),
    row("zmscore", 1..=MANY, Read, sorted_sets::zmscore),
    row("zrank", 1..=MANY, Read, |key, with| sorted_sets::zrank(key, with, Ascending, "zrank")),
    row("zrevrank", 1..=MANY, Read, |key, with| sorted_sets::zrank(key, with, Descending, "zrevrank")),
    row("zpopmin", 0..=MANY, Update, |key, with| sorted_sets::zpop(key, with, Ascending)),
    row("zpopmax", 0..=MANY, Update, |key, with| sorted_sets::zpop(key, with, Descending)),
    row("zcount", 2..=2, Read, |key, with| ranges::count(key, with, By::Score)),
    row("zlexcount", 2..=2, Read, |key, with| ranges::count(key, with, By::Name)),
    row("zrange", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Form::Any)),
    row("zrevrange", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Fixed(By::Rank, Descending))),
    row("zrangebyscore", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Fixed(By::Score, Ascending))),
    row("zrevrangebyscore", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Fixed(By::Score, Descending))),
    row("zrangebylex", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Fixed(By::Name, Ascending))),
    row("zrevrangebylex", 2..=MANY, Read, |key, with| ranges::zrange(key, with, Fixed(By::Name, Descending))),
    row("zremrangebyrank", 2..=2, Update, |key, with| ranges::remove(key, with, By::Rank)),
    row("zremrangebyscore", 2..=2, Update, |key, with| ranges::remove(key, with, By::Score)),
    row("zremrangebylex", 2..=2, Update, |key, with| ranges::remove(key, with, By::Name)),
    row("zrandmember", 0..=MANY, Read, |key, with| sets::random_items(key, with, SortedSet)),
    row("zscan", 1..=MANY, Read, |key, with| sets::scan(key, with, SortedSet, "zscan")),
    row("memory:usage", 0..=0, Read, |key, _| Ok(key.size()?.map_or(Reply::Nil, Reply::count))).flags(&[Internal]),
];

impl KeyCommand {
    const fn flags(self, flags: &'static [Flag]) -> Self {
        Self { flags, ..self }
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.flags.contains(&flag)
    }

    pub fn named(name: &[u8]) -> Option<&'static Self> {
        KEY_COMMANDS.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()))
    }

    /// `None` for a wrong number of arguments.
    pub fn call(&'static self, arguments: Vec<Bytes>) -> Option<Call> {
        self.arguments.contains(&arguments.len()).then_some(Call { command: self, arguments })
    }
}

impl PartialEq for KeyCommand {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for KeyCommand {}

/// A command with a valid number of arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    command: &'static KeyCommand,
    arguments: Vec<Bytes>,
}

impl Call {
    /// A call of the command `name`, with the arguments after the key.
    pub fn new(name: &str, arguments: Vec<Bytes>) -> Result<Self, Failure> {
        let call = KeyCommand::named(name.as_bytes()).and_then(|command| command.call(arguments));
        call.ok_or_else(|| Failure::arity(name))
    }

    pub(crate) fn arguments(&self) -> &[Bytes] {
        &self.arguments
    }

    pub fn name(&self) -> &'static str {
        self.command.name
    }

    /// The first cluster version with the command.
    pub fn since(&self) -> u16 {
        self.command.since
    }

    /// Whether the call counts as a hit or a miss in `INFO`.
    pub fn is_lookup(&self) -> bool {
        matches!(self.name(), "get" | "mget" | "hget")
    }

    pub fn effect(&self) -> Effect {
        let reads = self.has(SetOptions) && strings::set_reads(&self.arguments);
        if reads { Update } else { self.command.effect }
    }

    /// The value of a `SET` without options, which is an ordinary put.
    pub fn plain_value(&self) -> Option<&Bytes> {
        match self.arguments.as_slice() {
            [value] if self.has(PlainPut) => Some(value),
            _ => None,
        }
    }

    pub fn arguments_len(&self) -> usize {
        self.arguments.iter().map(Bytes::len).sum()
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.command.has(flag)
    }

    /// Whether the call keeps the key's old value in memory until its reply.
    pub fn holds_value(&self) -> bool {
        matches!(self.effect(), Read | Update)
    }

    /// Runs the call, and charges the size of its reply as work. A failed command changes nothing.
    pub fn run(&self, key: &mut Key) -> Reply {
        let reply = key.charge(0).and_then(|()| (self.command.run)(key, &self.arguments)).unwrap_or_else(Reply::Error);
        key.settle();
        let size = reply.size();
        key.work += size;
        // Only a read can repeat a value, and so have a longer reply than any value.
        if size > REDIS_REPLY_LEN_MAX { Reply::Error(Failure::TOO_MUCH_WORK) } else { reply }
    }

    pub fn encode_all<'a>(calls: impl ExactSizeIterator<Item = &'a Self>) -> Bytes {
        let mut out = Vec::with_capacity(64);
        // Writing to memory can't fail.
        let _ = rmp::encode::write_array_len(&mut out, calls.len() as u32);
        for call in calls {
            let _ = rmp::encode::write_array_len(&mut out, call.arguments.len() as u32 + 1);
            let _ = rmp::encode::write_bin(&mut out, call.name().as_bytes());
            for argument in &call.arguments {
                let _ = rmp::encode::write_bin(&mut out, argument);
            }
        }
        out.into()
    }

    /// `None` for malformed bytes, an unknown command, or too many arguments.
    pub fn decode_all(encoded: &Bytes) -> Option<Vec<Self>> {
        let mut rest = &encoded[..];
        let mut room = 4 * REDIS_ARGUMENTS_MAX;
        let calls = (0..rmp::decode::read_array_len(&mut rest).ok()?).map(|_| {
            let words = rmp::decode::read_array_len(&mut rest).ok()?;
            room = room.checked_sub(words as usize)?;
            let mut words = (0..words).map(|_| {
                let len = rmp::decode::read_bin_len(&mut rest).ok()?;
                Some(encoded.slice_ref(rest.split_off(..len as usize)?))
            });
            KeyCommand::named(&words.next()??)?.call(words.collect::<Option<_>>()?)
        });
        calls.collect()
    }
}
