//! Queues in which a high share of the latest attempts failed, or many tries of steps, according to the workers' reports.

use awa_driver::core::KindTimes;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::repairs::{REPORT_DELAY_US, Reported};
use super::scene::Scene;
use super::words::{Command, one_line};

/// The least number of failed attempts, and their least percentage, for each severity.
const THRESHOLDS: [(Severity, i64, i64); 3] =
    [(Severity::Urgent, 50, 90), (Severity::Warning, 10, 25), (Severity::Warning, 3, 50)];
/// Fewer failed tries are routine, even for a single step.
const TRIES_MIN: i64 = 5;

/// The latest attempts of a queue.
#[derive(Debug, Deserialize)]
pub(super) struct Attempts {
    queue: String,
    attempts: i64,
    retried: i64,
    failed: i64,
    /// The retries that followed a new checkpoint.
    progressed: i64,
    since_us: i64,
    /// The most frequent error, and the kind of its jobs.
    error: String,
    kind: String,
}

pub(super) fn judge(scene: &Scene<'_>, queues: Vec<Attempts>) -> Vec<Finding> {
    queues.iter().filter_map(|of| failing(scene, of).or_else(|| progressing(scene, of))).collect()
}

fn failing(scene: &Scene<'_>, of: &Attempts) -> Option<Finding> {
    let Attempts { queue, attempts, kind, .. } = of;
    let retried = of.retried - of.progressed;
    let failures = retried + of.failed;
    let (severity, percent) = grade(failures, *attempts)?;
    let sentence = format!(
        "In queue {queue:?}, {percent}% of the latest attempts failed: {failures} of {attempts} reported {}.",
        scene.since(of.since_us)
    );
    let quoted = with_error(&sentence, "error", kind, &of.error);
    let list = |words| Command::new(scene.schema, words).option("queue", queue).to_string();
    let list_failed = list(if of.failed > 0 { "list --state=failed" } else { "list" });
    let list_retryable = list("list --state=retryable");
    let command = if of.failed >= retried { list_failed.clone() } else { list_retryable.clone() };
    let finding = Finding::new(Problem::AttemptsFail, severity, queue, sentence);
    let reported = Reported {
        attempts: *attempts,
        completed: attempts - of.retried - of.failed,
        failed: of.failed,
        since_us: of.since_us,
        are_retained: scene.age(of.since_us - REPORT_DELAY_US) < scene.options.failed_retention,
        error: of.error.clone(),
        list_retryable,
        list_failed,
    };
    Some(Finding { reported: Some(reported), ..finding.quoting(kind, quoted).mended_by(command) })
}

/// Notes a queue that is below the thresholds only because its jobs save checkpoints.
fn progressing(scene: &Scene<'_>, of: &Attempts) -> Option<Finding> {
    let Attempts { queue, attempts, progressed, .. } = of;
    grade(of.retried + of.failed, *attempts)?;
    let sentence = format!(
        "In queue {queue:?}, jobs are making progress despite errors: {progressed} of {attempts} attempts reported {} saved a new checkpoint before they failed.",
        scene.since(of.since_us)
    );
    let finding = Finding::new(Problem::AttemptsFail, Severity::Note, queue, sentence);
    Some(finding.mended_by(Command::new(scene.schema, "list").option("queue", queue)))
}

/// The latest failed tries in the jobs of one queue and kind.
#[derive(Debug, Deserialize)]
pub(super) struct Tries {
    queue: String,
    kind: String,
    tries: i64,
    /// The attempts that succeeded or failed meanwhile.
    attempts: i64,
    since_us: i64,
    /// The most frequent error.
    error: String,
}

pub(super) fn judge_tries(scene: &Scene<'_>, kinds: Vec<Tries>) -> Vec<Finding> {
    kinds
        .iter()
        .filter(|of| of.tries >= TRIES_MIN)
        .filter_map(|of| failing_tries(scene, of))
        .collect()
}

/// Successful tries are not counted, so finished attempts stand in for them. That is too rough for an urgent finding.
fn failing_tries(scene: &Scene<'_>, of: &Tries) -> Option<Finding> {
    let Tries { queue, kind, tries, attempts, .. } = of;
    grade(*tries, tries.saturating_add(*attempts))?;
    let sentence =
        format!("In queue {queue:?}, {tries} tries of steps failed {}.", scene.since(of.since_us));
    let quoted = with_error(&sentence, "error", kind, &of.error);
    let mut command = Command::new(scene.schema, "list try-error:").option("queue", queue);
    if kind != KindTimes::OTHERS {
        command = command.option("kind", kind);
    }
    let finding = Finding::new(Problem::TriesFail, Severity::Warning, queue, sentence);
    Some(finding.quoting(kind, quoted).mended_by(command))
}

/// Adds the most common error to a sentence, which calls it `noun`.
pub(super) fn with_error(sentence: &str, noun: &str, kind: &str, error: &str) -> String {
    match one_line(error).trim_end_matches('.') {
        "" => sentence.to_owned(),
        // The pattern has masked all of it.
        error if error.contains('…') && !error.contains(char::is_alphanumeric) => format!(
            "{sentence} The most common {noun}, in jobs of kind {kind:?}, is only a number, an id or an address."
        ),
        error => format!("{sentence} The most common {noun}, in jobs of kind {kind:?}: {error}."),
    }
}

/// The severity and the percentage of so many failures, if they are worth reporting.
pub(super) fn grade(failures: i64, attempts: i64) -> Option<(Severity, i64)> {
    let percent = failures.saturating_mul(100).checked_div(attempts)?;
    let (severity, ..) =
        THRESHOLDS.into_iter().find(|(_, least, share)| failures >= *least && percent >= *share)?;
    Some((severity, percent))
}
