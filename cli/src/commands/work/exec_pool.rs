//! State that all attempts of `awa work` share: the command, and the orders to stop. And the summary of how
//! attempts ended.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use awa::{Attempt, Failure, WorkerStats};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::exec::{self, Again, Delay, Program, SHORTAGE_PAUSE, Verdict};
use super::output::Outputs;
use super::results::{self, Results};
use super::reuse::{Processes, SharedProcesses};
use crate::draw::shown_lines;
use crate::log;
use crate::wording::counted;

/// The reason for handing an attempt back at once, before the shutdown's limit for handlers.
const AT_ONCE: &str = "the worker was told to stop at once";
/// The reason for handing an attempt back whose command was ended together with the worker.
const WITH_THE_WORKER: &str = "a signal ended the command while the worker was told to stop";
/// Time within which a service manager that signals all processes reaches the worker after the
/// command.
const TOLD_WITHIN: Duration = Duration::from_secs(5);

/// How jobs get to the command's processes.
pub(super) enum Mode {
    ProcessPerJob(Results),
    InTurn(Processes, Results),
    Shared(Box<SharedProcesses>),
}

pub(super) struct ExecPool {
    pub(super) program: Program,
    pub(super) mode: Mode,
    pub(super) outputs: Outputs,
    /// Attempts whose command could not be run.
    pub(super) not_run: AtomicU64,
    /// Turns true when the worker is told to stop.
    pub(super) stopping: watch::Sender<bool>,
    /// Turns true when commands must be killed and their jobs handed back.
    pub(super) hurry: watch::Sender<bool>,
    /// Whether it was reported that this host can't start more commands.
    pub(super) said_short: AtomicBool,
}

impl ExecPool {
    pub(super) async fn attempt(&self, attempt: Attempt) -> Result<(), Failure> {
        let mut hurry = self.hurry.subscribe();
        let verdict = tokio::select! {
            biased;
            _ = hurry.wait_for(|hurry| *hurry) => None,
            verdict = self.run(&attempt) => Some(verdict),
        };
        match verdict {
            // The worker cancels a job that is to be cancelled after any failure that could be tried again.
            None if attempt.is_cancel_requested() => Err(Failure::retry(AT_ONCE)),
            None => self.hand_back(&attempt, AT_ONCE).await,
            Some(verdict) => self.outcome(&attempt, verdict).await,
        }
    }

    async fn outcome(&self, attempt: &Attempt, verdict: Verdict) -> Result<(), Failure> {
        match verdict {
            Verdict::Completed => Ok(()),
            Verdict::TryAgain(why) => Err(Failure::retry(why)),
            Verdict::Stopped => Err(Failure::stopped()),
            Verdict::Overdue(why) => Err(Failure::overdue(&why)),
            Verdict::Released(_) if attempt.is_cancel_requested() => Err(Failure::stopped()),
            Verdict::Released(why) => release(attempt, why).await,
            Verdict::Later { again, pauses_group, pauses_queue } => {
                let failure = match again {
                    Again::Retry { why, detail, delay } => retry(why, &delay).with_detail(detail),
                    Again::Snooze(delay) => Failure::snooze(delay),
                };
                let failure = if pauses_group { failure.for_group() } else { failure };
                Err(if pauses_queue { failure.for_queue() } else { failure })
            }
            Verdict::Signalled(why) => {
                if may_run_again(attempt)
                    && !attempt.is_cancel_requested()
                    && self.is_stopping(attempt).await
                {
                    return self.hand_back(attempt, WITH_THE_WORKER).await;
                }
                Err(Failure::retry(why))
            }
            Verdict::NotRun(why) => {
                self.not_run.fetch_add(1, Ordering::Relaxed);
                // Another worker's host may have the command, or this one after a deploy.
                Err(Failure::unsupported(why))
            }
            Verdict::Failed(why, detail) => {
                let has_run = results::is_unstorable(attempt, &why);
                let failure = Failure::permanent(why).with_detail(detail);
                Err(if has_run { in_doubt(failure) } else { failure })
            }
            Verdict::Unknown(verdict) => {
                Box::pin(self.outcome(attempt, *verdict)).await.map_err(in_doubt)
            }
        }
    }

    /// Whether the worker is told to stop, now or within a moment: a signal to all processes of a
    /// service may reach the command first. Waits no longer than until the attempt's deadline.
    async fn is_stopping(&self, attempt: &Attempt) -> bool {
        let mut stopping = self.stopping.subscribe();
        let within = tokio::time::Instant::now() + TOLD_WITHIN;
        let limit = attempt.deadline().map_or(within, |deadline| deadline.min(within));
        tokio::time::timeout_at(limit, stopping.wait_for(|stopping| *stopping)).await.is_ok()
    }

    /// Runs the command. If the host is short of resources, the job loses no attempt: it waits
    /// until other commands have ended, or for its deadline.
    async fn run(&self, attempt: &Attempt) -> Verdict {
        if self.outputs.passes {
            // A command whose output fits in its pipe would otherwise never wait for a slow log.
            log::queue::room().await;
        }
        let (reused, results) = match &self.mode {
            Mode::ProcessPerJob(results) => (None, results),
            Mode::InTurn(processes, results) => (Some(processes), results),
            Mode::Shared(processes) => return processes.run(attempt, &self.stopping).await,
        };
        let write = |lines: &[u8]| self.outputs.write(Some(attempt), lines);
        let output: Option<exec::Output<'_>> = self.outputs.is_wanted().then_some(&write);
        loop {
            if let Err(error) = results.check() {
                return Verdict::NotRun(format!("the directory for results is unusable: {error}"));
            }
            let error = if let Some(reused) = reused {
                match reused.run(&self.program, attempt, results, output).await {
                    Ok(verdict) => return verdict,
                    Err(error) => error,
                }
            } else {
                let result = results.file();
                match exec::start(&self.program, attempt, &result, output.is_some()) {
                    Ok((child, group)) => {
                        let verdict = exec::hand(child, group, attempt, output).await;
                        return result.collect(attempt, verdict);
                    }
                    Err(error) => error,
                }
            };
            if !exec::is_shortage(&error) {
                return Verdict::NotRun(format!("sh could not be started: {error}"));
            }
            self.say_short(&error);
            tokio::time::sleep(SHORTAGE_PAUSE).await;
        }
    }

    async fn hand_back(&self, attempt: &Attempt, why: &'static str) -> Result<(), Failure> {
        if !may_run_again(attempt) {
            return Err(Failure::unknown(why));
        }
        match attempt.client().hand_back(attempt, why).await {
            // The handler's result is ignored after that. If the attempt had ended before, the
            // result is refused as stale.
            Ok(_) => Err(Failure::retry(why)),
            Err(error) => {
                self.say(&format!("job {} could not be released yet: {error:#}", attempt.job()));
                // The worker hands the job back at the shutdown's limit for handlers.
                std::future::pending().await
            }
        }
    }

    fn say_short(&self, error: &std::io::Error) {
        if !self.said_short.swap(true, Ordering::Relaxed) {
            self.say(&format!("delaying a command that this host cannot start now: {error}"));
            self.say("a lower --concurrency avoids this; this message is not repeated");
        }
    }

    /// Prints a line to standard error, above the bar if there is one.
    pub(super) fn say(&self, text: &str) {
        eprintln!("awa: {}", shown_lines(text));
    }

    /// Whether the processes that jobs need can be expected to start.
    pub(super) fn can_start(&self) -> bool {
        match &self.mode {
            Mode::Shared(processes) => processes.can_start(),
            Mode::ProcessPerJob(_) | Mode::InTurn(..) => true,
        }
    }

    /// Waits until a program with a handshake has changed or no longer starts, and returns why.
    pub(super) async fn broken(&self) -> String {
        match &self.mode {
            Mode::Shared(processes) => processes.broken().await,
            Mode::ProcessPerJob(_) | Mode::InTurn(..) => std::future::pending().await,
        }
    }

    /// Tells idle processes to exit, and waits for them.
    pub(super) async fn close(&self) {
        match &self.mode {
            Mode::ProcessPerJob(_) => {}
            Mode::InTurn(processes, _) => processes.close().await,
            Mode::Shared(processes) => processes.close().await,
        }
    }
}

/// Whether interrupted work may be repeated without counting the attempt. A job with one attempt must not start twice.
pub(super) fn may_run_again(attempt: &Attempt) -> bool {
    attempt.max_attempts() > 1
}

fn retry(why: String, delay: &Delay) -> Failure {
    match *delay {
        Delay::DefaultBackoff => Failure::from_error(why),
        Delay::OwnBackoff(delay) => in_doubt(Failure::retry_after(why, delay)),
        Delay::Chosen(delay) => Failure::retry_after(why, delay),
    }
}

fn in_doubt(failure: Failure) -> Failure {
    Failure::unknown(failure.into_error())
}

/// Ends an attempt without counting it. A release makes the job available at once, but takes a
/// round trip; a snooze is what remains if the attempt has no time for that.
async fn release(attempt: &Attempt, why: &'static str) -> Result<(), Failure> {
    tokio::select! {
        biased;
        () = attempt.aborting() => {}
        released = attempt.client().hand_back(attempt, why) => if let Err(error) = released {
            tracing::warn!("job {} could not be released, and is snoozed: {error:#}", attempt.job());
        },
    }
    // Ignored after a release.
    Err(Failure::snooze(Duration::ZERO))
}

/// The numbers of a worker: how the attempts ended that it claimed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Summary {
    pub(super) stats: WorkerStats,
    /// Attempts whose command could not be run.
    pub(super) not_run: u64,
}

/// Failed attempts whose jobs have attempts left.
const fn retried(stats: &WorkerStats) -> u64 {
    stats.failed - stats.failed_for_good
}

/// The clause for jobs that were snoozed, had to wait or could not be run, if there are any.
fn deferred(stats: &WorkerStats) -> String {
    if stats.snoozed == 0 { String::new() } else { format!(", {} deferred", stats.snoozed) }
}

/// Attempts that have ended so far, without those handed back.
pub(super) const fn ended(stats: &WorkerStats) -> u64 {
    stats.completed + stats.failed + stats.snoozed + stats.cancelled
}

/// A short summary, shown during the work.
pub(super) fn brief(stats: &WorkerStats) -> String {
    let (completed, failed) = (stats.completed, stats.failed_for_good);
    format!("{completed} completed, {failed} failed, {} retried{}", retried(stats), deferred(stats))
}

impl Summary {
    pub(super) fn sentences(self) -> String {
        let Self { stats, not_run } = self;
        let mut text = format!(
            "Claimed {}: {} completed, {} failed, {} will be retried{}, {} cancelled, {} released.",
            counted(stats.claimed, "job"),
            stats.completed,
            stats.failed_for_good,
            retried(&stats),
            deferred(&stats),
            stats.cancelled,
            stats.handed_back
        );
        if not_run > 0 {
            text.push_str(&format!(
                " The command could not be run in {}.",
                counted(not_run, "attempt")
            ));
        }
        if stats.stale > 0 {
            text.push_str(&format!(
                " {} had no effect (already stored, or the job was rescued or force-cancelled).",
                counted(stats.stale, "result")
            ));
        }
        if stats.rejected > 0 {
            text.push_str(&format!(
                " The server refused to store {}: affected jobs are retried after their deadline.",
                counted(stats.rejected, "result")
            ));
        }
        text
    }

    pub(super) fn to_json(self) -> Value {
        let Self { stats, not_run } = self;
        json!({
            "claimed": stats.claimed,
            "completed": stats.completed,
            "failed": stats.failed_for_good,
            "retried": retried(&stats) + stats.snoozed,
            "cancelled": stats.cancelled,
            "handed_back": stats.handed_back,
            "stale": stats.stale,
            "rejected": stats.rejected,
            "not_run": not_run,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_claim_is_accounted_for() {
        let mut stats = WorkerStats::default();
        (stats.claimed, stats.completed, stats.cancelled) = (17, 5, 2);
        (stats.failed, stats.failed_for_good, stats.snoozed) = (3, 1, 2);
        (stats.handed_back, stats.stale) = (4, 1);
        let summary = Summary { stats, not_run: 0 };
        assert_eq!(
            summary.sentences(),
            "Claimed 17 jobs: 5 completed, 1 failed, 2 will be retried, 2 deferred, 2 cancelled, 4 released. \
             1 result had no effect (already stored, or the job was rescued or force-cancelled)."
        );
        assert_eq!(
            summary.to_json().to_string(),
            r#"{"cancelled":2,"claimed":17,"completed":5,"failed":1,"handed_back":4,"not_run":0,"rejected":0,"retried":4,"stale":1}"#
        );
        assert_eq!(
            (ended(&stats), brief(&stats)),
            (12, "5 completed, 1 failed, 2 retried, 2 deferred".to_owned())
        );
    }

    #[test]
    fn one_job_is_told_in_the_singular() {
        let mut stats = WorkerStats::default();
        (stats.claimed, stats.rejected) = (1, 1);
        assert_eq!(
            Summary { stats, not_run: 1 }.sentences(),
            "Claimed 1 job: 0 completed, 0 failed, 0 will be retried, 0 cancelled, 0 released. \
             The command could not be run in 1 attempt. \
             The server refused to store 1 result: affected jobs are retried after their deadline."
        );
    }
}
