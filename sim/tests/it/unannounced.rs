//! A notification that stands for all lanes, under virtual time.

use std::time::Duration;

use awa::testing::{self, Memory, World};
use awa::{Client, Error, Job, JobState, Limits, Worker};
use awa_driver::listen::Notification;
use awa_driver::{BoxFuture, Connection, Driver, Need, Sql, Subscription};
use tokio::sync::broadcast;
use tokio::time::sleep;

/// Delivers only the notifications that the test sends.
struct Scripted(Memory, broadcast::Sender<&'static str>);

impl Driver for Scripted {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        self.0.acquire(need)
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        self.0.connect(within)
    }

    fn listen<'a>(
        &'a self,
        _: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        Box::pin(async { Ok(Some(Box::new(Payloads(self.1.subscribe())) as _)) })
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

struct Payloads(broadcast::Receiver<&'static str>);

impl Subscription for Payloads {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(async { Ok(Notification::parse(self.0.recv().await.unwrap())) })
    }

    fn set_listening(&mut self, _: bool) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}

#[tokio::test(start_paused = true)]
async fn the_worker_of_another_queue_finds_the_jobs_before_and_after_it() {
    let notifications = broadcast::Sender::new(8);
    let driver = Scripted(testing::driver(World::default()), notifications.clone());
    let client = Client::with_driver(driver, "awa").await.unwrap();
    for queue in ["plain", "limited"] {
        client.declare_queue(queue, 1).await.unwrap();
    }
    client.set_limits("limited", Limits::new().running(5)).await.unwrap();
    let worker = Worker::new(client.clone()).queue("plain", 1).queue("limited", 1);
    let _worker = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    for queue in ["plain", "limited"] {
        for (payload, job_is_first, starts) in [
            ("99 throttled", true, false),
            ("99 all throttled", true, true),
            ("99 all throttled", false, true),
        ] {
            sleep(Duration::from_secs(30)).await;
            if !job_is_first {
                notifications.send(payload).unwrap();
                sleep(Duration::from_millis(10)).await;
            }
            let job = client.enqueue(Job::new("k", &()).queue(queue)).await.unwrap();
            if job_is_first {
                notifications.send(payload).unwrap();
            }
            sleep(Duration::from_millis(if job_is_first { 5 } else { 110 })).await;
            let state = client.load(job).await.unwrap().unwrap().state;
            assert_eq!(state != JobState::Available, starts, "{queue}: {payload}: {job_is_first}");
        }
    }
}
