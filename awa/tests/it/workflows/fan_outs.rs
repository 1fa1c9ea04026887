//! `Attempt::map`, `Attempt::spawn_all`, and many waits at once.

use awa::{JobArgs, State};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::*;

/// The third mail fails once, while the second is under way. The list of users changes between runs.
async fn mail_all(attempt: &Attempt, seen: &Seen) -> Result<Vec<u32>, awa::StepError> {
    let send = |user: u32| async move {
        seen.push(user);
        while user == 1 && seen.count("2") == 0 {
            crate::common::pause().await;
        }
        if user == 2 && seen.count("2") == 1 {
            Err(Failure::permanent("no template"))
        } else {
            Ok(10 * user)
        }
    };
    attempt.map("mail", seen.all().len() as u32..5, 2, send).await
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_failure_harms_no_sibling_and_a_retry_runs_only_the_rest() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        Ok(attempt.set_result(&mail_all(&attempt, &seen).await?)?)
    }
    on_both(async |client| {
        let (job, seen) = (client.track(job("k")).await.unwrap(), Seen::default());
        let error = shown_error(&drain_seen(client, &seen, handle).await[0]);
        assert_eq!(error, r#"step "mail": step "mail/2": no template"#);
        assert_eq!(seen.all(), ["0", "1", "2"]);
        let done = client.retry_from_step(job.id(), "mail/2").await.unwrap();
        assert!(done.forgotten.is_empty() && done.retry.replayed.is_empty());
        drain_seen(client, &seen, handle).await;
        assert_eq!(seen.all()[3..], ["2", "3", "4"]);
        assert_eq!(job.result::<Vec<u32>>(HOUR).await.unwrap(), [0, 10, 20, 30, 40]);
    })
    .await;
}

#[tokio::test]
async fn no_step_of_a_fan_out_runs_after_a_compensation() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let Err(error) = mail_all(&attempt, &seen).await else { return Ok(()) };
        attempt.step("apologize", || seen.effect("sorry")).await?;
        Err(error.into())
    }
    let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
    let id = client.enqueue(job("k")).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    client.retry(id).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    assert_eq!(seen.all().join(" "), "0 1 2 sorry");
    client.retry_forgetting(id, ["mail/2"]).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    assert_eq!(seen.all().join(" "), "0 1 2 sorry 2 3 4");
}

#[tokio::test]
async fn limits_are_checked_before_the_first_step() {
    let seen = Seen::default();
    for (items, concurrency, is_valid) in [(0, 1, true), (1, 0, false), (1_000, 1, false)] {
        let attempt = testing::attempt(job("k")).await.unwrap();
        let sent = attempt.map("mail", 0..items, concurrency, |_| seen.effect("sent")).await;
        assert_eq!((sent.is_ok(), seen.count("sent")), (is_valid, 0));
    }
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "labels", queue = "q", output = Vec<u32>)]
struct Labels(u32);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "label", queue = "q", output = u32)]
struct Label(u32);

#[tokio::test]
#[ignore = "slow tier"]
async fn children_return_typed_results_in_order_and_only_failed_ones_run_again() {
    async fn labels(attempt: Attempt, Labels(n): Labels) -> Result<Vec<u32>, Failure> {
        Ok(attempt.spawn_all("labels", (0..n).map(Label)).await?.results().await?)
    }
    async fn label(State(seen): State<Seen>, Label(n): Label) -> Result<u32, Failure> {
        seen.push(n);
        if n == 1 && seen.count("1") == 1 { Err(Failure::permanent("no ink")) } else { Ok(n) }
    }
    let (bench, seen) = (Bench::new().await, Seen::default());
    let client = &bench.client;
    let worker = Worker::new(client.clone()).queue("q", 64).state(seen.clone());
    let worker = worker.workflow(labels).workflow(label).start().await.unwrap();
    let none = client.track(Labels(0)).await.unwrap();
    assert_eq!(none.result::<[u32; 0]>(HOUR).await.unwrap().len(), 0);
    // More than a page of results.
    let many = client.track(Labels(1_001)).await.unwrap();
    let error = many.wait(HOUR).await.unwrap().error().unwrap();
    assert!(error.ends_with("1 of its 1001 members did not succeed"), "{error}");
    retry_downstream(client, &[many.id()]).await;
    bench.until("select count(*) from S.promises where outcome is null", |open| open == 0).await;
    assert_eq!(many.result::<Vec<u32>>(HOUR).await.unwrap(), Vec::from_iter(0..1_001));
    assert_eq!(seen.all().len(), 1_002);
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_resume_writes_only_the_waits_that_are_over() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        try_join_all((1..=20).map(|days| attempt.sleep(&format!("day {days}"), days * DAY)))
            .await?;
        Ok(())
    }
    let bench = Bench::new().await;
    bench.client.enqueue(job("k")).await.unwrap();
    drain(&bench.client, handle).await;
    testing::advance(&bench.client, DAY).await.unwrap();
    let count_writes = "create sequence S.writes;
        create function S.count_write() returns trigger language plpgsql security definer as $$
          begin perform nextval('S.writes') where current_query() like '%write_promise%'; return null; end $$;
        create trigger count_write after update on S.promises execute function S.count_write()";
    bench.execute(count_writes).await;
    assert_eq!(states(&drain(&bench.client, handle).await), [("k", JobState::Scheduled)]);
    assert_eq!(bench.number("select nextval('S.writes') - 1").await, 1);
}
