//! Producers and operators: all ways to enqueue, and all commands on jobs and rings.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use awa::engine::PruneRetention;
use awa::{Client, Error, Job, JobId, Selection};
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Ring, SlotState};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::chance::Chance;
use crate::soak::auditor::TRASH;
use crate::soak::driver::Driver;
use crate::soak::enqueues::{Call, Origin, Outcome};
use crate::soak::worker::{Args, KINDS};
use crate::soak::{DEADLINE, FAILED_RETENTION, OPERATED_QUEUES};

/// Shards of each queue.
pub(crate) const SHARDS: i64 = 2;
/// Attempts of each job: the last wait before a retry is 8 s.
const ATTEMPTS: i64 = 5;

/// Answers that producers and operators got.
#[derive(Default)]
pub(crate) struct Told {
    enqueued: Mutex<Vec<i64>>,
    calls: Mutex<Vec<Call>>,
    reported: Mutex<Vec<String>>,
}

impl Told {
    /// Jobs that producers know to be enqueued.
    pub(crate) fn enqueued(&self) -> Vec<i64> {
        self.enqueued.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Bugs and faults that Awa reported.
    pub(crate) fn reported(&self) -> Vec<String> {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The enqueues whose outcome Awa reported.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn note_call(&self, call: Call) {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner).push(call);
    }

    fn note(&self, jobs: impl IntoIterator<Item = JobId>) {
        let mut enqueued = self.enqueued.lock().unwrap_or_else(PoisonError::into_inner);
        enqueued.extend(jobs.into_iter().map(|job| job.0));
    }

    /// Reports errors that are bugs or faults of Awa. Others are expected, since the server comes and goes.
    pub(crate) fn hear<T>(&self, answer: Result<T, Error>) -> Option<T> {
        if let Err(error) = &answer
            && (error.is_bug() || error.as_fault().is_some() || lacks_replica_identity(error))
        {
            self.report(format!("{error:#}"));
        }
        answer.ok()
    }

    fn report(&self, text: String) {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner).push(text);
    }

    /// One of the last 2000 jobs that were enqueued: half the time one of the last 10, which may still wait.
    fn any(&self, chance: &mut Chance) -> Option<JobId> {
        let enqueued = self.enqueued.lock().unwrap_or_else(PoisonError::into_inner);
        let last = if chance.once_in(2) { 10 } else { 2000 };
        let recent = &enqueued[enqueued.len().saturating_sub(last)..];
        (!recent.is_empty()).then(|| JobId(chance.of(recent)))
    }
}

/// Whether the administrator's publication made PostgreSQL reject an update or a delete.
fn lacks_replica_identity(error: &Error) -> bool {
    format!("{error:#}").contains("replica identity")
}

/// Enqueues until `stop` turns true.
pub(crate) async fn produce(
    url: String,
    driver: Driver,
    seed: u64,
    number: u64,
    told: Arc<Told>,
    stop: watch::Receiver<bool>,
) -> Result<()> {
    let mut chance = Chance::new(seed, number);
    let Some(client) = &driver.keep_connecting(&url, &stop).await else { return Ok(()) };
    while !*stop.borrow() {
        sleep(chance.ms(1, 150)).await;
        let call = chance.draw();
        let first = Origin { call, index: 0 };
        let (jobs, result) = match chance.below(7) {
            0 | 1 => (1, client.enqueue(job(&mut chance, first)).await.map(|id| vec![id])),
            2 => {
                let jobs = jobs(&mut chance, call, 40);
                (jobs.len(), client.enqueue_many(jobs).await)
            }
            3 => {
                let jobs = jobs(&mut chance, call, 80);
                (jobs.len(), client.copy(jobs).await.map(|_| Vec::new()))
            }
            4 => {
                let job = job(&mut chance, first).run_in(chance.ms(1, 5000));
                (1, client.enqueue(job).await.map(|id| vec![id]))
            }
            // The server or the connection may be lost in the middle of the call.
            5 => {
                drop(within_own_transaction(&url, client, &told, call, &mut chance).await);
                continue;
            }
            _ => {
                drop(by_function(&url, &told, &mut chance).await);
                continue;
            }
        };
        told.note_call(Call { id: call, driver, jobs, outcome: Outcome::of(&result) });
        told.note(told.hear(result).into_iter().flatten());
    }
    Ok(())
}

fn job(chance: &mut Chance, origin: Origin) -> Job {
    let kind = chance.of(&KINDS);
    let ms = match kind {
        // Some jobs run longer than an attempt may take.
        "slow" => chance.below(DEADLINE.as_millis() as u64 * 5 / 4),
        _ => chance.below(20),
    };
    let args = Args { ms, origin: Some(origin) };
    let job = Job::new(kind, &args).queue(chance.of(&OPERATED_QUEUES)).max_attempts(ATTEMPTS);
    job.priority(chance.of(&[1, 2])).shard(chance.below(SHARDS as u64) as i64)
}

fn jobs(chance: &mut Chance, call: u64, most: u64) -> Vec<Job> {
    (0..=chance.below(most) as usize).map(|index| job(chance, Origin { call, index })).collect()
}

/// Enqueues in a transaction that also writes a row of the caller's, and commits or rolls back, now or seconds later.
async fn within_own_transaction(
    url: &str,
    client: &Client,
    told: &Told,
    call: u64,
    chance: &mut Chance,
) -> Result<()> {
    let mut sql = awa::connect(url).await?;
    let transaction = sql.transaction().await?;
    let mut jobs = jobs(chance, call, 10);
    jobs.push(job(chance, Origin { call, index: jobs.len() }).run_in(chance.ms(1, 3000)));
    let ids = told.hear(client.enqueue_many(jobs).tx(&transaction).await).unwrap_or_default();
    for id in &ids {
        transaction.execute("insert into soak.ordered (job) values ($1)", &[&id.0]).await?;
    }
    if chance.once_in(4) {
        sleep(chance.ms(100, 3000)).await;
    }
    if chance.once_in(3) {
        transaction.rollback().await?;
    } else {
        transaction.commit().await?;
        told.note(ids);
    }
    Ok(())
}

/// Enqueues by the SQL function, as a service in any other language would.
async fn by_function(url: &str, told: &Told, chance: &mut Chance) -> Result<()> {
    let sql = awa::connect(url).await?;
    let (kind, queue) = (chance.of(&KINDS), chance.of(&OPERATED_QUEUES));
    let call = "select awa.enqueue($1, $2, '{\"ms\": 5}', max_attempts => 5)";
    let job: i64 = sql.query_one(call, &[&queue, &kind]).await?.get(0);
    told.note([JobId(job)]);
    Ok(())
}

/// Runs all commands that operators have for jobs and counts, until `stop` turns true.
pub(crate) async fn operate(
    url: String,
    driver: Driver,
    seed: u64,
    told: Arc<Told>,
    stop: watch::Receiver<bool>,
) -> Result<()> {
    let mut chance = Chance::new(seed, u64::MAX);
    let trash = Selection::all().kind(TRASH);
    let Some(client) = &driver.keep_connecting(&url, &stop).await else { return Ok(()) };
    while !*stop.borrow() {
        sleep(chance.ms(10, 400)).await;
        let job = told.any(&mut chance);
        match (chance.below(12), job) {
            (0..=3, Some(job)) => drop(told.hear(client.cancel_waiting(job).await)),
            (4, Some(job)) => drop(told.hear(client.retry(job).await)),
            (5, _) => {
                drop(told.hear(client.retry_failed_by_queue(chance.of(&OPERATED_QUEUES)).await))
            }
            (6, _) => drop(told.hear(client.retry_failed_by_kind(chance.of(&KINDS)).await)),
            (7, _) => drop(told.hear(client.jobs(trash.clone()).discard().await)),
            (8, Some(job)) => delete(client, job, &told).await,
            (9, _) => drop(told.hear(client.counts(chance.of(&OPERATED_QUEUES)).await)),
            (10, _) => drop(told.hear(client.rollup().await)),
            (_, _) => drop(told.hear(client.rebuild_counts().await)),
        }
    }
    Ok(())
}

/// Turns the rings until `stop` turns true: opens another slot every few seconds, and prunes any that can be pruned.
pub(crate) async fn turn(
    url: String,
    driver: Driver,
    seed: u64,
    told: Arc<Told>,
    stop: watch::Receiver<bool>,
) -> Result<()> {
    let mut chance = Chance::new(seed, u64::MAX - 1);
    let Some(client) = &driver.keep_connecting(&url, &stop).await else { return Ok(()) };
    while !*stop.borrow() {
        sleep(chance.ms(200, 2000)).await;
        let ring = chance.of(&[Ring::Queue, Ring::Queue, Ring::Claim]);
        told.hear(client.rotate(ring).await);
        let Some(view) = told.hear(client.ring(ring).await) else { continue };
        let sealed = view.slots.iter().filter(|slot| slot.state == SlotState::Sealed);
        let carries = ring == Ring::Claim && chance.once_in(2);
        for slot in sealed.map(|slot| slot.slot).filter(|_| chance.once_in(2)) {
            let pruned = if carries {
                // As the leader would if the ring needed the slot.
                let carry = Prune::slot(ring, slot, Floor::DEFAULT).with_receipts();
                told.hear(client.run(carry).await).and_then(Result::ok)
            } else {
                let exact = PruneRetention {
                    failed: Some(FAILED_RETENTION),
                    dead_letter: None,
                    completed: Some(Duration::ZERO),
                };
                let report = client.prune_with_retention(ring, Some(slot), exact).await;
                told.hear(report.map(|report| report.outcome))
            };
            // A slot that can't be pruned because its contents are wrong is a violation.
            if let Some(PruneOutcome::Faulty { slot, fault }) = pruned {
                told.report(format!("{slot} of the {ring} ring can't be pruned: {fault}"));
            }
        }
    }
    Ok(())
}

/// Deletes a success, if the job is one that may be deleted.
async fn delete(client: &Client, job: JobId, told: &Told) {
    let found = told.hear(client.load(job).await).flatten();
    if found.is_some_and(|found| found.kind.as_str() == TRASH) {
        let _ = told.hear(client.delete_completed(job).await);
    }
}
