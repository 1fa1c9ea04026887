//! The stored jobs, in a form that is equal in all copies of a state.

use std::collections::{BTreeMap, BTreeSet};

use awa::{Client, JobId, JobState, PromiseOutcome, Selection};

use super::handler::Handler;

pub type Tables = BTreeMap<JobId, Row>;

#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub name: String,
    pub state: JobState,
    pub queue: String,
    pub priority: i64,
    pub attempt: i64,
    /// Rounded. It is 0 for a job that is due, and `None` for a job without a time of its own.
    pub due_in_hours: Option<u32>,
    pub is_dead_letter: bool,
}

impl Row {
    pub fn is_unfinished(&self) -> bool {
        !self.has_stopped() && self.state != JobState::Completed
    }

    pub fn has_stopped(&self) -> bool {
        matches!(self.state, JobState::Failed | JobState::Cancelled)
    }

    pub fn is_ordered(&self) -> bool {
        self.queue.starts_with("ordered")
    }
}

/// Also adds new jobs to the handler's log.
pub async fn read(client: &Client, handler: &Handler) -> Tables {
    let now = awa::system_time(client.database_time().await.unwrap());
    let mut tables = Tables::new();
    for found in client.jobs(Selection::all()).list(1_000).await.unwrap() {
        let row = found.unwrap().row;
        let is_known = handler.log().jobs.contains_key(&row.job);
        if !is_known {
            let args = client.load(row.job).await.unwrap().unwrap().args.unwrap();
            handler.log().jobs.insert(row.job, serde_json::from_str(&args).unwrap());
        }
        let due_in = awa::system_time(row.run_at).duration_since(now).unwrap_or_default();
        let hours = (due_in.as_secs() + 1_800) / 3_600;
        let stored = Row {
            name: handler.log().jobs[&row.job].name.clone(),
            state: row.state,
            queue: row.queue,
            priority: row.priority.0.into(),
            attempt: row.attempt.0.into(),
            due_in_hours: (hours < 100).then_some(hours as u32),
            is_dead_letter: row.is_kept_apart,
        };
        assert_eq!(tables.insert(row.job, stored), None, "a job is stored twice");
    }
    tables
}

/// The stored failures of these jobs.
pub async fn failures(client: &Client, jobs: &[JobId]) -> BTreeSet<(JobId, String)> {
    let stored = client.stored_failures(jobs).await.unwrap();
    stored.into_iter().map(|failure| (failure.job, failure.step)).collect()
}

pub fn differing(a: &Tables, b: &Tables) -> BTreeSet<JobId> {
    a.keys().chain(b.keys()).copied().filter(|job| a.get(job) != b.get(job)).collect()
}

/// Stored steps and waits, with their outcomes.
pub type Journals = BTreeSet<(JobId, String, Option<PromiseOutcome>)>;

pub async fn journals(client: &Client, jobs: &[JobId]) -> Journals {
    let mut entries = BTreeSet::new();
    for &job in jobs {
        let steps = client.workflow(job).await.unwrap().steps;
        entries.extend(steps.into_iter().map(|step| (job, step.name, step.outcome)));
    }
    entries
}

/// Leaves out pending entries, such as the timer that lost a race, which have no outcome to forget.
pub fn settled(entries: &Journals) -> BTreeSet<(JobId, String)> {
    let settled = entries.iter().filter(|(_, _, outcome)| outcome.is_some());
    settled.map(|(job, step, _)| (*job, step.clone())).collect()
}
