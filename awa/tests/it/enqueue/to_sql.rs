//! `Job::to_sql` stores what `Client::enqueue` stores, with a producer's grants.

use std::time::{Duration, UNIX_EPOCH};

use awa::engine::{Field, limits};
use awa::tokio_postgres::types::Type;
use awa::tokio_postgres::{Client, Error};
use awa::{Access, EnqueueOutcome, Instant, Job, JobId, JobRow, JobState, Until, UserError};
use serde_json::json;

use crate::common::{self, Bench, as_role, fresh_schema, job};

const MODES: [Until; 6] = [
    Until::Started,
    Until::InTurn,
    Until::Replaced,
    Until::Done,
    Until::For(limits::DELAY_MAX),
    Until::Forever,
];

/// A producer's connection, with settings that affect how dates and names are read.
async fn producer(bench: &Bench) -> Client {
    let role = format!("producer_{}", fresh_schema());
    common::make_role(&bench.sql, &role).await;
    common::grant(&bench.sql, &bench.schema, &role, Access::Producer).await;
    let producer = awa::connect(&as_role(&bench.url, &role)).await.unwrap();
    let settings = "set search_path = ''; set timezone = 'Pacific/Auckland';
                    set datestyle = 'sql, dmy'; set intervalstyle = sql_standard";
    producer.batch_execute(settings).await.unwrap();
    producer
}

async fn enqueue(bench: &Bench, on: &Client, job: &Job) -> Result<(JobId, String), Error> {
    let (sql, json) = job.to_sql(&bench.schema).unwrap();
    let statement = on.prepare(&sql).await?;
    assert_eq!(statement.params(), [Type::TEXT]);
    let row = on.query_one(&statement, &[&json]).await?;
    Ok((JobId(row.get("job_id")), row.get("outcome")))
}

async fn load(bench: &Bench, id: JobId) -> JobRow {
    bench.client.load(id).await.unwrap().unwrap()
}

/// The job without its id and creation time, and what is stored about its key. Removes the key.
async fn stored(bench: &Bench, id: JobId) -> (JobRow, Vec<String>) {
    let mut row = load(bench, id).await;
    if row.state == JobState::Available {
        row.run_at = Instant::FIRST;
    }
    (row.job, row.created_at) = (JobId(0), Instant::FIRST);
    let key = format!(
        "with keys as (delete from S.job_keys returning *)
         select row(key, job_id = {0}, lane_id, until, free_at)::text from keys
          union all
         select row(unique_key, unique_states)::text from S.ready_entries where job_id = {0}
          union all
         select row(unique_key, unique_states)::text from S.deferred_jobs where job_id = {0}",
        id.0
    );
    (row, bench.texts(&bench.spelled(&key)).await)
}

fn samples() -> Vec<Job> {
    let raw = |args: &str| Job::from_json("k", args.to_owned()).queue("q");
    let depth = limits::ARGS_DEPTH_MAX;
    let mut jobs = vec![
        job(1),
        raw("null"),
        raw(r#" "{\"a\": 1}" "#),
        raw(r#"{"n": 123456789012345678901234567890.10, "$1": "it's \\ \u00e9"}"#),
        raw(&("[".repeat(depth) + &"]".repeat(depth))),
        Job::new("it's \"é\\", &()).queue("q").priority(4).shard(1).max_attempts(32_767),
        job(1).metadata("a", json!(null)).metadata_json(r#"{"n": 1.50, "o": {"b": null}}"#),
        job(1).tag("b").tag("NULL").tag("{\"a\",\\}").tag("b"),
        job(1).deadline(limits::DEADLINE_MIN),
        job(1).deadline(limits::DELAY_MAX - Duration::from_nanos(1)),
        job(1).run_in(Duration::ZERO),
        job(1).run_at(UNIX_EPOCH + Duration::from_secs(1)),
        job(1).run_at_instant(Instant::FIRST),
        job(1).run_at_instant(limits::RUN_AT_MAX),
        job(1).run_at(UNIX_EPOCH + Duration::from_secs(32_506_358_400)),
        job(1).key("é'"),
    ];
    for until in MODES {
        let keyed = job(1).key("a").unique(until).tag("t").deadline(Duration::from_secs(90));
        jobs.extend([keyed.clone(), keyed.run_at_instant(limits::RUN_AT_MAX)]);
    }
    jobs
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_statement_stores_what_the_client_stores() {
    let bench = Bench::new().await;
    bench.client.declare_queue("q", 2).await.unwrap();
    let producer = producer(&bench).await;
    for job in samples() {
        let expected = stored(&bench, bench.client.enqueue(job.clone()).await.unwrap()).await;
        let (id, outcome) = enqueue(&bench, &producer, &job).await.unwrap();
        assert_eq!(outcome, "new", "{job:?}");
        assert_eq!(stored(&bench, id).await, expected, "{job:?}");
    }
}

#[tokio::test]
async fn a_key_deduplicates_in_both_directions() {
    let bench = Bench::new().await;
    let producer = producer(&bench).await;
    // `Replaced` always stores the new job.
    for until in MODES.into_iter().filter(|until| *until != Until::Replaced) {
        let [a, b] = ["a", "b"].map(|name| job(1).key(&format!("{name} {until:?}")).unique(until));
        let first = bench.client.enqueue(a.clone()).await.unwrap();
        assert_eq!(enqueue(&bench, &producer, &a).await.unwrap(), (first, "exists".to_owned()));
        let (first, _) = enqueue(&bench, &producer, &b).await.unwrap();
        assert_eq!(bench.client.enqueue_keyed([b]).await.unwrap(), [EnqueueOutcome::Exists(first)]);
    }
}

#[tokio::test]
async fn times_count_from_the_statement_and_not_from_the_transaction() {
    let bench = Bench::new().await;
    let producer = producer(&bench).await;
    producer.batch_execute("begin").await.unwrap();
    let before = bench.now().await;
    let delay = Duration::from_micros(180 * 86_400_000_000 + 1);
    let (later, _) = enqueue(&bench, &producer, &job(1).run_in(delay)).await.unwrap();
    let (due, _) = enqueue(&bench, &producer, &job(2).run_at_instant(before)).await.unwrap();
    let after = bench.now().await;
    assert_eq!(bench.client.load(due).await.unwrap(), None, "visible before the commit");
    producer.batch_execute("commit").await.unwrap();

    assert_eq!(load(&bench, due).await.state, JobState::Available);
    let counted_from = load(&bench, later).await.run_at.before(delay.into());
    assert!((before..=after).contains(&counted_from), "{before} {counted_from} {after}");
}

#[tokio::test]
async fn invalid_jobs_are_rejected() {
    let error = |job: Job| job.to_sql("awa").unwrap_err();
    assert_eq!(
        error(job(1).trace_parent("00-a")),
        UserError::NotInSql { field: Field::TraceParent }
    );
    assert_eq!(error(job(1).unique(Until::Done)), UserError::NoKey);
    assert!(matches!(error(job(1).on_failure(job(2))), UserError::Unsupported { .. }));
    assert_eq!(error(job(1).priority(9)), job(1).priority(9).check().unwrap_err());
    assert!(matches!(job(1).to_sql(""), Err(UserError::Empty { .. })));

    let bench = Bench::new().await;
    let undeclared = enqueue(&bench, &bench.sql, &job(1).queue("other")).await.unwrap_err();
    let expected = UserError::UnknownQueue { queue: "other".to_owned() };
    assert_eq!(undeclared.as_db_error().unwrap().message(), expected.to_string());
}
