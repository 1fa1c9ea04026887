//! Gives each test its own server and installation, and helpers to drive them.

pub mod actions;
pub mod asserts;
#[path = "../../../../devpg/tests/it/common/calendar.rs"]
pub mod calendar;
pub mod drivers;
pub mod faults;
pub mod log;
pub mod process;
mod staged;
pub mod standby;
pub mod stepwise;
#[path = "../../../../devpg/tests/it/common/wait.rs"]
pub mod wait;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use awa::tokio_postgres::{self, NoTls};
use awa::{Access, Client, Instant, Job, RoleName, SchemaName};
use awa_core::ops::{
    Claim, ClaimOutcome, FindRollups, Finish, FinishOutcome, Finished, RollupPlan, RollupTick,
};
use awa_core::{ClaimedJob, LaneId, Segment, Window, limits};
use awa_devpg::{PgBouncer, Server};

pub use staged::Staged;
pub use wait::{WAIT_MAX, pause};

/// The schema of [`Bench::new`]. It isn't `awa`, so that a hard-coded name fails.
pub const SCHEMA: &str = "tested_schema";

/// The library's role. Its name needs quoting.
pub const MAINTAINER: &str = "awa tests \"maintainer\"";

/// The newest migration.
pub const LATEST: u32 = 64;

/// The migrations that `awa::migrate` applies to a schema of this version; 0: to none.
pub fn migrations_after(version: u32) -> Vec<u32> {
    [26].into_iter().chain(32..=LATEST).filter(|&each| each > version).collect()
}

/// Undoes the migrations after v032.
pub const BACK_TO_V032: &str = "delete from S.schema_migrations where version > 32;
             alter table S.ready_entries drop constraint strays_are_counted;
             drop trigger tell_rotation on S.queue_ring_state;
             drop function S.tell_rotation, S.announce_job, S.announce_row, S.forget_summaries, S.forget_body cascade;
             drop sequence S.open_segment_seq, S.strays_seq;
             drop aggregate S.concat(anycompatiblearray);
             drop table S.leadership, S.workers, S.pauses, S.cancel_requests, S.attempt_progress, S.job_keys, S.dead_letter_queues,
                        S.dead_letter_ring_state, S.dead_letter_ring_slots, S.schedules, S.requests, S.request_outcomes,
                        S.time_reports, S.schema_home, S.retentions, S.history_marker, S.prune_yields, S.truncations, S.activations,
                        S.promises, S.messages, S.needs, S.watches, S.wake_ups, S.failure_hooks, S.activity_samples, S.completion_summaries,
                        S.completed_retention, S.queue_restored_counts, S.open_retries, S.declared_limits, S.named_rates, S.rate_buckets,
                        S.queue_limits, S.group_limits, S.group_pauses, S.halted_keys, S.flow_queues, S.flow_groups, S.flow_orders, S.flow_attempts cascade;
             drop sequence S.truncations_seq, S.notify_seq;
             do $$ begin for slot in 100 .. 107 loop
               execute format('drop table S.done_entries_%1$s, S.queue_terminal_count_deltas_%1$s', slot);
             end loop; end $$;
             alter table S.lease_claim_batches drop column worker_id, drop column protocol;
             drop function S.older_protocol;
             alter table S.ready_entries drop constraint args_can_be_read, drop constraint payload_can_be_read,
                                         drop constraint kind_is_a_name;
             alter table S.deferred_jobs drop constraint args_can_be_read, drop constraint payload_can_be_read,
                                         drop constraint kind_is_a_name;
             drop function S.can_be_read, S.functions_version;
             alter table S.schema_migrations drop column oldest;
             alter table S.attempt_state drop column leased";

/// One installation, and two ways to it: the library's, by a role that may do what
/// [`awa::Access::Maintainer`] and its script say and nothing else (H56), and plain SQL, by its owner.
pub struct Bench {
    pub client: Client,
    pub schema: String,
    pub sql: tokio_postgres::Client,
    /// The connection string of its database.
    pub url: String,
    /// The library's connection string: by its role, or through PgBouncer.
    pub granted_url: String,
    pub _pooler: Option<PgBouncer>,
}

/// The connection string of a server that all tests share, for tests that install a schema themselves.
pub fn url() -> &'static str {
    Server::shared().unwrap_or_else(|e| panic!("{e}")).url()
}

/// Like [`url`], for another database of the server. `$DATABASE_URL` may be of either form.
pub fn of_database(url: &str, name: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        // If a key occurs twice, the last value counts.
        return format!("{url} dbname={name}");
    };
    let (place, options) = rest.split_once('?').map_or((rest, None), |(p, o)| (p, Some(o)));
    let host = place.split_once('/').map_or(place, |(host, _)| host);
    let options = options.map(|options| format!("?{options}")).unwrap_or_default();
    format!("{scheme}://{host}/{name}{options}")
}

/// The PgBouncer that `$AWA_TEST_PGBOUNCER` puts in front of `server`, and the library's connection string through
/// it: `told` declares the pooler, `noticed` leaves the library to detect it, and `session` does so in session mode.
/// The role is the superuser, since PgBouncer accepts no `options`.
fn pooled(server: &Server, database: &str) -> Option<(PgBouncer, String)> {
    let (pooler, told) = match std::env::var("AWA_TEST_PGBOUNCER").ok()?.as_str() {
        "told" => (PgBouncer::start(server, 4), " pgbouncer=true"),
        "noticed" => (PgBouncer::start(server, 4), ""),
        "session" => (PgBouncer::start_in_session_mode(server, 80), ""),
        other => panic!("AWA_TEST_PGBOUNCER={other}: told, noticed or session"),
    };
    let pooler = pooler.unwrap_or_else(|e| panic!("{e}"));
    let url = of_database(&pooler.url(), database) + told;
    Some((pooler, url))
}

/// Removes the default queue, so that a test's own lanes are the first, and grants [`MAINTAINER`] its privileges.
/// Tests log in as another role, so it sees the age of their transactions only with `pg_read_all_stats`.
fn preparation(schema: &str) -> String {
    let quoted = quote(schema);
    let (schema, role) = (SchemaName::new(schema).unwrap(), RoleName::new(MAINTAINER).unwrap());
    format!(
        "truncate {quoted}.queues, {quoted}.queue_lanes restart identity; {}; {}",
        create_role(MAINTAINER, "in role pg_read_all_stats"),
        awa::grants_script(&schema, &role, Access::Maintainer)
    )
}

fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Creates a role without rights, if it does not exist.
pub async fn make_role(owner: &tokio_postgres::Client, role: &str) {
    owner.batch_execute(&create_role(role, "")).await.unwrap();
}

fn create_role(role: &str, options: &str) -> String {
    format!(
        "do $make$ begin create role {} {options}; exception when duplicate_object or unique_violation then null; end $make$",
        quote(role)
    )
}

pub async fn grant(owner: &tokio_postgres::Client, schema: &str, role: &str, access: Access) {
    let (schema, role) = (SchemaName::new(schema).unwrap(), RoleName::new(role).unwrap());
    owner.batch_execute(&awa::grants_script(&schema, &role, access)).await.unwrap();
}

/// `url` for sessions that begin as `role`. Options in `url` are lost.
pub fn as_role(url: &str, role: &str) -> String {
    with_settings(url, &[&format!("role={role}")])
}

/// `url` with settings that a role or a database may have: each `name=value`.
pub fn with_settings(url: &str, settings: &[&str]) -> String {
    let escaped =
        settings.iter().map(|s| format!("-c {}", s.replace('\\', "\\\\").replace(' ', "\\ ")));
    let options = escaped.collect::<Vec<_>>().join(" ");
    if !url.contains("://") {
        let quoted = options.replace('\\', "\\\\").replace('\'', "\\'");
        return format!("{url} options='{quoted}'");
    }
    let encoded = percent_encoded(&options);
    format!("{url}{}options={encoded}", if url.contains('?') { '&' } else { '?' })
}

fn percent_encoded(text: &str) -> String {
    text.bytes().map(|b| format!("%{b:02X}")).collect()
}

/// A plain connection to the shared server of [`url`].
pub async fn connect() -> tokio_postgres::Client {
    plain(url()).await
}

/// JIT is off unless `url` turns it on: ring partitions have no statistics, so the server would spend seconds compiling
/// a test's own queries. The library's connections keep the server's default.
async fn plain(url: &str) -> tokio_postgres::Client {
    let mut config: tokio_postgres::Config = url.parse().unwrap();
    config.options(format!("-c jit=off {}", config.get_options().unwrap_or_default()));
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// The server that the calling test has to itself.
pub fn exclusive() -> &'static Server {
    Server::exclusive().unwrap_or_else(|e| panic!("{e}"))
}

/// A schema's name that no other test uses.
pub fn fresh_schema() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("t{}_{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

impl Bench {
    /// An installation with the queue `q`, in a new database on a server that no other test is using.
    pub async fn new() -> Self {
        Self::on(exclusive()).await
    }

    /// Like [`Bench::new`], on any private server.
    pub async fn on(server: &Server) -> Self {
        static SCRIPT: LazyLock<String> = LazyLock::new(|| {
            awa::migration_script(&SchemaName::new(SCHEMA).unwrap()) + &preparation(SCHEMA)
        });
        let database = server.create_database(&SCRIPT).unwrap_or_else(|e| panic!("{e}"));
        let url = of_database(server.url(), &database);
        let (pooler, pooled_url) = pooled(server, &database).unzip();
        let granted_url = pooled_url.unwrap_or_else(|| as_role(&url, MAINTAINER));
        Self { _pooler: pooler, ..Self::open(&url, SCHEMA, granted_url).await }
    }

    /// Migrates a schema in any database, which is much slower than [`Bench::new`].
    pub async fn at(url: &str, schema: &str) -> Self {
        awa::migrate(url, schema).await.unwrap();
        let owner = plain(url).await;
        let is_superuser = owner.query_one("show is_superuser", &[]).await.unwrap();
        if is_superuser.get::<_, &str>(0) != "on" {
            // It can't create roles, so the library connects as the owner.
            let quoted = quote(schema);
            let alone = format!("truncate {quoted}.queues, {quoted}.queue_lanes restart identity");
            owner.batch_execute(&alone).await.unwrap();
            return Self::open(url, schema, url.to_owned()).await;
        }
        owner.batch_execute(&preparation(schema)).await.unwrap();
        Self::open(url, schema, as_role(url, MAINTAINER)).await
    }

    async fn open(url: &str, schema: &str, granted_url: String) -> Self {
        let client = drivers::client(&granted_url, schema).await;
        client.declare_queue("q", 1).await.unwrap();
        let (sql, schema, url) = (plain(url).await, schema.to_owned(), url.to_owned());
        Self { client, schema, sql, url, granted_url, _pooler: None }
    }

    /// The name of its database.
    pub fn database(&self) -> String {
        self.url.parse::<tokio_postgres::Config>().unwrap().get_dbname().unwrap().to_owned()
    }

    /// `text` with the quoted schema for `S.`.
    pub fn spelled(&self, text: &str) -> String {
        text.replace("S.", &format!("{}.", quote(&self.schema)))
    }

    /// One number from the database.
    pub async fn number(&self, query: &str) -> i64 {
        let query = format!("select ({})::bigint", self.spelled(query));
        self.sql.query_one(&query, &[]).await.unwrap().get(0)
    }

    /// Runs statements as they are.
    pub async fn execute(&self, script: &str) {
        self.sql.batch_execute(&self.spelled(script)).await.unwrap();
    }

    /// Enqueues `n` jobs of kind `k` on `q`, each with its number as args. Nothing of it is under way
    /// when it returns, not even the wake.
    pub async fn enqueue(&self, n: usize) -> Vec<awa::JobId> {
        let jobs: Vec<_> = (0..n).map(|i| job(i as i64)).collect();
        let ids = self.client.enqueue_many(jobs).await.unwrap();
        self.client.flush_notifications().await;
        ids
    }

    /// Appends a job to a segment that was open when somebody looked, as a copy does whose transaction is old.
    pub async fn append_late(
        &self,
        producer: &impl tokio_postgres::GenericClient,
        to: Segment,
    ) -> awa::JobId {
        let insert = "insert into S.ready_entries
                             (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
                      values ($1, $2, $3, 'k', '{}', 25) returning job_id";
        let (lane, Segment { slot, generation }) = (self.lane().await, to);
        let values: [&(dyn tokio_postgres::types::ToSql + Sync); 3] =
            [&slot.0, &generation.0, &lane.0];
        let row = producer.query_one(&self.spelled(insert), &values).await.unwrap();
        awa::JobId(row.get(0))
    }

    /// The lane of `q` with priority 2.
    pub async fn lane(&self) -> LaneId {
        LaneId(
            self.number("select lane_id from S.queue_lanes where queue = 'q' and priority = 2")
                .await,
        )
    }

    /// Claims up to `limit` jobs of the lane, with a window of no memory.
    pub async fn claim(&self, limit: i64) -> Vec<ClaimedJob> {
        self.claim_from(Window::default(), limit).await.0
    }

    /// Claims with a window, and gives the next one.
    pub async fn claim_from(&self, mut window: Window, limit: i64) -> (Vec<ClaimedJob>, Window) {
        let lane = self.lane().await;
        loop {
            let claim = Claim::new(lane, window, limit, limits::CLAIM_BYTES_MAX, None).unwrap();
            match self.client.run(claim).await.unwrap().unwrap() {
                ClaimOutcome::Claimed { jobs, window, .. } => return (jobs, window),
                ClaimOutcome::Rotated { window: next } => window = next,
            }
        }
    }

    /// The window of a claimer that knows in which segment its lane's jobs lie. The lane is empty.
    pub async fn known_window(&self) -> Window {
        let mut window = Window::default();
        while window.only().is_none() {
            self.enqueue(1).await;
            window = self.claim_from(window, 10).await.1;
        }
        window
    }

    /// Stores the ends of attempts, on all their paths.
    pub async fn finish(&self, batch: Vec<Finished>) -> FinishOutcome {
        self.run_finish(Finish::new(batch)).await
    }

    /// Completes the jobs. One with the tag `general` takes that path, as it would with a log.
    pub async fn succeed(&self, jobs: &[awa_core::ClaimedJob]) -> FinishOutcome {
        let on_path = |job: &awa_core::ClaimedJob| {
            let is_general = job.payload.as_ref().is_some_and(|it| it.contains(r#""general""#));
            (
                if is_general {
                    awa_core::ops::Path::General
                } else {
                    awa_core::ops::Path::Compact
                },
                Finished::completed(job),
            )
        };
        self.run_finish(Finish::on_paths(jobs.iter().map(on_path).collect())).await
    }

    async fn run_finish(&self, mut plan: Finish) -> FinishOutcome {
        while let Some(close) = plan.next() {
            plan.take(self.client.run(close).await.unwrap().unwrap());
        }
        plan.into_outcome()
    }

    /// Claims `n` jobs and completes them.
    pub async fn complete(&self, n: usize) {
        let jobs = self.claim(n as i64).await;
        assert_eq!(jobs.len(), n);
        let done = self.succeed(&jobs).await;
        assert_eq!(done.closed.len(), n);
    }

    /// Enqueues, claims and fails `n` jobs for good.
    pub async fn fail(&self, n: usize) -> Vec<awa::JobId> {
        let ids = self.enqueue(n).await;
        let jobs = self.claim(n as i64).await;
        assert_eq!(jobs.len(), n);
        let failed = jobs.iter().map(|job| Finished::failed_for_good(job, b"broken"));
        let done = self.finish(failed.collect()).await;
        assert_eq!(done.closed.len(), n);
        ids
    }

    /// Runs one tick of the rollup, as the maintainer does.
    pub async fn rollup_tick(&self) -> Vec<awa_core::ops::RollupOutcome> {
        let plan = self.client.run(FindRollups).await.unwrap().unwrap();
        let RollupPlan::Slots(slots) = plan else { panic!("{plan:?}") };
        let mut tick = RollupTick::new(slots);
        while let Some(rollup) = tick.next_rollup() {
            tick.take(self.client.run(rollup).await.unwrap().unwrap());
        }
        tick.into_outcomes()
    }

    /// Seals every slot that can be sealed, so that the ring is full.
    pub async fn fill_ring(&self) {
        while let awa_core::ops::RotateOutcome::Rotated { .. } =
            self.client.rotate(awa_core::Ring::Queue).await.unwrap()
        {}
    }

    /// The database's clock.
    pub async fn now(&self) -> Instant {
        self.client.database_time().await.unwrap()
    }
}

/// A job of kind `k` on `q` with a number as its args.
pub fn job(number: i64) -> Job {
    Job::new("k", &number).queue("q")
}

/// Another plain connection to the bench's own database.
pub async fn connect_to(bench: &Bench) -> tokio_postgres::Client {
    plain(&bench.url).await
}

impl Bench {
    /// Waits until `n` sessions of this database wait for a lock.
    pub async fn blocked(&self, n: i64) {
        wait::until("sessions wait for a lock", async || self.ungranted().await >= n).await;
    }

    /// Sessions of this database that wait for a lock; for one on the database itself nobody does, but those
    /// that notify, whose commits PostgreSQL lets pass one at a time in the whole server.
    pub async fn ungranted(&self) -> i64 {
        // Inside a transaction, sessions that connect after the first look would stay invisible.
        self.execute("select pg_stat_clear_snapshot()").await;
        self.number(
            "select count(distinct l.pid) from pg_locks l join pg_stat_activity a on a.pid = l.pid
              where not l.granted and a.datname = current_database()
                and not (l.locktype = 'object' and l.classid = 'pg_database'::regclass)",
        )
        .await
    }

    /// Another client of this bench's installation.
    pub async fn another_client(&self) -> Client {
        drivers::client(&self.granted_url, &self.schema).await
    }

    /// Replaces the client and waits until at most `remaining` other sessions are left: what the old
    /// client did is in the statistics then. Nobody else may hold a clone of it.
    pub async fn settle(&mut self, remaining: i64) {
        let others = "select count(*) from pg_stat_activity
             where datname = current_database() and pid <> pg_backend_pid()
               and backend_type = 'client backend'";
        // Connecting only checks the version: the new client's first session is dropped here, too.
        self.client = self.another_client().await;
        self.until(others, |n| n <= remaining).await;
        // PostgreSQL 14 reads statistics that were written at most half a second ago. Later ones are there.
        let now = "select (extract(epoch from clock_timestamp()) * 1000000)::bigint";
        let written =
            "select coalesce(extract(epoch from pg_stat_get_snapshot_timestamp()) * 1000000,
                                       9223372036854775807)::bigint";
        let enough = self.number(now).await + 600_000;
        self.until(written, |at| at >= enough).await;
    }

    /// The sum of columns of `pg_stat_all_tables` over this schema's tables whose names match.
    pub async fn statistic(&self, columns: &str, tables: &str) -> i64 {
        self.number(&format!(
            "select coalesce(sum({columns}), 0) from pg_stat_all_tables
              where schemaname = '{}' and relname ~ '{tables}'",
            self.schema
        ))
        .await
    }

    /// How many rows a table of the schema has.
    pub async fn rows(&self, table: &str) -> i64 {
        self.number(&format!("select count(*) from S.{table}")).await
    }
}

/// Creates an in-memory installation on tokio's clock, in whose queue `q` so many jobs have failed and then completed.
pub async fn history_in_memory(failed: u64, completed: u64) -> (awa::testing::Memory, Client) {
    let memory = awa::testing::driver(awa::testing::World::default());
    let client = Client::with_driver(memory.clone(), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    client.enqueue_many((0..failed + completed).map(|n| job(n as i64))).await.unwrap();
    let handle = move |_, n: u64| async move {
        if n < failed { Err(awa::Failure::permanent("broken")) } else { Ok(()) }
    };
    let worker = awa::Worker::new(client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", handle).start().await.unwrap();
    wait::until("the jobs finish", async || {
        let counts = client.counts("q").await.unwrap();
        (counts.failed, counts.completed) == (failed as i64, completed as i64)
    })
    .await;
    worker.shutdown(WAIT_MAX).await.unwrap();
    (memory, client)
}
