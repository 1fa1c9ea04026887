//! A database administrator, who maintains and dumps the database while the load and the faults go on.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::Client;
use awa::tokio_postgres::Client as Sql;
use tokio::process::Command;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::lab::connect;
use crate::soak::backup::{Backup, Contents, Snapshot};
use crate::soak::clock::At;
use crate::soak::reads::{self, Reads};
use crate::soak::{QUEUES, SCHEMA};

const PAUSE: Duration = Duration::from_secs(7);
/// Faults interrupt tasks, which are then retried for this long.
const RETRY_FOR: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
enum Task {
    Analyze,
    Dump { held: bool },
    VacuumFreeze,
    Reindex,
}

/// `ANALYZE` comes first, while most slots are empty.
const ROUND: [Task; 5] = [
    Task::Analyze,
    Task::Dump { held: true },
    Task::VacuumFreeze,
    Task::Dump { held: false },
    Task::Reindex,
];

/// Makes PostgreSQL reject updates and deletes on any table without a replica identity.
pub(crate) const PUBLISH_ALL: &str = "create publication everything for all tables";

pub(crate) struct Admin {
    /// The soak's database.
    url: String,
    /// A database on a server without faults, which receives the restores.
    /// It has one user at a time, because claims read more while any transaction of their server is open.
    spare: Mutex<String>,
    /// The directory of the server's programs.
    programs: PathBuf,
    dump_file: PathBuf,
}

impl Admin {
    pub(crate) async fn new(url: &str, spare: &str, dump_file: PathBuf) -> Result<Self> {
        let bindir = "select setting from pg_config where name = 'BINDIR'";
        let programs: String = connect(spare).await?.query_one(bindir, &[]).await?.get(0);
        let programs = PathBuf::from(programs);
        ensure!(programs.join("pg_dump").is_file(), "{} has no pg_dump", programs.display());
        Ok(Self { url: url.to_owned(), spare: Mutex::new(spare.to_owned()), programs, dump_file })
    }

    /// Performs every task once, and then continues until `stop` turns true.
    pub(crate) async fn work(&self, mut stop: watch::Receiver<bool>) -> Result<Vec<Backup>> {
        let mut backups = Vec::new();
        for (done, &task) in ROUND.iter().cycle().enumerate() {
            if done >= ROUND.len() && *stop.borrow() {
                break;
            }
            println!("{}  the administrator starts {task:?}", At::now());
            match task {
                Task::Analyze => insist(&self.url, "analyze").await?,
                Task::VacuumFreeze => insist(&self.url, "vacuum freeze").await?,
                Task::Reindex => reindex(&self.url).await?,
                Task::Dump { held } => {
                    let began = retry("a dump", || self.dump(held)).await?;
                    let (ended, contents) = (At::now(), self.restore().await?);
                    backups.push(Backup { began, is_held: held, ended, contents });
                }
            }
            let _ = timeout(PAUSE, stop.wait_for(|stop| *stop)).await;
        }
        Ok(backups)
    }

    pub(crate) async fn compare_reads(&self) -> Result<Reads> {
        reads::compare(&self.spare.lock().await, maintain).await
    }

    /// Returns a snapshot from before the dump.
    async fn dump(&self, held: bool) -> Result<Snapshot> {
        let sql = connect(&self.url).await?;
        let arguments = ["--format=custom", "--compress=0", "--schema", SCHEMA, "--file"];
        let mut dump = self.program("pg_dump", &arguments, &self.url);
        if held {
            let hold = Client::connect(&self.url, SCHEMA).await?.hold_pruning(RETRY_FOR).await?;
            let began = snapshot(&sql).await?;
            run(&mut dump).await?;
            hold.release().await?;
            return Ok(began);
        }
        let began = snapshot(&sql).await?;
        run(&mut dump).await?;
        Ok(began)
    }

    async fn restore(&self) -> Result<Contents> {
        let spare = self.spare.lock().await;
        let sql = connect(&spare).await?;
        sql.batch_execute("set jit = off; drop schema if exists awa cascade").await?;
        run(&mut self.program("pg_restore", &["--single-transaction"], &spare)).await?;
        std::fs::remove_file(&self.dump_file)?;
        let jobs = "select job_id from awa.live_jobs
                     union all select job_id from awa.terminal_jobs where not body_missing";
        let jobs = sql.query(jobs, &[]).await?.iter().map(|row| row.get(0)).collect();
        let mut contents = Contents { jobs, counted: 0, pruned: 0 };
        let client = Client::connect(spare.as_str(), SCHEMA).await?;
        for queue in QUEUES {
            let counts = client.counts(queue).await?;
            let pruned = counts.pruned_other + counts.pruned_failed;
            contents.pruned += usize::try_from(pruned)?;
            contents.counted += usize::try_from(counts.total() - pruned)?;
        }
        Ok(contents)
    }

    /// The dump's file follows `arguments`.
    fn program(&self, name: &str, arguments: &[&str], url: &str) -> Command {
        let mut command = Command::new(self.programs.join(name));
        command.args(["--dbname", url]).args(arguments).arg(&self.dump_file).kill_on_drop(true);
        command
    }
}

/// Does all maintenance tasks once.
async fn maintain(url: &str) -> Result<()> {
    insist(url, PUBLISH_ALL).await?;
    insist(url, "vacuum freeze").await?;
    reindex(url).await?;
    insist(url, "analyze").await
}

/// Takes one table at a time, so that a fault does not restart the whole task.
async fn reindex(url: &str) -> Result<()> {
    let list = "select distinct i.indrelid::regclass::text
                  from pg_index i join pg_class c on c.oid = i.indrelid
                 where c.relnamespace = 'awa'::regnamespace and c.relkind = 'r'";
    let tables = retry(list, || async { Ok(connect(url).await?.query(list, &[]).await?) }).await?;
    let mut sql = None::<Sql>;
    for table in tables {
        let reindex = format!("reindex table {}", table.get::<_, &str>(0));
        if let Some(sql) = &sql
            && sql.batch_execute(&reindex).await.is_ok()
        {
            continue;
        }
        insist(url, &reindex).await?;
        sql = connect(url).await.ok();
    }
    Ok(())
}

async fn insist(url: &str, statement: &str) -> Result<()> {
    retry(statement, || async { Ok(connect(url).await?.batch_execute(statement).await?) }).await
}

pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(
    what: &str,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let began = Instant::now();
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(error) if began.elapsed() > RETRY_FOR => return Err(error.context(what.to_owned())),
            Err(error) => println!("{}  {what} is retried: {error:#}", At::now()),
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn run(command: &mut Command) -> Result<()> {
    let program = Path::new(command.as_std().get_program()).display().to_string();
    let output = command.output().await.with_context(|| format!("starting {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program}: {}", errors.trim_end());
    Ok(())
}

async fn snapshot(sql: &Sql) -> Result<Snapshot> {
    let query = "select statement_timestamp(), pg_snapshot_xmax(s)::text::oid, array(select pg_snapshot_xip(s)::text::oid)
                   from pg_current_snapshot() as s";
    let row = sql.query_one(query, &[]).await?;
    Ok(Snapshot { at: row.get(0), xmax: row.get(1), running: row.get(2) })
}
