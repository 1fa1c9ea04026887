//! Schedules that are invalid, or that no worker fires or declares.

use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, one_line};

/// A schedule that may need attention.
#[derive(Debug, Deserialize)]
pub(super) struct Suspect {
    name: String,
    error: Option<String>,
    is_pending: bool,
    has_worker: bool,
    /// The next occurrence or, without one, when the schedule was stored.
    due_us: i64,
    /// Since when no worker has declared it, if it has stopped.
    undeclared_us: Option<i64>,
}

pub(super) fn stuck(scene: &Scene<'_>, schedules: Vec<Suspect>) -> Vec<Finding> {
    schedules
        .iter()
        .filter_map(|schedule| stopped(scene, schedule).or_else(|| judge(scene, schedule)))
        .collect()
}

fn stopped(scene: &Scene<'_>, schedule: &Suspect) -> Option<Finding> {
    let name = &schedule.name;
    let since_us = schedule.undeclared_us?;
    let sentence = format!(
        "Schedule {name:?} has stopped, because no worker has declared it {}. Remove it if its `cron` call was deleted. To restart it, start its worker or store it with `awa schedule set`.",
        scene.since(since_us)
    );
    let found = Finding::new(Problem::ScheduleUndeclared, Severity::Note, name, sentence);
    Some(found.begun(since_us).mended_by(Command::new(scene.schema, "schedule remove").name(name)))
}

fn judge(scene: &Scene<'_>, schedule: &Suspect) -> Option<Finding> {
    let Suspect { name, error, is_pending, has_worker, due_us, .. } = schedule;
    let list = |what| Command::new(scene.schema, what);
    if let Some(error) = error {
        let sentence =
            format!("Schedule {name:?} is invalid and never fires: {}.", one_line(error));
        let found = Finding::new(Problem::ScheduleInvalid, Severity::Warning, name, sentence);
        return Some(found.begun(*due_us).mended_by(list("schedules")));
    }
    let why = if *has_worker {
        "workers that fire schedules are running, but have not fired it. Check their logs, and look for an open transaction that has changed the schedule or enqueued its unique key"
    } else {
        "no live worker can fire it. Start a worker with the `cron` feature, or `awa work`"
    };
    let found =
        |severity, sentence| Finding::new(Problem::ScheduleNotFired, severity, name, sentence);
    if scene.age(*due_us) > scene.options.waiting {
        let (state, since) = (if *is_pending { "pending" } else { "due" }, scene.since(*due_us));
        let sentence = format!("Schedule {name:?} has been {state} {since}: {why}.");
        return Some(found(Severity::Urgent, sentence).begun(*due_us).mended_by(list("schedules")));
    }
    let sentence = format!("Schedule {name:?} will not run: {why}.");
    (!has_worker).then(|| found(Severity::Warning, sentence).mended_by(list("workers")))
}
