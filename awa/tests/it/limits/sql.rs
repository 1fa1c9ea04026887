//! The SQL functions for limits.

use super::*;

#[tokio::test]
async fn sql_stores_what_rust_stores() {
    let bench = Bench::new().await;
    let client = &bench.client;
    bench
        .execute(
            "select S.set_limits('q', running => 200, rate => 50, group_by => 'tenant', group_running => 1, group_rate => 9,
                                 group_per => '1 hour', group_burst => 3, order_by => 'key');
             select S.set_group_limit('q', 'a', running => 2), S.pause_group('q', 'b');
             select S.enqueue('q', 'b1', '{\"tenant\": \"b\"}')",
        )
        .await;
    let each = Limit::running(1).and_rate(Rate::per_hour(9).burst(3));
    let limits =
        grouped().running(200).rate(Rate::per_second(50)).each_group(each).order_by_arg("key");
    assert_eq!(client.limited_queues().await.unwrap()[0].limits, Some(limits));
    assert_eq!(drain(client).await, "");
    let groups = client.list_groups("q", 9).await.unwrap();
    let groups = Vec::from_iter(
        groups.iter().map(|it| (it.name.as_str(), it.waiting, it.limit, it.paused_until)),
    );
    assert_eq!(
        groups,
        [("b", 1, Limit::default(), Some(awa::Instant::LAST)), ("a", 0, Limit::running(2), None)]
    );
    assert_eq!(
        bench
            .number("select count(*) from S.live_jobs where state = 'available' and run_at < now()")
            .await,
        1
    );
    assert_eq!(bench.number("select available from S.counts('q')").await, 1);
    for call in ["remove_limits('q')", "set_limits('q', group_by => 'region')"] {
        let script = bench.spelled(&format!("select S.{call}"));
        let error = bench.sql.batch_execute(&script).await.unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains("paused groups"), "{error:?}");
    }
    assert_eq!(bench.number("select S.resume_group('q', 'b')::int::bigint").await, 1);
    assert_eq!(drain(client).await, "b1");
}

#[tokio::test]
async fn invalid_calls_say_what_is_wrong() {
    let bench = Bench::new().await;
    for (call, says) in [
        ("set_limits('q')", "no limit, group or ordering is given"),
        ("set_limits(null, 1)", "queue must not be null"),
        ("set_limits('typo', 1)", "is not declared"),
        ("set_limits('q', -1)", "running is -1"),
        ("set_limits('q', burst => 2)", "burst needs a rate"),
        ("set_limits('q', rate => 2, per => '0 s')", "per is 00:00:00"),
        ("set_limits('q', group_by => 't', group_rate => 0)", "group_rate is 0"),
        ("set_limits('q', 1, group_running => 1)", "needs an argument to group by"),
        ("set_limits('q', order_by => '')", "order_by must be the name of an argument"),
        ("pause_group('q', 'a')", "has no groups"),
        ("resume_group('q', null)", "group_name must not be null"),
    ] {
        let error = bench
            .sql
            .batch_execute(&format!("select \"{}\".{call}", bench.schema))
            .await
            .unwrap_err();
        let error = error.as_db_error().unwrap();
        assert!(
            error.code().code() == "22023" && error.message().contains(says),
            "{call}: {error}"
        );
    }
    assert_eq!(bench.client.limited_queues().await.unwrap(), []);
}
