//! The workflow that interprets a program, and the service that its steps call.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::workflow::{Child, Children, StepPolicy, Tried};
use awa::{Attempt, Failure, Handle, StepError};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::sleep;

use super::syntax::{Action, Defect, Id, Operation, Step};
use super::{Args, TRIES, address, job, mix};
use crate::fleet::faults::Fault;
use crate::fleet::locked;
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
    let (handles, children, may_drop_steps) = Default::default();
    let run =
        Run { stage, process, attempt, job: program, lease, handles, children, may_drop_steps };
    let mut result = 0;
    for operation in &operations {
        result = mix(result, run.operation(operation).await?);
    }
    Ok(result)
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
    /// The fencing token with which the service rejects an attempt that has a successor.
    lease: Option<i64>,
    /// All that the job has spawned so far.
    handles: Mutex<BTreeMap<Id, Handle>>,
    /// The children and batches that it has not awaited.
    children: Mutex<BTreeMap<Id, Spawned>>,
    /// Whether the current operation may drop a running step, because a sibling fails or for a timeout.
    may_drop_steps: AtomicBool,
}

impl Run {
    async fn operation(&self, operation: &Operation) -> Result<u64, StepError> {
        let may_drop = matches!(
            operation,
            Operation::TryJoin(..)
                | Operation::All { .. }
                | Operation::Stream(_)
                | Operation::Try { times_out: true, .. }
        );
        self.may_drop_steps.store(may_drop, Ordering::Relaxed);
        match *operation {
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
            Operation::Map(id, ref steps) => {
                let values =
                    self.attempt.map(&id.to_string(), 0..steps.len(), 2, |n| self.body(steps[n]));
                Ok(values.await?.into_iter().fold(0, mix))
            }
            Operation::Try { risky, times_out, branches } => {
                self.try_step(risky, times_out, branches).await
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
                match self.race(signal, timeout).await? {
                    Some(value) => Ok(mix(value, self.step(on_signal).await?)),
                    None => self.step(on_timeout).await,
                }
            }
        }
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

    async fn try_step(
        &self,
        risky: Step,
        times_out: bool,
        [done, failed, unknown]: [Step; 3],
    ) -> Result<u64, StepError> {
        let timeout = if times_out { Duration::from_millis(20) } else { Duration::from_secs(60) };
        let policy = StepPolicy::new().attempts(TRIES).timeout(timeout);
        // The failure is stored before the handler sees it.
        self.give_up_children(&format!("tries {risky:?}"));
        match self.attempt.try_step(&risky.0.to_string(), policy, || self.body(risky)).await? {
            Tried::Done(value) => Ok(mix(value, self.step(done).await?)),
            Tried::Failed(_) => self.step(failed).await,
            _ => self.step(unknown).await,
        }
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
                let spawned = locked(&self.children).remove(&id);
                match spawned.unwrap_or_else(|| unreachable!("each spawn is awaited once")) {
                    Spawned::Job(child) => child.result().await,
                    Spawned::Batch(batch) => batch.result().await.map(|()| 0),
                    Spawned::All(all) => Ok(all.results().await?.into_iter().fold(0, mix)),
                }
            }
        }
    }

    async fn race(&self, id: Id, timeout: Duration) -> Result<Option<u64>, StepError> {
        let [name, sleep, race] = ["signal", "sleep", "race"].map(|part| format!("{id} {part}"));
        let signal = self.attempt.signal_at(&name, &address(id)).await?;
        self.give_up_children(&format!("is in the race {id}"));
        let timeout = async { self.attempt.sleep(&sleep, timeout).await.map(|()| None) };
        self.attempt.race(&race, signal.wait(NEVER), timeout).await
    }

    async fn spawn(&self, id: Id) -> Result<u64, StepError> {
        let (name, program) =
            (id.to_string(), self.stage.oracle.lock().programs.programs[&id].clone());
        let parents =
            Vec::from_iter(program.parents.iter().map(|parent| locked(&self.handles)[parent]));
        let spawn = self.attempt.spawn_job(&name, job(id).after(parents));
        let is_detached = program.origin.is_some_and(|origin| origin.is_detached);
        let child = if is_detached { spawn.detached() } else { spawn }.await?;
        Ok(self.spawned(id, child.handle(), Spawned::Job(child)).await)
    }

    async fn spawned(&self, id: Id, handle: Handle, spawned: Spawned) -> u64 {
        locked(&self.handles).insert(id, handle);
        locked(&self.children).insert(id, spawned);
        self.may_die().await;
        0
    }

    fn give_up_children(&self, event: &str) {
        let mut oracle = self.stage.oracle.lock();
        oracle.note_program(self.job, event);
        oracle.programs.given_up.extend(locked(&self.handles).keys());
    }

    async fn step(&self, step: Step) -> Result<u64, StepError> {
        if self.attempt.is_cancelled() {
            self.stage.oracle.lock().workflows.cover("steps after a cancellation");
        }
        if self.meets_new_type(step) {
            let body = || async { self.body(step).await.map(|value| [value]) };
            return self.attempt.step(&step.0.to_string(), body).await.map(|[value]| value);
        }
        let value = self.attempt.step(&step.0.to_string(), || self.body(step)).await?;
        self.stage.oracle.lock().programs.calls.entry(step.0).or_default().is_stored = true;
        Ok(value)
    }

    /// Once in some graphs, a replay meets a release that has changed the type of a stored value.
    fn meets_new_type(&self, Step(id, _): Step) -> bool {
        let mut oracle = self.stage.oracle.lock();
        let (root, ledger) = (oracle.programs.root_of(self.job), &mut oracle.programs);
        let is_stored = ledger.calls.get(&id).is_some_and(|calls| calls.is_stored);
        let is_changed = is_stored && self.stage.random.percent(3) && ledger.mistyped.insert(root);
        if is_changed {
            oracle.workflows.cover("changed value types");
        }
        is_changed
    }

    async fn body(&self, step: Step) -> Result<u64, Failure> {
        self.check_start(step);
        sleep(self.stage.random.millis(0..=self.stage.random.pick(&[0, 50, 3_000]))).await;
        let response = self.call(step);
        if response.is_err() {
            self.stage.oracle.lock().programs.healthy.remove(&step.0);
        }
        self.may_die().await;
        sleep(self.stage.random.millis(0..=self.stage.random.pick(&[0, 50]))).await;
        response
    }

    fn check_start(&self, step: Step) {
        let mut oracle = self.stage.oracle.lock();
        if self.attempt.is_cancelled() {
            oracle.blame_program(self.job, &format!("begins {step:?} after its cancellation"));
        }
        let may_repeat = self.may_drop_steps.load(Ordering::Relaxed)
            || oracle.faults.keys().any(|fault| *fault != Fault::Deploy);
        if !oracle.programs.healthy.insert(step.0) && !may_repeat {
            oracle.blame_program(self.job, &format!("repeats its healthy {step:?}"));
        }
    }

    /// Calls the service.
    fn call(&self, step @ Step(id, defect): Step) -> Result<u64, Failure> {
        if current_lease(&self.stage, &self.attempt) != self.lease {
            return Err(Failure::retry("the attempt has a successor"));
        }
        let mut oracle = self.stage.oracle.lock();
        let (fresh, is_fixed) = (oracle.mark() as u64, oracle.programs.is_fixed);
        let calls = oracle.programs.calls.entry(id).or_default();
        let response = match (defect, calls.has_failed) {
            _ if is_fixed => Ok(*calls.effect.get_or_insert(fresh)),
            (Defect::Unavailable, _) | (Defect::Flaky, false) => Err(Failure::retry("unavailable")),
            (Defect::Rejected, _) | (Defect::RejectedOnce, false) => {
                Err(Failure::permanent("rejected"))
            }
            _ => Ok(*calls.effect.get_or_insert(fresh)),
        };
        calls.count += 1;
        calls.has_failed |= response.is_err();
        if calls.is_stored {
            oracle.blame_program(self.job, &format!("repeats its stored {step:?}"));
        }
        let text = response.as_ref().map_err(Failure::message);
        oracle.note_program(self.job, &format!("calls {step:?}: {text:?}"));
        response
    }

    /// Sometimes kills the worker where that matters most: between an effect and what follows it.
    async fn may_die(&self) {
        if self.stage.injects(Fault::Kill) && self.stage.random.percent(2) {
            let event = format!("process {} is killed in job {}", self.process.id, self.job);
            self.stage.oracle.lock().injected(Fault::Kill, self.process.id, event);
            self.process.kill();
            std::future::pending::<()>().await;
        }
    }
}
