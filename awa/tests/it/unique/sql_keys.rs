//! Unique keys, turns, deadlines and tokens from SQL: the same as from the library.

use std::time::Duration;

use awa::engine::limits;
use awa::tokio_postgres::error::SqlState;
use awa::{Access, EnqueueOutcome, Job, JobId, Until, UserError};
use serde_json::json;

use crate::common;
use crate::common::{Bench, as_role, connect_to, job};

const MINUTE: Duration = Duration::from_secs(60);

fn keyed(until: Until) -> Job {
    job(1).key("a").unique(until)
}

/// The job that was enqueued, and its key.
const STORED: &str = "
    select concat_ws(' ', j.kind, j.args, j.max_attempts, j.lane_id, j.payload, j.is_later, coalesce(j.unique_key, ''),
                     coalesce(j.unique_states, 0), k.key, k.until, k.free_at, k.lane_id,
                     k.job_id = j.job_id, k.digest, k.jobs = array[j.job_id])
      from (select job_id, lane_id, kind, args, max_attempts, payload, unique_key, unique_states, false as is_later from S.ready_entries
             union all
            select job_id, lane_id, kind, args, max_attempts, payload, unique_key, unique_states, true from S.deferred_jobs) as j
      left join S.job_keys k on true
     order by k.key";

async fn stored(bench: &Bench) -> Vec<String> {
    let rows = bench.texts(STORED).await;
    let has_period = bench
        .number("select count(*) from S.job_keys where isfinite(free_at) and jobs is null")
        .await
        > 0;
    assert_eq!(rows.len(), 1 + usize::from(has_period));
    rows
}

/// The outcome of a call of an SQL function, or its error.
async fn call(bench: &Bench, call: &str) -> Result<(JobId, String), (SqlState, String)> {
    let text = bench.spelled(&format!("select job_id, outcome from S.{call}"));
    let row = bench.sql.query_one(&text, &[]).await.map_err(|error| {
        let error = error.as_db_error().unwrap();
        (error.code().clone(), error.message().to_owned())
    })?;
    Ok((JobId(row.get(0)), row.get(1)))
}

/// Each job is stored alike, whether SQL or the library enqueues it: so a worker honours its turn and its deadline.
#[tokio::test]
async fn sql_and_the_library_store_the_same() {
    let bench = Bench::new().await;
    let century = Until::For(limits::DELAY_MAX);
    let tagged = || job(1).metadata("n", json!(1.5)).tag("red");
    let later = || keyed(Until::InTurn).run_in(MINUTE);
    for (from_sql, job) in [
        ("enqueue_job('q', 'k', '1')", job(1)),
        ("enqueue_job('q', 'k', '1', key => 'a')", job(1).key("a")),
        ("enqueue_job('q', 'k', '1', 'a', 'started')", keyed(Until::Started)),
        ("enqueue_job('q', 'k', '1', 'a', 'in_turn')", keyed(Until::InTurn)),
        ("enqueue_job('q', 'k', '1', 'a', 'replaced')", keyed(Until::Replaced)),
        ("enqueue_job('q', 'k', '1', 'a', 'done')", keyed(Until::Done)),
        ("enqueue_job('q', 'k', '1', 'a', 'forever')", keyed(Until::Forever)),
        ("enqueue_job('q', 'k', '1', 'a', 'period', interval '1 s' * 3155760000)", keyed(century)),
        ("enqueue_job('q', 'k', '1', deadline => '1 min')", job(1).deadline(MINUTE)),
        (
            "enqueue_job('q', 'k', '1', 'a', 'replaced', deadline => '0.001 s', metadata => '{\"n\": 1.5}', tags => '{red}')",
            tagged().key("a").unique(Until::Replaced).deadline(limits::DEADLINE_MIN),
        ),
        ("enqueue_job('q', 'k', '1', 'a', 'in_turn', run_at => now() + interval '1 min')", later()),
    ] {
        bench.execute("begin").await;
        bench.client.enqueue_many(vec![job]).tx(&bench.sql).await.unwrap();
        let expected = stored(&bench).await;
        bench.execute("rollback; begin").await;
        assert_eq!(call(&bench, from_sql).await.unwrap().1, "new", "{from_sql}");
        assert_eq!(stored(&bench).await, expected, "{from_sql}");
        bench.execute("rollback").await;
    }
    // The words of the other function are the same.
    let turn = "select (select j.payload ->> 'turn' from S.ready_entries j where j.job_id = e.job_id) is null
                  from S.enqueue_keyed(queue => 'q', kind => 'k', key => 'a', until => 'in_turn') as e";
    bench.sql.query_one(&bench.spelled(turn), &[]).await.unwrap();
    let marked =
        "select count(*) from S.ready_entries where payload -> 'turn' ->> 'replaced' = 'false'";
    assert_eq!(bench.number(marked).await, 1);
}

/// A call is repeated with its token from the other language, before and after its job has ended: the job exists once.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_token_is_the_same_in_both_languages() {
    let bench = Bench::new().await;
    let args = json!({"b": [1, {"d": null, "c": 2.5}, []], "a": "ä\n\"\u{1f}", "ab": {}, "": -7});
    let job = || Job::new("k", &args).queue("q");
    let told = |job| Ok((job, "repeated".to_owned()));
    let literal = args.to_string().replace('\'', "''");
    for (number, key) in [None, Some("a")].into_iter().enumerate() {
        let job = || key.map_or_else(job, |key| job().key(key));
        let in_sql = |token: &str| {
            let key = key.map_or(String::new(), |key| format!(", key => '{key}'"));
            format!("enqueue_once('{token} {number}', 'q', 'k', '{literal}'{key})")
        };
        let first = bench.client.enqueue_once(&format!("rust {number}"), vec![job()]).await;
        let first = first.unwrap()[0].id();
        assert_eq!(call(&bench, &in_sql("rust")).await, told(first));
        bench.complete(1).await;
        assert_eq!(call(&bench, &in_sql("rust")).await, told(first));

        let (first, outcome) = call(&bench, &in_sql("sql")).await.unwrap();
        assert_eq!(outcome, "new");
        let again = bench.client.enqueue_once(&format!("sql {number}"), vec![job()]).await;
        assert_eq!(again.unwrap(), [EnqueueOutcome::Repeated(first)]);
        bench.complete(1).await;
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 4);
    let other = "enqueue_once('rust 0', 'q', 'k', '1')";
    let reused = (SqlState::INVALID_PARAMETER_VALUE, UserError::TokenReused.to_string());
    assert_eq!(call(&bench, other).await, Err(reused));

    // It lasts as long as the library's, and a job that has the key is told, too.
    let holder = call(&bench, "enqueue_job('q', 'k', key => 'b')").await.unwrap().0;
    let by_key = "enqueue_once('by key', 'q', 'k', key => 'b')";
    assert_eq!(call(&bench, by_key).await, Ok((holder, "exists".to_owned())));
    assert_eq!(call(&bench, by_key).await, told(holder));
    let left =
        "select extract(epoch from max(free_at) - now()) from S.job_keys where jobs is not null";
    let left = bench.number(left).await.unsigned_abs();
    assert!((1..=limits::TOKEN_LASTS.as_secs()).contains(&left), "{left}");
    bench.execute("update S.job_keys set free_at = now() where jobs is not null").await;
    assert_eq!(call(&bench, other).await.unwrap().1, "new");
}

/// Arguments are refused as the library refuses them, and the bounds are the library's.
#[tokio::test]
async fn sql_refuses_the_same() {
    let bench = Bench::new().await;
    let long = "x".repeat(limits::KEY_BYTES_MAX + 1);
    let until = "until must be started, in_turn, replaced, done, period or forever";
    let century = limits::DELAY_MAX.as_secs();
    for (arguments, wrong) in [
        ("enqueue_once(null, 'q', 'k')".to_owned(), "token must not be null"),
        ("enqueue_once('', 'q', 'k')".to_owned(), "token must not be empty"),
        ("enqueue_once(E'a\\nb', 'q', 'k')".to_owned(), "token holds a control character"),
        (
            format!("enqueue_once('{long}', 'q', 'k')"),
            "token is 1001 bytes long; at most 1000 are allowed",
        ),
        (
            format!("enqueue_job('q', 'k', key => '{long}')"),
            "key is 1001 bytes long; at most 1000 are allowed",
        ),
        ("enqueue_job('q', null, key => 'a')".to_owned(), "kind must not be null"),
        ("enqueue_job('q', 'k', key => 'a', until => 'noon')".to_owned(), until),
        (
            "enqueue_job('q', 'k', until => 'in_turn')".to_owned(),
            "until says how long a key is held: give a key, too",
        ),
        (
            "enqueue_job('q', 'k', deadline => '0.0009 s')".to_owned(),
            "deadline is 00:00:00.0009; it must lie between a millisecond and a century",
        ),
        (
            format!("enqueue_job('q', 'k', deadline => interval '1 s' * {century} + '1 us')"),
            "deadline is 876600:00:00.000001; it must lie between a millisecond and a century",
        ),
        (
            "enqueue_once('t', 'nowhere', 'k')".to_owned(),
            "queue \"nowhere\" is not declared in this schema: run `awa declare-queue 'nowhere'`, or call Client::declare_queue",
        ),
    ] {
        let (code, message) = call(&bench, &arguments).await.unwrap_err();
        assert_eq!((code, &*message), (SqlState::INVALID_PARAMETER_VALUE, wrong), "{arguments}");
    }
    assert_eq!(bench.rows("job_keys").await, 0);
    let last = format!("enqueue_job('q', 'k', deadline => interval '1 s' * {century})");
    call(&bench, &last).await.unwrap();
    let deep = limits::ARGS_DEPTH_MAX;
    let deep =
        format!("enqueue_once('t', 'q', 'k', (repeat('[', {deep}) || repeat(']', {deep}))::jsonb)");
    call(&bench, &deep).await.unwrap();
    bench.execute("begin isolation level repeatable read").await;
    let (code, message) = call(&bench, "enqueue_once('u', 'q', 'k')").await.unwrap_err();
    assert_eq!(code, SqlState::ACTIVE_SQL_TRANSACTION);
    assert!(message.starts_with("an enqueue with a token needs a read committed"), "{message}");
    bench.execute("rollback").await;
}

#[tokio::test]
async fn an_invalid_job_is_rejected_although_its_key_is_held() {
    let bench = Bench::new().await;
    for key in ["key => 'a'", "key => 'b', until => 'period', period => '90 years'"] {
        call(&bench, &format!("enqueue_job('q', 'k', {key})")).await.unwrap();
        let invalid = format!("enqueue_job('q', 'k', {key}, max_attempts => 0)");
        let (_, message) = call(&bench, &invalid).await.unwrap_err();
        assert!(message.starts_with("max_attempts is 0"), "{message}");
    }
}

/// A role that may only enqueue uses all of it. Two calls with one token or key wait for one another, and the error of one that waited
/// in vain says for what.
#[tokio::test(flavor = "multi_thread")]
async fn producers_wait_for_one_another_in_sql() {
    let bench = Bench::new().await;
    let role = "awa tests sql producer";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, Access::Producer).await;
    let producer = awa::connect(&*as_role(&bench.url, role)).await.unwrap();
    let once = "select job_id, outcome
                  from S.enqueue_once('t', 'q', 'k', '1', 'a', 'in_turn', deadline => '1 min')";
    let once = bench.spelled(once);
    producer.batch_execute("begin").await.unwrap();
    let job: i64 = producer.query_one(&once, &[]).await.unwrap().get(0);

    let key = "select S.take_keys(array[sha256(convert_to('k' || chr(10) || 'a', 'UTF8'))], 50)";
    let busy = bench.sql.query(&bench.spelled(key), &[]).await.unwrap_err();
    let busy = busy.as_db_error().unwrap();
    assert_eq!(busy.code(), &SqlState::LOCK_NOT_AVAILABLE);
    assert!(
        busy.where_().unwrap().contains("another transaction that enqueues the same unique key")
    );

    let other = connect_to(&bench).await;
    let commits = async {
        bench.blocked(1).await;
        producer.batch_execute("commit").await.unwrap();
    };
    let (late, ()) = tokio::join!(other.query_one(&once, &[]), commits);
    let late = late.unwrap();
    assert_eq!((late.get::<_, i64>(0), late.get::<_, &str>(1)), (job, "repeated"));
}

/// Roles that may call `enqueue` still may when its successor calls functions that are new, and that the database grants to nobody.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_that_are_called_are_granted_like_their_callers() {
    let bench = Bench::new().await;
    let role = "awa tests sql caller";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, Access::Producer).await;
    let as_before = "alter default privileges revoke execute on functions from public;
                     drop function S.enqueue_once, S.enqueue_job, S.insert_job, S.digest_text;
                     drop table S.time_reports, S.schema_home, S.retentions, S.history_marker, S.prune_yields, S.truncations, S.activations,
                                S.promises, S.messages, S.needs, S.watches, S.wake_ups, S.failure_hooks, S.activity_samples,
                        S.queue_limits, S.group_limits, S.group_pauses, S.halted_keys, S.flow_queues, S.flow_groups, S.flow_orders, S.flow_attempts cascade;
                     drop sequence S.truncations_seq, S.notify_seq;
                     delete from S.schema_migrations where version > 42;
                     revoke insert (unique_key, unique_states) on S.ready_entries, S.deferred_jobs from \"awa tests sql caller\";
                     create or replace function S.functions_version() returns int language sql as 'select 4'";
    bench.execute(as_before).await;
    awa::migrate(&*bench.url, &bench.schema).await.unwrap();
    let producer = awa::connect(&*as_role(&bench.url, role)).await.unwrap();
    for call in ["S.enqueue('q', 'k')", "S.enqueue_keyed('q', 'k', 'a')"] {
        producer.query_one(&bench.spelled(&format!("select {call}")), &[]).await.unwrap();
    }
}
