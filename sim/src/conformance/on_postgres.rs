//! Runs histories on PostgreSQL through a driver. All rows are deleted before each history, so that
//! ids and positions start again.
//!
//! Random histories set the database's clock (`clock.sql`). Scenarios also compare it with the ages of
//! sessions, so they keep the real clock, and time passes by moving every stored instant back. The server
//! is shared with no other test and runs no autovacuum: snapshots show which transaction ids are in
//! flight in the whole server, and the evidence that a claim writes depends on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use awa::Error;
use awa::engine::{Checkout, Driver, Sql};
use awa::tokio_postgres::{Client, Statement, error::SqlState};
use awa_core::{Instant, JobId, LaneId, Operation, Reply, Segment, Span, Step, rules};
use awa_driver::Embedded;
use awa_model_tests::history::{Acts, Rings, Storage, Trouble};
use tokio::runtime::Runtime;

use super::doomed::{Backend, Doomed};
use super::tables::Tables;
use super::{Connect, Postgres, admin, sql};

/// Long enough that a busy machine causes no timeouts.
const ANSWER_WITHIN: Duration = Duration::from_secs(12);

/// An installation, with a worker on the driver under test and producers on tokio-postgres.
pub struct OnPostgres {
    sql: Sql,
    tables: Tables,
    dump: Statement,
    driver: Arc<dyn Driver>,
    worker: Checkout<'static>,
    /// For the harness's own statements.
    plain: Client,
    /// For the producers' transactions.
    embedded: Embedded,
    producers: BTreeMap<u8, Client>,
    shifted: Span,
    /// The database's clock, if it is set.
    clock: Option<Instant>,
    /// The tables that have had rows in a dump.
    dumped: BTreeSet<String>,
    url: String,
    runtime: Runtime,
    /// Dropped last.
    _server: Arc<Postgres>,
}

async fn checkout(driver: &dyn Driver) -> Checkout<'static> {
    let connection = driver.connect(ANSWER_WITHIN).await.expect("Driver::connect");
    Checkout::new(connection, &sql(), ANSWER_WITHIN)
}

fn trouble(error: &Error) -> Trouble {
    if let Some(fault) = error.as_fault() {
        return Trouble::Bug(fault.clone());
    }
    if let Some(refusal) = error.as_refusal() {
        return Trouble::Refused(refusal);
    }
    match error.sqlstate() {
        Some(state) if *state == SqlState::UNIQUE_VIOLATION => Trouble::DuplicateKey,
        Some(_) | None => Trouble::Other(format!("{error:#}")),
    }
}

impl OnPostgres {
    pub(super) fn new(server: Arc<Postgres>, connect: &dyn Connect) -> Self {
        let (runtime, url, sql) =
            (super::runtime(), server.database_after(include_str!("clock.sql")), sql());
        let (plain, tables, dump, driver, worker) = runtime.block_on(async {
            let plain = admin(&url).await;
            // JIT would compile the dump, whose hundreds of empty partitions look expensive. Without
            // generic plans, planning the oracle's reads takes most of the suite's time.
            let settings = "set jit = off; set plan_cache_mode = force_generic_plan;
                do $$ begin execute format('alter database %I set plan_cache_mode = force_generic_plan',
                  current_database()); end $$";
            plain.batch_execute(settings).await.expect("configure the database");
            // The order of a batch's cancel requests is unspecified. An index scan yields the World's.
            let in_order = "alter function conformance.cancel_batch set enable_bitmapscan = off";
            plain.batch_execute(in_order).await.expect(in_order);
            let tables = Tables::of(&plain, sql.schema()).await;
            let dump = plain.prepare(&tables.dump).await.expect("prepare the dump");
            let driver = connect.driver(&url).await;
            assert!(driver.is_postgres(), "use Conformance::in_memory for this driver");
            let worker = checkout(&*driver).await;
            (plain, tables, dump, driver, worker)
        });
        let embedded = Embedded::new(sql.clone());
        let (producers, shifted) = (BTreeMap::new(), Span::ZERO);
        Self {
            sql,
            tables,
            dump,
            driver,
            worker,
            plain,
            embedded,
            producers,
            shifted,
            clock: None,
            dumped: BTreeSet::new(),
            url,
            runtime,
            _server: server,
        }
    }

    /// Resets the tables to their state after the migration, with rings of these sizes.
    pub fn reset(&mut self, rings: Rings) {
        self.reset_at(rings, None);
    }

    /// Also sets the clock, at which the slots are opened.
    pub(super) fn reset_at(&mut self, rings: Rings, clock: Option<Instant>) {
        let script = self.tables.reset(rings);
        for producer in self.producers.values() {
            self.runtime.block_on(producer.batch_execute("rollback")).expect("roll back");
        }
        self.set_clock(clock);
        self.execute(&script);
        self.shifted = Span::ZERO;
    }

    /// Stops the database's clock at an instant, or with `None` restores the real clock.
    fn set_clock(&mut self, clock: Option<Instant>) {
        self.clock = clock;
        let us = clock.map_or(0, Instant::unix_us);
        self.execute(&format!("select setval('public.test_clock', {us})"));
    }

    /// The stored functions that were never called and the tables that never had a row in a dump, for Awa's own tests.
    #[doc(hidden)]
    pub fn unreached(&mut self) -> BTreeSet<String> {
        // A backend reports its statistics when it becomes idle, at most once a second.
        for pause in ["select pg_sleep(1)", "select pg_sleep(0.1)"] {
            self.runtime.block_on(self.worker.query("report statistics", pause)).expect(pause);
        }
        let all = "select proname || '()' from pg_proc where pronamespace = $1::text::regnamespace
             group by proname having coalesce(sum(pg_stat_get_function_calls(oid)), 0) = 0
             union all
            select relname::text from pg_class
             where relnamespace = $1::text::regnamespace and relkind in ('r', 'p') and relname !~ '_[0-9]+$'";
        let schema = self.sql.schema().as_str();
        let rows = self.runtime.block_on(self.plain.query(all, &[&schema])).expect(all);
        let all: BTreeSet<String> = rows.iter().map(|row| row.get(0)).collect();
        &all - &self.dumped
    }

    /// Runs a script as the superuser.
    pub fn execute(&self, script: &str) {
        self.runtime.block_on(self.plain.batch_execute(script)).expect(script);
    }

    /// Waits until every snapshot held by a producer is old enough to count as pinning the horizon
    /// (`ProbePinnedHorizon`), as it does at once on the World.
    fn let_snapshots_age(&self) {
        let young = "select count(*) from pg_stat_activity
             where datname = current_database() and state like 'idle in transaction%'
               and backend_xmin is not null
               and state_change > real_clock_timestamp() - interval '100 milliseconds'";
        let count = async || -> i64 { self.plain.query_one(young, &[]).await.expect(young).get(0) };
        while self.runtime.block_on(count()) > 0 {
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    async fn run_doomed<O: Operation>(
        &self,
        operation: O,
        acts: &mut Acts,
    ) -> Result<O::Outcome, Trouble> {
        let mut connection = checkout(&*self.driver).await;
        let rows = connection.query("identify the backend", "select pg_backend_pid()").await;
        let rows = rows.map_err(|error| trouble(&error))?;
        let pid = rows.first().and_then(|row| row.get(0)?.parse().ok());
        let pid = pid.ok_or_else(|| Trouble::Other(format!("not a process id: {rows:?}")))?;
        let mut backend = Backend { admin: &self.plain, pid, acts, is_dead: false };
        let ran = connection.run(Doomed { operation, backend: &mut backend }).await;
        if backend.is_dead {
            return Err(Trouble::Crashed);
        }
        ran.map_err(|error| trouble(&error))?.map_err(Trouble::Refused)
    }
}

impl Storage for OnPostgres {
    fn run<O: Operation + Clone>(
        &mut self,
        operation: O,
        acts: &mut Acts,
    ) -> Result<O::Outcome, Trouble> {
        if std::any::type_name::<O>().contains("ring::rollup") {
            self.let_snapshots_age();
        }
        if *acts != Acts::all() {
            return self.runtime.block_on(self.run_doomed(operation, acts));
        }
        let ran = self.runtime.block_on(self.worker.run(operation));
        ran.map_err(|error| trouble(&error))?.map_err(Trouble::Refused)
    }

    fn begin(&mut self, producer: u8, repeatable_read: bool) {
        let level = if repeatable_read { "repeatable read" } else { "read committed" };
        let begin = format!("begin isolation level {level}");
        let connect = || self.runtime.block_on(admin(&self.url));
        let producer = self.producers.entry(producer).or_insert_with(connect);
        self.runtime.block_on(producer.batch_execute(&begin)).expect("begin");
    }

    fn say(&mut self, producer: u8, steps: Vec<Step>) -> Result<Vec<Reply>, Trouble> {
        let said = self.embedded.run(&self.producers[&producer], &steps);
        self.runtime.block_on(said).map_err(|error| trouble(&error))
    }

    fn end(&mut self, producer: u8, commits: bool) {
        let end = if commits { "commit" } else { "rollback" };
        self.runtime.block_on(self.producers[&producer].batch_execute(end)).expect(end);
    }

    fn now(&mut self) -> Instant {
        let clock = "select (extract(epoch from clock_timestamp()) * 1000000)::bigint";
        let row = self.runtime.block_on(self.plain.query_one(clock, &[])).expect(clock);
        Instant::from_unix_us(row.get(0))
    }

    fn advance(&mut self, by: Span) {
        if let Some(now) = self.clock {
            return self.set_clock(Some(now.after(by)));
        }
        self.execute(&self.tables.shift(by));
        self.shifted = Span::from_us((self.shifted.us() + by.us()) as u64);
    }

    fn shifted(&self) -> Span {
        self.shifted
    }

    fn dump(&mut self) -> String {
        let masks_times = self.clock.is_none();
        let rows = self.runtime.block_on(self.plain.query(&self.dump, &[&masks_times]));
        let rows = rows.expect("dump the tables");
        let mut lines: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        lines.sort();
        self.dumped
            .extend(lines.iter().filter_map(|line| Some(line.split_once(':')?.0.to_owned())));
        lines.join("\n") + "\n"
    }

    fn check(&mut self) -> Result<(), String> {
        Ok(())
    }

    fn plant_failure(&mut self, at: Segment, lane: LaneId, seq: i64, job: i64) {
        let (slot, generation, bucket) =
            (at.slot.0, at.generation.0, rules::counter_bucket(JobId(job)).0);
        let schema = format!("\"{}\"", self.sql.schema().as_str());
        self.execute(&format!(
            "insert into {schema}.done_entries (ready_slot, ready_generation, lane_id, lane_seq, job_id, \
             attempt, run_lease, finalized_at, state, kind) \
             values ({slot}, {generation}, {lane}, {seq}, {job}, 1, 0, now(), 'failed', 'planted'); \
             insert into {schema}.queue_terminal_count_deltas (ready_slot, ready_generation, lane_id, \
             counter_bucket, delta, state) \
             values ({slot}, {generation}, {lane}, {bucket}, 1, 'failed')",
            lane = lane.0
        ));
    }

    fn add_sequence_margin(&mut self, margin: i64) {
        let schema = self.sql.schema().as_str();
        self.execute(&format!(
            "select setval(s.id, coalesce(pg_sequence_last_value(s.id), n.unused) + {margin})
               from (values ('position_seq', 0), ('lease_claim_receipt_id_seq', 4096), ('strays_seq', 0),
                            ('open_segment_seq', 0)) as n (name, unused),
                    to_regclass(format('%I.%I', '{schema}', n.name)) as s (id)"
        ));
    }

    fn keep_bodies_of_failures(&mut self, are_kept: bool) {
        let schema = format!("\"{}\"", self.sql.schema().as_str());
        self.execute(&format!(
            "update {schema}.promises p set (enqueued_at, kept_body) = (
                 select j.created_at,
                        jsonb_build_object('lane_id', d.lane_id, 'max_attempts', j.max_attempts, 'kind', d.kind, 'args', j.args,
                                           'payload', d.payload, 'unique_key', encode(j.unique_key, 'hex'), 'unique_states', j.unique_states)
                   from (select d.created_at, d.max_attempts, d.args, d.unique_key, d.unique_states
                          union all
                         select r.created_at, r.max_attempts, r.args, r.unique_key, r.unique_states from {schema}.ready_entries r
                          where d.args is null and (r.ready_slot, r.lane_id, r.lane_seq) = (d.ready_slot, d.lane_id, d.lane_seq)) as j
                  where {are_kept} and j.args is not null
                    and exists (select from {schema}.needs n join {schema}.promises o on o.job_id = n.job_id and o.name = ''
                                 where n.on_job = d.job_id and o.outcome is distinct from 'completed'
                                   and (o.kind = 'job' or o.is_strict and o.outcome is distinct from 'cancelled')))
               from {schema}.done_entries d
              where d.state = 'failed' and p.job_id = d.job_id and p.name = ''"
        ));
    }

    fn miscount_failures(&mut self, at: Segment, lane: LaneId, by: i64) {
        let (slot, generation, lane) = (at.slot.0, at.generation.0, lane.0);
        let schema = format!("\"{}\"", self.sql.schema().as_str());
        self.execute(&format!(
            "insert into {schema}.queue_terminal_count_deltas (ready_slot, ready_generation, lane_id, \
             counter_bucket, delta, state) \
             values ({slot}, {generation}, {lane}, 0, {by}, 'failed')"
        ));
    }
}
