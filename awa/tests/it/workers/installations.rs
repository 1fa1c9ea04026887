//! One worker over several installations.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{
    Attempt, Client, Failure, Installations, Job, JobRef, Limits, UserError, Worker, testing,
};
use tracing::level_filters::LevelFilter;

use crate::common::faults::{private, soon, until};
use crate::common::log::Log;
use crate::common::{Bench, SCHEMA, job, pause};

const NAMES: [&str; 3] = ["a", "b", "c"];
const GRACE: Duration = Duration::from_secs(60);

/// What the handlers saw.
#[derive(Default)]
struct Seen {
    started: Mutex<Vec<JobRef>>,
    running: AtomicU32,
    peak: AtomicU32,
}

struct Running(Arc<Seen>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, SeqCst);
    }
}

impl Seen {
    fn worker(self: &Arc<Self>, concurrency: u32, ms: u64) -> impl Fn(Client) -> Worker + use<> {
        let seen = Arc::clone(self);
        move |client| {
            let seen = Arc::clone(&seen);
            Worker::new(client).queue("q", concurrency).fallback(move |attempt: Attempt| {
                let running = Running(Arc::clone(&seen));
                seen.peak.fetch_max(seen.running.fetch_add(1, SeqCst) + 1, SeqCst);
                seen.started.lock().unwrap().push(attempt.job_ref());
                async move {
                    tokio::time::sleep(Duration::from_millis(ms)).await;
                    drop(running);
                    Ok::<(), Failure>(())
                }
            })
        }
    }

    fn names(&self) -> Vec<String> {
        let started = self.started.lock().unwrap();
        started.iter().map(|job| job.installation().unwrap().to_owned()).collect()
    }
}

async fn in_memory() -> (Installations, Vec<Client>) {
    let (mut all, mut clients) = (Installations::new(), Vec::new());
    for name in NAMES {
        all = all.with_client(name, testing::client(&["q"]).await.unwrap()).unwrap();
        clients.push(all.client(name).await.unwrap());
    }
    (all, clients)
}

async fn fill(client: &Client, jobs: i64) {
    client.enqueue_many((0..jobs).map(job)).await.unwrap();
}

async fn completed(client: &Client, jobs: i64) {
    until("the jobs complete", async || client.counts("q").await.unwrap().completed >= jobs).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn backlogs_share_the_concurrency_evenly_also_with_limits() {
    for concurrency in [1, 2, 7] {
        let ((all, clients), seen) = (in_memory().await, Arc::<Seen>::default());
        clients[2].set_limits("q", Limits::new().running(100)).await.unwrap();
        for client in &clients {
            fill(client, 30).await;
        }
        let workers = all.start(seen.worker(concurrency, 200)).await.unwrap();
        for client in &clients {
            completed(client, 30).await;
        }
        let stats = workers.shutdown(GRACE).await.unwrap();
        assert_eq!((stats.completed, stats.claimed, seen.peak.load(SeqCst)), (90, 90, concurrency));
        let names = seen.names();
        for name in NAMES {
            let early = names[..45].iter().filter(|of| *of == name).count();
            assert!(early >= 10, "{name} at concurrency {concurrency}: {names:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn one_backlog_gets_all_places_and_another_installation_gets_the_next() {
    let ((all, clients), seen) = (in_memory().await, Arc::<Seen>::default());
    fill(&clients[0], 60).await;
    let workers = all.start(seen.worker(6, 10_000)).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(seen.running.load(SeqCst), 6);
    fill(&clients[1], 1).await;
    completed(&clients[1], 1).await;
    assert!(seen.names()[6..12].contains(&"b".to_owned()), "{:?}", seen.names());
    workers.shutdown(GRACE).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_schedule_is_stored_on_the_first_installation_that_declares_it() {
    let ((all, clients), seen) = (in_memory().await, Arc::<Seen>::default());
    let (plain, daily) =
        (seen.worker(1, 0), |worker: Worker, name| worker.cron(name, "@daily", "UTC", job(0)));
    let configure = move |client: Client| match client.installation() {
        Some("a") => daily(plain(client), "report"),
        _ => daily(daily(plain(client), "report"), "cleanup"),
    };
    let workers = all.start(configure).await.unwrap();
    while workers.health().installations().iter().any(|status| status.health.is_none()) {
        pause().await;
    }
    for (client, expected) in clients.iter().zip([&["report"][..], &["cleanup"], &[]]) {
        let stored = client.schedules().await.unwrap();
        assert_eq!(stored.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), expected);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn mistakes_are_reported_and_one_failing_installation_is_retried() {
    let ((all, clients), seen) = (in_memory().await, Arc::<Seen>::default());
    let mistake = |error: awa::Error| error.as_user_error().cloned().unwrap();
    for name in ["a", "", "-a", "a/b", "é", &"n".repeat(64)] {
        assert!(all.clone().with_client(name, clients[0].clone()).is_err(), "{name}");
    }
    let unknown = mistake(all.client("d").await.unwrap_err());
    assert!(matches!(unknown, UserError::UnknownInstallation { .. }));
    let empty = mistake(Installations::new().start(seen.worker(1, 0)).await.unwrap_err());
    assert!(matches!(empty, UserError::Empty { .. }));
    let (plain, first) = (seen.worker(1, 0), clients[0].clone());
    let other = mistake(all.start(move |_| plain(first.clone())).await.unwrap_err());
    assert!(matches!(other, UserError::OtherClient { .. }));

    let with_mail = || {
        let plain = seen.worker(1, 0);
        move |client| plain(client).queue("mail", 1)
    };
    let undeclared = mistake(all.start(with_mail()).await.unwrap_err());
    assert!(matches!(undeclared, UserError::UnknownQueue { .. }));
    let (log, _guard) = Log::start(LevelFilter::WARN);
    clients[0].declare_queue("mail", 1).await.unwrap();
    clients[1].declare_queue("mail", 1).await.unwrap();
    let workers = all.start(with_mail()).await.unwrap();
    tokio::time::sleep(GRACE).await;
    let (health, statuses) = (workers.health(), workers.health().installations());
    assert!(health.is_live() && health.is_ready());
    assert!(statuses[2].error.as_ref().unwrap().contains("mail"));
    assert_eq!((log.count("cannot serve"), log.count("name=\"c\"")), (1, 1));

    clients[2].declare_queue("mail", 1).await.unwrap();
    clients[2].enqueue(Job::new("k", &()).queue("q")).await.unwrap();
    completed(&clients[2], 1).await;
    drop(workers);
    tokio::time::sleep(GRACE).await;
    assert!(!health.is_live());
}

/// Failures need `deferred_jobs` to be stored, and claims don't.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn outcomes_that_cannot_be_stored_hold_no_shared_place() {
    let (blocked, free) = (Bench::new().await, Bench::new().await);
    let all = Installations::new().with_client("blocked", blocked.client.clone()).unwrap();
    let all = all.with_client("free", free.client.clone()).unwrap();
    let workers = all.start(|client| {
        Worker::new(client).queue("q", 2).maintenance(None).fallback(
            |attempt: Attempt| async move {
                let fails = attempt.client().installation() == Some("blocked");
                if fails { Err(Failure::retry_after("later", GRACE * 60)) } else { Ok(()) }
            },
        )
    });
    let workers = workers.await.unwrap();
    blocked.execute("begin; lock table S.deferred_jobs in share mode").await;
    fill(&blocked.client, 4_000).await;
    until("the flushers fill", async || workers.stats().claimed >= 2_048).await;
    for round in 1..=5 {
        fill(&free.client, 10).await;
        completed(&free.client, 10 * round).await;
    }
    assert!(workers.stats().claimed < 4_000, "it has stopped claiming");
    blocked.execute("rollback").await;
    blocked.until("select count(*) from S.deferred_jobs", |n| n == 4_000).await;
    workers.shutdown(GRACE).await.unwrap();
}

#[test]
fn a_job_reference_is_read_as_it_is_written() {
    for text in ["eu/42", "42"] {
        assert_eq!(text.parse::<JobRef>().unwrap().to_string(), text);
    }
    for text in ["", "eu/", "/42", "eu/us/42", "eu 42"] {
        assert!(text.parse::<JobRef>().is_err(), "{text}");
    }
}

/// A frozen server accepts connections and never answers, so its claims hang. One place leaves nothing to spare.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn two_servers_continue_while_the_third_is_down_and_it_catches_up() {
    let (servers, mut benches) = (NAMES.map(|_| private(&[])), Vec::new());
    let (mut all, seen) = (Installations::new(), Arc::<Seen>::default());
    for (name, server) in NAMES.iter().zip(&servers) {
        let bench = Bench::on(server).await;
        all = all.with(name, bench.granted_url.as_str(), SCHEMA).unwrap();
        benches.push(bench);
    }
    let [a, b, c] = [0, 1, 2].map(|place| &benches[place].client);
    let others_work = async |total| {
        for client in [a, b] {
            fill(client, 20).await;
            completed(client, total).await;
        }
    };
    // It is down when the worker starts, and again while it has a backlog.
    fill(c, 150).await;
    servers[2].freeze().unwrap();
    let workers = soon("the start", all.start(seen.worker(1, 2))).await.unwrap();
    others_work(20).await;
    assert!(workers.health().installations()[2].health.is_none());
    servers[2].thaw().unwrap();
    completed(c, 1).await;
    servers[2].freeze().unwrap();
    others_work(40).await;
    let while_down = seen.names().iter().filter(|name| *name == "c").count();
    assert!(while_down < 150 && workers.health().is_ready());
    servers[2].thaw().unwrap();
    completed(c, 150).await;

    workers.shutdown(GRACE).await.unwrap();
    let started = seen.started.lock().unwrap();
    assert_eq!((started.iter().collect::<BTreeSet<_>>().len(), seen.peak.load(SeqCst)), (230, 1));
}
