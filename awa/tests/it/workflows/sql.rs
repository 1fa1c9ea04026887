//! The SQL functions, called by a role that can only enqueue.

use awa::tokio_postgres::{self, error::SqlState};
use awa::{Access, PromiseOutcome};

use super::*;
use crate::common::{as_role, grant, make_role};

async fn session(bench: &Bench, access: Access) -> tokio_postgres::Client {
    let role = format!("awa tests promises {access:?}");
    make_role(&bench.sql, &role).await;
    grant(&bench.sql, &bench.schema, &role, access).await;
    awa::connect(&*as_role(&bench.url, &role)).await.unwrap()
}

#[tokio::test]
async fn a_producer_builds_a_workflow_and_reads_its_results() {
    let bench = Bench::new().await;
    let producer = session(&bench, Access::Producer).await;
    let text = async |query: &str| -> String {
        producer
            .query_one(&bench.spelled(&format!("select ({query})::text")), &[])
            .await
            .unwrap()
            .get(0)
    };
    let members = r#"[{"queue": "q", "kind": "good", "tags": ["t"]},
        {"queue": "q", "kind": "bad", "on_failure": {"queue": "q", "kind": "hook", "on_cancel": true}}]"#;
    let both =
        text(&format!(r#"S.batch('{members}', '{{"queue": "q", "kind": "report"}}')"#)).await;
    let (batch, report) = both.trim_matches(['(', ')']).split_once(',').unwrap();
    let order =
        text(&format!(r#"S.track('{{"queue": "q", "kind": "order"}}', after => '{{{report}}}')"#))
            .await;
    assert_eq!(text(&format!("S.result('{order}')")).await, "(pending,,)");
    let handler = async |attempt: Attempt| match attempt.kind() {
        "order" => Ok(attempt.set_result(&attempt.signal("paid").await?.wait::<u32>(DAY).await?)?),
        _ => by_kind(attempt).await,
    };
    let ran = drain(&bench.client, handler).await;
    assert_eq!(
        Vec::from_iter(ran.iter().map(|row| &row.kind)),
        ["good", "bad", "hook", "report", "order"]
    );
    assert_eq!(text(&format!("S.batch_progress('{batch}')")).await, "(0,1,1,0)");
    assert_eq!(
        bench.number("select count(*) from S.live_jobs where state = 'waiting_external'").await,
        1
    );

    let token = token(&bench.client, ran[4].job).await;
    for (token, expected) in
        [("nonsense", "unknown_token"), (&token, "accepted"), (&token, "duplicate")]
    {
        assert_eq!(text(&format!("S.signal('{token}', '7')")).await, expected);
    }
    drain(&bench.client, handler).await;
    assert_eq!(text(&format!("S.result('{order}')")).await, "(completed,7,)");

    let reader = session(&bench, Access::Reader).await;
    for (session, denied) in [
        (&producer, "select * from S.promises"),
        (&producer, "select S.cancel_batch('x')"),
        (&producer, "select S.settle_jobs('{1}', '{1}', '{completed}', '{1}')"),
        (&reader, "select S.signal('x')"),
        (&reader, "select S.track('{}')"),
    ] {
        let error = session.batch_execute(&bench.spelled(denied)).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE), "{denied}");
    }
}

#[tokio::test]
async fn bad_input_gets_a_clear_error_and_stores_nothing() {
    let bench = Bench::new().await;
    for (call, words) in [
        ("track('[]')", "must be a JSON object"),
        (r#"track('{"queue": "q"}')"#, "kind must not be null"),
        (r#"track('{"queue": "q", "kind": "k", "key": "a"}')"#, r#"cannot have the field "key""#),
        (r#"track('{"queue": "q", "kind": "k"}', '{job_1}')"#, "no tracked job or batch"),
        (
            r#"track('{"queue": "q", "kind": "k", "run_at": "2100-01-01"}', '{job_1}')"#,
            r#"field "run_at""#,
        ),
        (
            r#"track('{"queue": "q", "kind": "k", "on_failure": {"queue": "x", "kind": "h"}}')"#,
            "not declared",
        ),
        (
            r#"batch('[{"queue": "q", "kind": "k"}, {"queue": "q", "kind": "k", "priority": 9}]')"#,
            "priority",
        ),
        ("batch('{}')", "must be a JSON array"),
        ("signal('x', to_jsonb(repeat('x', 70000)))", "at most 65536"),
        ("signal(null)", "must not be null"),
        ("result('x')", "no tracked job or batch"),
        ("batch_progress('x')", "no batch"),
        ("cancel_batch('x')", "no batch"),
    ] {
        let error =
            bench.sql.batch_execute(&bench.spelled(&format!("select S.{call}"))).await.unwrap_err();
        let error = error.as_db_error().unwrap();
        assert!(
            *error.code() == SqlState::INVALID_PARAMETER_VALUE && error.message().contains(words),
            "{call}: {error}"
        );
    }
    assert_eq!(
        bench.number("select (select count(*) from S.live_jobs) + count(*) from S.promises").await,
        0
    );
}

#[tokio::test]
async fn a_producer_waits_for_the_new_outcome_of_a_retried_job_or_batch() {
    let bench = Bench::new().await;
    let role = "awa tests waiting producer";
    make_role(&bench.sql, role).await;
    grant(&bench.sql, &bench.schema, role, Access::Producer).await;
    let producer =
        Client::connect(&*as_role(&bench.url, role), bench.schema.as_str()).await.unwrap();
    let single = producer.track(job("bad")).await.unwrap();
    let batch = producer.batch([job("bad")]).on_success(job("report")).await.unwrap();
    let failed = Vec::from_iter(drain(&bench.client, by_kind).await.iter().map(|row| row.job));
    let assert_outcomes = async |read, awaited| {
        for tracked in [&single, &producer.tracked(batch.handle())] {
            assert_eq!(tracked.wait(Duration::ZERO).await.unwrap().outcome(), awaited);
            assert_eq!(tracked.status().await.unwrap().outcome(), Some(read));
        }
    };
    assert_outcomes(PromiseOutcome::Failed, Some(PromiseOutcome::Failed)).await;
    for job in &failed {
        bench.execute(&format!("select S.retry({job})")).await;
    }
    assert_outcomes(PromiseOutcome::Failed, None).await;
    drain(&bench.client, async |_| Err(Failure::snooze(HOUR))).await;
    assert_eq!(bench.number("select count(*) from S.requests").await, 0);
    assert_outcomes(PromiseOutcome::Failed, None).await;
    testing::advance(&bench.client, HOUR).await.unwrap();
    drain(&bench.client, succeed).await;
    assert_outcomes(PromiseOutcome::Completed, Some(PromiseOutcome::Completed)).await;
}
