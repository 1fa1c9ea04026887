//! Workers that fell silent, and maintenance that nobody does.

use awa_driver::Remedy;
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
}

/// Reports workers that fell silent. Those that ended as they should have left the table.
pub(super) fn silent(scene: &Scene<'_>, workers: Vec<Silent>) -> Vec<Finding> {
    let found = workers.into_iter().map(|of| {
        let Silent { host, process, beat_us, queues } = of;
        let sentence = format!(
            "Worker process {process} on host {host:?} (queues {queues:?}) has sent no heartbeat {}: it has crashed, is frozen, cannot reach the server, or shut down soon after a database error. After a restore or move, it may be a worker of the original database, which leaves the list after about 10 minutes.",
            scene.since(beat_us)
        );
        Finding::new(Problem::WorkerSilent, Severity::Warning, &host, sentence)
            .begun(beat_us)
            .mended_by(format!("ssh -- {} ps -o pid,stat,etime,args -p {process}", quoted(&host)))
    });
    found.collect()
}

/// A lease of leadership that nobody renewed, or took.
#[derive(Debug, Deserialize)]
pub(super) struct Ended {
    ended_us: i64,
    pub(super) workers: i64,
}

/// What keeps running workers from leading, as far as the server shows it.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Obstacles {
    /// The session that has locked the lease.
    locker: Option<i64>,
    /// A connected role that may run jobs, but may not lead.
    role: Option<String>,
}

/// Reports that no process does the maintenance. Workers don't record their role, so a connected role that may
/// not lead is only a hint, and the command grants it nothing.
pub(super) fn leaderless(scene: &Scene<'_>, lease: &Ended, obstacles: Obstacles) -> Finding {
    let workers = Command::new(scene.schema, "workers").to_string();
    let (why, mend) = match obstacles {
        _ if lease.workers == 0 => ("No worker is running.".to_owned(), workers),
        Obstacles { locker: Some(pid), .. } => (
            format!(
                "No worker can become the maintenance leader until session {pid} ends its transaction, which has locked the table \"leadership\"."
            ),
            Remedy::ShowSession { pid }.to_string(),
        ),
        Obstacles { locker: None, role } => {
            let hint = role.map(|role| format!(
                " If they connect as role {role:?}, they lack the privileges for maintenance. In that case, start the process that should run maintenance, or apply `awa grants maintainer` to that role."
            ));
            let why = "Workers are running, but none is the maintenance leader. Check whether they were started with maintenance disabled, and look for errors in their logs.";
            (format!("{why}{}", hint.unwrap_or_default()), workers)
        }
    };
    let sentence = format!(
        "Maintenance has not run {}, so scheduled and retryable jobs do not start, and no disk space is reclaimed. {why}",
        scene.since(lease.ended_us)
    );
    Finding::new(Problem::NoMaintenance, Severity::Urgent, scene.schema.as_str(), sentence)
        .begun(lease.ended_us)
        .mended_by(mend)
}
