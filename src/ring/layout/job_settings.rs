//! The pauses and rate limits of background jobs, as the metadata stores them.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use crate::message::client::{JobChange, JobKind, JobsChange};

/// The settings by kind of job. A kind with the default settings has no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSettings(BTreeMap<JobKind, JobSetting>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSetting {
    pub is_paused: bool,
    /// The rate limit of the job on each node, in bytes per second.
    pub limit: Option<NonZeroU64>,
}

impl JobSettings {
    pub fn of(&self, kind: JobKind) -> JobSetting {
        self.0.get(&kind).copied().unwrap_or_default()
    }

    pub fn paused(&self) -> impl Iterator<Item = JobKind> {
        self.0.iter().filter(|(_, setting)| setting.is_paused).map(|(kind, _)| *kind)
    }

    #[must_use]
    pub fn changed(&self, JobsChange { kind, change, .. }: JobsChange) -> Self {
        let (mut all, mut setting) = (self.0.clone(), self.of(kind));
        match change {
            JobChange::Pause => setting.is_paused = true,
            JobChange::Resume => setting.is_paused = false,
            JobChange::Throttle(limit) => setting.limit = Some(limit),
            JobChange::Unthrottle => setting.limit = None,
        }
        all.insert(kind, setting);
        all.retain(|_, setting| *setting != JobSetting::default());
        Self(all)
    }
}
