//! A Redis client that appends to keys of every type, by scripts and by transactions with and without `WATCH`.
//!
//! Each key keeps its elements in the order of their appends, so `checker/serializable.rs` judges the history.

use std::io;
use std::time::Duration;

use cartwheel::bucket::{Bucket as Policy, RedisAtomicity};
use cartwheel::cluster::default_database;
use cartwheel::message::client::BucketUpdate;
use cartwheel_client::Client;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::cluster::Cluster;
use super::redis_client::REDIS_PORT;
use crate::cluster::name;
use crate::dice::Dice;
use crate::history::{BucketKey, ListTransaction, Outcome, Span};

/// Far from the numbers that operators give to the registers.
pub(super) const DATABASE: u8 = 200;

const KEYS: [&str; 5] = ["string", "list", "hash", "set", "zset"];

/// The limit of a string and of a collection. No run appends that much.
const VALUE_LEN_MAX: u32 = 64 * 1024;

/// `ARGV` is the element, the number of keys to append to, the instructions to waste, the bytes to allocate at the end,
/// the bytes to append to the last key at the end, and the keys. The reply has the elements of each key before the appends.
const SCRIPT: &str = "
    local function append(key, element, score)
        local appends = {string = {'append', key, element .. ','}, list = {'rpush', key, element},
            hash = {'hset', key, element, 1}, set = {'sadd', key, element}, zset = {'zadd', key, score, element}}
        redis.call(unpack(appends[key]))
    end
    local read = {}
    for index = 6, #ARGV do
        local key = ARGV[index]
        local reads = {string = {'get', key}, list = {'lrange', key, 0, -1}, hash = {'hkeys', key},
            set = {'smembers', key}, zset = {'zrange', key, 0, -1}}
        local found = redis.call(unpack(reads[key]))
        read[#read + 1] = found
        if index - 5 <= tonumber(ARGV[2]) then
            append(key, ARGV[1], found and #found or 0)
        end
    end
    for _ = 1, ARGV[3] do end
    string.rep('x', ARGV[4])
    if ARGV[5] ~= '0' then
        append(ARGV[#ARGV], string.rep('x', ARGV[5]), 0)
    end
    return read";

type Command = Vec<String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Script,
    LoadedScript,
    /// The script is too long for its proposer.
    LongScript,
    /// The script meets its limit after its appends.
    StoppedScript,
    /// After its appends, the script takes a key over its limit.
    ScriptOverLimit,
    Multi,
    /// The last command takes a key over its limit.
    MultiOverLimit,
    /// The pipeline has another transaction before this one, which may be over a limit, and a plain read after it.
    Neighbours,
    Watch,
}

/// A reply of RESP2. Integers and statuses are texts too.
#[derive(Debug)]
enum Reply {
    Nil,
    Text(String),
    Error(String),
    Array(Vec<Reply>),
}

fn policy() -> Policy {
    Policy { redis_atomicity: RedisAtomicity::Strict, value_len_max: VALUE_LEN_MAX, ..default_database(DATABASE) }
}

/// One request. A rollback may undo the creation of the bucket.
pub(super) async fn step(cluster: &Cluster, client: &Client, dice: &mut Dice, timeout: Duration) {
    let bucket = policy().name;
    let exists = cluster.history.borrow().has_bucket(&bucket);
    if !exists && client.create_bucket(policy()).await.is_err() {
        return;
    }
    let keys = KEYS.into_iter().chain(["copy", "other"]).map(|key| BucketKey::new(&bucket, key));
    cluster.history.borrow_mut().partitioned_keys.extend(keys);
    if dice.one_in(60) {
        let redis_atomicity = Some(*dice.pick(&[RedisAtomicity::Unset, RedisAtomicity::Strict]));
        let _ = client.update_bucket(&bucket, BucketUpdate { redis_atomicity, ..BucketUpdate::default() }).await;
    }
    let mut others = KEYS.to_vec();
    let keys = Vec::from_iter((0..dice.between(1, 4)).map(|_| others.remove(dice.below(others.len() as u64) as usize)));
    let way = match dice.below(26) {
        0..6 => Way::Script,
        6..9 => Way::LoadedScript,
        9 => Way::LongScript,
        10 => Way::StoppedScript,
        11 => Way::ScriptOverLimit,
        12 => Way::MultiOverLimit,
        13..17 => Way::Multi,
        17..20 => Way::Neighbours,
        _ => Way::Watch,
    };
    let appends = dice.below(keys.len() as u64 + 1) as usize;
    let node = *dice.pick(&cluster.serving());
    Request { cluster, way, keys: &keys, appends }.send(node, timeout).await;
}

/// Reads all keys of the healed cluster. Returns false after an error.
pub(super) async fn read_all(cluster: &Cluster, node: u64) -> bool {
    let exists = cluster.history.borrow().has_bucket(&policy().name);
    !exists || Request { cluster, way: Way::Multi, keys: &KEYS, appends: 0 }.send(node, Duration::from_secs(5)).await
}

struct Request<'a> {
    cluster: &'a Cluster,
    way: Way,
    keys: &'a [&'a str],
    /// The number of keys, from the first on, that get the element.
    appends: usize,
}

impl Request<'_> {
    /// Records the request, and returns whether it was acknowledged.
    async fn send(&self, node: u64, timeout: Duration) -> bool {
        let Self { cluster, way, keys, appends } = *self;
        let element = cluster.history.borrow().list_transactions.len();
        let appends_to = keys[..appends].iter().map(ToString::to_string).collect();
        let span = Span::begin(cluster.now());
        let transaction = ListTransaction { span, reads: Vec::new(), appends_to, element: element as u64 };
        cluster.history.borrow_mut().list_transactions.push(transaction);
        let replies = tokio::time::timeout(timeout, exchange(cluster, node, self.commands(element))).await;
        let mut replies = replies.ok().and_then(Result::ok).unwrap_or_default();
        let later_read = if way == Way::Neighbours { replies.pop().as_ref().and_then(elements_of) } else { None };
        let (outcome, reads) = self.outcome(&replies);
        if let Some(list) = later_read
            && outcome == Outcome::Acknowledged
            && appends > 0
            && !list.contains(&(element as u64))
            && cluster.history.borrow().rollback.is_none()
        {
            cluster.fail(format!("a read after the transaction {element} of its pipeline has found {list:?}"));
        }
        cluster.note(&format!("{way:?} of {element} to {:?} of {keys:?}: {outcome:?} {replies:?}", &keys[..appends]));
        if outcome == Outcome::Acknowledged {
            cluster.happened(match (way, keys.len()) {
                (Way::StoppedScript | Way::ScriptOverLimit | Way::MultiOverLimit, _) => {
                    cluster.fail(format!("{way:?} of {element} has passed its limit"));
                    return false;
                }
                (Way::Script | Way::LoadedScript, 1) => "a Redis script on one key",
                (Way::Script | Way::LoadedScript, _) => "a Redis script on several keys",
                (Way::LongScript, _) => "a long Redis script",
                (Way::Multi, _) => "a Redis transaction",
                (Way::Neighbours, _) => "Redis transactions in one pipeline",
                (Way::Watch, _) => "a Redis transaction after WATCH",
            });
        }
        if matches!(way, Way::ScriptOverLimit | Way::MultiOverLimit) && outcome == Outcome::Refused && appends > 0 {
            cluster.happened("Redis appends beside one that is over a limit");
        }
        let recorded = &mut cluster.history.borrow_mut().list_transactions[element];
        recorded.span = Span { ended: cluster.now(), outcome, ..span };
        recorded.reads = keys.iter().map(ToString::to_string).zip(reads).collect();
        outcome == Outcome::Acknowledged
    }

    fn commands(&self, element: usize) -> Vec<Command> {
        let Self { way, keys, appends, .. } = *self;
        let (instructions, bytes, excess) = match way {
            Way::LongScript => (150_000, 0, 0),
            Way::StoppedScript => (0, 1 << 30, 0),
            Way::ScriptOverLimit => (0, 0, VALUE_LEN_MAX),
            _ => (0, 0, 0),
        };
        let eval = |keys: &[&str], appends| {
            let arguments = words(&format!("0 {element} {appends} {instructions} {bytes} {excess} {}", keys.join(" ")));
            [vec!["EVAL".to_owned(), SCRIPT.to_owned()], arguments].concat()
        };
        let reads = keys.iter().map(|key| match *key {
            "string" => words("GET string"),
            "list" => words("LRANGE list 0 -1"),
            "hash" => words("HKEYS hash"),
            "set" => words("SMEMBERS set"),
            _ => words("ZRANGE zset 0 -1"),
        });
        let append = |key: &str, element: &str| match key {
            "string" => words(&format!("APPEND string {element},")),
            "list" => words(&format!("RPUSH list {element}")),
            "hash" => words(&format!("HSET hash {element} 1")),
            "set" => words(&format!("SADD set {element}")),
            _ => words(&format!("ZADD zset 0 {element}")),
        };
        let mut writes = Vec::new();
        for key in &keys[..appends] {
            writes.push(if *key == "zset" { eval(&["zset"], 1) } else { append(key, &element.to_string()) });
        }
        if appends > 1 {
            writes.push(words(&format!("COPY {} copy REPLACE", keys[0])));
        }
        if way == Way::MultiOverLimit {
            writes.push(append(keys[keys.len() - 1], &"x".repeat(VALUE_LEN_MAX as usize)));
        }
        match way {
            Way::Script | Way::LongScript | Way::StoppedScript | Way::ScriptOverLimit => vec![eval(keys, appends)],
            Way::LoadedScript => {
                let by_sha = words(&format!("EVALSHA {}", cartwheel_lua::sha1_hex(SCRIPT.as_bytes())));
                let load = [words("SCRIPT LOAD"), vec![SCRIPT.to_owned()]].concat();
                // Most requests rely on a load at any node.
                let loads = if element.is_multiple_of(4) { vec![load] } else { Vec::new() };
                [loads, vec![[&by_sha[..], &eval(keys, appends)[2..]].concat()]].concat()
            }
            Way::Multi | Way::MultiOverLimit => {
                [vec![words("MULTI")], reads.collect(), writes, vec![words("EXEC")]].concat()
            }
            Way::Neighbours => {
                let len = if element.is_multiple_of(3) { VALUE_LEN_MAX as usize + 1 } else { 1 };
                let neighbour = words(&format!("MSET copy {} other 1", "x".repeat(len)));
                let own = [vec![words("MULTI")], reads.clone().collect(), writes, vec![words("EXEC")]].concat();
                [vec![neighbour], own, reads.take(1).collect()].concat()
            }
            Way::Watch => {
                let watch = words(&format!("WATCH {}", keys.join(" ")));
                [vec![watch], reads.collect(), vec![words("MULTI")], writes, vec![words("EXEC")]].concat()
            }
        }
    }

    /// The outcome, and after an acknowledgement the elements of each key.
    fn outcome(&self, replies: &[Reply]) -> (Outcome, Vec<Vec<u64>>) {
        let unsure = |outcome| (outcome, Vec::new());
        let Some(last) = replies.last() else {
            return unsure(Outcome::Unknown);
        };
        // A transaction on one key has the error of its operation in each element.
        let error = match last {
            Reply::Array(all) => all.iter().find(|reply| matches!(reply, Reply::Error(_))),
            other => Some(other),
        };
        let reads = match (error, last) {
            (Some(Reply::Error(text)), _) if text.starts_with("INDOUBT") => return unsure(Outcome::Unknown),
            (None, Reply::Array(_)) if self.way == Way::Watch => &replies[1..],
            (None, Reply::Array(all)) => all,
            _ => return unsure(Outcome::Refused),
        };
        match reads.iter().take(self.keys.len()).map(elements_of).collect() {
            Some(reads) => (Outcome::Acknowledged, reads),
            // A read after `WATCH` has failed, and the transaction has run.
            None => unsure(Outcome::Unknown),
        }
    }
}

fn words(text: &str) -> Command {
    text.split(' ').map(str::to_owned).collect()
}

/// A text that is no number becomes an element that no transaction has. `None` for an error.
fn elements_of(reply: &Reply) -> Option<Vec<u64>> {
    match reply {
        Reply::Nil => Some(Vec::new()),
        Reply::Text(text) => Some(text.split_terminator(',').map(|text| text.parse().unwrap_or(u64::MAX)).collect()),
        Reply::Array(all) => Some(all.iter().map(elements_of).collect::<Option<Vec<_>>>()?.concat()),
        Reply::Error(_) => None,
    }
}

/// Sends the commands as one pipeline. Returns their replies, or none if one is missing.
async fn exchange(cluster: &Cluster, node: u64, commands: Vec<Command>) -> io::Result<Vec<Reply>> {
    let mut request = format!("SELECT {DATABASE}\r\n");
    for command in &commands {
        request += &format!("*{}\r\n", command.len());
        request.extend(command.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())));
    }
    let mut wire = cluster.wires.connect(&cluster.host, &format!("{}:{REDIS_PORT}", name(node))).await?;
    wire.write_all(format!("{request}QUIT\r\n").as_bytes()).await?;
    let mut text = String::new();
    wire.read_to_string(&mut text).await?;
    let mut lines = text.split_inclusive('\n').skip(1).map_while(|line| line.strip_suffix("\r\n"));
    Ok(commands.iter().map(|_| next_reply(&mut lines)).collect::<Option<_>>().unwrap_or_default())
}

fn next_reply<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Option<Reply> {
    Some(match lines.next()?.split_at_checked(1)? {
        ("$" | "*", "-1") => Reply::Nil,
        ("$", _) => Reply::Text(lines.next()?.to_owned()),
        ("*", len) => Reply::Array((0..len.parse().ok()?).map(|_: u32| next_reply(lines)).collect::<Option<_>>()?),
        ("-", text) => Reply::Error(text.to_owned()),
        (_, text) => Reply::Text(text.to_owned()),
    })
}
