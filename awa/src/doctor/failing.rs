//! Queues in which a high share of the latest attempts failed, or many tries of steps, according to the workers' reports.

use awa_driver::Error;
use awa_driver::core::{JobFilter, JobState, KindTimes, ListFilter, QueueName};
use serde::Deserialize;

use super::CHECK_WITHIN;
use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::{Command, one_line};
use crate::client::Client;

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
    let (severity, percent) = grade(failures, *attempts)?;
    let sentence = format!(
        "In queue {queue:?}, {percent}% of the latest attempts failed: {failures} of {attempts} reported {}.",
        scene.since(of.since_us)
    );
    let quoted = with_error(&sentence, kind, &of.error);
    let list = |words| Command::new(scene.schema, words).option("queue", queue).to_string();
    let failed = list(if of.failed > 0 { "list --state=failed" } else { "list" });
    let (command, command_without_retries) = if of.failed >= of.retried {
        (failed, None)
    } else {
        (list("list --state=retryable"), Some(failed))
    };
    let finding = Finding::new(Problem::AttemptsFail, severity, queue, sentence);
    let ends_with_retries = grade(of.failed, *attempts).is_none();
    Some(Finding {
        ends_with_retries,
        command_without_retries,
        ..finding.quoting(kind, quoted).mended_by(command)
    })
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
    kinds.iter().filter_map(|of| failing_tries(scene, of)).collect()
}

/// Successful tries are not counted, so finished attempts stand in for them. That is too rough for an urgent finding.
fn failing_tries(scene: &Scene<'_>, of: &Tries) -> Option<Finding> {
    let Tries { queue, kind, tries, attempts, .. } = of;
    grade(*tries, tries.saturating_add(*attempts))?;
    let sentence =
        format!("In queue {queue:?}, {tries} tries of steps failed {}.", scene.since(of.since_us));
    let quoted = with_error(&sentence, kind, &of.error);
    let mut command = Command::new(scene.schema, "list try-error:").option("queue", queue);
    if kind != KindTimes::OTHERS {
        command = command.option("kind", kind);
    }
    let finding = Finding::new(Problem::TriesFail, Severity::Warning, queue, sentence);
    Some(finding.quoting(kind, quoted).mended_by(command))
}

/// Adds the most common error to a sentence.
fn with_error(sentence: &str, kind: &str, error: &str) -> String {
    match one_line(error).trim_end_matches('.') {
        "" => sentence.to_owned(),
        // The pattern has masked all of it.
        error if error.contains('…') && !error.contains(char::is_alphanumeric) => format!(
            "{sentence} The most common error, in jobs of kind {kind:?}, is only a number, an id or an address."
        ),
        error => format!("{sentence} The most common error, in jobs of kind {kind:?}: {error}."),
    }
}

/// The severity and the percentage of so many failures, if they are worth reporting.
fn grade(failures: i64, attempts: i64) -> Option<(Severity, i64)> {
    let percent = failures.saturating_mul(100).checked_div(attempts)?;
    let (severity, ..) =
        THRESHOLDS.into_iter().find(|(_, least, share)| failures >= *least && percent >= *share)?;
    Some((severity, percent))
}

/// What has become of a queue's retries.
#[derive(Clone, Copy, Debug)]
enum Retries {
    Pending,
    /// No job is retryable.
    Gone,
    /// The problem is over: no job is available or running either.
    Over,
}

/// Changes a finding's command if no job is retryable, and turns the finding into a note if its retries are over. An idle queue
/// sends no later report that would end the finding.
///
/// # Errors
/// The connection is lost. If the queue cannot be counted for another reason, that is logged and the finding stands.
pub(super) async fn check_retries(client: &Client, finding: &mut Finding) -> Result<(), Error> {
    let queue = finding.subject.as_str();
    let check = retries(client, queue, finding.ends_with_retries);
    let checked = match tokio::time::timeout(CHECK_WITHIN, check).await {
        Ok(Err(error)) if error.is_connection() => return Err(error),
        Ok(checked) => checked.map_err(|error| format!("{error:#}")),
        Err(elapsed) => Err(elapsed.to_string()),
    };
    if let Err(error) = &checked {
        tracing::warn!(queue, error, "could not check whether a failing queue is idle");
    }
    match checked {
        Ok(Retries::Pending) | Err(_) => {}
        Ok(Retries::Gone) => {
            finding.mend = finding.command_without_retries.take().or(finding.mend.take());
        }
        Ok(Retries::Over) => {
            let unquoted = finding.quote.as_mut().map(|(_, sentence)| sentence);
            for sentence in unquoted.into_iter().chain([&mut finding.sentence]) {
                sentence.push_str(" The queue is idle now, and no retry is pending.");
            }
            (finding.severity, finding.mend) = (Severity::Note, None);
        }
    }
    Ok(())
}

async fn retries(client: &Client, queue: &str, may_be_over: bool) -> Result<Retries, Error> {
    // During an outage, finding one retry is much cheaper than counting.
    let jobs = JobFilter::of_queue(QueueName::existing(queue)?);
    if !client
        .list(ListFilter { jobs, ..ListFilter::newest(JobState::Retryable, 1) })
        .await?
        .is_empty()
    {
        return Ok(Retries::Pending);
    }
    if !may_be_over {
        return Ok(Retries::Gone);
    }
    let counts = client.counts(queue).await?;
    let is_idle = [counts.available, counts.running, counts.retryable] == [0; 3];
    Ok(if is_idle { Retries::Over } else { Retries::Gone })
}
