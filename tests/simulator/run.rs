//! One run: work under faults, healing, and a last look at every key.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cartwheel::bucket::Bucket;
use cartwheel::failpoints::{allow_users_without_tls, switch_read_repair};
use cartwheel::limits::N_DEFAULT;
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::Family;
use cartwheel_actors::extension::Extension;
use futures::FutureExt;
use toml::Table;
use turmoil::Sim;

use crate::checker;
use crate::clients::{AUDITOR, Auditor, ClientCode, Cluster, Incarnations, accept_losses, heal_always};
use crate::cluster::{
    Addresses, Configure, ExitedNodes, Machine, MemberLists, NodeEnvironment, Placement, config, live, name,
};
use crate::convergence::{Alone, compare_owners, compare_unread, switch_off};
use crate::dice::Dice;
use crate::disk::Disk;
use crate::faults::{FaultInjector, Ledger, Plan, Replacements, SnapshotPlan, plan};
use crate::feature::Feature;
use crate::history::START;
use crate::history::SharedHistory;
use crate::network::{LATENCY_MAX, LATENCY_MIN, Outage, Tap, Wires};
use crate::panics;
use crate::progress::{OldCopy, Progress};
use crate::report::Report;
use crate::settling::{await_gossip, settle};
use crate::simulation::Simulation;
use crate::trace::Trace;

/// Runs what is to be run.
pub fn run(mut simulation: Simulation) -> Report {
    panics::watch();
    let _switch = switch_off(&mut simulation);
    allow_users_without_tls(simulation.features.has(Feature::Users));
    let clients = std::mem::take(&mut simulation.clients);
    let cluster = cluster(&simulation, clients.len());
    if simulation.features.has(Feature::SnapshotBeforeGrowth) {
        cluster.progress.old_copy.set(OldCopy::Growing);
    }
    let mut sim = network(&simulation);
    let mut fault_injector = fault_injector(&simulation, &cluster, &clients);
    nodes(&mut sim, &simulation, &mut fault_injector);
    for (host, code) in clients {
        let killer = fault_injector.killers.entry(host.clone()).or_default().clone();
        let incarnations = Incarnations::new(on(&cluster, &host), code, killer);
        sim.host(host, move || incarnations.next());
    }
    let auditor = auditor(&mut sim, &simulation, &cluster);
    let ended = run_with_faults(&mut sim, &mut fault_injector, auditor, (&simulation, &cluster));
    if let Some(within) = simulation.settles_within.filter(|_| ended) {
        settle(&mut sim, &mut fault_injector, within);
    }
    if ended {
        await_gossip(&mut sim, &mut fault_injector);
    }
    let length = sim.elapsed();
    drop(sim);
    fault_injector.look(length);
    if ended {
        compare(&fault_injector);
    }
    fault_injector.count_duplicates();
    count(&fault_injector);
    drop(fault_injector);
    let mut history = cluster.history.take();
    history.sent = cluster.tap.sent();
    let before_rollback = checker::rewind(&mut history);
    let mut report = Report::new(simulation.name, simulation.seed, history);
    report.violations.extend(before_rollback);
    report.trace = cluster.trace.lines();
    report.failures = cluster.trace.failures();
    report.failures.extend(panics::unplanned());
    report.length = length;
    report.features = simulation.features;
    if simulation.extensions_write_after.is_none() {
        report.readers = names_of(&simulation.extensions);
    }
    report
}

fn names_of(extensions: &[(Extension, Table)]) -> Vec<String> {
    extensions.iter().map(|(extension, _)| extension.name()).map(str::to_owned).collect()
}

fn cluster(simulation: &Simulation, clients: usize) -> Cluster {
    let default_bucket = Arc::new(Bucket::default_bucket(N_DEFAULT));
    let history = SharedHistory::default();
    history.borrow_mut().opens(&default_bucket);
    history.borrow_mut().extensions_write_after = simulation.extensions_write_after;
    history.borrow_mut().nodes = simulation.all_nodes();
    history.borrow_mut().zones = simulation.zones;
    history.borrow_mut().strict = simulation.strict;
    let alone = simulation.alone;
    history.borrow_mut().without_read_repair = matches!(alone, Some(Alone::Hints | Alone::AntiEntropy));
    history.borrow_mut().without_anti_entropy = matches!(alone, Some(Alone::Hints | Alone::ReadRepair));
    Cluster {
        name: "nobody".to_owned(),
        host: AUDITOR.to_owned(),
        nodes: simulation.all_nodes(),
        seed: simulation.seed,
        has_hedging: simulation.features.has(Feature::Hedging),
        default_bucket,
        history,
        trace: Trace::default(),
        wires: Wires::default(),
        tap: Tap::default(),
        members: MemberLists::default(),
        addresses: Addresses::default(),
        progress: Rc::new(Progress::new(clients)),
    }
}

/// The host that accepts the loss of a majority after two nodes have had duplicates.
const LOSS_OPERATOR: &str = "operator-of-losses";

/// The cluster as a client sees it that has a host of its own name.
fn on(cluster: &Cluster, host: &str) -> Cluster {
    Cluster { host: host.to_owned(), ..cluster.named(host) }
}

fn network(simulation: &Simulation) -> Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(simulation.seed)
        .epoch(SystemTime::UNIX_EPOCH + START)
        .simulation_duration(Duration::MAX)
        .tick_duration(simulation.step)
        .min_message_latency(LATENCY_MIN)
        .max_message_latency(LATENCY_MAX)
        .enable_random_order()
        .build()
}

fn fault_injector(simulation: &Simulation, cluster: &Cluster, clients: &[(String, ClientCode)]) -> FaultInjector {
    let (seed, nodes) = (simulation.seed, simulation.all_nodes());
    let empty = |node| {
        let dice = Dice::new(seed, &format!("{} store", name(node)));
        Rc::new(Disk::new(dice))
    };
    let mut hosts: Vec<_> = (1..=nodes).map(name).collect();
    hosts.extend(clients.iter().map(|(host, _)| host.clone()));
    let mut dice = Dice::new(seed, "saboteur");
    let Plan { faults: mut planned, mut troubles } = plan(&mut dice, &simulation.mix, nodes, &hosts);
    troubles.note(None, &simulation.planned);
    for (at, fault) in &simulation.planned {
        match fault.names().iter().find(|name| !hosts.contains(name)) {
            Some(stranger) => cluster.trace.fail(format!("{fault:?}: no {stranger} here")),
            None => planned.push((*at, fault.clone())),
        }
    }
    // Stable, so that a fault of the last moment still begins before it ends.
    planned.sort_by_key(|(at, _)| *at);
    let history = cluster.history.clone();
    let placement = placement(simulation, &cluster.trace);
    history.borrow_mut().partition_bits = placement.partition_bits();
    if simulation.has_latecomer {
        cluster.wires.outages().begin(&name(nodes + 1), Outage::Power);
    }
    let disks: Vec<_> = (1..=nodes + u64::from(simulation.has_latecomer)).map(empty).collect();
    FaultInjector {
        environments: Vec::new(),
        duplicates: Vec::new(),
        killers: BTreeMap::new(),
        killed: BTreeSet::new(),
        erasure_check: Default::default(),
        planned,
        troubles: simulation.features.has(Feature::Probes).then_some(troubles),
        snapshot_plan: SnapshotPlan::draw(seed, &simulation.features, &simulation.mix, nodes),
        dice,
        trace: cluster.trace.clone(),
        wires: cluster.wires.clone(),
        ledger: Ledger::new(placement, history.clone(), disks.clone()),
        disks,
        replacements: Replacements::default(),
        snapshots: None,
        history,
        exited_nodes: ExitedNodes::default(),
        may_lose: simulation.may_lose.clone(),
        members: cluster.members.clone(),
        addresses: cluster.addresses.clone(),
        look_at: Duration::ZERO,
        progress: Rc::clone(&cluster.progress),
    }
}

/// Where keys are kept in a cluster that is configured so.
fn placement(simulation: &Simulation, trace: &Trace) -> Placement {
    let founding = config(1, simulation.nodes).map(|mut config| {
        (simulation.configure)(&mut config);
        (config.ring.partition_bits(), config.cluster.founding_version)
    });
    let (bits, version) = founding.unwrap_or_else(|error| {
        trace.fail(format!("no node can be configured: {error}"));
        (0, 1)
    });
    Placement::new(simulation.nodes, bits, version)
}

fn nodes(sim: &mut Sim<'static>, simulation: &Simulation, fault_injector: &mut FaultInjector) {
    for (node, disk) in (1..).zip(&fault_injector.disks) {
        let environment = NodeEnvironment {
            host: name(node),
            node,
            founding: simulation.nodes,
            features: simulation.features.clone(),
            shards: simulation.shards,
            extensions: simulation.extensions.clone().into(),
            configure: in_zones(simulation),
            panics_until: simulation.mix.panics_until(),
            spares_writes: simulation.alone == Some(Alone::Hints),
            seed: simulation.seed,
            disk: Rc::clone(disk),
            machine: Machine::default(),
            wires: fault_injector.wires.clone(),
            trace: fault_injector.trace.clone(),
            history: fault_injector.history.clone(),
            exited_nodes: fault_injector.exited_nodes.clone(),
            members: fault_injector.members.clone(),
            addresses: fault_injector.addresses.clone(),
        };
        fault_injector.environments.push(environment.clone());
        sim.host(name(node), move || live(environment.clone()));
    }
}

/// What changes the configuration of every node, its zone included.
fn in_zones(simulation: &Simulation) -> Configure {
    let (zones, configure) = (simulation.zones, Rc::clone(&simulation.configure));
    match zones {
        1 => configure,
        _ => Rc::new(move |config| {
            config.node.zone = format!("zone-{}", (config.node.id.0 - 1) % zones);
            configure(config);
        }),
    }
}

/// Who looks at everything in the end. Where records are destroyed it heals them meanwhile, unless that is
/// left to one mechanism; elsewhere
/// it has nothing to do until then, and each host costs as much as any other at every step.
fn auditor(sim: &mut Sim<'static>, simulation: &Simulation, cluster: &Cluster) -> Option<Auditor> {
    let auditor = |name: &str| Auditor { cluster: cluster.named(name) };
    if !simulation.mix.destroys() || simulation.alone.is_some() {
        return Some(auditor(AUDITOR));
    }
    let (healer, auditor) = (auditor("healer"), auditor(AUDITOR));
    let operator = cluster.named("operator of losses");
    let audit = async {
        heal_always(healer).await?;
        auditor.look().await
    };
    sim.client(AUDITOR, async {
        tokio::select! {
            biased;
            audited = audit => audited,
            never = accept_losses(operator) => match never {},
        }
    });
    None
}

/// Steps through the run, and lets the faults happen at their times. An auditor that waits begins
/// when all is healed. False if somebody waits for what never comes.
fn run_with_faults(
    sim: &mut Sim<'static>,
    fault_injector: &mut FaultInjector,
    mut waiting: Option<Auditor>,
    (simulation, cluster): (&Simulation, &Cluster),
) -> bool {
    // An auditor that does not wait accepts the losses itself.
    let mut operator = waiting.is_some().then(|| on(cluster, LOSS_OPERATOR));
    let (at_most, mut look_at) = (simulation.at_most, None);
    while sim.elapsed() <= at_most {
        fault_injector.act(sim);
        let duplicates = cluster.history.borrow().duplicated.len();
        if duplicates > 1
            && let Some(operator) = operator.take()
        {
            sim.host(LOSS_OPERATOR, move || accept_losses(operator.clone()).map(|never| match never {}));
        }
        if fault_injector.progress.is_healed() {
            let has_hints = has_hints(fault_injector, simulation);
            fault_injector.progress.tell_of_hints(has_hints);
            let settling = simulation.converges_within.unwrap_or_default();
            look_at.get_or_insert(sim.elapsed() + settling);
        }
        let is_due = look_at.is_some_and(|at| at <= sim.elapsed());
        let is_due = is_due && !fault_injector.progress.has_hints();
        if let Some(auditor) = waiting.take_if(|_| is_due) {
            if simulation.converges_within.is_some() {
                compare_unread(fault_injector, simulation.alone);
                switch_read_repair(true);
            }
            sim.client(AUDITOR, auditor.look());
        }
        if fault_injector.progress.take_first_reads() {
            compare_owners(fault_injector, "after a read of each key");
        }
        match sim.step() {
            Ok(true) if waiting.is_none() => return true,
            Ok(_) => {}
            Err(error) => {
                fault_injector.trace.fail(format!("it broke off: {error}"));
                return false;
            }
        }
    }
    if fault_injector.progress.has_hints() {
        let hints: Vec<_> = (1..).zip(fault_injector.disks.iter().map(|disk| disk.hints())).collect();
        let what = format!("the fallbacks still have hints for owners, by node: {hints:?}");
        fault_injector.trace.fail(what);
    }
    let at_work = fault_injector.at_work(sim);
    let what = format!("it does not end within {at_most:?}: {at_work:?} are still at work");
    fault_injector.trace.fail(what);
    false
}

/// Whether a write may be missed by all owners: where fallbacks count, until all hints are delivered. Where
/// hints alone make owners equal, all of them are waited for.
fn has_hints(fault_injector: &FaultInjector, simulation: &Simulation) -> bool {
    let history = fault_injector.history.borrow();
    let mut buckets = history.buckets.values();
    let mut disks = fault_injector.disks.iter();
    let are_needed = simulation.alone == Some(Alone::Hints) || buckets.any(|bucket| history.has_fallbacks(bucket));
    are_needed && disks.any(|disk| disk.store.memory().count(Family::Hints) > 0)
}

/// Every key was read from all its owners, and every node knows the same members.
fn compare(fault_injector: &FaultInjector) {
    compare_owners(fault_injector, "at the end");
    let nodes = fault_injector.history.borrow().nodes;
    (1..=nodes).for_each(|node| fault_injector.check_store(node));
    if !fault_injector.members.agree() {
        fault_injector.trace.fail("the member lists differ at the end".to_owned());
    }
    let history = fault_injector.history.borrow();
    let newest = history.metadata.last().map(|(_, metadata)| metadata);
    for (node, disk) in (1..).zip(&fault_injector.disks).filter(|(node, _)| !history.lost.contains(node)) {
        let layout = disk.layout().and_then(|layout| LayoutState::parse(&layout).ok());
        if !history.commands.is_empty() && layout.as_ref().map(|layout| &layout.epoch.metadata) != newest {
            fault_injector.trace.fail(format!("node {node} lacks the newest metadata at the end"));
        }
    }
    for key in &history.keys {
        if !history.last.contains_key(key) {
            fault_injector.trace.fail(format!("nobody took a last look at {key}"));
        }
    }
}

fn count(fault_injector: &FaultInjector) {
    let mut history = fault_injector.history.borrow_mut();
    for disk in &fault_injector.disks {
        for (what, count) in disk.store.met() {
            *history.happened.entry(what).or_default() += count;
        }
    }
    let met = fault_injector.wires.met();
    history.happened.extend(met.into_iter().filter(|(_, count)| *count > 0));
}
