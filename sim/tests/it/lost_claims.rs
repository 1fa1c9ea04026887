//! A claim whose response was lost may still commit, so its worker stays registered for a rescue, but not indefinitely.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::engine::{
    BoxFuture, ClientError, Connection, Driver, Flush, Flushed, Need, Step, TextRow,
};
use awa::testing::{self, Memory, World};
use awa::{Attempt, Client, Error, Failure, Job, Worker};

const MINUTE: Duration = Duration::from_secs(60);

/// Loses the first claim.
struct Lossy(Memory, AtomicBool);
struct LossyConnection<'a>(Box<dyn Connection + 'a>, &'a AtomicBool);

impl Driver for Lossy {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(
            async move { Ok(Box::new(LossyConnection(self.0.acquire(need).await?, &self.1)) as _) },
        )
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        self.0.connect(within)
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

impl Connection for LossyConnection<'_> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        let claims = flush.steps().iter().any(|step| matches!(step, Step::ClaimReady { .. }));
        if claims && !self.1.swap(true, Ordering::Relaxed) {
            return Box::pin(async {
                Err(Error::unknown("claim", ClientError::of_client(true, "lost")))
            });
        }
        self.0.flush(flush)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.0.query(text)
    }

    fn discard(&mut self) {
        self.0.discard();
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_deregisters_unless_it_has_lost_a_claim_recently() {
    for (minutes, registered) in [(1, 1), (12, 0)] {
        let driver = Lossy(testing::driver(World::default()), AtomicBool::new(false));
        let client = Client::with_driver(driver, "awa").await.unwrap();
        client.declare_queue("default", 1).await.unwrap();
        client.enqueue(Job::new("k", &())).await.unwrap();
        let worker = Worker::new(client.clone()).queue("default", 1).maintenance(None);
        let worker = worker.fallback(|_: Attempt| async { Ok::<_, Failure>(()) });
        let worker = worker.start().await.unwrap();
        tokio::time::sleep(minutes * MINUTE).await;
        assert_eq!(worker.shutdown(MINUTE).await.unwrap().claimed, 1);
        assert_eq!(client.workers().await.unwrap().len(), registered, "after {minutes} minutes");
    }
}
