//! Jobs of a queue that nobody works wait in each sealed slot of a full ring. Prunes move them to the
//! open slot; while they can't, the log says so.

use std::fmt::Debug;
use std::time::Duration;

use awa::{Client, JobId, Maintenance, MaintenanceService};
use awa_core::ask::PollLanes;
use awa_core::limits::{CLAIM_BYTES_MAX, WAITING_CARRIED_MAX};
use awa_core::ops::{Claim, ClaimOutcome, Finished, Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::runtime::policy::{BlockedReason, FullCause};
use awa_core::{LaneId, Ring, Window};
use tokio::sync::watch;
use tracing::Level;
use tracing::field::{Field, Visit};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::maintenance::until;
use super::obstacles::diagnosed;
use crate::common;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, WAIT_MAX, job};

/// The sealed slots of a full ring.
const SEALED: usize = 15;
/// Waiting jobs that take more than half of a slot.
const BACKLOG: usize = 3_000;

/// Keeps the messages of warnings and errors.
struct Warnings(watch::Sender<Vec<String>>);

impl<S: tracing::Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::WARN {
            let mut message = Message(String::new());
            event.record(&mut message);
            self.0.send_modify(|lines| lines.push(message.0));
        }
    }
}

struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}");
        }
    }
}

/// Collects the warnings of this test's thread, on which all tasks of its runtime run.
pub(super) fn warnings() -> (watch::Receiver<Vec<String>>, DefaultGuard) {
    let (told, lines) = watch::channel(Vec::new());
    let subscriber = tracing_subscriber::registry().with(Warnings(told));
    (lines, common::log::log_to(subscriber))
}

/// Makes a full ring, all of whose slots were sealed long ago. Each holds `waiting` jobs of the
/// queue `idle`, which nobody works, and `ended` of another; the open slot is due to be sealed.
/// Gives the oldest job that waits.
async fn full_ring(bench: &Bench, waiting: usize, ended: usize) -> JobId {
    bench.client.declare_queue("idle", 1).await.unwrap();
    let mut oldest = None;
    for _ in 0..SEALED {
        let jobs: Vec<_> = (0..waiting as i64).map(|n| job(n).queue("idle")).collect();
        let ids = bench.client.enqueue_many(jobs).await.unwrap();
        oldest = oldest.or(ids.first().copied());
        bench.enqueue(ended).await;
        bench.complete(ended).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
    }
    bench.enqueue(1).await;
    bench.complete(1).await;
    let a_day_ago = "update S.queue_ring_slots set opened_at = opened_at - interval '1 day',
                                                   sealed_at = sealed_at - interval '1 day'";
    bench.execute(a_day_ago).await;
    oldest.unwrap()
}

/// Makes a full ring whose slots were just sealed, and consist mostly of the waiting jobs of `idle`.
async fn ring_full_of_waiting_jobs(bench: &Bench) -> JobId {
    let oldest = full_ring(bench, BACKLOG, 1).await;
    bench.execute("update S.queue_ring_slots set sealed_at = now() where state = 'sealed'").await;
    oldest
}

/// Maintenance whose completed history may go at once.
async fn service(bench: &Bench) -> MaintenanceService {
    let (failed_retention, completed_retention) = (Duration::from_secs(3600), Duration::ZERO);
    let maintenance =
        Maintenance { failed_retention, completed_retention, ..Maintenance::default() };
    MaintenanceService::start(bench.another_client().await, maintenance)
}

/// H90: each slot consists mostly of waiting jobs, so that a move is not worth it yet. The log says
/// which queue it is, since when its oldest job waits, what it keeps, and what to do; the figures
/// say the same.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_ring_that_waiting_jobs_fill_says_so() {
    let bench = Bench::new().await;
    let (mut lines, _scope) = warnings();
    let oldest = ring_full_of_waiting_jobs(&bench).await;
    let service = service(&bench).await;
    let full = |lines: &Vec<String>| lines.iter().any(|line| line.contains("the ring is full"));
    let said = tokio::time::timeout(WAIT_MAX, lines.wait_for(full)).await.unwrap().unwrap().clone();
    let said: Vec<_> = said.iter().filter(|line| line.contains("the ring is full")).collect();
    let [line] = said[..] else { panic!("{said:?}") };

    let waits = |held: &awa_core::runtime::policy::BlockedSlot| match &held.reason {
        BlockedReason::Waiting(jobs) => {
            jobs.jobs == WAITING_CARRIED_MAX + 1 && jobs.queue.as_deref() == Some("idle")
        }
        BlockedReason::Contended(_) | BlockedReason::Active | BlockedReason::Faulty => false,
    };
    let stats = until(&service, |stats| {
        let queue = stats.rings.get(&Ring::Queue);
        queue.is_some_and(|ring| ring.blocked.len() == SEALED && ring.blocked.iter().all(waits))
    })
    .await;
    let causes = stats.rings[&Ring::Queue].full_because();
    let [FullCause::Waiting { queue, oldest: first, waits_for, slots, bytes }] = &causes[..] else {
        panic!("{causes:?}")
    };
    assert_eq!((queue.as_str(), *first, *slots), ("idle", oldest, SEALED));
    let stored = "select sum(pg_total_relation_size(c.oid)) from pg_class c
                   where c.relnamespace = (select relnamespace from pg_class where oid = 'S.queues'::regclass)
                     and c.relname ~ '^ready_entries_\\d+$'";
    assert!(*bytes > bench.number(stored).await / 2, "{bytes}");
    assert!(!waits_for.is_zero());
    for word in [
        "jobs of queue \"idle\" wait in 15 of its slots".to_owned(),
        format!("job {oldest}, due for "),
        format!("keeps {bytes} bytes"),
        format!("`awa cancel {oldest}`"),
    ] {
        assert!(line.contains(&word), "{word:?} is not in {line:?}");
    }
    service.shutdown().await;
}

/// H30: a failure has lost its body, so its slot can't be pruned. The log of a worker, which shows warnings and
/// errors, has the reason.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_slot_whose_counts_are_wrong_is_in_the_log() {
    let bench = Bench::new().await;
    let (mut lines, _scope) = warnings();
    bench.enqueue(1).await;
    let jobs = bench.claim(1).await;
    bench.finish(vec![Finished::failed_for_good(&jobs[0], b"broken")]).await;
    full_ring(&bench, 1, 1).await;
    bench.execute("delete from S.ready_entries where ready_slot = 0 and lane_seq = 1").await;
    let service = service(&bench).await;
    let says = |lines: &Vec<String>| {
        lines.iter().any(|line| line.contains("args of 1 failed job(s) are lost"))
    };
    let said = tokio::time::timeout(WAIT_MAX, lines.wait_for(says)).await.is_ok();
    assert!(said, "{:?}", lines.borrow());
    service.shutdown().await;
}

/// H90: the rows that fill the ring are of lanes that no queue has, as a producer can insert them
/// by hand: nobody can claim or cancel them. The log says so, and the statement that it names frees
/// the ring.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_ring_that_unreachable_rows_fill_is_freed_as_the_log_says() {
    let bench = Bench::new().await;
    let (mut lines, _scope) = warnings();
    ring_full_of_waiting_jobs(&bench).await;
    bench.execute("delete from S.queue_lanes where queue = 'idle'").await;
    let found = diagnosed(&bench.client, "belong to no queue").await;
    let service = service(&bench).await;
    let unreachable = |lines: &Vec<String>| lines.iter().any(|l| l.contains("to no queue"));
    let said = tokio::time::timeout(WAIT_MAX, lines.wait_for(unreachable)).await.unwrap().unwrap();
    let statement =
        said.iter().find_map(|line| line.split('`').find(|part| part.contains("delete")));
    let statement = statement.unwrap().to_owned();
    drop(said);
    assert_eq!(found.mend, Some(format!("{statement};")));
    bench.execute(&statement).await;
    until(&service, |stats| stats.pruned > 0).await;
    service.shutdown().await;
}

/// The lane in which the jobs of [`full_ring`] wait.
async fn idle_lane(bench: &Bench) -> LaneId {
    let lane = "select lane_id from S.queue_lanes where queue = 'idle' and priority = 2";
    LaneId(bench.number(lane).await)
}

/// Claims up to `limit` jobs by what the claimer remembers. Gives their ids, and what it remembers now.
async fn claim(
    client: &Client,
    lane: LaneId,
    mut window: Window,
    limit: i64,
) -> (Vec<i64>, Window) {
    loop {
        let claim = Claim::new(lane, window, limit, CLAIM_BYTES_MAX, None).unwrap();
        match client.run(claim).await.unwrap().unwrap() {
            ClaimOutcome::Claimed { jobs, window, .. } => {
                return (jobs.iter().map(|job| job.receipt.job.0).collect(), window);
            }
            ClaimOutcome::Rotated { window: next } => window = next,
        }
    }
}

/// H90: one job waits in each slot. The ring goes on: jobs go along to the open slot, as many as it
/// needs slots. Each is there, once and in its order, for a claimer that remembers the time before
/// and for a new one; counts are exact.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_waiting_job_in_each_slot_does_not_stop_the_ring() {
    let bench = Bench::new().await;
    let (lines, _scope) = warnings();
    full_ring(&bench, 1, 3).await;
    let lane = idle_lane(&bench).await;
    let waiting = "select job_id::text from S.ready_entries where lane_id = ";
    let waiting = bench.texts(&format!("{waiting}{} order by lane_seq", lane.0)).await;
    let waiting: Vec<i64> = waiting.iter().map(|id| id.parse().unwrap()).collect();
    let (first, window) = claim(&bench.client, lane, Window::default(), 1).await;
    assert_eq!(first, waiting[..1]);

    let service = service(&bench).await;
    let stats = until(&service, |stats| {
        let ahead = stats.rings.get(&Ring::Queue).map(|ring| ring.pruned_ahead);
        stats.rotated > 0 && ahead >= Some(2)
    });
    let stats = stats.await;
    assert!(stats.carried_waiting_jobs > 0 && stats.carried_waiting_jobs < 14, "{stats:?}");
    service.shutdown().await;
    assert!(!lines.borrow().iter().any(|line| line.contains("full")), "{:?}", lines.borrow());

    let counts = bench.client.counts("idle").await.unwrap();
    assert_eq!((counts.available, counts.running, counts.total()), (14, 1, 15));
    let (next, window) = claim(&bench.client, lane, window, 1).await;
    let (new, _) = claim(&bench.another_client().await, lane, Window::default(), 5).await;
    let (rest, window) = claim(&bench.client, lane, window, 100).await;
    assert_eq!([first, next, new, rest].concat(), waiting);
    assert_eq!(claim(&bench.client, lane, window, 100).await.0, [0; 0]);
}

/// The ids of the jobs of `idle`, in the order in which they were enqueued.
async fn idle_jobs(bench: &Bench) -> Vec<i64> {
    let lane = idle_lane(bench).await.0;
    let ids = format!(
        "select job_id::text from S.ready_entries r where lane_id = {lane} order by r.job_id"
    );
    bench.texts(&ids).await.iter().map(|id| id.parse().unwrap()).collect()
}

/// Claims all jobs of a lane.
async fn drain(client: &Client, lane: LaneId, mut window: Window) -> Vec<i64> {
    let mut all = Vec::new();
    loop {
        let (jobs, next) = claim(client, lane, window, 1_000).await;
        if jobs.is_empty() {
            return all;
        }
        all.extend(jobs);
        window = next;
    }
}

/// H90: maintenance frees slots from the backlog of a paused queue and of a slow one, whose running
/// job pins only its own slot. The jobs then run once and in order.
#[tokio::test]
#[ignore = "large"]
async fn a_backlog_does_not_stop_the_ring() {
    for is_paused in [true, false] {
        let bench = Bench::new().await;
        full_ring(&bench, 1_200, 3).await;
        let (lane, jobs) = (idle_lane(&bench).await, idle_jobs(&bench).await);
        let (mut claimed, mut window) = (Vec::new(), Window::default());
        if is_paused {
            bench.client.pause(Some("idle"), "test", "outage", None).await.unwrap();
        } else {
            (claimed, window) = claim(&bench.client, lane, window, 1).await;
        }
        let service = service(&bench).await;
        let has_reserve = |stats: &awa::MaintenanceStats| {
            let ahead = stats.rings.get(&Ring::Queue).map(|ring| ring.pruned_ahead);
            stats.rotated > 0 && ahead >= Some(2)
        };
        assert!(until(&service, has_reserve).await.carried_waiting_jobs >= 3 * 1_200);
        service.shutdown().await;
        let counts = bench.client.counts("idle").await.unwrap();
        assert_eq!(counts.available as usize, jobs.len() - claimed.len());

        bench.client.resume(Some("idle")).await.unwrap();
        claimed.extend(drain(&bench.client, lane, window).await);
        assert!(claimed == jobs, "{} of {} jobs, or in another order", claimed.len(), jobs.len());
    }
}

/// H90: jobs that manual prunes have moved several times keep their ids and their order.
#[tokio::test]
#[ignore = "large"]
async fn manual_prunes_turn_a_ring_that_is_full_of_waiting_jobs() {
    let bench = Bench::new().await;
    full_ring(&bench, 2, 1).await;
    let jobs = idle_jobs(&bench).await;
    for _ in 0..2 * SEALED + 2 {
        let plan = bench.client.preview_prune(Ring::Queue, None, None).await.unwrap().plan.unwrap();
        let outcome = bench.client.prune_expired(Ring::Queue, None).await.unwrap();
        let PruneOutcome::Pruned { carried_waiting, .. } = outcome else { panic!("{outcome}") };
        assert!(carried_waiting > 0 && carried_waiting == plan.waiting(), "{outcome}\n{plan}");
        bench.client.rotate(Ring::Queue).await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().pruned_other, SEALED as i64 + 1);
    assert_eq!(drain(&bench.client, idle_lane(&bench).await, Window::default()).await, jobs);
}

/// H90: a copy doesn't block claims. A job that is claimed after its copy rolls the prune back, and runs once.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_during_a_move_undoes_it() {
    let bench = Bench::new().await;
    full_ring(&bench, 2, 1).await;
    let (lane, jobs) = (idle_lane(&bench).await, idle_jobs(&bench).await);
    let prune = Prune::oldest(Ring::Queue, Floor::DEFAULT).with_backlog();
    let mut pruning = Stepwise::begin(&bench, prune).await;
    pruning.until("Exclude").await;
    let (first, window) = claim(&bench.client, lane, Window::default(), 1).await;
    let outcome = pruning.finish().await.unwrap().unwrap();
    assert!(matches!(outcome, PruneOutcome::SkippedActive { .. }), "{outcome}");
    assert_eq!([first, drain(&bench.client, lane, window).await].concat(), jobs);

    // PostgreSQL 14 doesn't report the statistics of an idle session.
    drop(pruning);
    let wasted = async || {
        let (_, loads) = bench.client.measure_ring(Ring::Queue, Duration::ZERO).await.unwrap();
        loads[SEALED].dead_bytes > 0
    };
    common::wait::until("the budget counts the dead copies", wasted).await;
}

/// H90: a claim and a poll begin while a prune has copied a waiting job and not committed. They
/// wait for it, and find the job once. The same where its backend dies.
#[tokio::test]
#[ignore = "slow tier"]
async fn those_that_look_meanwhile_find_the_job_once() {
    for dies in [false, true] {
        let bench = Bench::new().await;
        full_ring(&bench, 1, 1).await;
        let lane = idle_lane(&bench).await;
        let (first, window) = claim(&bench.client, lane, Window::default(), 1).await;
        let prune = Prune::slot(Ring::Queue, awa_core::Slot(1), Floor::DEFAULT).with_backlog();
        let mut pruning = Stepwise::begin(&bench, prune).await;
        pruning.until("Truncate").await;
        let (claimer, poller) = (bench.another_client().await, bench.another_client().await);
        let lanes = vec![(lane, window.clone())];
        let polling = tokio::spawn(async move { poller.run(PollLanes { lanes }).await });
        let claiming = tokio::spawn(async move { claim(&claimer, lane, window, 1).await });
        let pid = pruning.pid();
        let waiting = "select count(*) from pg_stat_activity where";
        let waiting = format!("{waiting} {pid} = any (pg_blocking_pids(pid))");
        bench.until(&waiting, |n| n == 2).await;
        if dies {
            bench.kill(pruning.pid()).await;
        } else {
            let outcome = pruning.finish().await.unwrap().unwrap();
            let is_done = matches!(outcome, PruneOutcome::Pruned { carried_waiting: 1, .. });
            assert!(is_done, "{outcome}");
        }
        assert_eq!(polling.await.unwrap().unwrap().unwrap().holding, [lane]);
        let (next, window) = claiming.await.unwrap();
        let (rest, window) = claim(&bench.client, lane, window, 100).await;
        let claimed = [first, next, rest].concat();
        assert!(claimed.len() == 15 && claimed.is_sorted(), "{claimed:?}");
        assert_eq!(claim(&bench.client, lane, window, 100).await.0, [0; 0]);
        assert_eq!(bench.client.counts("idle").await.unwrap().running, 15);
    }
}
