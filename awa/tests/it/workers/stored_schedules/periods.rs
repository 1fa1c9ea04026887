//! The period between a scheduled job's due time and the previous one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, Client, Instant, NewSchedule, Selection, Worker, testing};

use crate::common::job;

const DAY: Duration = Duration::from_secs(86_400);

fn at(time: &str) -> Instant {
    Instant::from_stored(&format!("2026-{time}:00.000000Z")).unwrap()
}

/// A client whose clock shows `now`, with a schedule that is due at 02:30 in London.
async fn nightly(now: &str, configure: fn(NewSchedule) -> NewSchedule) -> Client {
    let client = testing::client(&["q"]).await.unwrap();
    testing::advance(&client, at(now) - client.database_time().await.unwrap()).await.unwrap();
    let schedule = NewSchedule::new("30 2 * * *", "Europe/London", job(1));
    client.set_schedule("s", configure(schedule)).await.unwrap();
    client
}

/// The periods of the jobs that run now.
async fn periods(client: &Client) -> Vec<(Instant, Instant)> {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let periods = Arc::clone(&seen);
    let record = move |attempt: Attempt| {
        seen.lock().unwrap().push((attempt.previous_due_at().unwrap(), attempt.due_at().unwrap()));
        async { Ok(()) }
    };
    testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(record)).await.unwrap();
    periods.lock().unwrap().clone()
}

#[tokio::test]
async fn periods_follow_each_other_when_the_clocks_change() {
    for (now, hours) in [("03-27T12:00", [24, 23, 24]), ("10-23T12:00", [24, 25, 24])] {
        let client = nightly(now, |schedule| schedule.catch_up(3)).await;
        testing::advance(&client, 3 * DAY).await.unwrap();
        let periods = periods(&client).await;
        let lengths = periods.iter().map(|(from, until)| (*until - *from).as_secs() / 3600);
        assert_eq!(Vec::from_iter(lengths), hours);
        assert!(periods.windows(2).all(|pair| pair[0].1 == pair[1].0), "{periods:?}");
    }
}

#[tokio::test]
async fn missed_and_skipped_times_do_not_lengthen_a_period() {
    let skipping = |schedule: NewSchedule| schedule.catch_up(3).skip_overlap();
    for configure in [std::convert::identity, skipping] {
        let client = nightly("01-01T12:00", configure).await;
        testing::advance(&client, 3 * DAY).await.unwrap();
        assert_eq!(periods(&client).await, [(at("01-03T02:30"), at("01-04T02:30"))]);
    }
}

#[tokio::test]
async fn a_run_on_request_and_its_rerun_cover_the_time_since_the_latest_due_time() {
    let client = nightly("01-01T12:00", std::convert::identity).await;
    let job = client.run_schedule("s").await.unwrap();
    let so_far = [(at("01-01T02:30"), at("01-01T12:00"))];
    assert_eq!(periods(&client).await, so_far);
    client.jobs(Selection::ids([job])).rerun().await.unwrap();
    assert_eq!(periods(&client).await, so_far);
    testing::advance(&client, DAY).await.unwrap();
    assert_eq!(periods(&client).await, [(at("01-01T02:30"), at("01-02T02:30"))]);
}
