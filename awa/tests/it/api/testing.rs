//! Tools for the tests of services, which must behave the same in memory and on PostgreSQL.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{
    Attempt, CancelOutcome, Client, Failure, Job, JobArgs, JobId, JobState, Selection, Until,
    UserError, Worker, testing,
};
use serde::{Deserialize, Serialize};

use crate::common;
use crate::common::Bench;
use crate::common::faults::soon;

const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "step", queue = "q", max_attempts = 2)]
struct Step {
    number: u8,
    again: bool,
}

fn step(number: u8) -> Step {
    Step { number, again: false }
}

async fn run(attempt: Attempt, step: Step) -> Result<(), Failure> {
    let last: Option<u8> = attempt.checkpoint()?;
    attempt.progress(&step.number)?;
    match (step.number, last) {
        (1, None) => Err(Failure::retry_after("first", HOUR)),
        (1, Some(1)) => Ok(()),
        (2, _) => Err(Failure::permanent("never")),
        (3, _) => Err(Failure::retry_after("at once", Duration::ZERO)),
        (4, _) => Err(Failure::snooze(HOUR)),
        (5, _) => panic!("five"),
        (_, _) => Ok(()),
    }
}

fn ends(jobs: &[awa::JobRow]) -> Vec<(JobId, JobState)> {
    jobs.iter().map(|row| (row.job, row.state)).collect()
}

/// Tells how each kind of end comes out, with the time that passes in between.
async fn play(client: &Client) {
    let worker = || Worker::new(client.clone()).queue("q", 1).handler(run);
    let urgent = step(6).job().priority(1);
    let jobs = (1..=5).map(|n| step(n).job()).chain([urgent]);
    let ids = client.enqueue_many(jobs).await.unwrap();
    let later = client.enqueue(step(7).job().run_in(HOUR * 5)).await.unwrap();
    let steps: Vec<_> = (1..=7).map(step).collect();
    assert_eq!(testing::enqueued::<Step>(client).await.unwrap(), steps);

    use JobState::{Completed, Failed, Retryable, Scheduled};
    let first = testing::drain(worker()).await.unwrap();
    let of = |states: &[(usize, JobState)]| {
        states.iter().map(|(number, state)| (ids[number - 1], *state)).collect::<Vec<_>>()
    };
    let expected = of(&[
        (6, Completed),
        (1, Retryable),
        (2, Failed),
        (3, Retryable),
        (4, Scheduled),
        (5, Retryable),
    ]);
    let (now, again): (Vec<_>, Vec<_>) =
        ends(&first).into_iter().partition(|(job, state)| *job != ids[2] || *state == Retryable);
    assert_eq!((now, again), (expected, of(&[(3, Failed)])));

    testing::advance(client, HOUR).await.unwrap();
    let mut second = ends(&testing::drain(worker()).await.unwrap());
    second.sort_unstable();
    assert_eq!(second, of(&[(1, Completed), (4, Scheduled), (5, Failed)]));
    testing::advance(client, HOUR * 4).await.unwrap();
    let last = ends(&testing::drain(worker()).await.unwrap());
    assert!(last.contains(&(later, Completed)), "{last:?}");
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.failed, counts.scheduled), (3, 3, 1));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_queue_in_memory_behaves_as_on_postgresql() {
    play(&testing::client(&["q"]).await.unwrap()).await;
    play(&Bench::new().await.client).await;
}

/// The model has all of the engine: unique keys, turns, pauses, cancels, retries.
#[tokio::test]
async fn a_queue_in_memory_has_all_abilities() {
    let client = testing::client(&["q", "other"]).await.unwrap();
    let worker = || Worker::new(client.clone()).queue("q", 1).handler(run);
    let keyed = |n| step(n).job().key("k").unique(Until::Replaced);
    let first = client.enqueue(keyed(8)).await.unwrap();
    let second = client.enqueue(keyed(9)).await.unwrap();
    client.pause(Some("q"), "ada", "lunch", None).await.unwrap();
    assert!(testing::drain(worker()).await.unwrap().is_empty());
    client.resume(Some("q")).await.unwrap();
    let done = ends(&testing::drain(worker()).await.unwrap());
    assert_eq!(done, [(first, JobState::Cancelled), (second, JobState::Completed)]);

    let failed = client.enqueue(step(2)).await.unwrap();
    testing::drain(worker()).await.unwrap();
    client.jobs(Selection::ids([failed])).retry().args(&step(6)).await.unwrap();
    assert_eq!(ends(&testing::drain(worker()).await.unwrap()), [(failed, JobState::Completed)]);
    let refused = client.enqueue(Job::new("k", &1).queue("nowhere")).await.unwrap_err();
    assert!(refused.as_user_error().is_some(), "{refused}");
}

/// Schedules are stored by the first drain, and due when the clock says so: one job for each time, or for all that were missed.
async fn play_schedules(client: &Client) {
    // Far from the next due time, whenever this runs.
    let hour = client.database_time().await.unwrap().unix_us() / 3_600_000_000 % 24;
    let expression = format!("30 {} * * *", (hour + 12) % 24);
    let worker = || Worker::new(client.clone()).queue("q", 1).handler(run);
    let daily = || worker().cron("daily", &expression, "Europe/London", step(6));
    let ran = async || testing::drain(daily()).await.unwrap().len();
    assert_eq!(ran().await, 0, "it is first due at its next time");
    for _ in 0..3 {
        testing::advance(client, 20 * HOUR).await.unwrap();
        assert_eq!((ran().await, ran().await), (1, 0));
        testing::advance(client, 4 * HOUR).await.unwrap();
        assert_eq!(ran().await, 0);
    }
    testing::advance(client, 72 * HOUR).await.unwrap();
    assert_eq!(ran().await, 1);
    client.pause_schedule("daily", "ada").await.unwrap();
    testing::advance(client, 24 * HOUR).await.unwrap();
    assert_eq!(ran().await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn schedules_follow_the_clock_that_a_test_moves() {
    let client = testing::client(&["q"]).await.unwrap();
    play_schedules(&client).await;
    play_schedules(&Bench::new().await.client).await;
    let refused = client.diagnose().await.unwrap_err();
    assert_eq!(refused.as_user_error(), Some(&UserError::InMemory), "{refused}");
}

/// A handler that a test drains hears of cancels, and others see its progress, as of a worker that was started.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_drained_job_can_be_watched_and_cancelled() {
    for client in [testing::client(&["q"]).await.unwrap(), Bench::new().await.client] {
        let job = client.enqueue(step(8)).await.unwrap();
        let waits = |attempt: Attempt, _: Step| async move {
            attempt.progress(&7)?;
            attempt.cancelled().await;
            Err(Failure::cancelled())
        };
        let worker = Worker::new(client.clone()).queue("q", 1).handler(waits);
        let cancelled = async {
            while client.progress(job).await.unwrap() != Some(7) {
                common::pause().await;
            }
            client.cancel(&[job], HOUR).await.unwrap()
        };
        let both = async { tokio::join!(testing::drain(worker), cancelled) };
        let (drained, told) = soon("the end", both).await;
        assert_eq!(told[&job], CancelOutcome::Stopped);
        assert_eq!(ends(&drained.unwrap()), [(job, JobState::Cancelled)]);
    }
}

/// A test sees what its own transaction has enqueued, and nobody else does.
#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_of_an_open_transaction_are_found_in_it() {
    let mut bench = Bench::new().await;
    let transaction = bench.sql.transaction().await.unwrap();
    bench.client.enqueue(step(1)).tx(&transaction).await.unwrap();
    bench.client.enqueue(step(2).job().run_in(HOUR)).tx(&transaction).await.unwrap();
    let inside = testing::enqueued::<Step>(&bench.client).tx(&transaction).await.unwrap();
    assert_eq!(inside, [step(1), step(2)]);
    assert_eq!(testing::enqueued::<Step>(&bench.client).await.unwrap(), []);
}

#[tokio::test]
async fn a_handler_can_be_called_with_an_attempt_of_its_own() {
    let attempt = testing::attempt(step(1)).await.unwrap();
    assert_eq!((attempt.number(), attempt.kind()), (1, "step"));
    run(attempt.clone(), step(1)).await.unwrap_err();
    assert_eq!(testing::progress(&attempt).unwrap(), Some(1_u8));
    let waits = attempt.clone();
    let hears = tokio::spawn(async move { waits.cancelled().await });
    testing::cancel(&attempt);
    soon("the cancel", hears).await.unwrap();
}

/// A handler that enqueues its own job is an error, not a test that never ends.
#[tokio::test]
#[ignore = "large"]
async fn a_drain_without_end_is_refused() {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Job::new("loop", &0).queue("q")).await.unwrap();
    let enqueues = client.clone();
    let worker = Worker::new(client).queue("q", 1).handler_of("loop", move |_, n: u32| {
        let client = enqueues.clone();
        async move {
            client.enqueue(Job::new("loop", &(n + 1)).queue("q")).await?;
            Ok(())
        }
    });
    let refused = soon("an end", testing::drain(worker)).await.unwrap_err();
    assert!(refused.as_user_error().is_some(), "{refused}");
}

/// Databases of one template don't see each other's jobs, and are gone with their tests.
#[tokio::test]
async fn each_test_can_have_a_database_of_its_own() {
    let server = common::url();
    let make = || {
        let prepare = async |url: &str| {
            let postgres = awa::connect(url).await?;
            let made = postgres.batch_execute("create table orders (id bigint)").await;
            made.map_err(|error| awa::Error::postgres("make a table", error))
        };
        testing::Database::with(server, "orders 1", prepare)
    };
    let (one, other) = soon("two databases", async { tokio::join!(make(), make()) }).await;
    let (one, other) = (one.unwrap(), other.unwrap());
    let client = one.client().await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    client.enqueue(step(1)).await.unwrap();
    let postgres = awa::connect(one.url()).await.unwrap();
    postgres.execute("insert into orders values (1)", &[]).await.unwrap();
    let jit: String = postgres.query_one("show jit", &[]).await.unwrap().get(0);
    assert_eq!(jit, "off", "to compile a query takes longer than a test");
    let client = other.client().await.unwrap();
    assert_eq!(testing::enqueued::<Step>(&client).await.unwrap(), []);

    let gone = one.url().to_owned();
    drop(one);
    let refused = awa::connect(gone.as_str()).await.unwrap_err();
    assert!(
        refused.to_string().contains("does not exist") || !refused.is_connection(),
        "{refused:#}"
    );
}

#[tokio::test]
#[ignore = "slow tier"]
async fn memory_and_postgres_agree_on_the_default_queue_and_on_what_expires() {
    let bench = Bench::new().await;
    awa::migrate(&bench.url, "fresh").await.unwrap();
    let owner = Client::connect(&bench.url, "fresh").await.unwrap();
    owner.declare_queue("q", 1).await.unwrap();
    for client in [testing::client(&["q"]).await.unwrap(), owner] {
        client.enqueue(Job::new("plain", &1)).await.unwrap();
        assert_eq!(client.counts("default").await.unwrap().available, 1);

        let keyed = |until| [step(6).job().key(&format!("{until:?}")).unique(until)];
        let until = awa::system_time(client.database_time().await.unwrap()) + 48 * HOUR;
        client.pause(Some("q"), "ada", "for two days", Some(until)).await.unwrap();
        client.pause(Some("default"), "ada", "until resumed", None).await.unwrap();
        let observe = async || {
            let daily = client.enqueue_keyed(keyed(Until::For(24 * HOUR))).await.unwrap();
            let forever = client.enqueue_keyed(keyed(Until::Forever)).await.unwrap();
            let once = client.enqueue_once("token", [step(7)]).await.unwrap();
            let is_new =
                [daily, forever, once].map(|o| matches!(o[0], awa::EnqueueOutcome::New(_)));
            (is_new, client.pauses().await.unwrap().len())
        };
        assert_eq!(observe().await, ([true; 3], 2));
        testing::advance(&client, 25 * HOUR).await.unwrap();
        assert_eq!(observe().await, ([true, false, true], 2));
        testing::advance(&client, 25 * HOUR).await.unwrap();
        assert_eq!(observe().await, ([true, false, true], 1));
    }
}

/// Returns the log of a handler that has an effect before and after an `await`.
async fn disturbed(seed: u64) -> Vec<(&'static str, u8)> {
    let (client, log) = (testing::client(&["q"]).await.unwrap(), Arc::new(Mutex::new(Vec::new())));
    let ids = client.enqueue_many((6..9).map(step)).await.unwrap();
    let written = Arc::clone(&log);
    let worker = Worker::new(client.clone()).queue("q", 1).handler(move |step: Step| {
        let log = Arc::clone(&written);
        async move {
            log.lock().unwrap().push(("begin", step.number));
            tokio::task::yield_now().await;
            log.lock().unwrap().push(("end", step.number));
            Ok::<_, Failure>(())
        }
    });
    testing::drain(testing::disturb(worker, seed)).await.unwrap();
    for id in ids {
        let row = client.load(id).await.unwrap().unwrap();
        assert_eq!((row.state, row.attempt.0), (JobState::Completed, 1));
    }
    log.lock().unwrap().clone()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_seed_repeats_reorders_and_interrupts_handlers() {
    let mut logs = Vec::new();
    for seed in 0..20 {
        logs.push(disturbed(seed).await);
        assert_eq!(logs.last(), Some(&disturbed(seed).await));
    }
    let times = |log: &[(&str, u8)], what| log.iter().filter(|entry| **entry == (what, 6)).count();
    assert!(logs.iter().any(|log| times(log, "end") > 1), "repeated");
    assert!(logs.iter().any(|log| times(log, "begin") > times(log, "end")), "interrupted");
    assert!(logs.iter().any(|log| log[0] != ("begin", 6)), "reordered");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_transaction_must_be_of_the_clients_kind_of_database() {
    let (bench, memory) = (Bench::new().await, testing::driver(testing::World::default()));
    let in_memory = Client::with_driver(memory.clone(), "awa").await.unwrap();
    in_memory.declare_queue("q", 1).await.unwrap();
    let mut transaction = memory.transaction().await;
    let errors = [
        bench.client.enqueue(step(6)).tx(&mut transaction).await.unwrap_err(),
        in_memory.enqueue(step(6)).tx(&bench.sql).await.unwrap_err(),
    ];
    assert_eq!(errors.each_ref().map(awa::Error::as_user_error), [Some(&UserError::InMemory); 2]);

    in_memory.enqueue(step(6).job().run_in(HOUR)).tx(&mut transaction).await.unwrap();
    assert_eq!(testing::enqueued::<Step>(&in_memory).await.unwrap(), []);
    transaction.commit().unwrap();
    assert_eq!(testing::enqueued::<Step>(&in_memory).await.unwrap(), [step(6)]);
}

/// The drain's heartbeats poll a slow handler's task too.
#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn a_slow_handler_is_interrupted_at_each_of_its_waits() {
    let reached = Arc::new(Mutex::new(Vec::new()));
    for seed in 0..60 {
        let (client, log) = (testing::client(&["q"]).await.unwrap(), Arc::clone(&reached));
        client.enqueue(step(6)).await.unwrap();
        let worker = Worker::new(client).queue("q", 1).handler(move |_: Step| {
            let log = Arc::clone(&log);
            log.lock().unwrap().push(0);
            async move {
                for _ in 0..4 {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    *log.lock().unwrap().last_mut().unwrap() += 1;
                }
                Ok::<_, Failure>(())
            }
        });
        testing::drain(testing::disturb(worker, seed)).await.unwrap();
    }
    assert!((0..=4).all(|waits| reached.lock().unwrap().contains(&waits)), "{reached:?}");
}
