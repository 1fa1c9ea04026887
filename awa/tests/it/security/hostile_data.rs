//! Data that somebody wrote to do harm, by a role that may enqueue or by hand, ends as a refusal or
//! as one failed job. The lane, the worker and the server's disk are none the worse for it (H86,
//! H87).

use std::time::Duration;

use awa::tokio_postgres::error::SqlState;
use awa::{Access, Client, Job, JobId, JobState, Worker, tokio_postgres};
use awa_core::ops::{Claim, ClaimOutcome};
use awa_core::{Span, Window, limits};
use serde_json::value::RawValue;

use crate::common;
use crate::common::{Bench, WAIT_MAX, as_role, fresh_schema, job};

/// A role that may enqueue and nothing else, and a plain session of it.
struct Producer {
    role: String,
    client: Client,
    sql: tokio_postgres::Client,
}

impl Producer {
    async fn of(bench: &Bench) -> Self {
        let role = format!("producer_{}", fresh_schema());
        common::make_role(&bench.sql, &role).await;
        // Rights to whole tables, as older grants gave them, are taken back.
        let older = format!("grant insert on S.ready_entries, S.deferred_jobs to {role}");
        bench.execute(&older).await;
        common::grant(&bench.sql, &bench.schema, &role, Access::Producer).await;
        let url = as_role(&bench.url, &role);
        let client = Client::connect(&url, &bench.schema).await.unwrap();
        Self { role, client, sql: awa::connect(&url).await.unwrap() }
    }

    /// The SQLSTATE with which a statement is refused.
    async fn refused(&self, bench: &Bench, statement: &str) -> SqlState {
        let done = self.sql.batch_execute(&bench.spelled(statement)).await;
        let error = done.expect_err(statement);
        error.code().unwrap_or_else(|| panic!("{statement:.200}: {error}")).clone()
    }

    async fn leave(self, bench: &Bench) {
        let Self { role, client, sql } = self;
        drop((client, sql));
        bench.execute(&format!("drop owned by {role}; drop role {role}")).await;
    }
}

/// An insert by hand into the open segment, or for later, with what a producer may write; and `more` columns.
fn by_hand(table: &str, body: [&str; 3], more: (&str, &str)) -> String {
    let [kind, args, payload] = body;
    let (place, at) = match table {
        "ready_entries" => ("ready_slot, ready_generation", "s.current_slot, s.generation"),
        "deferred_jobs" => ("run_at", "now()"),
        other => panic!("{other} takes no jobs"),
    };
    let (columns, values) = more;
    format!(
        "insert into S.{table} ({place}, lane_id, max_attempts, kind, args, payload {columns})
         select {at}, l.lane_id, 25, {kind}, {args}, {payload} {values}
           from S.queue_lanes l, S.queue_ring_state s where l.priority = 2"
    )
}

const TABLES: [&str; 2] = ["ready_entries", "deferred_jobs"];

/// H86: a number of ten bytes that is read as 131,001 is refused by the library, by the function
/// and by the tables, in args and in metadata. Each number that an `f64` can be is accepted, and so
/// are strings of zeros.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_number_that_unfolds_is_refused_at_every_way_in() {
    let bench = Bench::new().await;
    let producer = Producer::of(&bench).await;
    let raw = |text: &str| RawValue::from_string(text.to_owned()).unwrap();
    for long in ["1e131000", "-1e-16000", "0e-16000", "1e400"] {
        let args = raw(&format!("{{\"a\": [1, {long}]}}"));
        let error = Job::new("k", &args).check().unwrap_err().to_string();
        assert!(error.contains("longer than 400 characters"), "{long}: {error}");
        let metadata = job(1).metadata_json(args.get()).check().unwrap_err().to_string();
        assert!(metadata.contains("longer than 400 characters"), "{long}: {metadata}");

        let json = format!("'{{\"a\": [1, {long}]}}'");
        for call in [json.clone(), format!("metadata => {json}")] {
            let call = format!("select S.enqueue('q', 'k', {call})");
            let code = producer.refused(&bench, &call).await;
            assert_eq!(code, SqlState::INVALID_PARAMETER_VALUE, "{call}");
        }
        for table in TABLES {
            for body in [["'k'", &json, "null"], ["'k'", "'1'", &json]] {
                let insert = by_hand(table, body, ("", ""));
                let code = producer.refused(&bench, &insert).await;
                assert_eq!(code, SqlState::CHECK_VIOLATION, "{insert}");
            }
        }
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 0);

    let widest =
        format!("[{:e}, {:e}, 1e399, \"{}\"]", f64::MAX, f64::from_bits(1), "0".repeat(900));
    producer.client.enqueue(Job::new("k", &raw(&widest)).queue("q")).await.unwrap();
    producer.client.copy(vec![Job::new("k", &raw(&widest)).queue("q")]).await.unwrap();
    let taken =
        format!("select S.enqueue('q', 'k', '{widest}', metadata => '{{\"m\": {widest}}}')");
    producer.sql.batch_execute(&bench.spelled(&taken)).await.unwrap();
    for table in TABLES {
        let insert = by_hand(table, ["'k'", &format!("'{widest}'"), "null"], ("", ""));
        producer.sql.batch_execute(&bench.spelled(&insert)).await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 5);
    producer.leave(&bench).await;
}

/// H87: a producer can't write where a job has been: its number, position, attempts, leases, times
/// and state. A number of its own choice could be that of a running job, whose next attempt could
/// never be stored.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_producer_writes_what_a_new_job_is_and_nothing_else() {
    let bench = Bench::new().await;
    let producer = Producer::of(&bench).await;
    let body = ["'k'", "'1'", "null"];
    let ready = ["lane_seq", "moved_job_id", "run_lease", "attempt", "run_at", "created_at"];
    let deferred = ["job_id", "run_lease", "attempt", "attempted_at", "created_at", "state"];
    for (table, columns) in TABLES.into_iter().zip([ready, deferred]) {
        for column in columns {
            let insert = by_hand(table, body, (&format!(", {column}"), ", default_of"));
            let value = if column == "state" {
                "'retryable'"
            } else if column.ends_with("_at") {
                "now()"
            } else {
                "7"
            };
            let code = producer.refused(&bench, &insert.replace("default_of", value)).await;
            assert_eq!(code, SqlState::INSUFFICIENT_PRIVILEGE, "{table}.{column}");
        }
        for (wrong, args) in [("''", "'1'"), ("repeat('k', 201)", "'1'")]
            .into_iter()
            .chain([("'k'", "to_jsonb(repeat('x', 33554432))")])
        {
            let insert = by_hand(table, [wrong, args, "null"], ("", ""));
            let code = producer.refused(&bench, &insert).await;
            assert_eq!(code, SqlState::CHECK_VIOLATION, "{table}: {wrong} {args}");
        }
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 0);
    producer.leave(&bench).await;
}

/// H87: a role that works jobs keeps its rights when it is made a producer, too.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_worker_that_is_made_a_producer_goes_on_working() {
    let bench = Bench::new().await;
    let role = format!("both_{}", fresh_schema());
    common::make_role(&bench.sql, &role).await;
    for access in [Access::Worker, Access::Producer] {
        common::grant(&bench.sql, &bench.schema, &role, access).await;
    }
    let both = Client::connect(&as_role(&bench.url, &role), &bench.schema).await.unwrap();
    let id = bench.fail(1).await[0];
    assert_eq!(both.retry(id).await.unwrap().retried, [id]);
    drop(both);
    bench.execute(&format!("drop owned by {role}; drop role {role}")).await;
}

/// Works `q` until so many attempts have ended, with a handler that reads any JSON.
async fn work(bench: &Bench, ended: u64) -> awa::WorkerStats {
    let worker = Worker::new(bench.client.clone()).queue("q", 4).maintenance(None);
    let worker = worker.handler_of("k", |_, _: serde_json::Value| async { Ok(()) });
    let working = worker.start().await.unwrap();
    let mut stats = working.watch();
    let all = stats.wait_for(|s| s.completed + s.failed == ended);
    tokio::time::timeout(WAIT_MAX, all).await.unwrap().unwrap();
    working.shutdown(Duration::from_secs(10)).await.unwrap()
}

/// H87: args and metadata that are nested 10,000 deep, which a producer may insert by hand, would overflow the stack of
/// whatever reads them; others are longer than an enqueue takes. Their jobs fail, and say why; the process goes on.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn json_that_would_overflow_the_stack_is_one_failed_job() {
    let bench = Bench::new().await;
    let producer = Producer::of(&bench).await;
    let deep = "(repeat('[', 10000) || repeat(']', 10000))::jsonb";
    let deeper = "(repeat('{\"a\":', 9000) || '1' || repeat('}', 9000))::jsonb";
    for body in [["'k'", deep, "null"], ["'k'", deeper, "null"], ["'k'", "'1'", deeper]] {
        let insert = by_hand("ready_entries", body, ("", ""));
        producer.sql.batch_execute(&bench.spelled(&insert)).await.unwrap();
    }
    // A row from before there was a limit.
    let long = ["'k'", "to_jsonb(repeat('x', 34000000))", "null"];
    bench.execute(&by_hand("ready_entries", long, (", created_at", ", '2020-01-01'"))).await;
    producer.client.enqueue_many((0..20).map(job)).await.unwrap();
    let stats = work(&bench, 24).await;
    assert_eq!((stats.completed, stats.failed), (20, 4));
    let said = "select count(*) from S.terminal_jobs
                 where state = 'failed' and attempt = 1 and payload -> 'errors' -> 0 ->> 'error' like any
                       (array['%nested too deep%', 'args is 34000002 bytes long%'])";
    assert_eq!(bench.number(said).await, 4);
    producer.leave(&bench).await;
}

/// H87: among others stand jobs that no claim can take, because their attempts or leases can't be counted. Some come by
/// promotion. Each of them fails once, with the server's reason; the others run.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_that_no_claim_can_take_fails_and_its_lane_goes_on() {
    let bench = Bench::new().await;
    for table in TABLES {
        for (column, value) in [("attempt", "32767"), ("run_lease", "9223372036854775807")] {
            let (column, value) = (format!(", {column}"), format!(", {value}"));
            let insert = by_hand(table, ["'k'", "'1'", "'{\"tags\": [\"t\"]}'"], (&column, &value));
            bench.execute(&insert).await;
            bench.enqueue(10).await;
        }
    }
    assert_eq!(bench.client.promote_due(100).await.unwrap(), 2);
    bench.enqueue(10).await;

    let stats = work(&bench, 50).await;
    assert_eq!((stats.completed, stats.failed, stats.stale), (50, 0, 0));
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.failed, counts.total()), (50, 4, 54));
    let errors =
        "select payload::text from S.terminal_jobs where state = 'failed' order by lane_seq";
    for (said, why) in bench.texts(errors).await.iter().zip(["smallint", "bigint"].iter().cycle()) {
        let why = format!("the job can't be claimed: {why} out of range");
        assert!(said.contains(&why) && said.contains("\"tags\": [\"t\"]"), "{said}");
    }
    assert_eq!(bench.number("select count(*) from S.ready_tombstones").await, 4);
    // Retried, a job has its attempts counted anew, and runs.
    let first = "select min(job_id) from S.terminal_jobs where state = 'failed'";
    let first = JobId(bench.number(first).await);
    assert_eq!(bench.client.retry(first).await.unwrap().retried, [first]);
    assert_eq!(work(&bench, 1).await.completed, 1);
}

/// H87: a number that somebody gave to a job for later is that of a running one, whose next attempt
/// can't be stored then. Its rescue fails that job for good, and the others that are overdue are
/// tried again.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_rescue_goes_on_past_a_job_that_cannot_be_stored() {
    let bench = Bench::new().await;
    let ids = bench.enqueue(20).await;
    let overdue = Some(Span::from_us(1));
    let claim =
        Claim::new(bench.lane().await, Window::default(), 20, limits::CLAIM_BYTES_MAX, overdue);
    bench.client.run(claim.unwrap()).await.unwrap().unwrap();
    let JobId(taken) = ids[7];
    let more = (", job_id".to_owned(), format!(", {taken}"));
    let insert = by_hand("deferred_jobs", ["'k'", "'1'", "null"], (&more.0, &more.1));
    bench.execute(&insert.replace("now()", "now() + interval '1 day'")).await;

    let rescued = bench.client.rescue_overdue(1_000).await.unwrap();
    assert_eq!((rescued.found, rescued.closed.len(), rescued.failed), (20, 20, vec![ids[7]]));
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.retryable, counts.scheduled, counts.failed, counts.running), (19, 1, 1, 0));
    let row = bench.client.load(ids[7]).await.unwrap().unwrap();
    assert_eq!(row.state, JobState::Failed);
    assert!(row.payload.unwrap().contains("duplicate key"));
}

mod slow {
    use super::*;

    /// H86: rows of four kilobytes that are a hundred times as long when read are weighed one after
    /// another: a claim of 512 writes no temporary file for those that it leaves, whether it searches all
    /// segments or one.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_claim_unpacks_no_more_than_it_takes() {
        let bench = Bench::new().await;
        let known = bench.known_window().await;
        let packed = "insert into S.ready_entries (ready_slot, ready_generation, lane_id, max_attempts, kind, args)
                  select 0, 1, l.lane_id, 25, 'k', to_jsonb(repeat('x', 340000))
                    from S.queue_lanes l, generate_series(1, 512) where l.priority = 2";
        bench.execute(packed).await;
        let stored = bench.number("select max(pg_column_size(args)) from S.ready_entries").await;
        assert!(stored <= 4096, "{stored}");
        // The server keeps 64 MB of text twice, as it finds them and as its answer. All 512 jobs would take 174 MB.
        let url = common::with_settings(&bench.url, &["temp_file_limit=150MB"]);
        let bounded = Client::connect(&url, &bench.schema).await.unwrap();
        let (lane, bytes) = (bench.lane().await, limits::CLAIM_BYTES_MAX);
        for window in [Window::default(), known] {
            let claim = Claim::new(lane, window, 512, bytes, None).unwrap();
            let ClaimOutcome::Claimed { jobs, bounded, .. } =
                bounded.run(claim).await.unwrap().unwrap()
            else {
                panic!()
            };
            assert_eq!((jobs.len(), bounded), (bytes as usize / 340_002, true));
        }
    }

    /// H90: a job from before the bounds moves to another slot as it is. Its args take 144 kB, and more than PostgreSQL can
    /// write as text.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_job_that_moves_is_not_unpacked() {
        let bench = Bench::new().await;
        let args = "(select jsonb_agg(1e131071) from generate_series(1, 9000))";
        for table in TABLES {
            let body = ["'k'", args, "null"];
            bench.execute(&by_hand(table, body, (", created_at", ", '2020-01-01'"))).await;
            assert_eq!(bench.rows(table).await, 1);
        }
    }
}
