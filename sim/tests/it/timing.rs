//! Workers with their production timeouts, on the in-memory database and under virtual time.

use std::time::Duration;

use awa::testing::{self, World};
use awa::{
    Client, EnqueueOutcome, Failure, Job, JobId, JobState, RunningWorker, Until, Worker,
    WorkerStats,
};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

async fn client() -> Client {
    let client = Client::with_driver(testing::driver(World::default()), "awa").await.unwrap();
    client.declare_queue("default", 1).await.unwrap();
    client
}

/// A worker whose handlers sleep for as many seconds as their args say.
fn sleeper(client: &Client) -> Worker {
    let handle = async |_, seconds: u32| {
        sleep(SECOND * seconds).await;
        Ok::<_, Failure>(())
    };
    Worker::new(client.clone())
        .queue("default", 8)
        .handler_of("usual", handle)
        .handler_of("slow", handle)
}

async fn state(client: &Client, job: JobId) -> (JobState, i16) {
    let row = client.load(job).await.unwrap().unwrap();
    (row.state, row.attempt.0)
}

fn leads(worker: &RunningWorker) -> bool {
    worker.maintenance().unwrap().stats().leading
}

/// H11: one kind may take longer than the worker's deadline, and the leader leaves its attempts alone.
/// Kinds and jobs may also have shorter limits.
#[tokio::test(start_paused = true)]
async fn each_attempt_has_the_limit_of_its_kind_and_its_job() {
    let client = client().await;
    let worker =
        sleeper(&client).deadline(Some(10 * SECOND)).kind_deadline("slow", Some(600 * SECOND));
    let worker = worker.start().await.unwrap();
    let job = |kind| Job::new(kind, &60).max_attempts(1);
    let jobs = [job("usual"), job("slow").deadline(10 * SECOND), job("slow")];
    let ids = client.enqueue_many(jobs).await.unwrap();

    sleep(9 * SECOND).await;
    assert_eq!(client.counts("default").await.unwrap().running, 3);
    sleep(2 * SECOND).await;
    for id in &ids[..2] {
        let error = client.load(*id).await.unwrap().unwrap().last_error;
        assert_eq!(error.as_deref(), Some("the handler did not finish by its deadline"));
    }
    sleep(50 * SECOND).await;
    assert_eq!(worker.maintenance().unwrap().stats().rescued, 0);
    let stats = worker.shutdown(SECOND).await.unwrap();
    assert_eq!((stats.completed, stats.failed, stats.stale), (1, 2, 0), "{stats:?}");
}

/// How many flushes store 400 jobs, of which four end each millisecond.
async fn flushes_of_backlog(job: impl Fn(u64) -> Job, succeeds: bool) -> u64 {
    const JOBS: u64 = 400;
    let client = client().await;
    client.enqueue_many((0..JOBS).map(job)).await.unwrap();
    let handle = move |_, _: u64| async move {
        sleep(Duration::from_millis(1)).await;
        if succeeds { Ok(()) } else { Err(Failure::permanent("no")) }
    };
    let worker = Worker::new(client).queue("default", 4).handler_of("short", handle);
    let worker = worker.start().await.unwrap();
    let mut stats = worker.watch();
    let ended = |stats: &WorkerStats| stats.completed + stats.failed;
    let mut stored = 0;
    let mut flushes = 0;
    while stored < JOBS {
        stored = ended(&stats.wait_for(|now| ended(now) > stored).await.unwrap());
        flushes += 1;
    }
    flushes
}

#[tokio::test(start_paused = true)]
async fn only_plain_successes_wait_for_prefetched_jobs() {
    let plain = |n: u64| Job::new("short", &n);
    let in_turn = |n: u64| plain(n).key(&n.to_string()).unique(Until::InTurn);
    let successes = flushes_of_backlog(plain, true).await;
    assert!(successes < 25, "{successes}");
    for flushes in [flushes_of_backlog(plain, false).await, flushes_of_backlog(in_turn, true).await]
    {
        assert!(flushes > 40, "{flushes}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_job_holds_up_others_only_for_the_exclusive_overtime() {
    let client = client().await;
    client.declare_queue("limited", 1).await.unwrap();
    client.set_limits("limited", awa::Limits::new().running(1)).await.unwrap();
    let worker = sleeper(&client).queue("limited", 2).deadline(Some(10 * SECOND));
    let worker = worker.overtime(600 * SECOND, Duration::ZERO).max_exclusive_overtime(20 * SECOND);
    let _worker = worker.start().await.unwrap();
    let job = |seconds: u32| Job::new("usual", &seconds).max_attempts(1);
    let plain = client.enqueue(job(1000)).await.unwrap();
    let stuck = client.enqueue(job(1000).queue("limited")).await.unwrap();
    let waiting = client.enqueue(job(1).queue("limited")).await.unwrap();

    sleep(28 * SECOND).await;
    assert_eq!(state(&client, stuck).await.0, JobState::Running);
    assert_eq!(state(&client, waiting).await.0, JobState::Available);
    sleep(12 * SECOND).await;
    assert_eq!(state(&client, stuck).await.0, JobState::Failed);
    assert_eq!(client.counts("limited").await.unwrap().completed, 1);
    assert_eq!(state(&client, plain).await.0, JobState::Running);
}

#[tokio::test(start_paused = true)]
async fn a_dead_leaders_job_restarts_within_45_seconds_and_not_within_25() {
    let client = client().await;
    let first = sleeper(&client).start().await.unwrap();
    let job = client.enqueue(Job::new("usual", &200)).await.unwrap();
    sleep(10 * SECOND).await;
    let second = sleeper(&client).start().await.unwrap();
    assert!(leads(&first));
    drop(first);

    sleep(24 * SECOND).await;
    assert_eq!(state(&client, job).await, (JobState::Running, 1));
    sleep(21 * SECOND).await;
    assert_eq!(state(&client, job).await, (JobState::Running, 2));
    assert!(leads(&second));
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_lets_handlers_run_until_five_seconds_before_its_end() {
    let client = client().await;
    let worker = sleeper(&client).start().await.unwrap();
    let ids = client.enqueue_many([20, 23].map(|s| Job::new("usual", &s))).await.unwrap();
    sleep(SECOND).await;
    worker.shutdown(25 * SECOND).await.unwrap();
    assert_eq!(state(&client, ids[0]).await, (JobState::Completed, 1));
    assert_eq!(state(&client, ids[1]).await, (JobState::Available, 0));
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_starts_a_scheduled_job_on_time() {
    let client = client().await;
    let _worker = sleeper(&client).start().await.unwrap();
    sleep(60 * SECOND).await;
    let job = client.enqueue(Job::new("usual", &10).run_in(30 * SECOND)).await.unwrap();
    sleep(29 * SECOND).await;
    assert_eq!(state(&client, job).await, (JobState::Scheduled, 0));
    sleep(2 * SECOND).await;
    assert_eq!(state(&client, job).await, (JobState::Running, 1));
}

#[tokio::test]
async fn an_unlimited_response_time_does_not_overflow() {
    let options = awa::ClientOptions { answer_within: Duration::MAX, ..Default::default() };
    let driver = testing::driver(World::default());
    let client = Client::with_driver_options(driver, "awa", options).await.unwrap();
    assert_eq!(client.declare_queue("default", 1).await.unwrap(), 1);
}

/// Three held keys begin by themselves and a fourth joins the free ones, so each way of waiting occurs once.
#[tokio::test(start_paused = true)]
async fn a_key_that_an_open_transaction_holds_delays_other_keys_once_and_briefly() {
    let memory = testing::driver(World::default());
    let client = Client::with_driver(memory.clone(), "awa").await.unwrap();
    client.declare_queue("default", 1).await.unwrap();
    let job = |key: &str| Job::new("usual", &0).key(key);
    let begin = |key: &str| {
        let (client, job, begun) = (client.clone(), job(key), Instant::now());
        tokio::spawn(
            async move { (client.enqueue_keyed([job]).await.unwrap()[0], begun.elapsed()) },
        )
    };
    let (held, mut open) = (["a", "b", "c", "d"], memory.transaction().await);
    let holders = client.enqueue_many(held.map(job)).tx(&mut open).await.unwrap();

    let mut waiting = Vec::new();
    for (round, limit) in [(0, SECOND / 40), (1, Duration::ZERO)] {
        waiting.extend(held.map(begin).into_iter().zip(&holders));
        for call in Vec::from_iter((0..8).map(|n| begin(&format!("free {round} {n}")))) {
            let (outcome, took) = call.await.unwrap();
            assert!(matches!(outcome, EnqueueOutcome::New(_)), "{outcome:?}");
            assert!(took <= limit, "{took:?} in round {round}");
        }
        sleep(SECOND).await;
    }
    assert!(waiting.iter().all(|(call, _)| !call.is_finished()));
    open.commit().unwrap();
    for (call, holder) in waiting {
        assert_eq!(call.await.unwrap().0, EnqueueOutcome::Exists(*holder));
    }
}

/// The first job must not wait for a group while the second passes it.
#[tokio::test(start_paused = true)]
async fn the_later_of_two_replacing_jobs_wins_while_other_keys_are_held_up() {
    let memory = testing::driver(World::default());
    let client = Client::with_driver(memory.clone(), "awa").await.unwrap();
    client.declare_queue("default", 1).await.unwrap();
    let (held, mut open) =
        (["a", "b", "c"].map(|key| Job::new("usual", &0).key(key)), memory.transaction().await);
    client.enqueue_many(held.clone()).tx(&mut open).await.unwrap();
    let replacing = || Job::new("usual", &0).key("latest").unique(Until::Replaced);
    let calls = held.into_iter().chain([replacing(), replacing()]).map(|job| {
        let client = client.clone();
        tokio::spawn(async move { client.enqueue(job).await.unwrap() })
    });
    let [.., older, newer] = <[_; 5]>::try_from(Vec::from_iter(calls)).unwrap();
    assert!(older.await.unwrap() < newer.await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_job_that_its_handler_releases_restarts_before_the_idle_poll() {
    let client = client().await;
    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();
    let worker = Worker::new(client.clone()).queue("default", 8);
    let worker = worker.handler_of("k", move |attempt: awa::Attempt, (): ()| {
        started.send(Instant::now()).unwrap();
        async move {
            attempt.client().hand_back(&attempt, "busy").await.map(drop).map_err(Failure::retry)
        }
    });
    let _worker = worker.start().await.unwrap();
    sleep(60 * SECOND).await;
    client.enqueue(Job::new("k", &())).await.unwrap();
    let (first, second) = (starts.recv().await.unwrap(), starts.recv().await.unwrap());
    assert!((SECOND / 50..SECOND / 10).contains(&(second - first)), "{:?}", second - first);
}
