//! The progress bar and the notes of a backup or a restore.

use std::cell::RefCell;

use cartwheel_backup::{Event, Host};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use time::OffsetDateTime;

use crate::output;

#[derive(Default)]
pub struct Terminal(RefCell<Option<ProgressBar>>);

impl Host for Terminal {
    fn report(&self, event: Event<'_>) {
        let mut bar = self.0.borrow_mut();
        match (event, &*bar) {
            (Event::Began { action, steps }, _) => *bar = Some(new_bar(action, steps)),
            (Event::Progress { steps, bytes }, Some(bar)) => {
                let megabytes = bytes as f64 / 1e6;
                bar.set_position(steps as u64);
                bar.set_message(format!(
                    "{megabytes:.0} MB, {:.1} MB/s",
                    megabytes / bar.elapsed().as_secs_f64().max(0.001)
                ));
            }
            (Event::Progress { .. } | Event::Ended, _) => *bar = None,
            (Event::Note(text), Some(bar)) => bar.suspend(|| output::note(text)),
            (Event::Note(text), None) => output::note(text),
        }
    }

    fn now(&self) -> OffsetDateTime {
        OffsetDateTime::now_utc()
    }

    fn random(&self) -> u16 {
        rand::random()
    }
}

fn new_bar(action: &'static str, steps: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{prefix} {bar:30} {percent}% {msg}, {eta} left");
    let bar = ProgressBar::new(steps as u64).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar.with_prefix(action).with_finish(ProgressFinish::AndClear)
}
