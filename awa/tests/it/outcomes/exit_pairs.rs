//! Every pair of ways in which an attempt can end, in both orders, with the second one at each statement of the first:
//! one of them ends it, the other is told that it came too late, and the counts are exact.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa::tokio_postgres::Client;
use awa::{CancelOutcome, JobState};
use awa_core::ops::{
    Cancel, Claim, ClaimOutcome, Close, CommitAttempt, DeleteCompleted, DeleteOutcome, Finish,
    Finished, ForceCancel, RequestCancels, Rescue, RescueSilent,
};
use awa_core::{
    CancelRequest, ClaimedJob, Operation, SilentWorker, Span, Window, WorkerId, limits,
};

use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to, job};

const HOUR: Span = Span::from_secs(3600);
const WORKER: WorkerId = WorkerId(7);

/// A way out of an attempt, or an operator's attempt at one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exit {
    Complete,
    /// Together with a row of its handler's own.
    Commit,
    Fail,
    Retry,
    Snooze,
    HandBack,
    PastDeadline,
    SilentWorker,
    /// By force, after a request that its worker didn't hear.
    Force,
    /// Of the job: it can't be cancelled while it runs, but once it is back in its lane.
    Cancel,
    /// Of the job: it can be deleted once it is complete.
    Delete,
}

impl Exit {
    const ALL: [Self; 11] = [
        Self::Complete,
        Self::Commit,
        Self::Fail,
        Self::Retry,
        Self::Snooze,
        Self::HandBack,
        Self::PastDeadline,
        Self::SilentWorker,
        Self::Force,
        Self::Cancel,
        Self::Delete,
    ];

    fn ends_attempts(self) -> bool {
        !matches!(self, Self::Cancel | Self::Delete)
    }
}

/// An exit under way, one statement at a time.
enum Leaving {
    Reports(Finish, Stepwise<Close>),
    Commit(Stepwise<CommitAttempt>),
    PastDeadline(Stepwise<Rescue>),
    Silent(Stepwise<RescueSilent>),
    Force(Stepwise<ForceCancel>),
    Cancel(Stepwise<Cancel>),
    Delete(Stepwise<DeleteCompleted>),
}

/// Does the same to the operation that is under way, whichever it is.
macro_rules! each {
    ($leaving:expr, $operation:ident => $do:expr) => {
        match $leaving {
            Leaving::Reports(_, $operation) => $do,
            Leaving::Commit($operation) => $do,
            Leaving::Force($operation) => $do,
            Leaving::PastDeadline($operation) => $do,
            Leaving::Silent($operation) => $do,
            Leaving::Cancel($operation) => $do,
            Leaving::Delete($operation) => $do,
        }
    };
}

impl Leaving {
    async fn begin(sql: Arc<Client>, bench: &Bench, exit: Exit, job: &ClaimedJob) -> Self {
        let finished = match exit {
            Exit::Complete => Finished::completed(job),
            Exit::Commit => return Self::Commit(commit(sql, bench, job).await),
            Exit::Fail => Finished::failed_for_good(job, b"broken"),
            Exit::Retry => Finished::failed(job, b"broken", Some(HOUR)),
            Exit::Snooze => Finished::snoozed(job, HOUR),
            Exit::HandBack => Finished::handed_back(job, "stopped"),
            Exit::PastDeadline => {
                return Self::PastDeadline(
                    Stepwise::on(sql, bench, Rescue::new(100).unwrap()).await,
                );
            }
            Exit::SilentWorker => {
                let silent = silent_worker(bench).await;
                let rescue = RescueSilent::new(silent, 100).unwrap();
                return Self::Silent(Stepwise::on(sql, bench, rescue).await);
            }
            Exit::Force => {
                let (receipt, now) = (job.receipt, Span::ZERO);
                let requests = vec![CancelRequest { receipt, grace: now, force_in: now }];
                return Self::Force(Stepwise::on(sql, bench, ForceCancel { requests }).await);
            }
            Exit::Cancel => {
                return Self::Cancel(Stepwise::on(sql, bench, Cancel::new(job.receipt.job)).await);
            }
            Exit::Delete => {
                let delete = DeleteCompleted::new(job.receipt.job);
                return Self::Delete(Stepwise::on(sql, bench, delete).await);
            }
        };
        let plan = Finish::new(vec![finished]);
        let first = plan.next().unwrap();
        Self::Reports(plan, Stepwise::on(sql, bench, first).await)
    }

    /// Runs the next statement; false if none is left.
    async fn step(&mut self) -> bool {
        async fn step<O: Operation + Clone>(operation: &mut Stepwise<O>) -> bool {
            let is_left = operation.next().is_some();
            if is_left {
                operation.step().await.unwrap();
            }
            is_left
        }
        each!(self, operation => step(operation).await)
    }

    fn pid(&self) -> i32 {
        each!(self, operation => operation.pid())
    }

    /// Runs the rest, and says whether it ended the attempt, or did what it does to a job.
    async fn finish(self, bench: &Bench) -> bool {
        match self {
            Self::Reports(mut plan, mut operation) => {
                plan.take(operation.finish().await.unwrap().unwrap());
                while let Some(next) = plan.next() {
                    plan.take(bench.client.run(next).await.unwrap().unwrap());
                }
                let outcome = plan.into_outcome();
                assert_eq!(
                    (outcome.closed.len() + outcome.stale.len(), outcome.left.len()),
                    (1, 0)
                );
                outcome.stale.is_empty()
            }
            Self::Commit(mut operation) => operation.finish().await.unwrap().unwrap(),
            Self::Force(mut operation) => !operation.finish().await.unwrap().unwrap().is_empty(),
            Self::PastDeadline(mut operation) => {
                !operation.finish().await.unwrap().unwrap().closed.is_empty()
            }
            Self::Silent(mut operation) => {
                !operation.finish().await.unwrap().unwrap().closed.is_empty()
            }
            Self::Cancel(mut operation) => {
                operation.finish().await.unwrap().unwrap() == CancelOutcome::Cancelled
            }
            Self::Delete(mut operation) => {
                operation.finish().await.unwrap().unwrap() == DeleteOutcome::Deleted
            }
        }
    }
}

/// A handler's transaction with a row of its own.
async fn commit(sql: Arc<Client>, bench: &Bench, job: &ClaimedJob) -> Stepwise<CommitAttempt> {
    let leaving = Stepwise::on(sql, bench, CommitAttempt::new(job, Some(WORKER))).await;
    // As the driver ends the handler's part (sqlgen/sql/session/EndOwn.sql).
    let own =
        format!("insert into S.own values ({}); set local awa.ending = 'on'", job.receipt.job);
    leaving.sql.batch_execute(&bench.spelled(&own)).await.unwrap();
    leaving
}

async fn silent_worker(bench: &Bench) -> SilentWorker {
    let worker = "select extract(epoch from beat_at) * 1000000 from S.workers";
    SilentWorker {
        worker: WORKER,
        beat_at: awa::Instant::from_unix_us(bench.number(worker).await),
        silent_for: HOUR,
        host: "somewhere".to_owned(),
        process: 1,
    }
}

/// Claims the next job for the silent worker, with a deadline that has passed.
async fn claimed(bench: &Bench) -> ClaimedJob {
    let (lane, deadline) = (bench.lane().await, Some(Span::from_us(1)));
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, deadline).unwrap();
    match bench.client.run(claim.by(WORKER)).await.unwrap().unwrap() {
        ClaimOutcome::Claimed { mut jobs, .. } => jobs.pop().unwrap(),
        other => panic!("{other:?}"),
    }
}

/// Runs `second` when `first` has run so many statements. Gives whether each did something; `None`: `first`
/// has fewer statements.
async fn race(
    bench: &Bench,
    connections: &[Arc<Client>; 2],
    [first, second]: [Exit; 2],
    job: &ClaimedJob,
    statements: usize,
) -> Option<[bool; 2]> {
    let mut one = Leaving::begin(Arc::clone(&connections[0]), bench, first, job).await;
    for _ in 0..statements {
        if !one.step().await {
            one.finish(bench).await;
            return None;
        }
    }
    let other = Leaving::begin(Arc::clone(&connections[1]), bench, second, job).await;
    let waits = format!(
        "select count(*) from pg_stat_activity where pid = {} and {} = any (pg_blocking_pids(pid))",
        other.pid(),
        one.pid()
    );
    let mut other = Box::pin(other.finish(bench));
    // Until the second one is over, or waits for the first.
    let is_over = tokio::select! {
        did = &mut other => Some(did),
        () = bench.until(&waits, |n| n > 0) => None,
    };
    // An end may take two transactions, and the other one may be between them.
    let (one, other) = tokio::join!(one.finish(bench), async {
        match is_over {
            Some(did) => did,
            None => other.await,
        }
    });
    Some([one, other])
}

/// The exact counts, without those that are zero.
async fn counts(bench: &Bench) -> BTreeMap<&'static str, i64> {
    let counts = bench.client.counts("q").await.unwrap();
    counts.named().into_iter().filter(|(_, count)| *count > 0).collect()
}

/// H11, H12, H14, H15, R026-08, R026-28: each exit is interrupted by a completion. The module `slow` tries every pair.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn one_exit_ends_an_attempt_and_the_other_is_told() {
    race_all(&Exit::ALL.map(|exit| [exit, Exit::Complete])).await;
}

async fn race_all(pairs: &[[Exit; 2]]) {
    let bench = Bench::new().await;
    bench
        .execute(
            "insert into S.workers (worker_id, beat_at, process_id, host, version, queues, kinds)
             values (7, now() - interval '1 hour', 1, 'somewhere', '1', '{q}', '{*}');
             create table S.own (job_id bigint)",
        )
        .await;
    let (mut settled, mut races) = (BTreeMap::new(), 0);
    let connections = [connect_to(&bench).await, connect_to(&bench).await].map(Arc::new);
    for &pair in pairs {
        for statements in 0.. {
            println!("{pair:?} after {statements} statements");
            let id = bench.client.enqueue(job(1)).await.unwrap();
            let claimed = claimed(&bench).await;
            assert_eq!(claimed.receipt.job, id);
            if pair.contains(&Exit::Force) {
                let request = RequestCancels { jobs: vec![id], grace: Span::ZERO };
                bench.client.run(request).await.unwrap().unwrap();
            }
            let did = race(&bench, &connections, pair, &claimed, statements).await;
            let at = format!("{pair:?} after {statements} statements: {did:?}");

            if let Some(did) = did {
                races += 1;
                let ended = pair.iter().zip(did).filter(|(exit, did)| exit.ends_attempts() && *did);
                let may_end = pair.iter().any(|exit| exit.ends_attempts());
                assert_eq!(ended.count(), usize::from(may_end), "{at}");
                let closures = format!(
                    "select (select count(*) from S.lease_claim_closure_batches where receipts @> {0}::bigint)
                          + (select count(*) from S.lease_claim_closures where receipt_id = {0})",
                    claimed.receipt.id().0
                );
                assert_eq!(bench.number(&closures).await, i64::from(may_end), "{at}");
                let committed =
                    pair.iter().zip(did).any(|(exit, did)| *exit == Exit::Commit && did);
                let own = format!("select count(*) from S.own where job_id = {}", id.0);
                assert_eq!(bench.number(&own).await, i64::from(committed), "{at}");
            }
            // The job is in one place, and the counts say so.
            let state = || async { bench.client.load(id).await.unwrap().map(|job| job.state) };
            let mut expected: BTreeMap<&str, i64> = settled.clone();
            if let Some(state) = state().await {
                *expected.entry(state.as_str()).or_default() += 1;
            }
            assert_eq!(counts(&bench).await, expected, "{at}");

            match state().await {
                Some(JobState::Available) => bench.complete(1).await,
                Some(JobState::Running) => {
                    bench.finish(vec![Finished::completed(&claimed)]).await;
                }
                Some(_) | None => {}
            }
            if let Some(state) = state().await {
                *settled.entry(state.as_str()).or_default() += 1;
            }
            if did.is_none() {
                break;
            }
        }
    }
    assert!(races > 3 * pairs.len(), "{races} races");
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn every_pair_of_exits_ends_an_attempt_once() {
        race_all(&Exit::ALL.map(|one| Exit::ALL.map(|other| [one, other])).concat()).await;
    }
}
