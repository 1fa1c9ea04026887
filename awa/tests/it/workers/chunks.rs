//! Handlers that take several jobs in one call, in memory and under virtual time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::JobState::{Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled};
use awa::{
    Attempt, Client, Failure, Job, JobArgs, JobId, JobState, RunningWorker, State, UserError,
    Worker, testing,
};
use awa_core::Field;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tracing::level_filters::LevelFilter;

use crate::common::log::Log;

const SECOND: Duration = Duration::from_secs(1);
const DELAY: Duration = Duration::from_secs(60);
/// How long a call with a `slow` job takes.
const SLOW: Duration = Duration::from_secs(300);
const BACKOFF: Duration = Duration::from_secs(3600);

/// Its text tells the handler what to do.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "item", alias = "former", queue = "q", backoff = |_| BACKOFF)]
struct Item(String);

fn item(script: &str) -> Job {
    Item(script.into()).into()
}

#[derive(Default)]
struct Calls {
    begun: Mutex<Vec<String>>,
    /// Each call holds a clone.
    in_progress: Arc<()>,
}

async fn handle(
    State(calls): State<Arc<Calls>>,
    jobs: Vec<(Attempt, Item)>,
) -> anyhow::Result<Vec<Result<(), Failure>>> {
    let _in_progress = Arc::clone(&calls.in_progress);
    let scripts = Vec::from_iter(jobs.iter().map(|(_, item)| item.0.as_str()));
    calls.begun.lock().unwrap().push(scripts.join(" "));
    tracing::info!("called");
    let mut outcomes = Vec::new();
    for script in scripts {
        match script {
            "slow" => {
                sleep(SLOW).await;
                outcomes.push(Ok(()));
            }
            "retry" => outcomes.push(Err(Failure::retry("later"))),
            "fail" => outcomes.push(Err(Failure::permanent("never"))),
            "snooze" => outcomes.push(Err(Failure::snooze(BACKOFF))),
            "error" => return Err(std::io::Error::other("the service is down").into()),
            "panic" => panic!("a bug"),
            "omit" => {}
            "extra" => outcomes.extend([Ok(()), Ok(())]),
            _ => outcomes.push(Ok(())),
        }
    }
    Ok(outcomes)
}

struct Scene {
    client: Client,
    calls: Arc<Calls>,
}

impl Scene {
    async fn new() -> Self {
        let database = testing::driver(testing::World::default());
        let client = Client::with_driver(database, "awa").await.unwrap();
        client.declare_queue("q", 1).await.unwrap();
        Self { client, calls: Arc::default() }
    }

    fn worker(&self, concurrency: u32, size: u32) -> Worker {
        let worker = Worker::new(self.client.clone()).queue("q", concurrency);
        worker.state(Arc::clone(&self.calls)).chunk_handler(size, DELAY, handle)
    }

    /// Starts a worker for chunks of three.
    async fn start(&self) -> RunningWorker {
        self.worker(6, 3).start().await.unwrap()
    }

    /// Enqueues the jobs, and lets a worker begin them.
    async fn add(&self, jobs: impl IntoIterator<Item = Job>) -> Vec<JobId> {
        let ids = self.client.enqueue_many(jobs).await.unwrap();
        sleep(5 * SECOND).await;
        ids
    }

    fn calls(&self) -> Vec<String> {
        self.calls.begun.lock().unwrap().clone()
    }

    fn is_calling(&self) -> bool {
        Arc::strong_count(&self.calls.in_progress) > 1
    }

    async fn states(&self, jobs: &[JobId]) -> Vec<JobState> {
        let mut states = Vec::new();
        for &job in jobs {
            states.push(self.client.load(job).await.unwrap().unwrap().state);
        }
        states
    }

    async fn error(&self, job: JobId) -> String {
        self.client.load(job).await.unwrap().unwrap().last_error.unwrap_or_default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_begins_when_its_chunk_is_full_or_its_first_job_has_waited() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    let mut jobs = scene.add(["a", "b", "c", "d"].map(item)).await;
    assert_eq!(scene.calls(), ["a b c"]);
    sleep(DELAY / 2).await;
    jobs.extend(scene.add([Job::new("former", &"e").queue("q")]).await);
    assert_eq!(scene.states(&jobs).await, [Completed, Completed, Completed, Running, Running]);
    sleep(DELAY / 2).await;
    assert_eq!(scene.calls(), ["a b c", "d e"]);
    assert_eq!(scene.states(&jobs).await, [Completed; 5]);
}

#[tokio::test(start_paused = true)]
async fn calls_overlap_and_an_earlier_chunk_does_not_hurry_the_next() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    scene.add(["slow", "b", "c"].map(item)).await;
    sleep(DELAY / 2).await;
    scene.add([item("d")]).await;
    sleep(DELAY / 2).await;
    assert_eq!(scene.calls(), ["slow b c"]);
    sleep(DELAY / 2).await;
    assert_eq!(scene.calls(), ["slow b c", "d"]);
    assert!(scene.is_calling());
}

#[tokio::test(start_paused = true)]
async fn each_job_gets_its_own_outcome_and_the_backoff_of_its_type() {
    let scene = Scene::new().await;
    let _worker = scene.worker(4, 4).start().await.unwrap();
    let jobs = scene.add(["retry", "a", "fail", "snooze"].map(item)).await;
    sleep(2 * DELAY).await;
    assert_eq!(scene.states(&jobs).await, [Retryable, Completed, Failed, Scheduled]);
    assert_eq!(scene.calls().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_goes_wrong_fails_the_attempts_of_all_its_jobs() {
    for (script, error) in [
        ("error", "the service is down"),
        ("panic", "the handler panicked: a bug"),
        ("omit", "returned 2 for 3"),
        ("extra", "returned 4 for 3"),
    ] {
        let scene = Scene::new().await;
        let _worker = scene.start().await;
        let jobs = scene.add(["a", script, "c"].map(item)).await;
        assert_eq!(scene.states(&jobs).await, [Retryable; 3]);
        for job in jobs {
            assert!(scene.error(job).await.contains(error), "{script}");
        }
        let later = scene.add(["d", "e", "f"].map(item)).await;
        assert_eq!(scene.states(&later).await, [Completed; 3]);
    }
}

#[tokio::test(start_paused = true)]
async fn settings_that_cannot_work_are_rejected() {
    let scene = Scene::new().await;
    let rejected =
        async |worker: Worker| worker.start().await.err().unwrap().as_user_error().unwrap().clone();
    let empty = rejected(scene.worker(6, 0)).await;
    assert!(matches!(empty, UserError::OutOfRange { field: Field::ChunkSize, .. }), "{empty}");
    let unfilled = rejected(scene.worker(2, 3)).await;
    assert!(unfilled.to_string().contains("could never fill"), "{unfilled}");
    let late = rejected(scene.worker(6, 3).kind_deadline("item", Some(DELAY))).await;
    assert!(matches!(late, UserError::SpanOutOfRange { field: Field::ChunkDelay, .. }), "{late}");
    let twice = rejected(scene.worker(6, 3).chunk_handler(3, DELAY, handle)).await;
    assert!(matches!(twice, UserError::Twice { .. }), "{twice}");
    let bare = Worker::new(scene.client.clone()).queue("q", 6);
    let stateless = rejected(bare.chunk_handler(3, DELAY, handle)).await;
    assert!(matches!(stateless, UserError::NoState { .. }), "{stateless}");
}

#[tokio::test(start_paused = true)]
async fn args_that_do_not_decode_join_no_chunk() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    let jobs = scene.add([item("a"), Job::new("item", &7).queue("q"), item("b"), item("c")]).await;
    assert_eq!(scene.calls(), ["a b c"]);
    assert_eq!(scene.states(&jobs).await, [Completed, Scheduled, Completed, Completed]);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_cancelled_while_it_waits_leaves_the_chunk() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    let jobs = scene.add(["a", "b"].map(item)).await;
    scene.client.cancel(&jobs[..1], SLOW).await.unwrap();
    scene.add([item("c")]).await;
    assert_eq!(scene.states(&jobs).await, [Cancelled, Running]);
    scene.add([item("d")]).await;
    assert_eq!(scene.calls(), ["b c d"]);
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_layer_gives_up_while_it_waits_leaves_the_chunk() {
    let scene = Scene::new().await;
    let worker = scene.worker(6, 3).layer(|attempt, next| async move {
        tokio::time::timeout(SECOND, next.run(attempt)).await.map_err(Failure::permanent)?
    });
    let _worker = worker.start().await.unwrap();
    scene.add([item("a")]).await;
    scene.add(["b", "c", "d"].map(item)).await;
    assert_eq!(scene.calls(), ["b c d"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_may_finish_within_the_grace_period_of_a_cancellation() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    let jobs = scene.add(["slow", "b", "c"].map(item)).await;
    scene.client.cancel(&jobs[1..2], 2 * SLOW).await.unwrap();
    sleep(SLOW).await;
    assert_eq!(scene.states(&jobs).await, [Completed; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_call_is_dropped_with_any_of_its_attempts() {
    for (is_cancelled, state) in [(true, Cancelled), (false, Retryable)] {
        let scene = Scene::new().await;
        let _worker = scene.start().await;
        let jobs = scene.add([item("slow"), item("b").deadline(20 * SECOND), item("c")]).await;
        assert!(scene.is_calling());
        if is_cancelled {
            scene.client.cancel(&jobs[1..2], Duration::ZERO).await.unwrap();
        }
        while scene.states(&jobs).await[1] == Running {
            sleep(SECOND / 100).await;
        }
        assert!(!scene.is_calling(), "the call could overlap the next attempt");
        sleep(SECOND / 10).await;
        assert_eq!(scene.states(&jobs).await, [Retryable, state, Retryable]);
        let cause = format!("job {} of its chunk was stopped", jobs[1]);
        assert!(scene.error(jobs[0]).await.contains(&cause));
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_every_call_does_not_use_up_the_attempts_of_others() {
    for culprit in ["slow", "panic", "error"] {
        let scene = Scene::new().await;
        let _worker = scene.start().await;
        let twice = |script| item(script).max_attempts(2).deadline(SLOW / 2);
        let jobs = scene.add([culprit, "b", "c"].map(twice)).await;
        sleep(2 * BACKOFF).await;
        assert_eq!(scene.calls()[0], format!("{culprit} b c"));
        assert_eq!(scene.states(&jobs).await, [Failed, Completed, Completed], "{culprit}");
    }
}

#[tokio::test(start_paused = true)]
async fn jobs_with_one_attempt_share_a_call() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    scene.add(["a", "b", "c"].map(|script| item(script).max_attempts(1))).await;
    assert_eq!(scene.calls(), ["a b c"]);
}

#[tokio::test(start_paused = true)]
async fn a_short_deadline_shortens_the_wait() {
    let scene = Scene::new().await;
    let _worker = scene.start().await;
    let jobs = scene.add([item("a"), item("b").deadline(4 * SECOND)]).await;
    assert_eq!(scene.calls(), ["a b"]);
    assert_eq!(scene.states(&jobs).await, [Completed; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_calls_the_waiting_jobs_and_releases_those_of_an_unfinished_call() {
    let scene = Scene::new().await;
    let worker = scene.start().await;
    let jobs = scene.add(["slow", "b", "c", "d"].map(item)).await;
    let stats = worker.shutdown(20 * SECOND).await.unwrap();
    assert_eq!(scene.calls(), ["slow b c", "d"]);
    assert!(!scene.is_calling());
    assert_eq!(scene.states(&jobs).await, [Available, Available, Available, Completed]);
    assert_eq!(stats.handed_back, 3);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_worker_leaves_no_call_behind_and_its_suspects_run_alone() {
    let scene = Scene::new().await;
    let mut worker = scene.start().await;
    let jobs = scene.add(["slow", "b", "c"].map(item)).await;
    while !scene.calls().iter().any(|call| call == "slow") {
        assert!(scene.calls().len() < 10, "{:?}", scene.calls());
        drop(worker);
        sleep(SECOND).await;
        assert!(!scene.is_calling());
        worker = scene.start().await;
        while !scene.is_calling() {
            sleep(SECOND).await;
        }
    }
    sleep(3 * SLOW).await;
    assert_eq!(scene.states(&jobs).await, [Completed; 3]);
    let calls = scene.calls();
    assert!(["b", "c"].iter().all(|alone| calls.iter().any(|call| call == alone)), "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn the_call_has_a_span_of_its_own_and_layers_classify_its_error() {
    let (log, _guard) = Log::start(LevelFilter::INFO);
    let scene = Scene::new().await;
    let permanent = |_: &std::io::Error, it: Failure| Failure::permanent(it.into_error());
    let worker = scene.worker(6, 3);
    let worker = worker.layer(move |attempt, next| next.classify(permanent).run(attempt));
    let _worker = worker.start().await.unwrap();
    let jobs = scene.add(["a", "error", "c"].map(item)).await;
    assert_eq!(scene.states(&jobs).await, [Failed; 3]);
    assert_eq!(log.count(r#"INFO chunk{kind="item" jobs=3}: "#), 1);
}

#[tokio::test]
async fn a_drain_passes_one_job_to_each_call_without_the_delay() {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue_many(["a", "b"].map(item)).await.unwrap();
    let all_succeed = async |jobs: Vec<(Attempt, Item)>| {
        if jobs.len() == 1 { Ok(()) } else { Err(Failure::permanent("too many")) }
    };
    let worker = Worker::new(client).queue("q", 6).chunk_handler(3, 10 * DELAY, all_succeed);
    let ended = tokio::time::timeout(DELAY, testing::drain(worker)).await.unwrap().unwrap();
    assert_eq!(Vec::from_iter(ended.iter().map(|job| job.state)), [Completed; 2]);
}
