//! `cartwheel undo BUCKET`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;

use cartwheel_backup::{Damage, UndoMode, UndoState, UndoneKey, ms_of};
use cartwheel_client::Value;
use clap::Args;
use serde::Serialize;

use crate::backup::ClockOption;
use crate::bucket_view::{BucketView, Decoded};
use crate::confirmation::Confirmation;
use crate::connection::{self, Target};
use crate::error::failure::{Failure, FailureKind};
use crate::error::usage::UsageError;
use crate::output::{self, Format};
use crate::{times, tokens};

/// Give the keys that were changed between two times their earlier values back, as after a bad deploy
///
/// It prints a line for each key: its state, the key, the earlier value and the present one, separated by tabs; `-` stands
/// for no value. A key that was written after --until is `changed_since`, and keeps its value; the exit code is then 3.
/// It is 1 if no key was changed. With --output json a line is one JSON object, which also has the expiries.
/// Clients may go on meanwhile, and the command may be run again. The bucket needs --history.
#[derive(Debug, Args)]
pub struct Undo {
    /// Bucket name
    bucket: String,
    /// The time of the first bad change, such as 2027-01-05T14:01:00Z, a local time such as 14:01, or an age such as 10m
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = times::parse)]
    from: u64,
    /// The time of the last bad change; 0s is now
    #[arg(long, value_name = "TIME", value_parser = times::parse)]
    until: u64,
    /// Only this key, as `get` takes it; may be repeated
    #[arg(long, conflicts_with = "prefix")]
    key: Vec<OsString>,
    /// Only the keys with this prefix; in a table, `ada/` stands for a partition key
    #[arg(long)]
    prefix: Option<OsString>,
    /// Print the keys, and write none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    clocks: ClockOption,
}

#[derive(Serialize)]
struct Line<'a> {
    state: UndoState,
    key: tokens::JsonKey<'a>,
    old: Option<Shown>,
    found: Option<Shown>,
}

#[derive(Serialize)]
struct Shown {
    /// In base64.
    value: String,
    expires_ms: Option<u64>,
    #[serde(flatten)]
    decoded: Decoded,
}

/// The number of keys in each state.
#[derive(Default)]
struct Counts(BTreeMap<UndoState, u64>);

impl Undo {
    pub fn run(self, target: &Target, format: Option<Format>) -> Result<(), Failure> {
        let (from, until) = (times::show(self.from), times::show(self.until));
        if self.until < self.from {
            return Err(UsageError::TimesReversed { from, until }.into());
        }
        connection::block_on(async {
            let client = target.connect().await?;
            let view = BucketView::fetch(&client, &self.bucket).await?;
            let damage = Damage {
                from_ms: self.from,
                until_ms: self.until,
                prefix: view.prefix(&self.prefix)?,
                keys: self.key.iter().map(|key| view.key(key)).collect::<Result<_, _>>()?,
                wrong_clocks: self.clocks.rule(),
            };
            output::note(&format!("the changes from {from} until {until}"));
            let undo = cartwheel_backup::Undo::plan(&client, &self.bucket, damage).await?;
            for key in undo.unchanged_keys() {
                output::note(&format!("warning: the key {} was not changed between these times", view.key_text(key)));
            }
            let pass = async |mode| {
                let mut counts = Counts::default();
                let report = |key: UndoneKey| {
                    *counts.0.entry(key.state).or_default() += 1;
                    match output::line(&line(&view, &key, format)?) {
                        // Other commands succeed when their reader leaves, but here keys would stay damaged.
                        Err(cause) if cause.kind() == io::ErrorKind::BrokenPipe && !self.dry_run => {
                            Err(Failure::UndoReaderGone)
                        }
                        printed => printed.map_err(Failure::Output),
                    }
                };
                undo.run(mode, report).await?;
                if counts.0.is_empty() {
                    output::note("no key to undo: check the bucket, the times and the keys with `cartwheel changes`");
                    return Err(Failure::Shown(FailureKind::NotFound));
                }
                output::note(&counts.as_text());
                Ok::<_, Failure>(counts)
            };
            if self.dry_run || !self.confirmation.is_given() {
                let counts = pass(UndoMode::Show).await?;
                if self.dry_run {
                    return Ok(());
                }
                if counts.of(UndoState::Damaged) == 0 {
                    return counts.outcome();
                }
                let effect = format!("overwrite {}", output::counted(counts.of(UndoState::Damaged), "key"));
                self.confirmation.ask_with(&effect, "whose present values stay in the history", &self.bucket)?;
            }
            pass(UndoMode::Write).await?.outcome()
        })
    }
}

impl Counts {
    fn of(&self, state: UndoState) -> u64 {
        self.0.get(&state).copied().unwrap_or(0)
    }

    fn outcome(&self) -> Result<(), Failure> {
        if self.of(UndoState::ChangedSince) > 0 { Err(Failure::Shown(FailureKind::Refused)) } else { Ok(()) }
    }

    fn as_text(&self) -> String {
        let mut parts = Vec::new();
        for (state, count) in &self.0 {
            let meaning = match state {
                UndoState::Damaged => "to undo",
                UndoState::Undone => "undone",
                UndoState::Intact => "with the earlier value already",
                UndoState::ChangedSince => "changed since, and left for you to check",
            };
            parts.push(format!("{} {meaning}", output::counted(*count, "key")));
        }
        parts.join("; ")
    }
}

fn line(view: &BucketView, undone: &UndoneKey, format: Option<Format>) -> io::Result<String> {
    let UndoneKey { key, state, old, found } = undone;
    if format == Some(Format::Json) {
        let shown = |value: &Option<Value>| {
            let value = value.as_ref()?;
            let decoded = view.decoded(key, std::slice::from_ref(value));
            Some(Shown { value: tokens::base64(&value.bytes), expires_ms: value.expires.map(ms_of), decoded })
        };
        let line = Line { state: *state, key: tokens::JsonKey(key), old: shown(old), found: shown(found) };
        return Ok(serde_json::to_string(&line)?);
    }
    let text = |value: &Option<Value>| value.as_ref().map_or("-".to_owned(), |value| view.value_text(value));
    let state = serde_json::to_value(state)?;
    Ok(format!("{}\t{}\t{}\t{}", state.as_str().unwrap_or_default(), view.key_text(key), text(old), text(found)))
}
