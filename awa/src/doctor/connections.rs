//! Connection limits of the database and of its roles.

use awa_driver::Remedy;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;

/// A worker's connections for its pool, heartbeats, leader election and `LISTEN`.
const PER_WORKER: i64 = 4;

/// The limit of a role or of the database.
#[derive(Debug, Deserialize)]
pub(super) struct Limit {
    is_role: bool,
    name: String,
    allowed: i64,
    used: i64,
    is_for_workers: bool,
}

/// Reports the limits that have been reached, or that are too low for a worker.
pub(super) fn limits(_: &Scene<'_>, limits: Vec<Limit>) -> Vec<Finding> {
    limits.into_iter().filter_map(judge).collect()
}

fn judge(Limit { is_role, name, allowed, used, is_for_workers }: Limit) -> Option<Finding> {
    let is_reached = used >= allowed;
    let is_low = is_for_workers && allowed < PER_WORKER;
    if !is_reached && !is_low {
        return None;
    }
    let owner = if is_role { "Role" } else { "Database" };
    let harm = if is_reached { ", so PostgreSQL refuses new connections" } else { "" };
    let advice = if is_low {
        format!("Each worker should have at least {PER_WORKER} connections. Raise the limit")
    } else {
        "Reduce the pool sizes, or raise the limit".to_owned()
    };
    let sentence = format!(
        "{owner} {name:?} has a connection limit of {allowed}, with {used} in use{harm}. {advice} with ALTER {} ... CONNECTION LIMIT.",
        owner.to_uppercase()
    );
    // A healthy pool or pooler may fill its limit, and a limit of 0 may lock a retired role. Neither must change the doctor's exit code.
    let severity =
        if is_reached && is_low && used > 0 { Severity::Warning } else { Severity::Note };
    let finding = Finding::new(Problem::ConnectionLimit, severity, name, sentence);
    Some(finding.mended_by(Remedy::CountConnections))
}
