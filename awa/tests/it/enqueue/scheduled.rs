//! Scheduled jobs get their run times from the database's clock, in the statement that stores them.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use awa::tokio_postgres::{self, NoTls};
use awa::{Client, JobState, Kind};
use awa_core::ops::EnqueueLater;
use awa_core::{DueTime, NewJob, Span, limits};
use awa_devpg::proxy::Direction;

use crate::common::faults::Faulty;
use crate::common::{Bench, SCHEMA, connect_to, job};

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
#[ignore = "slow tier"]
async fn scheduling_takes_one_round_trip() {
    let faulty = Faulty::new().await;
    let client = Client::connect(faulty.url.as_str(), SCHEMA).await.unwrap();
    let (mut caller, connection) = tokio_postgres::connect(&faulty.url, NoTls).await.unwrap();
    tokio::spawn(connection);
    let transaction = caller.transaction().await.unwrap();
    let jobs = [job(1).run_in(HOUR), job(2).run_at(SystemTime::now() + HOUR)];
    // The first call finds the lanes and prepares the statement.
    client.enqueue_many(jobs.clone()).await.unwrap();

    // Counted before the message is forwarded; a trigger would fire only afterwards.
    static ANSWERS: AtomicU32 = AtomicU32::new(0);
    faulty.proxy.observe(Direction::ToClient, |message| {
        ANSWERS.fetch_add((message.tag() == 'Z').into(), Ordering::SeqCst);
    });
    client.enqueue_many(jobs.clone()).await.unwrap();
    assert_eq!(ANSWERS.load(Ordering::SeqCst), 1);
    client.enqueue_many(jobs).tx(&transaction).await.unwrap();
    assert_eq!(ANSWERS.load(Ordering::SeqCst), 2);
    transaction.commit().await.unwrap();
    assert_eq!(client.counts("q").await.unwrap().scheduled, 6);
}

#[tokio::test]
async fn run_times_are_exact_and_ids_are_in_order() {
    let bench = Bench::new().await;
    let at = bench.now().await.after(HOUR.into());
    let longest = limits::DELAY_MAX - Duration::from_micros(1);
    let jobs = [job(0).run_in(longest), job(1).run_at_instant(at), job(2).run_in(HOUR)];
    let before = bench.now().await;
    let ids = bench.client.enqueue_many(jobs).await.unwrap();
    let after = bench.now().await;

    let mut times = Vec::new();
    for (number, id) in ids.into_iter().enumerate() {
        let row = bench.client.load(id).await.unwrap().unwrap();
        assert_eq!((row.state, row.args.unwrap()), (JobState::Scheduled, number.to_string()));
        times.push(row.run_at);
    }
    assert_eq!(times[1], at);
    assert!((before..=after).contains(&times[2].before(HOUR.into())));
    assert_eq!(times[0].since(times[2]), Span::from(longest - HOUR));
}

#[tokio::test]
async fn a_delay_counts_from_the_enqueue_and_not_from_the_start_of_its_transaction() {
    let bench = Bench::new().await;
    let mut caller = connect_to(&bench).await;
    let transaction = caller.transaction().await.unwrap();
    let before = bench.now().await;
    let jobs = [job(1).run_in(HOUR), job(2).run_in(HOUR)];
    let mut ids = bench.client.enqueue_many(jobs).tx(&transaction).await.unwrap();
    ids.push(bench.client.enqueue(job(3).run_in(HOUR)).tx(&transaction).await.unwrap());
    transaction.commit().await.unwrap();
    for id in ids {
        let row = bench.client.load(id).await.unwrap().unwrap();
        assert!(row.run_at >= before.after(HOUR.into()), "{row:?}");
    }
}

#[tokio::test]
async fn jobs_whose_time_has_passed_are_available_at_once() {
    let bench = Bench::new().await;
    let past = job(1).run_at_instant(bench.now().await);
    let mixed = [job(2).run_in(HOUR), past.clone()];
    bench.client.enqueue(past.clone()).await.unwrap();
    bench.client.enqueue(past).tx(&bench.sql).await.unwrap();
    bench.client.enqueue_many(mixed.clone()).await.unwrap();
    bench.client.enqueue_many(mixed).tx(&bench.sql).await.unwrap();
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.scheduled), (4, 2));
}

#[tokio::test]
async fn nothing_is_scheduled_if_a_job_is_already_due() {
    let bench = Bench::new().await;
    let kind = Kind::new("k").unwrap();
    let new = NewJob::new(bench.lane().await, kind, "1".to_owned(), 1, None).unwrap();
    for due in [DueTime::at(bench.now().await), DueTime::after(Span::ZERO)] {
        let jobs = vec![(new.clone(), DueTime::after(HOUR.into())), (new.clone(), due)];
        let outcome = bench.client.run(EnqueueLater::new(jobs).unwrap()).await.unwrap().unwrap();
        assert_eq!(outcome, None);
    }
    assert_eq!(bench.rows("deferred_jobs").await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_are_scheduled_after_their_queue_was_declared_anew() {
    let bench = Bench::new().await;
    bench.client.enqueue(job(1).run_in(HOUR)).await.unwrap();
    bench.execute("truncate S.queues, S.queue_lanes, S.deferred_jobs").await;
    bench.another_client().await.declare_queue("q", 1).await.unwrap();
    bench.client.enqueue(job(2).run_in(HOUR)).await.unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().scheduled, 1);
}
