//! Counts the round trips and the steps of calls that consist of several operations, which the cost gate cannot measure.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::engine::{BoxFuture, ClientError, Connection, Driver, Flush, Flushed, Need, TextRow};
use awa::testing::{self, Memory, World};
use awa::{Client, Error, Failure, Job, Maintenance, MaintenanceService, Selection, Worker};
use awa_core::ops::Prune;
use awa_core::rules::Floor;
use awa_core::{Ring, Step};
use serde_json::json;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// The names of the steps of each round trip.
#[derive(Clone, Default)]
struct Sent(Arc<Mutex<Vec<Vec<&'static str>>>>);

impl Sent {
    fn take(&self) -> Vec<Vec<&'static str>> {
        std::mem::take(&mut self.0.lock().unwrap())
    }

    /// How often each of these steps was sent since the last call.
    fn take_counts<const N: usize>(&self, steps: [&str; N]) -> [usize; N] {
        let sent = self.take().concat();
        steps.map(|step| sent.iter().filter(|name| **name == step).count())
    }
}

/// A driver, or one of its connections, that records its round trips.
struct Counting<T> {
    inner: T,
    sent: Sent,
    latency: Duration,
}

impl<T> Counting<T> {
    fn around<U>(&self, inner: U) -> Counting<U> {
        Counting { inner, sent: self.sent.clone(), latency: self.latency }
    }
}

impl Driver for Counting<Memory> {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async move { Ok(Box::new(self.around(self.inner.acquire(need).await?)) as _) })
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async move { Ok(Box::new(self.around(self.inner.connect(within).await?)) as _) })
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

impl Connection for Counting<Box<dyn Connection + '_>> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        self.sent.0.lock().unwrap().push(flush.steps().iter().map(Step::name).collect());
        Box::pin(async move {
            sleep(self.latency).await;
            self.inner.flush(flush).await
        })
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.sent.0.lock().unwrap().push(Vec::new());
        self.inner.query(text)
    }

    fn discard(&mut self) {
        self.inner.discard();
    }
}

async fn counted(inner: Memory, latency: Duration) -> (Client, Sent) {
    let sent = Sent::default();
    let driver = Counting { inner, sent: sent.clone(), latency };
    let client = Client::with_driver(driver, "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    (client, sent)
}

async fn nearby() -> (Client, Sent) {
    counted(testing::driver(World::default()), Duration::ZERO).await
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_plain_job_takes_few_round_trips() {
    let (client, sent) = nearby().await;
    let available = Job::new("k", &()).queue("q");
    let scheduled = available.clone().run_in(Duration::from_secs(3_600));
    let mut round_trips = Vec::new();
    for job in [available, scheduled] {
        let id = client.enqueue(job).await.unwrap();
        // Lets the enqueue's notification finish.
        sleep(SECOND).await;
        sent.take();
        client.cancel(&[id], Duration::ZERO).await.unwrap();
        round_trips.push(sent.take().len());
    }
    assert_eq!(client.counts("q").await.unwrap().cancelled, 2);
    assert_eq!(round_trips, [4, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_selection_of_few_jobs_takes_few_scans() {
    const SCANS: [&str; 3] = ["FindJobs", "SelectIds", "SelectKept"];
    let (client, sent) = nearby().await;
    let job = |n| Job::new("k", &json!({"n": n, "half": n % 2})).queue("q");
    client.enqueue_many((0..2_400).map(job)).await.unwrap();
    let jobs = |terms: &str| client.jobs(terms.parse().unwrap());

    assert_eq!(jobs("n=7").cancel(Duration::ZERO).await.unwrap().changed(), 1);
    assert_eq!(sent.take_counts(SCANS), [0, 1, 0]);
    assert_eq!(jobs("n=7").count().await.unwrap(), 1);
    assert_eq!(sent.take_counts(SCANS), [2, 0, 0]);
    assert_eq!(jobs("n=7").erase(Duration::ZERO).await.unwrap().changed(), 1);
    assert_eq!(sent.take_counts(SCANS), [4, 0, 9]);
    assert_eq!(jobs("n=7").count().await.unwrap(), 0);
    assert_eq!(jobs("n=8 cause:…").count().await.unwrap(), 0);
    sent.take();
    for (states, count) in [("completed", 0), ("available,completed", 1)] {
        assert_eq!(jobs(&format!("n=8 state:{states}")).count().await.unwrap(), count);
        assert_eq!(sent.take_counts(SCANS), [2, 0, 0]);
    }

    assert_eq!(jobs("half=1").count().await.unwrap(), 1_199);
    assert_eq!(sent.take_counts(SCANS), [1, 3, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_returns_to_an_earlier_state_during_a_search_is_found() {
    for (terms, round_trips) in
        ["queue:q", "since:1h", "id:1"].into_iter().flat_map(|it| (0..14).map(move |n| (it, n)))
    {
        let memory = testing::driver(World::default());
        let (near, _) = counted(memory.clone(), Duration::ZERO).await;
        let (far, _) = counted(memory, SECOND).await;
        let id = near.enqueue(Job::new("k", &()).queue("q")).await.unwrap();
        near.cancel(&[id], Duration::ZERO).await.unwrap();
        let retry = async {
            sleep(SECOND * round_trips + SECOND / 2).await;
            near.jobs(Selection::ids([id])).retry().await.unwrap();
        };
        let jobs = far.jobs(terms.parse().unwrap());
        let list = async { jobs.list(5).await };
        let (count, listed, search, ()) = tokio::join!(jobs.count(), list, jobs.find(5), retry);
        let found = (count.unwrap(), listed.unwrap().len(), search.unwrap().found().len());
        assert_eq!(found, (1, 1, 1), "{terms} after {round_trips}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_changes_its_state_during_a_count_is_counted_once() {
    for round_trips in 0..12 {
        let memory = testing::driver(World::default());
        let (near, _) = counted(memory.clone(), Duration::ZERO).await;
        let (far, _) = counted(memory, SECOND).await;
        let id = near.enqueue(Job::new("k", &()).queue("q")).await.unwrap();
        let cancel = async {
            sleep(SECOND * round_trips + SECOND / 2).await;
            near.cancel(&[id], Duration::ZERO).await.unwrap();
        };
        let jobs = far.jobs("queue:q".parse().unwrap());
        assert_eq!(tokio::join!(jobs.count(), cancel).0.unwrap(), 1, "after {round_trips}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_reads_the_rings_rows_rarely_until_a_job_is_enqueued() {
    const READS: [&str; 2] = ["SampleActivity", "FindBehind"];
    let (client, sent) = nearby().await;
    let leader = MaintenanceService::start(client.clone(), Maintenance::default());
    sleep(SECOND * 280).await;
    assert_eq!(sent.take_counts(READS), [1, 1]);
    sleep(SECOND * 120).await;
    assert_eq!(sent.take_counts(READS), [1, 1], "the audits");

    client.enqueue(Job::new("k", &()).queue("q")).await.unwrap();
    sleep(SECOND * 100).await;
    let [samples, comparisons] = sent.take_counts(READS);
    assert!(samples >= 3 && comparisons >= 1, "{samples} and {comparisons}");
    sleep(SECOND * 120).await;
    assert_eq!(sent.take_counts(READS), [4, 0], "a standing backlog");
    leader.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_leader_samples_a_job_that_commits_long_after_it_was_enqueued() {
    let memory = testing::driver(World::default());
    let (client, sent) = counted(memory.clone(), Duration::ZERO).await;
    let mut open = memory.transaction().await;
    client.enqueue(Job::new("k", &()).queue("q")).tx(&mut open).await.unwrap();
    let leader = MaintenanceService::start(client.clone(), Maintenance::default());
    sleep(SECOND * 100).await;
    open.commit().unwrap();
    sent.take();
    sleep(SECOND * 30).await;
    assert_eq!(sent.take_counts(["SampleActivity"]), [1]);
    leader.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn an_erasure_finds_a_pruned_job_that_is_revived_during_its_search() {
    for round_trips in 0..16 {
        let memory = testing::driver(World::default());
        let (near, _) = counted(memory.clone(), Duration::ZERO).await;
        let (far, _) = counted(memory, SECOND).await;
        let parent = near.track(Job::new("k", &()).queue("q")).await.unwrap();
        let child = Job::new("k", &json!({"user": 7})).queue("q").after([&parent]);
        let child = near.track(child).await.unwrap().id();
        let fail = |_| async { Err(Failure::permanent("no")) };
        testing::drain(Worker::new(near.clone()).queue("q", 1).fallback(fail)).await.unwrap();
        near.rotate(Ring::Queue).await.unwrap();
        let prune = Prune::oldest(Ring::Queue, Floor::DEFAULT).with_backlog();
        near.run(prune).await.unwrap().unwrap();
        assert_eq!(near.load(child).await.unwrap(), None);

        let revive = async {
            sleep(SECOND * round_trips + SECOND / 2).await;
            near.jobs(Selection::ids([parent.id()])).retry().await.unwrap();
        };
        let jobs = far.jobs("user=7".parse().unwrap());
        tokio::join!(jobs.erase(Duration::ZERO).into_future(), revive).0.unwrap();
        assert_eq!(near.load(child).await.unwrap(), None, "after {round_trips}");
    }
}
