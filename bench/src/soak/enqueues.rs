//! Compares what each enqueue reported with the jobs that it stored.
//!
//! A failed call returns no ids, so each job's args identify its call.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use crate::soak::auditor::{Commit, Violation, Wrong};
use crate::soak::change::Change;
use crate::soak::driver::Driver;

/// The call that enqueued a job, and the job's index in it. No producer repeats a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) call: u64,
    pub(crate) index: usize,
}

/// What Awa reported to a producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stored,
    Unknown,
    Failed(String),
}

impl Outcome {
    pub(crate) fn of<T>(result: &Result<T, awa::Error>) -> Self {
        match result {
            Ok(_) => Self::Stored,
            Err(error) if error.is_outcome_unknown() => Self::Unknown,
            Err(error) => Self::Failed(format!("{error:#}")),
        }
    }
}

/// An enqueue in a transaction of Awa's own.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) id: u64,
    pub(crate) driver: Driver,
    pub(crate) jobs: usize,
    pub(crate) outcome: Outcome,
}

#[derive(Default)]
pub(crate) struct Audit {
    /// The distinct jobs of each origin. A job keeps its id when it moves or is retried.
    stored: HashMap<Origin, Vec<i64>>,
}

impl Audit {
    /// Reports the jobs that this transaction stored a second time.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Vec<Violation> {
        let mut violations = Vec::new();
        for change in &commit.changes {
            let Change::Originated { job, origin } = *change else { continue };
            let jobs = self.stored.entry(origin).or_default();
            if jobs.contains(&job) {
                continue;
            }
            if let Some(first) = jobs.first() {
                let what = format!("duplicates job {first}, which was enqueued once");
                violations.push(Violation { job: Some(job), wrong: Wrong::Enqueue(what) });
            }
            jobs.push(job);
        }
        violations
    }

    /// Judges a call, once every transaction has been read.
    pub(crate) fn judge(&self, call: &Call) -> Option<Violation> {
        let Call { id, driver, jobs, outcome } = call;
        let job_at = |index| self.stored.get(&Origin { call: *id, index })?.first().copied();
        let stored: Vec<i64> = (0..*jobs).filter_map(job_at).collect();
        let count = stored.len();
        let is_right = match outcome {
            Outcome::Stored => count == *jobs,
            Outcome::Unknown => count == *jobs || count == 0,
            Outcome::Failed(_) => count == 0,
        };
        if is_right {
            return None;
        }
        let what = format!(
            "misreported by the {} driver: {count} of {jobs} jobs are stored after {outcome:?}",
            driver.name()
        );
        Some(Violation { job: stored.first().copied(), wrong: Wrong::Enqueue(what) })
    }
}

/// Counts the calls by outcome, for the report.
pub(crate) fn summary(calls: &[Call]) -> String {
    let count = |outcome| calls.iter().filter(|call| call.outcome == outcome).count();
    let stored = count(Outcome::Stored);
    let unknown = count(Outcome::Unknown);
    let failed = calls.len() - stored - unknown;
    format!("{stored} succeeded, {failed} failed, {unknown} had an unknown outcome")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::soak::clock::At;

    fn store(audit: &mut Audit, job: i64, index: usize) -> usize {
        let changes = vec![Change::Originated { job, origin: Origin { call: 1, index } }];
        audit.commit(&Commit { at: At(0), changes }).len()
    }

    #[test]
    fn a_job_may_move_but_is_stored_once() {
        let mut audit = Audit::default();
        assert_eq!([7, 7, 8, 8].map(|job| store(&mut audit, job, 0)), [0, 0, 1, 0]);
    }

    #[test]
    fn an_outcome_must_match_the_stored_jobs() {
        let calls = [Outcome::Stored, Outcome::Unknown, Outcome::Failed("cancelled".into())]
            .map(|outcome| Call { id: 1, driver: Driver::Sqlx, jobs: 2, outcome });
        let accepted = |audit: &Audit| calls.each_ref().map(|call| audit.judge(call).is_none());
        let mut audit = Audit::default();
        assert_eq!(accepted(&audit), [false, true, true]);
        store(&mut audit, 7, 0);
        assert_eq!(accepted(&audit), [false, false, false]);
        store(&mut audit, 8, 1);
        assert_eq!(accepted(&audit), [true, true, false]);
    }
}
