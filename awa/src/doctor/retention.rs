//! Leaders and replicas that keep a different history than the installation does.

use std::fmt;

use awa_driver::core::internal::ShortRetention;
use awa_driver::core::limits::SCHEMA_VERSION;
use awa_driver::{Error, Inspection, Remedy};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::Command;
use crate::{Client, Maintenance};

/// Reports a leader that ignores the stored retention.
pub(super) fn older_leader(scene: &Scene<'_>, leaders: Vec<IgnoredAny>) -> Vec<Finding> {
    let found = leaders.into_iter().map(|_| {
        let sentence = "The maintenance leader runs an older version of Awa, which ignores the stored retention and may prune failed jobs early. Upgrade all workers. Until then, configure the older workers with the same retention periods.";
        Finding::new(Problem::OlderLeader, Severity::Warning, scene.schema.as_str(), sentence.to_owned())
            .mended_by(Command::new(scene.schema, "retention"))
    });
    found.collect()
}

/// Reports a dead-letter retention that is the shorter one. That may be intended, so it must not change the exit code.
pub(super) fn short(scene: &Scene<'_>) -> Option<Finding> {
    let warning =
        ShortRetention::of(scene.options.failed_retention, scene.options.dead_letter_retention)?;
    let found = Finding::new(
        Problem::DeadLettersExpireEarly,
        Severity::Note,
        scene.schema.as_str(),
        warning.to_string(),
    );
    Some(found.mended_by(Command::new(scene.schema, "retention")))
}

/// Reports a leader that does not extend the default retention of dead letters.
pub(super) fn short_leader(scene: &Scene<'_>, leaders: Vec<IgnoredAny>) -> Vec<Finding> {
    let found = leaders.into_iter().map(|_| {
        let sentence = format!(
            "The maintenance leader runs an older version of Awa, which may delete dead letters after 14 days although failed jobs are kept for longer. Upgrade all workers, or store a dead-letter retention of {} s.",
            scene.options.failed_retention.as_secs()
        );
        Finding::new(Problem::OlderLeader, Severity::Warning, scene.schema.as_str(), sentence)
            .mended_by(Command::new(scene.schema, "retention"))
    });
    found.collect()
}

/// A stored retention of completed jobs that some running programs cannot read.
#[derive(Debug, Deserialize)]
pub(super) struct Missed {
    retention_s: u64,
    is_leader_older: bool,
}

impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Some workers run an older version of Awa, which cannot read the stored retention of completed jobs ({} s) and may prune those jobs early while it leads maintenance. Upgrade all workers.",
            self.retention_s
        )
    }
}

/// Reports such programs. They do no harm while a newer program leads, or if their default keeps jobs long enough.
pub(super) fn missed(scene: &Scene<'_>, rows: Vec<Missed>) -> Vec<Finding> {
    let found = rows.into_iter().map(|missed| {
        let is_longer = missed.retention_s > Maintenance::default().completed_retention.as_secs();
        let severity =
            if missed.is_leader_older && is_longer { Severity::Warning } else { Severity::Note };
        Finding::new(Problem::OlderLeader, severity, scene.schema.as_str(), missed.to_string())
            .mended_by(Command::new(scene.schema, "workers"))
    });
    found.collect()
}

impl Client {
    /// Logs a warning if a running worker cannot read the stored retention of completed jobs.
    pub(crate) async fn warn_of_missed_retention(&self) {
        match self.missed_retention().await {
            Ok(Some(missed)) => tracing::warn!("{missed}"),
            Ok(None) => {}
            Err(error) => tracing::warn!(
                error = %format_args!("{error:#}"),
                "could not check whether all workers can read the stored retention"
            ),
        }
    }

    async fn missed_retention(&self) -> Result<Option<Missed>, Error> {
        // This also covers the in-memory driver, which has no older workers and runs no inspections.
        if self.workers().await?.iter().all(|worker| worker.schema_version >= SCHEMA_VERSION) {
            return Ok(None);
        }
        let silent_us = self.heartbeats().silent_after.us();
        Ok(self.look(Inspection::MissedRetention(silent_us)).await?.pop())
    }
}

/// A publication of the rings with `publish_via_partition_root`.
#[derive(Debug, Deserialize)]
pub(super) struct Publication {
    name: String,
}

/// Reports publications that omit prunes. Changing the option would also affect their other tables, so the command only lists those.
pub(super) fn publications(_: &Scene<'_>, publications: Vec<Publication>) -> Vec<Finding> {
    let found = publications.into_iter().map(|Publication { name }| {
        let sentence = format!(
            "Publication {name:?} has publish_via_partition_root on, so prunes are not replicated: subscribers keep pruned rows, and can show a job in two states. Turn the option off, or publish Awa's tables separately."
        );
        Finding::new(Problem::Publication, Severity::Warning, &name, sentence)
            .mended_by(Remedy::ListPublished { name: &name })
    });
    found.collect()
}
