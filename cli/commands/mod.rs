//! Commands, one per file: arguments, execution, output.

mod ask;
mod backup;
mod bench;
mod bucket;
mod cert;
mod changes;
mod check_config;
mod cluster;
mod completions;
mod counter;
mod counters;
mod delete;
mod dev;
mod erase;
mod expire;
mod explain;
mod export;
mod get;
mod health;
mod hints;
mod import;
mod index;
mod jobs;
mod list;
mod lock;
mod map;
mod put;
mod query;
mod rebuilds;
mod redis;
mod repair;
mod restore;
mod ring;
mod salvage;
mod serve;
mod set;
mod slow;
mod status;
mod top;
mod transact;
mod undo;
mod user;
mod watch;

use cartwheel_actors::extension::Extension;
use clap::Subcommand;
use nix::sys::stat::{Mode, umask};

use crate::arguments::Arguments;
use crate::connection::{OnCluster, Target};
use crate::error::failure::Failure;

/// Command with its arguments.
#[derive(Debug, Subcommand)]
pub enum Command {
    Serve(serve::Serve),
    Dev(dev::Dev),
    Get(OnCluster<get::Get>),
    Put(OnCluster<put::Put>),
    Delete(OnCluster<delete::Delete>),
    Expire(OnCluster<expire::Expire>),
    List(OnCluster<list::List>),
    Query(OnCluster<query::Query>),
    Transact(OnCluster<transact::Transact>),
    Set(OnCluster<set::Set>),
    Counter(OnCluster<counter::Counter>),
    Map(OnCluster<map::Map>),
    Lock(OnCluster<lock::Lock>),
    Watch(OnCluster<watch::Watch>),
    Changes(OnCluster<changes::Changes>),
    Ask(OnCluster<ask::Ask>),
    Import(OnCluster<import::Import>),
    Export(OnCluster<export::Export>),
    Redis(OnCluster<redis::Redis>),
    Backup(OnCluster<backup::Backup>),
    Restore(OnCluster<restore::Restore>),
    Undo(OnCluster<undo::Undo>),
    Explain(OnCluster<explain::Explain>),
    Bucket(OnCluster<bucket::Bucket>),
    Health(OnCluster<health::Health>),
    Status(OnCluster<status::Status>),
    Top(OnCluster<top::Top>),
    Slow(OnCluster<slow::Slow>),
    Jobs(OnCluster<jobs::Jobs>),
    Hints(OnCluster<hints::Hints>),
    Counters(OnCluster<counters::Counters>),
    Repair(OnCluster<repair::Repair>),
    Index(OnCluster<index::Index>),
    Erase(OnCluster<erase::Erase>),
    Ring(OnCluster<ring::Ring>),
    Cluster(OnCluster<cluster::Cluster>),
    User(OnCluster<user::User>),
    Cert(cert::Cert),
    Salvage(OnCluster<salvage::Salvage>),
    Bench(OnCluster<bench::Bench>),
    CheckConfig(check_config::CheckConfig),
    Completions(completions::Completions),
}

pub fn run(arguments: Arguments, extensions: Vec<Extension>) -> Result<(), Failure> {
    let format = arguments.output;
    // Stores, exports and cursors hold users' data, so no file of this process is for other users. The command of a lock
    // is another program, and keeps its caller's mask.
    if !matches!(arguments.command, Command::Lock(_)) {
        let others = Mode::S_IRWXG | Mode::S_IRWXO;
        umask(umask(others) | others);
    }
    match arguments.command {
        Command::Serve(command) => command.run(format, extensions),
        Command::Dev(command) => command.run(format),
        Command::Get(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Put(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Delete(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Expire(on) => with_rebuilds(on.command.run(&on.target), &on.target),
        Command::List(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Query(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Transact(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Set(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Counter(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Map(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Lock(on) => on.command.run(&on.target, format),
        Command::Watch(on) => on.command.run(&on.target, format),
        Command::Changes(on) => on.command.run(&on.target, format),
        Command::Ask(on) => on.command.run(&on.target),
        Command::Import(on) => on.command.run(&on.target, format),
        Command::Export(on) => with_rebuilds(on.command.run(&on.target, format), &on.target),
        Command::Redis(on) => on.command.run(&on.target, format),
        Command::Backup(on) => on.command.run(&on.target, format),
        Command::Restore(on) => on.command.run(&on.target, format),
        Command::Undo(on) => on.command.run(&on.target, format),
        Command::Explain(on) => on.command.run(&on.target, format),
        Command::Bucket(on) => on.command.run(&on.target, format),
        Command::Health(on) => on.command.run(&on.target, format),
        Command::Status(on) => on.command.run(&on.target, format),
        Command::Jobs(on) => on.command.run(&on.target, format),
        Command::Top(on) => on.command.run(&on.target, format),
        Command::Slow(on) => on.command.run(&on.target, format),
        Command::Hints(on) => on.command.run(&on.target, format),
        Command::Counters(on) => on.command.run(&on.target, format),
        Command::Index(on) => on.command.run(&on.target, format),
        Command::Erase(on) => on.command.run(&on.target, format),
        Command::Repair(on) => on.command.run(&on.target, format),
        Command::Ring(on) => on.command.run(&on.target, format),
        Command::Cluster(on) => on.command.run(&on.target, format),
        Command::User(on) => on.command.run(&on.target, format),
        Command::Cert(command) => command.run(format),
        Command::Salvage(on) => on.command.run(&on.target, format, &extensions),
        Command::Bench(on) => on.command.run(&on.target, format),
        Command::CheckConfig(command) => command.run(format, &extensions),
        Command::Completions(command) => command.run(),
    }
}

fn with_rebuilds(outcome: Result<(), Failure>, target: &Target) -> Result<(), Failure> {
    outcome.map_err(|failure| rebuilds::named(target, failure))
}
