//! The SQL functions.

use super::*;

async fn take(bench: &Bench, arguments: &str) -> (bool, i32) {
    let query = format!(
        "select is_taken, round(extract(epoch from wait) / 3600)::int from S.take_rate('api'{arguments})"
    );
    let row = bench.sql.query_one(&bench.spelled(&query), &[]).await.unwrap();
    (row.get(0), row.get(1))
}

#[tokio::test]
#[ignore = "slow tier"]
async fn sql_and_rust_share_a_rate() {
    let bench = Bench::new().await;
    bench.execute("select S.set_rate('api', 1, per => '1 hour', burst => 3)").await;
    assert_eq!(bench.client.rates().await.unwrap()[0].rate, hourly(3));
    assert_eq!(take(&bench, ", 2").await, (true, 0));
    assert_eq!(ask(&bench.client, 1, 0).await, "start in 0");
    assert_eq!(take(&bench, "").await, (false, 1));
    assert_eq!(take(&bench, ", cost => 2, max_wait => '1 day'").await, (true, 2));
    assert_eq!(bench.number("select S.remove_rate('api')::int::bigint").await, 1);
    assert_eq!(bench.rows("rate_buckets").await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn invalid_calls_are_rejected() {
    let bench = Bench::new().await;
    bench.client.set_rate("api", hourly(3)).await.unwrap();
    for (call, expected) in [
        ("take_rate('other')", "rate \"other\" is not declared"),
        ("take_rate('api', 4)", "a cost of 4 exceeds the burst of rate \"api\", which is 3"),
        ("take_rate('api', -1)", "must not be negative"),
        ("take_rate('api', null)", "must not be null"),
        ("take_rate('api', 1, '-1 s')", "between zero and 366 days"),
        ("set_rate('', 1)", "1 to 200 bytes"),
        ("set_rate('api', null)", "rate must not be null"),
        ("set_rate('api', 0)", "rate is 0"),
        ("set_rate('api', 1, '1 day', 367)", "within 366 days"),
        ("remove_rate(null)", "must not be null"),
    ] {
        let failed = bench.sql.batch_execute(&bench.spelled(&format!("select S.{call}"))).await;
        let error = failed.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert!(error.message().contains(expected), "{call}: {error}");
        assert_eq!(error.code().code(), "22023");
    }
}
