//! The library behind a PgBouncer in transaction mode.
//!
//! Run it with `cargo test -p awa --test it -- --ignored pgbouncer::`. It needs PgBouncer.

mod direct;
mod plans;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::engine::Ring;
use awa::{Client, ClientOptions, Failure, Job, RunningWorker, Worker};
use awa_devpg::{PgBouncer, Server};

use crate::common;
use crate::common::{WAIT_MAX, job};

const WORKERS: usize = 3;
const PRODUCERS: i64 = 4;
/// Jobs of one producer.
const JOBS_EACH: i64 = 100;

/// An installation behind PgBouncer, of which clients are told or not.
struct Pooled {
    schema: String,
    options: ClientOptions,
}

impl Pooled {
    async fn new(behind_pooler: bool) -> Self {
        let options = ClientOptions { behind_pooler, ..ClientOptions::default() };
        let pooled = Self { schema: common::fresh_schema(), options };
        awa::migrate(Self::url(), &pooled.schema).await.unwrap();
        pooled.client().await.declare_queue("q", 2).await.unwrap();
        pooled
    }

    fn url() -> String {
        PgBouncer::shared().unwrap_or_else(|e| panic!("{e}")).url()
    }

    /// A client that knows nothing of what others know.
    async fn client(&self) -> Client {
        // Clients that detect the pooler also use prepared statements, if it tracks them.
        let url = format!("{} prepared_statements={}", Self::url(), !self.options.behind_pooler);
        Client::connect_with(url, &self.schema, self.options).await.unwrap()
    }
}

fn nothing_is_left() {
    assert_eq!(PgBouncer::shared().unwrap().leftovers().unwrap(), Vec::<String>::new());
}

/// Enqueues jobs in every way, and some that are undone.
async fn produce(client: Client, first: i64) {
    let jobs = |from: i64, n: i64| (from..from + n).map(|n| job(first + n)).collect::<Vec<Job>>();
    for one in jobs(0, 10) {
        client.enqueue(one).await.unwrap();
    }
    client.enqueue_many(jobs(10, 30)).await.unwrap();
    assert_eq!(client.copy(jobs(40, 30)).await.unwrap(), 30);
    let later = jobs(70, 10).into_iter().map(|job| job.run_in(Duration::from_millis(50)));
    client.enqueue_many(later).await.unwrap();
    let mut own = awa::connect(Pooled::url()).await.unwrap();
    for undone in [true, false] {
        let transaction = own.transaction().await.unwrap();
        client.enqueue_many(jobs(80, 20)).tx(&transaction).await.unwrap();
        if undone {
            transaction.rollback().await.unwrap();
        } else {
            transaction.commit().await.unwrap();
        }
    }
}

/// Of ten jobs one fails for good, and one is tried again.
async fn worker(client: Client, ran: &Arc<Mutex<BTreeMap<i64, usize>>>) -> RunningWorker {
    let ran = Arc::clone(ran);
    let handler = move |attempt: awa::Attempt, n: i64| {
        *ran.lock().unwrap().entry(n).or_default() += 1;
        async move {
            match (n % 10, attempt.number()) {
                (3, _) => Err(Failure::permanent("it is to fail")),
                (7, 1) => Err(Failure::retry_after("once more", Duration::from_millis(20))),
                _ => Ok(()),
            }
        }
    };
    let worker = Worker::new(client).queue("q", 16).handler_of("k", handler);
    worker.start().await.unwrap()
}

/// H67: whether a client is told of the pooler or not, each attempt runs once, and the counts are exact, while
/// producers, workers and maintenance share four server connections.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn each_attempt_runs_once() {
    for told in [true, false] {
        let pooled = Pooled::new(told).await;
        let ran = Arc::default();
        let mut workers = Vec::new();
        for _ in 0..WORKERS {
            workers.push(worker(pooled.client().await, &ran).await);
        }
        let mut producers = tokio::task::JoinSet::new();
        for n in 0..PRODUCERS {
            producers.spawn(produce(pooled.client().await, n * JOBS_EACH));
        }
        producers.join_all().await;
        let client = pooled.client().await;
        let (all, failed) = (PRODUCERS * JOBS_EACH, PRODUCERS * JOBS_EACH / 10);
        let done = async {
            loop {
                let counts = client.counts("q").await.unwrap();
                assert!(counts.total() <= all, "{counts:?}");
                if (counts.completed, counts.failed) == (all - failed, failed) {
                    break;
                }
                client.rotate(Ring::Claim).await.unwrap();
            }
        };
        tokio::time::timeout(WAIT_MAX, done).await.expect("all jobs end");
        let mut ended = [0; 4];
        for working in workers {
            let stats = working.shutdown(WAIT_MAX).await.unwrap();
            let own = [stats.claimed, stats.completed, stats.failed, stats.stale + stats.rejected];
            ended.iter_mut().zip(own).for_each(|(sum, n)| *sum += n);
        }
        let [all, failed] = [all, failed].map(i64::cast_unsigned);
        assert_eq!(ended, [all + failed, all - failed, 2 * failed, 0], "told: {told}");
        let ran = std::mem::take(&mut *ran.lock().unwrap());
        assert_eq!(ran.len() as u64, all);
        assert!(ran.iter().all(|(n, times)| *times == 1 + usize::from(n % 10 == 7)), "{ran:?}");
        assert_eq!(client.counts("q").await.unwrap().total().cast_unsigned(), all);
        nothing_is_left();
    }
}

/// Transactions that fill the pool can enqueue: Awa needs no further connection for it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn transactions_that_fill_the_pool_can_enqueue() {
    // Of its own: other tests would wait for these transactions.
    let pooler = PgBouncer::start(Server::shared().unwrap(), 4).unwrap();
    let schema = common::fresh_schema();
    awa::migrate(pooler.url(), &schema).await.unwrap();
    let declaring = Client::connect(pooler.url(), &schema).await.unwrap();
    declaring.declare_queue("q", 1).await.unwrap();
    let client = Client::connect(pooler.url(), &schema).await.unwrap();
    let mut own = Vec::new();
    for _ in 0..4 {
        own.push(awa::connect(pooler.url()).await.unwrap());
    }
    let mut open = Vec::new();
    for connection in &mut own {
        open.push(connection.transaction().await.unwrap());
    }
    for transaction in &open {
        let later = job(2).run_in(Duration::from_secs(3600));
        let enqueued = client.enqueue_many(vec![job(1), later]).tx(transaction);
        tokio::time::timeout(WAIT_MAX, enqueued).await.expect("it waits for nothing").unwrap();
    }
    for transaction in open {
        transaction.commit().await.unwrap();
    }
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.scheduled), (4, 4));
}
