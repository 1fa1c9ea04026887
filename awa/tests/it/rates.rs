//! Named rates, which calls take with a cost.

mod attempts;
mod buckets;
mod sql;

use std::time::Duration;

use awa::{Client, Rate, RateName, testing};
use awa_core::ask::ReserveRate;
use awa_core::rates::Reservation;
use tracing::level_filters::LevelFilter;

use crate::common::Bench;
use crate::common::log::Log;

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a test in memory and on PostgreSQL, which must agree.
async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

/// One unit of cost an hour, so that the time which a test takes hardly counts.
fn hourly(burst: u32) -> Rate {
    Rate::per_hour(1).burst(burst)
}

/// Asks the rate `api` for a cost, and describes the response with its wait in hours.
async fn ask(client: &Client, cost: u32, max_hours: u32) -> String {
    let name = RateName::new("api").unwrap();
    let reserve = ReserveRate { name, cost, max_wait: (HOUR * max_hours).into() };
    let hours = |wait| Duration::from(wait).div_duration_f64(HOUR).round();
    match client.run(reserve).await.unwrap().unwrap() {
        Reservation::Reserved { wait } => format!("start in {}", hours(wait)),
        Reservation::Declined { wait } => format!("ask again in {}", hours(wait)),
        other => format!("{other:?}"),
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_operators_change_lasts_until_another_rate_is_declared() {
    on_both(async |client| {
        let (log, _guard) = Log::start(LevelFilter::WARN);
        // The database stores this period with less precision.
        let code = |count| Rate::new(count, Duration::from_secs(1) / 3);
        let start = async |count| {
            client.declare_rate("api", code(count)).await.unwrap();
            client.rates().await.unwrap()[0].rate.count()
        };
        assert_eq!([start(10).await, start(10).await], [10, 10]);
        assert_eq!(log.count("declaration"), 0);

        client.set_rate("api", Rate::per_hour(2)).await.unwrap();
        assert_eq!(start(10).await, 2, "a restart");
        assert_eq!(log.count("differs from the declaration"), 1);
        assert_eq!(start(20).await, 20, "a deploy");
        assert_eq!(log.count("was set elsewhere"), 1);
        assert_eq!(start(10).await, 10, "a rollback");

        assert!(client.remove_rate("api").await.unwrap());
        assert!(!client.remove_rate("api").await.unwrap());
        assert_eq!(client.rates().await.unwrap(), []);
        assert_eq!(start(10).await, 10, "a rate that was removed");
    })
    .await;
}

#[tokio::test]
async fn invalid_names_and_rates_are_rejected() {
    let client = testing::client(&[]).await.unwrap();
    for (name, rate, expected) in [
        ("", hourly(1), "must not be empty"),
        ("a\nb", hourly(1), "control character"),
        ("api", Rate::per_second(0), "rate is 0"),
        ("api", hourly(0), "burst is 0"),
        ("api", hourly(366 * 24 + 1), "within 366 days"),
    ] {
        for result in [client.set_rate(name, rate).await, client.declare_rate(name, rate).await] {
            let error = format!("{:#}", result.unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
    assert_eq!(client.rates().await.unwrap(), []);
}
