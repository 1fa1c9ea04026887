//! Soak test: random load, random faults on workers, sessions, server and locks, and an auditor
//! that judges the queue by the server's logical decoding. A second audit checks what handlers
//! and producers observed, and a third the dumps that a database administrator takes meanwhile.
//!
//! The verdict does not depend on how fast the machine is: slow operations are waited for.

mod admin;
mod auditor;
mod backup;
mod change;
mod clock;
mod crew;
mod drain;
mod driver;
mod enqueues;
mod events;
mod faults;
mod features;
mod journal;
mod limits;
mod load;
mod operated;
mod patroni;
mod pgoutput;
mod plan;
mod reads;
mod slot;
mod storm;
mod witness;
mod worker;
mod workflows;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use awa::Client;
use awa_devpg::proxy::Proxy;
use awa_devpg::{Options, Server};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::chance::Chance;
use admin::Admin;
use auditor::{Auditor, Tally, Violation, Wrong};
use backup::{Backup, Register};
use clock::At;
use crew::Crew;
use events::Events;
use faults::Ground;
use features::Producers;
use journal::Journal;
use load::Told;
use reads::Reads;
use slot::Slot;
use witness::Witness;

pub(crate) use driver::Driver;
pub(crate) use worker::run as work;

/// The schema that Awa is installed in.
const SCHEMA: &str = "awa";
const OPERATED_QUEUES: [&str; 2] = ["left", "right"];
const FEATURES_QUEUE: &str = "features";
const QUEUES: [&str; 3] = [OPERATED_QUEUES[0], OPERATED_QUEUES[1], FEATURES_QUEUE];
/// Short, so that jobs of workers that were killed or frozen run again many times a run.
const DEADLINE: Duration = Duration::from_secs(5);
/// Shorter than a turn of the ring, so that failures are carried, and dropped later.
const FAILED_RETENTION: Duration = Duration::from_secs(20);
const COMPLETED_RETENTION: Duration = Duration::from_secs(5);

const WORKERS: u64 = 3;
const PRODUCERS: u64 = 4;
/// Longest time that the queue may take to drain after faults and load have ended.
const DRAIN_WITHIN: Duration = Duration::from_secs(30 * 60);
/// Violations that are printed with the history of their job.
const STORIES: usize = 10;

/// Options of a run.
#[derive(clap::Args)]
pub(crate) struct Soak {
    /// The plan of faults follows from it, and so does the load, but not what meets what: the machine decides that.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long load and faults go on. Then the queue drains.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// The same in seconds, for a short trial.
    #[arg(long, conflicts_with = "minutes")]
    seconds: Option<u64>,
    /// PostgreSQL's major version; any that is there unless told.
    #[arg(long)]
    postgres: Option<u32>,
    /// The driver of workers, producers and operators. With `built-in,sqlx`, some of them use each.
    #[arg(long, default_value = "built-in", value_delimiter = ',', conflicts_with_all = ["patroni", "limits"])]
    driver: Vec<Driver>,
    /// Instead of random faults: a switchover and a killed primary, on Patroni and etcd in synchronous mode.
    #[arg(long)]
    patroni: bool,
    /// Instead of random faults: one limited queue with four workers, kills and an operator action every second, judged from
    /// the handlers' log.
    #[arg(long, conflicts_with = "patroni")]
    limits: bool,
    /// With --limits: all connections lead through PgBouncer in transaction mode.
    #[arg(long, requires = "limits")]
    pgbouncer: bool,
    /// The file that keeps the changes of all jobs; deleted if nothing is wrong. So is the file
    /// beside it, with `.events` appended, that keeps what handlers observed.
    #[arg(long, default_value = "target/bench/soak.log")]
    journal: PathBuf,
}

impl Soak {
    /// Runs the soak. Returns false if any promise was broken, and prints the violations.
    pub(crate) async fn run(self) -> Result<bool> {
        let lasts = Duration::from_secs(self.seconds.unwrap_or(self.minutes * 60));
        if self.limits {
            return self.run_operated(lasts).await;
        }
        if self.patroni {
            return self.run_on_patroni(lasts).await;
        }
        let plan = plan::draw(self.seed, lasts);
        println!("seed {}, {} s, {} faults:", self.seed, lasts.as_secs(), plan.len());
        for planned in &plan {
            println!("  {planned}");
        }
        let server = storm::server(self.server_options("on")).await?;
        let spare = self.server("off")?;
        let (url, proxy) = (server.url(), Proxy::to(&server)?);
        let slot = install(url).await?;
        let direct = storm::exposed(url);
        let proxied = storm::exposed(&proxy.url());
        let admin = Admin::new(url, spare.url(), self.beside_journal(".dump")).await?;
        let mut run = Run::start(&self, slot, url, &proxied).await?;
        let ground = Arc::new(Ground { url: url.to_owned(), proxy, crew: Arc::clone(&run.crew) });
        let faults = async {
            let began = Instant::now();
            ground.inflict(&plan, began).await?;
            tokio::time::sleep_until(began + lasts).await;
            Ok(())
        };
        let (stop, stopped) = watch::channel(false);
        let load = self.load([&direct, &proxied], Arc::clone(&run.events), stop, faults);
        let all = async { tokio::try_join!(load, admin.work(stopped), admin.compare_reads()) };
        let (told, backups, reads) = run.during(all).await?;
        let mut audit = run.finish(&told, !lasts.is_zero()).await?;
        audit.judge_administration(&backups, &reads);
        audit.verdict(self.seed, plan.len())
    }

    fn beside_journal(&self, suffix: &str) -> PathBuf {
        let mut path = self.journal.clone().into_os_string();
        path.push(suffix);
        path.into()
    }

    /// The driver of the client with this number.
    fn driver_of(&self, number: u64) -> Driver {
        self.driver[number as usize % self.driver.len()]
    }

    fn server(&self, autovacuum: &str) -> Result<Server> {
        Ok(Server::acquire(&self.server_options(autovacuum))?)
    }

    fn server_options(&self, autovacuum: &str) -> Options {
        let settings =
            [("wal_level", "logical"), ("log_min_messages", "fatal"), ("autovacuum", autovacuum)];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
        let version = self.postgres;
        Options { version, settings, ignore_database_url: true, ..Options::default() }
    }

    /// Runs producers and operators until `faults` have ended, and waits for the queue to drain. Only producers use the
    /// second connection string.
    async fn load(
        &self,
        [url, proxied]: [&str; 2],
        events: Arc<Events>,
        stop: watch::Sender<bool>,
        faults: impl Future<Output = Result<()>>,
    ) -> Result<Arc<Told>> {
        let (told, stopped, seed) = (Arc::new(Told::default()), stop.subscribe(), self.seed);
        let mut busy = JoinSet::new();
        for number in 1..=PRODUCERS {
            let url = proxied.to_owned();
            let told = Arc::clone(&told);
            let driver = self.driver_of(number);
            busy.spawn(load::produce(url, driver, seed, number, told, stopped.clone()));
        }
        let producers = Producers::new(proxied.to_owned(), Arc::clone(&told), events);
        producers.spawn(&mut busy, seed, |number| self.driver_of(number), &stopped);
        for sequence in 200..200 + PRODUCERS {
            let (url, chance) = (proxied.to_owned(), Chance::new(seed, sequence));
            let driver = self.driver_of(sequence);
            busy.spawn(workflows::produce(url, driver, chance, Arc::clone(&told), stopped.clone()));
        }
        for (&driver, number) in self.driver.iter().zip(0..) {
            let told = Arc::clone(&told);
            busy.spawn(load::operate(url.to_owned(), driver, seed ^ number, told, stopped.clone()));
        }
        busy.spawn(load::turn(url.to_owned(), self.driver_of(0), seed, Arc::clone(&told), stopped));
        faults.await?;
        stop.send_replace(true);
        while let Some(ended) = busy.join_next().await {
            ended??;
        }
        println!("{}  load and faults have ended; the queue drains", At::now());
        if !drain::drained(url, DRAIN_WITHIN).await {
            println!("the queue did not drain within {} s", DRAIN_WITHIN.as_secs());
        }
        Ok(told)
    }
}

/// The workers and the audit of a run.
struct Run {
    url: String,
    events: Arc<Events>,
    crew: Arc<Crew>,
    audit: JoinHandle<Result<Audit>>,
    ended: watch::Sender<bool>,
}

impl Run {
    async fn start(soak: &Soak, slot: Slot, url: &str, workers_url: &str) -> Result<Self> {
        let journal = Journal::create(&soak.journal)?;
        let events = Arc::new(Events::create(&soak.beside_journal(".events"))?);
        let audit = Audit {
            auditor: Auditor::new(FAILED_RETENTION),
            witness: Witness::default(),
            workflows: workflows::audit::Audit::default(),
            limits: limits::Audit::default(),
            enqueues: enqueues::Audit::default(),
            register: Register::default(),
            events: Arc::clone(&events),
            journal,
            slot,
            violations: Vec::new(),
        };
        let (ended, all_ended) = watch::channel(false);
        let audit = tokio::spawn(audit.follow(all_ended));
        let client = Client::connect(url, SCHEMA).await?;
        for queue in QUEUES {
            client.declare_queue(queue, load::SHARDS).await?;
        }
        limits::install(&client).await?;
        let args = (0..WORKERS).map(|n| ["--driver", soak.driver_of(n).name(), workers_url]);
        let crew = Arc::new(Crew::start(&Vec::from_iter(args), events.file.try_clone()?)?);
        Ok(Self { url: url.to_owned(), events, crew, audit, ended })
    }

    /// Awaits `work`, unless a worker or the audit fails first.
    async fn during<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            done = work => done,
            Err(error) = self.crew.supervise() => Err(error),
            early = &mut self.audit => {
                early??;
                bail!("the audit ended before the run");
            }
        }
    }

    /// Stops the workers, and judges what Awa, the producers and the handlers report.
    async fn finish(self, told: &Told, had_load: bool) -> Result<Audit> {
        self.crew.stop().await?;
        self.ended.send_replace(true);
        let mut audit = self.audit.await??;
        audit.compare(&Client::connect(&self.url, SCHEMA).await?, told).await?;
        audit.judge_observations(had_load)?;
        Ok(audit)
    }
}

/// Installs Awa, what the soak needs beside it, and the slot that all changes are read from.
async fn install(url: &str) -> Result<Slot> {
    awa::migrate(url, SCHEMA).await?;
    let sql = crate::lab::connect(url).await?;
    sql.batch_execute(include_str!("../sql/soak/install.sql")).await?;
    sql.batch_execute(admin::PUBLISH_ALL).await?;
    Slot::create(url).await
}

/// The auditor with what it reads from and writes to.
struct Audit {
    auditor: Auditor,
    witness: Witness,
    workflows: workflows::audit::Audit,
    limits: limits::Audit,
    enqueues: enqueues::Audit,
    register: Register,
    events: Arc<Events>,
    journal: Journal,
    slot: Slot,
    violations: Vec<Violation>,
}

impl Audit {
    /// Audits while the run goes on, and up to the last change once it has ended.
    async fn follow(mut self, ended: watch::Receiver<bool>) -> Result<Self> {
        loop {
            let is_last = *ended.borrow();
            let commits = self.slot.read().await?;
            for (xid, commit) in &commits {
                let mut audited = self.auditor.commit(commit);
                audited.violations.extend(self.witness.commit(commit));
                audited.violations.extend(self.workflows.commit(commit));
                audited.violations.extend(self.limits.commit(commit));
                audited.violations.extend(self.enqueues.commit(commit));
                self.register.note(*xid, commit, &audited);
                self.journal.note(commit, &audited)?;
                for violation in &audited.violations {
                    println!("{}  {}", commit.at, told(violation));
                }
                self.violations.extend(audited.violations);
            }
            if commits.is_empty() {
                if is_last {
                    return Ok(self);
                }
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
        }
    }

    /// Compares the answers of Awa and of the producers with what the auditor found.
    async fn compare(&mut self, client: &Client, told: &Told) -> Result<()> {
        let wrong = |wrong| Violation { job: None, wrong };
        self.violations.extend(self.auditor.finish(&told.enqueued()));
        let calls = told.calls();
        println!("observed enqueues: {}", enqueues::summary(&calls));
        self.violations.extend(calls.iter().filter_map(|call| self.enqueues.judge(call)));
        self.violations
            .extend(told.reported().into_iter().map(|text| wrong(Wrong::Reported(text))));
        for queue in QUEUES {
            let (said, found) = (client.counts(queue).await?, self.auditor.counts(queue));
            if said != found {
                let what = format!("queue {queue}: Awa says {said:?}, the changes say {found:?}");
                self.violations.push(wrong(Wrong::Miscounted(what)));
            }
        }
        Ok(())
    }

    /// Judges what handlers and producers observed.
    fn judge_observations(&mut self, had_load: bool) -> Result<()> {
        let (violations, coverage) = self.witness.finish(&self.events.read()?);
        println!("observed: {coverage}");
        self.violations.extend(violations);
        let (violations, workflows) = self.workflows.finish(had_load);
        println!("observed in workflows: {workflows}");
        self.violations.extend(violations);
        let (untested, limits) = self.limits.finish(had_load);
        println!("observed under limits: {limits}");
        self.violations.extend(untested);
        if had_load && coverage.has_gaps() {
            self.violations.push(Violation { job: None, wrong: Wrong::Untested });
        }
        Ok(())
    }

    /// Judges the administrator's dumps, and the effect of maintenance on the rows read.
    fn judge_administration(&mut self, backups: &[Backup], reads: &Reads) {
        for backup in backups {
            let violations = self.register.judge(backup);
            let (at, contents) = (backup.began.at, &backup.contents);
            let how = if backup.is_held { "with" } else { "without" };
            let (jobs, pruned) = (contents.jobs.len(), contents.pruned);
            println!(
                "the dump of {at}, {how} a hold, has {jobs} jobs and counts {pruned} as pruned"
            );
            self.violations.extend(violations);
        }
        let Reads { undisturbed, maintained } = *reads;
        println!(
            "rows read per job: {undisturbed:.1} undisturbed, {maintained:.1} after maintenance"
        );
        if maintained > 2.0 * undisturbed {
            self.violations.push(Violation { job: None, wrong: Wrong::ReadsMore });
        }
    }

    /// Prints the totals, or the violations with the history of their jobs.
    fn verdict(mut self, seed: u64, faults: usize) -> Result<bool> {
        let tally = self.auditor.tally();
        let Tally { enqueued, dropped, deleted, .. } = tally;
        let counts = QUEUES.map(|queue| self.auditor.counts(queue));
        let completed: i64 = counts.iter().map(|counts| counts.completed).sum();
        let failed: i64 = counts.iter().map(|counts| counts.failed).sum();
        let cancelled: i64 = counts.iter().map(|counts| counts.cancelled).sum();
        println!(
            "{faults} faults; {} attempts, {} of them after a success that could not be stored; {} retries; \
             {} slots emptied, {} rows carried",
            tally.attempts, tally.repeated, tally.retried, tally.slots, tally.carried
        );
        println!(
            "seed {seed}: {enqueued} jobs enqueued = {completed} completed + {failed} failed + {cancelled} cancelled \
             + {dropped} dropped past their retention + {deleted} deleted"
        );
        let ended = (completed + failed + cancelled).cast_unsigned() + dropped + deleted;
        if self.violations.is_empty() && ended != enqueued {
            let wrong = Wrong::Miscounted("the line above does not add up".to_owned());
            self.violations.push(Violation { job: None, wrong });
        }
        if self.violations.is_empty() {
            self.journal.discard()?;
            std::fs::remove_file(&self.events.path)?;
            return Ok(true);
        }
        for violation in self.violations.iter().take(STORIES) {
            println!("\n{}", told(violation));
            for line in self.journal.story(violation)? {
                println!("  {line}");
            }
        }
        let (broken, journal) = (self.violations.len(), self.journal.path().display());
        println!("\nseed {seed}: {broken} promises broken; all changes are in {journal}");
        println!("all observations are in {}", self.events.path.display());
        Ok(false)
    }
}

fn told(violation: &Violation) -> String {
    match violation.job {
        Some(job) => format!("job {job} {}", violation.wrong),
        None => violation.wrong.to_string(),
    }
}
