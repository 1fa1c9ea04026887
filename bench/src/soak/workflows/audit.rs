//! Judges promises by the committed changes to their tables, to their jobs and to `soak.observed`.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use anyhow::Result;
use serde_json::Value;

use super::Observation;
use crate::soak::auditor::{Commit, Violation, Wrong};
use crate::soak::change::{Change, End};
use crate::soak::clock::At;
use crate::soak::pgoutput::{Raw, Row};

/// A promise's outcome and value.
type Settled = (String, Option<Value>);

/// A change to the tables of promises, or an observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Promise {
        job: i64,
        name: String,
        kind: String,
        settled: Option<Settled>,
    },
    Need {
        job: i64,
        on: i64,
        gates: bool,
    },
    Watch {
        on: i64,
    },
    WakeUp {
        jobs: Vec<i64>,
    },
    /// A watch or a wake-up was deleted.
    Served,
    Hook {
        job: i64,
        on_cancel: bool,
    },
    HookFired {
        job: i64,
    },
    Observed {
        job: i64,
        observation: Observation,
    },
}

impl Event {
    /// Translates a row that was inserted or updated. Fails for any other table.
    pub(crate) fn written(table: &str, row: &Row) -> Result<Self> {
        let job = || row.get("job_id");
        Ok(match table {
            "promises" => {
                // jsonb's binary format: a byte for the version, then text.
                let parse = |Raw(raw)| serde_json::from_slice(raw.get(1..).unwrap_or_default());
                let value = row.get::<Option<Raw<'_>>>("value")?.map(parse).transpose()?;
                let settled = row.get::<Option<String>>("outcome")?.map(|outcome| (outcome, value));
                Self::Promise {
                    job: job()?,
                    name: row.get("name")?,
                    kind: row.get("kind")?,
                    settled,
                }
            }
            "needs" => Self::Need { job: job()?, on: row.get("on_job")?, gates: row.get("gates")? },
            "watches" => Self::Watch { on: row.get("on_job")? },
            "wake_ups" => Self::WakeUp { jobs: row.get("job_ids")? },
            "failure_hooks" => Self::Hook { job: job()?, on_cancel: row.get("on_cancel")? },
            "observed" => Self::Observed {
                job: row.get("job")?,
                observation: serde_json::from_str(row.get("observation")?)?,
            },
            _ => anyhow::bail!("table {table} is published, and nothing is known of it"),
        })
    }

    /// Translates a deleted row. Promises and needs outlast any soak.
    pub(crate) fn deleted(table: &str, row: &Row) -> Result<Option<Self>> {
        Ok(match table {
            "watches" | "wake_ups" => Some(Self::Served),
            "failure_hooks" => Some(Self::HookFired { job: row.get("job_id")? }),
            _ => None,
        })
    }
}

#[derive(Default)]
pub(crate) struct Audit {
    /// Tracked jobs and batches, and whether each is a batch.
    registered: BTreeMap<i64, bool>,
    /// Settled promises, with their commit times.
    settled: HashMap<(i64, String), (Settled, At)>,
    /// How each tracked job ended, and in which attempt. Operators don't retry them.
    ended: HashMap<i64, (End, i16)>,
    gates: HashMap<i64, Vec<i64>>,
    /// Hooks that have not fired, and whether a cancellation fires them.
    hooks: HashMap<i64, bool>,
    /// For each fired hook, the jobs that ran as it.
    fired: BTreeMap<i64, BTreeSet<i64>>,
    effects: HashSet<(i64, String)>,
    /// How often each guarantee was put to the test.
    coverage: BTreeMap<&'static str, usize>,
    violations: Vec<Violation>,
}

impl Audit {
    /// Judges the next transaction.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Vec<Violation> {
        let events = commit.changes.iter().filter_map(|change| {
            if let Change::Workflow(event) = change { Some(event) } else { None }
        });
        let mut touched = BTreeSet::new();
        let (mut must_wake, mut woken) = (BTreeSet::new(), BTreeSet::<i64>::new());
        for event in events.clone() {
            match event {
                Event::Promise { job, name, kind, settled } => {
                    if name.is_empty() {
                        self.registered.insert(*job, kind == "batch");
                        touched.insert(*job);
                    }
                    let is_new = self.settle(*job, name, settled.as_ref(), commit.at);
                    let is_signal = kind == "signal" && self.outcome(*job, name) == "completed";
                    must_wake.extend((is_new && (name.is_empty() || is_signal)).then_some(*job));
                }
                Event::Need { job, on, gates } => {
                    self.gates.entry(*job).or_default().extend(gates.then_some(*on));
                    touched.insert(*job);
                }
                Event::Watch { on } => drop(must_wake.insert(*on)),
                Event::WakeUp { jobs } => woken.extend(jobs),
                Event::Hook { job, on_cancel } => drop(self.hooks.insert(*job, *on_cancel)),
                Event::HookFired { job } => {
                    self.hooks.remove(job);
                    self.fired.entry(*job).or_default();
                    touched.insert(*job);
                }
                Event::Served | Event::Observed { .. } => {}
            }
        }
        for change in &commit.changes {
            if let Change::Ended { job, end, attempt, .. } = change
                && self.registered.contains_key(job)
            {
                self.ended.insert(*job, (*end, *attempt));
                touched.insert(*job);
            }
        }
        for job in must_wake.difference(&woken) {
            self.report(*job, "was settled or watched without a wake-up");
        }
        touched.into_iter().for_each(|job| self.check_outcome(job));
        for event in events {
            if let Event::Observed { job, observation } = event {
                self.observe(*job, observation, commit.at);
            }
        }
        std::mem::take(&mut self.violations)
    }

    fn report(&mut self, job: i64, what: impl Into<String>) {
        self.violations.push(Violation { job: Some(job), wrong: Wrong::Workflow(what.into()) });
    }

    fn promise(&self, job: i64, name: &str) -> Option<&(Settled, At)> {
        self.settled.get(&(job, name.to_owned()))
    }

    fn outcome(&self, job: i64, name: &str) -> &str {
        self.promise(job, name).map_or("pending", |((outcome, _), _)| outcome)
    }

    /// Returns whether this write settles the promise.
    fn settle(&mut self, job: i64, name: &str, settled: Option<&Settled>, at: At) -> bool {
        match (self.promise(job, name), settled) {
            (None, Some(settled)) => {
                self.settled.insert((job, name.to_owned()), (settled.clone(), at));
                return true;
            }
            (Some((earlier, _)), _) if Some(earlier) != settled => {
                self.report(job, format!("changed {name:?} from {earlier:?} to {settled:?}"));
            }
            (None | Some(_), _) => {}
        }
        false
    }

    /// A job's outcome, result and hook commit with its end. A batch finishes after its members.
    fn check_outcome(&mut self, job: i64) {
        let (outcome, ended) = (self.outcome(job, "").to_owned(), self.ended.get(&job).copied());
        if self.registered.get(&job) == Some(&true) {
            let mut members = self.gates.get(&job).into_iter().flatten();
            let pending = members.find(|member| !self.ended.contains_key(member));
            if let Some(member) = pending.filter(|_| outcome != "pending") {
                self.report(job, format!("is a batch that finished before its member {member}"));
            }
            return;
        }
        let (expected, is_hook_due) = match ended {
            None => ("pending", false),
            Some((End::Completed, _)) => ("completed", false),
            Some((End::Failed, _)) => ("failed", true),
            Some((End::Cancelled, _)) => ("cancelled", self.hooks.get(&job) != Some(&false)),
        };
        if outcome != expected {
            self.report(job, format!("is {expected}, but its outcome is {outcome}"));
        }
        if let Some((End::Completed, attempt)) = ended {
            *self.coverage.entry("results").or_default() += 1;
            let result = self.promise(job, "").and_then(|((_, value), _)| value.clone());
            if result != Some(attempt.into()) {
                self.report(job, format!("succeeded in attempt {attempt}, with result {result:?}"));
            }
        }
        if is_hook_due && self.hooks.contains_key(&job) {
            self.report(job, format!("is {expected}, but its hook was not enqueued"));
        } else if !is_hook_due && self.fired.contains_key(&job) {
            self.report(job, format!("is {expected}, but its hook was enqueued"));
        }
    }

    fn observe(&mut self, job: i64, observation: &Observation, at: At) {
        let (what, is_right) = match observation {
            Observation::Needs(other) => ("dependencies", self.outcome(*other, "") == "completed"),
            // A rescued attempt may run a step that its successor has stored meanwhile.
            Observation::Runs { step, started } => {
                ("steps", self.promise(job, step).is_none_or(|(_, stored)| started < stored))
            }
            Observation::Effect(step) => {
                let commits_with_it = self.promise(job, step).is_some_and(|(_, when)| *when == at);
                ("step transactions", self.effects.insert((job, step.clone())) && commits_with_it)
            }
            Observation::Value { name, value } => {
                let outcome = if value.is_some() { "completed" } else { "timed_out" };
                let seen = (outcome.to_owned(), value.map(Value::from));
                ("values", self.promise(job, name).is_some_and(|(stored, _)| *stored == seen))
            }
            Observation::HookOf(failed) => {
                ("hooks", self.fired.get_mut(failed).map(|hooks| hooks.insert(job)).is_some())
            }
        };
        *self.coverage.entry(what).or_default() += 1;
        if !is_right {
            self.report(job, format!("observed {observation:?}, which the changes contradict"));
        }
    }

    /// Judges the final state, once the queue has drained. Also returns what was put to the test.
    pub(crate) fn finish(&mut self, had_load: bool) -> (Vec<Violation>, String) {
        for job in Vec::from_iter(self.registered.keys().copied()) {
            if self.promise(job, "").is_none() {
                self.report(job, "has no outcome");
            }
        }
        for (job, hooks) in self.fired.clone() {
            if hooks.len() != 1 {
                self.report(job, format!("has the hooks {hooks:?}"));
            }
        }
        if had_load && self.coverage.len() < CHECKS {
            self.violations.push(Violation { job: None, wrong: Wrong::Untested });
        }
        let coverage = self.coverage.iter().map(|(what, times)| format!("{times} {what}"));
        (std::mem::take(&mut self.violations), Vec::from_iter(coverage).join(", "))
    }
}

/// The keys of [`Audit::coverage`].
const CHECKS: usize = 6;

#[cfg(test)]
mod tests {
    use super::*;

    fn promise(job: i64, name: &str, kind: &str, value: Option<i64>) -> Change {
        let settled = value.map(|value| ("completed".to_owned(), Some(value.into())));
        Change::Workflow(Event::Promise { job, name: name.into(), kind: kind.into(), settled })
    }

    fn success(attempt: i16) -> Change {
        let (end, at) = (End::Completed, At(0));
        Change::Ended { job: 1, slot: 0, seq: 1, end, at, attempt, in_batch: true, error: None }
    }

    fn observed(observation: Observation) -> Change {
        Change::Workflow(Event::Observed { job: 1, observation })
    }

    /// The violations in a transaction at time 10. Job 1 is a pending member of batch 2, and stored a step at time 5.
    fn violations<const N: usize>(changes: [Change; N]) -> usize {
        let mut audit = Audit::default();
        let need = Change::Workflow(Event::Need { job: 2, on: 1, gates: true });
        let (job, batch) = (promise(1, "", "job", None), promise(2, "", "batch", None));
        let earlier = vec![job, batch, need, promise(1, "a", "step", Some(7))];
        assert_eq!(audit.commit(&Commit { at: At(5), changes: earlier }), []);
        audit.commit(&Commit { at: At(10), changes: changes.into() }).len()
    }

    #[test]
    fn an_outcome_commits_with_its_job_and_a_wake_up() {
        let wake_up = || Change::Workflow(Event::WakeUp { jobs: vec![1, 2] });
        let result = || promise(1, "", "job", Some(3));
        assert_eq!(violations([result(), success(3), wake_up()]), 0);
        assert_eq!(violations([result(), success(2), wake_up()]), 1);
        assert_eq!(violations([result(), success(3)]), 1);
        assert_eq!(violations([result(), wake_up()]), 1);
        assert_eq!(violations([promise(2, "", "batch", Some(0)), wake_up()]), 1);
    }

    #[test]
    fn observations_must_agree_with_what_is_stored() {
        let runs = |at| observed(Observation::Runs { step: "a".into(), started: At(at) });
        let value = |value| observed(Observation::Value { name: "a".into(), value });
        let effect = |step: &str| observed(Observation::Effect(step.into()));
        assert_eq!(violations([runs(4), value(Some(7))]), 0);
        assert_eq!(violations([promise(1, "b", "step", Some(1)), effect("b")]), 0);
        assert_eq!(violations([runs(6), value(Some(8)), value(None), effect("a")]), 4);
        assert_eq!(violations([promise(1, "a", "step", Some(8))]), 1);
        assert_eq!(violations([Observation::Needs(2), Observation::HookOf(1)].map(observed)), 2);
    }
}
