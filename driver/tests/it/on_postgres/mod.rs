//! Runs histories on PostgreSQL, over any client library: one installation on its own server, reset
//! for each history by deleting all rows, so that ids and positions begin anew.
//!
//! PostgreSQL's clock can't be set, so time passes by moving every stored instant back. The server
//! is shared with no other test and runs no autovacuum: snapshots show which transaction ids are in
//! flight in the whole server, and the evidence that a claim writes depends on them.

pub(crate) mod suite;
mod tables;

use std::collections::BTreeMap;

use awa_core::ops::{End, Lost, Stop};
use awa_core::{
    Instant, JobId, LaneId, Operation, Reply, SchemaName, Segment, Span, Step, Transaction, rules,
};
use awa_devpg::{Options, Server};
use awa_driver::tokio_postgres::{Client, Statement, error::SqlState};
use awa_driver::{
    Answer, Connector, Embedded, Error, Executor, Row, Session, Sql, Statement as Sent, Statements,
    migrate,
};
use awa_model_tests::history::{Acts, Rings, Storage, Trouble};
use tables::Tables;
use tokio::runtime::Runtime;

/// A connection of one client library.
pub(crate) trait Connection: Send + Sized {
    async fn connect(server: &str, sql: &Sql) -> Self;

    /// Runs a script, such as COMMIT.
    fn script(&mut self, text: &str) -> impl Future<Output = ()> + Send;

    /// The connection, to run steps on.
    fn executor(&mut self) -> impl Executor;

    /// Runs an operation with as few round trips as the library allows.
    async fn run<O: Operation>(
        &mut self,
        embedded: &Embedded,
        operation: O,
    ) -> Result<O::Outcome, Trouble> {
        Doomed::new(self, embedded, &mut Acts::all()).drive(operation).await
    }
}

impl Connection for Session {
    async fn connect(server: &str, sql: &Sql) -> Self {
        let client = Connector::from_text(server).unwrap().connect().await.unwrap().into_client();
        Session::new(client, sql.clone(), Statements::Named)
    }

    async fn script(&mut self, text: &str) {
        self.client().batch_execute(text).await.unwrap();
    }

    fn executor(&mut self) -> impl Executor {
        self.client()
    }

    async fn run<O: Operation>(
        &mut self,
        _: &Embedded,
        operation: O,
    ) -> Result<O::Outcome, Trouble> {
        Session::run(self, operation).await.map_err(|e| trouble(&e))?.map_err(Trouble::Refused)
    }
}

/// An installation, a worker and producers.
pub(crate) struct OnPostgres<C = Session> {
    runtime: Runtime,
    sql: Sql,
    tables: Tables,
    dump: Statement,
    worker: C,
    /// For the harness's own statements.
    plain: Client,
    /// For transactions that run one statement at a time.
    embedded: Embedded,
    producers: BTreeMap<u8, C>,
    shifted: Span,
    /// Dropped last.
    server: Server,
}

fn server() -> Server {
    // The oracle's reads would otherwise be planned on every call, which takes most of the suite's time.
    let settings = [("autovacuum", "off"), ("plan_cache_mode", "force_generic_plan")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let options = Options { settings, ignore_database_url: true, ..Options::default() };
    Server::acquire(&options).unwrap_or_else(|e| panic!("{e}"))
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

impl<C: Connection> OnPostgres<C> {
    /// Migrates a schema of that name.
    pub(crate) fn migrated(schema: &str) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.unwrap();
        let server = server();
        let connector = Connector::from_text(server.url()).unwrap();
        let schema = SchemaName::new(schema).unwrap();
        let sql = Sql::new(schema.clone());
        let (plain, tables, dump) = runtime.block_on(async {
            let mut plain = connector.connect().await.unwrap().into_client();
            migrate(&mut plain, &schema).await.unwrap();
            // No JIT: hundreds of empty children make a dump look expensive, and compiling it would be.
            plain.batch_execute("set jit = off").await.unwrap();
            let tables = Tables::of(&plain, &schema).await;
            let dump = plain.prepare(&tables.dump).await.unwrap();
            (plain, tables, dump)
        });
        let worker = runtime.block_on(C::connect(server.url(), &sql));
        let embedded = Embedded::new(sql.clone());
        let (producers, shifted) = (BTreeMap::new(), Span::ZERO);
        Self { runtime, sql, tables, dump, worker, plain, embedded, producers, shifted, server }
    }

    /// Resets the tables to their state after the migration, with rings of these sizes.
    pub(crate) fn reset(&mut self, rings: Rings) {
        let script = self.tables.reset(rings);
        for producer in self.producers.values_mut() {
            self.runtime.block_on(producer.script("rollback"));
        }
        self.runtime.block_on(self.plain.batch_execute(&script)).unwrap();
        self.shifted = Span::ZERO;
    }

    pub(crate) fn execute(&self, script: &str) {
        self.runtime.block_on(self.plain.batch_execute(script)).unwrap();
    }

    /// Waits until every snapshot held by a producer is old enough to count as pinning the horizon
    /// (`ProbePinnedHorizon`), as it does at once on the World.
    fn let_snapshots_age(&self) {
        let young = "select count(*) from pg_stat_activity
             where datname = current_database() and state like 'idle in transaction%'
               and backend_xmin is not null
               and state_change > clock_timestamp() - interval '100 milliseconds'";
        let count = async || -> i64 { self.plain.query_one(young, &[]).await.unwrap().get(0) };
        while self.runtime.block_on(count()) > 0 {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
    }

    fn producer(&mut self, producer: u8) -> &mut C {
        let connect = || self.runtime.block_on(C::connect(self.server.url(), &self.sql));
        self.producers.entry(producer).or_insert_with(connect)
    }
}

async fn backend_pid(mut executor: impl Executor) -> i32 {
    let ask = vec![Sent::question("select pg_backend_pid()")];
    match executor.execute(ask).await.given.pop() {
        Some(Answer::Rows(rows)) => rows[0].at(0).unwrap(),
        Some(Answer::Done | Answer::Copied(_)) | None => panic!("no process id"),
    }
}

/// A separate backend that runs one statement at a time until it is killed.
struct Doomed<'a, C> {
    connection: &'a mut C,
    embedded: &'a Embedded,
    acts: &'a mut Acts,
    open: bool,
    trouble: Option<Trouble>,
}

impl<'a, C: Connection> Doomed<'a, C> {
    fn new(connection: &'a mut C, embedded: &'a Embedded, acts: &'a mut Acts) -> Self {
        Self { connection, embedded, acts, open: false, trouble: None }
    }

    fn spend(&mut self) -> Result<(), Trouble> {
        if self.acts.spend() { Ok(()) } else { Err(Trouble::Crashed) }
    }

    async fn end(&mut self, how: &str) {
        if std::mem::take(&mut self.open) {
            self.connection.script(how).await;
        }
    }

    /// Returns the replies up to a refusal, and whether there was one.
    async fn say(&mut self, steps: &[Step]) -> Result<(Vec<Reply>, bool), Trouble> {
        if !self.open {
            self.connection.script(&Sql::begin(0)).await;
            self.open = true;
        }
        let mut replies = Vec::new();
        for step in steps {
            self.spend()?;
            match self.embedded.run(self.connection.executor(), std::slice::from_ref(step)).await {
                Ok(reply) => replies.extend(reply),
                Err(error) => {
                    self.end("rollback").await;
                    let Some(refusal) = error.as_refusal() else { return Err(trouble(&error)) };
                    replies.push(Reply::Refused(refusal));
                    return Ok((replies, true));
                }
            }
        }
        Ok((replies, false))
    }

    async fn drive<O: Operation>(mut self, operation: O) -> Result<O::Outcome, Trouble> {
        let ended = operation.run(&mut self).await;
        if let Some(trouble) = self.trouble {
            return Err(trouble);
        }
        // No act is spent if the last flush has committed already.
        if self.open {
            self.spend()?;
            self.end(if ended.is_ok() { "commit" } else { "rollback" }).await;
        }
        match ended {
            Ok(outcome) | Err(End::With(outcome)) => Ok(outcome),
            Err(End::Stop(Stop::Refused(refusal))) => Err(Trouble::Refused(refusal)),
            Err(End::Stop(Stop::Fault(fault))) => Err(Trouble::Bug(fault)),
            Err(End::Stop(Stop::Lost)) => Err(Trouble::Other("it lost nothing".to_owned())),
        }
    }
}

impl<C: Connection> Transaction for Doomed<'_, C> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let flushed = async {
            let (replies, refused) = self.say(&steps).await?;
            if commits && !refused {
                self.spend()?;
                self.end("commit").await;
            }
            Ok(replies)
        };
        flushed.await.map_err(|trouble| {
            self.trouble = Some(trouble);
            Lost
        })
    }
}

impl<C: Connection> Storage for OnPostgres<C> {
    fn run<O: Operation + Clone>(
        &mut self,
        operation: O,
        acts: &mut Acts,
    ) -> Result<O::Outcome, Trouble> {
        if std::any::type_name::<O>().contains("ops::rollup") {
            self.let_snapshots_age();
        }
        if *acts == Acts::all() {
            return self.runtime.block_on(self.worker.run(&self.embedded, operation));
        }
        self.runtime.block_on(async {
            let mut connection = C::connect(self.server.url(), &self.sql).await;
            let pid = backend_pid(connection.executor()).await;
            let ran = Doomed::new(&mut connection, &self.embedded, acts).drive(operation).await;
            // Waits until the backend and its locks are gone.
            let gone = "select pg_terminate_backend($1, 10000)";
            let gone: bool = self.plain.query_one(gone, &[&pid]).await.unwrap().get(0);
            assert!(gone, "backend {pid} does not go");
            ran
        })
    }

    fn begin(&mut self, producer: u8, repeatable_read: bool) {
        let level = if repeatable_read { "repeatable read" } else { "read committed" };
        let begin = format!("begin isolation level {level}");
        self.producer(producer);
        let producer = self.producers.get_mut(&producer).unwrap();
        self.runtime.block_on(producer.script(&begin));
    }

    fn say(&mut self, producer: u8, steps: Vec<Step>) -> Result<Vec<Reply>, Trouble> {
        let producer = self.producers.get_mut(&producer).unwrap();
        let said = self.embedded.run(producer.executor(), &steps);
        self.runtime.block_on(said).map_err(|error| trouble(&error))
    }

    fn end(&mut self, producer: u8, commits: bool) {
        let end = if commits { "commit" } else { "rollback" };
        self.runtime.block_on(self.producers.get_mut(&producer).unwrap().script(end));
    }

    fn now(&mut self) -> Instant {
        let clock = "select (extract(epoch from clock_timestamp()) * 1000000)::bigint";
        let row = self.runtime.block_on(self.plain.query_one(clock, &[])).unwrap();
        Instant::from_unix_us(row.get(0))
    }

    fn advance(&mut self, by: Span) {
        self.execute(&self.tables.shift(by));
        self.shifted = Span::from_us((self.shifted.us() + by.us()) as u64);
    }

    fn shifted(&self) -> Span {
        self.shifted
    }

    fn dump(&mut self) -> String {
        let rows = self.runtime.block_on(self.plain.query(&self.dump, &[])).unwrap();
        let mut lines: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        lines.sort();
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
