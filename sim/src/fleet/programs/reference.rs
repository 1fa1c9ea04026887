//! The reference interpreter: given the courier's records, which effects, outcomes and results a program allows.
//!
//! It follows the documentation, and knows nothing of attempts, replays or stored steps.

use std::collections::{BTreeMap, BTreeSet};

use awa::JobState::{self, Cancelled, Completed, Failed};

use super::rules::Verdict;
use super::syntax::{Action, Defect, Id, Operation, Order, Remedy, Shipment, Step};
use super::{Ledger, mix};

/// A job, and what is wrong with it.
pub(super) type Wrong = (Id, String);

/// What a program's evaluation says about its job.
#[derive(Default)]
struct Evaluation {
    /// `None` if the program cannot have reached its end.
    result: Option<u64>,
    /// Whether it has met a failure that can end the job.
    may_fail: bool,
    /// Whether it fails without an outage too: it rethrows after compensating, or awaits an unsuccessful child.
    is_doomed: bool,
}

pub(super) struct Reference<'a> {
    ledger: &'a Ledger,
    /// The jobs that may exist.
    jobs: BTreeMap<Id, Evaluation>,
    /// The steps that may have been called.
    steps: BTreeSet<Id>,
    /// The branches that were taken, by name.
    pub(super) coverage: Vec<&'static str>,
}

impl<'a> Reference<'a> {
    /// Evaluates all programs, once every job has finished. `has_faults` allows jobs to use up their attempts.
    pub(super) fn evaluate(ledger: &'a Ledger, has_faults: bool) -> Result<Self, Wrong> {
        let (jobs, steps, coverage) = Default::default();
        let mut reference = Self { ledger, jobs, steps, coverage };
        for &job in &ledger.enqueued {
            reference.run(job)?;
            ledger.state(job).ok_or((job, "was committed, and is lost".to_owned()))?;
        }
        for (&job, program) in &ledger.programs {
            let mut steps = program.steps();
            if let Some(step) =
                steps.find(|s| reference.was_called(*s) && !reference.steps.contains(&s.0))
            {
                return Err((job, format!("called {step:?}, which is not on its path")));
            }
            let wrong = ledger.state(job).and_then(|state| reference.judge(job, state, has_faults));
            wrong.map_or(Ok(()), |wrong| Err((job, wrong.to_owned())))?;
        }
        Ok(reference)
    }

    /// The result of a job that has completed.
    pub(super) fn result(&self, job: Id) -> Option<u64> {
        self.jobs.get(&job)?.result.filter(|_| self.ledger.state(job) == Some(Completed))
    }

    /// Whether a job cannot succeed because of its own compensation, the jobs that it needs or an order that has cancelled it.
    pub(super) fn is_doomed(&self, job: Id) -> bool {
        let mut parents = self.ledger.programs[&job].parents.iter();
        let mut lineage = std::iter::successors(Some(job), |job| self.ledger.attached_to(*job));
        let is_withdrawn = self.ledger.state(job) == Some(Cancelled)
            && lineage.any(|job| self.ledger.withdrawn.contains(&job));
        self.jobs[&job].is_doomed
            || is_withdrawn
            || parents.any(|parent| self.ledger.is_unsuccessful(*parent))
    }

    /// What is wrong with the state in which a job has ended.
    fn judge(&self, job: Id, state: JobState, has_faults: bool) -> Option<&'static str> {
        let Some(evaluation) = self.jobs.get(&job) else {
            return Some("exists, but its spawn is not on the path of its spawner");
        };
        let (ledger, parents) = (self.ledger, &self.ledger.programs[&job].parents);
        let may_be_cancelled = || {
            ledger.cancelled.contains(&job)
                || ledger.attached_to(job).is_some_and(|above| ledger.jobs[&above].was_cancelled)
                || parents.iter().any(|parent| ledger.jobs[parent].was_unsuccessful)
        };
        match state {
            Completed if evaluation.result.is_none() => Some("completed before its program's end"),
            Failed if !evaluation.may_fail && !has_faults => Some("failed without a cause"),
            Cancelled if !may_be_cancelled() => Some("was cancelled without a cause"),
            _ => None,
        }
    }

    fn run(&mut self, job: Id) -> Result<(), Wrong> {
        let (ledger, mut evaluation) = (self.ledger, Evaluation::default());
        let program = &ledger.programs[&job];
        let may_start = program.parents.iter().all(|parent| self.result(*parent).is_some());
        let mut result = (may_start && ledger.jobs.contains_key(&job)).then_some(0);
        for operation in &program.operations {
            let Some(so_far) = result else { break };
            result =
                self.operation(job, operation, &mut evaluation)?.map(|value| mix(so_far, value));
        }
        self.jobs.insert(job, Evaluation { result, ..evaluation });
        Ok(())
    }

    /// The operation's value, or `None` if the job cannot have got past it.
    fn operation(
        &mut self,
        job: Id,
        operation: &Operation,
        of: &mut Evaluation,
    ) -> Result<Option<u64>, Wrong> {
        let both = |left: Option<u64>, right: Option<u64>| Some(mix(left?, right?));
        Ok(match *operation {
            Operation::Do(action) => self.action(action, of),
            Operation::Call(step) => self.step(step, of),
            Operation::Spawn(child) => self.spawn(&[child])?,
            Operation::SpawnBatch(_, ref members) => self.spawn(members)?,
            Operation::TryJoin(ref left, ref right) => {
                both(self.sequence(left, of), self.sequence(right, of))
            }
            Operation::Join(left, right) => both(self.action(left, of), self.action(right, of)),
            Operation::All { ref actions, .. } => {
                mixed(actions.iter().map(|action| self.action(*action, of)).collect())
            }
            Operation::Map(_, ref steps, _) => {
                mixed(steps.iter().map(|step| self.step(*step, of)).collect())
            }
            Operation::Stream(ref pairs) => {
                let values = Vec::from_iter(
                    pairs.iter().map(|&(first, then)| self.sequence(&[first, then], of)),
                );
                values.into_iter().sum()
            }
            Operation::Order(ref order) => self.order(order, of).map_err(|wrong| (job, wrong))?,
            Operation::Try { risky, branches, .. } => self
                .tried(risky, branches, of)
                .map_err(|wrong| (job, format!("{wrong} {risky:?}")))?,
            Operation::Catch { risky, compensation, rethrows, .. }
                if self.was_called(compensation) =>
            {
                let mut caught = Evaluation::default();
                if self.action(risky, &mut caught).is_some() || !caught.may_fail {
                    return Err((job, format!("compensated for {risky:?}, which has not failed")));
                }
                let is_step = matches!(risky, Action::Step(_));
                self.coverage.push(if is_step {
                    "compensated steps"
                } else {
                    "compensated children"
                });
                let value = self.step(compensation, of);
                (of.may_fail, of.is_doomed) = (of.may_fail || rethrows, of.is_doomed || rethrows);
                value.filter(|_| !rethrows)
            }
            Operation::Catch { risky, then, .. } => {
                let value = self.action(risky, &mut Evaluation::default());
                value.and_then(|value| both(Some(value), self.step(then, of)))
            }
            Operation::Race { signal, on_signal, .. } if self.was_called(on_signal) => {
                self.coverage.push("races that a signal wins");
                self.signal(signal).and_then(|value| both(Some(value), self.step(on_signal, of)))
            }
            Operation::Race { on_timeout, .. } => {
                self.coverage
                    .extend(self.was_called(on_timeout).then_some("races that a sleep wins"));
                self.step(on_timeout, of)
            }
        })
    }

    fn tried(
        &mut self,
        risky: Step,
        [done, failed, unknown]: [Step; 3],
        of: &mut Evaluation,
    ) -> Result<Option<u64>, &'static str> {
        let effect = self.step(risky, &mut Evaluation::default());
        if self.was_called(unknown) {
            self.coverage.push("tries with an unknown outcome");
            Ok(self.step(unknown, of))
        } else if !self.was_called(failed) {
            Ok(effect.and_then(|value| Some(mix(value, self.step(done, of)?))))
        } else if effect.is_none() && self.was_called(risky) {
            self.coverage.push("compensated tries");
            Ok(self.step(failed, of))
        } else {
            Err("compensated without the failure of")
        }
    }

    fn order(&mut self, order: &Order, of: &mut Evaluation) -> Result<Option<u64>, String> {
        let is_closed = self.ledger.closed_orders.contains(&order.id);
        let passes_on = matches!(order.remedy, Remedy::Fail { .. });
        for subject in order.subjects() {
            let mut own = Evaluation::default();
            let value = match order.shipment {
                Shipment::Try(step, _) | Shipment::Swapped(step, _) => self.step(step, &mut own),
                Shipment::Spawned(_) => self.action(Action::Await(subject), &mut own),
                Shipment::Members(..) => self.result(subject),
            };
            // A plain step and a raced child return their errors.
            let is_bare = matches!(
                (&order.shipment, order.limit),
                (Shipment::Swapped(..), _) | (Shipment::Spawned(_), Some(_))
            );
            match self.ledger.seen.verdicts.get(&subject) {
                Some(&Verdict::Done(found)) if value != Some(found) => {
                    return Err(format!("got {found} from {subject} instead of {value:?}"));
                }
                Some(Verdict::Failed | Verdict::Unknown) if passes_on => {
                    of.may_fail = true;
                    of.is_doomed = true;
                }
                None if is_bare && !is_closed => {
                    of.may_fail |= own.may_fail;
                    of.is_doomed |= own.is_doomed;
                }
                _ => {}
            }
        }
        Ok(is_closed.then_some(0))
    }

    fn spawn(&mut self, jobs: &[Id]) -> Result<Option<u64>, Wrong> {
        jobs.iter().try_for_each(|job| self.run(*job))?;
        Ok(jobs.iter().all(|job| self.ledger.jobs.contains_key(job)).then_some(0))
    }

    fn sequence(&mut self, actions: &[Action], of: &mut Evaluation) -> Option<u64> {
        actions.iter().try_fold(0, |result, action| Some(mix(result, self.action(*action, of)?)))
    }

    fn action(&mut self, action: Action, of: &mut Evaluation) -> Option<u64> {
        match action {
            Action::Step(step) => self.step(step, of),
            Action::Sleep(..) => Some(0),
            Action::Approval(signal) => self.signal(signal),
            Action::Await(spawn) => {
                let ledger = self.ledger;
                let is_awaited =
                    |job| ledger.programs[&job].origin.is_some_and(|it| it.spawn == spawn);
                let jobs = ledger.select(is_awaited);
                of.may_fail |= jobs.iter().any(|job| ledger.jobs[job].was_unsuccessful);
                of.is_doomed |= jobs.iter().any(|job| ledger.is_unsuccessful(*job));
                let all = mixed(jobs.iter().map(|job| self.result(*job)).collect())?;
                Some(self.result(spawn).unwrap_or(if spawn.is_multiple_of(2) { all } else { 0 }))
            }
        }
    }

    fn step(&mut self, Step(id, defect): Step, of: &mut Evaluation) -> Option<u64> {
        self.steps.insert(id);
        let calls = self.ledger.courier.calls.get(&id)?;
        // Attempts count per step, so any number of flaky steps can succeed.
        of.may_fail |= calls.has_failed && defect != Defect::Flaky;
        calls.effect
    }

    fn signal(&self, signal: Id) -> Option<u64> {
        self.ledger.sent.get(&signal).copied()
    }

    fn was_called(&self, Step(id, _): Step) -> bool {
        self.ledger.courier.calls.contains_key(&id)
    }
}

/// The value of concurrent actions, if all have one.
fn mixed(values: Vec<Option<u64>>) -> Option<u64> {
    values.into_iter().try_fold(0, |result, value| Some(mix(result, value?)))
}

/// Whether a downstream retry of the job's root, if it began now, may leave the job as it is (docs/reference/workflows.md).
pub(super) fn may_be_left(ledger: &Ledger, job: Id) -> bool {
    let program = &ledger.programs[&job];
    let is_cancelled = |job| ledger.state(job) == Some(Cancelled);
    let was_singled_out = is_cancelled(job) && ledger.cancelled.contains(&job);
    // A cancellation is retained like a success, unless the job's parents caused it.
    let spawner = ledger.attached_to(job);
    let is_lost = ledger.jobs[&job].is_pruned
        && (was_singled_out || spawner.is_some_and(|above| ledger.jobs[&above].was_cancelled))
        && is_cancelled(job);
    let Some(origin) = program.origin else {
        return is_lost || was_singled_out && !program.parents.is_empty();
    };
    // The job was cancelled with its spawner, which has run again since.
    let was_left_behind = is_cancelled(job)
        && ledger.jobs[&origin.spawner].was_cancelled
        && !is_cancelled(origin.spawner);
    is_lost
        || was_singled_out
        || was_left_behind
        || origin.is_detached
        || ledger.given_up.contains(&origin.spawn)
        || may_be_left(ledger, origin.spawner)
}

#[cfg(test)]
mod tests {
    use awa::JobId;

    use super::super::Found;
    use super::super::syntax::Program;
    use super::*;

    const SHIP: Step = Step(2, Defect::RejectedOnce);
    const NOTIFY: Step = Step(3, Defect::Sound);
    const REFUND: Step = Step(4, Defect::Sound);

    /// Judges an order whose first call to ship has failed, and whose steps have had these effects.
    fn judge(state: JobState, effects: &[Step]) -> Result<Option<u64>, String> {
        let (risky, then, compensation) = (Action::Step(SHIP), NOTIFY, REFUND);
        let operations = vec![Operation::Catch { risky, then, compensation, rethrows: false }];
        let mut ledger = Ledger {
            programs: [(1, Program { parents: Vec::new(), origin: None, operations })].into(),
            enqueued: vec![1],
            jobs: [(1, Found::new(JobId(1), state))].into(),
            ..Ledger::default()
        };
        ledger.courier.call(SHIP, 0);
        for Step(id, _) in effects {
            ledger.courier.calls.entry(*id).or_default().effect = Some(*id);
        }
        Reference::evaluate(&ledger, false).map(|it| it.result(1)).map_err(|(_, what)| what)
    }

    #[test]
    fn an_order_is_either_shipped_or_refunded() {
        assert_eq!(judge(Completed, &[SHIP, NOTIFY]), Ok(Some(mix(0, mix(SHIP.0, NOTIFY.0)))));
        assert_eq!(judge(Completed, &[REFUND]), Ok(Some(mix(0, REFUND.0))));
        for (state, effects, expected) in [
            (Completed, &[SHIP, REFUND][..], "has not failed"),
            (Completed, &[REFUND, NOTIFY], "not on its path"),
            (Completed, &[SHIP], "before its program's end"),
            (Failed, &[REFUND], "failed without a cause"),
            (Cancelled, &[], "cancelled without a cause"),
        ] {
            let wrong = judge(state, effects).unwrap_err();
            assert!(wrong.contains(expected), "{effects:?}: {wrong}");
        }
    }
}
