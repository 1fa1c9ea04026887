//! `Failed` rules out every unfinished effect, `Unknown` needs a cause, and neither ever changes.

use awa::JobState;
use awa::workflow::Tried;

use super::{Ruling, require};
use crate::fleet::oracle::Oracle;
use crate::fleet::programs::Ledger;
use crate::fleet::programs::courier::Settlement;
use crate::fleet::programs::syntax::{Id, Operation, Policy, Step};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Done(u64),
    Failed,
    Unknown,
}

impl From<&Tried<u64>> for Verdict {
    fn from(tried: &Tried<u64>) -> Self {
        match tried {
            Tried::Done(value) => Self::Done(*value),
            Tried::Failed(_) => Self::Failed,
            _ => Self::Unknown,
        }
    }
}

impl Ledger {
    /// A child or a batch's members, and their descendants, down to those that have succeeded.
    fn unsuccessful_tree(&self, top: Id, has_detached: bool) -> Vec<Id> {
        let mut tree = Vec::new();
        // A job's id is higher than its spawner's.
        for (&job, program) in self.programs.range(top..) {
            let is_below = program.origin.is_some_and(|origin| {
                origin.spawn == top
                    || tree.contains(&origin.spawner) && (has_detached || !origin.is_detached)
            });
            if (job == top || is_below) && self.state(job) != Some(JobState::Completed) {
                tree.push(job);
            }
        }
        tree
    }

    /// Whether a child or a batch may be `Unknown` although no worker has crashed.
    pub(crate) fn is_in_doubt(&mut self, spawn: Id) -> bool {
        self.unsuccessful_tree(spawn, true).into_iter().any(|job| {
            self.is_unfinished(job)
                || self.jobs.get(&job).is_some_and(|found| found.was_cancelled)
                || self
                    .spawns_with_effects(job)
                    .any(|(spawn, outcome)| self.seen.waits.get(&spawn) != Some(&Some(outcome)))
                || self.attempts(job).is_doubtful()
                || self.unfinished_steps(job).into_iter().any(|step| self.runs(step).was_doubtful)
        })
    }

    /// The job's batches and successful children, each with whether it has succeeded. The job can undo only what it has seen.
    fn spawns_with_effects(&self, job: Id) -> impl Iterator<Item = (Id, bool)> {
        let has_succeeded = |job: &Id| self.state(*job) == Some(JobState::Completed);
        self.programs[&job].operations.iter().filter_map(move |operation| match operation {
            Operation::Spawn(child) if has_succeeded(child) => Some((*child, true)),
            Operation::SpawnBatch(batch, members) if self.jobs.contains_key(&members[0]) => {
                Some((*batch, members.iter().all(has_succeeded)))
            }
            _ => None,
        })
    }

    fn unfinished_steps(&self, job: Id) -> Vec<Id> {
        let has_finished = |step: &Id| self.seen.steps.get(step).is_some_and(|it| it.has_finished);
        self.programs[&job].steps().map(|step| step.0).filter(|id| !has_finished(id)).collect()
    }

    /// A parcel is judged when it is refunded, which names the harm.
    fn rule_out(&mut self, step: Id) -> Ruling {
        if self.is_parcel(step) {
            return Ok(());
        }
        self.courier.settle(step, Settlement::RuledOut);
        self.courier.balance(step)
    }
}

impl Oracle {
    /// Returns whether the verdict is new.
    fn record_verdict(&mut self, job: Id, subject: Id, verdict: Verdict) -> Result<bool, String> {
        self.note_program(job, &format!("finds {subject} {verdict:?}"));
        let Some(first) = self.programs.seen.verdicts.insert(subject, verdict) else {
            return Ok(true);
        };
        require!(first == verdict, "finds {subject} {verdict:?} after {first:?}");
        Ok(false)
    }

    pub(crate) fn tries_end(
        &mut self,
        job: Id,
        step: Step,
        policy: Policy,
        verdict: Verdict,
    ) -> Ruling {
        if !self.record_verdict(job, step.0, verdict)? {
            return Ok(());
        }
        let runs = *self.programs.runs(step.0);
        let attempts = *self.programs.attempts(job);
        if runs.plain > 0 && runs.was_doubtful {
            self.workflows.cover("doubtful steps that a deploy swaps");
        }
        match verdict {
            Verdict::Done(_) => {
                self.programs.runs(step.0).is_stored = true;
                return Ok(());
            }
            Verdict::Failed => self.programs.rule_out(step.0)?,
            Verdict::Unknown => {
                require!(self.may_doubt(job, step), "finds {step:?} `Unknown` without a cause");
            }
        }
        let may_lose_tries = attempts.was_stopped || !self.is_orderly();
        let is_over = runs.tries == policy.tries || runs.was_rejected;
        require!(is_over || may_lose_tries, "gives up on {step:?} with tries left");
        Ok(())
    }

    /// A plain step defers its job only for the doubt of a step that has tries.
    pub(crate) fn rollback_is_deferred(&mut self, job: Id, step: Step) -> Ruling {
        self.programs.runs(step.0).deferrals += 1;
        let has_cause = self.programs.runs(step.0).was_tried && self.may_doubt(job, step);
        require!(has_cause, "is deferred at {step:?} without a cause");
        Ok(())
    }

    /// The panic or the doubt of another step is no cause. A stop can interrupt a try before its body begins.
    fn may_doubt(&mut self, job: Id, step: Step) -> bool {
        self.programs.runs(step.0).was_doubtful
            || self.programs.attempts(job).was_stopped
            || !self.is_orderly()
    }

    /// `was_in_doubt` is from before the call, since a descendant may finish during it.
    pub(crate) fn child_ends(
        &mut self,
        job: Id,
        spawn: Id,
        verdict: Verdict,
        was_in_doubt: bool,
    ) -> Ruling {
        if !self.record_verdict(job, spawn, verdict)? {
            return Ok(());
        }
        let tree = self.programs.unsuccessful_tree(spawn, false);
        let is_deep = tree.len() > 1 && tree[0] == spawn;
        match verdict {
            Verdict::Done(_) => {}
            Verdict::Failed => {
                self.workflows.cover(if is_deep { "failed trees" } else { "failed children" });
                for below in tree {
                    for (effect, _) in self.programs.spawns_with_effects(below) {
                        let is_seen = self.programs.seen.waits.contains_key(&effect);
                        require!(is_seen, "finds {spawn} `Failed` although {effect} ran unseen");
                    }
                    let steps = self.programs.unfinished_steps(below);
                    steps.into_iter().try_for_each(|step| self.programs.rule_out(step))?;
                }
            }
            Verdict::Unknown => {
                self.workflows.cover(if is_deep { "unknown trees" } else { "unknown children" });
                let has_cause =
                    was_in_doubt || self.programs.is_in_doubt(spawn) || !self.is_orderly();
                require!(has_cause, "finds its child {spawn} `Unknown` without a cause");
            }
        }
        Ok(())
    }
}
