//! Schedules whose `cron` call was deleted.

use std::time::Duration;

use awa::{Client, NewSchedule, ScheduleState, Worker, testing};

use super::stop;
use crate::common::job;

#[tokio::test(start_paused = true)]
async fn a_deleted_cron_call_is_reported_after_the_rollout() {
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
    assert_eq!(undeclared_after(200).await, ["s"]);

    stop(declaring().await).await;
    assert!(undeclared_after(100).await.is_empty(), "it was declared again");
    stop(new).await;
    assert!(undeclared_after(200).await.is_empty(), "no worker fires it");
}

#[tokio::test(start_paused = true)]
async fn an_undeclared_schedule_stops_once_its_queue_has_a_worker() {
    let driver = testing::driver(testing::World::default());
    let client = Client::with_driver(driver, "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    client.declare_queue("other", 1).await.unwrap();
    let worker = |queue| {
        Worker::new(client.clone()).queue(queue, 1).fallback(|_| async { Ok(()) }).maintenance(None)
    };
    let declaring =
        async || worker("q").cron("s", "* * * * *", "UTC", job(1)).start().await.unwrap();
    // The schedule's state, and whether it fires during some minutes.
    let observe = async || {
        tokio::time::sleep(Duration::from_secs(300)).await;
        let before = client.schedule_statuses().await.unwrap().remove(0);
        tokio::time::sleep(Duration::from_secs(300)).await;
        let after = client.schedule_statuses().await.unwrap().remove(0);
        (after.state(), after.schedule.last_job != before.schedule.last_job)
    };
    let other = worker("other").start().await.unwrap();
    stop(declaring().await).await;
    assert_eq!(observe().await, (ScheduleState::Active, true), "the service has scaled to zero");

    let deployed = worker("q").start().await.unwrap();
    assert_eq!(observe().await, (ScheduleState::Stopped, false));
    stop(deployed).await;
    assert_eq!(observe().await, (ScheduleState::Stopped, false), "the queue has no worker again");

    let rolled_back = declaring().await;
    assert_eq!(observe().await, (ScheduleState::Active, true));
    stop(rolled_back).await;
    stop(other).await;
}
