//! The medians of all rounds, as a table in Markdown. Ratios against the first store are in brackets.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::load::{Load, Outcome};

type Figure = fn(&Outcome) -> f64;

/// The heading of a column, its figure, and its decimals.
pub type Column = (&'static str, Figure, usize);

pub const COLUMNS: [Column; 6] = [
    ("operations/s", |outcome| outcome.per_second, 0),
    ("p50 ms", |outcome| ms_at(outcome, 0.5), 2),
    ("p99 ms", |outcome| ms_at(outcome, 0.99), 1),
    ("p99.9 ms", |outcome| ms_at(outcome, 0.999), 1),
    ("CPU µs/op", cpu_us, 1),
    ("memory MB", |outcome| outcome.memory_bytes as f64 / 1e6, 0),
];

/// The outcomes of each load, by store in the order of their start.
#[derive(Default)]
pub struct Report {
    stores: Vec<&'static str>,
    outcomes: BTreeMap<(Load, &'static str), Vec<Outcome>>,
}

impl Report {
    pub fn add(&mut self, store: &'static str, load: Load, outcome: Outcome) {
        if !self.stores.contains(&store) {
            self.stores.push(store);
        }
        self.outcomes.entry((load, store)).or_default().push(outcome);
    }

    /// The median of a figure.
    pub fn median(&self, store: &'static str, load: Load, figure: Figure) -> f64 {
        let outcomes = self.outcomes.get(&(load, store)).map_or(&[][..], Vec::as_slice);
        let mut figures: Vec<_> = outcomes.iter().map(figure).collect();
        figures.sort_by(f64::total_cmp);
        let (low, high) = (figures.len().saturating_sub(1) / 2, figures.len() / 2);
        let at = |place: usize| figures.get(place).copied().unwrap_or(f64::NAN);
        f64::midpoint(at(low), at(high))
    }

    pub fn stores(&self) -> &[&'static str] {
        &self.stores
    }

    /// The stores that have taken a load.
    pub fn stores_with(&self, load: Load) -> impl Iterator<Item = &'static str> {
        self.stores.iter().copied().filter(move |store| self.outcomes.contains_key(&(load, store)))
    }

    pub fn table(&self) -> String {
        let headings = COLUMNS.map(|(heading, ..)| heading).join(" | ");
        let rule = "---|".repeat(2 + COLUMNS.len());
        let mut table = format!("| load | store | {headings} |\n|{rule}\n");
        for load in crate::LOADS {
            for store in self.stores_with(load) {
                self.row(&mut table, store, load);
            }
        }
        table
    }

    /// The median of a column, with its ratio against the first store.
    pub fn cell(&self, store: &'static str, load: Load, (_, figure, decimals): Column) -> String {
        let base = self.stores_with(load).next().unwrap_or(store);
        let [own, first] = [store, base].map(|store| self.median(store, load, figure));
        if store == base { format!("{own:.decimals$}") } else { format!("{own:.decimals$} ({:.2})", own / first) }
    }

    fn row(&self, table: &mut String, store: &'static str, load: Load) {
        let Load { request, connections, depth } = load;
        let cells = COLUMNS.map(|column| self.cell(store, load, column));
        // A string takes every write.
        let _ = writeln!(table, "| {request} {connections} × {depth} | {store} | {} |", cells.join(" | "));
    }
}

fn ms_at(outcome: &Outcome, share: f64) -> f64 {
    outcome.latencies_us.value_at_quantile(share) as f64 / 1e3
}

fn cpu_us(outcome: &Outcome) -> f64 {
    outcome.cpu.as_secs_f64() * 1e6 / outcome.latencies_us.len() as f64
}
