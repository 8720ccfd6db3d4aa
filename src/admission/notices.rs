//! Rate limit for log lines about evicted and refused connections: thousands may be refused in a second.

use std::time::Duration;

use crate::time::Moment;

/// The minimum interval between two log lines.
const INTERVAL: Duration = Duration::from_secs(60);

/// The counts since the last log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Connections that were evicted.
    pub closed: u64,
    pub refused: u64,
}

/// Counts events between two log lines.
#[derive(Debug, Default)]
pub struct Notices {
    pending: Summary,
    last: Option<Moment>,
}

impl Notices {
    /// Adds to the counts. Returns the summary to log, if one is due.
    pub fn add(&mut self, closed: u64, refused: u64, now: Moment) -> Option<Summary> {
        self.pending.closed += closed;
        self.pending.refused += refused;
        let due = self.last.is_none_or(|last| now.since(last) >= INTERVAL);
        if !due || self.pending == Summary::default() {
            return None;
        }
        self.last = Some(now);
        Some(std::mem::take(&mut self.pending))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_and_evicted_connections_are_summed_up_in_one_log_line_per_minute() {
        let mut notices = Notices::default();
        let at = |seconds| Moment::default().after(Duration::from_secs(seconds));
        let summary = |closed, refused| Some(Summary { closed, refused });
        assert_eq!(notices.add(0, 0, at(0)), None);
        assert_eq!(notices.add(0, 1, at(0)), summary(0, 1));
        for second in 1..60 {
            assert_eq!(notices.add(1, 2, at(second)), None);
        }
        assert_eq!(notices.add(0, 0, at(60)), summary(59, 118));
        assert_eq!(notices.add(0, 0, at(300)), None);
    }
}
