//! Checks that no cached plan depends on statistics from a time when the tables were empty: neither
//! those of prepared statements nor those inside SQL functions.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::ask::DeclareQueue;
use awa_core::{
    Instant, JobFilter, JobId, JobKey, JobState, JobsDigest, KeptToken, KeyedNewJob, Kind, LaneId,
    ListFilter, NewJob, QueueName, SchemaName, Span, Step, ToldJob, Until,
};
use awa_devpg::Server;
use awa_driver::tokio_postgres::{Client, SimpleQueryMessage};
use awa_driver::{Connector, Embedded, Prepared, Session, Sql, Statements, migrate};
use awa_model_tests::samples::one_of_each;
use awa_sqlgen::Mode;
use serde_json::Value;

use super::plan::{Executed, of_any_slot};

/// Tables that grow with the number of jobs.
const LARGE: &[&str] = &[
    "ready_entries_*",
    "ready_tombstones_*",
    "ready_claim_attempt_batches_*",
    "receipt_completion_batches_*",
    "receipt_completion_tombstones_*",
    "done_entries_*",
    "queue_terminal_count_deltas_*",
    "lease_claim_batches_*",
    "lease_claim_closure_batches_*",
    "lease_claim_closures_*",
    "deferred_jobs",
    "job_keys",
    "cancel_requests",
    "requests",
    "request_outcomes",
    "flow_groups",
    "flow_orders",
    "flow_attempts",
    "group_limits",
];

/// Steps that may scan a large table: to count its rows, to stop at the first, or because it has no index.
const SCANS: &[(&str, &[&str])] = &[
    ("ready_entries_*", &["ObserveLoads"]),
    ("ready_claim_attempt_batches_*", &["ObserveLoads"]),
    ("receipt_completion_batches_*", &["HideCompleted", "ObserveLoads"]),
    ("queue_terminal_count_deltas_*", &["FindDeltas", "FoldDeltas", "ObserveLoads"]),
    ("lease_claim_batches_*", &["CountClaims", "ObserveLoads"]),
    ("requests", &["ReadNextDue"]),
];

/// Steps that take long to plan and leave the choice of a generic plan to the server. The penalty for a
/// disabled scan would decide that choice.
const WITHOUT_PENALTY: &[&str] = &[
    "PollLanes",
    "ReadCounts",
    "ReadManyCounts",
    "ListQueues",
    "LocateJob",
    "LoadJob",
    "FindAttempt",
];

struct Installation {
    client: Client,
    sql: Sql,
    schema: &'static str,
    lane: LaneId,
}

impl Installation {
    async fn new(schema: &'static str) -> Self {
        // Another test's new schema would invalidate all cached plans.
        let connector = Connector::from_text(Server::exclusive().unwrap().url()).unwrap();
        let mut client = connector.connect().await.unwrap().into_client();
        let sql = Sql::new(SchemaName::new(schema).unwrap());
        migrate(&mut client, sql.schema()).await.unwrap();
        let own = connector.connect().await.unwrap().into_client();
        let declare = DeclareQueue::new(QueueName::new("mail").unwrap(), 1).unwrap();
        let mut session = Session::new(own, sql.clone(), Statements::Named);
        let lane = session.run(declare).await.unwrap().unwrap()[0].lane;
        Self { client, sql, schema, lane }
    }

    /// Runs a script in which `S.` stands for the schema, and returns its rows.
    async fn rows(&self, script: &str) -> Vec<Vec<String>> {
        let script = script.replace("S.", &format!("{}.", self.schema));
        let messages = self.client.simple_query(&script).await;
        let messages = messages.unwrap_or_else(|e| panic!("{e:?}: {script}"));
        let rows = messages.iter().filter_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect())
        });
        rows.collect()
    }

    /// Selects `columns` of the installation's relations `c` of the given kinds.
    async fn relations(&self, columns: &str, kinds: &str) -> Vec<Vec<String>> {
        let schema = self.schema;
        self.rows(&format!(
            "select {columns} from pg_class c
              where c.relnamespace = '{schema}'::regnamespace and c.relkind in ({kinds})"
        ))
        .await
    }

    async fn analyze(&self) {
        let tables = self.relations("c.oid::regclass", "'r'").await.concat();
        self.rows(&format!("analyze {}", tables.join(", "))).await;
    }

    /// Leaves many dead rows, as an old snapshot does. The statistics then count no rows, but still describe the deleted ones.
    async fn drain(&self) {
        let lane = self.lane.0;
        self.rows(&format!(
            "alter table S.deferred_jobs set (autovacuum_enabled = off);
             insert into S.deferred_jobs (job_id, lane_id, run_at, kind, args, max_attempts)
             select 1000000 + n, {lane}, now() - n % 97 * interval '1 s', repeat('k', 200), '{{}}', 25
               from generate_series(1, 30000) as n;
             analyze S.deferred_jobs; delete from S.deferred_jobs; analyze S.deferred_jobs"
        ))
        .await;
    }

    /// Plans a statement for the given arguments.
    async fn explain(&self, text: &str, arguments: &[&str]) -> Value {
        let list = arguments.join(", ");
        let list = if list.is_empty() { list } else { format!("({list})") };
        let script =
            format!("prepare p as {text}; explain (format json) execute p{list}; deallocate p");
        let explained: Value = serde_json::from_str(&self.rows(&script).await[0][0]).unwrap();
        explained[0]["Plan"].clone()
    }

    /// Lists the large tables that generic plans read without a condition on the first column of an index.
    /// TID range scans are deliberate (`leaf/heap_scan.sql`).
    async fn scans(&self) -> BTreeSet<(String, String)> {
        let indexes = self.relations("c.relname, pg_get_indexdef(c.oid, 1, true)", "'i'").await;
        let first_columns: BTreeMap<_, _> =
            indexes.iter().map(|row| (of_any_slot(&row[0]), format!("{} ", row[1]))).collect();
        self.rows(&format!("{}; set local plan_cache_mode = force_generic_plan", Sql::begin(0)))
            .await;
        let (mut scans, mut seen) = (BTreeSet::new(), BTreeSet::new());
        for step in one_of_each().unwrap() {
            let statement = self.sql.render(&step);
            let Mode::Bind(values) = &statement.mode else { continue };
            if !seen.insert(statement.sql.clone()) {
                continue;
            }
            let plan = self.explain(&statement.sql, &vec!["null"; values.len()]).await;
            let is_penalised = plan["Total Cost"].as_f64().unwrap() > 1e9;
            assert!(!is_penalised || !WITHOUT_PENALTY.contains(&step.name()), "{step}");
            let (step, planning_ms) = (step.name().to_owned(), Vec::new());
            let planned = Executed { step, plan, compiled: false, planning_ms, ms: 0.0 };
            for access in planned.accesses().into_keys() {
                let is_scan = match first_columns.get(&access.index) {
                    Some(first) => !access.condition.split(", ").any(|c| c.starts_with(first)),
                    None => access.how == "whole",
                };
                if is_scan && LARGE.contains(&access.table.as_str()) {
                    scans.insert((planned.step.clone(), access.table));
                }
            }
        }
        self.rows("rollback").await;
        scans
    }

    /// Counts the blocks of the installation that this session has read since it last reported its statistics.
    async fn blocks(&self) -> i64 {
        let sum = self.relations("sum(pg_stat_get_xact_blocks_fetched(c.oid))", "'r', 'i'").await;
        sum[0][0].parse().unwrap()
    }
}

/// A statement that fails this test needs a condition that forces its index, or `plan_and_bind`.
#[tokio::test]
#[ignore = "slow tier"]
async fn prepared_statements_scan_no_large_table_whatever_the_statistics() {
    let on = Installation::new("cached_statements").await;
    let mut scans = on.scans().await;
    on.analyze().await;
    scans.extend(on.scans().await);
    on.drain().await;
    scans.extend(on.scans().await);
    assert!(
        scans.contains(&("CountClaims".to_owned(), "lease_claim_batches_*".to_owned())),
        "{scans:?}"
    );
    scans.retain(|(step, table)| {
        !SCANS.iter().any(|(known, steps)| known == table && steps.contains(&step.as_str()))
    });
    assert_eq!(scans, BTreeSet::new());
}

/// `testing::enqueued` runs these statements with the caller's settings, in a database with few rows.
#[tokio::test]
#[ignore = "slow tier"]
async fn finding_waiting_jobs_costs_too_little_to_be_compiled() {
    let on = Installation::new("cached_costs").await;
    let list = |state| {
        let filter = ListFilter { jobs: JobFilter::default(), ..ListFilter::newest(state, 1000) };
        let arguments = "null,'send',null,null,null,'scheduled',false,null,null,null,null,null,null,null,null,null,null,null,'{}',\
                         null,null,0,9223372036854775807,1000";
        (Step::ListJobs { filter }, arguments)
    };
    let load = (Step::LoadJob { job: JobId(1) }, "1");
    let steps = [list(JobState::Available), list(JobState::Scheduled), load];
    on.rows("set jit = off").await;
    for statistics in ["none", "of empty tables"] {
        for (step, arguments) in &steps {
            let statement = on.sql.render(step);
            let (Mode::Bind(values) | Mode::PlanAndBind(values)) = &statement.mode else {
                panic!("{step}")
            };
            let arguments: Vec<_> = arguments.split(',').take(values.len()).collect();
            let cost = on.explain(&statement.sql, &arguments).await["Total Cost"].as_f64().unwrap();
            // The default of jit_above_cost.
            assert!(cost < 100_000.0, "{step} costs {cost} with statistics {statistics}");
        }
        on.analyze().await;
    }
}

/// The leader deletes unused keys after a sample, with a limit that a generic plan would ignore.
#[tokio::test]
#[ignore = "slow tier"]
async fn statements_after_a_sample_are_planned_for_their_parameters() {
    let on = Installation::new("cached_sample").await;
    on.rows("begin").await;
    let (steps, mut prepared) =
        ([Step::WaitBriefly, Step::SampleActivity { idle: Span::ZERO }], Prepared::default());
    Embedded::new(on.sql.clone()).run(prepared.on(&on.client), &steps).await.unwrap();
    assert_eq!(on.rows("show plan_cache_mode").await, [["auto"]]);
}

/// Calls of SQL functions. `N` stands for a new number in each round.
const CALLS: &[&str] = &[
    "select S.enqueue_job('mail', 'send', key => 'now N')",
    "select S.enqueue_job('mail', 'send', key => 'now N')",
    "select S.enqueue_job('mail', 'send', key => 'later N', run_at => now() + '1 day')",
    "select S.enqueue_job('mail', 'send', key => 'later N', run_at => now() + '1 day')",
    "select S.enqueue_once('token N', 'mail', 'send')",
    "select S.enqueue_once('token N', 'mail', 'send')",
    "select S.job_state(1)",
    "select S.job_state(2)",
    "select S.load_job(1)",
    "select S.request_outcome(N)",
];

/// Fills each table and index to more than a hundred blocks.
const FILL: &str = "
  insert into S.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
  select current_slot, generation, {lane}, 'send', '{}', 25 from S.queue_ring_state, generate_series(1, 30000);
  insert into S.deferred_jobs (lane_id, run_at, kind, args, max_attempts)
  select {lane}, now() + '1 hour', 'send', '{}', 25 from generate_series(1, 60000);
  insert into S.job_keys (key) select sha256(int4send(n)) from generate_series(1, 30000) as n;
  insert into S.requests (request_id, verb, job_id) overriding system value
  select n, 'retry', n from generate_series(1001, 41000) as n;
  insert into S.request_outcomes select n, 'retried', now() from generate_series(50001, 90000) as n";

/// Runs [`CALLS`] and the library's keyed enqueue, and returns the blocks that each read.
async fn round(on: &Installation, prepared: &mut Prepared, n: u8) -> Vec<(&'static str, i64)> {
    let mut read = Vec::new();
    for call in CALLS {
        let before = on.blocks().await;
        on.rows(&call.replace('N', &n.to_string())).await;
        read.push((*call, on.blocks().await - before));
    }
    let job = NewJob::new(on.lane, Kind::new("send").unwrap(), "{}".to_owned(), 25, None).unwrap();
    let run_at = Some(Instant::from_unix_us(4_000_000_000_000_000));
    let jobs = vec![KeyedNewJob { job, run_at, key: Some((JobKey([n; 32]), Until::Done)) }];
    let told = vec![ToldJob::New(0)];
    let token = KeptToken { token: JobKey([n + 100; 32]), of: JobsDigest([9; 32]), told };
    for (name, token) in
        [("new key", Some(token.clone())), ("known token", Some(token)), ("held key", None)]
    {
        let step = Step::EnqueueUnique { jobs: jobs.clone(), token, wait_ms: 100, shares: true };
        let before = on.blocks().await;
        Embedded::new(on.sql.clone()).run(prepared.on(&on.client), &[step]).await.unwrap();
        read.push((name, on.blocks().await - before));
    }
    read
}

/// One transaction does everything, so autovacuum cannot invalidate the plans.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_keep_using_indexes_and_leave_the_callers_settings() {
    let on = Installation::new("cached_functions").await;
    on.analyze().await;
    on.rows("begin").await;
    let settings = "select name, setting from pg_settings where name ~ '^(enable_|jit$|max_par|plan_c|search_p)'";
    let before = on.rows(settings).await;
    let mut prepared = Prepared::default();
    // PostgreSQL considers a generic plan from the sixth execution.
    let mut few = Vec::new();
    for n in 0..7 {
        few = round(&on, &mut prepared, n).await;
    }
    on.rows(&FILL.replace("{lane}", &on.lane.0.to_string())).await;
    for ((call, few), (_, many)) in few.into_iter().zip(round(&on, &mut prepared, 7).await) {
        assert!((1..few + 60).contains(&many), "{call} read {few} blocks, then {many}");
    }
    assert_eq!(on.rows("select available from S.counts('mail')").await, [["30016"]]);
    let load = Step::LoadJob { job: JobId(1) };
    Embedded::new(on.sql.clone()).run(prepared.on(&on.client), &[load]).await.unwrap();
    assert_eq!(on.rows(settings).await, before);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn functions_skip_the_dead_rows_of_a_drained_table() {
    let on = Installation::new("cached_drained").await;
    let mut prepared = Prepared::default();
    on.analyze().await;
    on.rows("begin").await;
    round(&on, &mut prepared, 0).await;
    // Both rounds plan their statements, and find no earlier job deferred.
    on.rows("delete from S.deferred_jobs; discard plans").await;
    let few = round(&on, &mut prepared, 1).await;
    on.drain().await;
    for ((call, few), (_, many)) in few.into_iter().zip(round(&on, &mut prepared, 2).await) {
        assert!(many < few + 60, "{call} read {few} blocks, then {many}");
    }
    let scans = "select pg_stat_get_xact_numscans('S.deferred_jobs_due'::regclass)";
    let before = on.rows(scans).await;
    on.rows("select S.key_holders(array(select key from S.job_keys), 'again')").await;
    assert_eq!(on.rows(scans).await, before, "the sweep of keys");
}

/// A search narrows its ranges until each is fast enough, so a range must not cost a scan of another index.
#[tokio::test]
#[ignore = "slow tier"]
async fn ranges_of_ids_use_the_primary_key_of_a_drained_table() {
    let on = Installation::new("cached_ranges").await;
    let samples = one_of_each().unwrap();
    let query = samples.into_iter().find_map(|step| match step {
        Step::FindJobs { query, .. } => Some(query),
        _ => None,
    });
    let between = (JobId(1_010_000), JobId(1_020_000));
    let find = Step::FindJobs { query: query.unwrap(), between, limit: 50 };
    let list = |limit| Step::ListJobs { filter: ListFilter::newest(JobState::Scheduled, limit) };
    let mut prepared = Prepared::default();
    on.rows("begin; set local jit = off").await;
    on.drain().await;
    let scans = "select pg_stat_get_xact_numscans('S.deferred_jobs_due'::regclass)";
    let before = on.rows(scans).await;
    for step in [find, list(50), list(10_000)] {
        let name = step.name();
        Embedded::new(on.sql.clone()).run(prepared.on(&on.client), &[step]).await.unwrap();
        assert_eq!(on.rows(scans).await, before, "{name}");
    }
}
