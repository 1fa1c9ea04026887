//! Enqueues programs, sends their signals and interferes as an operator, until the faults stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa::{CancelOutcome, Client, Error, JobId, JobState, Selection};
use tokio::time::{Instant, sleep};

use super::syntax::{Generator, Id};
use super::{GRACE, RETENTION, address, job};
use crate::fleet::faults::is_transient;
use crate::fleet::operator::{promote, rotate_and_prune};
use crate::fleet::scheduler::Process;
use crate::fleet::stage::{QUEUES, Stage};
use crate::fleet::trace::Subject;

/// What `awa retry --all` selects.
pub(super) fn failed_jobs() -> Selection {
    Selection::all()
}

#[derive(Clone)]
pub(super) struct User {
    pub(super) stage: Arc<Stage>,
    pub(super) client: Client,
}

impl User {
    fn tolerate<T>(&self, result: Result<T, Error>) {
        if let Some(error) = result.err().filter(|error| !is_transient(error)) {
            self.stage.oracle.lock().violate(&[], format!("a user's call failed: {error:#}"));
        }
    }

    pub(super) async fn produce(self, process: Process) {
        let random = &self.stage.random;
        let mut generator = Generator::new(random);
        while !self.stage.is_calm() {
            let jobs = if self.stage.fleet.has_only_orders {
                (0..3).map(|_| generator.shop()).collect()
            } else {
                let mut jobs = generator.graph();
                if random.percent(25) {
                    jobs.push(generator.shop());
                }
                jobs
            };
            self.stage.oracle.lock().programs.programs.append(&mut generator.programs);
            self.tolerate(self.enqueue(jobs).await);
            for signal in std::mem::take(&mut generator.signals) {
                let delay = random.millis(0..=random.pick(&[2_000, 15_000]));
                process.spawn(self.clone().signal(signal, delay));
            }
            sleep(random.millis(0..=8_000)).await;
        }
    }

    async fn enqueue(&self, jobs: Vec<Id>) -> Result<(), Error> {
        let (mut transaction, mut handles) =
            (self.stage.memory.transaction().await, BTreeMap::new());
        for &id in &jobs {
            let parents = self.stage.oracle.lock().programs.programs[&id].parents.clone();
            let job = job(id).after(parents.iter().map(|parent| handles[parent]));
            handles.insert(id, self.client.track(job).tx(&mut transaction).await?.handle());
        }
        transaction.commit()?;
        self.stage.oracle.lock().programs.enqueued.extend(jobs);
        Ok(())
    }

    /// The signal may arrive before its race, during it, or once the sleep has won.
    async fn signal(self, id: Id, delay: Duration) {
        sleep(delay).await;
        self.stage.oracle.lock().programs.sent.insert(id);
        self.stage.oracle.lock().programs.race(id).event_after = Some(Instant::now());
        let sent = self.client.signal_at(&address(id), &id).await;
        if sent.is_ok() {
            self.stage.oracle.lock().programs.race(id).event_before = Some(Instant::now());
        }
        self.tolerate(sent);
    }

    pub(super) async fn operate(self) {
        while !self.stage.is_calm() {
            sleep(self.stage.random.millis(0..=4_000)).await;
            self.tolerate(self.act().await);
        }
    }

    async fn act(&self) -> Result<(), Error> {
        let action = match self.stage.random.within(1..=13) {
            1 => Intervention::Promote,
            2 => Intervention::Reschedule,
            3 => Intervention::Move,
            4..=5 => Intervention::CancelRunning,
            6..=7 => Intervention::CancelSpawner,
            8 => Intervention::RetryRoot,
            9 => Intervention::RetryDownstream,
            10 => return self.retry_all().await,
            _ => return rotate_and_prune(&self.stage, &self.client, RETENTION).await,
        };
        let (Some(id), client) = (self.aim(action), &self.client) else { return Ok(()) };
        let jobs = client.jobs(Selection::ids([id]));
        match action {
            Intervention::Promote => promote(client, id).await,
            Intervention::Reschedule => jobs.reschedule(None).await.map(drop),
            Intervention::Move => {
                jobs.move_to(Some(self.stage.random.pick(&QUEUES)), Some(1)).await.map(drop)
            }
            Intervention::CancelRunning | Intervention::CancelSpawner => self.cancel(id).await,
            Intervention::RetryRoot => client.retry(id).await.map(drop),
            Intervention::RetryDownstream => jobs.retry_downstream().await.map(drop),
        }
    }

    async fn cancel(&self, id: JobId) -> Result<(), Error> {
        let outcome = self.client.cancel(&[id], GRACE).await?[&id];
        let ledger = &mut self.stage.oracle.lock().programs;
        let is_root = ledger.roots().iter().any(|(_, root)| *root == id);
        if !is_root
            && matches!(
                outcome,
                CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced
            )
        {
            let jobs = ledger.select(|job| ledger.jobs[&job].id == id);
            ledger.kept_cancelled.extend(jobs);
        }
        Ok(())
    }

    async fn retry_all(&self) -> Result<(), Error> {
        self.stage.audit();
        let jobs = self.client.jobs(failed_jobs());
        let (how, retry) = match self.stage.random.within(1..=3) {
            1 => ("only the selected jobs", jobs.retry().only_selected()),
            2 => ("by default", jobs.retry()),
            _ => ("downstream", jobs.retry_downstream()),
        };
        let event = format!("the operator retries all failed jobs ({how})");
        self.stage.oracle.lock().trace.note(&[Subject::Fleet], event);
        retry.await.map(drop)
    }

    /// Picks a job that suits the intervention, and records that.
    fn aim(&self, action: Intervention) -> Option<JobId> {
        self.stage.audit();
        let mut oracle = self.stage.oracle.lock();
        let ledger = &oracle.programs;
        let unfinished = ledger.select(|job| ledger.is_unfinished(job));
        let jobs = match action {
            Intervention::Promote | Intervention::Reschedule | Intervention::Move => unfinished,
            Intervention::CancelRunning => {
                ledger.select(|job| ledger.state(job) == Some(JobState::Running))
            }
            Intervention::CancelSpawner => {
                unfinished.into_iter().filter_map(|job| ledger.attached_to(job)).collect()
            }
            Intervention::RetryRoot | Intervention::RetryDownstream => {
                ledger.roots().into_iter().map(|(root, _)| root).collect()
            }
        };
        let job = (!jobs.is_empty()).then(|| self.stage.random.pick(&jobs))?;
        if matches!(action, Intervention::CancelRunning | Intervention::CancelSpawner) {
            oracle.programs.cancelled.insert(job);
        }
        if matches!(action, Intervention::Promote | Intervention::Reschedule) {
            oracle.programs.attempts(job).was_hurried = true;
        }
        oracle.note_program(job, &format!("meets the operator: {action:?}"));
        Some(oracle.programs.jobs[&job].id)
    }
}

#[derive(Clone, Copy, Debug)]
enum Intervention {
    Promote,
    Reschedule,
    Move,
    CancelRunning,
    /// Cancels a job that has unfinished children.
    CancelSpawner,
    RetryRoot,
    RetryDownstream,
}
