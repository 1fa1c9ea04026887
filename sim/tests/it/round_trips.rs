//! Counts the round trips of calls that consist of several operations, which the cost gate cannot measure.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use awa::engine::{BoxFuture, ClientError, Connection, Driver, Flush, Flushed, Need, TextRow};
use awa::testing::{self, World};
use awa::{Client, Error, Job};

static ROUND_TRIPS: AtomicU32 = AtomicU32::new(0);

/// A driver, or one of its connections, that adds to [`ROUND_TRIPS`].
struct Counting<T>(T);

impl<D: Driver> Driver for Counting<D> {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async move { Ok(Box::new(Counting(self.0.acquire(need).await?)) as _) })
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async move { Ok(Box::new(Counting(self.0.connect(within).await?)) as _) })
    }

    fn is_postgres(&self) -> bool {
        self.0.is_postgres()
    }
}

impl Connection for Counting<Box<dyn Connection + '_>> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        ROUND_TRIPS.fetch_add(1, Ordering::SeqCst);
        self.0.flush(flush)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        ROUND_TRIPS.fetch_add(1, Ordering::SeqCst);
        self.0.query(text)
    }

    fn discard(&mut self) {
        self.0.discard();
    }
}

#[tokio::test(start_paused = true)]
async fn cancelling_a_plain_job_takes_few_round_trips() {
    let driver = Counting(testing::driver(World::default()));
    let client = Client::with_driver(driver, "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let available = Job::new("k", &()).queue("q");
    let scheduled = available.clone().run_in(Duration::from_secs(3_600));
    let mut round_trips = Vec::new();
    for job in [available, scheduled] {
        let id = client.enqueue(job).await.unwrap();
        // Lets the enqueue's notification finish.
        tokio::time::sleep(Duration::from_secs(1)).await;
        ROUND_TRIPS.store(0, Ordering::SeqCst);
        client.cancel(&[id], Duration::ZERO).await.unwrap();
        round_trips.push(ROUND_TRIPS.load(Ordering::SeqCst));
    }
    assert_eq!(client.counts("q").await.unwrap().cancelled, 2);
    assert_eq!(round_trips, [4, 4]);
}
