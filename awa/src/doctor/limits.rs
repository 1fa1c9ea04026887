//! Jobs that limits hold back. Findings name no group, because group names come from job args.

use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::Command;

/// The limit that holds back a queue's oldest job.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Throttle {
    Behind,
    GroupPaused,
    GroupFull,
    QueueFull,
    GroupRate,
    QueueRate,
}

impl Throttle {
    pub(super) const fn cause(self) -> &'static str {
        match self {
            Self::Behind => "an earlier job with its ordering key has not finished",
            Self::GroupPaused => "its group is paused",
            Self::GroupFull => "its group is at its concurrency limit",
            Self::QueueFull => "the queue is at its concurrency limit",
            Self::GroupRate => "its group is at its rate limit",
            Self::QueueRate => "the queue is at its rate limit",
        }
    }
}

/// The head of an ordering key, and the successor that it awaits.
#[derive(Debug, Deserialize)]
pub(super) struct Blocked {
    queue: String,
    head: i64,
    successor: i64,
    since_us: i64,
}

pub(super) fn blocked(scene: &Scene<'_>, heads: Vec<Blocked>) -> Vec<Finding> {
    let found = heads.into_iter().map(|Blocked { queue, head, successor, since_us }| {
        let sentence = format!(
            "Job {head} in queue {queue:?} has been waiting {} for job {successor}, which has the same ordering key and cannot start before job {head} finishes. The wait can only time out: cancel either job, or move job {successor} to another queue.",
            scene.since(since_us)
        );
        Finding::new(Problem::OrderBlocked, Severity::Warning, &queue, sentence)
            .begun(since_us)
            .mended_by(Command::new(scene.schema, &format!("show {head}")))
    });
    found.collect()
}

/// A queue with parked jobs and no stored limits.
#[derive(Debug, Deserialize)]
pub(super) struct Stranded {
    queue: String,
    job: i64,
}

pub(super) fn stranded(scene: &Scene<'_>, queues: Vec<Stranded>) -> Vec<Finding> {
    let found = queues.into_iter().map(|Stranded { queue, job }| {
        let sentence = format!(
            "The limits of queue {queue:?} are missing from the table queue_limits, so the jobs that they held back, such as job {job}, cannot run. Set limits again with `awa limit set`."
        );
        Finding::new(Problem::LimitsMissing, Severity::Urgent, &queue, sentence)
            .mended_by(Command::new(scene.schema, "counts").name(&queue))
    });
    found.collect()
}
