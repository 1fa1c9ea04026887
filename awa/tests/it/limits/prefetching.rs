//! Jobs of limited queues that are claimed before a place is free.

use std::sync::{Arc, Mutex};

use awa::Fairness;

use super::*;

/// The jobs that one claim gives a worker with so many free places and room for nine jobs.
async fn claim_with(client: &Client, places: u16) -> String {
    let claim = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 9, None);
    match client.run(claim.unwrap().with_places(places)).await.unwrap() {
        Ok(LimitedOutcome::Claimed(claim)) => names(&claim.jobs),
        other => panic!("an uncontended claim ended with {other:?}"),
    }
}

#[tokio::test]
async fn a_quarter_of_a_concurrency_limit_is_left_to_free_places() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().running(4)).await.unwrap();
        enqueue(client, "a1 a2 a3 a4 a5").await;
        assert_eq!(claim_with(client, 1).await, "a1 a2 a3");
        assert_eq!(claim_with(client, 1).await, "a4");
    })
    .await;
}

#[tokio::test]
async fn a_group_near_its_limit_does_not_stop_the_prefetching_of_others() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        client.set_group_limit("q", "a", Limit::running(2)).await.unwrap();
        enqueue(client, "a1 a2 b1 b2 b3").await;
        assert_eq!(claim_with(client, 0).await, "a1 b1 b2 b3");
    })
    .await;
}

#[tokio::test]
async fn a_group_whose_running_job_is_long_is_not_passed_over_for_ever() {
    let client = &testing::client(&["q"]).await.unwrap();
    client.set_limits("q", grouped()).await.unwrap();
    client.set_group_limit("q", "a", Limit::running(2)).await.unwrap();
    enqueue(client, "a1 a2").await;
    assert_eq!(claim_with(client, 0).await, "a1");
    testing::advance(client, Duration::from_secs(1)).await.unwrap();
    enqueue(client, "b1").await;
    assert_eq!(claim_with(client, 0).await, "");
    assert_eq!(claim_with(client, 1).await, "a2 b1");
}

#[tokio::test]
async fn nothing_is_prefetched_under_a_queues_rate() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().rate(Rate::per_second(9).burst(9))).await.unwrap();
        enqueue(client, "a1 a2 a3").await;
        assert_eq!(claim_with(client, 1).await, "a1");
    })
    .await;
}

#[tokio::test]
async fn a_group_under_a_rate_keeps_its_turn_until_a_place_is_free() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        client.set_group_limit("q", "b", Limit::rate(Rate::per_second(9))).await.unwrap();
        enqueue(client, "a1 b1 a2 c1").await;
        assert_eq!(claim_with(client, 0).await, "a1");
        assert_eq!(claim_with(client, 0).await, "");
        assert_eq!(claim_with(client, 1).await, "b1 c1 a2");
    })
    .await;
}

/// The job is in its lane, in a line, or behind a head.
#[tokio::test]
async fn a_last_attempt_is_not_prefetched() {
    for limits in [Limits::new().running(99), grouped(), ordered()] {
        on_both(async |client| {
            client.set_limits("q", limits.clone()).await.unwrap();
            client.enqueue_many([job("a1"), job("a2").max_attempts(1)]).await.unwrap();
            let first = claim(client, 1).await;
            complete(client, &first).await;
            let next = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 9, None);
            let next = next.unwrap().releasing(vec![first[0].receipt.id()]).with_places(0);
            let outcome = client.run(next).await.unwrap();
            assert!(matches!(outcome, Ok(LimitedOutcome::Claimed(it)) if !it.allows_prefetching));
            assert_eq!(claim_with(client, 0).await, "");
            assert_eq!(claim_with(client, 1).await, "a2");
        })
        .await;
    }
}

/// The first read guesses even shares.
#[tokio::test]
async fn an_idle_group_gets_more_jobs_than_were_first_read_of_it() {
    on_both(async |client| {
        client.set_limits("q", grouped().fair_by(Fairness::Running)).await.unwrap();
        let busy = |tenant| (0..10).map(move |_| job(tenant));
        client.enqueue_many(["a", "b", "c", "d", "e"].into_iter().flat_map(busy)).await.unwrap();
        assert_eq!(claim(client, 40).await.len(), 40);
        enqueue(client, "z1 z2 z3 z4 z5 z6").await;
        claim(client, 0).await;
        let next = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 5, None);
        let outcome = client.run(next.unwrap()).await.unwrap();
        assert!(matches!(outcome, Ok(LimitedOutcome::Claimed(it)) if names(&it.jobs) == "z1 z2 z3 z4 z5"));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_handlers_pause_releases_the_prefetched_jobs_of_its_group() {
    let client = testing::client(&["q"]).await.unwrap();
    client.set_limits("q", grouped()).await.unwrap();
    let jobs = (0..400).map(|n| job(&format!("{}{n}", ["a", "b"][n % 2])));
    client.enqueue_many(jobs).await.unwrap();
    let events = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&events);
    let worker = Worker::new(client.clone()).queue("q", 2).fallback(move |attempt: Attempt| {
        let log = Arc::clone(&log);
        async move {
            log.lock().unwrap().push(attempt.kind().to_owned());
            tokio::time::sleep(Duration::from_millis(1 + attempt.job().0 as u64 % 2)).await;
            if attempt.kind() == "a200" {
                log.lock().unwrap().push("pause".to_owned());
                return Err(Failure::snooze(HOUR).for_group());
            }
            Ok(())
        }
    });
    let worker = worker.start().await.unwrap();
    let b_has_ended =
        || events.lock().unwrap().iter().filter(|it| it.starts_with('b')).count() == 200;
    crate::common::wait::until("the other group has run", async || b_has_ended()).await;
    let stats = *worker.watch().borrow();
    worker.shutdown(HOUR).await.unwrap();

    let events = events.lock().unwrap().clone();
    let mut after_pause = events.iter().skip_while(|it| *it != "pause");
    assert_eq!(after_pause.find(|it| it.starts_with('a')), None);
    assert!(stats.claimed > events.len() as u64, "jobs of the group had been prefetched");
}
