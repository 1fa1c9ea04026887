//! Audits the guarantees that handlers and producers rely on, by comparing what they observed with
//! the committed changes.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::{self, Display, Formatter};

use crate::soak::auditor::{Commit, Violation, Wrong, is_rescue};
use crate::soak::change::{Change, End};
use crate::soak::clock::At;
use crate::soak::events::{Event, Run};
use crate::soak::features::{KIND, TRANSACTS};

/// An attempt, as its claim stored it.
#[derive(Clone, Copy)]
struct Claim {
    worker: Option<i64>,
    at: At,
    deadline: Option<At>,
}

impl Claim {
    fn is_before_deadline(&self, at: At) -> bool {
        self.deadline.is_none_or(|deadline| at < deadline)
    }
}

/// How often each guarantee was put to the test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Coverage {
    keys: usize,
    turns: usize,
    tokens: usize,
    transactions: usize,
    cancellations: usize,
    deaths: usize,
}

impl Coverage {
    pub(crate) fn has_gaps(&self) -> bool {
        let Self { keys, turns, tokens, transactions, cancellations, deaths } = *self;
        [keys, turns, tokens, transactions, cancellations, deaths].contains(&0)
    }
}

impl Display for Coverage {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { keys, turns, tokens, transactions, cancellations, deaths } = self;
        write!(
            f,
            "{keys} keys, {turns} turns, {tokens} tokens, {transactions} handler transactions, \
             {cancellations} cancellations, {deaths} workers killed by a job"
        )
    }
}

/// The committed facts that observations are judged by.
#[derive(Default)]
pub(crate) struct Witness {
    /// The last committed version of each key's row.
    versions: BTreeMap<i64, i64>,
    /// For each job with a handler transaction: its rows, and whether it has completed.
    transactions: HashMap<i64, (u32, bool)>,
    /// The last claim of each job that has not ended.
    last_claims: HashMap<i64, Claim>,
    /// All claims of feature jobs, oldest first.
    feature_claims: HashMap<i64, Vec<Claim>>,
    /// Jobs that a rescue failed permanently, with their last attempt and its error.
    rescued: Vec<(i64, Claim, String)>,
}

impl Witness {
    /// Takes the next transaction, and checks that rows and completions commit together.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Vec<Violation> {
        let mut touched = BTreeSet::new();
        for change in &commit.changes {
            match change {
                Change::Updated { key, version } => drop(self.versions.insert(*key, *version)),
                Change::Ready { job, kind, .. } | Change::Deferred { job, kind, .. } => {
                    if kind == TRANSACTS {
                        self.transactions.entry(*job).or_default();
                    } else if kind == KIND {
                        self.feature_claims.entry(*job).or_default();
                    }
                }
                Change::Applied { job } => {
                    self.transactions.entry(*job).or_default().0 += 1;
                    touched.insert(*job);
                }
                Change::Claimed { job, worker, deadline, .. } => {
                    let claim = Claim { worker: *worker, at: commit.at, deadline: *deadline };
                    self.last_claims.insert(*job, claim);
                    self.feature_claims.entry(*job).and_modify(|claims| claims.push(claim));
                }
                Change::Ended { job, end, error, .. } => {
                    self.ended(*job, *end, error.as_deref().unwrap_or_default());
                    touched.insert(*job);
                }
                Change::Lane { .. }
                | Change::Parked { .. }
                | Change::Keyed { .. }
                | Change::Originated { .. }
                | Change::Undeferred { .. }
                | Change::Carried { .. }
                | Change::Closed { .. }
                | Change::Removed { .. }
                | Change::Withdrawn { .. }
                | Change::Hidden { .. }
                | Change::Emptied { .. }
                | Change::Pruned { .. }
                | Change::Handled { .. }
                | Change::Ordered { .. }
                | Change::Workflow(_) => {}
            }
        }
        let torn = |job| {
            let (rows, completed) = *self.transactions.get(&job)?;
            (rows != u32::from(completed)).then(|| of(job, Wrong::Torn { rows, completed }))
        };
        touched.into_iter().filter_map(torn).collect()
    }

    fn ended(&mut self, job: i64, end: End, error: &str) {
        // A row that a prune carries has no claim.
        let claim = self.last_claims.remove(&job);
        match (end, claim) {
            (End::Completed, _) => {
                self.transactions.entry(job).and_modify(|(_, completed)| *completed = true);
            }
            (End::Failed, Some(claim)) if is_rescue(error) => {
                self.rescued.push((job, claim, error.to_owned()));
            }
            (End::Failed | End::Cancelled, _) => {}
        }
    }

    /// Judges all observations, once the queue has drained.
    pub(crate) fn finish(&self, events: &[Event]) -> (Vec<Violation>, Coverage) {
        let seen = Observations::of(events);
        let mut violations: Vec<_> = self.missed_changes(&seen).collect();
        violations.extend(seen.overlaps());
        violations.extend(seen.repeated_tokens());
        violations.extend(seen.late_starts());
        violations.extend(self.wrongly_failed(&seen));
        let coverage = Coverage {
            keys: self.versions.len(),
            turns: seen.turns.values().map(BTreeSet::len).sum(),
            tokens: seen.tokens.keys().filter(|(_, part)| *part == 0).count(),
            transactions: self.transactions.values().filter(|(_, completed)| *completed).count(),
            cancellations: seen.cancelled.len(),
            deaths: seen.killings.len(),
        };
        (violations, coverage)
    }

    fn missed_changes(&self, seen: &Observations) -> impl Iterator<Item = Violation> {
        self.versions.iter().filter_map(|(&key, &version)| {
            let seen = seen.versions.get(&key).copied().unwrap_or(0);
            let wrong = Wrong::MissedChange { key, version, seen };
            (seen < version).then_some(Violation { job: None, wrong })
        })
    }

    /// Only the job that killed a worker may fail for it, and with an error that says so. An
    /// attempt that was overdue before its worker died has failed for that reason instead.
    fn wrongly_failed(&self, seen: &Observations) -> impl Iterator<Item = Violation> {
        let death = |&(job, at): &(i64, At)| {
            let mut claims = self.feature_claims.get(&job)?.iter();
            let claim = claims.rfind(|claim| claim.at <= at && claim.is_before_deadline(at))?;
            Some((claim.worker?, (job, at)))
        };
        let deaths: HashMap<i64, (i64, At)> = seen.killings.iter().filter_map(death).collect();
        self.rescued.iter().filter_map(move |(job, claim, error)| {
            let &(killer, at) = deaths.get(&claim.worker?)?;
            if !claim.is_before_deadline(at) {
                None
            } else if *job != killer {
                Some(of(*job, Wrong::FailedForAnother { killer }))
            } else {
                let says_why =
                    error.contains("kills its worker") || error.contains("kill its worker");
                (!says_why).then(|| of(*job, Wrong::Unexplained { error: error.clone() }))
            }
        })
    }
}

fn of(job: i64, wrong: Wrong) -> Violation {
    Violation { job: Some(job), wrong }
}

/// The events, indexed.
#[derive(Default)]
struct Observations {
    /// Handlers that started before their deadline. A frozen worker may start one later.
    runs: Vec<Run>,
    /// Those runs by `InTurn` key, in the order of their starts.
    turns: BTreeMap<i64, BTreeSet<Run>>,
    stopped: BTreeMap<Run, At>,
    /// The newest version of each key that a handler read.
    versions: HashMap<i64, i64>,
    tokens: BTreeMap<(i64, usize), BTreeSet<i64>>,
    cancelled: HashMap<i64, At>,
    killings: Vec<(i64, At)>,
}

impl Observations {
    fn of(events: &[Event]) -> Self {
        let mut seen = Self::default();
        for &event in events {
            match event {
                Event::Started { run, .. } if run.deadline <= run.started => {}
                Event::Started { run, turn } => {
                    seen.runs.push(run);
                    if let Some(key) = turn {
                        seen.turns.entry(key).or_default().insert(run);
                    }
                }
                Event::Stopped { run, at } => drop(seen.stopped.insert(run, at)),
                Event::Saw { key, version } => {
                    let newest = seen.versions.entry(key).or_default();
                    *newest = version.max(*newest);
                }
                Event::Token { token, part, job } => {
                    seen.tokens.entry((token, part)).or_default().insert(job);
                }
                Event::Cancelled { job, at } => drop(seen.cancelled.insert(job, at)),
                Event::Killing { job, at } => seen.killings.push((job, at)),
            }
        }
        seen
    }

    /// A run has its turn until it stops, but only up to its deadline: then it can be rescued from
    /// a frozen worker. Of a run whose process was killed, only the start is known.
    fn overlaps(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (&key, runs) in &self.turns {
            let mut holder: Option<(At, i64)> = None;
            for run in runs {
                if let Some((_, other)) = holder.filter(|(until, _)| run.started < *until) {
                    violations.push(of(run.job, Wrong::Overlapped { key, other }));
                }
                let until = self.stopped.get(run).map(|at| run.deadline.min(*at));
                holder = holder.max(until.map(|until| (until, run.job)));
            }
        }
        violations
    }

    fn repeated_tokens(&self) -> impl Iterator<Item = Violation> {
        self.tokens.iter().filter_map(|(&(token, _), jobs)| {
            let (&other, &job) = (jobs.first()?, jobs.last()?);
            (job != other).then(|| of(job, Wrong::StoredTwice { token, other }))
        })
    }

    fn late_starts(&self) -> impl Iterator<Item = Violation> {
        self.runs.iter().filter_map(|run| {
            let late = self.cancelled.get(&run.job)?.before(run.started)?;
            Some(of(run.job, Wrong::StartedCancelled { late }))
        })
    }
}

#[cfg(test)]
mod tests;
