//! Long attempts whose receipts a prune carries to row-local claims.

use std::time::Duration;

use awa::{
    Attempt, Client, Failure, JobState, Maintenance, MaintenanceService, SchemaName, Selection,
    Until, Worker,
};
use awa_core::ask::{CarryReceipts, FindSilent, FindWorkerCancels};
use awa_core::ops::{
    CompareAttempts, Finished, Prune, PruneOutcome, RequestCancels, RescueSilent, Yielding,
};
use awa_core::rules::Floor;
use awa_core::{Clearance, Gate, Ring, RunLease, Slot, SlotState, Span, limits};
use tokio::sync::watch;

use super::extensions::{Remotes, extend, overdue, reaches};
use crate::common::actions::rows_of;
use crate::common::faults::{soon, until};
use crate::common::{self, Bench, job, pause};

const HOUR: Duration = Duration::from_secs(3600);

/// Prunes the oldest claim slot as the leader does when the ring needs it.
async fn try_carry(client: &Client) -> PruneOutcome {
    let prune = Prune::oldest(Ring::Claim, Floor::DEFAULT).with_receipts();
    client.run(prune).await.unwrap().unwrap()
}

/// Moves every open receipt to a new slot. A worker's own statements may hold it up briefly.
pub async fn carry(client: &Client) {
    client.rotate(Ring::Claim).await.unwrap();
    until("the carry", async || matches!(try_carry(client).await, PruneOutcome::Pruned { .. }))
        .await;
}

fn is_pinned(outcome: &PruneOutcome) -> bool {
    matches!(outcome, PruneOutcome::SkippedActive { reason: Gate::OpenClaims(_), .. })
}

/// H32: long attempts pin every claim slot.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_leader_carries_receipts_when_the_ring_needs_a_slot() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut remotes = Remotes::start(client, 8, HOUR).await;
    let mut running = Vec::new();
    for _ in 0..limits::CLAIM_SLOTS {
        running.push(remotes.run().await);
        client.rotate(Ring::Claim).await.unwrap();
    }
    let plain = client.prune(Ring::Claim, None, HOUR).await.unwrap();
    assert!(is_pinned(&plain), "{plain:?}");

    running[7].0.extend(2 * HOUR).await.unwrap();
    let leader = MaintenanceService::start(client.clone(), Maintenance::default());
    bench.until("select count(*) from S.lease_claims", |carried| carried > 0).await;
    soon("the leader stops", leader.shutdown()).await;
    let slots = client.ring(Ring::Claim).await.unwrap().slots;
    let free = slots.iter().filter(|slot| slot.state == SlotState::Pruned).count();
    assert_eq!((free, bench.rows("lease_claims").await), (1, 1), "it frees only what it needs");
    for (attempt, returns) in running {
        returns.send(Ok(())).unwrap();
        assert_eq!(reaches(client, attempt.job(), JobState::Completed).await.attempt.0, 1);
    }
    assert_eq!(client.counts("q").await.unwrap().completed, 8);
}

/// R026-07, R026-11, R026-13: readers and gates find a carried attempt, also once its slot has been reused.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_carried_attempt_is_running_until_it_ends() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.enqueue_many([job(1), job(2)]).await.unwrap();
    let mut remotes = Remotes::start(client, 2, HOUR).await;
    let ((short, ends), (long, returns)) = (remotes.next().await, remotes.next().await);
    ends.send(Ok(())).unwrap();
    reaches(client, short.job(), JobState::Completed).await;
    let before = client.load(long.job()).await.unwrap().unwrap();
    let worker = before.worker.unwrap();
    let compare = async |claims| client.run(CompareAttempts::new(worker, claims)).await.unwrap();
    let open = compare(Vec::new()).await.unwrap().open;
    client.rotate(Ring::Queue).await.unwrap();

    for _ in 0..=limits::CLAIM_SLOTS {
        carry(client).await;
        assert_eq!(
            (bench.rows("lease_claim_batches").await, bench.rows("lease_claims").await),
            (0, 1)
        );
        assert_eq!(client.load(long.job()).await.unwrap().unwrap(), before);
        let compared = compare(vec![open[0].claim()]).await.unwrap();
        assert_eq!((&compared.open, compared.lost), (&open, Vec::new()));
    }
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.running, counts.completed, counts.total()), (1, 1, 2));
    let listed = rows_of(client.jobs(Selection::all().state(JobState::Running)).list(10)).await;
    let listed: Vec<_> = listed.iter().map(|row| (row.job, row.worker)).collect();
    assert_eq!(listed, [(long.job(), Some(worker))]);
    let live = "select job_id from S.live_jobs where state = 'running'";
    assert_eq!(bench.number(live).await, long.job().0);
    assert_eq!(client.ring_outlook().await.unwrap().pins[0].job, long.job());
    let held = client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(held, PruneOutcome::SkippedActive { reason: Gate::OpenReceipts(_), .. }));

    long.progress(&7).unwrap();
    bench.until("select count(*) from S.attempt_progress", |saved| saved == 1).await;
    assert_eq!(long.step("once", async || Ok::<_, Failure>(1)).await.unwrap(), 1);
    returns.send(Ok(())).unwrap();
    assert_eq!(reaches(client, long.job(), JobState::Completed).await.attempt.0, 1);
    assert_eq!(bench.rows("lease_claim_closures_1").await, 1);
    assert_eq!(bench.number("select count(*) from S.live_jobs").await, 0);
    carry(client).await;
    assert_eq!(bench.rows("lease_claims").await, 0);
    assert!(matches!(client.prune_oldest(HOUR).await.unwrap(), PruneOutcome::Pruned { .. }));
    assert_eq!(client.counts("q").await.unwrap().running, 0);
}

/// R026-07, R026-29
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn every_outcome_closes_a_carried_receipt() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut remotes = Remotes::start(client, 8, HOUR).await;
    let mut carried = async || {
        let remote = remotes.run().await;
        carry(client).await;
        assert_eq!(bench.rows("lease_claims").await, 1, "earlier attempts are closed");
        remote
    };
    for (failure, state) in [
        (Failure::permanent("no"), JobState::Failed),
        (Failure::retry_after("later", HOUR), JobState::Retryable),
        (Failure::snooze(HOUR), JobState::Scheduled),
    ] {
        let (attempt, returns) = carried().await;
        returns.send(Err(failure)).unwrap();
        reaches(client, attempt.job(), state).await;
    }

    let (attempt, _returns) = carried().await;
    let mut own = common::connect_to(&bench).await;
    attempt.begin(&mut own).await.unwrap().commit().await.unwrap();
    reaches(client, attempt.job(), JobState::Completed).await;

    let (attempt, _returns) = carried().await;
    let worker = client.load(attempt.job()).await.unwrap().unwrap().worker.unwrap();
    let request = RequestCancels { jobs: vec![attempt.job()], grace: HOUR.into() };
    assert_eq!(client.run(request).await.unwrap().unwrap().len(), 1);
    let requests = client.run(FindWorkerCancels { worker }).await.unwrap().unwrap();
    let open = client.run(CompareAttempts::new(worker, Vec::new())).await.unwrap().unwrap().open;
    assert_eq!(requests, [(open[0], Span::from(HOUR))]);
    soon("the handler is told", attempt.stopping()).await;
    client.cancel(&[attempt.job()], Duration::ZERO).await.unwrap();
    reaches(client, attempt.job(), JobState::Cancelled).await;

    let (attempt, _returns) = carried().await;
    attempt.extend(2 * HOUR).await.unwrap();
    remotes.worker.shutdown(Duration::ZERO).await.unwrap();
    assert_eq!(reaches(client, attempt.job(), JobState::Available).await.attempt.0, 0);
    assert_eq!((bench.rows("leases").await, client.counts("q").await.unwrap().running), (0, 0));
}

/// R026-07: an outcome proves its job, run lease and receipt against the row-local claim, once.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_local_claim_accepts_only_its_own_outcome() {
    let bench = Bench::new().await;
    bench.enqueue(4).await;
    let jobs = bench.claim(4).await;
    bench.finish(vec![Finished::completed(&jobs[0])]).await;
    carry(&bench.client).await;
    assert_eq!(bench.rows("lease_claims").await, 3);
    let mut forged = [1, 1, 1, 0].map(|place| Finished::completed(&jobs[place]));
    forged[0].receipt.job = jobs[2].receipt.job;
    forged[1].receipt.run_lease = RunLease(2);
    forged[2].receipt.index = jobs[2].receipt.index;
    for outcome in forged {
        assert_eq!(bench.finish(vec![outcome]).await.closed, []);
    }

    // One statement closes carried receipts and a batch in another slot.
    bench.enqueue(1).await;
    let all = [&jobs[1..], &bench.claim(1).await].concat();
    let outcomes: Vec<_> = all.iter().map(|job| Finished::failed_for_good(job, b"no")).collect();
    let ids: Vec<_> = all.iter().map(|job| job.receipt.id()).collect();
    assert_eq!(bench.finish(outcomes.clone()).await.closed, ids);
    assert_eq!(bench.finish(outcomes).await.stale, ids);
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.running, counts.completed, counts.failed), (0, 1, 4));
}

/// R026-10, R026-14: a row-local claim keeps its deadline, which an extension can still move.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_local_claim_is_rescued_by_its_deadline() {
    let bench = Bench::new().await;
    let (due, extended) = (overdue(&bench).await, overdue(&bench).await);
    bench.enqueue(1).await;
    bench.claim(1).await;
    carry(&bench.client).await;
    let mut of_lost_history = extended;
    of_lost_history.claimed_at = extended.claimed_at.after(Span::from_us(1));
    assert!(!extend(&bench, of_lost_history).await);
    assert!(extend(&bench, extended).await);
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().closed, [due.receipt.id()]);
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().found, 0);
    assert!(!extend(&bench, due).await);
    assert_eq!(bench.client.counts("q").await.unwrap().running, 2);
}

/// H06
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_dead_workers_carried_attempt_is_rescued() {
    let bench = Bench::new().await;
    let mut remotes = Remotes::start(&bench.another_client().await, 1, HOUR).await;
    let (_attempt, _returns) = remotes.run().await;
    carry(&bench.client).await;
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
    let deaths = "select (payload #>> '{deaths,total}')::bigint from S.deferred_jobs";
    assert_eq!(bench.number(deaths).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_carried_attempt_keeps_the_turn_of_its_key() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let mut remotes = Remotes::start(client, 2, HOUR).await;
    let enqueue = async |until| client.enqueue(job(1).key("one").unique(until)).await.unwrap();
    let first = enqueue(Until::InTurn).await;
    let (_attempt, returns) = remotes.next().await;
    carry(client).await;
    let second = enqueue(Until::InTurn).await;
    assert_ne!(first, second);
    reaches(client, second, JobState::Scheduled).await;
    returns.send(Ok(())).unwrap();
    reaches(client, first, JobState::Completed).await;
    client.jobs(Selection::ids([second])).reschedule(None).await.unwrap();
    assert_eq!(remotes.next().await.0.job(), second);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_slot_stays_unless_all_its_receipts_can_be_carried() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let too_many = limits::RECEIPTS_CARRIED_MAX + 1;
    bench.enqueue(too_many as usize).await;
    let jobs = bench.claim(too_many).await;
    client.rotate(Ring::Claim).await.unwrap();
    assert!(is_pinned(&try_carry(client).await));
    bench.finish(vec![Finished::completed(&jobs[0])]).await;

    let other = common::connect_to(&bench).await;
    let sql = awa_driver::Sql::new(SchemaName::new(&bench.schema).unwrap());
    let fence = awa_core::Step::Fence { batches: vec![jobs[1].receipt.batch] };
    other.batch_execute("begin").await.unwrap();
    other.execute(&*sql.render(&fence).sql, &[&vec![1_i32]]).await.unwrap();
    assert!(is_pinned(&try_carry(client).await));
    other.batch_execute("rollback").await.unwrap();

    assert!(matches!(try_carry(client).await, PruneOutcome::Pruned { .. }));
    let rest = jobs[1..].iter().map(Finished::completed).collect();
    assert_eq!(bench.finish(rest).await.closed.len(), jobs.len() - 1);
    assert_eq!(client.counts("q").await.unwrap().completed, too_many);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_carry_that_yields_to_a_backup_leaves_no_dead_rows() {
    let bench = Bench::new().await;
    overdue(&bench).await;
    bench.client.rotate(Ring::Claim).await.unwrap();
    let _hold = bench.client.hold_pruning(HOUR).await.unwrap();
    let prune = Prune::oldest(Ring::Claim, Floor::DEFAULT).with_receipts();
    let yielding = Yielding::new(prune, Clearance::default());
    assert!(bench.client.run(yielding).await.unwrap().unwrap().is_err());
    assert_eq!(bench.number("select pg_relation_size('S.lease_claims_1')").await, 0);
}

/// The search for open receipts takes its snapshot before its fences, so it may list closed ones.
#[tokio::test(flavor = "multi_thread")]
async fn a_receipt_that_was_closed_meanwhile_is_not_carried() {
    let bench = Bench::new().await;
    bench.enqueue(3).await;
    let jobs = bench.claim(3).await;
    let outcomes = vec![Finished::completed(&jobs[0]), Finished::failed_for_good(&jobs[1], b"no")];
    bench.finish(outcomes).await;
    let receipts: Vec<_> = jobs.iter().map(|job| job.receipt.id()).collect();
    let carry = CarryReceipts { from: Slot(0), to: Slot(1), receipts: receipts.clone() };
    assert_eq!(bench.client.run(carry).await.unwrap().unwrap(), receipts[2..]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_run_once_while_their_receipts_are_carried_continually() {
    const JOBS: i64 = 300;
    let bench = Bench::new().await;
    let client = &bench.client;
    client.enqueue_many((0..JOBS).map(|number| job(number).max_attempts(1))).await.unwrap();
    let (carried, has_carried) = watch::channel(false);
    let handle = move |_: Attempt, number: i64| {
        let mut has_carried = has_carried.clone();
        async move {
            // Some attempts are sure to be carried; the others race with the prunes.
            has_carried.wait_for(|done| *done || number % 30 != 0).await.unwrap();
            tokio::time::sleep(Duration::from_millis(number as u64 * 37 % 400)).await;
            if number % 3 == 0 { Err(Failure::permanent("no")) } else { Ok(()) }
        }
    };
    let worker = Worker::new(bench.another_client().await).queue("q", 50).maintenance(None);
    let worker = worker.handler_of("k", handle).start().await.unwrap();
    soon("all jobs end", async {
        loop {
            client.rotate(Ring::Claim).await.unwrap();
            while matches!(try_carry(client).await, PruneOutcome::Pruned { .. }) {}
            if bench.rows("lease_claims").await > 0 {
                carried.send_replace(true);
            }
            let counts = client.counts("q").await.unwrap();
            assert_eq!(counts.total(), JOBS, "{counts:?}");
            if (counts.completed, counts.failed) == (JOBS / 3 * 2, JOBS / 3) {
                break;
            }
            pause().await;
        }
    })
    .await;
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_migration_lets_existing_maintainers_carry() {
    let bench = Bench::new().await;
    let revoke = "do $$ declare maintainer regrole; begin
        for maintainer in select distinct a.grantee from pg_class c, aclexplode(c.relacl) a
                           where c.oid = 'S.lease_claims'::regclass and a.grantee <> c.relowner loop
          execute format('revoke insert on S.lease_claims from %s', maintainer);
        end loop; end $$";
    bench.execute(revoke).await;
    overdue(&bench).await;
    bench.client.rotate(Ring::Claim).await.unwrap();
    let prune = Prune::oldest(Ring::Claim, Floor::DEFAULT).with_receipts();
    let denied = bench.client.run(prune).await.unwrap_err();
    assert_eq!(denied.sqlstate().map(|state| state.code()), Some("42501"));

    let script = awa::migration_script(&SchemaName::new(&bench.schema).unwrap());
    let (_, v049) = script.split_once("-- Existing maintainers can carry receipts").unwrap();
    let (grants, _) = v049.split_once("$;\n").unwrap();
    bench.execute(&format!("--{grants}$")).await;
    assert!(matches!(try_carry(&bench.client).await, PruneOutcome::Pruned { .. }));
}
