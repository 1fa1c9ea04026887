//! Compares a failing queue's reports with its jobs, because an idle queue sends no later report that would show a repair.

use std::collections::BTreeMap;

use awa_driver::Error;
use awa_driver::core::{Instant, JobFilter, JobState, QueueName};

use super::CHECK_WITHIN;
use super::failing::{grade, with_error};
use super::finding::{Finding, Severity};
use crate::client::Client;
use crate::error_pattern::reported_pattern;
use crate::jobs::Selection;

/// The number of retryable and failed jobs from which on the reports are taken as they are.
const JOBS_MAX: u16 = 200;
/// Reports are dated when they are stored, which is a minute late if they had to be sent again.
pub(super) const REPORT_DELAY_US: i64 = 90_000_000;

/// What workers reported about the attempts of a failing queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reported {
    pub(super) attempts: i64,
    pub(super) completed: i64,
    /// Permanent failures.
    pub(super) failed: i64,
    pub(super) since_us: i64,
    /// Whether the retention period covers all those failures, so that none was pruned.
    pub(super) are_retained: bool,
    /// The most frequent error.
    pub(super) error: String,
    /// The command that lists the retryable jobs.
    pub(super) list_retryable: String,
    /// The command for a queue without retryable jobs.
    pub(super) list_failed: String,
}

/// Updates a finding about failed attempts with what has been repaired since.
///
/// # Errors
/// The connection is lost. If the queue cannot be read for another reason, that is logged and the finding remains.
pub(super) async fn check(client: &Client, finding: &mut Finding) -> Result<(), Error> {
    let Some(reported) = finding.reported.take() else { return Ok(()) };
    let error = match tokio::time::timeout(CHECK_WITHIN, update(client, finding, reported)).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(error)) if error.is_connection() => return Err(error),
        Ok(Err(error)) => format!("{error:#}"),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(
        queue = finding.subject,
        error,
        "could not check whether a failing queue is idle"
    );
    Ok(())
}

async fn update(client: &Client, finding: &mut Finding, reported: Reported) -> Result<(), Error> {
    let queue = JobFilter::of_queue(QueueName::existing(&finding.subject)?);
    let mut errors = last_errors(client, JobState::Retryable, queue.clone()).await?;
    let retries = errors.len();
    if retries == 0 {
        finding.mend = Some(reported.list_failed);
    }
    if reported.failed > 0 && errors.len() < JOBS_MAX.into() {
        let since = Some(Instant::from_unix_us(reported.since_us - REPORT_DELAY_US));
        errors.extend(last_errors(client, JobState::Failed, JobFilter { since, ..queue }).await?);
        if retries > 0 && errors.len() == retries {
            finding.mend = Some(reported.list_retryable);
        }
    }
    let is_complete = errors.len() < JOBS_MAX.into();
    let is_repaired = is_complete && errors.iter().all(|(_, error)| *error != reported.error);
    // Failed jobs also disappear when they are discarded, so each repair must be matched by a success.
    let gone = if is_complete && reported.are_retained {
        reported.failed - errors.len() as i64
    } else {
        0
    };
    let still_failed = reported.failed - gone.min(reported.completed).max(0);
    let is_over = retries == 0 && grade(still_failed, reported.attempts).is_none();
    // During an outage, listing a few jobs is much cheaper than counting.
    if !is_over && !is_repaired {
        return Ok(());
    }
    let counts = client.counts(&finding.subject).await?;
    if counts.available + counts.running > 0 {
        return Ok(());
    }
    if is_repaired && let Some((kind, error)) = most_common(errors) {
        let unquoted = finding.without_quote().to_owned();
        finding.sentence = with_error(&unquoted, "remaining error", &kind, &error);
        finding.quote = Some((kind, unquoted));
    }
    if is_over && counts.retryable == 0 {
        let unquoted = finding.quote.as_mut().map(|(_, sentence)| sentence);
        for sentence in unquoted.into_iter().chain([&mut finding.sentence]) {
            sentence.push_str(" The queue is idle now, and no retry is pending.");
        }
        finding.severity = Severity::Note;
        finding.mend = None;
    }
    Ok(())
}

/// The kind and the error pattern of each of the newest jobs. Both are empty for an unreadable job.
async fn last_errors(
    client: &Client,
    state: JobState,
    jobs: JobFilter,
) -> Result<Vec<(String, String)>, Error> {
    let listing = client.jobs(Selection::from(jobs).state(state)).list(JOBS_MAX).without_args();
    let errors = listing.await?.into_iter().map(|job| {
        job.map(|job| (job.row.kind, reported_pattern(&job.row.last_error.unwrap_or_default())))
    });
    Ok(errors.map(Result::unwrap_or_default).collect())
}

fn most_common<T: Ord>(values: Vec<T>) -> Option<T> {
    let mut counts = BTreeMap::<T, usize>::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(value, _)| value)
}
