//! What the counts of queues show: impossible numbers, and failed jobs. Unlike the workers' reports, the counts include
//! rescued jobs, and last as long as the jobs do.

use awa_driver::Error;
use awa_driver::core::{SchemaName, thousands};

use super::failing::grade;
use super::finding::{Finding, Problem, Severity};
use super::words::{Command, counted, one_line};
use crate::client::{Client, QueueStatus};

/// A queue that has failed jobs.
struct Failed<'a> {
    queue: &'a str,
    failed: i64,
    /// The jobs that it has ever finished, except for the cancelled jobs that are still stored.
    finished: i64,
}

/// Reports no failed jobs of a queue whose failures are in a warning among `earlier`.
pub(super) async fn check(client: &Client, earlier: &[Finding]) -> Result<Vec<Finding>, Error> {
    let schema = client.sql().schema();
    let queues = client.queues().await?;
    let mut found = Vec::from_iter(queues.iter().filter_map(|status| miscounted(schema, status)));
    let mut below_thresholds = Vec::new();
    for of in queues.iter().filter_map(failed).filter(|of| !is_reported(of.queue, earlier)) {
        if grade(of.failed, of.finished).is_some() {
            found.push(high_share(schema, &of));
        } else {
            below_thresholds.push(of);
        }
    }
    found.extend(note(schema, &below_thresholds));
    Ok(found)
}

fn miscounted(schema: &SchemaName, status: &QueueStatus) -> Option<Finding> {
    let queue = status.queue.as_str();
    let wrong = status.counts.as_ref().err()?;
    let sentence = format!(
        "The counts of queue {queue:?} are wrong: {}.",
        one_line(&wrong.to_string()).trim_end_matches('.')
    );
    let finding = Finding::new(Problem::CountsWrong, Severity::Warning, queue, sentence);
    Some(finding.mended_by(Command::new(schema, "rebuild-counts")))
}

fn failed(status: &QueueStatus) -> Option<Failed<'_>> {
    let counts = status.counts.as_ref().ok().filter(|counts| counts.failed > 0)?;
    // Successes are pruned long before failures, so the stored jobs alone would make any queue look bad.
    let finished = counts.completed + counts.failed + counts.pruned_other + counts.pruned_failed;
    Some(Failed { queue: status.queue.as_str(), failed: counts.failed, finished })
}

fn is_reported(queue: &str, found: &[Finding]) -> bool {
    found.iter().any(|finding| {
        matches!(finding.problem, Problem::AttemptsFail | Problem::FailuresExpire)
            && finding.severity > Severity::Note
            && finding.subject == queue
    })
}

fn high_share(schema: &SchemaName, of: &Failed<'_>) -> Finding {
    let sentence = format!(
        "In queue {:?}, {} of {} have failed. Retry or discard them.",
        of.queue,
        thousands(of.failed),
        counted(of.finished, "finished job")
    );
    Finding::new(Problem::JobsFailed, Severity::Warning, of.queue, sentence)
        .mended_by(Command::new(schema, "list --state=failed").option("queue", of.queue))
}

/// One note covers all these queues, because most busy queues have a few failed jobs.
fn note(schema: &SchemaName, queues: &[Failed<'_>]) -> Option<Finding> {
    let worst = queues.iter().max_by_key(|of| of.failed)?;
    let mut sentence =
        format!("Queue {:?} has {}.", worst.queue, counted(worst.failed, "failed job"));
    let mut list = Command::new(schema, "list --state=failed");
    if queues.len() == 1 {
        list = list.option("queue", worst.queue);
    } else {
        let all: i64 = queues.iter().map(|of| of.failed).sum();
        sentence += &format!(
            " Another {} failed in {}.",
            thousands(all - worst.failed),
            counted(queues.len() as i64 - 1, "other queue")
        );
    }
    Some(Finding::new(Problem::JobsFailed, Severity::Note, worst.queue, sentence).mended_by(list))
}
