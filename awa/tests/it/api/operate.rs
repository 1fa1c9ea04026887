//! Operations on queues: pauses, and waiting jobs that get another time, queue or priority.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::{Effect, PauseOutcome, RunningWorker, Selection, Worker};
use awa_core::ask::LockLane;
use awa_core::ops::{Claim, ClaimOutcome};
use awa_core::{Refusal, Ring, SchemaName, Span, Window, limits};
use awa_driver::listen::{Listener, Listening, Notified};
use awa_driver::{Connector, Sql};

use crate::common;
use crate::common::faults::soon;
use crate::common::{Bench, Staged, job};

const GRACE: Duration = Duration::from_secs(20);

async fn claim(bench: &Bench, window: Window) -> Claim {
    Claim::new(bench.lane().await, window, 1, limits::CLAIM_BYTES_MAX, None).unwrap()
}

/// A claim that is under way when its queue is paused keeps its jobs, and the pause doesn't wait for it. A claim that waits for
/// the lane meanwhile takes nothing, and its window is good for the next one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_claim_under_way_is_the_last() {
    let bench = Bench::new().await;
    bench.enqueue(2).await;
    let (_, window) = bench.claim_from(Window::default(), 1).await;
    bench.enqueue(1).await;
    let (first, mut gate) = Staged::stopped(claim(&bench, window.clone()).await);
    let run = |operation| {
        let client = bench.client.clone();
        tokio::spawn(async move { client.run(operation).await.unwrap() })
    };
    let client = bench.client.clone();
    let first = tokio::spawn(async move { client.run(first).await.unwrap() });
    gate.reached().await;
    let second = run(claim(&bench, window.clone()).await);
    bench.blocked(1).await;
    // The pause is committed beside the first claim; the call then waits for its end.
    let (client, paused) = (bench.client.clone(), bench.another_client().await);
    let pause = tokio::spawn(async move { client.pause(Some("q"), "ada", "repairs", None).await });
    common::wait::until("the pause holds", async || !paused.pauses().await.unwrap().is_empty())
        .await;
    gate.open();
    let Ok(ClaimOutcome::Claimed { jobs, .. }) = first.await.unwrap() else { panic!("refused") };
    assert_eq!(jobs.len(), 1);
    pause.await.unwrap().unwrap();
    assert_eq!(second.await.unwrap(), Err(Refusal::QueuePaused));
    assert_eq!(run(claim(&bench, window.clone()).await).await.unwrap(), Err(Refusal::QueuePaused));

    bench.client.resume(Some("q")).await.unwrap();
    let (jobs, _) = bench.claim_from(window, 10).await;
    assert_eq!(jobs.len(), 1);
}

/// A worker of `q` and `r`. Its handlers wait until `open` is true.
async fn worker(bench: &Bench, open: &Arc<AtomicBool>) -> RunningWorker {
    let worker = Worker::new(bench.another_client().await).queue("q", 2);
    let open = Arc::clone(open);
    let worker = worker.queue("r", 2).fallback(move |_| {
        let open = Arc::clone(&open);
        async move {
            while !open.load(Ordering::Acquire) {
                common::pause().await;
            }
            Ok(())
        }
    });
    worker.start().await.unwrap()
}

/// H51: several workers leave a paused queue alone and work the others. Jobs that run go on, jobs that become due wait, and
/// all of them run once the queue is resumed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn workers_leave_a_paused_queue_alone() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("r", 1).await.unwrap();
    let open = Arc::new(AtomicBool::new(false));
    let workers = [worker(&bench, &open).await, worker(&bench, &open).await];
    bench.enqueue(4).await;
    let counts = async |queue: &str| client.counts(queue).await.unwrap();
    let until = async |what: &str, queue: &str, is_so: &dyn Fn(awa::QueueCounts) -> bool| {
        common::wait::until(what, async || is_so(counts(queue).await)).await;
    };
    until("all places are taken", "q", &|q| q.running == 4).await;

    client.pause(Some("q"), "ada", "repairs", None).await.unwrap();
    // A shorter pause changes nothing.
    let now = client.database_time().await.unwrap();
    let soon_over = Some(awa::system_time(now.after(Span::from_secs(60))));
    let pause = client.pause(Some("q"), "a program", "it failed", soon_over).await.unwrap();
    let PauseOutcome::Longer(pause) = pause else { panic!("{pause:?}") };
    assert_eq!((pause.by.as_str(), pause.until), ("ada", None));
    let past = client.pause(Some("q"), "a program", "it failed", Some(awa::system_time(now)));
    assert!(past.await.unwrap_err().to_string().contains("until has passed"));
    bench.enqueue(20).await;
    let due = client.database_time().await.unwrap().after(Span::from_ms(100));
    let later = job(0).run_at_instant(due);
    client.enqueue_many(vec![later]).await.unwrap();
    open.store(true, Ordering::Release);
    until("jobs that ran end", "q", &|q| q.completed == 4).await;
    until("the due job waits in its lane", "q", &|q| q.available == 21).await;
    let others: Vec<_> = (0..50).map(|n| job(n).queue("r")).collect();
    client.enqueue_many(others).await.unwrap();
    until("the other queue is worked", "r", &|r| r.completed == 50).await;
    assert_eq!((counts("q").await.available, counts("q").await.completed), (21, 4));

    client.resume(Some("q")).await.unwrap();
    until("the queue is worked again", "q", &|q| q.completed == 25).await;

    // A pause that ends by itself.
    let (pause, end) = loop {
        let end = client.database_time().await.unwrap().after(Span::from_secs(1));
        match client.pause(None, "ada", "a short break", Some(awa::system_time(end))).await {
            // A busy server can take longer than the pause lasts.
            Err(error) if error.to_string().contains("until has passed") => {
                assert!(client.database_time().await.unwrap() >= end, "{error}");
            }
            pause => break (pause.unwrap(), end),
        }
    };
    let PauseOutcome::Paused(pause) = pause else { panic!("there was no other") };
    assert_eq!(pause.until, Some(end));
    // A pause of all queues doesn't wait for claims in progress, which could take the next job.
    let lock = LockLane { lane: bench.lane().await };
    common::wait::until("earlier claims end", async || {
        client.run(lock.clone()).await.unwrap().is_ok()
    })
    .await;
    bench.enqueue(1).await;
    until("the pause is over", "q", &|q| q.completed == 26).await;
    assert!(client.database_time().await.unwrap() >= end);
    assert_eq!(client.pauses().await.unwrap(), []);
    for worker in workers {
        worker.shutdown(GRACE).await.unwrap();
    }
}

/// Workers hear of a resumed queue at once: by a notification that names no lane, which is about all of them.
#[tokio::test(flavor = "multi_thread")]
async fn a_resume_wakes_workers() {
    let bench = Bench::new().await;
    let connector = Connector::from_text(&bench.granted_url).unwrap();
    let sql = Sql::new(SchemaName::new(&bench.schema).unwrap());
    let listening = Listener::start(&connector, &sql, Duration::from_secs(5)).await.unwrap();
    let Listening::Started(mut listener) = listening else { return };
    bench.client.pause(Some("q"), "ada", "repairs", None).await.unwrap();
    assert!(bench.client.resume(Some("q")).await.unwrap().is_some());
    assert_eq!(soon("a notification", listener.next()).await.unwrap(), Notified::Lanes(Vec::new()));
    assert_eq!(bench.client.resume(Some("q")).await.unwrap(), None);
}

/// A pause needs a queue that exists, a name and a reason; nothing is paused otherwise.
#[tokio::test(flavor = "multi_thread")]
async fn a_pause_says_who_and_why() {
    let client = &Bench::new().await.client;
    for (queue, by, reason, wrong) in [
        (Some("nope"), "ada", "repairs", "queue \"nope\" is not declared"),
        (Some("q"), "", "repairs", "paused_by must not be empty"),
        (None, "ada", "", "reason must not be empty"),
        (None, "ada", "a\nb", "reason holds a control character"),
    ] {
        let refused = client.pause(queue, by, reason, None).await.unwrap_err();
        assert!(refused.to_string().contains(wrong), "{refused}");
    }
    let past = client.database_time().await.unwrap();
    let past = Some(awa::system_time(past));
    let refused = client.pause(None, "ada", "repairs", past).await.unwrap_err();
    assert!(refused.to_string().contains("until has passed"), "{refused}");
    assert_eq!(client.pauses().await.unwrap(), []);
}

/// R026-19: all jobs that wait in a queue are moved beside workers of both queues, also those in sealed slots and those that
/// wait for a time. Each runs once, and counts are exact.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_queue_is_moved_beside_workers() {
    const JOBS: usize = 2_500;
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("r", 2).await.unwrap();
    for _ in 0..2 {
        bench.enqueue(JOBS / 2).await;
        client.rotate(Ring::Queue).await.unwrap();
    }
    let due = client.database_time().await.unwrap().after(Span::from_secs(3_600));
    let later: Vec<_> = (0..30).map(|n| job(n).run_at_instant(due)).collect();
    let later = client.enqueue_many(later).await.unwrap();
    let open = Arc::new(AtomicBool::new(true));
    let working = worker(&bench, &open).await;
    let move_all = || client.jobs(Selection::all().queue("q")).move_to(Some("r"), Some(1));
    let moved = move_all().await.unwrap().changed();
    assert_eq!(move_all().await.unwrap().changed(), 0);
    assert!((30..=JOBS as u64 + 30).contains(&moved), "{moved}");
    let an_hour_on = std::time::SystemTime::now() + Duration::from_secs(3_600);
    client.jobs(Selection::ids([later[0]])).reschedule(Some(an_hour_on)).await.unwrap();
    let put_off = client.load(later[0]).await.unwrap().unwrap().run_at;
    assert!(
        an_hour_on.duration_since(awa::system_time(put_off)).unwrap() < Duration::from_micros(1)
    );
    for job in &later {
        let run = client.jobs(Selection::ids([*job])).reschedule(None).await.unwrap();
        assert_eq!(run.changed(), 1, "{run}");
    }
    let all = (JOBS + later.len()) as i64;
    soon("all jobs run", async {
        let mut done = 0;
        while done < all {
            let [q, r] = [client.counts("q").await.unwrap(), client.counts("r").await.unwrap()];
            done = q.completed + r.completed;
            assert_eq!(q.total() + r.total(), all, "{q:?} {r:?}");
            common::pause().await;
        }
    })
    .await;
    assert_eq!(working.shutdown(GRACE).await.unwrap().completed, all as u64);
    let outcome = client.jobs(Selection::ids([later[0]])).move_to(Some("q"), None).await.unwrap();
    assert_eq!(outcome.sample(Effect::WrongState)[0].state(), Some(awa::JobState::Completed));
}

/// All queues are listed with their exact counts, the pauses that hold for them, and the workers that live.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn queues_are_listed_with_all_that_concerns_them() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("r", 2).await.unwrap();
    client.declare_queue("a queue", 1).await.unwrap();
    let working = worker(&bench, &Arc::new(AtomicBool::new(true))).await;
    // One that died a while ago.
    bench
        .execute(
            "insert into S.workers (worker_id, beat_at, process_id, host, version, queues, kinds)
             values (1, now() - interval '5 min', 1, 'gone', '0', '{q}', '{*}')",
        )
        .await;
    client.pause(Some("q"), "ada", "repairs", None).await.unwrap();
    client.pause(None, "eve", "a break", None).await.unwrap();
    bench.enqueue(3).await;
    let listed = client.queues().await.unwrap();
    let told: Vec<_> = listed
        .iter()
        .map(|status| {
            let counts = status.counts.as_ref().unwrap();
            let by = status.pauses.iter().map(|pause| pause.by.as_str()).collect::<Vec<_>>();
            (status.queue.as_str(), counts.available, by, status.workers)
        })
        .collect();
    let expected =
        [("a queue", 0, vec!["eve"], 0), ("q", 3, vec!["eve", "ada"], 1), ("r", 0, vec!["eve"], 1)];
    assert_eq!(told, expected);
    let waits: Vec<_> = listed.iter().map(|status| status.oldest_job.is_some()).collect();
    assert_eq!(waits, [false, true, false]);
    working.shutdown(GRACE).await.unwrap();
    bench.execute("insert into S.queue_terminal_live_counts (ready_slot, lane_id, state, counter_bucket, count) values (0, 1, 'failed', 0, -1)").await;
    let damaged = client.queues().await.unwrap();
    assert_eq!(damaged.iter().filter(|status| status.counts.is_err()).count(), 1);
}

/// A job that was scheduled has waited since it was due: whether it was moved to its lane or, because nobody does the maintenance, not. In
/// its lane, jobs that came later are younger.
#[tokio::test]
async fn the_oldest_waiting_job_counts_from_when_it_was_due() {
    let bench = Bench::new().await;
    let oldest = async || {
        let listed = bench.client.queues().await.unwrap();
        let q = listed.into_iter().find(|status| status.queue.as_str() == "q").unwrap();
        (q.oldest_job, q.oldest_waiting.map(|waits| waits.as_secs() / 3600))
    };
    assert_eq!(oldest().await, (None, None));
    let later = job(1).run_in(Duration::from_secs(60));
    let due = bench.client.enqueue(later).await.unwrap();
    assert_eq!(oldest().await, (None, None), "it is not due yet");
    bench.execute("update S.deferred_jobs set run_at = now() - interval '90 min'").await;
    assert_eq!(oldest().await, (Some(due), Some(1)));
    assert_eq!(bench.client.promote_due(9).await.unwrap(), 1);
    bench.enqueue(3).await;
    assert_eq!(oldest().await, (Some(due), Some(1)));
    assert_eq!(bench.claim(1).await[0].receipt.job, due);
    let (next, hours) = oldest().await;
    assert!(next > Some(due) && hours == Some(0), "{next:?}, {hours:?}");
}
