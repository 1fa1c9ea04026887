//! A worker with a backlog still finds the jobs of its other lanes, under virtual time.

use std::time::Duration;

use awa::testing::{self, Memory, World};
use awa::{Client, Error, Failure, Job, JobState, Worker};
use awa_driver::{BoxFuture, Connection, Driver, Need, Sql, Subscription};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const QUEUES: [&str; 2] = ["a", "b"];

/// A database with latency, so that a poll can be in flight whenever a queue has room.
struct Distant {
    memory: Memory,
    notifies: bool,
}

impl Driver for Distant {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async move {
            sleep(Duration::from_millis(5)).await;
            self.memory.acquire(need).await
        })
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        self.memory.connect(within)
    }

    fn listen<'a>(
        &'a self,
        sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        if self.notifies { self.memory.listen(sql) } else { Box::pin(async { Ok(None) }) }
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

/// Whether a job of this priority starts in each queue, once a poll was due and the running jobs have ended `turns` times.
async fn starts(
    concurrency: u32,
    notifies: bool,
    run: Duration,
    priority: i64,
    turns: u32,
) -> bool {
    let driver = Distant { memory: testing::driver(World::default()), notifies };
    let client = Client::with_driver(driver, "awa").await.unwrap();
    let mut worker = Worker::new(client.clone()).maintenance(None);
    for queue in QUEUES {
        client.declare_queue(queue, 1).await.unwrap();
        // The second queue stays just behind the first.
        let lag = |n| u64::from(queue == "b" && n < concurrency);
        let backlog = (0..concurrency * (turns + 6)).map(|n| Job::new("k", &lag(n)).queue(queue));
        client.enqueue_many(backlog).await.unwrap();
        worker = worker.queue(queue, concurrency);
    }
    let handle = move |_, lag_ms: u64| async move {
        sleep(run + Duration::from_millis(lag_ms)).await;
        Ok::<_, Failure>(())
    };
    let worker = worker.handler_of("k", handle).start().await.unwrap();
    sleep(run / 2).await;
    let late = QUEUES.map(|queue| Job::new("k", &0).queue(queue).priority(priority));
    let late = client.enqueue_many(late).await.unwrap();
    sleep(POLL_INTERVAL + run * turns).await;
    let mut have_started = true;
    for (queue, job) in QUEUES.into_iter().zip(late) {
        assert!(client.counts(queue).await.unwrap().available > 1, "the backlog has run out");
        have_started &= client.load(job).await.unwrap().unwrap().state != JobState::Available;
    }
    worker.shutdown(Duration::ZERO).await.unwrap();
    have_started
}

/// An urgent job goes next, and a job of a low priority within eight claims (H10).
#[tokio::test(start_paused = true)]
async fn a_backlog_hides_no_other_lane_at_any_small_concurrency() {
    for concurrency in 1..=9 {
        for notifies in [false, true] {
            for (run_s, priority, turns) in [(1, 1, 1), (10, 1, 1), (1, 4, 8)] {
                assert!(
                    starts(concurrency, notifies, Duration::from_secs(run_s), priority, turns)
                        .await,
                    "concurrency {concurrency}, notifies: {notifies}, jobs of {run_s} s, priority {priority}"
                );
            }
        }
    }
}
