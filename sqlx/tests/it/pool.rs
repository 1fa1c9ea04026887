//! What is particular to the driver on a `sqlx` pool. `awa-sim` runs the conformance suite on it.

use std::time::Duration;

use awa::engine::{Checkout, Driver, Sql};
use awa::{Client, Job, QueueName};
use awa_core::ask::{DeclareQueue, FindLanes, ReadHistory};
use awa_core::ops::Claim;
use awa_core::{SchemaName, Window};
use awa_devpg::Server;
use awa_devpg::proxy::{Direction, Flow, Proxy};
use awa_driver::core::Instant;
use awa_driver::core::ops::Confirmation;
use sqlx_core_0_8::executor::Executor as _;
use sqlx_postgres_0_8::{PgConnectOptions, PgPool, PgPoolOptions};

use crate::common::{count_messages, installed, url};

const WITHIN: Duration = Duration::from_secs(12);

fn sql() -> Sql {
    Sql::new(SchemaName::new("awa").unwrap())
}

fn one_connection() -> PgPoolOptions {
    PgPoolOptions::new().max_connections(1)
}

async fn shared(options: PgPoolOptions) -> PgPool {
    options.connect(&url(Server::shared().unwrap().url())).await.unwrap()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dedicated_connection_has_the_pools_hook_but_not_its_limit() {
    let pool = shared(one_connection().after_connect(|connection, _| {
        Box::pin(async { connection.execute("set application_name = hooked").await.map(drop) })
    }));
    let pool = pool.await;
    let _busy = pool.acquire().await.unwrap();
    let connection = awa_sqlx::driver(pool.clone()).connect(WITHIN).await.unwrap();
    let mut connection = Checkout::new(connection, &sql(), WITHIN);
    let rows = connection.query("ask", "show application_name; select null, true").await.unwrap();
    assert_eq!((rows[0].get(0), rows[1].get(0), rows[1].is_true(1)), (Some("hooked"), None, true));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_pool_timeout_is_worth_retrying_and_a_closed_pool_is_not() {
    let pool = shared(one_connection().acquire_timeout(Duration::from_secs(3))).await;
    let driver = awa_sqlx::driver(pool.clone());
    let dedicated = driver.connect(WITHIN).await.unwrap();
    let busy = pool.acquire().await.unwrap();
    let error = Client::with_driver(driver.clone(), "awa").await.err().unwrap();
    assert!(error.is_connection() && !error.is_connection_lost(), "{error:#}");
    assert_eq!(error.to_string(), "acquire a connection from the sqlx pool: timed out after 3s");

    drop(busy);
    pool.close().await;
    assert!(!dedicated.is_reusable());
    let pooled = Client::with_driver(driver.clone(), "awa").await.err().unwrap();
    for error in [pooled, driver.connect(WITHIN).await.err().unwrap()] {
        assert!(!error.is_connection() && !error.is_outcome_unknown(), "{error:#}");
        assert!(format!("{error:#}").contains("closed pool"), "{error:#}");
    }
    assert!(driver.without_listen().listen(&sql()).await.unwrap().is_none());
}

/// Heartbeats fall back on the pool only after this error.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_connection_limit_is_reported_as_such() {
    let server = url(Server::exclusive().unwrap().url());
    let admin = PgPool::connect(&server).await.unwrap();
    admin.execute("create role limited login connection limit 1").await.unwrap();
    let limited = server.parse::<PgConnectOptions>().unwrap().username("limited");
    let pool = one_connection().connect_with(limited).await.unwrap();
    let error = awa_sqlx::driver(pool.clone()).connect(WITHIN).await.err().unwrap();
    assert!(error.is_connection_limit(), "{error:#}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_outcome_is_unknown_only_once_the_commit_was_sent() {
    let server = installed().await;
    let proxy = Proxy::to(&server).unwrap();
    let pool = one_connection().connect(&url(&proxy.url())).await.unwrap();
    let client = Client::with_driver(awa_sqlx::driver(pool), "awa").await.unwrap();
    for (command, is_unknown) in [("BEGIN", false), ("COMMIT", true)] {
        proxy.on(Direction::ToClient, move |message| message.completes(command), Flow::Cut);
        let declare = DeclareQueue::new(QueueName::new("q").unwrap(), 1);
        let error = client.run(declare.unwrap()).await.unwrap_err();
        assert!(error.is_connection(), "{error:#}");
        assert_eq!(error.is_outcome_unknown(), is_unknown, "{command}: {error:#}");
    }
}

/// The figures in `docs/internals/drivers.md`. `sqlx` waits for every ReadyForQuery message.
#[tokio::test]
#[ignore = "slow tier"]
async fn round_trips_are_as_documented() {
    let server = installed().await;
    let proxy = Proxy::to(&server).unwrap();
    let pool = one_connection().connect(&url(&proxy.url())).await.unwrap();
    let client = Client::with_driver(awa_sqlx::driver(pool.clone()), "awa").await.unwrap();
    let find = FindLanes { queue: QueueName::new("default").unwrap() };
    let lanes = client.run(find).await.unwrap().unwrap();
    let history = client.run(ReadHistory { creates: true }).await.unwrap().unwrap();
    let expires = Instant::from_unix_us(i64::from(u32::MAX) * 1_000_000);
    let confirmation = history.map(|history| Confirmation { history, expires });
    let ready = count_messages(&proxy, Direction::ToClient, "Z");
    let idle = async || {
        while pool.num_idle() == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        ready()
    };
    let mut trips = (0, 0);
    // The first round also prepares the statements.
    for _ in 0..2 {
        let start = idle().await;
        client.enqueue(Job::new("count", &()).priority(1)).await.unwrap();
        client.flush_notifications().await;
        let enqueued = idle().await;
        let claim = Claim::new(lanes[0].lane, Window::default(), 1, 1000, None).unwrap();
        client.run(claim.confirming(confirmation)).await.unwrap().unwrap();
        trips = (enqueued - start, idle().await - enqueued);
    }
    let (enqueue, notify, claim, pings) = (1, 1, 1, 2);
    assert_eq!(trips, (enqueue + pings + notify + pings, claim + pings));
}
