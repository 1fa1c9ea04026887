//! Enqueues tracked jobs and batches, sends their signals, and interferes as an operator.

use std::sync::Arc;
use std::time::Duration;

use awa::{Client, EnqueueOutcome, Error, Handle, Job, Selection, SignalOutcome};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{Action, NEVER, Plan};
use crate::fleet::faults::{Fault, is_transient};
use crate::fleet::handler::Task;
use crate::fleet::operator::{move_job, promote};
use crate::fleet::producer::{end_transaction, plan};
use crate::fleet::scheduler::Process;
use crate::fleet::stage::{QUEUES, Stage};
use crate::fleet::trace::Subject;

/// Starts concurrent calls until the faults stop, and then waits for them. Signals and messages are sent to the end.
pub(in crate::fleet) async fn produce(stage: Arc<Stage>, client: Client, process: Process) {
    let user = User { stage: Arc::clone(&stage), client };
    process.spawn(user.clone().deliver(process.clone()));
    process.spawn(user.clone().fill_mailboxes(process.clone()));
    let mut calls: Vec<JoinHandle<()>> = Vec::new();
    while !stage.is_calm() {
        calls.retain(|call| !call.is_finished());
        calls.push(process.spawn(user.clone().act()));
        sleep(stage.random.millis(0..=stage.random.pick(&[20, 3_000, 10_000]))).await;
    }
    while calls.iter().any(|call| !call.is_finished()) {
        sleep(Duration::from_millis(100)).await;
    }
}

fn is_tolerant_batch(error: &Error) -> bool {
    matches!(error.as_user_error(), Some(awa::UserError::TolerantBatch { .. }))
}

#[derive(Clone)]
pub(super) struct User {
    pub(super) stage: Arc<Stage>,
    pub(super) client: Client,
}

impl User {
    async fn act(self) {
        let acted = match self.stage.random.within(1..=10) {
            1..=6 => self.track().await,
            7..=8 => self.batch().await,
            _ => self.interfere().await,
        };
        if let Some(error) = acted.err().filter(|error| !is_transient(error)) {
            self.stage.oracle.lock().violate(&[], format!("a workflow's call failed: {error:#}"));
        }
    }

    /// One of the latest stored jobs, or batches.
    fn recent(&self, is_batch: bool) -> Option<(u64, Handle)> {
        let oracle = self.stage.oracle.lock();
        let all = if is_batch { &oracle.workflows.batches } else { &oracle.workflows.handles };
        let stored = all.iter().rev().filter(|(number, _)| oracle.is_stored(**number));
        let latest: Vec<_> = stored.take(4).map(|(number, handle)| (*number, *handle)).collect();
        (!latest.is_empty()).then(|| self.stage.random.pick(&latest))
    }

    /// Plans a job with these relations, random actions and perhaps a hook.
    fn plan(&self, mut relations: Plan) -> (Task, Job) {
        let (stage, random) = (&self.stage, &self.stage.random);
        let (task, mut job) = plan(stage, None);
        if !relations.parents.is_empty() || relations.after_batch.is_some() {
            // It cannot have a run time.
            job = task.job(random.pick(&QUEUES));
            stage.oracle.lock().limited.delayed.insert(task.number);
            stage.oracle.lock().timing.not_before.remove(&task.number);
        }
        if random.percent(40) {
            let (hook, on_cancel) = (stage.oracle.lock().plan(Task::plain), random.percent(50));
            stage.oracle.lock().workflows.hooks.insert(hook.number, task.number);
            relations.hook = Some((hook.number, on_cancel));
            let hook = hook.job(random.pick(&QUEUES));
            job = if on_cancel { job.on_failure_or_cancel(hook) } else { job.on_failure(hook) };
        }
        for _ in 0..random.pick(&[0, 0, 1, 2, 3]) {
            relations.actions.extend(self.action(&task, relations.member_of));
        }
        if random.percent(20) {
            relations.actions.push(Action::Mailbox(self.plan_mailbox(task.number)));
        }
        stage.oracle.lock().workflows.plans.insert(task.number, relations);
        (task, job)
    }

    fn action(&self, task: &Task, member_of: Option<u64>) -> Option<Action> {
        let random = &self.stage.random;
        let timeout = if random.percent(40) { NEVER } else { random.millis(0..=6_000) };
        let member = |_| {
            let mut oracle = self.stage.oracle.lock();
            let task = oracle.plan(|number| Task { ms: 300, ..Task::plain(number) });
            oracle.workflows.plans.insert(task.number, Plan { member_of, ..Plan::default() });
            task
        };
        Some(match random.within(1..=if member_of.is_some() { 9 } else { 6 }) {
            1 => Action::Step,
            2 => Action::Transaction(self.stage.oracle.lock().plan(Task::plain)),
            3 => Action::Sleep(random.millis(0..=8_000)),
            4..=5 => Action::Signal(timeout),
            6 => {
                // The other job may need one that is behind this job in its ordering key.
                let may_deadlock = task.topic.is_some() && timeout == NEVER;
                let timeout = if may_deadlock { Duration::from_secs(5) } else { timeout };
                self.recent(false).map(|(job, handle)| Action::WaitFor(job, handle, timeout))?
            }
            _ => Action::AddMembers((0..random.within(1..=2)).map(member).collect()),
        })
    }

    async fn track(&self) -> Result<(), Error> {
        let random = &self.stage.random;
        let parents = (0..random.pick(&[0, 0, 1, 3])).filter_map(|_| self.recent(false));
        let (parents, mut handles): (Vec<_>, Vec<_>) = parents.unzip();
        let batch = self.recent(true).filter(|_| random.percent(15));
        handles.extend(batch.map(|(_, handle)| handle));
        let after_batch = batch.map(|(batch, _)| batch);
        let is_tolerant =
            |batch| !self.stage.oracle.lock().workflows.strict_batches.contains(&batch);
        let may_be_rejected = after_batch.is_some_and(is_tolerant);
        let needed: Vec<_> = parents.iter().copied().chain(after_batch).collect();
        let (task, job) = self.plan(Plan { parents, after_batch, ..Plan::default() });
        let track = self.client.track(job.after(handles));
        let sent_at = self.stage.oracle.lock().mark();
        let tracked = if random.percent(40) {
            let mut transaction = self.stage.memory.transaction().await;
            let tracked = track.tx(&mut transaction).await;
            end_transaction(&self.stage, transaction, tracked).await
        } else if random.percent(15) && self.stage.injects(Fault::DroppedFuture) {
            let Ok(tracked) = timeout(random.millis(0..=4), track.into_future()).await else {
                self.stage.oracle.lock().count(Fault::DroppedFuture);
                return Ok(());
            };
            tracked.map(Some)
        } else {
            track.await.map(Some)
        };
        let tracked = match tracked {
            // A failover has lost a parent.
            Err(error)
                if !error.is_outcome_unknown()
                    && needed.iter().any(|job| !self.stage.oracle.lock().is_stored(*job)) =>
            {
                Ok(None)
            }
            Err(error) if may_be_rejected && is_tolerant_batch(&error) => Ok(None),
            tracked => tracked,
        };
        let Some(tracked) = self.report(&[task], sent_at, tracked, |job| job.handle())? else {
            return Ok(());
        };
        let era = {
            let workflows = &mut self.stage.oracle.lock().workflows;
            workflows.handles.insert(task.number, tracked.handle());
            workflows.era
        };
        let waited = tracked.wait(random.millis(0..=random.pick(&[0, 5_000]))).await;
        let mut oracle = self.stage.oracle.lock();
        if oracle.is_stored(task.number)
            && let Some(json) = waited?.json()
        {
            oracle.learn(era, task.number, "the result", json.to_owned());
        }
        Ok(())
    }

    async fn batch(&self) -> Result<(), Error> {
        // The batch has the number that the next job gets.
        let batch = self.stage.oracle.lock().jobs.len() as u64 + 1;
        let (follow_up, then) = self.plan(Plan { after_batch: Some(batch), ..Plan::default() });
        let member = |_| self.plan(Plan { member_of: Some(batch), ..Plan::default() });
        let (mut tasks, jobs): (Vec<_>, Vec<_>) =
            (0..self.stage.random.within(0..=5)).map(member).unzip();
        tasks.push(follow_up);
        let new = if self.stage.random.percent(40) {
            self.stage.oracle.lock().workflows.strict_batches.insert(batch);
            self.client.batch(jobs).on_success(then)
        } else {
            self.client.batch(jobs).then(then)
        };
        let sent_at = self.stage.oracle.lock().mark();
        let sent = if self.stage.random.percent(40) {
            let mut transaction = self.stage.memory.transaction().await;
            let sent = new.tx(&mut transaction).await;
            end_transaction(&self.stage, transaction, sent).await
        } else {
            new.await.map(Some)
        };
        if let Some(sent) = self.report(&tasks, sent_at, sent, awa::Batch::handle)? {
            let workflows = &mut self.stage.oracle.lock().workflows;
            workflows.batches.insert(batch, sent.handle());
            workflows.handles.extend(sent.follow_up().map(|job| (batch, job.handle())));
        }
        Ok(())
    }

    /// Tells the oracle whether the jobs are stored.
    fn report<T>(
        &self,
        tasks: &[Task],
        sent_at: usize,
        sent: Result<Option<T>, Error>,
        handle: impl Fn(&T) -> Handle,
    ) -> Result<Option<T>, Error> {
        let mut oracle = self.stage.oracle.lock();
        match &sent {
            Ok(Some(sent)) => {
                let outcomes = vec![EnqueueOutcome::New(handle(sent).id()); tasks.len()];
                oracle.enqueued(tasks, &outcomes, sent_at);
            }
            Ok(None) => oracle.not_enqueued(tasks, "rolled back"),
            Err(error) if error.is_outcome_unknown() => {}
            Err(error) => oracle.not_enqueued(tasks, &format!("{error:#}")),
        }
        sent
    }

    /// Cancels a batch, or promotes, reschedules, moves or cancels a job that may be suspended.
    async fn interfere(&self) -> Result<(), Error> {
        let (random, grace) = (&self.stage.random, Duration::from_secs(2));
        let what =
            random.pick(&["promotes", "reschedules", "moves", "cancels", "cancels the batch of"]);
        let Some((number, handle)) = self.recent(what == "cancels the batch of") else {
            return Ok(());
        };
        let event = format!("the operator {what} job {number}");
        self.stage.oracle.lock().trace.note(&[Subject::Job(number)], event);
        self.stage.oracle.lock().timing.changed.insert(number);
        let id = handle.id();
        match what {
            "promotes" => promote(&self.client, id).await?,
            "reschedules" => {
                self.stage.oracle.lock().workflows.rescheduled.insert(id);
                self.client.jobs(Selection::ids([id])).reschedule(None).await?;
            }
            "moves" => {
                move_job(&self.stage, &self.client, (number, id), random.pick(&QUEUES)).await?
            }
            "cancels" => {
                self.stage.oracle.lock().cancelled.insert(id);
                self.client.cancel(&[id], grace).await?;
            }
            _ => {
                self.stage.oracle.lock().workflows.cancelled_batches.insert(number);
                let cancelled = self.client.tracked_batch(handle).cancel(grace).await;
                if self.stage.oracle.lock().is_stored(number) {
                    cancelled?;
                }
            }
        }
        Ok(())
    }

    /// Sends up to three signals to each token. Once the faults have stopped, every wait without a
    /// timeout gets one more.
    async fn deliver(self, process: Process) {
        let (random, mut sent, mut ensured) = (&self.stage.random, 0, 0);
        loop {
            sleep(random.millis(1..=600)).await;
            let new = self.stage.oracle.lock().workflows.tokens[sent..].to_vec();
            sent += new.len();
            for (number, token, _) in new {
                for _ in 0..random.pick(&[0, 1, 1, 2, 3]) {
                    let (user, token) = (self.clone(), token.clone());
                    let delay = random.millis(0..=random.pick(&[5, 3_000, 10_000]));
                    process.spawn(async move {
                        sleep(delay).await;
                        user.signal(number, &token).await;
                    });
                }
            }
            while self.stage.is_calm() && ensured < sent {
                let (number, token, timeout) =
                    self.stage.oracle.lock().workflows.tokens[ensured].clone();
                ensured += 1;
                let user = self.clone();
                process.spawn(async move {
                    while timeout == NEVER && !user.signal(number, &token).await {}
                });
            }
        }
    }

    /// Sends a unique value. Returns whether a response is known and its transaction has committed.
    async fn signal(&self, number: u64, token: &str) -> bool {
        let (value, era) = {
            let mut oracle = self.stage.oracle.lock();
            (oracle.mark(), oracle.workflows.era)
        };
        let send = self.client.signal(token, &value);
        let sent = if self.stage.random.percent(40) {
            let mut transaction = self.stage.memory.transaction().await;
            let sent = send.tx(&mut transaction).await;
            end_transaction(&self.stage, transaction, sent).await
        } else {
            send.await.map(Some)
        };
        let mut oracle = self.stage.oracle.lock();
        let winner = format!("{:?}", Some(value));
        match &sent {
            Ok(Some(SignalOutcome::Accepted)) => oracle.learn(era, number, token, winner.clone()),
            Ok(Some(SignalOutcome::TimedOut)) => {
                oracle.workflows.cover("late signals");
                oracle.learn(era, number, token, "None".to_owned());
            }
            Ok(Some(SignalOutcome::Duplicate)) => oracle.workflows.cover("duplicate signals"),
            Ok(Some(outcome @ (SignalOutcome::JobCancelled | SignalOutcome::JobCompleted))) => {
                oracle.check_rejection(number, token, *outcome);
            }
            Ok(Some(SignalOutcome::UnknownToken)) if oracle.workflows.era > 0 => {}
            Ok(None) => {}
            Err(error) if is_transient(error) => return false,
            sent => oracle.blame(number, number, &format!("cannot be signalled: {sent:?}")),
        }
        if !matches!(sent, Ok(Some(SignalOutcome::Accepted))) {
            oracle.workflows.void.insert(value);
            let known = oracle.workflows.facts.get(&(number, token.to_owned()));
            if known.is_some_and(|(_, known)| *known == winner) {
                oracle.blame(number, number, "received a rejected or rolled-back signal");
            }
        }
        !matches!(sent, Ok(None))
    }
}
