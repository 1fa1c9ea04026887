//! Jobs with the same ordering key.

use awa::Selection;

use super::*;

#[tokio::test]
#[ignore = "slow tier"]
async fn a_key_runs_in_enqueue_order_whatever_the_priority_and_shard() {
    on_both(async |client| {
        client.declare_queue("q", 2).await.unwrap();
        client.set_limits("q", ordered()).await.unwrap();
        let unordered = || Job::new("free", &json!({})).queue("q");
        let jobs = [
            job("a1").priority(4).shard(1),
            job("a2").priority(1),
            job("b1"),
            unordered(),
            unordered(),
        ];
        let ids = client.enqueue_many(jobs).await.unwrap();
        let first = claim(client, 9).await;
        assert_eq!(names(&first), "a1 b1 free free");
        assert_eq!(
            client.wait_reason(ids[1]).await.unwrap(),
            Some(WaitReason::Behind { head: ids[0] })
        );
        complete(client, &first).await;
        enqueue(client, "a3").await;
        assert_eq!(drain(client).await, "a2 a3");
    })
    .await;
}

#[tokio::test]
async fn a_job_without_the_argument_fails_before_its_handler_and_uses_no_rate() {
    on_both(async |client| {
        let limits = Limits::new().order_by_arg("endpoint").rate(Rate::per_hour(1).burst(2));
        client.set_limits("q", limits).await.unwrap();
        let jobs = [
            Job::new("renamed", &json!({"url": "a"})),
            Job::new("ordered", &json!({"endpoint": "a"})),
            Job::new("free", &json!({"endpoint": null})),
        ];
        client.enqueue_many(jobs.map(|job| job.queue("q"))).await.unwrap();
        let succeeds = |_: Attempt| async { Ok(()) };
        let ended = testing::drain(worker(client, succeeds)).await.unwrap();
        assert_eq!(kinds(&ended), "renamed ordered free");
        let states = Vec::from_iter(ended.iter().map(|job| job.state));
        assert_eq!(states, [JobState::Failed, JobState::Completed, JobState::Completed]);
        assert!(ended[0].payload.as_ref().unwrap().contains("lacks the argument"));
    })
    .await;
}

#[tokio::test]
async fn an_argument_that_would_fail_the_backlog_is_rejected() {
    let client = &testing::client(&["q"]).await.unwrap();
    let job = enqueue(client, "a1").await[0];
    let mistyped = Limits::new().order_by_arg("kye");
    let error = client.set_limits("q", mistyped.clone()).await.unwrap_err();
    assert_eq!(error.as_user_error(), Some(&awa::UserError::LacksOrderingArg { job }));
    assert!(client.limited_queues().await.unwrap().is_empty());
    client.set_limits("q", mistyped.allow_unordered()).await.unwrap();
}

#[tokio::test]
async fn a_declaration_keeps_an_operators_permission_for_unordered_jobs() {
    on_both(async |client| {
        let declared = Limits::new().order_by_arg("endpoint");
        client.declare_limits("q", declared.clone()).await.unwrap();
        client.set_limits("q", declared.clone().allow_unordered()).await.unwrap();
        client.declare_limits("q", declared.running(5)).await.unwrap();
        client.enqueue(Job::new("alert", &json!({})).queue("q")).await.unwrap();
        let succeeds = |_: Attempt| async { Ok(()) };
        let ended = testing::drain(worker(client, succeeds)).await.unwrap();
        assert_eq!(ended[0].state, JobState::Completed);

        client.declare_limits("q", Limits::new().running(5)).await.unwrap();
        let limits = client.limited_queues().await.unwrap().remove(0).limits;
        assert_eq!(limits, Some(Limits::new().running(5)));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_upgrade_allows_unordered_jobs_only_in_queues_that_have_some() {
    let bench = Bench::new().await;
    let path = ["account", "id"];
    for (queue, args, delay) in [
        ("strict", json!({"account": {"id": 7}}), Duration::ZERO),
        ("nulls", json!({"account": null}), Duration::ZERO),
        ("mixed", json!({"account": {}}), Duration::ZERO),
        ("later", json!([]), HOUR),
    ] {
        bench.client.declare_queue(queue, 1).await.unwrap();
        bench.client.set_limits(queue, Limits::new().order_by_path(&path)).await.unwrap();
        bench.client.enqueue(Job::new("k", &args).queue(queue).run_in(delay)).await.unwrap();
    }
    bench.execute("delete from S.schema_migrations where version >= 64").await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    let findings = bench.client.diagnose().await.unwrap().into_iter();
    let named = findings.filter(|finding| finding.problem == awa::Problem::UnorderedAllowed);
    assert_eq!(Vec::from_iter(named.map(|finding| finding.subject)), ["later", "mixed"]);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_head_in_backoff_blocks_its_key_but_uses_no_capacity() {
    on_both(async |client| {
        client.set_limits("q", ordered().running(1)).await.unwrap();
        enqueue(client, "a1 a2 b1").await;
        let retry = Ending::Retry { error: "no".into(), delay: HOUR.into() };
        end(client, &claim(client, 9).await[0], retry).await;
        assert_eq!(drain(client).await, "b1");
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn every_way_out_of_the_queue_lets_the_next_job_run() {
    on_both(async |client| {
        client.declare_queue("other", 1).await.unwrap();
        client.set_limits("q", ordered()).await.unwrap();
        let ids = enqueue(client, "a1 a2 a3 a4 a5 a6 a7").await;
        end(client, &claim(client, 9).await[0], Ending::Failed { error: "no".into() }).await;
        let snooze = || Ending::Snooze { why: None, times: 1, delay: Span::from_secs(3_600) };
        end(client, &claim(client, 9).await[0], snooze()).await;
        assert!(claim(client, 9).await.is_empty());
        // A snoozed head, a parked head and a successor.
        client.cancel(&[ids[1]], Duration::ZERO).await.unwrap();
        claim(client, 0).await;
        client.cancel(&[ids[2]], Duration::ZERO).await.unwrap();
        client.cancel(&[ids[3]], Duration::ZERO).await.unwrap();
        let fifth = claim(client, 9).await;
        assert_eq!(names(&fifth), "a5");
        end(client, &fifth[0], snooze()).await;
        client.jobs(Selection::ids([ids[4]])).move_to(Some("other"), None).await.unwrap();
        client.retry(ids[0]).await.unwrap();
        assert_eq!(drain(client).await, "a6 a7 a1");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_suspended_head_keeps_its_place() {
    on_both(async |client| {
        client.set_limits("q", ordered().running(1)).await.unwrap();
        let ids = enqueue(client, "a1 a2").await;
        let sleeps = |attempt: Attempt| async move { Ok(attempt.sleep("nap", HOUR).await?) };
        assert_eq!(kinds(&testing::drain(worker(client, sleeps)).await.unwrap()), "a1");
        enqueue(client, "b1").await;
        let running = claim(client, 9).await;
        testing::advance(client, HOUR).await.unwrap();
        // It is due and parked, though its watch remains.
        assert_eq!(drain(client).await, "");
        assert_eq!(client.load(ids[0]).await.unwrap().unwrap().state, JobState::Available);
        complete(client, &running).await;
        assert_eq!(drain(client).await, "a1 a2");
    })
    .await;
}

#[tokio::test]
async fn keys_are_scoped_to_their_group() {
    on_both(async |client| {
        client.set_limits("q", grouped().order_by_arg("key")).await.unwrap();
        let jobs = ["a", "b", "a"]
            .map(|tenant| Job::new(tenant, &json!({"tenant": tenant, "key": 1})).queue("q"));
        client.enqueue_many(jobs).await.unwrap();
        assert_eq!(names(&claim(client, 9).await), "a b");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_path_orders_by_a_nested_argument_and_a_dotted_name_does_not() {
    on_both(async |client| {
        let nested = |name| Job::new(name, &json!({"account": {"id": 7}})).queue("q");
        let dotted = |name| Job::new(name, &json!({"account.id": 7})).queue("q");
        client.set_limits("q", Limits::new().order_by_arg("account.id")).await.unwrap();
        assert!(client.missing_limit_args("q").await.unwrap().is_empty());
        client.enqueue_many([nested("n1"), nested("n2")]).await.unwrap();
        assert_eq!(client.missing_limit_args("q").await.unwrap(), [["account.id"]]);
        let limits = Limits::new().order_by_path(&["account", "id"]);
        client.set_limits("q", limits.clone()).await.unwrap();
        assert_eq!(client.limited_queues().await.unwrap()[0].limits, Some(limits));
        client.enqueue_many([dotted("d1"), dotted("d2")]).await.unwrap();
        assert!(client.missing_limit_args("q").await.unwrap().is_empty());
        assert_eq!(names(&claim(client, 9).await), "n1 d1 d2");
    })
    .await;
}

#[tokio::test]
async fn sql_names_a_nested_argument_by_its_path() {
    let bench = Bench::new().await;
    bench.execute("select S.set_limits('q', order_by => S.arg_path('account', 'id'))").await;
    let limits = Limits::new().order_by_path(&["account", "id"]);
    assert_eq!(bench.client.limited_queues().await.unwrap()[0].limits, Some(limits));
}

#[tokio::test]
async fn a_new_job_does_not_wait_for_the_sweep_behind_a_cancelled_head() {
    on_both(async |client| {
        client.set_limits("q", ordered()).await.unwrap();
        let head = enqueue(client, "a1").await;
        claim(client, 0).await;
        client.cancel(&head, HOUR).await.unwrap();
        enqueue(client, "a2").await;
        let next = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 9, None);
        let outcome = client.run(next.unwrap()).await.unwrap().unwrap();
        assert!(
            matches!(&outcome, LimitedOutcome::Claimed(claim) if names(&claim.jobs) == "a2"),
            "{outcome:?}"
        );
    })
    .await;
}

/// No claim sees the head end, and the claim that follows knows nothing of its receipt.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_head_that_is_retried_at_once_joins_the_back() {
    on_both(async |client| {
        client.set_limits("q", ordered()).await.unwrap();
        let jobs = enqueue(client, "a1 a2 b1 b2").await;
        let [failed] = &claim(client, 1).await[..] else { panic!("one job was asked for") };
        end(client, failed, Ending::Failed { error: "no".into() }).await;
        client.cancel(&[jobs[2]], Duration::ZERO).await.unwrap();
        for head in [jobs[0], jobs[2]] {
            assert_eq!(client.retry(head).await.unwrap().retried, [head]);
        }
        client.rotate(awa::engine::Ring::Queue).await.unwrap();
        crate::api::find::prune(client).await;

        let plain = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 8, None);
        let Ok(LimitedOutcome::Claimed(next)) = client.run(plain.unwrap()).await.unwrap() else {
            panic!("not claimed")
        };
        assert_eq!(names(&next.jobs), "a2 b2");
        complete(client, &next.jobs).await;
        assert_eq!(names(&claim(client, 8).await), "a1 b1");
    })
    .await;
}

/// Each job is parked under the other's key before a claim looks at the key that it has left.
#[tokio::test]
#[ignore = "slow tier"]
async fn heads_that_swap_keys_by_a_retry_do_not_wait_for_each_other() {
    on_both(async |client| {
        client.set_limits("q", ordered().running(1)).await.unwrap();
        let jobs = enqueue(client, "x1 a1 b1").await;
        let blocker = claim(client, 1).await;
        for (job, key) in [(jobs[1], "b"), (jobs[2], "a")] {
            client.cancel(&[job], Duration::ZERO).await.unwrap();
            client.jobs(Selection::ids([job])).retry().args(&json!({ "key": key })).await.unwrap();
            let park = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 0, None);
            client.run(park.unwrap()).await.unwrap().unwrap();
        }
        complete(client, &blocker).await;
        let ran = drain(client).await;
        assert!(["a1 b1", "b1 a1"].contains(&ran.as_str()), "{ran}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_move_by_an_exact_argument_leaves_other_keys_alone() {
    on_both(async |client| {
        client.declare_queue("r", 1).await.unwrap();
        for queue in ["q", "r"] {
            client.set_limits(queue, ordered()).await.unwrap();
        }
        enqueue(client, "a1 b1").await;
        claim(client, 0).await;
        let jobs = client.jobs("queue:q tenant=b".parse().unwrap());
        assert_eq!(jobs.move_to(Some("r"), None).await.unwrap().changed(), 1);
        assert_eq!(drain(client).await, "a1");
    })
    .await;
}
