//! Handlers that extend their deadline.

use std::time::Duration;

use awa::{
    Attempt, Client, ExtendError, Failure, JobId, JobRow, JobState, RunningWorker, SchemaName,
    StopReason, Worker, testing,
};
use awa_core::ask::{FindOverdue, FindSilent};
use awa_core::ops::{
    Claim, ClaimOutcome, ExtendAttempt, PAST_DEADLINE, PruneOutcome, RescueOne, RescueSilent,
};
use awa_core::{AttemptId, Gate, Ring, RunLease, Slot, Span, Window, limits};
use awa_devpg::proxy::Direction::ToClient;
use awa_devpg::proxy::Flow::Cut;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::common::faults::{Faulty, soon};
use crate::common::{self, Bench, job, pause};

const HOUR: Duration = Duration::from_secs(3600);
/// Long enough for a handler to extend its attempt on a busy machine.
const DEADLINE: Duration = Duration::from_secs(2);

/// A running handler, and the channel by which a test makes it return.
pub(super) type Remote = (Attempt, oneshot::Sender<Result<(), Failure>>);

pub(super) struct Remotes {
    client: Client,
    started: mpsc::UnboundedReceiver<Remote>,
    pub(super) worker: RunningWorker,
}

impl Remotes {
    pub(super) async fn start(client: &Client, concurrency: u32, deadline: Duration) -> Self {
        let (start, started) = mpsc::unbounded_channel();
        let worker = Worker::new(client.clone()).queue("q", concurrency).maintenance(None);
        let worker = worker.deadline(Some(deadline)).handler_of("k", move |attempt, _: i64| {
            let (returns, returned) = oneshot::channel();
            start.send((attempt, returns)).unwrap();
            async { returned.await? }
        });
        Self { client: client.clone(), started, worker: worker.start().await.unwrap() }
    }

    pub(super) async fn next(&mut self) -> Remote {
        soon("a handler starts", self.started.recv()).await.unwrap()
    }

    pub(super) async fn run(&mut self) -> Remote {
        self.client.enqueue(job(0)).await.unwrap();
        self.next().await
    }
}

pub(super) async fn reaches(client: &Client, job: JobId, state: JobState) -> JobRow {
    soon(state.as_str(), async {
        loop {
            match client.load(job).await.unwrap() {
                Some(row) if row.state == state => return row,
                _ => pause().await,
            }
        }
    })
    .await
}

/// The numbers of leases and of their flags.
async fn leases(bench: &Bench) -> [i64; 2] {
    [bench.rows("leases").await, bench.rows("attempt_state").await]
}

/// Claims one job that is overdue at once.
pub(super) async fn overdue(bench: &Bench) -> AttemptId {
    bench.enqueue(1).await;
    let (lane, deadline) = (bench.lane().await, Some(Span::from_us(1)));
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, deadline).unwrap();
    match bench.client.run(claim).await.unwrap().unwrap() {
        ClaimOutcome::Claimed { jobs, attempted_at, .. } => {
            AttemptId::new(jobs[0].receipt, attempted_at)
        }
        other => panic!("{other:?}"),
    }
}

pub(super) async fn extend(bench: &Bench, attempt: AttemptId) -> bool {
    bench.client.run(ExtendAttempt::new(attempt, HOUR).unwrap()).await.unwrap().unwrap()
}

/// R026-08, R026-10, R026-27, R026-28: of two attempts of one claim, only the extended one outlives
/// their shared deadline. It completes on the general path after the lease ring has rotated.
#[tokio::test(flavor = "multi_thread")]
async fn an_extended_attempt_outlives_its_claims_deadline() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.enqueue_many([job(1).max_attempts(1), job(2).max_attempts(1)]).await.unwrap();
    let mut remotes = Remotes::start(client, 2, DEADLINE).await;
    let ((long, returns), (short, _hangs)) = (remotes.next().await, remotes.next().await);
    let asked = Instant::now();
    long.extend(HOUR).await.unwrap();
    let extended = long.deadline().unwrap();
    assert!(extended >= asked + HOUR && extended <= Instant::now() + HOUR);

    client.rotate(Ring::Lease).await.unwrap();
    long.extend(Duration::ZERO).await.unwrap();
    assert_eq!(long.deadline(), Some(extended), "a deadline never shrinks");
    let stored = "select count(*) from S.leases_1 where deadline_at > now() + interval '50 min'";
    assert_eq!((bench.number(stored).await, leases(&bench).await), (1, [1, 1]));

    reaches(client, short.job(), JobState::Failed).await;
    assert!(matches!(short.extend(HOUR).await, Err(ExtendError::Stopping(StopReason::Deadline))));
    bench
        .until("select count(*) from S.lease_claim_batches where deadline_at > now()", |n| n == 0)
        .await;
    assert_eq!(client.rescue_overdue(10).await.unwrap().found, 0);
    assert!(!long.is_stopping());

    client.rotate(Ring::Lease).await.unwrap();
    let prune = async |slot| client.prune(Ring::Lease, Some(Slot(slot)), HOUR).await.unwrap();
    let held = prune(1).await;
    assert!(matches!(held, PruneOutcome::SkippedActive { reason: Gate::HeldLeases(_), .. }));
    returns.send(Ok(())).unwrap();
    assert_eq!(reaches(client, long.job(), JobState::Completed).await.attempt.0, 1);
    let narrow = "select count(*) from S.done_entries where state = 'completed' and args is null";
    assert_eq!(
        (bench.number(narrow).await, bench.rows("receipt_completion_batches").await),
        (1, 0)
    );
    assert_eq!(leases(&bench).await, [0, 0]);
    assert!(matches!(long.extend(HOUR).await, Err(ExtendError::Ended)));

    // Maintenance reclaims the space of deleted leases.
    let loads = client.measure_ring(Ring::Lease, HOUR).await.unwrap().1;
    let droppable: Vec<_> = loads.iter().filter(|l| l.has_droppable).map(|l| l.slot.0).collect();
    assert_eq!(droppable, [0, 1]);
    assert!(matches!(prune(1).await, PruneOutcome::Pruned { .. }));
}

/// R026-08, R026-29: every outcome deletes the lease.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_outcome_deletes_the_lease() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut remotes = Remotes::start(client, 8, HOUR).await;
    for (failure, state) in [
        (Failure::permanent("no"), JobState::Failed),
        (Failure::retry_after("later", HOUR), JobState::Retryable),
        (Failure::snooze(HOUR), JobState::Scheduled),
    ] {
        let (attempt, returns) = remotes.run().await;
        attempt.extend(2 * HOUR).await.unwrap();
        returns.send(Err(failure)).unwrap();
        reaches(client, attempt.job(), state).await;
        assert_eq!(leases(&bench).await, [0, 0], "{state}");
    }

    let (attempt, _returns) = remotes.run().await;
    attempt.extend(2 * HOUR).await.unwrap();
    let mut own = common::connect_to(&bench).await;
    attempt.begin(&mut own).await.unwrap().commit().await.unwrap();
    assert!(matches!(attempt.extend(HOUR).await, Err(ExtendError::Ended)));
    assert_eq!(leases(&bench).await, [0, 0]);

    let (attempt, _returns) = remotes.run().await;
    attempt.extend(2 * HOUR).await.unwrap();
    client.cancel(&[attempt.job()], Duration::ZERO).await.unwrap();
    assert!(matches!(
        attempt.extend(HOUR).await,
        Err(ExtendError::Stopping(_) | ExtendError::Ended)
    ));
    assert_eq!(leases(&bench).await, [0, 0]);

    let (attempt, _returns) = remotes.run().await;
    attempt.extend(2 * HOUR).await.unwrap();
    remotes.worker.shutdown(Duration::ZERO).await.unwrap();
    assert_eq!(reaches(client, attempt.job(), JobState::Available).await.attempt.0, 0);
    assert_eq!(leases(&bench).await, [0, 0]);
    let error = attempt.extend(HOUR).await.unwrap_err();
    let expected = "the attempt cannot be extended because the worker is shutting down";
    assert_eq!(error.to_string(), expected);
}

/// R026-07: an extension proves its job, run lease and claim, and rejects an excessive duration.
#[tokio::test(flavor = "multi_thread")]
async fn an_extension_needs_its_own_open_receipt() {
    let bench = Bench::new().await;
    let real = overdue(&bench).await;
    let mut forged = [real; 3];
    forged[0].receipt.job = JobId(99);
    forged[1].receipt.run_lease = RunLease(2);
    forged[2].claimed_at = real.claimed_at.after(Span::from_us(1));
    for attempt in forged {
        assert!(!extend(&bench, attempt).await, "{attempt:?}");
    }
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().closed, [real.receipt.id()]);
    assert!(!extend(&bench, real).await);

    let mut remotes = Remotes::start(&bench.client, 1, HOUR).await;
    let (attempt, _returns) = remotes.run().await;
    let Err(ExtendError::Failed(error)) = attempt.extend(Duration::MAX).await else { panic!() };
    assert!(error.as_user_error().is_some(), "{error:#}");
    assert_eq!(leases(&bench).await, [0, 0]);
}

/// R026-08, H11: a rescue that found an attempt overdue checks again under the fence.
#[tokio::test(flavor = "multi_thread")]
async fn a_rescue_spares_an_attempt_that_was_extended_after_its_search() {
    let bench = Bench::new().await;
    let (attempt, other) = (overdue(&bench).await, overdue(&bench).await);
    let find = FindOverdue { limit: 10, except: Vec::new() };
    let found = bench.client.run(find).await.unwrap().unwrap();
    assert!(extend(&bench, attempt).await);
    let mut closed = Vec::new();
    for overdue in &found {
        let rescue = RescueOne::new(overdue, PAST_DEADLINE);
        closed.extend(bench.client.run(rescue).await.unwrap().unwrap().closed);
    }
    assert_eq!((found.len(), closed), (2, vec![other.receipt.id()]));

    // Once the lease expires, the attempt is overdue like any other.
    bench.execute("update S.leases set deadline_at = now()").await;
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().closed, [attempt.receipt.id()]);
    assert_eq!(leases(&bench).await, [0, 0]);
}

/// H06: a lease does not delay the rescue of a dead worker's job.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_dead_workers_extended_attempt_is_rescued() {
    let bench = Bench::new().await;
    let mut remotes = Remotes::start(&bench.another_client().await, 1, HOUR).await;
    let (attempt, _returns) = remotes.run().await;
    attempt.extend(2 * HOUR).await.unwrap();
    drop(remotes);
    soon("the rescue", async {
        while bench.client.counts("q").await.unwrap().running > 0 {
            let silent = bench.client.run(FindSilent { after: Span::ZERO }).await.unwrap().unwrap();
            for worker in silent {
                bench.client.run(RescueSilent::new(worker, 10).unwrap()).await.unwrap().unwrap();
            }
            pause().await;
        }
    })
    .await;
    let row = bench.client.load(attempt.job()).await.unwrap().unwrap();
    assert!(matches!(row.state, JobState::Retryable | JobState::Scheduled), "{row:?}");
    assert_eq!(leases(&bench).await, [0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_extension_is_repeated_after_an_unknown_commit() {
    let faulty = Faulty::new().await;
    let mut remotes = Remotes::start(&faulty.client().await, 1, HOUR).await;
    let (attempt, returns) = remotes.run().await;
    let before = attempt.deadline();
    let cut = faulty.proxy.on(
        ToClient,
        |m| m.completes("COMMIT") && m.transaction_ran("as is_open"),
        Cut,
    );
    soon("the extension", attempt.extend(2 * HOUR)).await.unwrap();
    assert!(cut.times() == 1 && attempt.deadline() > before);
    assert_eq!(leases(&faulty.bench).await, [1, 1]);
    returns.send(Ok(())).unwrap();
    reaches(&faulty.bench.client, attempt.job(), JobState::Completed).await;
}

/// The timer stays where it is until the COMMIT, and a late COMMIT does not revive the attempt.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_extension_that_cannot_commit_does_not_move_the_deadline() {
    let bench = Bench::new().await;
    let mut remotes = Remotes::start(&bench.client, 1, DEADLINE).await;
    let owner = common::connect_to(&bench).await;
    owner
        .batch_execute(&bench.spelled("begin; lock table S.attempt_state in share mode"))
        .await
        .unwrap();
    let (attempt, _returns) = remotes.run().await;
    let before = attempt.deadline();
    let error = soon("the deadline", attempt.extend(HOUR)).await.unwrap_err();
    assert!(matches!(error, ExtendError::Stopping(StopReason::Deadline)), "{error:?}");
    assert_eq!(attempt.deadline(), before);
    owner.batch_execute("rollback").await.unwrap();
    reaches(&bench.client, attempt.job(), JobState::Retryable).await;
    assert_eq!(leases(&bench).await, [0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_lets_existing_workers_extend() {
    let bench = Bench::new().await;
    let revoke = "do $$ declare worker regrole; begin
        for worker in select distinct a.grantee from pg_class c, aclexplode(c.relacl) a
                       where c.oid = 'S.leases'::regclass and a.grantee <> c.relowner loop
          execute format('revoke insert, update on S.leases, S.attempt_state from %s', worker);
        end loop; end $$";
    bench.execute(revoke).await;
    let attempt = overdue(&bench).await;
    let denied = bench.client.run(ExtendAttempt::new(attempt, HOUR).unwrap()).await.unwrap_err();
    assert_eq!(denied.sqlstate().map(|state| state.code()), Some("42501"));

    let script = awa::migration_script(&SchemaName::new(&bench.schema).unwrap());
    let (_, v049) = script.split_once("-- Existing workers can extend attempts").unwrap();
    let (grants, _) = v049.split_once("$;\n").unwrap();
    bench.execute(&format!("--{grants}$")).await;
    assert!(extend(&bench, attempt).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn the_extended_deadline_is_enforced_in_memory() {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue_many([job(90).max_attempts(1), job(150).max_attempts(1)]).await.unwrap();
    let minutes = |minutes| Duration::from_secs(60 * minutes);
    let worker = Worker::new(client).queue("q", 1).deadline(Some(minutes(1)));
    let worker = worker.handler_of("k", move |attempt, takes: u64| async move {
        attempt.extend(minutes(120)).await?;
        tokio::time::sleep(minutes(takes)).await;
        Ok(())
    });
    let jobs = testing::drain(worker).await.unwrap();
    let states: Vec<_> = jobs.iter().map(|row| row.state).collect();
    assert_eq!(states, [JobState::Completed, JobState::Failed]);
    assert!(jobs[1].payload.as_ref().unwrap().contains("did not finish by its deadline"));
}

#[tokio::test]
async fn an_attempt_without_a_deadline_gets_none() {
    let attempt = testing::attempt(job(1)).await.unwrap();
    attempt.extend(HOUR).await.unwrap();
    assert_eq!(attempt.deadline(), None);
    testing::cancel(&attempt);
    let failure = Failure::from(attempt.extend(HOUR).await.unwrap_err());
    assert!(failure.message().ends_with(Failure::stopped().message()), "{failure}");
}
