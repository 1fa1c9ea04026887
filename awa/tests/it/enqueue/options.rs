//! Every job option with every way to enqueue. Either the option takes effect, or the error names
//! an alternative with which it does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{
    Attempt, EnqueueOutcome, Failure, Handle, Instant, Job, JobId, JobRow, JobState, Selection,
    Until, Worker, testing,
};
use serde_json::{Value, json};
use tokio::sync::{oneshot, watch};

use super::ways::{Call, FAILS, Producer, SETUP, Via, Way, setup};
use crate::common::actions::rows_of;
use crate::common::wait::{soon, until};
use crate::common::{Bench, WAIT_MAX, connect_to, drivers};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// Periods count from 1970, so this one doesn't end during a test.
const PERIOD: Duration = DAY.saturating_mul(99 * 365);
/// Shorter than the worker's.
const DEADLINE: Duration = Duration::from_secs(600);
const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

/// A builder method of [`Job`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setting {
    Queue,
    Priority,
    Shard,
    MaxAttempts,
    RunIn,
    RunAt,
    RunAtInstant,
    Deadline,
    Metadata,
    MetadataJson,
    Tag,
    TraceParent,
    Key,
    Unique(Until),
    After,
    OnFailure,
    OnFailureOrCancel,
}
use Setting::*;

/// The options of each job. Options that every way accepts share jobs, which saves time.
const ROWS: &[&[Setting]] = &[
    &[Queue, Priority, Shard, MaxAttempts],
    &[Deadline, Metadata, MetadataJson, Tag],
    &[TraceParent],
    &[RunIn],
    &[RunAt],
    &[RunAtInstant],
    &[Key],
    &[Key, Unique(Until::Started)],
    &[Key, Unique(Until::InTurn)],
    &[Key, Unique(Until::Replaced)],
    &[Key, Unique(Until::For(PERIOD))],
    &[Key, Unique(Until::Forever)],
    &[Unique(Until::Done)],
    &[After],
    &[OnFailure],
    &[OnFailureOrCancel],
    &[Key, RunIn, Queue, Priority, Shard, MaxAttempts],
    &[Key, After, OnFailure],
    &[Key, Unique(Until::InTurn), OnFailure, Priority, MaxAttempts, Deadline, Metadata, Tag],
];

/// The ways that store their job once a year has passed.
const YEARLY: [Way; 2] = [(Call::Cron, Via::Client), (Call::SetSchedule, Via::Client)];

fn other_ways() -> Vec<Way> {
    use Call::*;
    let common = [Enqueue, Many, Keyed, Once, Track, Batch, Then];
    let calls: [(Via, &[Call]); 10] = [
        (Via::Client, &common),
        (Via::Client, &[Call::Copy, OnSuccess, Hook, CancelHook, RunSchedule]),
        (Via::Postgres, &common),
        (Via::Postgres, &[ToSql]),
        (Via::Sqlx8, &common),
        (Via::Sqlx9, &[Enqueue, Track]),
        (Via::Prepared, &[Enqueue, Track]),
        (Via::Step, &[Enqueue, Track]),
        (Via::Completion, &[Enqueue, Many, Keyed, Track]),
        (Via::Attempt, &[Spawn, SpawnJob, SpawnBatch, SpawnAll, AddMembers]),
    ];
    calls.iter().flat_map(|(via, calls)| calls.iter().map(|call| (*call, *via))).collect()
}

fn is_rejected(call: Call, setting: Setting) -> bool {
    use Call::*;
    let time = matches!(setting, RunIn | RunAt | RunAtInstant);
    let key = setting == Key;
    let parents = setting == After;
    let hook = matches!(setting, OnFailure | OnFailureOrCancel);
    match call {
        Track | Spawn | SpawnJob => false,
        Enqueue | Many | Keyed | Once => parents || hook,
        ToSql => parents || hook || setting == TraceParent,
        Batch | SpawnBatch | SpawnAll | AddMembers => key || parents,
        Then | OnSuccess => time || key || parents,
        Cron | SetSchedule | RunSchedule => time || parents,
        Call::Copy | Hook | CancelHook => time || key || parents || hook,
    }
}

/// One job of the table.
struct Cell {
    /// Names the way and the options.
    kind: String,
    settings: &'static [Setting],
}

impl Cell {
    fn has(&self, setting: Setting) -> bool {
        self.settings.contains(&setting)
    }

    fn mode(&self) -> Option<Until> {
        self.settings.iter().rev().find_map(|setting| match setting {
            Key => Some(Until::Done),
            Unique(until) => Some(*until),
            _ => None,
        })
    }

    fn waits_as(&self) -> JobState {
        if self.has(RunIn) || self.has(RunAt) || self.has(RunAtInstant) {
            JobState::Scheduled
        } else if self.has(After) {
            JobState::WaitingExternal
        } else {
            JobState::Available
        }
    }

    fn runs(&self) -> bool {
        self.waits_as() != JobState::Scheduled && !self.has(OnFailureOrCancel)
    }
}

/// What the handler of a setup job does.
enum Errand {
    /// Tries a way that needs an attempt.
    Try(Way, Job, oneshot::Sender<anyhow::Result<()>>),
    /// Enqueues a job that was rejected in the setup job's place.
    Relay(Job),
}

struct Table {
    producer: Producer,
    parent: Handle,
    tomorrow: Instant,
    errands: Mutex<BTreeMap<String, Errand>>,
    /// The attempts of the cells and of their hooks, by kind.
    attempts: Mutex<BTreeMap<String, Attempt>>,
    may_finish: watch::Sender<bool>,
}

impl Table {
    fn job(&self, cell: &Cell) -> Job {
        let hook = || Job::new(&format!("hook of {}", cell.kind), &false).queue("q");
        let fails = cell.has(OnFailure);
        let job = Job::new(&cell.kind, &fails).queue("q");
        cell.settings.iter().fold(job, |job, setting| match *setting {
            Queue => job.queue("other"),
            Priority => job.priority(4),
            Shard => job.shard(1),
            MaxAttempts => job.max_attempts(7),
            RunIn => job.run_in(DAY),
            RunAt => job.run_at(awa::system_time(self.tomorrow)),
            RunAtInstant => job.run_at_instant(self.tomorrow),
            Deadline => job.deadline(DEADLINE),
            Metadata => job.metadata("a", json!(1)),
            MetadataJson => job.metadata_json(r#"{"b": 2}"#),
            Tag => job.tag("vip"),
            TraceParent => job.trace_parent(TRACE),
            Key => job.key("key"),
            Unique(until) => job.unique(until),
            After => job.after([self.parent]),
            OnFailure => job.on_failure(hook()),
            OnFailureOrCancel => job.on_failure_or_cancel(hook()),
        })
    }

    async fn fill(&self, ways: &[Way]) -> Vec<Cell> {
        let mut cells = Vec::new();
        for &way in ways {
            for &settings in ROWS {
                let cell = Cell { kind: format!("{way:?} {settings:?}"), settings };
                let errors = self.enqueue_as_advised(way, &cell.kind, self.job(&cell)).await;
                let lacks_key = cell.mode().is_some() && !cell.has(Key);
                let rejects = lacks_key || settings.iter().any(|it| is_rejected(way.0, *it));
                assert_eq!(!errors.is_empty(), rejects, "{}: {errors:?}", cell.kind);
                cells.push(cell);
            }
        }
        cells
    }

    /// Does what each error says until the job is accepted, and returns the errors.
    async fn enqueue_as_advised(&self, mut way: Way, name: &str, mut job: Job) -> Vec<String> {
        let mut errors = Vec::new();
        while let Err(error) = self.try_way(way, name, job.clone()).await {
            let error = format!("{error:#}");
            assert!(!errors.contains(&error), "{name}: the advice leads in a circle: {errors:?}");
            if error.contains("a plain job whose handler enqueues this job") {
                job = self.errand(name, Errand::Relay(job));
            } else if error.contains("Attempt::spawn") && way.1 == Via::Attempt {
                way.0 = Call::Spawn;
            } else if error.contains("Client::track") {
                way.0 = Call::Track;
            } else if error.contains("enqueue_many") {
                way.0 = Call::Many;
            } else if error.contains("Client::enqueue") {
                way.0 = Call::Enqueue;
            } else if error.contains("Job::key") {
                job = job.key("key");
            } else {
                panic!("{name}: the error names no alternative: {error}");
            }
            errors.push(error);
        }
        errors
    }

    async fn try_way(&self, way: Way, name: &str, job: Job) -> anyhow::Result<()> {
        if !matches!(way.1, Via::Attempt | Via::Completion | Via::Step) {
            return self.producer.enqueue(way, name, job, None).await;
        }
        let (report, result) = oneshot::channel();
        let errand = self.errand(name, Errand::Try(way, job, report));
        let call = if way.0 == Call::AddMembers { Call::Batch } else { Call::Enqueue };
        self.producer.enqueue((call, Via::Client), name, errand, None).await.unwrap();
        soon(name, result).await.unwrap()
    }

    fn errand(&self, name: &str, errand: Errand) -> Job {
        let kind = format!("errand of {name}");
        self.errands.lock().unwrap().insert(kind.clone(), errand);
        setup(&kind)
    }

    async fn handle_setup(self: Arc<Self>, attempt: Attempt) -> Result<(), Failure> {
        let kind = attempt.kind();
        let errand = self.errands.lock().unwrap().remove(kind);
        match errand {
            Some(Errand::Try(way, job, report)) => {
                report.send(self.producer.enqueue(way, kind, job, Some(&attempt)).await).unwrap();
            }
            Some(Errand::Relay(job)) => {
                self.enqueue_as_advised((Call::Enqueue, Via::Client), kind, job).await;
            }
            None if kind == FAILS => return Err(Failure::permanent("as planned")),
            None => {}
        }
        Ok(())
    }

    async fn handle_cell(self: Arc<Self>, attempt: Attempt) -> Result<(), Failure> {
        if attempt.job() != self.parent.id() {
            self.attempts.lock().unwrap().insert(attempt.kind().to_owned(), attempt.clone());
            self.may_finish.subscribe().wait_for(|may| *may).await.unwrap();
        }
        if attempt.args() == "true" { Err(Failure::permanent("as planned")) } else { Ok(()) }
    }

    async fn attempt(&self, kind: &str) -> Attempt {
        until(kind, async || self.attempts.lock().unwrap().contains_key(kind)).await;
        self.attempts.lock().unwrap()[kind].clone()
    }

    /// Waits until each cell has one job, in the state that its options imply.
    async fn waiting_rows(&self, cells: &[Cell]) -> Vec<JobRow> {
        let mut listed: Vec<JobRow> = Vec::new();
        let mut rows = Vec::new();
        for cell in cells {
            let is_its = |row: &JobRow| row.kind == cell.kind && row.state == cell.waits_as();
            until(&cell.kind, async || {
                if !listed.iter().any(is_its) {
                    let jobs = self.producer.client.jobs(Selection::all().state(cell.waits_as()));
                    listed.retain(|row| row.state != cell.waits_as());
                    listed.extend(rows_of(jobs.list(1_000)).await);
                }
                listed.iter().any(is_its)
            })
            .await;
            rows.extend(listed.iter().filter(|row| is_its(row)).cloned());
        }
        assert_eq!(rows.len(), cells.len(), "a rejected call has stored a job");
        rows
    }

    fn check_waiting(&self, cell: &Cell, row: &JobRow) {
        for setting in cell.settings {
            let has_effect = match setting {
                Queue => row.queue == "other",
                Priority => row.priority.0 == 4,
                Shard => row.shard.0 == 1,
                MaxAttempts => row.max_attempts == 7,
                RunIn => (self.tomorrow..self.tomorrow.after(DAY.into())).contains(&row.run_at),
                RunAt | RunAtInstant => row.run_at == self.tomorrow,
                _ => continue,
            };
            assert!(has_effect, "{setting:?} was dropped: {row:?}");
        }
    }

    async fn check_running(&self, cell: &Cell) {
        let attempt = self.attempt(&cell.kind).await;
        let payload: Value = serde_json::from_str(attempt.payload().unwrap_or("{}")).unwrap();
        for setting in cell.settings {
            let has_effect = match setting {
                Deadline => attempt.deadline().unwrap() <= tokio::time::Instant::now() + DEADLINE,
                Metadata => payload["metadata"]["a"] == 1,
                MetadataJson => payload["metadata"]["b"] == 2,
                Tag => payload["tags"] == json!(["vip"]),
                TraceParent => attempt.trace_parent().as_deref() == Some(TRACE),
                // These make the worker consult the key before it starts the job.
                Unique(Until::Started) => payload["barrier"].is_string(),
                Unique(Until::InTurn) => payload["turn"]["replaced"] == false,
                Unique(Until::Replaced) => payload["turn"]["replaced"] == true,
                After => attempt.parents().await.unwrap()[0].handle() == self.parent,
                _ => continue,
            };
            assert!(has_effect, "{setting:?} was dropped: {}: {payload}", cell.kind);
        }
    }

    async fn check_hook(&self, cell: &Cell, job: JobId) {
        if cell.has(OnFailure) || cell.has(OnFailureOrCancel) {
            let hook = self.attempt(&format!("hook of {}", cell.kind)).await;
            let failed = hook.failed_job().unwrap();
            assert_eq!((failed.job, failed.is_cancelled), (job, cell.has(OnFailureOrCancel)));
        }
    }
}

/// Enqueues a duplicate of each keyed job, checks which are dropped, and rolls back.
async fn check_keys(bench: &Bench, jobs: &[(Cell, JobId)], is_held: fn(Until) -> bool) {
    let keyed = jobs.iter().filter_map(|(cell, id)| Some((&cell.kind, *id, cell.mode()?)));
    let duplicates =
        keyed.clone().map(|(kind, _, mode)| Job::new(kind, &()).queue("q").key("key").unique(mode));
    let mut postgres = connect_to(bench).await;
    let transaction = postgres.transaction().await.unwrap();
    let outcomes = bench.client.enqueue_keyed(duplicates).tx(&transaction).await.unwrap();
    transaction.rollback().await.unwrap();
    for ((kind, id, mode), outcome) in keyed.zip(outcomes) {
        assert_eq!(outcome == EnqueueOutcome::Exists(id), is_held(mode), "{kind}: {outcome:?}");
    }
}

#[tokio::test]
#[ignore = "large"]
async fn every_option_takes_effect_or_its_error_names_an_alternative() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("other", 2).await.unwrap();
    let table = Arc::new(Table {
        producer: Producer::new(&bench).await,
        parent: client.track(Job::new("parent", &false).queue("q")).await.unwrap().handle(),
        tomorrow: bench.now().await.after(DAY.into()),
        errands: Mutex::default(),
        attempts: Mutex::default(),
        may_finish: watch::Sender::new(false),
    });

    let mut cells = table.fill(&YEARLY).await;
    testing::advance(&table.producer.client, 366 * DAY).await.unwrap();
    testing::drain(table.producer.scheduler()).await.unwrap();
    let shared = Arc::clone(&table);
    let helper = Worker::new(client.clone()).queue(SETUP, 8);
    let helper = helper.fallback(move |attempt| Arc::clone(&shared).handle_setup(attempt));
    let helper = helper.start().await.unwrap();
    cells.extend(table.fill(&other_ways()).await);

    let rows = table.waiting_rows(&cells).await;
    cells.iter().zip(&rows).for_each(|(cell, row)| table.check_waiting(cell, row));
    let jobs: Vec<_> = cells.into_iter().zip(rows.iter().map(|row| row.job)).collect();
    check_keys(&bench, &jobs, |mode| mode != Until::Replaced).await;
    let (running, cancelled): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| job.0.runs());
    let ids: Vec<_> = cancelled.iter().map(|(_, id)| *id).collect();
    client.cancel(&ids, Duration::ZERO).await.unwrap();

    let shared = Arc::clone(&table);
    let worker = Worker::new(client.clone()).queue("q", 1_000).queue("other", 1_000);
    let worker = worker.fallback(move |attempt| Arc::clone(&shared).handle_cell(attempt));
    let worker = worker.deadline(Some(DAY)).start().await.unwrap();
    for (cell, _) in &running {
        table.check_running(cell).await;
    }
    let is_held = |mode| matches!(mode, Until::Done | Until::For(_) | Until::Forever);
    check_keys(&bench, &running, is_held).await;

    table.may_finish.send_replace(true);
    for (cell, id) in running.iter().chain(&cancelled) {
        table.check_hook(cell, *id).await;
    }
    worker.shutdown(WAIT_MAX).await.unwrap();
    helper.shutdown(WAIT_MAX).await.unwrap();
    check_keys(&bench, &running, |mode| matches!(mode, Until::For(_) | Until::Forever)).await;
    let owner = drivers::client(&bench.url, &bench.schema).await;
    testing::advance(&owner, PERIOD).await.unwrap();
    check_keys(&bench, &running, |mode| mode == Until::Forever).await;
}

#[test]
fn the_table_has_every_builder_method() {
    let source = [include_str!("../../../src/job.rs"), include_str!("../../../src/job/links.rs")];
    let methods = source.iter().flat_map(|text| text.lines());
    let methods = methods.filter_map(|line| line.strip_prefix("    pub fn "));
    let methods = methods.filter(|line| line.contains("(self") && line.ends_with("-> Self {"));
    let name = |text: &str| text.split(['(', '<']).next().unwrap().replace('_', "").to_lowercase();
    let tested: BTreeSet<_> = ROWS.concat().iter().map(|it| name(&format!("{it:?}"))).collect();
    assert_eq!(methods.map(name).collect::<BTreeSet<_>>(), tested);
}

#[tokio::test]
async fn options_that_exclude_each_other_name_an_alternative() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        match attempt.kind() {
            "delayed" => attempt.sleep("delay", DAY).await?,
            "refresh" => attempt.step("step", async || Ok::<_, Failure>(())).await?,
            "fails" => return Err(Failure::permanent("as planned")),
            "alert" => _ = attempt.client().enqueue(Job::new("refund", &())).await?,
            _ => {}
        }
        Ok(())
    }
    let client = testing::client(&[]).await.unwrap();
    let job = |kind: &str| Job::new(kind, &());
    let completed = async || {
        let worker = Worker::new(client.clone()).queue("default", 1).fallback(handle);
        let rows = testing::drain(worker).await.unwrap().into_iter();
        rows.filter(|row| row.state == JobState::Completed).map(|row| row.kind).collect::<Vec<_>>()
    };
    let error = async |job: Job| client.track(job).await.unwrap_err().to_string();

    let delayed = job("delayed").after([&client.track(job("parent")).await.unwrap()]);
    assert!(error(delayed.clone().run_in(DAY)).await.contains("sleep in its handler"));
    client.track(delayed).await.unwrap();
    assert_eq!(completed().await, ["parent"]);
    testing::advance(&client, DAY).await.unwrap();
    assert_eq!(completed().await, ["delayed"]);

    let hooked = job("fails").on_failure(job("alert"));
    assert!(error(hooked.clone().on_failure(job("refund"))).await.contains("hook's handler"));
    client.track(hooked).await.unwrap();
    assert_eq!(completed().await, ["alert", "refund"]);

    let refresh = client.track(job("refresh").key("key").unique(Until::InTurn)).await.unwrap();
    assert!(completed().await.is_empty());
    assert!(refresh.status().await.unwrap().error().unwrap().contains("use Until::Replaced"));
    client.track(job("refresh").key("key").unique(Until::Replaced)).await.unwrap();
    assert_eq!(completed().await, ["refresh"]);
}

#[tokio::test]
async fn a_job_with_a_hook_has_a_test_attempt() {
    let job = Job::new("report", &()).key("key").on_failure(Job::new("alert", &()));
    assert_eq!(testing::attempt(job).await.unwrap().kind(), "report");
}
