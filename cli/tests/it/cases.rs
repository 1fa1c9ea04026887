//! Runs `python/tests/cases.json` through every way to enqueue in Rust, SQL and the command. The
//! Python package's tests run the same file, so all of them must give its results.

use std::time::{Duration, Instant, SystemTime};

use awa::tokio_postgres::{self, types::ToSql};
use awa::{Attempt, Client, EnqueueOutcome, Failure, Handle, Job, Until, Worker};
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
        "expires_in" => job.expires_in(micros(value)),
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

/// A way to enqueue.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Keyed,
    KeyedInTransaction,
    Many,
    ManyInTransaction,
    Copy,
    Track,
    Batch,
    ToSql,
    SqlTrack,
    SqlBatch,
    Command(&'static [&'static str]),
}

impl Way {
    fn supports(self, call: &Value) -> bool {
        let uses = |name: &str| {
            call.get(name).is_some()
                || list(&call["jobs"]).iter().any(|job| job.get(name).is_some())
        };
        let lacks: &[&str] = match self {
            Self::KeyedInTransaction => &[],
            Self::Keyed | Self::Command(["enqueue"]) => &["rollback"],
            Self::ManyInTransaction | Self::Track | Self::ToSql => &["token"],
            Self::Many | Self::Command(["track"]) => &["token", "rollback"],
            Self::Batch | Self::SqlTrack | Self::SqlBatch | Self::Command(_) => {
                &["token", "rollback", "key", "until"]
            }
            Self::Copy => &["token", "rollback", "key", "until", "run_at"],
        };
        let tracks = matches!(self, Self::Track | Self::SqlTrack | Self::Command(["track"]));
        !lacks.iter().any(|name| uses(name)) && (tracks || !uses("after"))
    }
}

/// A job as the command or the SQL functions read it.
fn document(settings: &Value, prefix: &str, way: Way) -> Value {
    let kind = format!("{prefix}{}", settings["kind"].as_str().unwrap_or_default());
    let mut job = json!({ "kind": kind, "queue": "cases" });
    for (name, value) in settings.as_object().unwrap() {
        match (name.as_str(), way) {
            ("kind", _) => {}
            ("run_at", _) => {
                job[name] = awa::Instant::from_unix_us(value.as_i64().unwrap()).rfc3339().into()
            }
            ("deadline" | "expires_in" | "period", Way::Command(_)) => {
                job[format!("{name}_s")] = (value.as_f64().unwrap() / 1e6).into()
            }
            // Before PostgreSQL 15, an interval's microseconds must fit 32 bits.
            ("deadline" | "expires_in", _) => {
                job[name] = format!("{} seconds", value.as_f64().unwrap() / 1e6).into()
            }
            _ => job[name] = value.clone(),
        }
    }
    job
}

/// Creates the parents of a case, and returns their handles.
async fn parents(connection: &tokio_postgres::Client, case: &Value) -> Vec<String> {
    let mut handles = Vec::new();
    for parent in case.get("parents").map(list).unwrap_or_default() {
        let query = match text(parent) {
            "job" => r#"select track('{"queue": "cases", "kind": "parent"}')"#,
            "batch" => r#"select handle from batch('[{"queue": "cases", "kind": "parent"}]')"#,
            other => panic!("unknown parent {other}"),
        };
        handles.push(connection.query_one(query, &[]).await.unwrap().get(0));
    }
    handles
}

/// Makes one call. Returns the outcomes, if this way reports them.
async fn enqueue(
    (bench, client, connection): (&Bench, &Client, &mut tokio_postgres::Client),
    way: Way,
    call: &Value,
    prefix: &str,
    parents: &[String],
) -> Result<Option<Vec<EnqueueOutcome>>, Failure> {
    let after = call.get("after").map(list).unwrap_or_default().iter();
    let after: Vec<&str> = after
        .map(|parent| parent.as_u64().map_or_else(|| text(parent), |n| &parents[n as usize]))
        .collect();
    let jobs: Vec<_> = list(&call["jobs"]).iter().map(|job| job_of(job, prefix)).collect();
    let documents: Value =
        list(&call["jobs"]).iter().map(|job| document(job, prefix, way)).collect();
    let (documents, token) =
        (documents.to_string(), call["token"].as_str().map(|token| format!("{prefix}{token}")));
    let keyed = match &token {
        Some(token) => client.enqueue_once(token, jobs.clone()),
        None => client.enqueue_keyed(jobs.clone()),
    };
    let (tx, mut outcomes) = (connection.transaction().await.unwrap(), None);
    match way {
        Way::Keyed => outcomes = Some(keyed.await?),
        Way::KeyedInTransaction => outcomes = Some(keyed.tx(&tx).await?),
        Way::Many => _ = client.enqueue_many(jobs).await?,
        Way::ManyInTransaction => _ = client.enqueue_many(jobs).tx(&tx).await?,
        Way::Copy => _ = client.copy(jobs).await?,
        Way::Batch => _ = client.batch(jobs).await?,
        Way::Track => {
            let after =
                after.iter().map(|text| text.parse()).collect::<Result<Vec<Handle>, _>>()?;
            for job in jobs {
                client.track(job.after(&after)).tx(&tx).await?;
            }
        }
        Way::ToSql => {
            for job in jobs {
                let (sql, json) = job.to_sql(&bench.schema)?;
                tx.execute(&sql, &[&json]).await?;
            }
        }
        Way::SqlTrack => {
            _ = tx
                .execute(
                    "select track(j, $2) from jsonb_array_elements($1::text::jsonb) j",
                    &[&documents, &after],
                )
                .await?
        }
        Way::SqlBatch => _ = tx.execute("select batch($1::text::jsonb)", &[&documents]).await?,
        Way::Command(command) => {
            let token = token.iter().flat_map(|token| ["--token", token]);
            let flags = token.chain(after.iter().flat_map(|parent| ["--after", parent]));
            let ended =
                bench.feed(&Vec::from_iter(command.iter().copied().chain(flags)), &documents);
            if ended.code != Some(0) {
                // An unknown parent is "not found"; everything else is bad input.
                let is_unknown = call["refused"] == "may have expired";
                assert_eq!(ended.code, Some(if is_unknown { 4 } else { 65 }), "{ended:?}");
                return Err(Failure::permanent(ended.err));
            }
        }
    }
    if call["rollback"] != true {
        tx.commit().await.unwrap();
    }
    Ok(outcomes)
}

async fn assert_cases_hold(ways: &[Way]) {
    let bench = Bench::new();
    let (client, mut connection) = connect(&bench).await;
    client.declare_queue("cases", 2).await.unwrap();
    for (way, case) in
        ways.iter().flat_map(|way| cases("enqueue").into_iter().map(move |case| (*way, case)))
    {
        let (name, calls) = (format!("{way:?}, {}/", text(&case["name"])), list(&case["calls"]));
        if calls.iter().any(|call| call.get("refused").is_none() && !way.supports(call)) {
            continue;
        }
        let (parents, mut checks) = (parents(&connection, &case).await, Vec::new());
        let explains = |error: &Failure, part| match way {
            // The command has its own messages, which name the line and the field.
            Way::Command(_) => true,
            // PostgreSQL rejects NUL in the cast to jsonb, before Awa sees the job.
            Way::SqlTrack | Way::SqlBatch if error.message().contains(r"\u0000") => true,
            _ => error.message().contains(text(part)),
        };
        for call in calls.iter().filter(|call| way.supports(call)) {
            match (
                enqueue((&bench, &client, &mut connection), way, call, &name, &parents).await,
                call.get("refused"),
            ) {
                (Ok(outcomes), None) => checks.extend(outcomes.zip(call.get("results"))),
                (Err(error), Some(part)) if explains(&error, part) => {}
                (result, _) => panic!("{name}: {call} gave {result:?}"),
            }
        }
        let query = "select job_id, state, args, priority, max_attempts, enqueue_shard, payload - 'tracked' as payload,
                            (extract(epoch from run_at) * 1000000)::bigint as run_at_us,
                            array(select p.place - 1 from unnest($2::text[]) with ordinality as p (handle, place)
                                    join needs n on n.on_job = split_part(p.handle, '_', 2)::bigint
                                   where n.job_id = j.job_id order by 1) as after
                       from live_jobs j where starts_with(kind, $1)";
        let stored = rows(&connection, query, &[&name, &parents]).await;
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_enqueue_cases_hold_in_rust() {
    use Way::{Batch, Keyed, KeyedInTransaction, Many, ManyInTransaction, Track};
    assert_cases_hold(&[
        Keyed,
        KeyedInTransaction,
        Many,
        ManyInTransaction,
        Way::Copy,
        Track,
        Batch,
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_enqueue_cases_hold_in_sql() {
    assert_cases_hold(&[Way::ToSql, Way::SqlTrack, Way::SqlBatch]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn the_enqueue_cases_hold_in_the_command() {
    assert_cases_hold(&[
        Way::Command(&["enqueue"]),
        Way::Command(&["track"]),
        Way::Command(&["batch", "create"]),
    ])
    .await;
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
#[ignore = "slow tier"]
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
