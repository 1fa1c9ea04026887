//! Exact counts after every operation of a random history.

use std::collections::BTreeMap;
use std::time::Duration;

use awa::engine::ask::SetTrust;
use awa::engine::ops::{Finished, PruneOutcome};
use awa::engine::{ClaimedJob, Ring, Span};
use awa::{CancelOutcome, DeleteOutcome, JobId, JobState, QueueCounts, TerminalFilter};

use super::counts::{HOUR, IN_SQL};
use crate::common::{Bench, job};

/// The state that the test expects of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Is {
    In(JobState),
    PrunedOther,
    PrunedFailed,
    Gone,
}

/// The jobs of a random history, and the attempts that are open.
struct Books {
    bench: Bench,
    jobs: BTreeMap<JobId, Is>,
    open: Vec<ClaimedJob>,
    carried: i64,
    dice: u64,
}

impl Books {
    /// A number below `n`, the same in each run.
    fn roll(&mut self, n: usize) -> usize {
        self.dice ^= self.dice << 13;
        self.dice ^= self.dice >> 7;
        self.dice ^= self.dice << 17;
        (self.dice % n as u64) as usize
    }

    fn set(&mut self, job: JobId, state: JobState) {
        self.jobs.insert(job, Is::In(state));
    }

    /// Some job in one of these states.
    fn some(&mut self, states: &[JobState]) -> Option<JobId> {
        let fits = |is: &Is| matches!(is, Is::In(state) if states.contains(state));
        let found: Vec<_> =
            self.jobs.iter().filter(|(_, is)| fits(is)).map(|(job, _)| *job).collect();
        if found.is_empty() { None } else { Some(found[self.roll(found.len())]) }
    }

    fn expected(&self) -> QueueCounts {
        let mut counts = QueueCounts::default();
        for is in self.jobs.values() {
            let field = match is {
                Is::In(JobState::Available) => &mut counts.available,
                Is::In(JobState::Scheduled) => &mut counts.scheduled,
                Is::In(JobState::Retryable) => &mut counts.retryable,
                Is::In(JobState::Running) => &mut counts.running,
                Is::In(JobState::WaitingExternal) => &mut counts.waiting_external,
                Is::In(JobState::Completed) => &mut counts.completed,
                Is::In(JobState::Failed) => &mut counts.failed,
                Is::In(JobState::Cancelled) => &mut counts.cancelled,
                Is::PrunedOther => &mut counts.pruned_other,
                Is::PrunedFailed => &mut counts.pruned_failed,
                Is::Gone => continue,
            };
            *field += 1;
        }
        counts
    }

    async fn enqueue(&mut self) {
        let (n, delayed) = (1 + self.roll(3), self.roll(4) == 0);
        let mut jobs: Vec<_> = (0..n).map(|n| job(n as i64)).collect();
        if self.roll(3) == 0 {
            // Off the compact path, so that its success has a row of history.
            jobs = jobs.into_iter().map(|job| job.tag("general")).collect();
        }
        if delayed {
            jobs = jobs.into_iter().map(|job| job.run_in(HOUR)).collect();
        }
        let state = if delayed { JobState::Scheduled } else { JobState::Available };
        for id in self.bench.client.enqueue_many(jobs).await.unwrap() {
            self.set(id, state);
        }
    }

    async fn claim(&mut self) {
        let limit = 1 + self.roll(8) as i64;
        for claimed in self.bench.claim(limit).await {
            assert_eq!(self.jobs[&claimed.receipt.job], Is::In(JobState::Available));
            self.set(claimed.receipt.job, JobState::Running);
            self.open.push(claimed);
        }
    }

    async fn finish(&mut self) {
        let all = self.open.len();
        let n = if self.roll(3) > 0 { all } else { self.roll(all + 1) };
        let ending: Vec<_> = self.open.drain(..n).collect();
        let mut batch = Vec::new();
        for claimed in &ending {
            let (finished, state) = match self.roll(3) {
                0 => (Finished::failed_for_good(claimed, b"broken"), JobState::Failed),
                1 => {
                    let later = Some(Span::from_secs(3600));
                    (Finished::failed(claimed, b"again", later), JobState::Retryable)
                }
                _ => (Finished::completed(claimed), JobState::Completed),
            };
            batch.push(finished);
            self.set(claimed.receipt.job, state);
        }
        assert_eq!(self.bench.finish(batch).await.closed.len(), n);
    }

    async fn promote(&mut self) {
        let Some(job) = self.some(&[JobState::Scheduled, JobState::Retryable]) else { return };
        let due = format!("update S.deferred_jobs set run_at = now() where job_id = {}", job.0);
        self.bench.execute(&due).await;
        assert_eq!(self.bench.client.promote_due(10).await.unwrap(), 1);
        self.set(job, JobState::Available);
    }

    async fn cancel(&mut self) {
        let states = [JobState::Available, JobState::Scheduled, JobState::Retryable];
        let Some(job) = self.some(&states) else { return };
        assert_eq!(self.bench.client.cancel_waiting(job).await.unwrap(), CancelOutcome::Cancelled);
        self.set(job, JobState::Cancelled);
    }

    async fn retry(&mut self) {
        let Some(job) = self.some(&[JobState::Failed, JobState::Cancelled]) else { return };
        assert_eq!(self.bench.client.retry(job).await.unwrap().retried, [job]);
        self.set(job, JobState::Available);
    }

    async fn discard(&mut self) {
        let Some(job) = self.some(&[JobState::Failed]) else { return };
        let which = TerminalFilter::Jobs(vec![job]);
        assert_eq!(self.bench.client.discard_failed(which).await.unwrap().discarded, [job]);
        self.jobs.insert(job, Is::Gone);
    }

    async fn delete(&mut self) {
        let Some(job) = self.some(&[JobState::Completed]) else { return };
        let deleted = self.bench.client.delete_completed(job).await.unwrap();
        assert_eq!(deleted, DeleteOutcome::Deleted);
        self.jobs.insert(job, Is::Gone);
    }

    async fn rotate(&mut self) {
        let ring = Ring::ALL[self.roll(3)];
        self.bench.client.rotate(ring).await.unwrap();
    }

    /// Prunes a random sealed slot of a random ring, and notes the history that left the ring.
    async fn prune(&mut self) {
        let ring = if self.roll(3) > 0 { Ring::Queue } else { Ring::Claim };
        let sealed = self.bench.client.ring(ring).await.unwrap().sealed_oldest_first();
        if sealed.is_empty() {
            return;
        }
        let which = if self.roll(2) == 0 { 0 } else { self.roll(sealed.len()) };
        let slot = sealed[which].slot;
        let floor = if self.roll(3) == 0 { Duration::ZERO } else { HOUR };
        let outcome = self.bench.client.prune(ring, Some(slot), floor).await.unwrap();
        let retained = self.bench.texts("select job_id::text from S.terminal_jobs").await;
        let (mut other, mut failed) = (0, 0);
        for (job, is) in &mut self.jobs {
            let Is::In(state) = *is else { continue };
            if !state.is_terminal() || retained.contains(&job.0.to_string()) {
                continue;
            }
            let (now, count) = match state {
                JobState::Failed => (Is::PrunedFailed, &mut failed),
                _ => (Is::PrunedOther, &mut other),
            };
            *is = now;
            *count += 1;
        }
        assert!(floor.is_zero() || failed == 0, "a failure inside the floor is gone");
        match outcome {
            PruneOutcome::Pruned { carried_failed_rows, folded_failed, folded_other, .. } => {
                self.carried += carried_failed_rows;
                assert_eq!((folded_failed, folded_other), (failed, other));
            }
            PruneOutcome::SkippedActive { .. } => assert_eq!((failed, other), (0, 0)),
            outcome => panic!("{outcome}"),
        }
    }

    async fn operate(&mut self) -> &'static str {
        match self.roll(20) {
            0..=2 => (self.enqueue().await, "enqueue").1,
            3..=5 => (self.claim().await, "claim").1,
            6 | 7 | 18 => (self.finish().await, "finish").1,
            8 => (self.promote().await, "promote").1,
            9 => (self.cancel().await, "cancel").1,
            10 => (self.retry().await, "retry").1,
            11 => (self.discard().await, "discard").1,
            12 => (self.delete().await, "delete").1,
            13 => (self.rotate().await, "rotate").1,
            14 | 15 | 19 => (self.prune().await, "prune").1,
            16 => {
                self.bench.client.rollup().await.unwrap();
                "rollup"
            }
            _ if self.roll(2) == 0 => {
                self.bench.client.run(SetTrust { trusted: false }).await.unwrap().unwrap();
                "distrust"
            }
            _ => {
                self.bench.client.rebuild_counts().await.unwrap();
                "rebuild"
            }
        }
    }
}

/// H36, H28, R026-23, R032-16: after each operation of a random history, every one of the ten counts is what
/// the test's own books say, and with what was discarded and deleted they add up to what was enqueued.
/// At the end every job is found in the state that the books have.
#[tokio::test]
async fn every_count_is_exact_after_every_operation() {
    play(SEEDS[0], 50, &mut BTreeMap::new()).await;
}

const SEEDS: [u64; 2] = [0x9E37_79B9_7F4A_7C15, 0xD1B5_4A32_D192_ED03];

/// Plays one history, and counts its operations in `seen`.
async fn play(dice: u64, operations: u32, seen: &mut BTreeMap<&str, usize>) -> Books {
    let bench = Bench::new().await;
    let mut books = Books { bench, jobs: BTreeMap::new(), open: Vec::new(), carried: 0, dice };
    for n in 0..operations {
        let did = books.operate().await;
        *seen.entry(did).or_default() += 1;
        let counts = books.bench.client.counts("q").await.unwrap();
        assert_eq!(counts, books.expected(), "operation {n}: {did}");
        if n % 5 == 0 {
            let read = books.bench.spelled(IN_SQL);
            let in_sql: Vec<i64> = books.bench.sql.query_one(&read, &[]).await.unwrap().get(0);
            assert_eq!(in_sql, counts.named().map(|(_, n)| n), "operation {n}: {did}");
        }
        let gone = books.jobs.values().filter(|is| **is == Is::Gone).count() as i64;
        assert_eq!(counts.total() + gone, books.jobs.len() as i64);
    }
    for (job, is) in &books.jobs {
        let state = books.bench.client.load(*job).await.unwrap().map(|row| row.state);
        let expected = if let Is::In(state) = is { Some(*state) } else { None };
        assert_eq!(state, expected, "{job}");
    }
    books
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn every_count_is_exact_in_histories_with_every_operation() {
        let mut seen = BTreeMap::new();
        for dice in SEEDS {
            let books = play(dice, 250, &mut seen).await;
            let counts = books.expected();
            assert!(books.carried > 0 && counts.pruned_other > 0 && counts.pruned_failed > 0);
        }
        assert_eq!(seen.len(), 13, "{seen:?}");
    }
}
