//! Which jobs a limited claim takes.

use super::*;

#[tokio::test]
#[ignore = "slow tier"]
async fn concurrency_is_bounded_across_priorities_and_shards() {
    on_both(async |client| {
        client.declare_queue("q", 2).await.unwrap();
        client.set_limits("q", Limits::new().running(2)).await.unwrap();
        let jobs = [job("low").priority(4), job("a"), job("b").shard(1), job("high").priority(1)];
        let ids = client.enqueue_many(jobs).await.unwrap();
        let first = claim(client, 9).await;
        assert_eq!(
            (names(&first), names(&claim(client, 9).await)),
            ("a high".into(), String::new())
        );
        assert_eq!(reason(client, ids[0]).await, "the queue is at its limit of 2 running");
        complete(client, &first[..1]).await;
        assert_eq!(names(&claim(client, 9).await), "b");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn groups_take_turns() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        enqueue(client, "a1 a2 a3 a4 a5 b1 b2 c1").await;
        assert_eq!(drain(client).await, "a1 b1 c1 a2 b2 a3 a4 a5");
        enqueue(client, "a1 a2 a3 a4 a5 b1 b2 c1").await;
        assert_eq!(names(&claim(client, 6).await), "a1 a2 a3 b1 b2 c1");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn more_groups_than_a_claim_reads_still_take_turns() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        let round = |n| {
            (0..30)
                .map(move |tenant| Job::new(&format!("{n}"), &json!({"tenant": tenant})).queue("q"))
        };
        client.enqueue_many(round(1).chain(round(2))).await.unwrap();
        assert_eq!(drain(client).await, [["1"; 30], ["2"; 30]].concat().join(" "));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_low_priority_is_not_starved_within_its_group() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        client.enqueue(job("a_low").priority(4)).await.unwrap();
        enqueue(client, "a a a a a a a a a").await;
        assert_eq!(drain(client).await, "a a a a a a a a_low a a");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_override_replaces_only_the_parts_that_it_names() {
    on_both(async |client| {
        let each = Limit::running(1).and_rate(Rate::per_hour(1).burst(3));
        client.set_limits("q", grouped().each_group(each)).await.unwrap();
        client.set_group_limit("q", "b", Limit::running(9)).await.unwrap();
        let ids = enqueue(client, "a1 a2 b1 b2 b3 b4").await;
        assert_eq!(names(&claim(client, 9).await), "a1 b1 b2 b3");
        assert_eq!(reason(client, ids[1]).await, "group \"a\" is at its limit of 1 running");
        assert_eq!(reason(client, ids[5]).await, "group \"b\" is limited to 1/h (burst 3)");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_rate_counts_retries_and_waiting_uses_no_attempt() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().rate(Rate::per_hour(2).burst(2))).await.unwrap();
        enqueue(client, "a b c").await;
        let fails_once = |attempt: Attempt| async move {
            let fails = attempt.kind() == "a" && attempt.number() == 1;
            if fails { Err(Failure::retry_after("no", Duration::ZERO)) } else { Ok(()) }
        };
        let mut rounds = Vec::new();
        for minutes in [0, 29, 2, 30] {
            testing::advance(client, Duration::from_secs(60 * minutes)).await.unwrap();
            let rows = testing::drain(worker(client, fails_once)).await.unwrap();
            rounds.push(
                Vec::from_iter(rows.iter().map(|row| format!("{}{}", row.kind, row.attempt.0)))
                    .join(" "),
            );
        }
        assert_eq!(rounds, ["a1 b1", "", "c1", "a2"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_handler_pauses_its_group_even_on_its_last_attempt() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        client.enqueue(job("a1").max_attempts(1)).await.unwrap();
        let ids = enqueue(client, "a2 b1 b2").await;
        let throttled = |attempt: Attempt| async move {
            if attempt.kind() == "a1" {
                Err(Failure::retry_after("429", HOUR).for_group())
            } else {
                Ok(())
            }
        };
        assert_eq!(kinds(&testing::drain(worker(client, throttled)).await.unwrap()), "a1 b1 b2");
        assert!(reason(client, ids[0]).await.starts_with("group \"a\" is paused until 20"));
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(drain(client).await, "a2");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn odd_arguments_never_block_the_queue() {
    on_both(async |client| {
        client
            .set_limits("q", grouped().each_group(Limit::running(1)).order_by_arg("key"))
            .await
            .unwrap();
        let huge = |end: &str| json!(format!("{}{end}", "é".repeat(300_000)));
        let values = [
            json!(42),
            json!("42"),
            json!([1]),
            json!({"a": true}),
            huge("a"),
            huge("a"),
            huge("b"),
            json!("\n'"),
        ];
        let args = values.iter().map(|value| json!({"tenant": value, "key": value}));
        let args =
            args.chain([json!({"tenant": null}), json!({}), json!("text"), json!([]), Value::Null]);
        client.enqueue_many(args.map(|args| Job::new("odd", &args).queue("q"))).await.unwrap();
        let first = claim(client, 99).await;
        let groups = client.list_groups("q", 3).await.unwrap();
        assert_eq!((first.len(), groups[0].name.as_str(), groups[0].waiting), (7, "", 4));
        assert_eq!((groups[1].name.as_str(), groups[1].waiting, groups[2].waiting), ("42", 1, 1));
        complete(client, &first).await;
        assert_eq!(drain(client).await.split(' ').count(), 6);
    })
    .await;
}

/// H87
#[tokio::test]
#[ignore = "slow tier"]
async fn an_unreadable_job_fails_alone() {
    let bench = Bench::new().await;
    bench.client.set_limits("q", ordered()).await.unwrap();
    let ids = enqueue(&bench.client, "a1 a2 a3").await;
    bench.execute("update S.ready_entries set attempt = 32767 where kind = 'a2'").await;
    assert_eq!(drain(&bench.client).await, "a1 a3");
    assert_eq!(bench.client.load(ids[1]).await.unwrap().unwrap().state, JobState::Failed);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn idle_groups_are_forgotten_but_not_their_rate_and_an_idle_claim_writes_nothing() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", grouped()).await.unwrap();
    client.set_group_limit("q", "a", Limit::rate(Rate::per_hour(1))).await.unwrap();
    enqueue(client, "a1 b1").await;
    assert_eq!(drain(client).await, "a1 b1");
    for groups in [1, 0] {
        testing::advance(client, HOUR * 2 / 3).await.unwrap();
        claim(client, 1).await;
        assert_eq!(bench.number("select count(*) from S.flow_groups").await, groups);
    }
    let revision = bench.number("select revision from S.flow_queues").await;
    testing::advance(client, HOUR).await.unwrap();
    claim(client, 1).await;
    assert_eq!(bench.number("select revision from S.flow_queues").await, revision);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_clock_that_is_set_back_does_not_stall_a_rate() {
    let bench = Bench::new().await;
    bench.client.set_limits("q", Limits::new().rate(Rate::per_hour(1))).await.unwrap();
    enqueue(&bench.client, "a1 a2").await;
    assert_eq!(drain(&bench.client).await, "a1");
    bench.execute("update S.flow_queues set read_at = read_at + interval '1 day'").await;
    assert_eq!(drain(&bench.client).await, "");
    testing::advance(&bench.client, HOUR).await.unwrap();
    assert_eq!(drain(&bench.client).await, "a2");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_job_that_repeats_a_parked_jobs_id_does_not_block_the_queue() {
    let bench = Bench::new().await;
    bench.client.set_limits("q", grouped()).await.unwrap();
    let first = enqueue(&bench.client, "a1").await[0];
    claim(&bench.client, 0).await;
    enqueue(&bench.client, "a2").await;
    bench
        .execute(&format!("update S.ready_entries set moved_job_id = {first} where kind = 'a2'"))
        .await;
    assert_eq!(drain(&bench.client).await, "a1 a2");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn groups_whose_jobs_were_cancelled_do_not_hide_a_later_one() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        let jobs = (0..400).map(|tenant| Job::new("gone", &json!({"tenant": tenant})).queue("q"));
        let ids = client.enqueue_many(jobs).await.unwrap();
        enqueue(client, "a1").await;
        claim(client, 0).await;
        client.cancel(&ids, HOUR).await.unwrap();
        let (jobs, claims) = claim_from(client, "q", 1).await;
        assert_eq!((names(&jobs).as_str(), claims), ("a1", 1));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_jobs_that_could_be_overtaken_are_parked() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parked =
        async || bench.texts("select kind from S.deferred_jobs order by job_id").await.join(" ");
    client.set_limits("q", Limits::new().running(2)).await.unwrap();
    enqueue(client, "a1 a2 a3 b1 b2").await;
    let first = claim(client, 9).await;
    assert_eq!((names(&first), parked().await), ("a1 a2".into(), String::new()));
    let groups = client.list_groups("q", 9).await.unwrap();
    assert_eq!(Vec::from_iter(groups.iter().map(|it| (it.waiting, it.running))), [(3, 2)]);
    complete(client, &first).await;
    client.set_limits("q", ordered()).await.unwrap();
    assert_eq!((names(&claim(client, 9).await), parked().await), ("a3 b1".into(), "b2".into()));
    assert_eq!(bench.number("select count(*) from S.ready_entries").await, 5, "a job was copied");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_backlog_in_the_lanes_keeps_its_priorities_and_starves_none() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().running(1)).await.unwrap();
        client.enqueue_many([job("x").priority(4), job("y").priority(4)]).await.unwrap();
        enqueue(client, "a b c d e f g h").await;
        client.enqueue(job("first").priority(1)).await.unwrap();
        // One window serves all claims, as in a worker.
        let (mut window, mut started) = (Window::default(), Vec::new());
        for _ in 0..12 {
            let next = ClaimLimited::new(QueueName::new("q").unwrap(), window, 4, None).unwrap();
            let outcome = client.run(next.checking_all()).await.unwrap().unwrap();
            let LimitedOutcome::Claimed(claim) = outcome else { panic!("{outcome:?}") };
            complete(client, &claim.jobs).await;
            window = claim.window;
            started.extend(claim.jobs);
        }
        assert_eq!(names(&started), "first a b c d e f x g h y");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn fairness_by_running_jobs_gives_a_fast_group_its_share_beside_many_slow_ones() {
    on_both(async |client| {
        client.set_limits("q", grouped().fair_by(awa::Fairness::Running)).await.unwrap();
        let slow = (0..60).map(|n| Job::new("slow", &json!({"tenant": n % 20})).queue("q"));
        client.enqueue_many(slow).await.unwrap();
        assert_eq!(claim(client, 20).await.len(), 20);
        enqueue(client, "f1 f2 f3 f4").await;
        for expected in ["f1", "f2", "f3"] {
            let fast = claim(client, 1).await;
            assert_eq!(names(&fast), expected);
            complete(client, &fast).await;
        }
        assert_eq!(names(&claim(client, 2).await), "slow f4");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn replaced_jobs_spend_no_rate() {
    on_both(async |client| {
        let rate = Rate::per_hour(1);
        client.set_limits("q", grouped().rate(rate).each_group(Limit::rate(rate))).await.unwrap();
        for _ in 0..3 {
            client.enqueue(job("a1").key("document").unique(awa::Until::Replaced)).await.unwrap();
        }
        enqueue(client, "a4").await;
        let rows = testing::drain(worker(client, |_| async { Ok(()) })).await.unwrap();
        let states = Vec::from_iter(rows.iter().map(|row| format!("{} {}", row.kind, row.state)));
        assert_eq!(states, ["a1 cancelled", "a1 cancelled", "a1 completed"]);
    })
    .await;
}
