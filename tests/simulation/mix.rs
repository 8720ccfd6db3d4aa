//! The first seeds of the random mix are clean, and leave out nothing that a client can send. `make sim` has more seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::available_parallelism;

use cartwheel::bucket::{BucketDurability, ValueType};
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{
    BucketEdit, Condition, DatabaseEdit, Expiry, JobChange, LeaseStep, LoadStep, Operation, StagedChange, UserEdit,
};
use cartwheel::message::{Sender, TABLE};
use cartwheel::version::ConflictRule;
use cartwheel_simulation::campaign::{campaign, simulation, simulation_with};
use cartwheel_simulation::{FaultKind, Feature, Features};
use serde::de::{DeserializeOwned, IntoDeserializer, value};

const SEEDS: u64 = 100;

/// What no run sends, with the reason. A name also stands for the fields below it.
const NOT_MIXED: &[(&str, &str)] = &[
    ("RestoreBegin", "it needs a second cluster: tests/process/backup.rs"),
    ("AskExtension", "the mix runs no extension: examples/aggregate sends it under random faults"),
    ("RestoreEnd", "as RestoreBegin"),
    ("SliceWrite", "as RestoreBegin"),
    ("RecordMerge", "as RestoreBegin"),
    ("Operation::MergeIncrements", "the command line drives a salvage: tests/process/salvage.rs"),
    ("Operation::Commands", "nodes send it for the clients of their Redis port"),
    ("Operation::TransactionStep", "nodes send it for the transactions that they coordinate"),
    ("Operation::WriteItem", "nodes send it for the clients of their DynamoDB port"),
    ("BucketEdit::Schema", "as Operation::WriteItem"),
    ("Transact.items.action.Store.attributes.metadata", "an intent keeps it in one piece with the content type"),
    ("LoadStep::Unseal", "nodes send it for a commit that has not ended"),
    ("BucketCreate.bucket.keyspace", "only a restore names a keyspace, and it sends `LoadChange`"),
    ("LoadWrite.items.is_continued", "it takes siblings of over 8 MiB: tests/process/backup.rs"),
    ("MemberState::Joining", "the state of a new node, which no command sets"),
    ("UserChange.change.Add.password", "passwords are hashed on a thread, which no seed decides"),
    ("UserEdit::Password", "as the password of a new user"),
    ("UserEdit::AddPassword", "as the password of a new user"),
    ("UserEdit::DropOldPassword", "as the password of a new user"),
    ("BucketChange.id", "only the admin API of HTTP sends it: tests/process/http_api.rs"),
];

/// What only a few runs in a thousand send, so that the first seeds may or may not. Directed cases send all.
const SELDOM_SENT: &[&str] =
    &["AcceptDataLoss", "StagedChange::RemoveWithData", "LayoutCommit.without", "LoadStep::Renew", "LeaseStep::Renew"];

/// The options that a write ignores, and the settings that operators choose only by a bucket update.
const UNUSED_FIELDS: &[&str] = &[
    "options.r",
    "options.pr",
    "options.notfound_ok",
    "bucket.pr",
    "bucket.pw",
    "bucket.dw",
    "bucket.quota_bytes",
    "bucket.rate_limit",
];

#[test]
#[ignore = "run by `make sim-short`"]
fn the_first_seeds_are_clean_and_send_every_message_field_and_command() {
    // The run with all workloads and commands keeps rare commands from depending on the luck of a few seeds.
    let is_wanted = |feature: &Feature| match feature {
        Feature::Fault(kind) => *kind == FaultKind::Destroy,
        feature => !matches!(
            feature,
            Feature::HintsAlone
                | Feature::ReadRepairAlone
                | Feature::AntiEntropyAlone
                | Feature::ManyPartitions
                | Feature::Generations
                | Feature::SingleNode
                | Feature::TailLatency
        ),
    };
    let all: Features = Feature::all().filter(is_wanted).collect();
    let cores = available_parallelism().map_or(1, usize::from);
    // `make check` runs a quarter of the seeds, which need not send everything.
    if let Some((share, _)) = std::env::var("CARTWHEEL_SHARE").unwrap_or_default().split_once('/') {
        let first = 1 + share.parse::<u64>().unwrap() % 4 * (SEEDS / 4);
        let totals = campaign(first..first + SEEDS / 4, cores, simulation, |report| _ = report.assert_clean());
        return assert!(totals.red.is_empty() && totals.runs == SEEDS / 4);
    }
    let totals = campaign(1..1 + SEEDS, cores, simulation, |report| _ = report.assert_clean());
    assert!(totals.red.is_empty() && totals.runs == SEEDS);
    assert_eq!(totals.never_happened(), [""; 0], "no run saw these");
    let mut sent = totals.sent;
    for seed in (1..=20).step_by(2) {
        let awaited = Vec::from_iter(unsent(&sent).into_iter().filter(|name| !is_excused(name)));
        if awaited.is_empty() {
            break;
        }
        eprintln!("no run before seed {seed} with all features has sent {awaited:?}");
        let totals =
            campaign(seed..seed + 2, cores, |seed| simulation_with(seed, &all), |report| _ = report.assert_clean());
        totals.sent.into_iter().for_each(|(path, is_set)| *sent.entry(path).or_default() |= is_set);
    }
    let unsent = unsent(&sent);
    let unexcused: Vec<_> = unsent.iter().filter(|name| !is_excused(name)).collect();
    assert!(unexcused.is_empty(), "add these to the mix, or to NOT_MIXED with a reason: {unexcused:?}");
    let outdated: Vec<_> = NOT_MIXED.iter().filter(|(name, _)| !unsent.contains(*name)).collect();
    assert!(outdated.is_empty(), "these are in the mix, or gone: {outdated:?}");
}

#[test]
fn a_hundred_seeds_draw_every_feature_and_none_draws_all() {
    let drawn: Vec<Features> = (1..=100).map(Features::draw).collect();
    for feature in Feature::all() {
        let runs = drawn.iter().filter(|features| features.has(feature)).count();
        assert!((1..100).contains(&runs), "{feature} is in {runs} runs");
    }
}

fn is_excused(name: &str) -> bool {
    NOT_MIXED.iter().any(|(excused, _)| name == *excused)
        || SELDOM_SENT.contains(&name)
        || UNUSED_FIELDS.iter().any(|field| name.ends_with(field))
}

/// The messages of clients, the fields of their writes, and the variants of their commands that were never sent.
fn unsent(sent: &BTreeMap<String, bool>) -> BTreeSet<String> {
    let messages = TABLE.iter().filter(|entry| entry.sender != Sender::Node).map(|entry| entry.name.to_owned());
    let fields = sent.iter().filter(|(_, is_set)| !**is_set).map(|(path, _)| path.clone());
    let variants = [
        variants::<Condition>("Put.operation.Store.condition"),
        variants::<Operation>("Put.operation"),
        variants::<Expiry>("Put.expiry"),
        variants::<BucketEdit>("BucketChange.change"),
        variants::<DatabaseEdit>("BucketChange.change.Update.redis_database"),
        variants::<StagedChange>("LayoutStage.change"),
        variants::<MemberState>("MemberChange.state"),
        variants::<UserEdit>("UserChange.change"),
        variants::<JobChange>("JobsChange.change"),
        variants::<LoadStep>("LoadChange.step"),
        variants::<LeaseStep>("HistoryLease.step"),
        variants::<ValueType>("BucketCreate.bucket.value_type"),
        variants::<ConflictRule>("BucketCreate.bucket.conflict"),
        variants::<BucketDurability>("BucketCreate.bucket.durability"),
    ];
    let variants = variants.into_iter().flatten().filter(|(path, _)| !sent.contains_key(path)).map(|(_, name)| name);
    let is_variant = |path: &String| path.rsplit('.').next().is_some_and(|last| last.starts_with(char::is_uppercase));
    let fields = fields.filter(|path| !is_variant(path));
    messages.filter(|name| !sent.contains_key(name)).chain(fields).chain(variants).collect()
}

/// The variants of the enum in a field, each with its path and its name. Serde lists them when it refuses another one.
fn variants<T: DeserializeOwned>(field: &str) -> Vec<(String, String)> {
    let refused = T::deserialize(IntoDeserializer::<value::Error>::into_deserializer("?"));
    let error = refused.err().expect("no variant is called ?").to_string();
    let name = std::any::type_name::<T>().rsplit("::").next().unwrap_or_default();
    let variants = error.split('`').skip(3).step_by(2);
    let variants: Vec<_> =
        variants.map(|variant| (format!("{field}.{variant}"), format!("{name}::{variant}"))).collect();
    assert!(!variants.is_empty(), "{error}");
    variants
}
