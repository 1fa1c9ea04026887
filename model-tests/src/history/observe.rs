//! Compares what users can see with the Ledger.

use std::collections::BTreeSet;

use awa_core::ask::{ListJobs, ListQueues, LoadJob, ReadManyCounts};
use awa_core::ops::CountQueue;
use awa_core::{JobId, JobRow, JobState, ListFilter, ListedQueue, QueueCounts, Span};

use super::op::Which;
use super::operate::heard;
use super::play::{Player, Said, Wrong, digest, numbered, queue_name};
use super::{Acts, Storage};
use crate::ledger::{Counts, Seen, State};

fn state(state: JobState) -> State {
    match state {
        JobState::Available => State::Available,
        JobState::Scheduled => State::Scheduled,
        JobState::Retryable => State::Retryable,
        JobState::Running => State::Running,
        JobState::WaitingExternal => State::Waiting,
        JobState::Completed => State::Completed,
        JobState::Failed => State::Failed,
        JobState::Cancelled => State::Cancelled,
    }
}

fn reported(counts: &QueueCounts) -> Counts {
    Counts::from([
        (State::Available, counts.available),
        (State::Scheduled, counts.scheduled),
        (State::Retryable, counts.retryable),
        (State::Running, counts.running),
        (State::Waiting, counts.waiting_external),
        (State::Completed, counts.completed),
        (State::Failed, counts.failed),
        (State::Cancelled, counts.cancelled),
        (State::PrunedOther, counts.pruned_other),
        (State::PrunedFailed, counts.pruned_failed),
    ])
}

impl<S: Storage> Player<S> {
    fn list(&mut self, state: JobState) -> Result<Vec<JobRow>, Wrong> {
        let filter = ListFilter::newest(state, 10_000);
        let listed = self.ask(ListJobs { filter }, &mut Acts::all());
        let listed = listed.map_err(|trouble| Wrong(format!("list {state}: {trouble}")))?;
        let readable = listed.into_iter().collect::<Result<_, _>>();
        readable.map_err(|bad| Wrong(format!("list {state}: {bad}")))
    }

    /// Available jobs that no producer has reported yet, ascending.
    pub(super) fn unknown_jobs(&mut self) -> Result<Vec<JobId>, Wrong> {
        let known: BTreeSet<i64> = self.jobs.iter().copied().collect();
        let mut jobs: Vec<JobId> = self.list(JobState::Available)?.iter().map(|r| r.job).collect();
        jobs.retain(|job| !known.contains(&job.0));
        jobs.sort();
        Ok(jobs)
    }

    /// Terminal jobs that are no longer retained.
    pub(super) fn vanished(&mut self) -> Result<Vec<u64>, Wrong> {
        let mut kept = BTreeSet::new();
        for state in [JobState::Completed, JobState::Failed, JobState::Cancelled] {
            kept.extend(self.list(state)?.iter().map(|row| row.job.0));
        }
        let terminal = [State::Completed, State::Failed, State::Cancelled].map(Some);
        let owed = |job: &&i64| terminal.contains(&self.ledger.state(**job as u64));
        let gone = self.jobs.iter().filter(owed).filter(|job| !kept.contains(job));
        Ok(gone.map(|job| *job as u64).collect())
    }

    fn count(&mut self, queue: char) -> Result<QueueCounts, Wrong> {
        let counted = self.ask(CountQueue { queue: queue_name(queue)? }, &mut Acts::all());
        let counted = counted.map_err(|trouble| Wrong(format!("count {queue}: {trouble}")))?;
        counted.ok_or_else(|| Wrong(format!("queue {queue} is not known")))
    }

    pub(super) fn counts(&mut self, queue: char) -> Said {
        let counts = self.count(queue)?;
        let shown = counts.named().into_iter().filter(|(_, n)| *n != 0);
        let shown: Vec<String> = shown.map(|(what, n)| format!("{n} {what}")).collect();
        Ok(Ok(if shown.is_empty() { "nothing".to_owned() } else { shown.join(", ") }))
    }

    fn queues(&mut self) -> Result<Vec<ListedQueue>, Wrong> {
        let queues = self.ask(ListQueues { silent_after: Span::ZERO }, &mut Acts::all());
        queues.map_err(|trouble| Wrong(format!("list queues: {trouble}")))
    }

    pub(super) fn oldest(&mut self, queue: char) -> Said {
        let name = queue_name(queue)?;
        let listed = self.queues()?.into_iter().find(|listed| listed.queue == name);
        let job = listed.and_then(|listed| listed.oldest).map(|oldest| oldest.job);
        Ok(Ok(job.map_or("nothing waits".to_owned(), |job| format!("job {job}"))))
    }

    pub(super) fn show(&mut self, which: Which) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        Ok(Ok(match heard!(self.ask(LoadJob { job }, &mut Acts::all())) {
            None => format!("job {job} is not found"),
            Some(row) => {
                let args = row.args.unwrap_or_default();
                format!(
                    "job {job}: {} in {}/{}/{} {} {args} lease {}, attempt {} of {}",
                    row.state,
                    row.queue,
                    row.priority.0,
                    row.shard.0,
                    row.kind,
                    row.run_lease,
                    row.attempt,
                    row.max_attempts
                )
            }
        }))
    }

    /// Checks that the counts of all queues equal the Ledger's (H36), and that the storage's own invariants hold.
    ///
    /// # Errors
    /// The first difference.
    pub fn check_counts(&mut self) -> Result<(), Wrong> {
        if self.planted {
            return Ok(());
        }
        self.storage.check().map_err(Wrong)?;
        if !self.is_judged() {
            return Ok(());
        }
        let queues = self.queues()?;
        let both = ReadManyCounts {
            queues: ['a', 'b'].into_iter().map(queue_name).collect::<Result<_, _>>()?,
        };
        let both = self.ask(both, &mut Acts::all());
        let both = both.map_err(|trouble| Wrong(format!("count all queues: {trouble}")))?;
        for queue in ['a', 'b'] {
            let counts = self.count(queue)?;
            if !both.contains(&(queue_name(queue)?, counts)) {
                return Err(Wrong(format!("{queue} has {counts:?}, but all queues have {both:?}")));
            }
            self.ledger.observe_counts(numbered(queue), &reported(&counts))?;
            let oldest = queues.iter().find(|listed| listed.queue.as_str() == queue.to_string());
            let oldest = oldest.and_then(|listed| listed.oldest).map(|oldest| oldest.job);
            let state = oldest.and_then(|job| self.ledger.state(job.0 as u64));
            let waits = [State::Available, State::Scheduled, State::Retryable].map(Some);
            if oldest.is_some() && !waits.contains(&state)
                || oldest.is_none() && counts.available > 0
            {
                return Err(Wrong(format!(
                    "{oldest:?} is listed as the oldest that waits in {queue}"
                )));
            }
        }
        Ok(())
    }

    /// Checks that every retained job is shown once, in its state, with its body.
    ///
    /// # Errors
    /// The first difference.
    pub fn check_jobs(&mut self) -> Result<(), Wrong> {
        if !self.is_judged() {
            return Ok(());
        }
        let mut shown = Vec::new();
        for of in JobState::ALL {
            for listed in self.list(of)? {
                let job = listed.job;
                let loaded = self.ask(LoadJob { job }, &mut Acts::all());
                let loaded =
                    loaded.map_err(|trouble| Wrong(format!("load job {job}: {trouble}")))?;
                let row =
                    loaded.ok_or_else(|| Wrong(format!("job {job} is listed and not found")))?;
                if row.state != of {
                    return Err(Wrong(format!(
                        "job {job} is listed as {of} and loaded as {}",
                        row.state
                    )));
                }
                let args = row.args.as_deref().unwrap_or_default();
                shown.push(Seen {
                    job: job.0 as u64,
                    state: state(row.state),
                    attempt: row.attempt.0,
                    body: digest(&row.kind, args, row.max_attempts, row.payload.as_deref()),
                });
            }
        }
        Ok(self.ledger.observe_jobs(&shown)?)
    }
}
