//! The run of one seed: its features, each at a rate of its own.

use std::iter;
use std::ops::Range;
use std::time::Duration;

use cartwheel::bucket::{Bucket, BucketDurability};
use cartwheel::message::hello::PROTOCOL_VERSIONS;
use cartwheel::version::ConflictRule;
use futures::future::{OptionFuture, join, try_join};

use crate::clients::{
    CLIENT_OF_COPY, ClientResult, Cluster, DYNAMODB_PORT, HTTP_PORT, REDIS_PORT, RetryPolicy, TypedLoad, WriteJournal,
    flood, keep_copies, operate, probe, race, use_old_copy, work,
};
use crate::convergence::Alone;
use crate::dice::Dice;
use crate::faults::{FaultKind, Mix};
use crate::feature::{Feature, Features};
use crate::simulation::Simulation;
use crate::time::{millis, secs};

/// The time between two exchanges of a node with fast tombstone GC.
const REPAIR_INTERVAL_MS: u32 = 400;

/// The time between two rounds of gossip: each phase of a layout change takes a few of them.
const GOSSIP_MS: u32 = 100;

/// The GC grace period with fast tombstone GC: clients retry a write for five seconds, and its coordinator may linger
/// as long.
const MAX_WRITE_AGE_MS: u32 = 10_000;

/// The clients rest for this long after the faults, and then work on keys whose tombstones are purged.
const REST: Duration = secs(30);
const WORK_AGAIN: Duration = secs(2);

/// The time in which origins are closed, and all tombstones and dedup ids are purged.
const SETTLING: Duration = secs(180);

/// Closing the first generation takes six GC rounds, so such runs are long, and their faults and writes are sparse.
const LONG_RUN: Duration = secs(150);
const LONG_PAUSE_MAX: Duration = secs(8);
const LONG_SHIFTS_EVERY: Duration = secs(10);

/// The run of a seed with the features that the seed draws.
pub fn simulation(seed: u64) -> Simulation {
    simulation_with(seed, &Features::draw(seed))
}

/// The run of a seed with these features, without commands that would have no bucket, and with
/// `Values` if disks are destroyed and no other workload writes.
pub fn simulation_with(seed: u64, features: &Features) -> Simulation {
    simulation_of(seed, features, None)
}

/// Like [`simulation_with`]. `nodes` overrides the number of founding members that the seed draws.
pub fn simulation_of(seed: u64, features: &Features, nodes: Option<u64>) -> Simulation {
    let features = &mut features.clone();
    features.prepare_snapshots();
    features.spare_what_no_peer_corrects();
    features.need_buckets();
    features.need_keys();
    let longer = long_run(features).unwrap_or_default();
    let simulation = cluster(seed, features, nodes).named("mix").at_most(secs(300) + longer);
    let mix = faults(seed, features, simulation.all_nodes()).zones(simulation.zones);
    let (until, founding) = (mix.ends(), simulation.nodes);
    let mut simulation = simulation.faults(mix);
    let typed = TypedLoad::draw(seed, features, until);
    let mut policies = policies(seed, founding);
    if features.has(Feature::SnapshotBeforeGrowth) {
        // The founder's disk has the only copy of such keys.
        policies.retain(|policy| policy.n > 1);
        simulation = simulation.client(CLIENT_OF_COPY, use_old_copy);
    }
    for (name, retry_policy) in [("patient", RetryPolicy::Patient), ("hasty", RetryPolicy::Hasty)] {
        let (typed, journal) = (typed.clone(), WriteJournal::default());
        let policies = policies.clone();
        let shifts = features.has(Feature::Values).then(|| shifts(until, features));
        simulation = simulation.client(name, async move |cluster: Cluster| -> ClientResult {
            let values = async {
                match shifts {
                    Some(shifts) => work(cluster.clone(), retry_policy, policies, shifts, journal).await,
                    None => Ok(()),
                }
            };
            try_join(values, typed.work(&cluster, retry_policy)).await.map(drop)
        });
    }
    if features.has(Feature::Feeds) {
        let (features, typed) = (features.clone(), typed.clone());
        simulation = simulation.client("reader", move |cluster| keep_copies(cluster, features, typed));
    }
    let features = features.clone();
    // The prober shares the operator's host, since each host takes time at every step.
    simulation.client("operator", async move |cluster: Cluster| -> ClientResult {
        let probes = OptionFuture::from(features.has(Feature::Probes).then(|| probe(cluster.named("prober"))));
        let floods = OptionFuture::from(features.has(Feature::Floods).then(|| flood(cluster.named("greedy"), until)));
        let races =
            OptionFuture::from(features.has(Feature::Races).then(|| race(cluster.named("racer"), &features, until)));
        let has_copies = [Feature::Instants, Feature::Loads, Feature::TrueTimes].iter().any(|own| features.has(*own));
        let copies =
            OptionFuture::from(has_copies.then(|| crate::clients::copy(cluster.named("copier"), &features, until)));
        let others = join(join(probes, floods), join(races, copies));
        let (operated, _) = join(operate(cluster, features.clone(), typed, until), others).await;
        operated
    })
}

/// For how long the faults of a run with generations last. The origins of a single node are provisional, and close later.
fn long_run(features: &Features) -> Option<Duration> {
    let factor = if features.has(Feature::SingleNode) { 3 } else { 1 };
    features.has(Feature::Generations).then_some(LONG_RUN * factor)
}

fn cluster(seed: u64, features: &Features, wanted_nodes: Option<u64>) -> Simulation {
    let mut dice = Dice::new(seed, "cluster");
    let alone = [
        (Feature::HintsAlone, Alone::Hints),
        (Feature::ReadRepairAlone, Alone::ReadRepair),
        (Feature::AntiEntropyAlone, Alone::AntiEntropy),
    ];
    let alone = alone.into_iter().find_map(|(feature, alone)| features.has(feature).then_some(alone));
    let fewest = if features.has(Feature::SingleNode) { 1 } else { 3 };
    let nodes = if features.has(Feature::Fallbacks) { 4 + dice.below(2) } else { fewest };
    let mut many = Dice::new(seed, "many nodes");
    let nodes = wanted_nodes.unwrap_or(if features.has(Feature::ManyNodes) { many.between(9, 13) } else { nodes });
    // The other clusters become large by an upgrade and a layout change, if they have both.
    let is_founded_large = nodes >= 9 && features.has(Feature::NewestVersion) && !many.one_in(4);
    let needs_a_spare = features.has(Feature::LayoutChanges) || features.has(Feature::Fault(FaultKind::Destroy));
    let joining = if features.has(Feature::SnapshotBeforeGrowth) { 2 } else { u64::from(needs_a_spare) };
    // With few partitions, some hold several keys, and a listing takes no more than its share of a run.
    let partitions = if features.has(Feature::ManyPartitions) { 256 } else { 1 << dice.between(1, 6) };
    let (has_gc, gossips_fast) = (features.has(Feature::TombstoneGc), joining > 0 || dice.one_in(2));
    let has_redis = features.has(Feature::Redis);
    let has_dynamodb = features.has(Feature::DynamoDb);
    let has_http = features.has(Feature::Http);
    let has_generations = features.has(Feature::Generations);
    let has_dead_ranges = features.has(Feature::DeadRanges);
    let has_key_logs = features.has(Feature::KeyLogs);
    // Peers detect a snapshot only if they have had an exchange with its node since.
    let repairs_often = has_gc || features.has(Feature::OldSnapshot);
    let mut simulation = Simulation::from_seed(seed)
        .nodes(nodes)
        .joining(joining)
        .zones(if features.has(Feature::Zones) { 2 + dice.below(2) } else { 1 })
        // Over long steps much arrives at once, and over short ones hardly anything does.
        .step(millis(2 << dice.below(3)))
        .configure(move |config| {
            config.ring.partitions = partitions;
            if !is_founded_large {
                config.cluster.founding_version = PROTOCOL_VERSIONS.min;
            }
            if has_http {
                config.listen.http = format!("0.0.0.0:{HTTP_PORT}");
            }
            if has_redis {
                config.listen.redis = format!("0.0.0.0:{REDIS_PORT}");
            }
            if has_dynamodb {
                config.listen.dynamodb = format!("0.0.0.0:{DYNAMODB_PORT}");
            }
            if gossips_fast {
                config.gossip.round_ms = GOSSIP_MS;
            }
            if repairs_often {
                config.repair.interval_ms = REPAIR_INTERVAL_MS;
            }
            if has_gc {
                config.repair.max_write_age_ms = MAX_WRITE_AGE_MS;
            }
            if has_key_logs {
                config.repair.key_log_records_min = 0;
            }
            if has_dead_ranges {
                config.repair.dead_run_min = 1;
            }
            if has_generations {
                config.repair.generation_origins = 0;
            }
        });
    if features.has(Feature::TailLatency) {
        // A message takes at least one step, and the bound on latency is for a local network.
        simulation = simulation.step(millis(2));
    }
    simulation.alone = alone;
    simulation.settles_within = has_gc.then_some(SETTLING);
    simulation.has_latecomer = features.has(Feature::Recovery);
    simulation.features = features.clone();
    simulation
}

fn faults(seed: u64, features: &Features, nodes: u64) -> Mix {
    let mut dice = Dice::new(seed, "rates");
    let mut mix = Mix::empty()
        .panics(features.has(Feature::Panics))
        .until(secs(*dice.pick(&[10, 20, 20, 30])))
        .pause_max(millis(*dice.pick(&[700, 1_500, 1_500, 4_000])));
    if let Some(length) = long_run(features) {
        mix = mix.until(length).pause_max(LONG_PAUSE_MAX);
    }
    for kind in FaultKind::ALL {
        // Every weight is drawn, so that a run without one feature keeps the rates of the others.
        let weight = dice.between(1, 9);
        mix = mix.weight(kind, if features.has(Feature::Fault(kind)) { weight } else { 0 });
    }
    for (kind, _) in FaultKind::LATER {
        if features.has(Feature::Fault(*kind)) {
            mix = mix.weight(*kind, Dice::new(seed, &format!("rate of {kind:?}")).between(1, 9));
        }
    }
    // A majority that is off by a few seconds can't be told from right clocks.
    let has_one_wrong_clock = features.needs_right_time() || features.has(Feature::TrueTimes);
    if has_one_wrong_clock { mix.only_clock_of(dice.between(1, nodes + 1)) } else { mix }
}

/// When the clients work: during the faults, and again once tombstones are purged.
fn shifts(until: Duration, features: &Features) -> Vec<Range<Duration>> {
    let again = features.has(Feature::TombstoneGc).then_some(until + REST..until + REST + WORK_AGAIN);
    if features.has(Feature::Generations) {
        let starts = (2..).map(|shift| LONG_SHIFTS_EVERY * shift).take_while(|start| *start < until);
        let later = starts.map(|start| start..start + WORK_AGAIN);
        return iter::once(secs(0)..LONG_SHIFTS_EVERY).chain(later).chain(again).collect();
    }
    iter::once(secs(0)..until).chain(again).collect()
}
/// Quorums that meet each other, as n, r and w. A write needs two owners at least: what destroys
/// a record destroys one.
const QUORUMS: [(u8, u8, u8); 6] = [(3, 2, 2), (3, 1, 3), (2, 1, 2), (5, 3, 3), (5, 2, 4), (5, 4, 2)];

/// The policies of the buckets that the clients of a run create.
pub fn policies(seed: u64, nodes: u64) -> Vec<Bucket> {
    let mut dice = Dice::new(seed, "policies");
    let mut other = drawn("other", &mut dice, nodes);
    if dice.one_in(2) {
        other.strict = true;
    }
    let latest = Bucket { conflict: ConflictRule::Lww, ..drawn("latest", &mut dice, nodes) };
    let quick = Bucket {
        // What power cuts may take is known of owners, not of fallbacks.
        strict: true,
        durability: BucketDurability::Buffered,
        ..drawn("quick", &mut dice, nodes)
    };
    // What a power cut may take depends on the number of copies.
    let quick = if nodes == 1 { Bucket { n: 1, r: 1.into(), w: 1.into(), ..quick } } else { quick };
    vec![other, latest, quick]
}

fn drawn(name: &str, dice: &mut Dice, nodes: u64) -> Bucket {
    let fit: Vec<_> = QUORUMS.iter().filter(|(n, ..)| u64::from(*n) <= nodes.max(3)).collect();
    let at = usize::try_from(dice.below(fit.len() as u64)).unwrap_or(0);
    let (n, r, w) = *fit[at];
    Bucket { strict: dice.one_in(2), name: name.to_owned(), r: r.into(), w: w.into(), ..Bucket::default_bucket(n) }
}
