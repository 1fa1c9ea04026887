//! The stored form of a scheduled job's unique key and failure hook.
//!
//! They have a column of their own, beside the job's kind and payload.
//! Unknown fields are rejected, so that no job is enqueued without an option of a later release.

use std::time::Duration;

use awa_driver::core::{
    Kind, Priority, QueueName, ScheduleStatus, ScheduledJob, Shard, Until, UserError,
};
use serde::{Deserialize, Serialize};

use crate::job::sql::mode;

/// The settings of a scheduled job that `ScheduledJob` has no fields for. Intended for `awa-cli` and `awa-page`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobOptions {
    /// The unique key and its mode.
    pub key: Option<(String, Until)>,
    /// The failure hook, and whether a cancellation runs it too.
    pub hook: Option<(ScheduledJob, bool)>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    #[serde(skip_serializing_if = "Option::is_none")]
    unique: Option<StoredKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_failure: Option<StoredHook>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredKey {
    key: String,
    until: String,
    period_us: Option<u64>,
}

/// The SQL function `set_schedule` also writes this.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredHook {
    queue: String,
    priority: i16,
    shard: i16,
    kind: String,
    args: String,
    max_attempts: i16,
    payload: Option<String>,
    on_cancel: bool,
}

impl JobOptions {
    /// Decodes the options of a stored schedule.
    ///
    /// # Errors
    /// The options are damaged, or were stored by a later release.
    pub fn of(status: &ScheduleStatus) -> Result<Self, UserError> {
        let Some(json) = &status.job_options else { return Ok(Self::default()) };
        Self::parse(json).ok_or_else(|| UserError::Schedule {
            name: status.schedule.name.clone(),
            why: "this release cannot read its job's options: upgrade, or set the schedule again"
                .to_owned(),
        })
    }

    /// The name of the key's mode, as in SQL.
    #[must_use]
    pub fn until(&self) -> Option<&'static str> {
        self.key.as_ref().map(|(_, until)| mode(*until))
    }

    /// The length of the key's period, if its mode has one.
    #[must_use]
    pub const fn period(&self) -> Option<Duration> {
        if let Some((_, Until::For(period))) = &self.key { Some(*period) } else { None }
    }

    fn parse(json: &str) -> Option<Self> {
        let Stored { unique, on_failure } = serde_json::from_str(json).ok()?;
        let mut options = Self::default();
        if let Some(StoredKey { key, until, period_us }) = unique {
            let period = period_us.map(|us| Until::For(Duration::from_micros(us)));
            let modes =
                [Until::Started, Until::InTurn, Until::Replaced, Until::Done, Until::Forever];
            let until = modes.into_iter().chain(period).find(|known| mode(*known) == until)?;
            options.key = Some((key, until));
        }
        if let Some(hook) = on_failure {
            let job = ScheduledJob {
                queue: QueueName::existing(&hook.queue).ok()?,
                priority: Priority(hook.priority),
                shard: Shard(hook.shard),
                kind: Kind::existing(&hook.kind).ok()?,
                args: hook.args,
                max_attempts: hook.max_attempts,
                payload: hook.payload,
            };
            options.hook = Some((job, hook.on_cancel));
        }
        Some(options)
    }

    /// The text to store, unless there are no options.
    #[cfg(feature = "cron")]
    pub(crate) fn into_json(self) -> Option<String> {
        if self == Self::default() {
            return None;
        }
        let period_us = self.period().map(|period| period.as_micros() as u64);
        let unique = self.key.map(|(key, until)| StoredKey {
            key,
            until: mode(until).to_owned(),
            period_us,
        });
        let on_failure = self.hook.map(|(job, on_cancel)| StoredHook {
            queue: job.queue.as_str().to_owned(),
            priority: job.priority.0,
            shard: job.shard.0,
            kind: job.kind.as_str().to_owned(),
            args: job.args,
            max_attempts: job.max_attempts,
            payload: job.payload,
            on_cancel,
        });
        Some(serde_json::json!(Stored { unique, on_failure }).to_string())
    }
}
