//! Handlers that pause their whole queue.

use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use awa::{Access, DiagnoseOptions, Pause, RunningWorker};
use tokio::sync::Barrier;
use tokio::time::Instant;

use super::*;
use crate::common::{self, wait};

/// Jobs whose names end in `!` pause their queue for an hour at their first attempt.
async fn throttled(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind().ends_with('!') && attempt.number() == 1 {
        return Err(Failure::retry_after("429", HOUR).for_queue());
    }
    Ok(())
}

async fn run(client: &Client) -> String {
    kinds(&testing::drain(worker(client, throttled)).await.unwrap())
}

async fn pause(client: &Client) -> Pause {
    let mut pauses = client.pauses().await.unwrap();
    assert_eq!(pauses.len(), 1, "{pauses:?}");
    pauses.remove(0)
}

async fn stop(worker: RunningWorker) {
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_pause_ends_by_itself_or_with_a_resume() {
    for is_limited in [false, true] {
        on_both(async |client| {
            if is_limited {
                client.set_limits("q", Limits::new().running(1)).await.unwrap();
            }
            let last = client.enqueue(job("a!").max_attempts(1)).await.unwrap();
            enqueue(client, "b c! d").await;
            assert_eq!(run(client).await, "a!");
            let pause = pause(client).await;
            assert!(pause.is_by_handler() && pause.reason.contains(&format!("job {last} ")));
            assert_eq!(pause.until, Some(pause.paused_at.after(HOUR.into())));

            testing::advance(client, HOUR).await.unwrap();
            assert_eq!(run(client).await, "b c!");
            assert!(client.resume(Some("q")).await.unwrap().unwrap().is_by_handler());
            assert_eq!(run(client).await, "d");
        })
        .await;
    }
}

#[tokio::test]
async fn there_is_no_pause_without_a_delay() {
    on_both(async |client| {
        enqueue(client, "a b").await;
        let handler = |attempt: Attempt| async move {
            match (attempt.kind(), attempt.number()) {
                ("a", _) => Err(Failure::permanent("no").for_queue()),
                (_, 1) => Err(Failure::retry_after("now", Duration::ZERO).for_queue()),
                _ => Ok(()),
            }
        };
        assert_eq!(kinds(&testing::drain(worker(client, handler)).await.unwrap()), "a b b");
        assert_eq!(client.pauses().await.unwrap(), []);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_operators_pause_is_neither_shortened_nor_replaced() {
    for lasts in [None, Some(9 * HOUR), Some(HOUR / 2)] {
        on_both(async |client| {
            enqueue(client, "a").await;
            let until = awa::system_time(client.database_time().await.unwrap());
            let until: Option<SystemTime> = lasts.map(|lasts| until + lasts);
            let before = Arc::new(Mutex::new(None));
            let seen = Arc::clone(&before);
            let handler = move |attempt: Attempt| {
                let seen = Arc::clone(&seen);
                async move {
                    let paused = attempt.client().pause(Some("q"), "ada", "repairs", until).await?;
                    *seen.lock().unwrap() = Some(paused.holds().clone());
                    Err(Failure::snooze(HOUR).for_queue())
                }
            };
            testing::drain(worker(client, handler)).await.unwrap();
            let (after, before) = (pause(client).await, before.lock().unwrap().take().unwrap());
            assert_eq!(after.until > before.until, lasts == Some(HOUR / 2));
            assert_eq!(Pause { until: before.until, ..after.clone() }, before);
            assert!(after.until >= before.until && !after.is_by_handler());
        })
        .await;
    }
}

/// Without the worker's own stop, the freed place and the prefetched jobs would start before the pause is stored.
#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn no_job_starts_during_the_pause_and_all_workers_start_at_its_end() {
    const DELAY: Duration = Duration::from_millis(20_300);
    for is_limited in [false, true] {
        let client = Client::with_driver(testing::driver(Default::default()), "awa").await.unwrap();
        client.declare_queue("q", 1).await.unwrap();
        if is_limited {
            client.set_limits("q", Limits::new().running(9)).await.unwrap();
        }
        let name = |n| if n == 100 { "a!" } else { "b" };
        client.enqueue_many((0..300).map(|n| job(name(n)))).await.unwrap();
        let starts = Arc::new(Mutex::new(Vec::new()));
        let start = async |no: u8| {
            let starts = Arc::clone(&starts);
            let handler = move |attempt: Attempt| {
                starts.lock().unwrap().push((no, Instant::now()));
                async move {
                    if attempt.kind() == "a!" && attempt.number() == 1 {
                        return Err(Failure::retry_after("429", DELAY).for_queue());
                    }
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    Ok(())
                }
            };
            Worker::new(client.clone()).queue("q", 2).fallback(handler).start().await.unwrap()
        };
        let first = start(0).await;
        tokio::time::sleep(DELAY / 2).await;
        let (started, paused_at) = {
            let starts = starts.lock().unwrap();
            (starts.len(), starts[100].1)
        };
        assert!(started <= 102, "{started} jobs started");
        assert_eq!(client.counts("q").await.unwrap().running, 0);

        let second = start(1).await;
        while client.counts("q").await.unwrap().completed < 300 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        for no in [0, 1] {
            let next = starts.lock().unwrap()[started..].iter().find(|(of, _)| *of == no).copied();
            let waited = next.expect("each worker starts a job").1 - paused_at;
            assert!((DELAY..DELAY + Duration::from_millis(100)).contains(&waited), "{waited:?}");
        }
        stop(first).await;
        stop(second).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn concurrent_outcomes_of_the_worker_role_store_the_longest_pauses() {
    let bench = Bench::new().await;
    common::make_role(&bench.sql, "awa_throttled").await;
    common::grant(&bench.sql, &bench.schema, "awa_throttled", Access::Worker).await;
    bench.client.declare_queue("r", 1).await.unwrap();
    let (together, mut workers) = (Arc::new(Barrier::new(24)), Vec::new());
    for _ in 0..4 {
        let url = common::as_role(&bench.url, "awa_throttled");
        let client = common::drivers::client(&url, &bench.schema).await;
        let together = Arc::clone(&together);
        let worker = Worker::new(client).queue("q", 3).queue("r", 3).maintenance(None);
        let worker = worker.handler_of("k", move |_, hours: u32| {
            let together = Arc::clone(&together);
            async move {
                together.wait().await;
                Err(Failure::retry_after("429", HOUR * hours).for_queue())
            }
        });
        workers.push(worker.start().await.unwrap());
    }
    let jobs = (1..=20).flat_map(|n| ["q", "r"].map(|queue| common::job(n).queue(queue)));
    bench.client.enqueue_many(jobs).await.unwrap();
    bench.until("select count(*) from S.live_jobs where state = 'retryable'", |n| n == 24).await;
    let hours = "select count(*) from S.pauses where until - now() between '11.5 h' and '12 h'";
    assert_eq!(bench.number(hours).await, 2);
    for worker in workers {
        stop(worker).await;
    }
    assert_eq!(
        bench.number("select count(*) from S.live_jobs where state = 'available'").await,
        16
    );

    let options = DiagnoseOptions { waiting: Duration::ZERO, ..DiagnoseOptions::default() };
    let found = format!("{:?}", bench.client.diagnose_with(options).await.unwrap());
    assert!(found.contains("a handler") && found.contains("The pause ends at 2"), "{found}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_callers_open_resume_delays_only_the_outcome_that_pauses() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("r", 1).await.unwrap();
    bench.execute("insert into S.pauses values ('q', now(), now(), 'ada', 'over')").await;
    let mut sql = common::connect_to(&bench).await;
    let open = sql.transaction().await.unwrap();
    client.resume(Some("q")).tx(&open).await.unwrap();

    let handler = |attempt: Attempt| async move {
        throttled(attempt).await?;
        Err(Failure::permanent("no"))
    };
    let worker = Worker::new(client.clone()).queue("q", 1).queue("r", 1).fallback(handler);
    let worker = worker.start().await.unwrap();
    enqueue(client, "a! b").await;
    bench.blocked(1).await;
    client.enqueue(job("c").queue("r")).await.unwrap();
    wait::until("the other failure is stored", async || {
        client.counts("r").await.unwrap().failed == 1
    })
    .await;
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.running, counts.available), (1, 1));

    open.commit().await.unwrap();
    bench.until("select retryable from S.counts('q')", |n| n == 1).await;
    assert!(pause(client).await.is_by_handler());
    stop(worker).await;
    assert_eq!(client.counts("q").await.unwrap().available, 1);
}
