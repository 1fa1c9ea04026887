//! Clients and workers whose role may have fewer connections than they would open.

use std::time::Duration;

use awa::{Access, Client, ClientOptions, RunningWorker, Worker};
use tokio::task::JoinSet;

use crate::common::faults::soon;
use crate::common::{self, Bench, WAIT_MAX, job};

/// An installation with a role that has a connection limit.
struct Limited {
    bench: Bench,
    role: String,
}

impl Limited {
    async fn new(limit: u32) -> Self {
        let (bench, role) = (Bench::new().await, common::fresh_schema());
        bench.execute(&format!("create role {role} login connection limit {limit}")).await;
        common::grant(&bench.sql, &bench.schema, &role, Access::Maintainer).await;
        Self { bench, role }
    }

    async fn set_limit(&self, limit: u32) {
        self.bench.execute(&format!("alter role {} connection limit {limit}", self.role)).await;
    }

    /// Returns a client that has no connection yet.
    async fn client(&self, connections: usize) -> Client {
        let url = format!("{} user={}", self.bench.url, self.role);
        let options = ClientOptions { connections, ..ClientOptions::default() };
        let client = Client::connect_with(url, &self.bench.schema, options).await.unwrap();
        self.has_sessions(0).await;
        client
    }

    fn sessions(&self) -> String {
        format!("from pg_stat_activity where usename = '{}'", self.role)
    }

    async fn has_sessions(&self, count: i64) {
        self.bench.until(&format!("select count(*) {}", self.sessions()), |n| n == count).await;
    }

    /// Enqueues jobs for now and for later, and waits until the worker has completed them.
    async fn runs_jobs(&self, working: &RunningWorker) {
        let all = working.stats().completed + 20;
        let later = (0..10).map(|n| job(n).run_in(Duration::from_millis(50)));
        self.bench.client.enqueue_many((0..10).map(job).chain(later)).await.unwrap();
        soon("all jobs run", working.watch().wait_for(|s| s.completed == all)).await.unwrap();
    }
}

fn worker(client: &Client) -> Worker {
    Worker::new(client.clone()).queue("q", 8).fallback(|_| async { Ok(()) })
}

/// Makes six calls that overlap, on at least `connections` connections.
async fn overlap(bench: &Bench, client: &Client, connections: i64) {
    let holder = common::connect_to(bench).await;
    holder.batch_execute(&bench.spelled("begin; lock table S.pauses")).await.unwrap();
    let call = |client: Client| async move { client.pauses().await };
    let calls: JoinSet<_> = (0..6).map(|_| call(client.clone())).collect();
    bench.blocked(connections).await;
    holder.batch_execute("commit").await.unwrap();
    for result in soon("the calls", calls.join_all()).await {
        assert!(result.unwrap().is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_with_two_connections_runs_scheduled_jobs() {
    let limited = Limited::new(2).await;
    let working = worker(&limited.client(8).await).start().await.unwrap();
    limited.runs_jobs(&working).await;
    assert!(working.health().is_ready());
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn calls_share_the_allowed_connections_and_a_worker_takes_its_own_from_them() {
    let limited = Limited::new(3).await;
    let client = limited.client(8).await;
    overlap(&limited.bench, &client, 3).await;
    let before = limited.bench.texts("select clock_timestamp()::text").await.remove(0);
    let working = worker(&client).start().await.unwrap();
    // Those for heartbeats and the election have replaced two of the pool.
    let new = format!("select count(*) {} and backend_start > '{before}'", limited.sessions());
    limited.bench.until(&new, |n| n >= 2).await;
    limited.runs_jobs(&working).await;
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_whose_pool_is_refused_is_not_ready_and_makes_room() {
    let limited = Limited::new(4).await;
    let working = worker(&limited.client(1).await).start().await.unwrap();
    limited.has_sessions(4).await;
    limited.set_limit(0).await;
    let of_pool = format!("select pid {} order by backend_start limit 1", limited.sessions());
    limited.bench.kill(limited.bench.number(&of_pool).await as i32).await;
    // Only the heartbeat keeps its connection.
    limited.has_sessions(1).await;
    let health = working.health();
    assert!(health.is_live() && !health.is_ready());
    assert!(health.to_string().contains("connection limit"), "{health}");

    limited.set_limit(2).await;
    limited.runs_jobs(&working).await;
    assert!(health.is_ready());
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_worker_without_any_connection_does_not_start() {
    let limited = Limited::new(1).await;
    let client = limited.client(8).await;
    limited.set_limit(0).await;
    let error = worker(&client).start().await.err().unwrap();
    assert!(error.is_connection_limit(), "{error:#}");
    assert!(format!("{error:#}").contains("raise the limit"), "{error:#}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_direct_url_must_lead_to_the_same_database() {
    let (bench, twin) = (Bench::new().await, Bench::new().await);
    for (url, why) in [(twin.url.as_str(), "same database"), ("prot=5432", "prot")] {
        let error = worker(&bench.client).direct_url(url).start().await.err().unwrap();
        assert!(format!("{error:#}").contains(why) && !error.is_connection(), "{error:#}");
    }
    assert_eq!((bench.rows("workers").await, twin.rows("workers").await), (0, 0));
    let working = worker(&bench.client).direct_url(&bench.url).start().await.unwrap();
    working.shutdown(WAIT_MAX).await.unwrap();
}
