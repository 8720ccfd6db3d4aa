//! The progress bar of a rebalance: the sum of the jobs of all nodes.

use std::time::Duration;

use cartwheel::message::client::JobDescription;
use cartwheel_client::{Client, JobKind};
use indicatif::{HumanDuration, ProgressBar, ProgressStyle};

use crate::connection::Target;
use crate::{members, output};

const POLL: Duration = Duration::from_millis(500);

/// Without a terminal, the progress is printed as a line once in so many polls.
const POLLS_PER_LINE: u64 = 20;

pub struct TransferBar(ProgressBar);

impl TransferBar {
    /// Shows the bar on standard error until `wait` ends.
    pub async fn shown_during<T>(target: &Target, wait: impl Future<Output = T>) -> T {
        let style = ProgressStyle::with_template("{bar:30} {msg}").unwrap_or_else(|_| ProgressStyle::default_bar());
        let bar = Self(ProgressBar::no_length().with_style(style));
        tokio::select! {
            biased;
            outcome = wait => outcome,
            never = bar.follow(target) => match never {},
        }
    }

    async fn follow(&self, target: &Target) -> std::convert::Infallible {
        let mut polls = 0;
        loop {
            tokio::time::sleep(POLL).await;
            polls += 1;
            // The wait itself reports a cluster that does not reply.
            let nodes = members::ask_each(target, async |client: Client| client.jobs().await).await.unwrap_or_default();
            let jobs = nodes.into_iter().flat_map(|node| node.reply).flat_map(|node| node.jobs);
            let jobs: Vec<_> = jobs.filter(|job| job.kind == JobKind::Rebalance && job.total > 0).collect();
            self.show(&jobs, polls % POLLS_PER_LINE == 0);
        }
    }

    fn show(&self, jobs: &[JobDescription], prints: bool) {
        let sum = |of: fn(&JobDescription) -> u64| jobs.iter().map(of).sum::<u64>();
        let (done, total) = (sum(|job| job.done), sum(|job| job.total));
        let Some(percent) = (done * 100).checked_div(total) else {
            return;
        };
        let eta = jobs.iter().filter_map(|job| job.eta_ms).max().map(Duration::from_millis);
        let eta = eta.map(|eta| format!(", ETA {:#}", HumanDuration(eta))).unwrap_or_default();
        let text = format!("{percent}% transferred, {:.1} MB/s{eta}", sum(|job| job.bytes_per_second) as f64 / 1e6);
        if prints && self.0.is_hidden() {
            output::note(&text);
        }
        self.0.set_length(total);
        self.0.set_message(text);
        self.0.set_position(done);
    }
}

impl Drop for TransferBar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
