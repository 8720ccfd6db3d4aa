//! When the indexer visits each of its tables. The cost of idle tables does not grow with their number.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel::key::BucketId;
use cartwheel::message::client::RequestError;
use cartwheel::time::Moment;

/// The time between two visits of a table that is written, or whose last visit has failed.
const INTERVAL: Duration = Duration::from_secs(1);

/// An idle table waits this long for each table of the node.
const IDLE_SHARE: Duration = Duration::from_millis(200);

/// A sweep that finds few stale entries waits this long between two pages, for each table that is swept.
const SWEEP_SHARE: Duration = Duration::from_secs(1);

/// The time before a table's next sweep begins, which is longer than the writers of entries take.
const SWEEP_REST: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct Visited {
    pub is_caught_up: bool,
    /// Whether items have changed, stale entries wait for their removal, or a backfill waits for its end.
    pub is_active: bool,
    pub swept: Option<Swept>,
}

/// The result of one page of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Swept {
    /// The next page follows at once, so the sweep keeps up with any rate of expiries.
    ManyStale,
    FewStale,
    ToTheEnd,
}

#[derive(Debug, Default)]
pub struct Schedule(BTreeMap<BucketId, Followed>);

#[derive(Debug)]
struct Followed {
    revision: u32,
    visit_at: Moment,
    /// The revision of the schema at the start of the visit that is running.
    visiting: Option<u32>,
    /// The complete sweeps that are still owed. A change needs two, since a running sweep may have passed its entry.
    sweeps: u8,
    sweep_at: Moment,
    behind_since: Option<Moment>,
    error: Option<String>,
}

impl Schedule {
    /// Sets the tables of this node, each with the revision of its schema.
    pub fn assign(&mut self, tables: &BTreeMap<BucketId, u32>, now: Moment) {
        self.0.retain(|table, followed| tables.contains_key(table) || followed.visiting.is_some());
        for (&table, &revision) in tables {
            let followed = self.0.entry(table).or_insert(Followed {
                revision,
                visit_at: now,
                visiting: None,
                sweeps: 1,
                sweep_at: now.after(SWEEP_REST),
                behind_since: None,
                error: None,
            });
            if followed.revision != revision {
                followed.revision = revision;
                followed.visit_at = now;
                followed.sweeps = 2;
            }
        }
    }

    /// Marks the most overdue table as being visited. Returns it, and whether the visit is to sweep a page of entries.
    pub fn begin(&mut self, now: Moment) -> Option<(BucketId, bool)> {
        let due = self.0.iter_mut().filter(|(_, followed)| followed.visiting.is_none() && followed.visit_at <= now);
        let (table, followed) = due.min_by_key(|(_, followed)| followed.visit_at)?;
        followed.visiting = Some(followed.revision);
        followed.behind_since.get_or_insert(now);
        Some((*table, followed.sweeps > 0 && followed.sweep_at <= now))
    }

    /// Records the outcome of a visit, and schedules the table's next visit and next sweep.
    pub fn end(&mut self, table: BucketId, outcome: Result<Visited, RequestError>, now: Moment) {
        let idle_pause = INTERVAL.max(IDLE_SHARE * self.0.len() as u32);
        let sweep_pause = SWEEP_SHARE * self.0.values().filter(|followed| followed.sweeps > 0).count() as u32;
        let Some(followed) = self.0.get_mut(&table) else {
            return;
        };
        let has_new_schema = followed.visiting.take() != Some(followed.revision);
        followed.error = outcome.as_ref().err().map(RequestError::to_string);
        let Ok(Visited { is_caught_up, is_active, swept }) = outcome else {
            followed.visit_at = now.after(idle_pause.min(5 * INTERVAL));
            return;
        };
        match swept {
            None | Some(Swept::ManyStale) => {}
            Some(Swept::FewStale) => followed.sweep_at = now.after(sweep_pause),
            Some(Swept::ToTheEnd) => {
                followed.sweeps = followed.sweeps.saturating_sub(1);
                followed.sweep_at = now.after(SWEEP_REST.max(sweep_pause));
            }
        }
        if is_active {
            followed.sweeps = 2;
        }
        if is_caught_up {
            followed.behind_since = None;
        }
        followed.visit_at = if !is_caught_up || has_new_schema || swept == Some(Swept::ManyStale) {
            now
        } else {
            now.after(if is_active { INTERVAL } else { idle_pause })
        };
    }

    /// Each table that is behind its feed: for how long, and the error of its last visit.
    pub fn lags(&self, now: Moment) -> impl Iterator<Item = (BucketId, Duration, Option<String>)> {
        self.0.iter().filter_map(move |(table, followed)| {
            Some((*table, now.since(followed.behind_since?), followed.error.clone()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Visited = Visited { is_caught_up: true, is_active: false, swept: None };

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    fn of_tables(count: u32) -> Schedule {
        let mut schedule = Schedule::default();
        schedule.assign(&(0..count).map(|table| (BucketId(table), 0)).collect(), at(0));
        schedule
    }

    /// The visits and the sweeps of idle tables in these seconds.
    fn idle(schedule: &mut Schedule, seconds: std::ops::Range<u64>) -> (u32, u32) {
        let mut counts = (0, 0);
        for now in seconds.map(at) {
            while let Some((table, sweeps)) = schedule.begin(now) {
                counts = (counts.0 + 1, counts.1 + u32::from(sweeps));
                schedule.end(table, Ok(Visited { swept: sweeps.then_some(Swept::ToTheEnd), ..IDLE }), now);
            }
        }
        counts
    }

    #[test]
    fn idle_tables_get_five_visits_a_second_together_and_one_sweep_each() {
        assert_eq!(idle(&mut of_tables(100), 0..100), (500, 100));
    }

    #[test]
    fn a_new_schema_is_visited_at_once_and_swept_twice() {
        let mut schedule = of_tables(1);
        idle(&mut schedule, 0..100);
        schedule.assign(&BTreeMap::from([(BucketId(0), 1)]), at(99));
        assert_eq!(idle(&mut schedule, 99..100), (1, 1));
        assert_eq!(idle(&mut schedule, 100..200).1, 1);
    }

    #[test]
    fn a_table_lags_from_its_first_failed_visit_until_it_catches_up() {
        let mut schedule = of_tables(1);
        for now in [5, 20].map(at) {
            let (table, _) = schedule.begin(now).unwrap();
            schedule.end(table, Err(RequestError::overloaded()), now);
        }
        assert_eq!(schedule.lags(at(40)).next().unwrap().1, Duration::from_secs(35));
        idle(&mut schedule, 40..41);
        assert_eq!(schedule.lags(at(41)).count(), 0);
    }
}
