//! A seed is a run: without that, no failure could be looked at twice.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs};

use cartwheel_simulation::campaign::{campaign, simulation_with};
use cartwheel_simulation::history::{Outcome, json_lines};
use cartwheel_simulation::{Feature, Simulation};

/// Where a process of our own is to write its trace to.
const TRACE_FILE: &str = "CARTWHEEL_TRACE_FILE";

/// A run with every workload, command and fault that doesn't make it long.
fn busy(seed: u64) -> Simulation {
    use Feature::*;
    let left_out = [HintsAlone, ReadRepairAlone, AntiEntropyAlone, ManyPartitions, TombstoneGc, Generations];
    let is_wanted =
        |feature: &Feature| !left_out.contains(feature) && !matches!(feature, Fault(kind) if kind.is_lasting());
    simulation_with(seed, &Feature::all().filter(is_wanted).collect())
}

#[test]
fn the_same_seed_gives_the_same_trace_on_two_threads_at_once() {
    let first = busy(7).run();
    let acknowledged = first.history.writes.iter().filter(|write| write.outcome() == Outcome::Acknowledged);
    assert!(acknowledged.count() > 100);
    let traces = Mutex::new(Vec::new());
    campaign(0..2, 2, |_| busy(7), |report| traces.lock().unwrap().push(report.trace.clone()));
    for again in traces.into_inner().unwrap() {
        let mut lines = first.trace.iter().zip(&again).enumerate();
        assert_eq!(lines.find(|(_, (a, b))| a != b), None);
        assert_eq!(first.trace, again);
    }
    assert_ne!(first.trace, busy(8).run().trace);
}

#[test]
fn the_same_seed_gives_the_same_trace_and_history_in_two_processes() {
    let folder = tempfile::tempdir().unwrap();
    let traces = ["one", "other"].map(|name| {
        let file = folder.path().join(name);
        trace_of_a_process(&file);
        fs::read_to_string(&file).unwrap()
    });
    assert!(traces[0].lines().count() > 1_000);
    let mut lines = traces[0].lines().zip(traces[1].lines()).enumerate();
    assert_eq!(lines.find(|(_, (a, b))| a != b), None);
    assert!(traces[0] == traces[1]);
}

fn trace_of_a_process(file: &Path) {
    let mut process = Command::new(env::current_exe().expect("a program"));
    process.args(["--ignored", "--exact", "same_seed::writes_a_trace"]);
    let output = process.env(TRACE_FILE, file).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
}

#[test]
#[ignore = "the test of two processes runs it, and says where to"]
fn writes_a_trace() {
    let Some(file) = env::var_os(TRACE_FILE).map(PathBuf::from) else {
        return;
    };
    let report = busy(7).run();
    let trace = report.trace.join("\n") + "\n" + &json_lines(&report.history);
    fs::write(file, trace).unwrap();
}
