//! H58: behind a pooler, workers keep their windows, but never across a crash, a failover or a restore.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use awa::tokio_postgres::config::{Config, Host};
use awa::{Access, Client, RunningWorker, Worker};
use awa_core::ask::ReadHistory;
use awa_core::ops::{Claim, ClaimOutcome, LanePoll};
use awa_core::{HistoryId, Window, limits};
use awa_devpg::{Options, Server};
use tokio::sync::watch;
use tracing::level_filters::LevelFilter;

use crate::common::faults::{private, soon};
use crate::common::log::Log;
use crate::common::stepwise::Stepwise;
use crate::common::{self, Bench, SCHEMA, as_role, job, of_database};

/// The handler of a job with a negative number waits until the test releases it.
const FIRST_BLOCKER: i64 = -1;
const SECOND_BLOCKER: i64 = -2;

/// A worker that runs one job at a time.
struct Recorder {
    queue: &'static str,
    worker: RunningWorker,
    started: watch::Sender<BTreeSet<i64>>,
    released: watch::Sender<i64>,
}

impl Recorder {
    async fn start(url: &str, queue: &'static str) -> Self {
        let client = Client::connect(url, SCHEMA).await.unwrap();
        client.declare_queue(queue, 1).await.unwrap();
        let (started, released) = (watch::Sender::new(BTreeSet::new()), watch::Sender::new(0));
        let (starts, releases) = (started.clone(), released.subscribe());
        let worker = Worker::new(client).queue(queue, 1).claim_ahead(false).maintenance(None);
        let worker = worker.handler_of("k", move |_, n: i64| {
            starts.send_modify(|started| started.extend([n]));
            let mut releases = releases.clone();
            async move {
                releases.wait_for(|released| n >= *released).await.unwrap();
                Ok(())
            }
        });
        Self { queue, worker: worker.start().await.unwrap(), started, released }
    }

    async fn enqueue(&self, client: &Client, numbers: impl IntoIterator<Item = i64>) {
        let jobs = numbers.into_iter().map(|n| job(n).queue(self.queue));
        client.enqueue_many(jobs).await.unwrap();
    }

    /// Waits until these jobs have started since the last call.
    async fn runs(&self, numbers: impl IntoIterator<Item = i64>) {
        let numbers: BTreeSet<_> = numbers.into_iter().collect();
        let what = format!("jobs {numbers:?} of {} run", self.queue);
        soon(&what, self.started.subscribe().wait_for(|s| s.is_superset(&numbers))).await.unwrap();
        self.started.send_modify(|started| started.retain(|n| !numbers.contains(n)));
    }
}

/// Two workers whose windows an event will invalidate. The busy worker then claims first, and the idle worker polls first.
struct Workers {
    busy: Recorder,
    idle: Recorder,
}

/// Jobs that wait when the backup is taken, that are enqueued after it, and that are enqueued after the event.
const SURVIVING: Range<i64> = 0..3;
const LOST: Range<i64> = 10..13;
const LATER: Range<i64> = 20..23;
const OVERTAKING: i64 = 30;

async fn skip_positions(url: &str, count: i64) {
    let skip = format!(
        "select setval('{SCHEMA}.position_seq', nextval('{SCHEMA}.position_seq') + {count})"
    );
    awa::connect(url).await.unwrap().batch_execute(&skip).await.unwrap();
}

impl Workers {
    /// Starts the workers at `url`, and leaves the surviving jobs waiting.
    async fn start(bench: &Bench, url: &str) -> Self {
        let (busy, idle) = (Recorder::start(url, "busy").await, Recorder::start(url, "idle").await);
        for recorder in [&busy, &idle] {
            recorder.enqueue(&bench.client, [FIRST_BLOCKER]).await;
        }
        for recorder in [&busy, &idle] {
            recorder.runs([FIRST_BLOCKER]).await;
            recorder.enqueue(&bench.client, SURVIVING).await;
        }
        Self { busy, idle }
    }

    /// Moves both windows far beyond the surviving jobs.
    async fn advance(&self, bench: &Bench) {
        skip_positions(&bench.url, 500).await;
        self.busy.enqueue(&bench.client, LOST.chain([SECOND_BLOCKER])).await;
        self.idle.enqueue(&bench.client, LOST).await;
        for recorder in [&self.busy, &self.idle] {
            recorder.released.send_replace(FIRST_BLOCKER);
        }
        self.busy.runs(SURVIVING.chain(LOST).chain([SECOND_BLOCKER])).await;
        self.idle.runs(SURVIVING.chain(LOST)).await;
        let settled = "select count(distinct lane_id) from S.ready_claim_attempt_batches where spent_to > 500";
        assert_eq!(bench.number(settled).await, 2, "the workers keep windows");
    }

    /// Enqueues jobs below the old windows, and lets the sequence overtake its old value.
    async fn enqueue_later(&self, url: &str) -> Client {
        let client = Client::connect(url, SCHEMA).await.unwrap();
        self.busy.enqueue(&client, LATER).await;
        self.idle.enqueue(&client, LATER).await;
        skip_positions(url, 1000).await;
        self.busy.enqueue(&client, [OVERTAKING]).await;
        client
    }

    async fn run_all(self, surviving: Range<i64>) {
        self.busy.released.send_replace(SECOND_BLOCKER);
        self.busy.runs([OVERTAKING]).await;
        for recorder in [self.busy, self.idle] {
            recorder.runs(surviving.clone().chain(LATER)).await;
            recorder.worker.shutdown(Duration::from_secs(5)).await.unwrap();
        }
    }
}

async fn history(client: &Client, creates: bool) -> Option<HistoryId> {
    client.run(ReadHistory { creates }).await.unwrap().unwrap()
}

fn socket(server: &Server) -> PathBuf {
    let config: Config = server.url().parse().unwrap();
    let [Host::Unix(directory)] = config.get_hosts() else { panic!("{}", server.url()) };
    directory.join(format!(".s.PGSQL.{}", config.get_ports()[0]))
}

/// The workers connect to `url`, which leads to the primary's socket. The failover points that path at the standby.
async fn fail_over(primary: &Server, url: &str) {
    let bench = Bench::on(primary).await;
    let workers = Workers::start(&bench, &of_database(url, &bench.database())).await;
    let standby = primary.standby(&Options::default()).unwrap();
    let new = of_database(standby.url(), &bench.database());
    let identify = format!("select {SCHEMA}.history_id(true)");
    let on_standby = awa::connect(&new).await.unwrap().query_one(&identify, &[]).await.unwrap();
    assert_eq!(on_standby.get::<_, Option<i64>>(0), None);
    standby.promote().unwrap();
    workers.advance(&bench).await;
    workers.enqueue_later(&new).await;

    let old = socket(primary);
    let link = old.with_file_name("successor");
    std::os::unix::fs::symlink(socket(&standby), &link).unwrap();
    std::fs::rename(link, old).unwrap();
    primary.kill().unwrap();
    workers.run_all(SURVIVING).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_job_runs_after_a_failover_behind_a_pooler() {
    let primary = private(&[]);
    fail_over(&primary, &format!("{} pgbouncer=true", primary.url())).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_identity_changes_only_when_rows_are_rewritten() {
    let bench = Bench::new().await;
    assert_eq!(history(&bench.client, false).await, None);
    let mut seen = vec![history(&bench.client, true).await.unwrap()];
    bench.enqueue(2).await;
    bench.complete(2).await;
    bench.execute("vacuum freeze S.history_marker, S.schema_home").await;
    let zoned = common::with_settings(&bench.url, &["timezone=Asia/Tokyo", "datestyle=German"]);
    let other = Client::connect(&zoned, SCHEMA).await.unwrap();
    assert_eq!(
        (history(&other, false).await, history(&other, true).await),
        (Some(seen[0]), Some(seen[0]))
    );

    let rewrite = |table| {
        format!(
            "with old as (delete from S.{table} returning *) insert into S.{table} select * from old"
        )
    };
    let crash = "delete from S.history_marker".to_owned();
    let partial_restore = "truncate S.queue_lanes".to_owned();
    for change in [rewrite("history_marker"), rewrite("schema_home"), crash, partial_restore] {
        bench.execute(&change).await;
        let now = history(&bench.client, true).await.unwrap();
        assert!(!seen.contains(&now), "{change}");
        seen.push(now);
    }

    bench.execute("alter table S.history_marker set logged").await;
    assert_ne!(history(&bench.client, false).await, seen.pop());
    assert_eq!(history(&bench.client, true).await, None, "a logged marker would survive a crash");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_takes_nothing_if_the_history_changes_while_it_runs() {
    let bench = Bench::new().await;
    let (lane, old) = (bench.lane().await, history(&bench.client, true).await);
    let claim = Claim::new(lane, Window::default(), 9, limits::CLAIM_BYTES_MAX, None).unwrap();
    let poll = LanePoll::new(vec![(lane, Window::default())]);
    bench.enqueue(2).await;

    let mut claiming = Stepwise::begin(&bench, claim.clone().verifying(old)).await;
    claiming.until("ClaimReady").await;
    bench.execute("delete from S.history_marker").await;
    assert!(claiming.finish().await.unwrap().unwrap().is_of_another_history());
    assert_eq!(bench.rows("ready_claim_attempt_batches").await, 0);
    assert_eq!(bench.client.run(poll.clone().verifying(old)).await.unwrap(), Ok(None));

    let new = history(&bench.client, true).await;
    let polled = bench.client.run(poll.verifying(new)).await.unwrap().unwrap();
    assert_eq!(polled.unwrap().holding, [lane]);
    let outcome = bench.client.run(claim.verifying(new)).await.unwrap().unwrap();
    assert!(
        matches!(&outcome, ClaimOutcome::Claimed { jobs, .. } if jobs.len() == 2),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_role_granted_before_the_upgrade_works_behind_a_pooler() {
    let bench = Bench::new().await;
    let role = "awa tests pooled worker";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, SCHEMA, role, Access::Worker).await;
    bench.execute("alter default privileges revoke execute on functions from public; drop function S.history_id;
                    create or replace function S.functions_version() returns int language sql as 'select 9'").await;
    awa::migrate(&*bench.url, SCHEMA).await.unwrap();

    let recorder =
        Recorder::start(&format!("{} pgbouncer=true", as_role(&bench.url, role)), "q").await;
    recorder.enqueue(&bench.client, 0..3).await;
    recorder.runs(0..3).await;
    assert!(bench.number("select max(spent_to) from S.ready_claim_attempt_batches").await > 0);
    recorder.worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_run_if_claims_cannot_be_confirmed() {
    let bench = Bench::new().await;
    let role = "awa tests unconfirmed worker";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, SCHEMA, role, Access::Worker).await;
    let always_late = "create or replace function S.confirm_claim(history bigint, expires timestamptz)
                       returns table (now timestamptz) language plpgsql as 'begin raise serialization_failure; end'";
    let revoke = format!(r#"revoke execute on function S.confirm_claim from public, "{role}""#);
    let url = format!("{} pgbouncer=true", as_role(&bench.url, role));
    for change in [always_late, &revoke, "drop function S.confirm_claim"] {
        bench.execute(change).await;
        let recorder = Recorder::start(&url, "q").await;
        recorder.enqueue(&bench.client, 0..3).await;
        recorder.runs(0..3).await;
        recorder.worker.shutdown(Duration::from_secs(5)).await.unwrap();
    }
}

/// The first worker adds rows to two tables from which the identity is computed. The triggers give its other tasks time to
/// overtake those inserts.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_new_installation_is_not_reported_as_restarted() {
    const RESTARTED: &str = "may have restarted";
    let bench = Bench::new().await;
    bench.execute("create function slowly() returns trigger language plpgsql as 'begin perform pg_sleep(0.1); return new; end';
                   create trigger slowly before insert on S.schema_home for each row execute function slowly();
                   create trigger slowly before insert on S.history_marker for each row execute function slowly()").await;
    let (log, _guard) = Log::start(LevelFilter::INFO);
    let url = format!("{} pgbouncer=true", bench.url);
    let worker = Worker::new(Client::connect(&url, SCHEMA).await.unwrap()).queue("q", 8);
    let worker = worker.maintenance(None).fallback(|_| async { Ok(()) }).start().await.unwrap();
    let mut stats = worker.watch();
    for jobs in 1..=2 {
        bench.enqueue(1).await;
        soon("the job runs", stats.wait_for(|s| s.completed == jobs)).await.unwrap();
        bench.until("select count(database) from S.schema_home", |rows| rows == 1).await;
    }
    assert_eq!((log.count(RESTARTED), bench.rows("history_marker").await), (0, 1));

    bench.execute("delete from S.history_marker").await;
    bench.enqueue(1).await;
    soon("the job runs", stats.wait_for(|s| s.completed == 3)).await.unwrap();
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
    assert_eq!(log.count(RESTARTED), 1);
}

/// As after a restore of a dump from before the upgrade.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn jobs_run_if_the_history_can_no_longer_be_identified() {
    let bench = Bench::new().await;
    let recorder = Recorder::start(&format!("{} pgbouncer=true", bench.url), "q").await;
    recorder.enqueue(&bench.client, 0..3).await;
    recorder.runs(0..3).await;
    bench.execute("drop function S.history_id").await;
    recorder.enqueue(&bench.client, 3..6).await;
    recorder.runs(3..6).await;
    recorder.worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

/// Here the workers' own connections stay open throughout.
mod pgbouncer {
    use awa_devpg::PgBouncer;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PgBouncer"]
    async fn every_job_runs_after_a_failover() {
        let primary = private(&[]);
        let pooler = PgBouncer::start(&primary, 4).unwrap();
        fail_over(&primary, &pooler.url()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PgBouncer"]
    async fn every_job_runs_after_a_restore_on_the_same_server() {
        let (bench, pooler) =
            (Bench::new().await, PgBouncer::start(common::exclusive(), 4).unwrap());
        let workers = Workers::start(&bench, &of_database(&pooler.url(), &bench.database())).await;
        let dump = Command::new("pg_dump")
            .args(["--schema", SCHEMA, "--inserts", "--dbname", &bench.url])
            .output()
            .unwrap();
        assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
        workers.advance(&bench).await;

        // Lines with a backslash are commands for psql.
        let dump = String::from_utf8(dump.stdout).unwrap();
        let dump: Vec<_> = dump.lines().filter(|line| !line.starts_with('\\')).collect();
        let restore = format!("alter schema {SCHEMA} rename to replaced; {}", dump.join("\n"));
        awa::connect(&bench.url).await.unwrap().batch_execute(&restore).await.unwrap();
        assert!(workers.enqueue_later(&bench.url).await.accept_copy().await.unwrap());
        workers.run_all(SURVIVING).await;
    }

    /// Claims are durable, so this crash loses no job; it must still change the identity.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs PgBouncer"]
    async fn every_job_runs_after_a_backend_crash() {
        let server = private(&[("restart_after_crash", "on"), ("synchronous_commit", "off")]);
        let (bench, pooler) = (Bench::on(&server).await, PgBouncer::start(&server, 4).unwrap());
        let workers = Workers::start(&bench, &of_database(&pooler.url(), &bench.database())).await;
        workers.advance(&bench).await;
        let before = history(&bench.client, false).await.unwrap();

        let backend = bench.number("select pg_backend_pid()::bigint").await;
        let witness = awa::connect(&bench.url).await.unwrap();
        assert!(
            Command::new("sh")
                .args(["-c", &format!("kill -KILL {backend}")])
                .status()
                .unwrap()
                .success()
        );
        let recovery = async {
            while !witness.is_closed() || awa::connect(&bench.url).await.is_err() {
                common::pause().await;
            }
        };
        soon("the server recovers", recovery).await;
        let client = workers.enqueue_later(&bench.url).await;
        assert_ne!(history(&client, true).await.unwrap(), before);
        workers.run_all(0..0).await;
    }
}
