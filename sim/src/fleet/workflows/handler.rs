//! The part of a handler that follows its job's plan.

use std::ops::ControlFlow;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Handle, JobState, PromiseOutcome, Signal, StepError};
use tokio::time::{Instant, sleep};

use super::{Action, NEVER};
use crate::fleet::faults::Fault;
use crate::fleet::handler::{Script, Task};
use crate::fleet::oracle::{Fate, Running};
use crate::fleet::stage::{QUEUES, Stage};
use crate::fleet::timing::SLACK;

/// Does nothing for a job that is neither tracked nor a hook.
pub(in crate::fleet) async fn follow_plan(
    stage: &Stage,
    client: &Client,
    attempt: &Attempt,
    running: &Running,
) -> Result<(), Failure> {
    let number = running.task.number;
    let started = stage.memory.with_world(|world| {
        let mut oracle = stage.oracle.lock();
        if let Some(&job) = oracle.workflows.hooks.get(&number) {
            oracle.workflows.cover("hooks");
            if attempt.failed_job().is_none() {
                oracle.blame(number, job, "is a hook, but is not told which job failed");
            }
        }
        let plan = oracle.workflows.plans.get(&number)?.clone();
        if !oracle.may_be_of_lost_history(world, running) {
            oracle.check_start(world, number, &plan);
        }
        let lease = world.job_rows(|id| id == attempt.job()).pop().map(|row| row.run_lease.0);
        Some((plan, lease, oracle.workflows.era, oracle.mark()))
    });
    let Some((plan, lease, era, started_at)) = started else { return Ok(()) };
    // The run lease tells the attempts of a job apart.
    attempt.set_result(&(number, lease))?;
    let run = Run { stage, client, attempt, task: running.task, number, era, started_at };
    let mut waits = Vec::new();
    for (place, action) in plan.actions.iter().enumerate() {
        let name = &format!("action {place}");
        match action {
            Action::Step => run.step(name).await?,
            Action::Transaction(effect) => run.transaction(name, *effect).await?,
            Action::Sleep(duration) => run.sleep(name, *duration).await?,
            Action::Signal(timeout) => run.signal(name, *timeout).await?,
            Action::Mailbox(reading) => run.read_mailbox(name, reading).await?,
            Action::WaitFor(other, handle, timeout) => {
                let seen = run.wait_for(name, *other, *handle, *timeout).await?;
                waits.extend(seen.map(|seen| (format!("{name} before a step"), seen)));
            }
            Action::AddMembers(members) => run.add_members(name, plan.member_of, members).await?,
        }
        if matches!(action, Action::Step | Action::Transaction(_) | Action::Sleep(_)) {
            // A step makes even a failure final.
            waits.drain(..).for_each(|(name, seen)| run.learn("waits before steps", &name, seen));
        }
    }
    Ok(())
}

pub(super) struct Run<'a> {
    pub(super) stage: &'a Stage,
    client: &'a Client,
    pub(super) attempt: &'a Attempt,
    task: Task,
    pub(super) number: u64,
    pub(super) era: u64,
    started_at: usize,
}

impl Run<'_> {
    pub(super) fn learn(&self, what: &'static str, name: &str, value: impl ToString) {
        let mut oracle = self.stage.oracle.lock();
        oracle.workflows.cover(what);
        oracle.learn(self.era, self.number, name, value.to_string());
    }

    /// The jobs that a step has enqueued are stored.
    fn enqueued(&self, tasks: &[Task]) {
        let mut oracle = self.stage.oracle.lock();
        let (tick, is_current) = (oracle.mark(), oracle.workflows.era == self.era);
        for task in tasks.iter().filter(|_| is_current) {
            if !oracle.is_stored(task.number) {
                oracle.jobs.entry(task.number).and_modify(|known| known.fate = Fate::Stored(tick));
            }
        }
    }

    /// The body of a step, which returns a unique value. An attempt that was rescued may still run
    /// a step that its successor has stored meanwhile.
    async fn work(&self, name: &str) -> usize {
        let value = {
            let mut oracle = self.stage.oracle.lock();
            let stored = oracle.workflows.facts.get(&(self.number, name.to_owned()));
            if stored.is_some_and(|(at, _)| *at < self.started_at) {
                oracle.blame(self.number, self.number, &format!("repeats its stored {name}"));
            }
            oracle.mark()
        };
        sleep(self.stage.random.millis(0..=self.stage.random.pick(&[0, 50, 2_000]))).await;
        value
    }

    async fn step(&self, name: &str) -> Result<(), StepError> {
        let step = async || Ok::<_, Failure>(self.work(name).await);
        self.learn("steps", name, self.attempt.step(name, step).await?);
        Ok(())
    }

    async fn transaction(&self, name: &str, effect: Task) -> Result<(), StepError> {
        let value = match self.attempt.begin_step(name, &self.stage.memory).await? {
            ControlFlow::Break(value) => value,
            ControlFlow::Continue(mut step) => {
                self.client.enqueue(effect.job(QUEUES[1])).tx(&mut *step).await?;
                let value = self.work(name).await;
                step.commit(value).await?
            }
        };
        self.learn("step transactions", name, value);
        self.enqueued(&[effect]);
        Ok(())
    }

    async fn sleep(&self, name: &str, duration: Duration) -> Result<(), StepError> {
        let now = || self.stage.memory.with_world(|world| world.now);
        let step = async || Ok::<_, Failure>(now().unix_us());
        let begun = self.attempt.step(&format!("before {name}"), step).await?;
        self.attempt
            .sleep(name, duration)
            .await
            .inspect_err(|error| self.suspended(name, error))?;
        self.learn("sleeps", name, begun);
        let slept = now().unix_us() - begun;
        let is_moved = self.stage.oracle.lock().workflows.rescheduled.contains(&self.attempt.job());
        if slept < duration.as_micros() as i64
            && !is_moved
            && !self.stage.fleet.faults.contains(&Fault::ClockStep)
        {
            let what = format!("slept for {slept} µs of {duration:?}");
            self.stage.oracle.lock().blame(self.number, self.number, &what);
        }
        Ok(())
    }

    /// A sleep that is replayed early must not end later.
    fn suspended(&self, name: &str, error: &StepError) {
        let Some(delay) = error.failure().delay().filter(|_| self.stage.fleet.faults.is_empty())
        else {
            return;
        };
        let (mut oracle, end) = (self.stage.oracle.lock(), Instant::now() + delay);
        let sleep = (self.attempt.job(), name.to_owned());
        if let Some(earlier) = oracle.timing.sleeps.insert(sleep, end) {
            oracle.require(end <= earlier + SLACK, &self.task, "replayed sleep");
        }
    }

    async fn wait_in_place(
        &self,
        signal: &Signal,
        timeout: Duration,
    ) -> Result<Option<usize>, StepError> {
        let value = signal.wait_in_place(timeout).await?;
        if self.stage.fleet.faults.is_empty() {
            let id = self.attempt.job();
            let rows = self.stage.memory.with_world(|world| world.job_rows(|job| job == id));
            let is_running = rows.iter().any(|row| row.state == JobState::Running);
            self.stage.oracle.lock().require(is_running, &self.task, "running after a wait");
        }
        Ok(value)
    }

    async fn signal(&self, name: &str, timeout: Duration) -> Result<(), StepError> {
        let signal = self.attempt.signal(name).await?;
        let token = signal.token();
        self.learn("tokens", name, token);
        {
            let tokens = &mut self.stage.oracle.lock().workflows.tokens;
            if tokens.iter().all(|(_, known, _)| known != token) {
                tokens.push((self.number, token.to_owned(), timeout));
            }
        }
        // Signals that arrive meanwhile are early.
        sleep(self.stage.random.millis(0..=self.stage.random.pick(&[0, 1_000]))).await;
        // Waiting in place extends the deadline, which the oracle does not follow for jobs that hang.
        let may_stay = timeout < NEVER && self.task.script != Script::HangOnce;
        let value = if may_stay && self.stage.random.percent(40) {
            self.wait_in_place(&signal, timeout).await?
        } else {
            signal.wait(timeout).await?
        };
        let what = if value.is_some() { "received signals" } else { "timeouts" };
        self.learn(what, token, format!("{value:?}"));
        let mut oracle = self.stage.oracle.lock();
        if value.is_some_and(|value| oracle.workflows.void.contains(&value)) {
            oracle.blame(self.number, self.number, "received a rejected or rolled-back signal");
        }
        Ok(())
    }

    /// Describes the wait's result. Only a failure may change, and only after a retry of the other job.
    async fn wait_for(
        &self,
        name: &str,
        other: u64,
        handle: Handle,
        timeout: Duration,
    ) -> Result<Option<String>, StepError> {
        let result = match self.attempt.wait_for(name, handle, timeout).await {
            // A failover has lost the other job.
            Err(e) if e.failure().is_permanent() && !self.stage.oracle.lock().is_stored(other) => {
                return Ok(None);
            }
            result => result?,
        };
        let seen = format!("{result:?}");
        if !self.stage.oracle.lock().workflows.retried.contains(&handle.id()) {
            self.learn("waits for jobs", name, &seen);
        }
        if result.as_ref().is_none_or(|result| result.outcome() == Some(PromiseOutcome::Completed))
        {
            self.learn("final waits", &format!("the end of {name}"), &seen);
        }
        if let Some(json) = result.as_ref().and_then(|result| result.json()) {
            self.stage.oracle.lock().learn(self.era, other, "the result", json.to_owned());
        }
        Ok(Some(seen))
    }

    async fn add_members(
        &self,
        name: &str,
        batch: Option<u64>,
        members: &[Task],
    ) -> Result<(), StepError> {
        let jobs = members.iter().map(|task| task.job(self.stage.random.pick(&QUEUES)));
        match self.attempt.add_members(name, jobs).await {
            Ok(()) => {
                self.learn("added members", name, members.len());
                self.enqueued(members);
                Ok(())
            }
            Err(error) if error.failure().is_permanent() => {
                self.stage.audit();
                let mut oracle = self.stage.oracle.lock();
                let workflows = &oracle.workflows;
                // A batch can finish before a member's manual retry, or under a rescued attempt.
                let may_have_finished = workflows.era != self.era
                    || batch.is_some_and(|batch| workflows.cancelled_batches.contains(&batch))
                    || workflows.unsuccessful.contains(&self.number)
                    || oracle.states(self.number).contains(&JobState::Completed);
                if !may_have_finished {
                    oracle.blame(self.number, self.number, &format!("cannot add members: {error}"));
                }
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}
