//! Clients and workers whose role may have fewer connections than they would open.

use std::time::Duration;

use awa::engine::{BoxFuture, Checkout, Connection, Driver, Need, Sql, Subscription};
use awa::{Access, Client, ClientOptions, Connector, Error, RunningWorker, SchemaName, Worker};
use awa_driver::{ANSWER_WITHIN, SessionOptions, Sessions};
use sqlx_postgres_0_8::PgPoolOptions;
use tokio::task::JoinSet;

use crate::common::drivers::sqlx_url;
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

    fn url(&self) -> String {
        format!("{} user={}", self.bench.url, self.role)
    }

    /// Returns a client that has no connection yet.
    async fn client(&self, connections: usize) -> Client {
        let options = ClientOptions { connections, ..ClientOptions::default() };
        let client = Client::connect_with(self.url(), &self.bench.schema, options).await.unwrap();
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
#[ignore = "waits"]
async fn a_worker_whose_sqlx_pool_is_refused_is_not_ready_and_makes_room() {
    let limited = Limited::new(4).await;
    let pool = PgPoolOptions::new().max_connections(1).acquire_timeout(Duration::from_secs(5));
    let driver = awa_sqlx::driver(pool.connect_lazy(&sqlx_url(&limited.url())).unwrap());
    let options = ClientOptions { answer_within: Duration::from_secs(2), ..Default::default() };
    let client = Client::with_driver_options(driver, &limited.bench.schema, options).await;
    starve(&limited, client.unwrap()).await;
}

struct Forwarding(Box<dyn Driver>);

#[warn(clippy::missing_trait_methods)]
impl Driver for Forwarding {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        self.0.acquire(need)
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        self.0.connect(within)
    }

    fn listen<'a>(
        &'a self,
        sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        self.0.listen(sql)
    }

    fn detects_cancelled_waits(&self) -> Result<(), &'static str> {
        self.0.detects_cancelled_waits()
    }

    fn exclusive_pool_size(&self) -> Option<usize> {
        self.0.exclusive_pool_size()
    }

    fn connector(&self) -> Option<&Connector> {
        self.0.connector()
    }

    fn is_behind_pooler<'a>(
        &'a self,
        connection: &'a mut Checkout<'_>,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        self.0.is_behind_pooler(connection)
    }

    fn is_postgres(&self) -> bool {
        self.0.is_postgres()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_whose_wrapped_pool_is_refused_is_not_ready_and_makes_room() {
    let limited = Limited::new(4).await;
    let schema = &limited.bench.schema;
    let connector = Connector::from_text(&limited.url()).unwrap();
    let options =
        SessionOptions { connections: 1, behind_pooler: false, answer_within: ANSWER_WITHIN };
    let pool = Sessions::new(connector, Sql::new(SchemaName::new(schema).unwrap()), options);
    let client = Client::with_driver(Forwarding(Box::new(pool.unwrap())), schema).await.unwrap();
    limited.has_sessions(0).await;
    starve(&limited, client).await;
}

/// Takes away the only connection of a worker's pool, and later allows it again.
async fn starve(limited: &Limited, client: Client) {
    let working = worker(&client).start().await.unwrap();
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
