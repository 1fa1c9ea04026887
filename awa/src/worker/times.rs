//! Counts how long attempts run, how long their jobs waited and how they ended, and reports that to the server, where operators see it.
//!
//! A report follows a heartbeat, once a minute at most and only if a job ran, in a transaction of its own on the client's connections: so it
//! can't hold a heartbeat up. Without an answer it is sent again a minute later with the same number, and counted once. A worker that is killed
//! takes the times of its last minute with it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::ask::{ReportAttempts, WaitBriefly};
use awa_driver::core::{Ending, JobTimes, KindOutcomes, KindTimes, QueueName, WorkerId};
use tokio::sync::watch;

use crate::catch_panic::operate;
use crate::client::Client;
use crate::error_pattern::reported_pattern;
use crate::job::held::HeldJob;

/// Heartbeats between two reports at least: a minute.
const BEATS: u32 = 12;
/// Kinds that a report names. Others are counted together for each queue: kinds come from outside, so their number must be bounded.
const KINDS_MAX: usize = 100;

/// The times of a worker's attempts since its last report.
#[derive(Debug, Default)]
pub(crate) struct Times {
    new: Mutex<Counted>,
    report: tokio::sync::Mutex<Report>,
}

/// The last report. It is empty once the server has it.
#[derive(Debug, Default)]
struct Report {
    number: i64,
    span: Duration,
    of: Vec<(KindTimes, KindOutcomes)>,
}

#[derive(Debug, Default)]
struct Counted {
    /// When the first job was counted.
    since: Option<tokio::time::Instant>,
    /// By queue and kind, ascending.
    kinds: Vec<(KindTimes, KindOutcomes)>,
}

impl Counted {
    /// The counts of a kind. Allocates only for the first job of a kind since the last report.
    fn of(&mut self, queue: &str, kind: &str) -> &mut (KindTimes, KindOutcomes) {
        let place = match self.find(queue, kind) {
            Ok(place) => place,
            Err(place) if self.kinds.len() < KINDS_MAX => self.insert(place, queue, kind),
            Err(_) => match self.find(queue, KindTimes::OTHERS) {
                Ok(place) => place,
                Err(place) => self.insert(place, queue, KindTimes::OTHERS),
            },
        };
        &mut self.kinds[place]
    }

    fn find(&self, queue: &str, kind: &str) -> Result<usize, usize> {
        self.kinds.binary_search_by(|(known, _)| (&*known.queue, &*known.kind).cmp(&(queue, kind)))
    }

    fn insert(&mut self, place: usize, queue: &str, kind: &str) -> usize {
        let (queue, kind) = (queue.to_owned(), kind.to_owned());
        let times = KindTimes { queue, kind, times: JobTimes::default() };
        self.kinds.insert(place, (times, KindOutcomes::default()));
        self.since.get_or_insert_with(tokio::time::Instant::now);
        place
    }
}

impl Times {
    fn counted(&self) -> MutexGuard<'_, Counted> {
        self.new.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts how long the jobs of a claim had been due `at` its time.
    pub(super) fn claimed(&self, queue: &QueueName, jobs: &[HeldJob]) {
        let mut new = self.counted();
        for job in jobs {
            new.of(queue.as_str(), &job.kind).0.times.wait.add(job.claimed_at.since(job.run_at));
        }
    }

    /// Counts how long a handler ran.
    pub(super) fn ran(&self, queue: &QueueName, kind: &str, ran: Duration) {
        self.counted().of(queue.as_str(), kind).0.times.run.add(ran.into());
    }

    /// Counts a success or a failure. Other outcomes say nothing about a queue's health.
    pub(super) fn ended(&self, queue: &str, kind: &str, ending: &Ending, detail: Option<&str>) {
        let (error, is_final) = match ending {
            Ending::Completed => return self.counted().of(queue, kind).1.completed += 1,
            Ending::Retry { error, .. } => (reported_pattern(detail.unwrap_or(error)), false),
            Ending::Failed { error } => (reported_pattern(detail.unwrap_or(error)), true),
            Ending::Snooze { .. } | Ending::Cancelled { .. } => return,
        };
        let mut counted = self.counted();
        let (_, outcomes) = counted.of(queue, kind);
        *if is_final { &mut outcomes.failed } else { &mut outcomes.retried } += 1;
        outcomes.count_error(error);
    }

    /// Counts a retry that follows a new checkpoint. Its error is not counted, which tells the doctor that the job is making progress.
    pub(super) fn retried_with_progress(&self, queue: &str, kind: &str) {
        self.counted().of(queue, kind).1.retried += 1;
    }

    /// Counts a failed try of a step, apart from the attempts.
    pub(super) fn try_failed(&self, queue: &str, kind: &str, step: &str, error: &str) {
        let error = reported_pattern(&format!("step {step:?}: {error}"));
        self.counted().of(queue, kind).1.count_try_error(error);
    }

    /// Reports what is new after a heartbeat was `confirmed`, until no more heartbeats are sent.
    pub(super) async fn report_with(
        self: Arc<Self>,
        client: Client,
        worker: WorkerId,
        mut confirmed: watch::Receiver<tokio::time::Instant>,
    ) {
        let every = Duration::from(client.heartbeats().beat_every) * BEATS;
        let mut next = tokio::time::Instant::now();
        while confirmed.changed().await.is_ok() {
            let now = tokio::time::Instant::now();
            if now >= next && self.report(&client, worker).await {
                next = now + every;
            }
        }
    }

    /// Sends the last report again if it had no answer, or a new one. `false`: there is nothing to report.
    pub(super) async fn report(&self, client: &Client, worker: WorkerId) -> bool {
        let mut report = self.report.lock().await;
        if report.of.is_empty() {
            let Counted { since, kinds } = std::mem::take(&mut *self.counted());
            (report.span, report.of) = (since.map_or(Duration::ZERO, |at| at.elapsed()), kinds);
            report.number += i64::from(!report.of.is_empty());
        }
        if report.of.is_empty() {
            return false;
        }
        let (number, span, of) = (report.number, report.span.into(), report.of.clone());
        let store =
            client.run_settled((WaitBriefly, ReportAttempts { worker, report: number, span, of }));
        match operate("report run and waiting times", store).await {
            Ok(((), ())) => report.of.clear(),
            Err(error) => client.log_failed("reporting run and waiting times", &error),
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kinds without a name of their own are counted for their queue, whichever queue came first.
    #[test]
    fn no_job_is_left_out_for_its_kind() {
        let (times, second) = (Times::default(), Duration::from_secs(1));
        let [first, other] = ["a", "b"].map(|queue| QueueName::new(queue).unwrap());
        (0..1_000).for_each(|n| times.ran(&first, &format!("kind {n}"), second));
        (0..10).for_each(|n| times.ran(&other, &format!("kind {n}"), second));
        let counted: Vec<_> =
            times.counted().kinds.iter().map(|(known, _)| known.clone()).collect();
        assert!(counted.is_sorted() && counted.len() == KINDS_MAX + 2);
        let of = |queue| counted.iter().filter(move |known| known.queue == queue);
        assert_eq!(of("a").map(|known| known.times.run.count()).sum::<u64>(), 1_000);
        assert_eq!(of("b").map(|known| known.times.run.count()).sum::<u64>(), 10);
    }
}
