//! Queues in which a high share of the latest attempts failed, according to the workers' reports.

use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, one_line};

/// The least number of failed attempts, and their least percentage, for each severity.
const THRESHOLDS: [(Severity, i64, i64); 2] =
    [(Severity::Urgent, 50, 90), (Severity::Warning, 10, 25)];

/// The latest attempts of a queue.
#[derive(Debug, Deserialize)]
pub(super) struct Attempts {
    queue: String,
    attempts: i64,
    retried: i64,
    failed: i64,
    since_us: i64,
    /// The most frequent error, and the kind of its jobs.
    error: String,
    kind: String,
}

pub(super) fn judge(scene: &Scene<'_>, queues: Vec<Attempts>) -> Vec<Finding> {
    queues.iter().filter_map(|of| failing(scene, of)).collect()
}

fn failing(scene: &Scene<'_>, of: &Attempts) -> Option<Finding> {
    let Attempts { queue, attempts, kind, .. } = of;
    let failures = of.retried + of.failed;
    let percent = failures.saturating_mul(100).checked_div(*attempts)?;
    let (severity, ..) =
        THRESHOLDS.into_iter().find(|(_, least, share)| failures >= *least && percent >= *share)?;
    let sentence = format!(
        "In queue {queue:?}, {percent}% of the latest attempts failed: {failures} of {attempts} reported {}.",
        scene.since(of.since_us)
    );
    let error = one_line(&of.error);
    let quoted = match error.trim_end_matches('.') {
        "" => sentence.clone(),
        error => format!("{sentence} The most common error, in jobs of kind {kind:?}: {error}."),
    };
    let state = if of.failed >= of.retried { "failed" } else { "retryable" };
    let list = Command::new(scene.schema, "list").option("state", state).option("queue", queue);
    let finding = Finding::new(Problem::AttemptsFail, severity, queue, sentence);
    Some(finding.quoting(kind, quoted).mended_by(list))
}
