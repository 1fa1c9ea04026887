//! Failed jobs that go soon or are copied from slot to slot, and the dependants of retried ones.

use std::time::Duration;

use awa_driver::core::{Instant, Span};
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, counted, time, timestamp};

/// Failed jobs of a queue from which on keeping dead letters is worth it.
const COPIED_MIN: i64 = 10_000;

/// The two reports on failed jobs.
#[derive(Debug, Deserialize)]
pub(super) struct Failures {
    expiring: Vec<Expiring>,
    in_ring: Vec<InRing>,
}

/// The failed jobs of a queue that have the same retention, and pass it within an hour.
#[derive(Debug, Deserialize)]
struct Expiring {
    queue: String,
    jobs: i64,
    /// Jobs with the other retention that failed in the same period.
    others: i64,
    /// When the first to expire failed.
    first_us: i64,
    /// When the last to expire failed.
    last_us: i64,
    /// Whether they are dead letters with a retention of their own.
    is_dead_letter: bool,
}

/// The failed jobs of a queue that are in the job ring.
#[derive(Debug, Deserialize)]
struct InRing {
    queue: String,
    jobs: i64,
    keeps_dead_letters: bool,
}

/// Reports failures that pass their retention within the hour, and those that are copied.
pub(super) fn judge(scene: &Scene<'_>, reports: Vec<Failures>) -> Vec<Finding> {
    let mut found = Vec::new();
    for Failures { expiring, in_ring } in reports {
        found.extend(expiring.iter().map(|of| expires(scene, of)));
        let copied = in_ring.iter().filter(|of| of.jobs >= COPIED_MIN && !of.keeps_dead_letters);
        found.extend(copied.map(|of| is_copied(scene, of)));
    }
    found
}

fn expires(scene: &Scene<'_>, of: &Expiring) -> Finding {
    let Expiring { first_us, last_us, .. } = *of;
    let options = &scene.options;
    let kept: Duration =
        if of.is_dead_letter { options.dead_letter_retention } else { options.failed_retention };
    let ends = Instant::from_unix_us(first_us).after(Span::from(kept));
    let (queue, jobs) = (&of.queue, counted(of.jobs, "failed job"));
    let mut sentence = format!(
        "{jobs} in queue {queue:?} will pass the retention period within an hour and may then be pruned, unless a workflow needs them. The first expires at {} and has been failed {}.",
        time(ends),
        scene.since(first_us)
    );
    if of.others > 0 {
        let others = counted(of.others, "other job");
        sentence =
            format!("{sentence} The command also retries {others} that failed in the same period.");
    }
    // The period excludes failures that have expired, and later failures, including those of the retried jobs.
    let retry = Command::new(scene.schema, "retry")
        .option("queue", queue)
        .option("since", &timestamp(Instant::from_unix_us(first_us)))
        .option("until", &timestamp(Instant::from_unix_us(last_us)));
    Finding::new(Problem::FailuresExpire, Severity::Warning, queue, sentence)
        .begun(first_us)
        .mended_by(retry)
}

fn is_copied(scene: &Scene<'_>, of: &InRing) -> Finding {
    let (queue, jobs) = (&of.queue, counted(of.jobs, "failed job"));
    let sentence = format!(
        "Queue {queue:?} has {jobs} in the job ring, where each is copied to a new slot every few hours until it expires. To avoid these writes, keep its failed jobs as dead letters, which are written only once."
    );
    Finding::new(Problem::FailuresCopied, Severity::Note, queue, sentence)
        .mended_by(Command::new(scene.schema, "keep-dead-letters").name(queue))
}

/// Dependants that stay cancelled although their parents were retried.
#[derive(Debug, Deserialize)]
pub(super) struct Stranded {
    jobs: i64,
    first: Vec<i64>,
}

pub(super) fn stranded(scene: &Scene<'_>, found: Vec<Stranded>) -> Vec<Finding> {
    let found = found.into_iter().map(|Stranded { jobs, first }| {
        let part = if jobs > first.len() as i64 { format!(" The command retries the first {}.", first.len()) } else { String::new() };
        let sentence = format!(
            "A retry has left {} stranded: the failed parent jobs were retried without their dependants. Retry the dependants, or discard them if they should not run.{part}",
            counted(jobs, "cancelled dependant")
        );
        let ids = Vec::from_iter(first.iter().map(i64::to_string)).join(" ");
        // That may be intended, so it must not change the doctor's exit code.
        Finding::new(Problem::DependantsStranded, Severity::Note, scene.schema.as_str(), sentence)
            .mended_by(Command::new(scene.schema, &format!("retry {ids}")))
    });
    found.collect()
}
