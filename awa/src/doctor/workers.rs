//! Workers that fell silent, and maintenance that nobody does.

use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, quoted};

/// A worker process without heartbeats.
#[derive(Debug, Deserialize)]
pub(super) struct Silent {
    host: String,
    process: i64,
    beat_us: i64,
    queues: String,
    schema_version: u32,
    /// Whether the server rejects its heartbeats, because of activation.
    is_excluded: bool,
}

/// Reports workers that fell silent. Those that ended as they should have left the table.
pub(super) fn silent(scene: &Scene<'_>, workers: Vec<Silent>) -> Vec<Finding> {
    let found = workers.into_iter().map(|of| {
        let Silent { host, process, beat_us, queues, schema_version, is_excluded } = of;
        if is_excluded {
            let sentence = format!(
                "Worker process {process} on host {host:?} (queues {queues:?}) cannot run jobs: its release has schema v{schema_version:03}, and a newer feature has activated the installation. Upgrade it if it is still running, or roll back with `awa deactivate`."
            );
            return Finding::new(Problem::WorkerExcluded, Severity::Warning, &host, sentence)
                .begun(beat_us)
                .mended_by(Command::new(scene.schema, "workers"));
        }
        let sentence = format!(
            "Worker process {process} on host {host:?} (queues {queues:?}) has sent no heartbeat {}: it has crashed, is frozen or cannot reach the server.",
            scene.since(beat_us)
        );
        Finding::new(Problem::WorkerSilent, Severity::Warning, &host, sentence)
            .begun(beat_us)
            .mended_by(format!("ssh -- {} ps -o pid,stat,etime,args -p {process}", quoted(&host)))
    });
    found.collect()
}

/// A lease of leadership that nobody renewed.
#[derive(Debug, Deserialize)]
pub(super) struct Ended {
    ended_us: i64,
    workers: i64,
}

/// Reports that no process does the maintenance.
pub(super) fn leaderless(scene: &Scene<'_>, leases: Vec<Ended>) -> Vec<Finding> {
    let found = leases.into_iter().map(|of| {
        let since = scene.since(of.ended_us);
        let harm = "scheduled and retryable jobs do not start, and no disk space is reclaimed";
        let (why, mend) = if of.workers == 0 {
            ("no worker is running", Command::new(scene.schema, "queues"))
        } else {
            let grants = Command::new(scene.schema, "grants maintainer --to=ROLE").run_by_psql();
            ("the running workers lack the privileges or have maintenance disabled", grants)
        };
        let sentence = format!("Maintenance has not run {since}, because {why}: {harm}.");
        Finding::new(Problem::NoMaintenance, Severity::Urgent, scene.schema.as_str(), sentence)
            .begun(of.ended_us)
            .mended_by(mend)
    });
    found.collect()
}
