//! Listing, cancelling, retrying and moving the jobs of one group.

use awa::{ContentFilter, JobFilter, ListFilter, TerminalFilter};

use super::*;

fn group(name: &str) -> ContentFilter {
    ContentFilter::default().in_group(name)
}

fn of(queue: &str) -> JobFilter {
    JobFilter::of_queue(QueueName::new(queue).unwrap())
}

fn page(queue: &str, state: JobState) -> ListFilter {
    ListFilter { jobs: of(queue), oldest_first: true, ..ListFilter::newest(state, 100) }
}

async fn listed(client: &Client, state: JobState, content: &ContentFilter) -> String {
    let rows = client.list_matching(page("q", state), content).await.unwrap();
    kinds(&Vec::from_iter(rows.into_iter().map(Result::unwrap)))
}

/// Gives the groups `a` and `b` these jobs: 1 completed, 2 failed, 3 retryable, 4 running, 5 cancelled, 6 parked, 7 in its
/// lane and 8 scheduled.
async fn in_every_state(client: &Client) {
    client.set_limits("q", grouped()).await.unwrap();
    let ids = enqueue(client, "a1 b1 a2 b2 a3 b3 a4 b4 a5 b5 a6 b6").await;
    for job in claim(client, 8).await {
        let error = "no".to_owned();
        match &job.kind[1..] {
            "1" => complete(client, &[job]).await,
            "2" => end(client, &job, Ending::Failed { error }).await,
            "3" => end(client, &job, Ending::Retry { error, delay: HOUR.into() }).await,
            _ => {}
        }
    }
    client.cancel(&ids[8..10], HOUR).await.unwrap();
    enqueue(client, "a7 b7").await;
    client.enqueue_many(["a8", "b8"].map(|name| job(name).run_in(HOUR))).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_group_is_listed_in_every_state() {
    use JobState::{Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled};
    on_both(async |client| {
        in_every_state(client).await;
        let mut found = Vec::new();
        for state in [Completed, Failed, Retryable, Running, Cancelled, Available, Scheduled] {
            found.push(listed(client, state, &group("b")).await);
            assert_eq!(listed(client, state, &group("")).await, "");
        }
        assert_eq!(found, ["b1", "b2", "b3", "b4", "b5", "b6 b7", "b8"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_names_are_those_that_workers_assign() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        let long = "é".repeat(101);
        let values = [json!(42), json!("42"), json!(null), json!(long), json!(long)];
        let args = values.map(|tenant| json!({ "tenant": tenant })).into_iter().chain([json!(7)]);
        client.enqueue_many(args.map(|args| Job::new("k", &args).queue("q"))).await.unwrap();
        claim(client, 0).await;
        let groups = client.list_groups("q", 9).await.unwrap();
        assert_eq!(groups.len(), 3);
        for status in groups {
            assert_eq!(listed(client, JobState::Available, &group(&status.name)).await, "k k");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn bulk_operations_leave_other_groups_alone() {
    on_both(async |client| {
        in_every_state(client).await;
        let (all, a) = (ContentFilter::default(), || group("a"));
        let retry = || client.retry_failed(TerminalFilter::Failed(of("q"))).matching(a());
        assert_eq!(retry().count().await.unwrap(), 1);
        let retried = retry().await.unwrap();
        assert_eq!((retried.matched, retried.retried.len()), (1, 1));
        assert_eq!(client.run_retryable_now(of("q")).matching(a()).await.unwrap().promoted, 1);
        assert_eq!(listed(client, JobState::Available, &all).await, "a2 a3 a6 b6 a7 b7");

        let cancel = || client.cancel_all(Some(JobState::Available), of("q"), HOUR).matching(a());
        assert_eq!((cancel().count().await.unwrap(), cancel().await.unwrap().len()), (4, 4));
        assert_eq!(listed(client, JobState::Available, &all).await, "b6 b7");

        let discard = client.discard_failed(TerminalFilter::Cancelled(of("q"))).matching(a());
        assert_eq!(discard.limit(3).await.unwrap().discarded.len(), 3);
        assert_eq!(listed(client, JobState::Cancelled, &all).await, "b5 a6 a7");

        for (name, matched) in [("a", 0), ("b", 1), ("b", 0)] {
            let done = client.dead_letter_failed(of("q")).matching(group(name)).await.unwrap();
            assert_eq!((done.matched, done.moved.len() as i64), (matched, matched));
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_of_a_large_group_takes_every_page() {
    let client = &Bench::new().await.client;
    client.set_limits("q", grouped()).await.unwrap();
    client.enqueue_many((0..2_100).map(|n| job(["a", "b"][n % 2]))).await.unwrap();
    assert_eq!(client.cancel_all(None, of("q"), HOUR).await.unwrap().len(), 2_100);
    let retry = client.retry_failed(TerminalFilter::Cancelled(of("q"))).matching(group("b"));
    let done = retry.await.unwrap();
    assert_eq!((done.matched, done.retried.len()), (1_050, 1_050));
    assert_eq!(listed(client, JobState::Cancelled, &group("b")).await, "");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_group_moves_with_its_waiting_jobs_in_order() {
    on_both(async |client| {
        in_every_state(client).await;
        client.declare_queue("r", 1).await.unwrap();
        assert_eq!(client.move_matching("q", &group("a"), None, None).await.unwrap(), 0);
        assert_eq!(client.move_matching("q", &group("a"), Some("r"), None).await.unwrap(), 4);
        assert_eq!(listed(client, JobState::Available, &ContentFilter::default()).await, "b6 b7");
        let worker = Worker::new(client.clone()).queue("r", 1).fallback(|_| async { Ok(()) });
        assert_eq!(kinds(&testing::drain(worker).await.unwrap()), "a6 a7");
        let counts = client.counts("r").await.unwrap();
        assert_eq!((counts.retryable, counts.scheduled), (1, 1));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_queue_without_groups_is_rejected_and_unchanged() {
    on_both(async |client| {
        let ids = enqueue(client, "a1").await;
        let failed = || TerminalFilter::Failed(of("q"));
        for step in 0..3 {
            match step {
                1 => client.set_limits("q", ordered()).await.unwrap(),
                2 => {
                    client.set_limits("q", grouped()).await.unwrap();
                    client.remove_limits("q").await.unwrap();
                }
                _ => {}
            }
            let available = page("q", JobState::Available);
            for error in [
                client.list_matching(available.clone(), &group("")).await.unwrap_err(),
                client.search_content(available, group(""), HOUR).await.unwrap_err(),
                client.cancel_all(None, of("q"), HOUR).matching(group("")).await.unwrap_err(),
                client.retry_failed(failed()).matching(group("")).await.unwrap_err(),
                client.retry_failed(failed()).matching(group("")).count().await.unwrap_err(),
                client.move_matching("q", &group(""), None, Some(1)).await.unwrap_err(),
            ] {
                assert!(error.to_string().contains("queue \"q\" has no groups"), "{error}");
            }
        }
        let anywhere = client.cancel_all(None, JobFilter::default(), HOUR).matching(group("a"));
        assert!(anywhere.await.unwrap_err().to_string().contains("also select that queue"));
        let by_id = client.retry_failed(TerminalFilter::Jobs(ids.clone())).matching(group("a"));
        assert!(by_id.await.unwrap_err().to_string().contains("selected by id"));
        let row = client.load(ids[0]).await.unwrap().unwrap();
        assert_eq!((row.state, row.priority.0), (JobState::Available, 2));
    })
    .await;
}
