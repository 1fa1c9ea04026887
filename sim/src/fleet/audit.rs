//! Checks the database's rows against what producers and handlers have observed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::testing::World;
use awa::{JobId, JobRow, JobState, QueueCounts};

use super::handler::{MAX_ATTEMPTS, Script, Task};
use super::oracle::{Fate, Oracle};
use super::stage::FAILED_RETENTION;
use super::trace::Subject;

/// The longest time for which a fault goes on after its injection.
const FAULT_LASTS: Duration = Duration::from_secs(62);

/// How the error of a suspect begins that was running in three deaths.
const BLAMED: &str = "the job probably kills its worker";

/// A job that has finished at least once.
pub(super) struct Stored {
    task: Task,
    /// Each change that audits have seen: the tick, the state, and when the job finished. Never empty.
    changes: Vec<(usize, JobState, Option<awa::Instant>)>,
}

impl Stored {
    fn state(&self) -> JobState {
        self.last().1
    }

    fn last(&self) -> (usize, JobState, Option<awa::Instant>) {
        self.changes[self.changes.len() - 1]
    }

    /// Forgets the changes seen after `tick`, and returns whether any remain.
    pub(super) fn rewind(&mut self, tick: usize) -> bool {
        self.changes.retain(|(at, ..)| *at <= tick);
        !self.changes.is_empty()
    }
}

pub(super) fn task_of(row: &JobRow) -> Option<Task> {
    serde_json::from_str(row.args.as_deref()?).ok()
}

impl Oracle {
    /// Checks and records all jobs, before a prune can drop them. Returns an unfinished one, if any.
    pub(super) fn audit(&mut self, world: &World) -> Option<JobRow> {
        self.latest = self.latest.max(world.now);
        let mut rows = world.job_rows(|id| !self.is_known_completed(id));
        rows.retain(|row| !self.found_program(row));
        rows.iter().for_each(|row| self.workflows.found(row));
        for row in &rows {
            let seen =
                self.stored.get(&row.job).map(Stored::last).map(|(_, state, at)| (state, at));
            if seen != Some((row.state, row.finalized_at))
                && (seen.is_some() || row.finalized_at.is_some())
            {
                self.record(row);
            }
        }
        let present: BTreeSet<_> = rows.iter().map(|row| row.job).collect();
        let is_dropped_early = |stored: &Stored| matches!(stored.last(), (_, JobState::Failed, Some(at)) if self.latest < at.after(FAILED_RETENTION.into()));
        if let Some((_, stored)) =
            self.stored.iter().find(|(id, s)| is_dropped_early(s) && !present.contains(id))
        {
            let task = stored.task;
            self.violate(
                &task.subjects(),
                format!("failed job {} was dropped inside its retention", task.number),
            );
        }
        rows.into_iter().find(|row| row.finalized_at.is_none())
    }

    /// The states in which audits have found the job with this number, once it had finished.
    pub(super) fn states(&self, number: u64) -> Vec<JobState> {
        let copies = self.stored.values().filter(|stored| stored.task.number == number);
        copies.flat_map(|stored| &stored.changes).map(|(_, state, _)| *state).collect()
    }

    pub(super) fn is_known_completed(&self, id: JobId) -> bool {
        self.stored.get(&id).is_some_and(|stored| stored.state() == JobState::Completed)
    }

    /// Whether the job's success is stored, or was before a prune.
    pub(super) fn is_completed(&self, world: &World, id: JobId) -> bool {
        self.is_known_completed(id)
            || world.job_rows(|job| job == id).iter().any(|row| row.state == JobState::Completed)
    }

    fn record(&mut self, row: &JobRow) {
        let Some(task) = task_of(row) else {
            return self.violate(&[], format!("the job with id {} has lost its args", row.job));
        };
        let (state, error) = (row.state, row.last_error.as_deref().unwrap_or("no error"));
        self.trace.note(
            &task.subjects(),
            format!("job {} (id {}) is found {state}: {error}", task.number, row.job),
        );
        if let Some(wrong) = self.judge(row, &task) {
            self.violate(&task.subjects(), format!("job {} {wrong}", task.number));
        }
        let change = (self.trace.tick(), state, row.finalized_at);
        self.stored
            .entry(row.job)
            .or_insert(Stored { task, changes: Vec::new() })
            .changes
            .push(change);
    }

    /// What is wrong with the state in which a job was found.
    fn judge(&self, row: &JobRow, task: &Task) -> Option<&'static str> {
        // The schedule's jobs all have the same number.
        let known = self.jobs.get(&task.number)?;
        if row.state == JobState::Completed && !known.has_succeeded {
            return Some("is completed, but no handler has succeeded");
        }
        if row.state == JobState::Cancelled
            && task.key.is_none()
            && !self.cancelled.contains(&row.job)
            && !self.workflows.explains_cancel(task.number)
        {
            return Some("is cancelled, but nobody has cancelled it");
        }
        // A documented limit: each new poison job kills twice before it is isolated, so several can frame a suspect.
        let culprits = self.culprits.values().filter(|at| **at >= known.planned_at).count();
        if culprits > 1 && row.last_error.as_ref().is_some_and(|error| error.starts_with(BLAMED)) {
            return None;
        }
        // One death may count whoever caused it, and each other fault may cost one attempt.
        let own = match task.script {
            Script::FailAlways | Script::FailPermanently | Script::Poison => MAX_ATTEMPTS,
            // A handler's commit fails if it waits too long for a lock.
            Script::FailOnce | Script::HangOnce | Script::Commit => 1,
            Script::Succeed | Script::Snooze | Script::Checkpoint | Script::Extend => 0,
        };
        let faults = self.disturbances.iter().filter(|at| **at + FAULT_LASTS >= known.planned_at);
        let is_explained = own + 1 + faults.count() as i64 >= row.max_attempts.into();
        (row.state == JobState::Failed && !is_explained)
            .then_some("failed through no fault of its own")
    }

    pub(super) fn never_finished(&mut self, row: &JobRow) {
        let task = task_of(row).unwrap_or(Task::plain(0));
        let what =
            format!("job {} (id {}) never finished: it is {}", task.number, row.job, row.state);
        self.violate(&task.subjects(), what);
    }

    /// The checks after all workers have stopped. A client has read `counts`, and how many pruned jobs were `restored`.
    pub(super) fn conclude(&mut self, world: &World, counts: &[QueueCounts], restored: i64) {
        self.audit(world);
        let mut copies: BTreeMap<u64, (usize, bool)> = BTreeMap::new();
        for Stored { task, .. } in self.stored.values() {
            copies.entry(task.number).or_insert((0, task.key.is_some())).0 += 1;
        }
        let wrong = self.jobs.iter().find_map(|(number, known)| {
            let what = match (known.fate, copies.get(number).copied().unwrap_or_default()) {
                (Fate::Stored(_), (0, _)) => "was committed, and is lost",
                (Fate::NotStored, (1.., _)) => "is stored, but its producer was told otherwise",
                // A job with a key may have successors.
                (_, (2.., false)) => "is stored twice",
                _ => return None,
            };
            Some((*number, what))
        });
        if let Some((number, what)) = wrong {
            self.violate(&[Subject::Job(number)], format!("job {number} {what}"));
        }
        if let Some(key) =
            self.unseen.iter().find(|(_, changes)| !changes.is_empty()).map(|(key, _)| *key)
        {
            self.violate(
                &[Subject::Key(key)],
                format!("no attempt started after the last change to key {key}"),
            );
        }
        let found = |states: &[JobState]| {
            self.stored.values().filter(|s| states.contains(&s.state())).count() as i64
        };
        let found =
            [found(&[JobState::Failed]), found(&[JobState::Completed, JobState::Cancelled])];
        let failed: i64 = counts.iter().map(|n| n.failed + n.pruned_failed).sum();
        let others: i64 = counts.iter().map(|n| n.completed + n.cancelled + n.pruned_other).sum();
        // A cancelled dependant that a retry has restored also stays in the pruned counts.
        let others = others - restored;
        if found != [failed, others] {
            let what = format!(
                "{found:?} jobs failed and ended otherwise, but the counts say {:?}",
                [failed, others]
            );
            self.violate(&[], what);
        }
    }
}
