//! The workflow that interprets a program, and reports what it sees to the oracle.

mod body;
mod orders;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::workflow::{Child, Children, Tried};
use awa::{Attempt, Failure, Handle, StepError};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::rules::{Caller, Context, Ending, Ruling, require};
use super::syntax::{Action, Defect, Id, Operation, Step};
use super::{Args, Ledger, address, job, mix};
use crate::fleet::faults::Fault;
use crate::fleet::locked;
use crate::fleet::oracle::Oracle;
use crate::fleet::scheduler::Process;
use crate::fleet::stage::Stage;

/// A timeout that no run reaches.
const NEVER: Duration = Duration::from_secs(86_400);

pub(in crate::fleet) async fn interpret(
    (stage, process): (Arc<Stage>, Process),
    attempt: Attempt,
    Args { program }: Args,
) -> Result<u64, Failure> {
    let operations = {
        let mut oracle = stage.oracle.lock();
        oracle.attempts += 1;
        let event = format!("starts attempt {} in process {}", attempt.number(), process.id);
        oracle.note_program(program, &event);
        oracle.programs.programs[&program].operations.clone()
    };
    let lease = current_lease(&stage, &attempt);
    let context = Mutex::new(Context::new(program, process.id, attempt.number()));
    let mut run = Run {
        stage,
        process,
        attempt,
        job: program,
        lease,
        handles: Mutex::default(),
        children: Mutex::default(),
        context,
        returned: None,
    };
    run.judge(|oracle| oracle.handler_begins(program, run.attempt.number()));
    let returned = run.program(&operations).await;
    run.returned.insert(returned).clone()
}

fn current_lease(stage: &Stage, attempt: &Attempt) -> Option<i64> {
    let mut rows = stage.memory.with_world(|world| world.job_rows(|id| id == attempt.job()));
    rows.pop().map(|row| row.run_lease.0)
}

enum Spawned {
    Job(Child<u64>),
    Batch(Child<()>),
    All(Children<u64>),
}

struct Run {
    stage: Arc<Stage>,
    process: Process,
    attempt: Attempt,
    job: Id,
    /// The fencing token with which the courier rejects an attempt that has a successor.
    lease: Option<i64>,
    /// All that the job has spawned so far.
    handles: Mutex<BTreeMap<Id, Handle>>,
    /// The children and batches that it has not awaited.
    children: Mutex<BTreeMap<Id, Spawned>>,
    context: Mutex<Context>,
    returned: Option<Result<u64, Failure>>,
}

impl Drop for Run {
    fn drop(&mut self) {
        let ending = match &self.returned {
            None if std::thread::panicking() => Ending::Panicked,
            Some(returned) if !self.attempt.is_stop_requested() => {
                Ending::Returned(returned.as_ref().err())
            }
            _ => Ending::Stopped,
        };
        self.judge(|oracle| oracle.handler_ends(&locked(&self.context), &ending));
    }
}

impl Run {
    fn ledger<T>(&self, with: impl FnOnce(&mut Ledger) -> T) -> T {
        with(&mut self.stage.oracle.lock().programs)
    }

    fn cover(&self, what: &'static str) {
        self.stage.oracle.lock().workflows.cover(what);
    }

    fn judge(&self, rule: impl FnOnce(&mut Oracle) -> Ruling) {
        let mut oracle = self.stage.oracle.lock();
        if let Err(wrong) = rule(&mut oracle) {
            oracle.blame_program(self.job, &wrong);
        }
    }

    /// Whether Awa may return this error from any call.
    fn is_interruption(&self, error: &StepError, oracle: &Oracle) -> bool {
        error.failure().is_snooze() || self.attempt.is_stop_requested() || !oracle.is_orderly()
    }

    async fn program(&self, operations: &[Operation]) -> Result<u64, Failure> {
        let mut result = 0;
        for operation in operations {
            self.ledger(|ledger| locked(&self.context).enter(operation, ledger));
            self.clean_up().await?;
            result = mix(result, self.operation(operation).await?);
        }
        Ok(result)
    }

    /// After a cancellation, a cleanup step still begins.
    async fn clean_up(&self) -> Result<(), StepError> {
        if !self.attempt.is_cancel_requested() {
            return Ok(());
        }
        let name = format!("cleanup {}", self.stage.oracle.lock().mark());
        let mut has_begun = false;
        let body = || {
            has_begun = true;
            std::future::ready(Ok::<_, Failure>(()))
        };
        let cleaned = self.attempt.cleanup_step(&name, body).await;
        self.judge(|oracle| {
            let may_skip =
                !oracle.is_orderly() || oracle.programs.is_shutting_down(self.process.id);
            require!(has_begun || may_skip, "cannot clean up after its cancellation");
            Ok(())
        });
        cleaned
    }

    async fn operation(&self, operation: &Operation) -> Result<u64, Failure> {
        let value = match *operation {
            Operation::Call(step) => return self.body(step, Caller::Handler).await,
            Operation::Do(action) => self.action(action).await,
            Operation::Spawn(child) => self.spawn(child).await,
            Operation::SpawnBatch(id, ref members) => self.spawn_batch(id, members).await,
            Operation::All { ref actions, is_buffered } => {
                let all = Vec::from_iter(actions.iter().map(|action| self.action(*action)));
                let values = if is_buffered {
                    stream::iter(all).buffered(2).try_collect().await
                } else {
                    try_join_all(all).await
                };
                Ok(values?.into_iter().fold(0, mix))
            }
            Operation::Stream(ref pairs) => self.stream(pairs).await,
            Operation::Map(id, ref steps, concurrency) => self.map(id, steps, concurrency).await,
            Operation::Order(ref order) => Box::pin(self.order(order)).await,
            Operation::Try { risky, policy, branches: [done, failed, unknown] } => {
                match self.try_step(risky, policy).await? {
                    Tried::Done(value) => Ok(mix(value, self.step(done).await?)),
                    Tried::Failed(_) => self.step(failed).await,
                    _ => self.step(unknown).await,
                }
            }
            Operation::TryJoin(ref left, ref right) => {
                let (left, right) = tokio::try_join!(self.sequence(left), self.sequence(right))?;
                Ok(mix(left, right))
            }
            Operation::Join(left, right) => {
                let (left, right) = tokio::join!(self.action(left), self.action(right));
                Ok(mix(left?, right?))
            }
            Operation::Catch { risky, then, compensation, rethrows } => {
                match self.action(risky).await {
                    Err(error) if error.failure().is_permanent() => {
                        self.give_up_children(&format!("catches {error}"));
                        let value = self.step(compensation).await?;
                        if rethrows { Err(error) } else { Ok(value) }
                    }
                    value => Ok(mix(value?, self.step(then).await?)),
                }
            }
            Operation::Race { signal, timeout, on_signal, on_timeout } => {
                let name = format!("{signal} signal");
                let event = self.attempt.signal_at(&name, &address(signal)).await?;
                match self.race(signal, event.wait(NEVER), timeout).await?.flatten() {
                    Some(value) => Ok(mix(value, self.step(on_signal).await?)),
                    None => self.step(on_timeout).await,
                }
            }
        };
        Ok(value?)
    }

    async fn stream(&self, pairs: &[(Action, Action)]) -> Result<u64, StepError> {
        let first =
            |(first, then)| async move { self.action(first).await.map(|value| (value, then)) };
        let firsts = Vec::from_iter(pairs.iter().copied().map(first));
        let (mut finished, mut sum) = (stream::iter(firsts).buffer_unordered(2), 0);
        while let Some((value, then)) = finished.try_next().await? {
            sum += mix(mix(0, value), self.action(then).await?);
        }
        Ok(sum)
    }

    async fn map(&self, id: Id, steps: &[Step], concurrency: usize) -> Result<u64, StepError> {
        let corrected = Vec::from_iter(
            steps.iter().map(|step| self.ledger(|it| it.corrected.contains(&step.0))),
        );
        let mut items = Vec::from_iter(corrected.iter().copied().enumerate());
        // Once an item has run, the list is stored, and only a correction changes it.
        let is_stored = self.ledger(|ledger| ledger.courier.calls.contains_key(&steps[0].0));
        if is_stored && !corrected.contains(&true) {
            self.cover("changed lists");
            items.reverse();
        }
        let body = |(nth, is_corrected): (usize, bool)| {
            let step = if is_corrected { Step(steps[nth].0, Defect::Sound) } else { steps[nth] };
            self.body(step, Caller::Map { concurrency })
        };
        let values = self.attempt.map(&id.to_string(), items, concurrency, body).await;
        if let Err(error) = &values
            && locked(&self.context).has_seen_permanent_failure()
        {
            self.judge(|oracle| {
                let is_right =
                    error.failure().is_permanent() || self.is_interruption(error, oracle);
                require!(is_right, "misses the permanent failure in its map {id}");
                Ok(())
            });
        }
        Ok(values?.into_iter().fold(0, mix))
    }

    async fn spawn_batch(&self, id: Id, members: &[Id]) -> Result<u64, StepError> {
        let (name, members) = (id.to_string(), members.iter().copied());
        if id.is_multiple_of(2) {
            let all =
                self.attempt.spawn_all(&name, members.map(|program| Args { program })).await?;
            return Ok(self.spawned(id, all.handle(), Spawned::All(all)).await);
        }
        let batch = self.attempt.spawn_batch(&name, members.map(job)).await?;
        Ok(self.spawned(id, batch.handle(), Spawned::Batch(batch)).await)
    }

    async fn sequence(&self, actions: &[Action]) -> Result<u64, StepError> {
        let mut result = 0;
        for action in actions {
            result = mix(result, self.action(*action).await?);
        }
        Ok(result)
    }

    async fn action(&self, action: Action) -> Result<u64, StepError> {
        match action {
            Action::Step(step) => self.step(step).await,
            Action::Sleep(id, span) => self.attempt.sleep(&id.to_string(), span).await.map(|()| 0),
            Action::Approval(id) => {
                let signal = self.attempt.signal_at(&id.to_string(), &address(id)).await?;
                self.stage.oracle.lock().programs.requested.insert(id);
                Ok(signal.wait(NEVER).await?.unwrap_or(0))
            }
            Action::Await(id) => {
                let result = match self.take_spawned(id) {
                    Spawned::Job(child) => child.result().await,
                    Spawned::Batch(batch) => batch.result().await.map(|()| 0),
                    Spawned::All(all) => Ok(all.results().await?.into_iter().fold(0, mix)),
                };
                self.note_outcome(id, &result);
                result
            }
        }
    }

    fn note_outcome(&self, spawn: Id, result: &Result<u64, StepError>) {
        if result.as_ref().err().is_none_or(|error| error.failure().is_permanent()) {
            self.ledger(|ledger| ledger.seen.waits.insert(spawn, Some(result.is_ok())));
        }
    }

    fn take_spawned(&self, id: Id) -> Spawned {
        self.ledger(|ledger| ledger.seen.waits.insert(id, None));
        let spawned = locked(&self.children).remove(&id);
        spawned.unwrap_or_else(|| unreachable!("each spawn is awaited once"))
    }

    async fn spawn(&self, id: Id) -> Result<u64, StepError> {
        let (name, program) =
            (id.to_string(), self.stage.oracle.lock().programs.programs[&id].clone());
        let parents =
            Vec::from_iter(program.parents.iter().map(|parent| locked(&self.handles)[parent]));
        let mut child = job(id).after(parents);
        if let Some(deadline) = program.deadline(id) {
            child = child.deadline(deadline);
        }
        let spawn = self.attempt.spawn_job(&name, child);
        let is_detached = program.origin.is_some_and(|origin| origin.is_detached);
        let child = if is_detached { spawn.detached() } else { spawn }.await?;
        Ok(self.spawned(id, child.handle(), Spawned::Job(child)).await)
    }

    async fn spawned(&self, id: Id, handle: Handle, spawned: Spawned) -> u64 {
        locked(&self.handles).insert(id, handle);
        locked(&self.children).insert(id, spawned);
        self.may_die(2).await;
        0
    }

    fn give_up_children(&self, event: &str) {
        let mut oracle = self.stage.oracle.lock();
        oracle.note_program(self.job, event);
        oracle.programs.given_up.extend(locked(&self.handles).keys());
    }

    async fn step(&self, step: Step) -> Result<u64, StepError> {
        if self.attempt.is_cancel_requested() {
            self.cover("steps after a cancellation");
        }
        if self.meets_new_type(step) {
            let body = || async { self.body(step, Caller::Step).await.map(|value| [value]) };
            return self.attempt.step(&step.0.to_string(), body).await.map(|[value]| value);
        }
        let value =
            self.attempt.step(&step.0.to_string(), || self.body(step, Caller::Step)).await?;
        self.ledger(|ledger| ledger.runs(step.0).is_stored = true);
        Ok(value)
    }

    /// Once in some graphs, a replay meets a release that has changed the type of a stored value.
    fn meets_new_type(&self, Step(id, _): Step) -> bool {
        let mut oracle = self.stage.oracle.lock();
        let (root, ledger) = (oracle.programs.root_of(self.job), &mut oracle.programs);
        let is_stored = ledger.runs(id).is_stored;
        let is_changed = is_stored && self.stage.random.percent(3) && ledger.mistyped.insert(root);
        if is_changed {
            oracle.workflows.cover("changed value types");
        }
        is_changed
    }

    /// Sometimes kills the worker where that matters most: between an effect and what follows it.
    async fn may_die(&self, percent: u64) {
        if self.stage.injects(Fault::Kill) && self.stage.random.percent(percent) {
            let event = format!("process {} is killed in job {}", self.process.id, self.job);
            self.stage.oracle.lock().injected(Fault::Kill, self.process.id, event);
            self.process.kill();
            std::future::pending::<()>().await;
        }
    }
}
