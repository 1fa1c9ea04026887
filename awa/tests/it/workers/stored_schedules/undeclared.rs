//! Schedules whose `cron` call was deleted.

use std::time::Duration;

use awa::{Client, NewSchedule, Worker, testing};
use tracing::level_filters::LevelFilter;

use super::stop;
use crate::common::job;
use crate::common::log::Log;

#[tokio::test(start_paused = true)]
async fn a_deleted_cron_call_is_reported_after_the_rollout() {
    let (log, _scope) = Log::start(LevelFilter::WARN);
    let driver = testing::driver(testing::World::default());
    let client = Client::with_driver(driver, "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let worker = || {
        Worker::new(client.clone()).queue("q", 1).fallback(|_| async { Ok(()) }).maintenance(None)
    };
    let declaring = async || worker().cron("s", "@daily", "UTC", job(1)).start().await.unwrap();
    let undeclared_after = async |seconds| {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let all = client.schedule_statuses().await.unwrap();
        assert_eq!(all.len(), 2);
        Vec::from_iter(all.into_iter().filter(|of| of.is_undeclared).map(|of| of.schedule.name))
    };
    client.set_schedule("operator", NewSchedule::new("@daily", "UTC", job(2))).await.unwrap();
    let first = declaring().await;
    let second = declaring().await;
    let new = worker().start().await.unwrap();

    stop(second).await;
    assert!(undeclared_after(200).await.is_empty(), "the first worker still declares it");
    stop(first).await;
    assert!(undeclared_after(100).await.is_empty(), "its worker may be restarting");
    assert_eq!(log.count("schedule remove"), 0);
    assert_eq!(undeclared_after(200).await, ["s"]);
    assert_eq!(log.count("schedule remove"), 1);

    stop(declaring().await).await;
    assert!(undeclared_after(100).await.is_empty(), "it was declared again");
    stop(new).await;
    assert!(undeclared_after(200).await.is_empty(), "no worker fires it");
}
