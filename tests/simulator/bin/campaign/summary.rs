//! What a campaign tells at its end.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use cartwheel_simulation::campaign::Totals;

use crate::process_time::cpu;

/// What a campaign tells at its end.
pub struct Summary<'a> {
    all: &'a Totals,
    /// What must happen sometimes and never did.
    never: Vec<&'static str>,
    cpu: Duration,
}

impl<'a> Summary<'a> {
    /// Only runs that draw from all features are expected to show everything.
    pub fn new(all: &'a Totals, has_all_features: bool) -> Self {
        let never = if has_all_features { all.never_happened() } else { Vec::new() };
        Self { all, never, cpu: cpu() }
    }

    /// Whether every run is clean, and what must happen sometimes has happened.
    pub fn is_clean(&self) -> bool {
        self.never.is_empty() && self.all.red.is_empty()
    }
}

impl fmt::Display for Summary<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        list(out, "runs by feature", &self.all.features)?;
        list(out, "faults", &self.all.faults)?;
        list(out, "operations", &self.all.operations)?;
        list(out, "happened", &self.all.happened)?;
        let (simulated, cpu) = (self.all.simulated.as_secs_f64(), self.cpu.as_secs_f64());
        let (hours, ratio) = (simulated / 3600.0, simulated / cpu.max(0.001));
        let runs = self.all.runs;
        writeln!(out, "{runs} runs, {hours:.1} simulated hours, {ratio:.0} simulated seconds a second of CPU")?;
        for told in self.all.red.values() {
            writeln!(out, "RED {told}")?;
        }
        if !self.all.red.is_empty() {
            writeln!(out, "RED seeds: {:?}", Vec::from_iter(self.all.red.keys()))?;
        }
        if !self.never.is_empty() {
            writeln!(out, "RED: no run saw {}", self.never.join(", "))?;
        }
        Ok(())
    }
}

fn list(out: &mut fmt::Formatter<'_>, title: &str, counts: &BTreeMap<impl fmt::Display, u64>) -> fmt::Result {
    writeln!(out, "{title}")?;
    for (what, count) in counts {
        writeln!(out, "{count:>10}  {what}")?;
    }
    Ok(())
}
