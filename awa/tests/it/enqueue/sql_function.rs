//! The SQL function `enqueue`: the arguments that it refuses, in the library's words, and the jobs
//! that it enqueues.

use awa::tokio_postgres::error::SqlState;
use awa::{JobId, JobState};
use awa_core::ops::Finished;
use awa_core::{Span, limits};

use crate::common;
use crate::common::Bench;

/// Tables that an enqueue could have written to.
const WAYS_IN: &str =
    "(select count(*) from S.ready_entries) + (select count(*) from S.deferred_jobs)";

/// Tables with jobs that the session has locked.
const LOCKED: &str = "select count(*) from pg_locks l join pg_class c on c.oid = l.relation
                       where l.pid = pg_backend_pid() and c.relname like '%entries%'";
const HOUR: Span = Span::from_secs(3600);

/// Arguments, and the error for them.
const REFUSED: &[(&str, &str)] = &[
    ("'q', 'k', priority => 0", "priority is 0; it must lie between 1 and 4"),
    ("'q', 'k', priority => 5", "priority is 5; it must lie between 1 and 4"),
    ("'q', 'k', priority => null", "priority must not be null"),
    ("'q', 'k', max_attempts => 0", "max_attempts is 0; it must lie between 1 and 32767"),
    ("'q', 'k', max_attempts => 32768", "max_attempts is 32768; it must lie between 1 and 32767"),
    ("'q', 'k', max_attempts => null", "max_attempts must not be null"),
    ("'q', ''", "kind must not be empty"),
    ("'q', repeat('k', 201)", "kind is 201 bytes long; at most 200 are allowed"),
    ("'q', repeat('é', 101)", "kind is 202 bytes long; at most 200 are allowed"),
    ("'q', null", "kind must not be null"),
    ("'q', 'k', null", "args must not be null"),
    (
        "'q', 'k', to_jsonb(repeat('x', 16777215))",
        "args is 16777217 bytes long; at most 16777216 are allowed",
    ),
    // Five bytes to send, 400 to read back: it counts as it is read back.
    (
        "'q', 'k', to_jsonb(array_fill(1e399, array[41900]))",
        "args is 16801901 bytes long; at most 16777216 are allowed",
    ),
    (
        "'q', 'k', (repeat('[', 257) || repeat(']', 257))::jsonb",
        "args is nested too deep; at most 256 levels are allowed",
    ),
    (
        "'q', 'k', (repeat('{\"a\": ', 257) || '1' || repeat('}', 257))::jsonb",
        "args is nested too deep; at most 256 levels are allowed",
    ),
    (
        "'q', 'k', '{\"a\": [1, {\"b\": 1e131000}]}'",
        "args holds a number of 131001 characters when written out; at most 400 are allowed",
    ),
    (
        "'q', 'k', metadata => '{\"a\": -1e-398}'",
        "metadata holds a number of 401 characters when written out; at most 400 are allowed",
    ),
    ("'q', 'k', metadata => '[1]'", "metadata must be a JSON object"),
    ("'q', 'k', metadata => 'null'", "metadata must be a JSON object"),
    (
        "'q', 'k', metadata => jsonb_build_object('x', repeat('x', 16777216))",
        "metadata is 16777237 bytes long; at most 16777216 are allowed",
    ),
    (
        "'q', 'k', metadata => (repeat('{\"a\": ', 256) || '1' || repeat('}', 256))::jsonb",
        "metadata is nested too deep; at most 255 levels are allowed",
    ),
    ("'q', 'k', tags => array['a', null]", "tag must not be null"),
    ("'q', 'k', tags => array[null]::text[]", "tag must not be null"),
    ("'q', 'k', tags => array['a', '']", "tag must not be empty"),
    (
        "'q', 'k', tags => array['a', repeat('t', 201), 'b']",
        "tag is 201 bytes long; at most 200 are allowed",
    ),
    ("'q', 'k', tags => array[['a', 'b']]", "tags must have one dimension"),
    (
        "'q', 'k', run_at => 'infinity'",
        "run_at is infinity; it must not be later than the end of the year 9999",
    ),
    (
        "'q', 'k', run_at => '-infinity'",
        "run_at is -infinity; it must not be later than the end of the year 9999",
    ),
    (
        "'q', 'k', run_at => '20000-01-01 00:00:00+00'",
        "run_at is 20000-01-01 00:00:00+00; it must not be later than the end of the year 9999",
    ),
    ("E'a\\nb', 'k'", "queue holds a control character"),
    ("'q', 'k' || chr(155)", "kind holds a control character"),
    ("'q', 'k', tags => array['a', 'b' || chr(8232)]", "tag holds a control character"),
    ("null, 'k'", "queue must not be null"),
    ("'', 'k'", "queue must not be empty"),
    ("repeat('q', 201), 'k'", "queue is 201 bytes long; at most 200 are allowed"),
    (
        "'nowhere', 'k'",
        "queue \"nowhere\" is not declared in this schema: run `awa declare-queue 'nowhere'`, or call Client::declare_queue",
    ),
    (
        "'q', 'k', shard => 1",
        "shard 1 of queue \"q\" is not declared: run `awa declare-queue 'q' --shards 2`, or call Client::declare_queue",
    ),
    ("'q', 'k', shard => 64", "shard is 64; it must lie between 0 and 63"),
    ("'q', 'k', shard => -1", "shard is -1; it must lie between 0 and 63"),
    ("'q', 'k', shard => null", "shard must not be null"),
    (r#"'q', 'k', '{"a": "\u0000"}'"#, "unsupported Unicode escape sequence"),
    (r#"'q', 'k', '{"a": "\ud800"}'"#, "invalid input syntax for type json"),
];

/// The SQL function refuses the same, says which argument, and writes nothing; after a savepoint the
/// caller's transaction goes on.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_sql_function_refuses_the_same() {
    let bench = Bench::new().await;
    let mut sql = common::connect_to(&bench).await;
    let mut transaction = sql.transaction().await.unwrap();
    for (arguments, expected) in REFUSED {
        let savepoint = transaction.savepoint("one").await.unwrap();
        let call = bench.spelled(&format!("select S.enqueue({arguments})"));
        let refused = savepoint.query_one(&call, &[]).await.unwrap_err();
        let refused = refused.as_db_error().unwrap();
        assert_eq!(refused.message(), *expected, "{arguments}");
        assert!(refused.code().code().starts_with("22"), "{arguments}: {}", refused.code().code());
        savepoint.rollback().await.unwrap();
    }
    let call = bench.spelled("select S.enqueue('q', 'k')");
    transaction.query_one(&call, &[]).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(bench.number(WAYS_IN).await, 1);
}

/// The SQL function enqueues what it is told: defaults, a place of its own, a time, metadata and tags.
#[tokio::test]
async fn the_sql_function_enqueues_what_it_is_told() {
    let bench = Bench::new().await;
    bench.client.declare_queue("wide", 2).await.unwrap();
    let plain = JobId(bench.number("select S.enqueue('q', 'k')").await);
    let row = bench.client.load(plain).await.unwrap().unwrap();
    assert_eq!(
        (row.state, row.args.as_deref(), row.payload),
        (JobState::Available, Some("{}"), None)
    );
    assert_eq!(
        (row.priority.0, row.shard.0, row.max_attempts, row.run_at),
        (2, 0, 25, row.created_at)
    );
    let told = "select S.enqueue('wide', 'mail', '{\"to\": 1}', priority => 1, max_attempts => 3, shard => 1,
                     metadata => '{\"trace\": \"x\"}', tags => array['red', 'blue'], run_at => now() - interval '1 h')";
    let told = bench.client.load(JobId(bench.number(told).await)).await.unwrap().unwrap();
    assert_eq!(
        (told.state, told.queue.as_str(), told.kind.as_str()),
        (JobState::Available, "wide", "mail")
    );
    assert_eq!((told.priority.0, told.shard.0, told.max_attempts), (1, 1, 3));
    assert_eq!(told.payload.unwrap(), r#"{"tags": ["red", "blue"], "metadata": {"trace": "x"}}"#);
    assert_eq!(told.run_at, told.created_at);
    let later = "select S.enqueue('q', 'k', '[1]', priority => 3, max_attempts => 4, metadata => '{\"trace\": \"y\"}',
                     tags => array['red'], run_at => now() + interval '1 h')";
    let later = bench.client.load(JobId(bench.number(later).await)).await.unwrap().unwrap();
    assert_eq!((later.state, later.priority.0, later.max_attempts), (JobState::Scheduled, 3, 4));
    assert_eq!(later.args.as_deref(), Some("[1]"));
    assert_eq!(later.payload.unwrap(), r#"{"tags": ["red"], "metadata": {"trace": "y"}}"#);
    let last = "select S.enqueue('q', 'k', run_at => '9999-12-31 23:59:59.999999+00')";
    let first = "select S.enqueue('q', 'k', run_at => '4714-11-24 00:00:00+00 BC')";
    let last = bench.client.load(JobId(bench.number(last).await)).await.unwrap().unwrap();
    let first = bench.client.load(JobId(bench.number(first).await)).await.unwrap().unwrap();
    assert_eq!((last.state, last.run_at), (JobState::Scheduled, limits::RUN_AT_MAX));
    // As in the library, a past instant means now.
    assert_eq!((first.state, first.run_at), (JobState::Available, first.created_at));
    assert_eq!(bench.client.promote_due(10).await.unwrap(), 0);
    let jobs: Vec<_> = bench.claim(10).await.iter().map(|j| j.receipt.job).collect();
    assert_eq!(jobs, [plain, first.job]);
}

/// The largest that the SQL function takes is what the library reads: 256 levels, and names and tags of
/// 200 bytes. No tags and no metadata are stored as none.
#[tokio::test]
async fn the_sql_function_takes_what_lies_at_the_bounds() {
    let bench = Bench::new().await;
    let call =
        "select S.enqueue('q', repeat('k', 200), (repeat('[', 256) || repeat(']', 256))::jsonb,
                     tags => array[repeat('t', 200)], max_attempts => 32767,
                     metadata => (repeat('{\"a\": ', 255) || '1' || repeat('}', 255))::jsonb)";
    let row = bench.client.load(JobId(bench.number(call).await)).await.unwrap().unwrap();
    awa_core::json::check(row.args.as_deref().unwrap()).unwrap();
    awa_core::json::check(row.payload.as_deref().unwrap()).unwrap();
    assert_eq!((row.kind.len(), row.max_attempts), (200, 32_767));
    let bare = "select S.enqueue('q', 'k', metadata => '{}', tags => '{}')";
    let bare = bench.client.load(JobId(bench.number(bare).await)).await.unwrap().unwrap();
    assert_eq!(bare.payload, None);
    let insert = bench.spelled(
        "insert into S.deferred_jobs (job_id, lane_id, run_at, max_attempts, state, kind, args)
         values (0, 1, 'infinity', 1, 'scheduled', 'k', '{}')",
    );
    let refused = bench.sql.execute(&insert, &[]).await.unwrap_err();
    assert_eq!(refused.code(), Some(&SqlState::CHECK_VIOLATION), "{refused}");
}

/// Every bound of the SQL function is the library's ([`awa_core::limits`]): what lies at it is taken, what lies beyond is
/// refused, and arguments that are left out mean the same.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_sql_function_has_the_librarys_bounds() {
    let bench = Bench::new().await;
    let name_max = limits::NAME_BYTES_MAX;
    let longest = "q".repeat(name_max);
    bench.client.declare_queue(&longest, limits::SHARDS_MAX.into()).await.unwrap();
    let (priority, shard) = (limits::PRIORITY_MAX, limits::SHARDS_MAX - 1);
    let (attempts, depth) = (i32::from(limits::ATTEMPTS_MAX), limits::ARGS_DEPTH_MAX);
    let last_us = limits::RUN_AT_MAX.unix_us();
    // In two parts, since PostgreSQL multiplies intervals as floats.
    let at = |us: i64| {
        let (hours, rest) = (us / 3_600_000_000, us % 3_600_000_000);
        format!(
            "'1970-01-01 00:00:00+00'::timestamptz + {hours} * interval '1 h' + {rest} * interval '1 us'"
        )
    };
    let nested = |levels: usize| format!("(repeat('[', {levels}) || repeat(']', {levels}))::jsonb");
    // Two more are the quotes.
    let sized = |bytes: usize| format!("to_jsonb(repeat('x', {}))", bytes - 2);
    let kind = |bytes: usize| format!("repeat('k', {bytes})");
    let bounds = [
        ("priority => ", "1".to_owned(), "0".to_owned()),
        ("priority => ", priority.to_string(), (priority + 1).to_string()),
        ("shard => ", "0".to_owned(), "-1".to_owned()),
        ("shard => ", shard.to_string(), (shard + 1).to_string()),
        ("max_attempts => ", "1".to_owned(), "0".to_owned()),
        ("max_attempts => ", attempts.to_string(), (attempts + 1).to_string()),
        ("kind => ", kind(name_max), kind(name_max + 1)),
        (
            "tags => ",
            format!("array[{}]", kind(name_max)),
            format!("array[{}]", kind(name_max + 1)),
        ),
        ("args => ", nested(depth), nested(depth + 1)),
        ("args => ", sized(limits::ARGS_BYTES_MAX), sized(limits::ARGS_BYTES_MAX + 1)),
        ("run_at => ", at(last_us), at(last_us + 1)),
    ];
    for (argument, last, beyond) in bounds {
        let call = |value: &str| {
            let kind = if argument == "kind => " { "" } else { ", kind => 'k'" };
            bench.spelled(&format!("select S.enqueue('{longest}'{kind}, {argument}{value})"))
        };
        let taken = bench.sql.query_one(&call(&last), &[]).await;
        assert!(taken.is_ok(), "{argument}{last}: {taken:?}");
        let refused = bench.sql.query_one(&call(&beyond), &[]).await.unwrap_err();
        let code = refused.code().cloned();
        assert_eq!(code, Some(SqlState::INVALID_PARAMETER_VALUE), "{argument}{beyond}: {refused}");
    }
    let plain = JobId(bench.number("select S.enqueue('q', 'k')").await);
    let row = bench.client.load(plain).await.unwrap().unwrap();
    let defaults = (limits::PRIORITY_DEFAULT, limits::ATTEMPTS_DEFAULT);
    assert_eq!((row.priority.0, row.max_attempts), defaults);
}

/// The SQL function and the library refuse the same characters in names.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_sql_function_refuses_the_librarys_control_characters() {
    let bench = Bench::new().await;
    let last = 0x2100;
    let find = "create temp table refused (character int);
                do $$ begin
                  for c in 1 .. {last} loop
                    begin
                      perform S.enqueue('q', 'k' || chr(c));
                    exception when invalid_parameter_value then insert into refused values (c);
                    end;
                  end loop;
                end $$";
    bench.execute(&find.replace("{last}", &last.to_string())).await;
    let refused = "select array_agg(character order by character) from refused";
    let refused: Vec<i32> = bench.sql.query_one(refused, &[]).await.unwrap().get(0);
    let is_refused = |c: &i32| {
        let c = char::from_u32(c.cast_unsigned()).unwrap();
        awa::Job::new(&format!("k{c}"), &1).check().is_err()
    };
    assert_eq!(refused, (1..=last).filter(is_refused).collect::<Vec<_>>());
}

/// A count gives back its locks at once: a transaction that stays open keeps no slot from being emptied. An older snapshot
/// would be wrong, and is refused.
#[tokio::test]
async fn a_count_leaves_no_locks() {
    let bench = Bench::new().await;
    bench.enqueue(2).await;
    bench.execute("begin").await;
    assert_eq!(bench.number("select available from S.counts('q')").await, 2);
    assert_eq!(bench.number(LOCKED).await, 0);
    for (begin, queue, code) in [
        ("begin isolation level repeatable read", "q", SqlState::ACTIVE_SQL_TRANSACTION),
        ("begin", "none", SqlState::INVALID_PARAMETER_VALUE),
    ] {
        bench.execute(&format!("rollback; {begin}")).await;
        let count = bench.spelled(&format!("select available from S.counts('{queue}')"));
        let refused = bench.sql.query_one(&count, &[]).await.unwrap_err();
        assert_eq!(refused.code(), Some(&code), "{refused}");
    }
}

/// Django's `get_result` relies on this function.
#[tokio::test]
#[ignore = "slow tier"]
async fn load_job_follows_a_failure_through_a_prune_and_a_retry() {
    let bench = Bench::new().await;
    let job = bench.fail(1).await[0];
    let query = bench.spelled("select state, args::text from S.load_job($1)");
    let load = async || -> Option<(String, String)> {
        let row = bench.sql.query_opt(&query, &[&job.0]).await.unwrap();
        row.map(|row| (row.get(0), row.get(1)))
    };
    let prune = async || {
        bench.client.rotate(awa_core::Ring::Queue).await.unwrap();
        bench.client.prune_oldest(HOUR.into()).await.unwrap().to_string()
    };
    let (_, args) = load().await.unwrap();
    let in_state = |state: &str| Some((state.to_owned(), args.clone()));

    let pruned = prune().await;
    assert!(pruned.contains("1 failures carried"), "{pruned}");
    assert_eq!(load().await, in_state("failed"));
    bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!(load().await, in_state("available"));
    bench.complete(1).await;
    assert_eq!(load().await, in_state("completed"));
    prune().await;
    assert_eq!(load().await, None);
}

/// SQL users are told the state of a job as the library is, whatever became of it. As for a count, no locks are left.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_state_of_a_job_is_told() {
    let bench = Bench::new().await;
    let mut jobs = bench.fail(1).await;
    jobs.extend(bench.enqueue(1).await);
    bench.complete(1).await;
    let retried = bench.enqueue(1).await[0];
    let claimed = bench.claim(1).await;
    let broken = claimed.iter().map(|job| Finished::failed(job, b"broken", Some(HOUR))).collect();
    bench.finish(broken).await;
    jobs.extend([retried, bench.enqueue(1).await[0]]);
    assert_eq!(bench.claim(1).await.len(), 1);
    jobs.push(bench.client.enqueue(common::job(1).run_in(HOUR.into())).await.unwrap());
    jobs.extend(bench.enqueue(2).await);
    bench.client.cancel_waiting(jobs[6]).await.unwrap();

    bench.execute("begin").await;
    let ask = bench.spelled("select S.job_state($1)");
    let mut told = Vec::new();
    for job in jobs {
        let state: String = bench.sql.query_one(&ask, &[&job.0]).await.unwrap().get(0);
        let known = bench.client.load(job).await.unwrap().unwrap().state;
        assert_eq!(state, known.as_str());
        told.push(known);
    }
    let expected = [
        JobState::Failed,
        JobState::Completed,
        JobState::Retryable,
        JobState::Running,
        JobState::Scheduled,
        JobState::Available,
        JobState::Cancelled,
    ];
    assert_eq!(told, expected);
    let none: Option<String> = bench.sql.query_one(&ask, &[&99_999_i64]).await.unwrap().get(0);
    assert_eq!(none, None);
    assert_eq!(bench.number(LOCKED).await, 0);
    bench.execute("rollback; begin isolation level repeatable read").await;
    let refused = bench.sql.query_one(&ask, &[&1_i64]).await.unwrap_err();
    assert_eq!(refused.code(), Some(&SqlState::ACTIVE_SQL_TRANSACTION), "{refused}");
}
