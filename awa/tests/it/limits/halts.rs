//! Ordering keys that are paused, or halted by a failure.

use awa::{Halt, Selection, UserError};

use super::*;

fn halting() -> Limits {
    ordered().halt_on_failure()
}

/// Runs all jobs that may start, of which `failing` fails permanently.
async fn drain_failing(client: &Client, failing: &'static str) -> String {
    let handler = move |attempt: Attempt| async move {
        if attempt.kind() == failing { Err(Failure::permanent("gone")) } else { Ok(()) }
    };
    kinds(&testing::drain(worker(client, handler)).await.unwrap())
}

async fn halts(client: &Client) -> Vec<(String, Halt)> {
    let keys = client.halted_keys("q", 9).await.unwrap();
    keys.into_iter().map(|halted| (halted.key, halted.halt)).collect()
}

#[tokio::test]
async fn a_failed_head_halts_its_key_until_it_is_retried() {
    on_both(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        let ids = enqueue(client, "a1 a2 b1 b2").await;
        assert_eq!(drain_failing(client, "a1").await, "a1 b1 b2");
        assert_eq!(halts(client).await, [("a".to_owned(), Halt::Failed(ids[0]))]);
        enqueue(client, "a3").await;
        let why = WaitReason::KeyHalted { halt: Halt::Failed(ids[0]) };
        assert_eq!(drain(client).await, "");
        assert_eq!(client.wait_reason(ids[1]).await.unwrap(), Some(why));

        client.retry(ids[0]).await.unwrap();
        assert_eq!(drain_failing(client, "a1").await, "a1");
        client.retry(ids[0]).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2 a3");
        assert_eq!(halts(client).await, []);
    })
    .await;
}

#[tokio::test]
async fn a_head_that_is_retried_before_any_claim_keeps_its_place() {
    on_both(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        let ids = enqueue(client, "a1 a2").await;
        end(client, &claim(client, 1).await[0], Ending::Failed { error: "gone".into() }).await;
        client.retry(ids[0]).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2");
    })
    .await;
}

#[tokio::test]
async fn a_failure_halts_its_key_before_any_claim() {
    on_both(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        let ids = enqueue(client, "a1 a2").await;
        end(client, &claim(client, 1).await[0], Ending::Failed { error: "gone".into() }).await;
        assert_eq!(halts(client).await, [("a".to_owned(), Halt::Failed(ids[0]))]);
        let halted = UserError::HasHaltedKeys { queue: "q".into() };
        assert_eq!(client.remove_limits("q").await.unwrap_err().as_user_error(), Some(&halted));

        client.jobs(Selection::ids([ids[0]])).discard().await.unwrap();
        assert_eq!(drain(client).await, "");
        assert_eq!(client.halted_keys("q", 9).await.unwrap()[0].waiting, 1);
    })
    .await;
}

#[tokio::test]
async fn a_resumption_before_any_claim_skips_the_failed_head() {
    on_both(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        enqueue(client, "a1 a2").await;
        end(client, &claim(client, 1).await[0], Ending::Failed { error: "gone".into() }).await;
        assert!(client.resume_key("q", None, "a").await.unwrap());
        assert_eq!(drain(client).await, "a2");
    })
    .await;
}

#[tokio::test]
async fn only_the_head_of_the_current_ordering_halts_its_key() {
    let gone = || Ending::Failed { error: "gone".into() };
    on_both(async |client| {
        client.set_limits("q", Limits::new().running(9)).await.unwrap();
        let ids = enqueue(client, "a1 a2 b1").await;
        let running = claim(client, 9).await;
        client.set_limits("q", halting()).await.unwrap();
        claim(client, 0).await;
        end(client, &running[1], gone()).await;
        end(client, &running[0], gone()).await;
        assert_eq!(halts(client).await, [("a".to_owned(), Halt::Failed(ids[0]))]);

        client.resume_key("q", None, "a").await.unwrap();
        client.remove_limits("q").await.unwrap();
        client
            .set_limits("q", Limits::new().order_by_arg("other").halt_on_failure())
            .await
            .unwrap();
        end(client, &running[2], gone()).await;
        assert_eq!(halts(client).await, []);
    })
    .await;
}

/// H87
#[tokio::test]
async fn an_unreadable_head_halts_its_key_and_keeps_its_place() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", halting()).await.unwrap();
    let ids = enqueue(client, "a1 a2").await;
    let again = Ending::Retry { error: "later".into(), delay: Duration::ZERO.into() };
    end(client, &claim(client, 1).await[0], again).await;
    client.run(awa_core::ops::Promote::new(9).unwrap()).await.unwrap().unwrap();
    bench
        .execute("update S.ready_entries set attempt = 32767 where moved_job_id is not null")
        .await;
    enqueue(client, "b1").await;
    assert_eq!(drain(client).await, "b1");
    assert_eq!(halts(client).await, [("a".to_owned(), Halt::Failed(ids[0]))]);
    client.retry(ids[0]).await.unwrap();
    assert_eq!(drain(client).await, "a1 a2");
}

/// H87
#[tokio::test]
async fn an_unreadable_new_job_halts_its_key_if_it_is_the_first() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", halting()).await.unwrap();
    let ids = enqueue(client, "b1 a1 a2").await;
    bench.execute("update S.ready_entries set attempt = 32767 where kind = 'a1'").await;
    assert_eq!(drain(client).await, "b1");
    assert_eq!(halts(client).await, [("a".to_owned(), Halt::Failed(ids[1]))]);
    client.retry(ids[1]).await.unwrap();
    assert_eq!(drain(client).await, "a1 a2");
}

/// H87
#[tokio::test]
async fn an_unreadable_job_with_others_ahead_pauses_its_key() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", halting()).await.unwrap();
    client.enqueue(job("a1").priority(3)).await.unwrap();
    enqueue(client, "a2 a3 b1 c1").await;
    bench.execute("update S.ready_entries set attempt = 32767 where kind = 'a2'").await;
    // This key cannot be printed.
    let huge =
        "jsonb_build_object('key', (select jsonb_agg(1e100000) from generate_series(1, 11000)))";
    bench.execute(&format!("update S.ready_entries set args = {huge} where kind = 'c1'")).await;
    assert_eq!(drain(client).await, "b1");
    assert_eq!(halts(client).await, [("a".to_owned(), Halt::Paused)]);
    client.resume_key("q", None, "a").await.unwrap();
    assert_eq!(drain(client).await, "a1 a3");
}

#[tokio::test]
async fn a_failure_during_the_removal_of_an_ordering_halts_no_later_one() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", halting()).await.unwrap();
    enqueue(client, "a1").await;
    let head = claim(client, 1).await;
    bench.execute("begin; select S.remove_limits('q')").await;
    end(client, &head[0], Ending::Failed { error: "gone".into() }).await;
    bench.execute("commit").await;
    assert_eq!(bench.rows("halted_keys").await, 1);
    drain(client).await;
    client.set_limits("q", halting()).await.unwrap();
    assert_eq!(halts(client).await, []);
}

#[tokio::test]
async fn a_halt_outlasts_its_failed_job_and_a_resumption_skips_it() {
    on_both(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        let ids = enqueue(client, "a1").await;
        assert_eq!(drain_failing(client, "a1").await, "a1");
        enqueue(client, "a2").await;
        assert_eq!(drain(client).await, "");
        assert!(client.resume_key("q", None, "a").await.unwrap());
        assert!(!client.resume_key("q", None, "a").await.unwrap());
        assert_eq!(drain(client).await, "a2");

        client.retry(ids[0]).await.unwrap();
        enqueue(client, "a3").await;
        assert_eq!(drain_failing(client, "a1").await, "a1");
        client.jobs(Selection::ids([ids[0]])).discard().await.unwrap();
        assert_eq!(drain(client).await, "");
        assert!(client.resume_key("q", None, "a").await.unwrap());
        assert_eq!(drain(client).await, "a3");
    })
    .await;
}

#[tokio::test]
async fn a_cancelled_or_expired_head_halts_nothing() {
    on_both_as_owner(async |client| {
        client.set_limits("q", halting()).await.unwrap();
        let ids =
            client.enqueue_many([job("a1"), job("a2").expires_in(HOUR), job("a3")]).await.unwrap();
        claim(client, 0).await;
        client.cancel(&ids[..1], HOUR).await.unwrap();
        testing::advance(client, 2 * HOUR).await.unwrap();
        assert_eq!(drain(client).await, "a2 a3");
        assert_eq!(client.counts("q").await.unwrap().cancelled, 2);
        assert_eq!(halts(client).await, []);
    })
    .await;
}

#[tokio::test]
async fn a_pause_is_an_obstacle_before_and_after_a_job_is_parked() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", ordered()).await.unwrap();
    client.pause_key("q", None, "a").await.unwrap();
    let job = enqueue(client, "a1").await[0];
    for _ in 0..2 {
        let obstacles = client.obstacles(&client.load(job).await.unwrap().unwrap()).await.unwrap();
        let paused = awa::Obstacle::Limit(WaitReason::KeyHalted { halt: Halt::Paused });
        assert!(obstacles.contains(&paused), "{obstacles:?}");
        assert_eq!(drain(client).await, "");
    }
}

#[tokio::test]
async fn a_pause_lets_the_head_finish_and_holds_only_its_own_key() {
    on_both(async |client| {
        client.set_limits("q", grouped().order_by_arg("endpoint")).await.unwrap();
        let to =
            |name: &str| Job::new(name, &json!({"tenant": &name[..1], "endpoint": "x"})).queue("q");
        client.enqueue_many(["a1", "a2"].map(to)).await.unwrap();
        let head = claim(client, 9).await;
        client.pause_key("q", "a", "x").await.unwrap();
        client.pause_key("q", "b", "x").await.unwrap();
        complete(client, &head).await;
        client.enqueue_many(["b1", "c1"].map(to)).await.unwrap();
        assert_eq!(drain(client).await, "c1");

        assert!(client.resume_key("q", "b", "x").await.unwrap());
        assert_eq!(drain(client).await, "b1");
        assert!(client.resume_key("q", "a", "x").await.unwrap());
        assert_eq!(drain(client).await, "a2");
    })
    .await;
}

#[tokio::test]
async fn nothing_but_a_resumption_starts_the_jobs_of_a_paused_key() {
    on_both(async |client| {
        client.declare_queue("other", 1).await.unwrap();
        for queue in ["q", "other"] {
            client.set_limits(queue, ordered()).await.unwrap();
        }
        client.pause_key("q", None, "a").await.unwrap();
        enqueue(client, "a1 a2 b1").await;
        let moved =
            client.jobs(Selection::all().queue("q")).move_to(Some("other"), None).await.unwrap();
        assert_eq!(moved.changed(), 1);

        let halted = UserError::HasHaltedKeys { queue: "q".into() };
        assert_eq!(client.remove_limits("q").await.unwrap_err().as_user_error(), Some(&halted));
        let unordered = client.set_limits("q", grouped()).await.unwrap_err();
        assert_eq!(unordered.as_user_error(), Some(&halted));
        assert_eq!(drain(client).await, "");
    })
    .await;
}

#[tokio::test]
async fn a_name_that_could_match_no_key_is_rejected() {
    let bench = Bench::new().await;
    let cases = [
        (Limits::new().running(1), None, "is not ordered"),
        (ordered(), Some("a"), "has no groups"),
        (grouped().order_by_arg("key"), None, "name the key's group too"),
    ];
    for (limits, group, message) in cases {
        bench.client.set_limits("q", limits).await.unwrap();
        let error = bench.client.pause_key("q", group, "a").await.unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
        let error = bench
            .sql
            .execute(&bench.spelled("select S.resume_key('q', 'a', $1)"), &[&group])
            .await
            .unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains(message), "{error:?}");
    }
}
