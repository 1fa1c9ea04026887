//! Calls that time out while the server is stalled.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::{Client, ClientOptions};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::common::faults::soon;
use crate::common::{Bench, connect_to, job, pause};

const POOL: usize = 3;
const PRODUCERS: usize = 12;

/// An installation whose ready table is locked, and a client of it.
struct Stall {
    bench: Bench,
    client: Client,
    locker: awa::tokio_postgres::Client,
}

impl Stall {
    async fn new(behind_pooler: bool) -> Self {
        let bench = Bench::new().await;
        let url = format!("{} application_name=stalled", bench.url);
        // A long limit keeps away the connections that check overdue responses.
        let answer_within = Duration::from_secs(600);
        let options = ClientOptions { connections: POOL, behind_pooler, answer_within };
        let client = Client::connect_with(url, &bench.schema, options).await.unwrap();
        client.declare_queue("q", 1).await.unwrap();
        let locker = connect_to(&bench).await;
        locker.batch_execute(&bench.spelled("begin; lock table S.ready_entries")).await.unwrap();
        let stall = Self { bench, client, locker };
        // The connection that checked the schema is not part of the pool.
        while stall.backends().await.len() > 1 {
            pause().await;
        }
        stall
    }

    async fn backends(&self) -> Vec<i32> {
        let query = "select pid from pg_stat_activity
                      where datname = current_database() and application_name = 'stalled'";
        self.bench.sql.query(query, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
    }

    /// Enqueues from many tasks with a short timeout, and returns the backends afterwards.
    async fn time_out_enqueues(&self) -> Vec<i32> {
        let mut producers = JoinSet::new();
        for _ in 0..PRODUCERS {
            let client = self.client.clone();
            producers.spawn(async move {
                for _ in 0..3 {
                    let enqueued = timeout(Duration::from_millis(50), client.enqueue(job(1))).await;
                    assert!(enqueued.is_err(), "{enqueued:?}");
                }
            });
        }
        producers.join_all().await;
        let backends = self.backends().await;
        assert!(backends.len() <= POOL, "{backends:?}");
        backends
    }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux servers check for closed connections")]
async fn timeouts_stop_their_statements_and_respect_the_pool_size() {
    let stall = Stall::new(false).await;
    // New backends appear only as interrupted ones exit.
    let mut seen = BTreeSet::new();
    let replaced = async {
        while seen.len() <= POOL + 1 {
            seen.extend(stall.time_out_enqueues().await);
        }
    };
    soon("backends are replaced", replaced).await;
    let waiting = "select count(*) from pg_stat_activity
                    where datname = current_database() and application_name = 'stalled' and state <> 'idle'";
    stall.bench.until(waiting, |n| n == 0).await;
    stall.locker.batch_execute("commit").await.unwrap();
    soon("the pool recovers", stall.client.enqueue(job(2))).await.unwrap();
    assert_eq!(stall.bench.rows("ready_entries").await, 1, "no dropped enqueue was stored");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn behind_a_pooler_dropped_calls_keep_their_connections_until_they_end() {
    let stall = Stall::new(true).await;
    while stall.bench.ungranted().await < POOL as i64 {
        stall.time_out_enqueues().await;
    }
    let blocked = BTreeSet::from_iter(stall.backends().await);
    assert_eq!(blocked.len(), POOL);
    assert_eq!(BTreeSet::from_iter(stall.time_out_enqueues().await), blocked);
    stall.locker.batch_execute("commit").await.unwrap();
    soon("the pool recovers", stall.client.enqueue(job(2))).await.unwrap();
}
