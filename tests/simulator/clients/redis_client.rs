//! Operations on registers over the Redis protocol. A command has one attempt, and a connection of its own.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::cluster::Cluster;
use super::redis_transactions::DATABASE;
use crate::cluster::name;
use crate::history::{Does, Expects, FIRST_DATABASE, RegisterCall, Told};

/// The port for `listen.redis`.
pub const REDIS_PORT: u16 = 6379;

/// The inline command for a call; `None` if Redis has none.
pub(super) fn command_of(RegisterCall { key, does, expects, .. }: &RegisterCall) -> Option<String> {
    let condition = match (does, expects) {
        (_, Expects::Anything) => String::new(),
        (_, Expects::Value(value)) => format!("IFEQ {value}"),
        (Does::Put(..), Expects::Version(0)) => "NX".to_owned(),
        _ => return None,
    };
    Some(match does {
        Does::Get => format!("GET {key}"),
        Does::Put(value, None) => format!("SET {key} {value} {condition}"),
        Does::Put(value, Some(ttl)) => format!("SET {key} {value} {condition} PX {}", ttl.as_millis().max(1)),
        Does::Delete => format!("DELEX {key} {condition}"),
        // A reply of two commands is too long for a dedup entry.
        Does::Add(delta @ 5.., None) => format!("MULTI\r\nINCR {key}\r\nINCRBY {key} {}\r\nEXEC", delta - 1),
        Does::Add(delta, None) => format!("INCRBY {key} {delta}"),
        Does::Add(..) | Does::Backup => return None,
    })
}

impl Cluster {
    /// Sends inline commands as one pipeline to the [`REDIS_PORT`] of a node, and returns
    /// the lines of the replies. Nothing is recorded. Fails if the connection does.
    pub async fn redis(&self, node: u64, commands: &[&str]) -> io::Result<Vec<String>> {
        let mut wire = self.wires.connect(&self.host, &format!("{}:{REDIS_PORT}", name(node))).await?;
        wire.write_all(format!("{}\r\nQUIT\r\n", commands.join("\r\n")).as_bytes()).await?;
        let mut replies = String::new();
        wire.read_to_string(&mut replies).await?;
        Ok(replies.strip_suffix("+OK\r\n").unwrap_or(&replies).lines().map(str::to_owned).collect())
    }
}

/// The number that the registers have had last. A node may not know it yet.
fn newest_database(cluster: &Cluster) -> u8 {
    let history = cluster.history.borrow();
    let mut buckets = history.metadata.iter().rev().flat_map(|(_, metadata)| &metadata.buckets);
    // The other workloads have the numbers below and above.
    let is_of_registers = |number: &u8| (FIRST_DATABASE..DATABASE).contains(number);
    buckets.find_map(|bucket| bucket.redis_database.filter(is_of_registers)).unwrap_or(FIRST_DATABASE)
}

pub(super) async fn send(cluster: &Cluster, node: u64, does: &Does, command: &str, timeout: Duration) -> Told {
    let database = newest_database(cluster);
    let mut is_sent = false;
    let exchange = async {
        let mut wire = cluster.wires.connect(&cluster.host, &format!("{}:{REDIS_PORT}", name(node))).await?;
        is_sent = true;
        wire.write_all(format!("SELECT {database}\r\n{command}\r\nECHO end\r\nQUIT\r\n").as_bytes()).await?;
        let mut replies = String::new();
        wire.read_to_string(&mut replies).await?;
        io::Result::Ok(replies)
    };
    let replies = tokio::time::timeout(timeout, exchange).await.ok().and_then(Result::ok).unwrap_or_default();
    let last = replies.split_once("$3\r\nend\r\n").and_then(|(replies, _)| replies.lines().last());
    match (last.filter(|reply| !reply.starts_with("-INDOUBT")), does) {
        (None, _) if is_sent && *does != Does::Get => Told::Unknown,
        (None, _) => Told::Refused,
        (Some(error), _) if error.starts_with('-') => Told::Refused,
        (Some(value), Does::Get) => Told::Value((value != "$-1").then(|| value.to_owned())),
        (Some("$-1" | ":0"), _) => Told::Unchanged,
        (Some(total), Does::Add(..)) => Told::Applied(Some(total[1..].parse().unwrap_or(-1))),
        (Some(_), _) => Told::Applied(None),
    }
}
