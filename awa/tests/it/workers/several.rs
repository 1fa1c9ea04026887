//! Several of a kind: a worker with two queues, calls with jobs for several queues and times,
//! operations in several pieces.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::{
    Job, JobId, JobState, Maintenance, MaintenanceService, MaintenanceStats, SchemaName, Selection,
    Worker, WorkerStats,
};
use awa_core::ask::LockLane;
use awa_core::ops::{Claim, ClaimOutcome, Finished, LaneLock, RotateOutcome};
use awa_core::{LaneId, Refusal, Ring, Span, Window, limits};
use awa_driver::listen::{Listener, Listening, Notified};
use awa_driver::{Connector, Sql};

use crate::common;
use crate::common::actions::rows_of;
use crate::common::faults::soon;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, Staged, job};

const HOUR: Duration = Duration::from_secs(3600);
const QUEUES: [&str; 2] = ["q", "r"];

/// An installation with two queues.
async fn bench() -> Bench {
    let bench = Bench::new().await;
    bench.client.declare_queue("r", 1).await.unwrap();
    bench
}

/// A worker of both queues, without maintenance.
fn worker(bench: &Bench) -> Worker {
    let worker = Worker::new(bench.client.clone()).maintenance(None);
    worker.queue("q", 2).queue("r", 3)
}

/// The least urgent lane of a queue.
async fn last_lane(bench: &Bench, queue: &str) -> LaneId {
    let lane = format!("select max(lane_id) from S.queue_lanes where queue = '{queue}'");
    LaneId(bench.number(&lane).await)
}

async fn ended(working: &awa::RunningWorker, is_so: impl FnMut(&WorkerStats) -> bool) {
    soon("the jobs end", working.watch().wait_for(is_so)).await.unwrap();
}

/// Each id is that of the job at the same place, whatever queue, priority and time the jobs of one call have.
#[tokio::test]
#[ignore = "slow tier"]
async fn ids_come_in_the_order_of_the_jobs() {
    let bench = bench().await;
    let past = bench.now().await.before(Span::from_secs(60));
    let of = |n: i64| {
        let job = job(n).queue(QUEUES[n as usize / 3 % 2]).priority(1 + n % 4);
        match n % 3 {
            0 => job,
            1 => job.run_in(HOUR),
            _ => job.run_at_instant(past),
        }
    };
    let jobs = || (0..24).map(of).collect::<Vec<_>>();
    let mut own = common::connect_to(&bench).await;
    let transaction = own.transaction().await.unwrap();
    let within = bench.client.enqueue_many(jobs()).tx(&transaction).await.unwrap();
    transaction.commit().await.unwrap();
    for ids in [bench.client.enqueue_many(jobs()).await.unwrap(), within] {
        assert_eq!(ids.len(), 24);
        for (n, id) in (0..).zip(ids) {
            let row = bench.client.load(id).await.unwrap().unwrap();
            let state = if n % 3 == 1 { JobState::Scheduled } else { JobState::Available };
            let expected = (n.to_string(), state, QUEUES[n as usize / 3 % 2], 1 + n as i16 % 4);
            let found = (row.args.unwrap(), row.state, row.queue.as_str(), row.priority.0);
            assert_eq!(found, expected);
        }
    }
}

/// All jobs of a list, read by pages of three up to the first that is shorter.
async fn by_pages(bench: &Bench, selection: Selection) -> Vec<JobId> {
    let jobs = bench.client.jobs(selection);
    let mut ids: Vec<JobId> = Vec::new();
    loop {
        let page = rows_of(jobs.list(3).after(ids.last().copied())).await;
        ids.extend(page.iter().map(|row| row.job));
        if page.len() < 3 {
            return ids;
        }
    }
}

/// In each state the pages of a list have all jobs, each once and the newest first, though jobs were deleted and
/// retried between them.
#[tokio::test]
#[ignore = "slow tier"]
async fn pages_add_up_to_the_list() {
    let bench = bench().await;
    for round in 0..8 {
        bench.enqueue(6).await;
        let others = vec![job(0).run_in(HOUR), job(0).queue("r")];
        bench.client.enqueue_many(others).await.unwrap();
        let jobs = bench.claim(5).await;
        let ends = vec![
            Finished::completed(&jobs[0]),
            Finished::completed(&jobs[1]),
            Finished::failed_for_good(&jobs[2], b"broken"),
            Finished::failed(&jobs[3], b"busy", Some(Span::from_secs(3600))),
        ];
        bench.finish(ends).await;
        bench.client.delete_completed(jobs[0].receipt.job).await.unwrap();
        if round % 2 == 0 {
            bench.client.retry(jobs[2].receipt.job).await.unwrap();
        }
    }
    let counts = bench.client.counts("q").await.unwrap();
    let states =
        counts.named().into_iter().filter_map(|(n, jobs)| Some((JobState::from_word(n)?, jobs)));
    for (state, jobs) in states {
        let ids = by_pages(&bench, Selection::all().queue("q").state(state)).await;
        assert_eq!(ids.len() as i64, jobs, "{state}: {ids:?}");
        assert!(ids.is_sorted_by(|newer, older| newer > older), "{state}: {ids:?}");
        let of_all = by_pages(&bench, Selection::all().state(state)).await;
        let others = if state == JobState::Available { 8 } else { 0 };
        assert_eq!(of_all.len(), ids.len() + others, "{state}: {of_all:?}");
    }
}

/// Jobs of which nobody was told are found in each queue, also when the first one always has some.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_poll_covers_all_queues() {
    let bench = bench().await;
    let working = worker(&bench).fallback(|_| async { Ok(()) }).start().await.unwrap();
    let mut own = common::connect_to(&bench).await;
    for round in 1..=2 {
        let transaction = own.transaction().await.unwrap();
        let jobs = QUEUES.map(|queue| job(round).queue(queue));
        bench.client.enqueue_many(jobs.to_vec()).tx(&transaction).await.unwrap();
        transaction.commit().await.unwrap();
        ended(&working, |s| s.completed == 2 * round as u64).await;
    }
    working.shutdown(HOUR).await.unwrap();
}

/// A notification that names several lanes makes a worker claim each of them, also those of its second queue. The
/// lane is empty, so that no poll could have made it; and its lock is held, so that the claim can be seen to wait.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_notification_wakes_each_lane_of_each_queue() {
    let bench = bench().await;
    let lane = last_lane(&bench, "r").await;
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    let mut holder = Stepwise::begin(&bench, claim).await;
    holder.until("ClaimReady").await;
    let working = worker(&bench).fallback(|_| async { Ok(()) }).start().await.unwrap();
    bench.until(LISTENERS, |n| n > 0).await;
    assert_eq!(bench.ungranted().await, 0, "polls make no claim of an empty lane");
    bench.client.notify_workers("r").await.unwrap();
    bench.blocked_by(holder.pid()).await;
    drop(holder);
    working.shutdown(HOUR).await.unwrap();
}

/// Sessions of this database that listen.
const LISTENERS: &str = "select count(*) from pg_stat_activity
      where datname = current_database() and state = 'idle' and query ilike 'listen %'";

/// A worker whose connection for notifications is lost listens on another one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_lost_listener_is_replaced() {
    let bench = bench().await;
    let working = worker(&bench).fallback(|_| async { Ok(()) }).start().await.unwrap();
    bench.until(LISTENERS, |n| n == 1).await;
    let listener = bench.number(&LISTENERS.replace("count(*)", "max(pid)")).await;
    bench.kill(listener as i32).await;
    bench.until(LISTENERS, |n| n == 1).await;
    working.shutdown(HOUR).await.unwrap();
}

/// Workers are told of each lane that got jobs, whichever way they came.
#[tokio::test]
async fn every_lane_that_got_jobs_is_named() {
    let bench = bench().await;
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let connector = Connector::from_text(&bench.url).unwrap();
    let started = Listener::start(&connector, &sql, HOUR).await.unwrap();
    let Listening::Started(mut listener) = started else { panic!("no pooler is there") };
    let jobs = || QUEUES.map(|queue| job(1).queue(queue).priority(4)).to_vec();
    let lanes = BTreeSet::from([last_lane(&bench, "q").await, last_lane(&bench, "r").await]);
    for way in ["enqueue", "copy", "promote"] {
        match way {
            "enqueue" => drop(bench.client.enqueue_many(jobs()).await.unwrap()),
            "copy" => drop(bench.client.copy(jobs()).await.unwrap()),
            other => {
                assert_eq!(other, "promote");
                let soon = |job: Job| job.run_in(Duration::from_micros(1));
                let later: Vec<_> = jobs().into_iter().map(soon).collect();
                bench.client.enqueue_many(later).await.unwrap();
                assert_eq!(bench.client.promote_due(10).await.unwrap(), 2);
            }
        }
        let mut told = BTreeSet::new();
        while told != lanes {
            let Notified::Lanes(named) = soon(way, listener.next()).await.unwrap() else {
                panic!("nobody cancels a job")
            };
            told.extend(named);
            assert!(told.is_subset(&lanes), "{way}: {told:?}");
        }
    }
}

/// A worker works the lanes that each of its queues got since it started.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn new_shards_of_each_queue_are_worked() {
    let bench = bench().await;
    let other = bench.another_client().await;
    let working = worker(&bench).fallback(|_| async { Ok(()) }).start().await.unwrap();
    for queue in QUEUES {
        other.declare_queue(queue, 3).await.unwrap();
        let of_shard = |shard| job(shard).queue(queue).shard(shard);
        other.enqueue_many((0..3).map(of_shard)).await.unwrap();
    }
    ended(&working, |s| s.completed == 6).await;
    working.shutdown(HOUR).await.unwrap();
}

/// Claims everything and fails it for good.
async fn fail_all(bench: &Bench) {
    loop {
        let jobs = bench.claim(limits::CLAIM_ROWS_MAX.into()).await;
        if jobs.is_empty() {
            return;
        }
        bench.finish(jobs.iter().map(|job| Finished::failed_for_good(job, b"no")).collect()).await;
    }
}

/// A retry and a discard go on until nothing is left that fits: a transaction moves 10,000 jobs at most.
#[tokio::test]
#[ignore = "slow tier"]
async fn retries_and_discards_are_done_to_the_last_piece() {
    let failed = limits::MOVE_ROWS_MAX + 1;
    let bench = bench().await;
    bench.client.copy(vec![job(1); failed as usize]).await.unwrap();
    fail_all(&bench).await;
    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((retried.retried.len() as i64, retried.matched), (failed, failed));
    fail_all(&bench).await;
    let discarded = bench.client.jobs(Selection::all().queue("q")).discard().await.unwrap();
    assert_eq!((discarded.changed() as i64, discarded.matched() as i64), (failed, failed));
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 0);
}

/// A full ring gives up the history of as many slots as it needs, and keeps that of all others for its window.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_full_ring_drops_no_more_history_than_it_needs() {
    let bench = bench().await;
    let mut slots = 1;
    let fill_one = async || {
        bench.enqueue(1).await;
        bench.complete(1).await;
        bench.client.rotate(Ring::Queue).await.unwrap()
    };
    while let RotateOutcome::Rotated { .. } = fill_one().await {
        slots += 1;
    }
    let client = bench.another_client().await;
    let service = MaintenanceService::start(client, Maintenance::default());
    let mut stats = service.watch();
    let has_room = |s: &MaintenanceStats| {
        s.rings.get(&Ring::Queue).is_some_and(|r| r.pruned_ahead as i64 >= slots / 8)
    };
    soon("the ring has room", stats.wait_for(has_room)).await.unwrap();
    service.shutdown().await;
    let kept = bench.client.counts("q").await.unwrap().completed;
    assert_eq!(slots - kept, slots / 8, "one slot in eight is to be free");
}

/// H68: a claim that doesn't wait leaves the lane to the one that has it. Though all its statements are sent together, it
/// takes nothing, and the next claim finds the job by the same window.
#[tokio::test(flavor = "multi_thread")]
async fn a_claim_that_does_not_wait_takes_nothing_from_a_busy_lane() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    let (_, window) = bench.claim_from(Window::default(), 1).await;
    let lane = bench.lane().await;
    let (holding, mut gate) = Staged::stopped(LockLane { lane });
    let holder = bench.client.clone();
    let holding = tokio::spawn(async move { holder.run(holding).await });
    gate.reached().await;
    bench.enqueue(1).await;
    let claims = bench.rows("lease_claim_batches").await;
    let claim = || {
        let bytes = limits::CLAIM_BYTES_MAX;
        Claim::new(lane, window.clone(), 10, bytes, None).unwrap().locking(LaneLock::Try)
    };
    for _ in 0..2 {
        assert_eq!(bench.client.run(claim()).await.unwrap(), Err(Refusal::LaneBusy));
    }
    assert_eq!(bench.rows("lease_claim_batches").await, claims);
    gate.open();
    holding.await.unwrap().unwrap().unwrap();
    let claimed = bench.client.run(claim()).await.unwrap();
    assert!(matches!(&claimed, Ok(ClaimOutcome::Claimed { jobs, .. }) if jobs.len() == 1));
}
