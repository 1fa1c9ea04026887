//! Copies of an installation: production's jobs don't run where production's data were copied to (H72).

use std::process::{Command, Stdio};
use std::time::Duration;

use awa::{Client, Job, RunningWorker, Worker};
use awa_core::ops::Claim;
use awa_core::{LaneId, Refusal, Window, limits};
use tracing::level_filters::LevelFilter;

use crate::common;
use crate::common::calendar::distant_cron;
use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::{Bench, fresh_schema, job, of_database};

/// A worker of `q` with a schedule.
async fn work(client: &Client) -> RunningWorker {
    let worker = Worker::new(client.clone()).queue("q", 4).fallback(|_| async { Ok(()) });
    let yearly = Job::new("k", &0).queue("q");
    worker.maintenance(None).cron("yearly", distant_cron(), "UTC", yearly).start().await.unwrap()
}

async fn completed(worker: &RunningWorker, n: u64) {
    soon("jobs run", worker.watch().wait_for(|stats| stats.completed == n)).await.unwrap();
}

async fn stop(worker: RunningWorker) {
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

/// An installation in a database of its own, on which a worker has run.
async fn production() -> Bench {
    let bench = Bench::new().await;
    let worker = work(&bench.client).await;
    bench.until("select count(*) from S.schema_home where database is not null", |n| n == 1).await;
    stop(worker).await;
    bench
}

/// Copies the database of `bench`, as `createdb --template` does, and connects to the copy. Nobody may be connected to the original meanwhile.
async fn copy(bench: Bench) -> Client {
    let (original, name) = (bench.database(), fresh_schema());
    drop(bench);
    let server = common::exclusive().url();
    // PostgreSQL waits 5 s for others to leave.
    let create = format!("create database {name} template {original}");
    awa::connect(server).await.unwrap().batch_execute(&create).await.unwrap();
    Client::connect(&*of_database(server, &name), common::SCHEMA).await.unwrap()
}

/// Why a claim takes nothing; `None`: it may.
async fn refusal(client: &Client, lane: LaneId) -> Option<Refusal> {
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    client.run(claim).await.unwrap().err()
}

/// H72: a worker on a copy of production runs none of its jobs, and enqueues none for a schedule that is due. The log names the command that lets it; then it
/// goes on.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_copy_runs_no_job_before_it_is_accepted() {
    let production = production().await;
    production.enqueue(2).await;
    production.execute("update S.schedules set next_at = now() - interval '2 h'").await;
    let lane = production.lane().await;
    let client = copy(production).await;
    let (log, _scope) = Log::start(LevelFilter::ERROR);
    let worker = work(&client).await;
    log.until("awa accept-copy").await;
    client.enqueue(job(3)).await.unwrap();
    assert_eq!(refusal(&client, lane).await, Some(Refusal::QueuePaused));
    let pauses = client.pauses().await.unwrap();
    assert_eq!((pauses.len(), pauses[0].queue.clone(), pauses[0].by.as_str()), (1, None, "awa"));
    // An operator's pause of all queues is one of its own.
    client.pause(None, "ada", "to look", None).await.unwrap();
    assert_eq!(client.pauses().await.unwrap()[0].by, "ada");
    client.resume(None).await.unwrap();

    assert_eq!(client.counts("q").await.unwrap().available, 3, "the schedule was not fired");
    let finding = async || {
        client
            .diagnose()
            .await
            .unwrap()
            .into_iter()
            .find(|found| found.problem == awa::Problem::Copy)
    };
    let found = finding().await.unwrap();
    assert!(found.to_string().contains("was restored, copied or renamed, so its jobs are on hold"));
    assert!(
        found.severity == awa::Severity::Urgent && found.mend.unwrap().ends_with(" accept-copy")
    );
    assert!(client.accept_copy().await.unwrap());
    assert!(finding().await.is_none());
    assert!(!client.accept_copy().await.unwrap(), "it is accepted");
    // With that of the schedule.
    completed(&worker, 4).await;
    assert!(client.pauses().await.unwrap().is_empty());
    stop(worker).await;
}

/// H72: a copy without unfinished jobs is accepted when a program connects, so that databases for tests can be made from any template. So is any copy of an installation
/// on which no worker has run.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_template_for_tests_needs_no_word() {
    let template = production().await;
    template.enqueue(1).await;
    template.complete(1).await;
    let client = copy(template).await;
    client.enqueue(job(1)).await.unwrap();
    let worker = work(&client).await;
    completed(&worker, 1).await;
    stop(worker).await;

    let template = Bench::new().await;
    template.enqueue(1).await;
    let client = copy(template).await;
    let worker = work(&client).await;
    completed(&worker, 1).await;
    stop(worker).await;
}

/// H72: the check is a part of each claim. So it also holds for a worker beneath which data are restored, and while they are.
/// A table whose file is rewritten is no copy.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_restore_beneath_a_worker_stops_its_claims() {
    let bench = production().await;
    bench.enqueue(1).await;
    let lane = bench.lane().await;
    for kept in ["vacuum full S.schema_home", "vacuum freeze S.schema_home", "analyze"] {
        bench.execute(kept).await;
        assert_eq!(refusal(&bench.client, lane).await, None, "{kept}");
        bench.enqueue(1).await;
    }
    bench
        .execute("create table S.dump as select * from S.schema_home; truncate S.schema_home")
        .await;
    let paused = Some(Refusal::QueuePaused);
    assert_eq!(refusal(&bench.client, lane).await, paused, "no row yet");
    bench.execute("insert into S.schema_home select * from S.dump").await;
    assert_eq!(refusal(&bench.client, lane).await, paused, "the rows of a dump");
    let idle = |_: awa::Attempt| async { Ok(()) };
    let worker = Worker::new(bench.client.clone()).queue("q", 1).fallback(idle);
    let error = awa::testing::drain(worker).await.unwrap_err();
    assert_eq!(error.as_user_error(), Some(&awa::UserError::UnacceptedCopy));
    assert!(bench.client.accept_copy().await.unwrap());
    assert_eq!(refusal(&bench.client, lane).await, None);

    // Replication from a copy adds the copy's row, as on the way back after a switchover. It must not stop the original.
    bench.execute("insert into S.schema_home select * from S.dump").await;
    assert_eq!(refusal(&bench.client, lane).await, None);
    // But one that was only migrated has become a copy by that.
    bench
        .execute(
            "delete from S.schema_home where xid = xmin; insert into S.schema_home default values",
        )
        .await;
    assert_eq!(refusal(&bench.client, lane).await, paused);
}

/// Whether there is a `pg_dump` that can read the tests' server.
async fn has_pg_dump() -> bool {
    let Ok(told) = Command::new("pg_dump").arg("--version").output() else { return false };
    let told = String::from_utf8(told.stdout).unwrap();
    let version = told.split(' ').nth(2).and_then(|v| v.split(['.', '\n']).next());
    let server = common::connect().await.query_one("show server_version_num", &[]).await.unwrap();
    let server: u32 = server.get::<_, &str>(0).parse().unwrap();
    version.is_some_and(|version| version.parse::<u32>().unwrap() >= server / 10_000)
}

/// Dumps the installation of `bench` and restores it in a new database, to which it connects.
async fn restore(bench: &Bench) -> Client {
    let name = fresh_schema();
    bench.sql.batch_execute(&format!("create database {name}")).await.unwrap();
    let restored = of_database(&bench.url, &name);
    let mut dump = Command::new("pg_dump")
        .args(["--schema", &bench.schema, "--dbname", &bench.url])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let psql = Command::new("psql")
        .args(["-X", "-q", "-v", "ON_ERROR_STOP=1", "--dbname", &restored])
        .stdin(dump.stdout.take().unwrap())
        .stdout(Stdio::null())
        .status();
    assert!(psql.unwrap().success() && dump.wait().unwrap().success());
    Client::connect(&*restored, &bench.schema).await.unwrap()
}

/// H72: a dump of production that is restored runs nothing, unless that was allowed within a day before.
#[tokio::test]
#[ignore = "large"]
async fn a_restored_dump_runs_no_job_unless_it_was_expected() {
    if !has_pg_dump().await {
        return eprintln!("no pg_dump for this server: restoring a dump is not tried");
    }
    let production = production().await;
    production.enqueue(2).await;
    let lane = production.lane().await;
    let restored = restore(&production).await;
    assert_eq!(refusal(&restored, lane).await, Some(Refusal::QueuePaused));
    assert_eq!(restored.accept_copies_in_advance().await.unwrap(), None, "it is a copy itself");

    let until = production.client.accept_copies_in_advance().await.unwrap().unwrap();
    let hours = until.since(production.now().await).us() / 3_600_000_000;
    assert_eq!(hours, 23);
    let moved = restore(&production).await;
    let worker = work(&moved).await;
    completed(&worker, 2).await;
    stop(worker).await;
    production
        .execute("update S.schema_home set copies_until = now() where copies_until > now()")
        .await;
    assert_eq!(refusal(&restore(&production).await, lane).await, Some(Refusal::QueuePaused));
    assert_eq!(refusal(&production.client, lane).await, None, "the original goes on");
}
