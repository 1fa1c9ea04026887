//! Runs `python/tests/cases.json` through the Rust library. The Python package's tests run the same
//! file, so both languages must give its results.

use std::time::{Duration, Instant, SystemTime};

use awa::tokio_postgres::{self, types::ToSql};
use awa::{Attempt, Client, EnqueueOutcome, Failure, Job, Until, Worker};
use serde_json::{Value, json};

use crate::common::{Bench, WAIT_MAX};

fn cases(section: &str) -> Vec<Value> {
    let all: Value =
        serde_json::from_str(include_str!("../../../python/tests/cases.json")).unwrap();
    list(&all[section]).to_vec()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn micros(value: &Value) -> Duration {
    Duration::from_micros(value.as_u64().unwrap())
}

async fn connect(bench: &Bench) -> (Client, tokio_postgres::Client) {
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let connection = awa::connect(bench.url.as_str()).await.unwrap();
    connection.batch_execute(&format!("set search_path = {}", bench.schema)).await.unwrap();
    (client, connection)
}

async fn rows(
    connection: &tokio_postgres::Client,
    query: &str,
    parameters: &[&(dyn ToSql + Sync)],
) -> Vec<Value> {
    let query = format!("select to_jsonb(j)::text from ({query}) j order by job_id");
    let rows = connection.query(&query, parameters).await.unwrap();
    rows.iter().map(|row| serde_json::from_str(row.get(0)).unwrap()).collect()
}

fn job_of(settings: &Value, prefix: &str) -> Job {
    let kind = format!("{prefix}{}", settings["kind"].as_str().unwrap_or_default());
    let job = Job::new(&kind, settings.get("args").unwrap_or(&json!({}))).queue("cases");
    settings.as_object().unwrap().iter().fold(job, |job, (name, value)| match name.as_str() {
        "kind" | "args" | "period" => job,
        "queue" => job.queue(text(value)),
        "priority" => job.priority(value.as_i64().unwrap()),
        "max_attempts" => job.max_attempts(value.as_i64().unwrap()),
        "shard" => job.shard(value.as_i64().unwrap()),
        "deadline" => job.deadline(micros(value)),
        "run_at" => job.run_at(SystemTime::UNIX_EPOCH + micros(value)),
        "metadata" => job.metadata_json(&value.to_string()),
        "tags" => list(value).iter().fold(job, |job, tag| job.tag(text(tag))),
        "key" => job.key(text(value)),
        "until" => job.unique(match text(value) {
            "started" => Until::Started,
            "in_turn" => Until::InTurn,
            "replaced" => Until::Replaced,
            "done" => Until::Done,
            "period" => Until::For(micros(&settings["period"])),
            "forever" => Until::Forever,
            other => panic!("until {other}"),
        }),
        other => panic!("unknown setting {other}"),
    })
}

async fn enqueue(
    client: &Client,
    connection: &mut tokio_postgres::Client,
    call: &Value,
    prefix: &str,
) -> Result<Vec<EnqueueOutcome>, awa::Error> {
    let jobs = list(&call["jobs"]).iter().map(|settings| job_of(settings, prefix));
    let enqueue = match call["token"].as_str() {
        Some(token) => client.enqueue_once(&format!("{prefix}{token}"), jobs),
        None => client.enqueue_keyed(jobs),
    };
    let transaction = connection.transaction().await.unwrap();
    let outcomes = enqueue.tx(&transaction).await?;
    if call["rollback"] != true {
        transaction.commit().await.unwrap();
    }
    Ok(outcomes)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_enqueue_cases_hold_in_rust() {
    let bench = Bench::new();
    let (client, mut connection) = connect(&bench).await;
    client.declare_queue("cases", 2).await.unwrap();
    for case in cases("enqueue") {
        let name = text(&case["name"]);
        let prefix = format!("{name}/");
        let mut checks = Vec::new();
        for call in list(&case["calls"]) {
            match (enqueue(&client, &mut connection, call, &prefix).await, call.get("refused")) {
                (Ok(outcomes), None) => checks.extend(call.get("results").map(|r| (outcomes, r))),
                (Err(error), Some(part)) if format!("{error:#}").contains(text(part)) => {}
                (result, _) => panic!("{name}: {call} gave {result:?}"),
            }
        }
        let query = "select *, (extract(epoch from run_at) * 1000000)::bigint as run_at_us
                       from live_jobs where starts_with(kind, $1)";
        let stored = rows(&connection, query, &[&prefix]).await;
        assert_eq!(stored.len(), list(&case["stored"]).len(), "{name}");
        for (row, expected) in stored.iter().zip(list(&case["stored"])) {
            for (column, value) in expected.as_object().unwrap() {
                assert_eq!(&row[column], value, "{name}: {column}");
            }
        }
        for (outcomes, expected) in checks {
            let describe = |outcome: &EnqueueOutcome| {
                let word = match outcome {
                    EnqueueOutcome::New(_) => "new",
                    EnqueueOutcome::Exists(_) => "exists",
                    EnqueueOutcome::Repeated(_) => "repeated",
                };
                let job = stored.iter().position(|row| row["job_id"] == outcome.id().0);
                json!({"outcome": word, "job": job})
            };
            assert_eq!(outcomes.iter().map(describe).collect::<Vec<_>>(), list(expected), "{name}");
        }
    }
}

async fn handle(attempt: Attempt, case: Value) -> Result<(), Failure> {
    let repeat = case["repeat"].as_u64().unwrap_or(1) as usize;
    let error = case["text"].as_str().unwrap_or_default().replace("<NUL>", "\0").repeat(repeat);
    match text(&case["attempts"][attempt.number() as usize - 1]) {
        "return" => Ok(()),
        "raise" => Err(Failure::retry(error)),
        "give up" => Err(Failure::permanent(error)),
        "hang" => std::future::pending().await,
        "crash" => panic!("{error}"),
        other => unreachable!("{other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_handler_cases_hold_in_rust() {
    let bench = Bench::new();
    let (client, connection) = connect(&bench).await;
    let cases = cases("handle");
    for case in &cases {
        let mut job = Job::new(case["kind"].as_str().unwrap_or("known"), case).queue("q");
        if let Some(deadline) = case.get("deadline") {
            job = job.deadline(micros(deadline));
        }
        client.enqueue(job.max_attempts(case["max_attempts"].as_i64().unwrap())).await.unwrap();
    }
    let worker =
        Worker::new(client).queue("q", 1).handler_of("known", handle).start().await.unwrap();
    let query = "select job_id, state::text, attempt, payload from terminal_jobs
                  union all
                 select job_id, state::text, attempt, payload from live_jobs where state = 'scheduled'";
    let begun = Instant::now();
    let stored = loop {
        let stored = rows(&connection, query, &[]).await;
        if stored.len() == cases.len() {
            break stored;
        }
        assert!(begun.elapsed() < WAIT_MAX, "{stored:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    worker.shutdown(WAIT_MAX).await.unwrap();
    for (case, row) in cases.iter().zip(&stored) {
        assert_eq!([&row["state"], &row["attempt"]], [&case["state"], &case["attempt"]], "{case}");
        if let Some(parts) = case.get("errors").map(list) {
            let errors = row["payload"].get("errors").map(list).unwrap_or_default();
            assert_eq!(errors.len(), parts.len(), "{case}: {row}");
            for (error, part) in errors.iter().zip(parts) {
                assert!(text(&error["error"]).contains(text(part)), "{case}: {row}");
            }
        }
    }
}
