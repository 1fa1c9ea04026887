//! Applies an action to many jobs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use awa::{
    Bulk, CancelOutcome, Client, ContentFilter, DiscardOutcome, Error, JobFilter, JobId, JobState,
    ListFilter, RescheduleOutcome, RetryFailedOutcome, RunNowOutcome, StoredFailure,
    TerminalFilter,
};

use crate::App;
use crate::act::GRACE;

/// Jobs that are changed by id between two updates of the progress.
const PIECE: usize = 100;
const RACED: &str = "changed by another session";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Retry,
    Discard,
    RunNow,
    Cancel,
}

impl Action {
    /// The actions that a state allows.
    pub(super) const fn of(state: JobState) -> &'static [Self] {
        match state {
            JobState::Failed | JobState::Cancelled => &[Self::Retry, Self::Discard],
            JobState::Scheduled | JobState::Retryable => &[Self::RunNow, Self::Cancel],
            JobState::Available | JobState::Running | JobState::WaitingExternal => &[Self::Cancel],
            JobState::Completed => &[],
        }
    }

    /// The name in forms and in the log.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Discard => "discard",
            Self::RunNow => "run-now",
            Self::Cancel => "cancel",
        }
    }
}

/// The number of jobs that were changed, and of those that were skipped for each reason.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    pub(super) changed: u64,
    pub(super) skipped: BTreeMap<&'static str, i64>,
    /// The stored failures that retried jobs will replay.
    pub(super) replayed: Vec<StoredFailure>,
}

impl Tally {
    fn of<const N: usize>(changed: usize, skipped: [(&'static str, i64); N]) -> Self {
        Self { changed: changed as u64, skipped: skipped.into(), replayed: Vec::new() }
    }

    fn add(&mut self, other: Self) {
        self.changed += other.changed;
        self.replayed.extend(other.replayed);
        for (why, jobs) in other.skipped {
            *self.skipped.entry(why).or_default() += jobs;
        }
    }
}

impl From<RetryFailedOutcome> for Tally {
    fn from(done: RetryFailedOutcome) -> Self {
        let conflicts = ("skipped: unique key in use", done.conflicts.len() as i64);
        let lost = ("skipped: args missing", done.lost);
        let tally = Self::of(done.retried.len(), [conflicts, lost, (RACED, done.raced())]);
        Self { replayed: done.replayed, ..tally }
    }
}

impl From<DiscardOutcome> for Tally {
    fn from(done: DiscardOutcome) -> Self {
        Self::of(done.discarded.len(), [(RACED, done.matched - done.discarded.len() as i64)])
    }
}

impl From<RunNowOutcome> for Tally {
    fn from(done: RunNowOutcome) -> Self {
        Self::of(done.promoted as usize, [(RACED, (done.matched - done.promoted) as i64)])
    }
}

impl From<BTreeMap<JobId, CancelOutcome>> for Tally {
    fn from(outcomes: BTreeMap<JobId, CancelOutcome>) -> Self {
        let (mut cancelled, mut finished, mut live) = (0, 0, 0);
        for outcome in outcomes.into_values() {
            match outcome {
                CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced => {
                    cancelled += 1;
                }
                CancelOutcome::AlreadyEnded(_) | CancelOutcome::NotFound => finished += 1,
                CancelOutcome::Running | CancelOutcome::KeptMoving => live += 1,
            }
        }
        Self::of(cancelled, [("already finished", finished), ("skipped: claimed or locked", live)])
    }
}

/// The jobs to change.
pub(super) enum Target {
    Named(Vec<JobId>),
    Matching(ListFilter, ContentFilter),
}

/// Whether the library's bulk operations can express the filter. Otherwise its jobs are searched for, then changed by id.
fn is_plain(filter: &ListFilter, content: &ContentFilter) -> bool {
    filter.key.is_none() && *content == ContentFilter::default()
}

fn terminal(state: JobState, jobs: JobFilter) -> TerminalFilter {
    if state == JobState::Cancelled {
        TerminalFilter::Cancelled(jobs)
    } else {
        TerminalFilter::Failed(jobs)
    }
}

fn deferred(client: &Client, state: JobState, jobs: JobFilter) -> Bulk<'_, RunNowOutcome> {
    if state == JobState::Scheduled {
        client.run_scheduled_now(jobs)
    } else {
        client.run_retryable_now(jobs)
    }
}

impl Target {
    pub(super) async fn count(&self, app: &App, action: Action) -> Result<u64, Error> {
        let (client, filter) = match self {
            Self::Named(jobs) => return Ok(jobs.len() as u64),
            Self::Matching(filter, content) if is_plain(filter, content) => (&app.client, filter),
            Self::Matching(filter, content) => {
                let jobs = app.searches.all_ids(&app.client, filter, content).await?;
                return Ok(jobs.len() as u64);
            }
        };
        let (state, jobs) = (filter.state, filter.jobs.clone());
        match action {
            Action::Retry | Action::Discard => {
                client.retry_failed(terminal(state, jobs)).count().await
            }
            Action::RunNow => deferred(client, state, jobs).count().await,
            Action::Cancel => client.cancel_all(Some(state), jobs, GRACE).count().await,
        }
    }

    /// Changes up to `limit` jobs, lowest ids first, and keeps the number processed in `progress`.
    pub(super) async fn change(
        self,
        app: &App,
        action: Action,
        limit: u64,
        progress: &AtomicU64,
    ) -> Result<Tally, Error> {
        let client = &app.client;
        // A filter for waiting jobs no longer matches those that a worker claims meanwhile.
        let spares_running = matches!(&self, Self::Matching(ListFilter { state, .. }, _)
            if matches!(state, JobState::Available | JobState::Scheduled | JobState::Retryable));
        let mut ids = match self {
            Self::Named(jobs) => jobs,
            Self::Matching(filter, content) if !is_plain(&filter, &content) => {
                app.searches.all_ids(client, &filter, &content).await?
            }
            Self::Matching(ListFilter { state, jobs, .. }, _) => {
                let extent = (limit, progress);
                return match action {
                    Action::Retry => {
                        follow(client.retry_failed(terminal(state, jobs)), extent).await
                    }
                    Action::Discard => {
                        follow(client.discard_failed(terminal(state, jobs)), extent).await
                    }
                    Action::RunNow => follow(deferred(client, state, jobs), extent).await,
                    Action::Cancel => {
                        follow(client.cancel_all(Some(state), jobs, GRACE), extent).await
                    }
                };
            }
        };
        ids.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
        let mut tally = Tally::default();
        // Each job that is run now has its own transaction.
        for piece in ids.chunks(if action == Action::RunNow { 1 } else { PIECE }) {
            tally.add(change_named(client, action, piece, spares_running).await?);
            progress.fetch_add(piece.len() as u64, Ordering::Relaxed);
        }
        Ok(tally)
    }
}

pub(super) async fn follow<'a, Out: Into<Tally> + 'a>(
    bulk: Bulk<'a, Out>,
    (limit, progress): (u64, &'a AtomicU64),
) -> Result<Tally, Error> {
    let bulk = bulk.limit(limit).on_progress(|jobs| progress.store(jobs, Ordering::Relaxed));
    Ok(bulk.await?.into())
}

async fn change_named(
    client: &Client,
    action: Action,
    jobs: &[JobId],
    spares_running: bool,
) -> Result<Tally, Error> {
    Ok(match action {
        Action::Retry => client.retry_failed(TerminalFilter::Jobs(jobs.to_vec())).await?.into(),
        Action::Discard => client.discard_failed(TerminalFilter::Jobs(jobs.to_vec())).await?.into(),
        Action::Cancel if spares_running => {
            let mut outcomes = BTreeMap::new();
            for job in jobs {
                outcomes.insert(*job, client.cancel_waiting(*job).await?);
            }
            outcomes.into()
        }
        Action::Cancel => client.cancel(jobs, GRACE).await?.into(),
        Action::RunNow => {
            let mut moved = 0;
            for job in jobs {
                let outcome = client.reschedule(*job, None).await?;
                moved += usize::from(matches!(outcome, RescheduleOutcome::Rescheduled(_)));
            }
            Tally::of(moved, [(RACED, (jobs.len() - moved) as i64)])
        }
    })
}
