//! Enqueues jobs in every way that the client offers.

use std::sync::Arc;
use std::time::Duration;

use awa::testing::MemoryTransaction;
use awa::{Client, EnqueueOutcome, Error, Job, Until};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::faults::{Fault, is_transient};
use super::handler::{Script, Task};
use super::limits::TENANTS;
use super::scheduler::Process;
use super::stage::{QUEUES, Stage};

/// The unique keys, by number. There are few, so that producers and handlers meet.
const KEYS: [Until; 6] =
    [Until::InTurn, Until::InTurn, Until::Started, Until::Started, Until::Replaced, Until::Done];

/// Starts concurrent calls until the faults stop, and then waits for them.
pub(super) async fn produce(stage: Arc<Stage>, client: Client, process: Process) {
    let mut calls: Vec<JoinHandle<()>> = Vec::new();
    while !stage.is_calm() {
        calls.retain(|call| !call.is_finished());
        let key = stage.random.within(0..=KEYS.len() as u64 - 1);
        let is_keyed = stage.random.percent(35);
        for _ in 0..stage.random.pick(&[1, 1, 1, 2, 4]) {
            let call = Call { stage: Arc::clone(&stage), client: client.clone() };
            calls.push(process.spawn(call.make(is_keyed.then_some(key))));
        }
        sleep(stage.random.millis(0..=4 * stage.fleet.enqueue_every.as_millis() as u64)).await;
    }
    while calls.iter().any(|call| !call.is_finished()) {
        sleep(Duration::from_millis(100)).await;
    }
}

struct Call {
    stage: Arc<Stage>,
    client: Client,
}

impl Call {
    async fn make(self, key: Option<u64>) {
        let random = &self.stage.random;
        let count = if key.is_none() && random.percent(15) { random.within(2..=8) } else { 1 };
        let (tasks, jobs): (Vec<_>, Vec<_>) = (0..count).map(|_| plan(&self.stage, key)).unzip();
        let sent_at = self.stage.oracle.lock().mark();
        let enqueued = match random.within(1..=10) {
            1..=4 => self.in_transaction(&tasks, jobs).await,
            5 => self.once(&tasks, jobs).await.map(Some),
            6 if self.stage.injects(Fault::DroppedFuture) => {
                let call = self.client.enqueue_keyed(jobs).into_future();
                let Ok(enqueued) = timeout(random.millis(0..=4), call).await else {
                    return self.stage.oracle.lock().count(Fault::DroppedFuture);
                };
                enqueued.map(Some)
            }
            _ if key.is_some() => self.client.enqueue_keyed(jobs).await.map(Some),
            _ => {
                let ids = self.client.enqueue_many(jobs).await;
                ids.map(|ids| Some(ids.into_iter().map(EnqueueOutcome::New).collect()))
            }
        };
        let mut oracle = self.stage.oracle.lock();
        match enqueued {
            Ok(Some(outcomes)) => oracle.enqueued(&tasks, &outcomes, sent_at),
            Ok(None) => oracle.not_enqueued(&tasks, "rolled back"),
            Err(error) if error.is_outcome_unknown() => {}
            Err(error) if is_transient(&error) => {
                oracle.not_enqueued(&tasks, &format!("{error:#}"));
            }
            Err(error) => oracle.violate(&[], format!("an enqueue failed: {error:#}")),
        }
    }

    /// `None`: the transaction was rolled back.
    async fn in_transaction(
        &self,
        tasks: &[Task],
        jobs: Vec<Job>,
    ) -> Result<Option<Vec<EnqueueOutcome>>, Error> {
        let mut transaction = self.stage.memory.transaction().await;
        let outcomes = self.client.enqueue_keyed(jobs).tx(&mut transaction).await;
        let committed = end_transaction(&self.stage, transaction, outcomes).await?;
        if committed.is_some() {
            tasks.iter().for_each(|task| self.stage.oracle.lock().changed(task));
        }
        Ok(committed)
    }

    /// Repeats the call with a token until it gets a response.
    async fn once(&self, tasks: &[Task], jobs: Vec<Job>) -> Result<Vec<EnqueueOutcome>, Error> {
        loop {
            match self.client.enqueue_once(&tasks[0].number.to_string(), jobs.clone()).await {
                Err(error) if is_transient(&error) => {
                    sleep(Duration::from_millis(100)).await;
                }
                enqueued => return enqueued,
            }
        }
    }
}

/// Ends a transaction after a while, and returns what it has written. `None`: it was rolled back.
pub(super) async fn end_transaction<T>(
    stage: &Stage,
    transaction: MemoryTransaction,
    written: Result<T, Error>,
) -> Result<Option<T>, Error> {
    let written = written?;
    let longest = stage.random.pick(&[5, 500, 5_000]);
    sleep(stage.random.millis(0..=longest)).await;
    if stage.random.percent(15) {
        return Ok(None);
    }
    transaction.commit()?;
    Ok(Some(written))
}

/// Draws a job, and gives it a number.
pub(super) fn plan(stage: &Stage, key: Option<u64>) -> (Task, Job) {
    let random = &stage.random;
    let until = key.map(|key| (key, KEYS[key as usize]));
    let script = match random.within(1..=200) {
        1..=20 => Script::FailOnce,
        _ if key.is_some() => Script::Succeed,
        21..=26 => Script::FailAlways,
        27..=36 => Script::FailPermanently,
        37..=46 => Script::Snooze,
        47..=56 => Script::Checkpoint,
        57..=76 => Script::Commit,
        77 | 80 | 81 => Script::HangOnce,
        78 if stage.injects(Fault::Poison) => Script::Poison,
        79 => Script::Extend,
        _ => Script::Succeed,
    };
    let ms = random.within(0..=random.pick(&[0, 5, 100, 2_000, 10_000]));
    let key = until.map(|(key, until)| (key, until != Until::Started));
    let draw = |chance, values| {
        let has_value = stage.fleet.limited_queue.is_some() && random.percent(chance);
        has_value.then(|| random.within(0..=values - 1))
    };
    let (tenant, topic) = (draw(85, TENANTS as u64).map(|tenant| tenant as usize), draw(50, 2));
    let task = stage.oracle.lock().plan(|number| Task { number, ms, script, key, tenant, topic });
    let mut job = task.job(random.pick(&QUEUES)).priority(random.within(1..=3) as i64);
    if let Some((key, until)) = until {
        // A change must be seen even if deaths use up attempts.
        job = job.key(&key.to_string()).unique(until).max_attempts(25);
    }
    if random.percent(15) {
        let (delay, mut oracle) = (random.millis(1..=15_000), stage.oracle.lock());
        job = job.run_in(delay);
        oracle.limited.delayed.insert(task.number);
        oracle.timing.delay(&task, delay, "run time");
    }
    (task, job)
}

/// Whether an attempt must start after each enqueue with this key.
pub(super) fn sees_changes(key: u64) -> bool {
    KEYS[key as usize] != Until::Done
}
