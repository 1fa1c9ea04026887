//! Which calls get which start.

use awa::ClientOptions;
use awa_devpg::PgBouncer;
use futures_util::future::join_all;

use super::*;
use crate::common::drivers::client_on;
use crate::common::{fresh_schema, url};

#[tokio::test]
#[ignore = "slow tier"]
async fn a_full_line_declines_every_cost_alike() {
    on_both(async |client| {
        assert_eq!(ask(client, 1, 9).await, "Unknown");
        client.set_rate("api", hourly(4)).await.unwrap();
        assert_eq!(ask(client, 5, 9).await, "AboveBurst { burst: 4 }");
        assert_eq!(ask(client, 4, 9).await, "start in 0");
        assert_eq!(ask(client, 4, 9).await, "start in 4");
        assert_eq!(ask(client, 4, 9).await, "start in 8");
        assert_eq!(ask(client, 1, 9).await, "ask again in 9");
        assert_eq!(ask(client, 4, 9).await, "ask again in 12");
        testing::advance(client, 4 * HOUR).await.unwrap();
        assert_eq!(ask(client, 1, 9).await, "start in 5", "declined calls take nothing");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn cheap_calls_cannot_starve_a_costly_call() {
    on_both(async |client| {
        client.set_rate("api", hourly(10)).await.unwrap();
        assert_eq!(ask(client, 10, 3).await, "start in 0");
        assert_eq!(ask(client, 9, 3).await, "ask again in 9");
        for _ in 0..7 {
            assert!(ask(client, 1, 3).await.starts_with("ask again"));
            testing::advance(client, HOUR).await.unwrap();
        }
        assert_eq!(ask(client, 9, 3).await, "start in 2");

        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(ask(client, 9, 3).await, "ask again in 10");
        assert_eq!(ask(client, 1, 3).await, "start in 2", "cheap calls have the next turn");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_costly_call_that_never_comes_back_blocks_no_other() {
    on_both(async |client| {
        client.set_rate("api", hourly(10)).await.unwrap();
        ask(client, 10, 1).await;
        assert_eq!(ask(client, 10, 1).await, "ask again in 10");
        testing::advance(client, 11 * HOUR).await.unwrap();
        assert_eq!(ask(client, 1, 1).await, "start in 0");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_new_rate_begins_after_the_reserved_starts() {
    on_both(async |client| {
        client.set_rate("api", Rate::per_hour(100).burst(500)).await.unwrap();
        ask(client, 500, 99).await;
        assert_eq!(ask(client, 300, 99).await, "start in 3");
        client.set_rate("api", hourly(2)).await.unwrap();
        assert_eq!(ask(client, 1, 99).await, "start in 4");
        client.set_rate("api", hourly(2)).await.unwrap();
        assert_eq!(ask(client, 1, 99).await, "start in 5", "setting a rate does not refill it");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_clock_that_is_set_back_neither_stalls_nor_refills_a_rate() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_rate("api", hourly(1)).await.unwrap();
    ask(client, 1, 0).await;
    bench.execute("update S.rate_buckets set read_at = read_at + interval '1 year'").await;
    assert_eq!(ask(client, 1, 0).await, "ask again in 1");
    testing::advance(client, HOUR).await.unwrap();
    assert_eq!(ask(client, 1, 0).await, "start in 0");
}

/// Checks that concurrent calls get one start each, an hour apart.
async fn assert_one_order(client: &Client) {
    const CALLS: u32 = 40;
    client.set_rate("api", hourly(1)).await.unwrap();
    let mut starts = join_all((0..CALLS).map(|_| ask(client, 1, 999))).await;
    let mut expected = Vec::from_iter((0..CALLS).map(|hours| format!("start in {hours}")));
    starts.sort();
    expected.sort();
    assert_eq!(starts, expected);
    assert!(client.remove_rate("api").await.unwrap());
}

#[tokio::test]
#[ignore = "slow tier"]
async fn concurrent_calls_wait_in_one_order_on_every_driver() {
    let schema = fresh_schema();
    awa::migrate(url(), &schema).await.unwrap();
    for driver in ["own", "own-unprepared", "sqlx-0.8", "sqlx-0.8-unprepared", "sqlx-0.9"] {
        assert_one_order(&client_on(driver, url(), &schema).await).await;
    }
}

mod pgbouncer {
    use super::*;

    #[tokio::test]
    #[ignore = "needs PgBouncer"]
    async fn concurrent_calls_wait_in_one_order() {
        let pooler = PgBouncer::shared().unwrap();
        let schema = fresh_schema();
        awa::migrate(pooler.url(), &schema).await.unwrap();
        let options = ClientOptions { behind_pooler: true, ..ClientOptions::default() };
        assert_one_order(&Client::connect_with(pooler.url(), &schema, options).await.unwrap())
            .await;
        assert_eq!(pooler.leftovers().unwrap(), Vec::<String>::new());
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_old_snapshot_does_not_slow_a_rate_down() {
    let bench = Bench::new().await;
    bench.client.set_rate("api", Rate::per_second(1_000_000)).await.unwrap();
    let pin = crate::common::connect_to(&bench).await;
    pin.batch_execute("begin isolation level repeatable read; select 1").await.unwrap();
    let explain = bench.spelled("explain (analyze, buffers) select S.take_rate('api')");
    let take_many = "select count(S.take_rate('api')) from generate_series(1, 500)";
    for _ in 0..20 {
        bench.execute(take_many).await;
    }
    let plan = bench.sql.query(&explain, &[]).await.unwrap();
    let buffers = plan.iter().find_map(|line| line.get::<_, &str>(0).split_once("shared hit="));
    let blocks: u32 = buffers.unwrap().1.split(' ').next().unwrap().parse().unwrap();
    // The dead versions fill more than 80 blocks.
    assert!(blocks < 30, "{blocks} blocks");
}
