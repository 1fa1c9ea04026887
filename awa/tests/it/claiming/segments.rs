//! A claimer that knows in which segment its lane's jobs lie looks nowhere else, and misses
//! nothing: for every kind of producer, and for rotations that are undone (docs/internals/claim-protocol.md,
//! section 8).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use awa::Kind;
use awa::tokio_postgres::{self, IsolationLevel};
use awa_core::ops::{
    Claim, ClaimOutcome, EnqueueCopy, Finished, PruneOutcome, Rotate, RotateOutcome,
};
use awa_core::{ClaimedJob, LaneId, NewJob, Ring, Slot, Window, limits};
use awa_driver::core::ops::SamplingPoll;

use crate::common;
use crate::common::faults::private;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, Staged, connect_to, job};

/// Number of ways to produce.
const WAYS: i64 = 8;
const ROUNDS: i64 = 20;

/// Shared state of a storm of producers, workers and maintenance.
struct Storm {
    bench: Bench,
    lane: LaneId,
    claims: AtomicU64,
    turns: AtomicU64,
    /// No producer is left.
    produced: AtomicBool,
    /// Nothing will come to the lane any more, but what a worker hands back.
    over: AtomicBool,
}

/// Waits until a count has grown by so much.
async fn grows(count: &AtomicU64, by: u64) {
    let until = count.load(Ordering::Acquire) + by;
    while count.load(Ordering::Acquire) < until {
        common::pause().await;
    }
}

/// Commits jobs with numbers from `first` on, and says how many.
async fn produce(
    storm: &Storm,
    sql: &mut tokio_postgres::Client,
    (way, first, open_for): (i64, i64, u64),
) -> i64 {
    let (bench, client) = (&storm.bench, &storm.bench.client);
    let jobs = |n| (first..first + n).map(job).collect::<Vec<_>>();
    let call = bench.spelled(&format!("select S.enqueue('q', 'k', '{first}')"));
    match way {
        0 => {
            for job in jobs(9) {
                client.enqueue(job).await.unwrap();
                grows(&storm.claims, 1).await;
            }
            9
        }
        1 => sql.execute(&call, &[]).await.unwrap() as i64,
        2 => client.copy(jobs(7)).await.unwrap() as i64,
        // Promoted by the maintainer.
        3 => {
            let soon = jobs(3).into_iter().map(|job| job.run_in(Duration::from_micros(1)));
            client.enqueue_many(soon).await.unwrap().len() as i64
        }
        // Its snapshot is older than a rotation.
        4 => {
            let level = IsolationLevel::RepeatableRead;
            let old = sql.build_transaction().isolation_level(level).start().await.unwrap();
            old.execute("select 1", &[]).await.unwrap();
            grows(&storm.turns, 1).await;
            let made = client.enqueue_many(jobs(2)).tx(&old).await.unwrap().len();
            grows(&storm.claims, open_for).await;
            old.commit().await.unwrap();
            made as i64
        }
        // A copy that looked which segment is open before a rotation.
        5 => {
            let new = |n: i64| {
                let kind = Kind::new("k").unwrap();
                NewJob::new(storm.lane, kind, n.to_string(), 25, None).unwrap()
            };
            let copy = EnqueueCopy::new((first..first + 3).map(new).collect()).unwrap();
            let mut copying = Stepwise::begin(bench, copy).await;
            copying.until("CopyReady").await;
            grows(&storm.turns, 1).await;
            copying.finish().await.unwrap().unwrap().rows as i64
        }
        // The first job is undone with its savepoint.
        6 => {
            let mut outer = sql.transaction().await.unwrap();
            let undone = outer.savepoint("undone").await.unwrap();
            client.enqueue_many(vec![job(-1)]).tx(&undone).await.unwrap();
            undone.rollback().await.unwrap();
            grows(&storm.claims, open_for).await;
            let kept = outer.savepoint("kept").await.unwrap();
            let made = client.enqueue_many(jobs(2)).tx(&kept).await.unwrap().len();
            kept.commit().await.unwrap();
            outer.commit().await.unwrap();
            made as i64
        }
        _ => {
            let name = format!("{} {first}", bench.schema);
            let prepare = format!("begin; {call}; prepare transaction '{name}'");
            sql.batch_execute(&prepare).await.unwrap();
            grows(&storm.claims, open_for).await;
            sql.batch_execute(&format!("commit prepared '{name}'")).await.unwrap();
            1
        }
    }
}

/// Turns and prunes the rings and promotes what is due, until nothing is left to be claimed. Some rotations of
/// the queue ring are undone. Gives how many slots were pruned.
async fn maintain(storm: &Storm) -> u64 {
    let (client, mut pruned) = (&storm.bench.client, 0);
    for round in 0_u64.. {
        let last = storm.produced.load(Ordering::Acquire);
        while client.promote_due(100).await.unwrap() > 0 {}
        if last {
            storm.over.store(true, Ordering::Release);
            return pruned;
        }
        // So long that claimers get to know where their lane's jobs lie.
        grows(&storm.claims, 6 + round % 5).await;
        if round % 4 == 3 {
            client.run(Staged::undone(Rotate::ring(Ring::Queue))).await.unwrap().unwrap();
            grows(&storm.claims, 6).await;
        }
        for ring in [Ring::Queue, Ring::Claim] {
            let turned = client.rotate(ring).await.unwrap();
            if ring == Ring::Queue && matches!(turned, RotateOutcome::Rotated { .. }) {
                storm.turns.fetch_add(1, Ordering::AcqRel);
            }
            // One that is held must not stop the others.
            for slot in (0..16).map(Slot) {
                let done = client.prune(ring, Some(slot), Duration::ZERO).await.unwrap();
                pruned += u64::from(matches!(done, PruneOutcome::Pruned { .. }));
            }
        }
    }
    unreachable!()
}

/// The claims of a worker.
#[derive(Default)]
struct Worked {
    /// The args of each job that it claimed, and which claim of the job it was.
    claimed: Vec<(String, i64)>,
    /// Claims that looked into one segment and found something.
    narrow: u64,
    /// Claims that found another one open.
    rotated: u64,
}

/// Hands a job of five back at its first claim, so that it goes to its lane again.
fn end(job: &ClaimedJob) -> Finished {
    let first = job.receipt.run_lease.0 == 1;
    if first && is_handed_back(&job.args) {
        Finished::handed_back(job, "stops")
    } else {
        Finished::completed(job)
    }
}

fn is_handed_back(args: &str) -> bool {
    args.parse::<i64>().unwrap() % 5 == 0
}

/// Claims with a memory of its own until nothing is left. If it `polls`, it claims only what a poll has found.
async fn work(storm: &Storm, polls: bool) -> Worked {
    let client = storm.bench.another_client().await;
    let (mut window, mut worked) = (Window::default(), Worked::default());
    loop {
        let over = storm.over.load(Ordering::Acquire);
        if polls {
            let poll = SamplingPoll::new(vec![(storm.lane, window)]).sampling_always();
            let mut found = client.run(poll).await.unwrap().unwrap().unwrap();
            window = found.windows.remove(0);
            if found.holding.is_empty() {
                storm.claims.fetch_add(1, Ordering::AcqRel);
                if over && found.missed.is_empty() {
                    return worked;
                }
                continue;
            }
        }
        let is_narrow = window.only().is_some();
        let claim = Claim::new(storm.lane, window, 64, limits::CLAIM_BYTES_MAX, None).unwrap();
        let jobs = match client.run(claim).await.unwrap().unwrap() {
            ClaimOutcome::Claimed { jobs, window: next, .. } => {
                window = next;
                jobs
            }
            ClaimOutcome::Rotated { window: next } => {
                window = next;
                worked.rotated += 1;
                continue;
            }
        };
        storm.claims.fetch_add(1, Ordering::AcqRel);
        if jobs.is_empty() {
            if over {
                return worked;
            }
            continue;
        }
        worked.narrow += u64::from(is_narrow);
        worked.claimed.extend(jobs.iter().map(|j| (j.args.clone(), j.receipt.run_lease.0)));
        let done = storm.bench.finish(jobs.iter().map(end).collect()).await;
        assert_eq!(done.closed.len(), jobs.len(), "{:?}", done.stale);
    }
}

/// H01, H02, H03, H05, H08, H23: producers of every kind, rotations, some of them undone, prunes and two workers
/// that remember where the lane's jobs lie. Every job is claimed once, and once more if it was handed back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn while_the_ring_turns_every_job_is_claimed_once() {
    // One way to produce is a prepared transaction: by default a server takes none.
    let server = private(&[("max_prepared_transactions", "10")]);
    let bench = Bench::at(server.url(), "awa").await;
    let lane = bench.lane().await;
    let storm = Arc::new(Storm {
        bench,
        lane,
        claims: AtomicU64::new(0),
        turns: AtomicU64::new(0),
        produced: AtomicBool::new(false),
        over: AtomicBool::new(false),
    });
    let producers = (0..WAYS).map(|way| {
        let storm = Arc::clone(&storm);
        tokio::spawn(async move {
            let mut sql = connect_to(&storm.bench).await;
            let mut made = Vec::new();
            for round in 0..ROUNDS {
                let first = (way * ROUNDS + round) * 10 + 1;
                let open_for = (way + round).unsigned_abs() % 5;
                let n = produce(&storm, &mut sql, (way, first, open_for)).await;
                made.extend((first..first + n).map(|number| number.to_string()));
            }
            made
        })
    });
    let producers: Vec<_> = producers.collect();
    let workers = [(Arc::clone(&storm), false), (Arc::clone(&storm), true)];
    let workers =
        workers.map(|(storm, polls)| tokio::spawn(async move { work(&storm, polls).await }));
    let maintainer = tokio::spawn({
        let storm = Arc::clone(&storm);
        async move { maintain(&storm).await }
    });

    let mut expected = BTreeMap::new();
    for producer in producers {
        for args in producer.await.unwrap() {
            let claims = if is_handed_back(&args) { vec![1, 2] } else { vec![1] };
            expected.insert(args, claims);
        }
    }
    storm.produced.store(true, Ordering::Release);
    let pruned = maintainer.await.unwrap();
    let (mut claimed, mut narrow, mut rotated) = (BTreeMap::<_, Vec<_>>::new(), 0, 0);
    for worker in workers {
        let worked = worker.await.unwrap();
        (narrow, rotated) = (narrow + worked.narrow, rotated + worked.rotated);
        for (args, claim) in worked.claimed {
            claimed.entry(args).or_default().push(claim);
        }
    }
    claimed.values_mut().for_each(|claims| claims.sort_unstable());
    let lost: Vec<_> = expected.keys().filter(|args| !claimed.contains_key(*args)).collect();
    assert_eq!(lost, [] as [&String; 0]);
    assert_eq!(claimed, expected, "which claims there were of each job");
    assert_eq!(storm.bench.claim(100).await, [], "nor is anything left");
    assert!(narrow > 20 && rotated > 5 && pruned > 5, "{narrow}, {rotated}, {pruned}: no storm");
}

/// A claim that reads its lane row by row stops at its limit, goes on there, and comes back for the jobs of a
/// transaction that was open meanwhile; they lie between jobs that are claimed.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_of_the_open_segment_comes_back_for_a_gap() {
    let bench = Bench::new().await;
    let (mut one, mut two) = (connect_to(&bench).await, connect_to(&bench).await);
    let mut window = bench.known_window().await;
    let first = bench.enqueue(1).await;
    let (soon, late) = (one.transaction().await.unwrap(), two.transaction().await.unwrap());
    let soon_jobs = bench.client.enqueue_many(vec![job(1); 2]).tx(&soon).await.unwrap();
    let between = bench.enqueue(2).await;
    let late_jobs = bench.client.enqueue_many(vec![job(1)]).tx(&late).await.unwrap();
    let last = bench.enqueue(1).await;

    let mut open = vec![late, soon];
    for (limit, takes) in [
        (2, [&first[..], &between[..1]].concat()),
        (9, [&between[1..], &last[..]].concat()),
        (9, vec![]),
        (1, soon_jobs[..1].to_vec()),
        (9, soon_jobs[1..].to_vec()),
        (9, late_jobs),
        (9, vec![]),
    ] {
        assert!(window.only().is_some() && window.is_near(), "{window}");
        let (jobs, next) = bench.claim_from(window, limit).await;
        assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), takes);
        let is_next = takes.is_empty() || takes == soon_jobs[1..];
        if let Some(ends) = open.pop_if(|_| is_next) {
            ends.commit().await.unwrap();
        }
        window = next;
    }
}

/// H08: a rotation is undone, and its sequences are not; the next one opens a slot that lies nearer. Claims with one
/// memory find all that is appended meanwhile, and so they do a row that went where the first would have led.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_undone_rotation_misleads_nobody() {
    let bench = Bench::new().await;
    bench.fill_ring().await;
    bench.client.prune(Ring::Queue, Some(Slot(5)), Duration::ZERO).await.unwrap();
    let window = bench.known_window().await;
    let undone = Staged::undone(Rotate::ring(Ring::Queue));
    let RotateOutcome::Rotated { opened, sealed } =
        bench.client.run(undone).await.unwrap().unwrap()
    else {
        panic!("slot 5 is pruned")
    };
    assert_eq!(
        (opened.slot, bench.client.ring(Ring::Queue).await.unwrap().current),
        (Slot(5), sealed)
    );
    let mut there = bench.enqueue(1).await;
    let mut sql = connect_to(&bench).await;
    let copying = sql.transaction().await.unwrap();
    there.push(bench.append_late(&copying, opened).await);
    let (jobs, window) = bench.claim_from(window, 10).await;
    assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), there[..1]);

    bench.client.prune(Ring::Queue, Some(Slot(2)), Duration::ZERO).await.unwrap();
    let turned = bench.client.rotate(Ring::Queue).await.unwrap();
    assert!(matches!(turned, RotateOutcome::Rotated { opened, .. } if opened.slot == Slot(2)));
    there.extend(bench.enqueue(1).await);
    let (jobs, window) = bench.claim_from(window, 10).await;
    assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), there[2..]);
    copying.commit().await.unwrap();
    let (jobs, _) = bench.claim_from(window, 10).await;
    assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), there[1..2]);
}

/// H08: a dump reads sequences later than tables, so in its copy the ring has turned back: twice here. While it
/// turns on, a producer that is open across the second rotation is found by a claimer that saw all of it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_ring_that_was_restored_behind_its_sequence_misleads_nobody() {
    // Any other open transaction id would keep the claimer from knowing anything.
    let bench = Bench::new().await;
    let (mut one, mut two) = (connect_to(&bench).await, connect_to(&bench).await);
    bench.execute("select setval('S.open_segment_seq', 3 * 1024 + 2)").await;
    bench.enqueue(1).await;
    let (_, window) = bench.claim_from(Window::default(), 10).await;

    let busy = one.transaction().await.unwrap();
    busy.execute("select pg_current_xact_id()", &[]).await.unwrap();
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.enqueue(1).await;
    let (_, window) = bench.claim_from(window, 10).await;
    busy.commit().await.unwrap();

    let producing = two.transaction().await.unwrap();
    let late = bench.client.enqueue_many(vec![job(1)]).tx(&producing).await.unwrap();
    let turned = bench.client.rotate(Ring::Queue).await.unwrap();
    assert!(matches!(turned, RotateOutcome::Rotated { opened, .. } if opened.slot == Slot(2)));
    bench.enqueue(1).await;
    let (_, window) = bench.claim_from(window, 10).await;
    producing.commit().await.unwrap();
    let (jobs, _) = bench.claim_from(window, 10).await;
    assert_eq!(jobs.iter().map(|j| j.receipt.job).collect::<Vec<_>>(), late);
}

/// H03, H35: a binary of schema v032 goes on enqueuing after the migration, in the slot that `queue_ring_state` names:
/// after an undone rotation, in a snapshot from before a rotation, and while a rotation commits. Its jobs are claimed.
#[tokio::test]
#[ignore = "slow tier"]
async fn what_an_older_binary_enqueues_is_claimed() {
    let older = "insert into S.ready_entries
                        (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
                 select s.current_slot, s.generation, l.lane_id, 'k', '{}', 25
                   from S.queue_ring_state s, S.queue_lanes l where l.queue = 'q' and l.priority = 2";
    let mut lost = Vec::new();
    for case in ["undone", "old snapshot", "while it commits"] {
        let bench = Bench::new().await;
        let (older, mut sql) = (bench.spelled(older), connect_to(&bench).await);
        let level = if case == "old snapshot" {
            IsolationLevel::RepeatableRead
        } else {
            IsolationLevel::ReadCommitted
        };
        let producing = sql.build_transaction().isolation_level(level).start().await.unwrap();
        producing.execute("select 1", &[]).await.unwrap();
        let mut rotation = Stepwise::begin(&bench, Rotate::ring(Ring::Queue)).await;
        while rotation.next().is_some() {
            rotation.step().await.unwrap();
        }
        let mut window = Window::default();
        if case == "while it commits" {
            bench.enqueue(1).await;
            window = bench.claim_from(window, 10).await.1;
            producing.execute(&older, &[]).await.unwrap();
        }
        if case == "undone" {
            rotation.sql.batch_execute("rollback").await.unwrap();
        } else {
            rotation.finish().await.unwrap().unwrap();
        }
        for _ in 0..2 {
            bench.enqueue(1).await;
            window = bench.claim_from(window, 10).await.1;
        }
        if case != "while it commits" {
            producing.execute(&older, &[]).await.unwrap();
        }
        producing.commit().await.unwrap();
        if bench.claim_from(window, 10).await.0.len() != 1 {
            lost.push(case);
        }
    }
    assert_eq!(lost, [] as [&str; 0]);
}
