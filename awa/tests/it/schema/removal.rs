//! Removing a queue.

use std::time::Duration;

use awa::{Access, Client, Job, NewSchedule, Selection, UserError};

use crate::common::{self, Bench, job};

async fn is_listed(bench: &Bench) -> bool {
    bench.client.queues().await.unwrap().iter().any(|status| status.queue.as_str() == "q")
}

async fn in_sql(bench: &Bench, call: &str) -> Result<(), String> {
    let done = bench.sql.batch_execute(&bench.spelled(&format!("select S.{call}"))).await;
    done.map_err(|error| error.as_db_error().unwrap().message().to_owned())
}

async fn marks(bench: &Bench) -> i64 {
    bench.rows("removed_queues").await
}

#[tokio::test]
async fn a_queue_in_use_is_not_removed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let rejected = async |says: &str| {
        let error = client.remove_queue("q").await.unwrap_err();
        assert!(matches!(error.as_user_error(), Some(UserError::QueueInUse { .. })), "{error}");
        assert!(error.to_string().ends_with(says), "{error}");
        assert_eq!(in_sql(&bench, "remove_queue('q')").await, Err(error.to_string()));
        assert_eq!(marks(&bench).await, 0);
    };
    client.declare_queue("other", 1).await.unwrap();
    for job in [job(1).queue("other").on_failure(job(2)), job(1).on_failure(job(2)), job(1)] {
        client.set_schedule("s", NewSchedule::new("@daily", "UTC", job)).await.unwrap();
        rejected("has 1 schedule (remove or change)").await;
    }
    bench.fail(1).await;
    rejected("has 1 retained failure (retry or discard), 1 schedule (remove or change)").await;
    client.remove_schedule("s").await.unwrap();
    client.retry_failed_by_queue("q").await.unwrap();
    bench.claim(1).await;
    rejected("has 1 live job (finish, move or cancel)").await;
    client.enqueue_many([job(1), job(2).run_in(Duration::from_secs(60))]).await.unwrap();
    rejected("has 3 live jobs (finish, move or cancel)").await;

    let unknown = client.remove_queue("none").await.unwrap_err();
    assert_eq!(in_sql(&bench, "remove_queue('none')").await, Err(unknown.to_string()));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_removed_queue_keeps_its_counts_and_rejects_new_producers() {
    let bench = Bench::new().await;
    let client = &bench.client;
    bench.enqueue(3).await;
    bench.complete(3).await;
    let (lane, counts) = (bench.lane().await, client.counts("q").await.unwrap());
    client.declare_queue("other", 1).await.unwrap();
    let other = client.enqueue(Job::new("k", &1).queue("other")).await.unwrap();
    for _ in 0..2 {
        client.remove_queue("q").await.unwrap();
    }
    assert!(!is_listed(&bench).await);
    assert_eq!((bench.lane().await, client.counts("q").await.unwrap()), (lane, counts));

    let mut session = common::connect_to(&bench).await;
    let transaction = session.transaction().await.unwrap();
    for rejected in [
        client.enqueue(job(1)).await.map(drop),
        client.enqueue(job(1)).tx(&transaction).await.map(drop),
        client.copy(vec![job(1)]).await.map(drop),
        client.jobs(Selection::ids([other])).move_to(Some("q"), None).await.map(drop),
        client.set_schedule("s", NewSchedule::new("@daily", "UTC", job(1))).await.map(drop),
    ] {
        let error = rejected.unwrap_err();
        assert!(matches!(error.as_user_error(), Some(UserError::UnknownQueue { .. })), "{error}");
        assert!(error.is_removed_queue() && error.to_string().contains("was removed"), "{error}");
        assert_eq!(in_sql(&bench, "enqueue('q', 'k')").await, Err(error.to_string()));
    }
    transaction.rollback().await.unwrap();

    client.jobs(Selection::ids([other])).move_to(None, None).await.unwrap();
    client.cancel(&[other], Duration::ZERO).await.unwrap();
    client.rotate(awa::engine::Ring::Queue).await.unwrap();
    client.prune_oldest(Duration::ZERO).await.unwrap();
    assert_eq!(client.counts("q").await.unwrap().pruned_other, 3);
    assert!(!is_listed(&bench).await, "pruning is no new job");

    client.declare_queue("q", 1).await.unwrap();
    assert!(is_listed(&bench).await);
    in_sql(&bench, "remove_queue('q')").await.unwrap();
    assert!(!is_listed(&bench).await);
    in_sql(&bench, "declare_queue('q')").await.unwrap();
    assert_eq!((marks(&bench).await, bench.lane().await), (0, lane));
}

#[tokio::test]
async fn a_late_job_makes_the_queue_reappear() {
    let bench = Bench::new().await;
    let role = "awa tests late producer";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, Access::Producer).await;
    let url = common::as_role(&bench.url, role);
    let open = awa::connect(&url).await.unwrap();
    let enqueue = bench.spelled("select S.enqueue('q', 'k')");

    open.batch_execute(&format!("begin; {enqueue}")).await.unwrap();
    bench.client.remove_queue("q").await.unwrap();
    assert!(!is_listed(&bench).await);
    open.batch_execute("commit").await.unwrap();
    assert!(is_listed(&bench).await);
    bench.complete(1).await;
    assert!(is_listed(&bench).await, "also once the job has finished");
    open.batch_execute(&enqueue).await.unwrap();
    assert_eq!(marks(&bench).await, 0);

    // Like an older producer, a client that knows the lanes doesn't see the mark.
    let knows = Client::connect(&url, &bench.schema).await.unwrap();
    knows.enqueue(job(1)).await.unwrap();
    bench.complete(2).await;
    bench.client.remove_queue("q").await.unwrap();
    knows.enqueue(job(1)).await.unwrap();
    assert!(is_listed(&bench).await);
    Client::connect(&url, &bench.schema).await.unwrap().enqueue(job(2)).await.unwrap();
    assert_eq!(marks(&bench).await, 0);
}
