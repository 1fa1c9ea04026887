//! Operations of operators and of maintenance.

use std::collections::BTreeSet;

use awa_core::action::{
    ReschedulePage, RetryPage, WithdrawRetries, mark_deliberate, requests_for, unmarked,
};
use awa_core::ask::{
    ChangeDeferred, KeepDeadLetters, ObserveRing, PromoteJob, ReadPauses, ResumeQueue, SetTrust,
    SurveyJobs,
};
use awa_core::ops::{
    BeginPause, Cancel, CancelOutcome, DeadLetterFailed, DeleteCompleted, DeleteOutcome,
    DiscardFailed, FindRollups, KeepCompleted, Rebuild, RollupOutcome, RollupPlan, RollupTick,
    Rotate, RotateOutcome, Summarize,
};
use awa_core::{
    Asked, JobFilter, JobId, JobState, Kind, Pause, QueueName, Ring, Slot, Span, TerminalFilter,
};

use super::op::{Scope, Which};
use super::play::{Player, Said, Wrong, listed, numbered, queue_name};
use super::{Acts, Storage};
use crate::actions::{find_to_retry, retried_by};
use crate::ledger::{self, Retried, State};

/// A limit above the number of jobs of any history.
const ALL: i64 = 1_000_000;

/// Unwraps an answer, or returns the trouble to the caller.
macro_rules! heard {
    ($asked:expr) => {
        match $asked {
            Ok(value) => value,
            Err(trouble) => return Ok(Err(trouble)),
        }
    };
}
pub(super) use heard;

impl<S: Storage> Player<S> {
    pub(super) fn cancel(&mut self, which: Which, acts: &mut Acts) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        let to_mark = heard!(self.ask(unmarked(vec![job]), &mut Acts::all()));
        let begin = (to_mark.and_then(mark_deliberate), requests_for(vec![job]));
        let (_, found) = heard!(self.ask(begin, &mut Acts::all()));
        if let Some(withdraw) = WithdrawRetries::among(found) {
            heard!(self.ask(withdraw, &mut Acts::all()));
        }
        self.contradict(job, |asked| asked == Asked::Retry);
        let outcome = heard!(self.ask(Cancel::new(job), acts));
        let now = self.clock();
        let (told, said) = match outcome {
            CancelOutcome::Cancelled => (Some(State::Cancelled), format!("job {job} is cancelled")),
            CancelOutcome::Running => (None, format!("job {job} is running")),
            CancelOutcome::AlreadyEnded(state) => (None, format!("job {job} is {state}")),
            CancelOutcome::NotFound => (None, format!("job {job} is not found")),
            CancelOutcome::Stopped | CancelOutcome::Forced | CancelOutcome::KeptMoving => {
                return Err(Wrong(format!("job {job} is {outcome:?}, alone")));
            }
        };
        self.owe(|ledger| ledger.cancel(job.0 as u64, now, told))?;
        Ok(Ok(said))
    }

    pub(super) fn reschedule(&mut self, which: Which, in_s: Option<u64>, acts: &mut Acts) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        let run_at = in_s.map(|s| self.storage.now().after(Span::from_secs(s)));
        let owed_at = run_at.map(|at| at.after(self.storage.shifted()).unix_us());
        let deferred = [State::Scheduled, State::Retryable];
        if !heard!(self.ask(ReschedulePage { jobs: vec![job], run_at }, acts)).is_empty() {
            self.owe(|ledger| ledger.reschedule(job.0 as u64, owed_at))?;
            return Ok(Ok(format!("job {job} has another time")));
        }
        let rows = heard!(self.ask(SurveyJobs { jobs: vec![job] }, &mut Acts::all()));
        let said = match rows.first().map(|row| row.state) {
            // A page also moves a job that is suspended just after its survey.
            Some(JobState::WaitingExternal) => {
                let promote = run_at.is_none().then_some(PromoteJob { job });
                let change = run_at.map(|_| ChangeDeferred { job, run_at, to: None });
                format!(
                    "job {job} is waiting_external: {:?}",
                    heard!(self.ask((promote, change), acts))
                )
            }
            Some(JobState::Scheduled | JobState::Retryable) => {
                return Err(Wrong(format!("job {job} kept moving, alone")));
            }
            Some(state) => format!("job {job} is {state}"),
            None => format!("job {job} is not found"),
        };
        deferred.into_iter().try_for_each(|state| self.not_in(job.0, state))?;
        Ok(Ok(said))
    }

    pub(super) fn pause(
        &mut self,
        queue: Option<char>,
        for_s: Option<u64>,
        acts: &mut Acts,
    ) -> Said {
        let until = for_s.map(|s| self.storage.now().after(Span::from_secs(s)));
        let queue = queue.map(queue_name).transpose()?;
        let pause = heard!(self.ask(BeginPause::new(queue, until, "ada", "repairs")?, acts));
        let Some(pause) = pause else { return Ok(Ok("that has passed".to_owned())) };
        let end =
            if pause.holds().until.is_some() { "ends by itself" } else { "doesn't end by itself" };
        Ok(Ok(format!("the pause {end}; {}", heard!(self.paused(acts)?))))
    }

    pub(super) fn resume(&mut self, queue: Option<char>, acts: &mut Acts) -> Said {
        let queue = queue.map(queue_name).transpose()?;
        let ended = heard!(self.ask(ResumeQueue { queue }, acts));
        let paused = heard!(self.paused(acts)?);
        Ok(Ok(if ended.is_empty() { format!("no such pause; {paused}") } else { paused }))
    }

    pub(super) fn keep(&mut self, queue: char, on: bool, completed: bool, acts: &mut Acts) -> Said {
        heard!(self.ask(KeepDeadLetters { queue: queue_name(queue)?, on, completed }, acts));
        let keeps = if on { "keeps its" } else { "keeps no" };
        let what = if completed { "completed jobs" } else { "dead letters" };
        Ok(Ok(format!("queue {queue} {keeps} {what}")))
    }

    pub(super) fn keep_slot(&mut self, slot: Slot, acts: &mut Acts) -> Said {
        let jobs = heard!(self.ask(KeepCompleted { slot }, acts));
        Ok(Ok(format!("{jobs} completed jobs kept")))
    }

    /// Names the queues that are paused now.
    fn paused(&mut self, acts: &mut Acts) -> Said {
        let pauses = heard!(self.ask(ReadPauses, acts));
        let name = |pause: &Pause| pause.queue.as_ref().map_or("all", QueueName::as_str).to_owned();
        let names: Vec<String> = pauses.iter().map(name).collect();
        Ok(Ok(format!(
            "paused: {}",
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        )))
    }

    pub(super) fn delete(&mut self, which: Which, acts: &mut Acts) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        Ok(Ok(match heard!(self.ask(DeleteCompleted::new(job), acts)) {
            DeleteOutcome::Deleted => {
                self.owe(|ledger| ledger.delete_completed(&[job.0 as u64]))?;
                format!("job {job} is deleted")
            }
            DeleteOutcome::NotCompleted(state) => {
                self.not_in(job.0, State::Completed)?;
                format!("job {job} is {state}")
            }
            DeleteOutcome::NotFound => {
                self.not_in(job.0, State::Completed)?;
                format!("job {job} is not found")
            }
        }))
    }

    fn not_in(&self, job: i64, state: State) -> Result<(), Wrong> {
        if self.is_judged() && self.ledger.state(job as u64) == Some(state) {
            return Err(Wrong(format!("job {job} is {state:?} and was refused")));
        }
        Ok(())
    }

    fn filter(&self, scope: Scope) -> Result<Option<(TerminalFilter, ledger::Scope)>, Wrong> {
        Ok(match scope {
            Scope::One(which) => self
                .which(which)
                .map(|job| (TerminalFilter::Jobs(vec![job]), ledger::Scope::One(job.0 as u64))),
            Scope::Kind(kind) => {
                let name = Kind::new(kind.encode_utf8(&mut [0; 4]))?;
                Some((
                    TerminalFilter::Failed(JobFilter::of_kind(name)),
                    ledger::Scope::Kind(numbered(kind)),
                ))
            }
            Scope::Queue(queue) => {
                let name = queue_name(queue)?;
                Some((
                    TerminalFilter::Failed(JobFilter::of_queue(name)),
                    ledger::Scope::Queue(numbered(queue)),
                ))
            }
        })
    }

    pub(super) fn retry(&mut self, scope: Scope, acts: &mut Acts) -> Said {
        let Some((filter, scope)) = self.filter(scope)? else { return Ok(Ok("no job".to_owned())) };
        let named = filter.names().map(<[JobId]>::to_vec);
        let (rows, counted) = heard!(self.ask(find_to_retry(filter), &mut Acts::all()));
        let pruned_failed = counted.flatten();
        let mut matched = BTreeSet::from_iter(rows.iter().map(|row| row.job));
        // The page restores a named job that was pruned, so it may retry a job that was not found.
        let page = RetryPage::of(named.unwrap_or_else(|| matched.iter().copied().collect()));
        let mut retried = Vec::new();
        if !page.jobs().is_empty() {
            let (sent, _) = heard!(self.ask(page.clone(), acts));
            retried = retried_by(&page, &sent);
        }
        for job in &retried {
            matched.insert(*job);
            self.contradict(*job, |asked| asked != Asked::Retry);
        }
        let matched = matched.len() as i64;
        let jobs = retried.iter().map(|job| job.0 as u64).collect();
        let report = Retried { jobs, matched, pruned_failed };
        if !self.planted {
            self.owe(|ledger| ledger.retry(scope, &report, true))?;
        }
        let mut said = format!("{} of {matched} again", listed(retried.iter().map(|job| job.0)));
        if let Some(pruned) = pruned_failed {
            said += &format!("; {pruned} pruned past the floor");
        }
        Ok(Ok(said))
    }

    /// The Ledger is not told: a dead letter is still a failed job.
    pub(super) fn dead_letter(&mut self, scope: Scope, acts: &mut Acts) -> Said {
        let Some((filter, _)) = self.filter(scope)? else { return Ok(Ok("no job".to_owned())) };
        let page = match filter {
            TerminalFilter::Jobs(jobs) => DeadLetterFailed::jobs(jobs),
            TerminalFilter::Failed(jobs) | TerminalFilter::Cancelled(jobs) => {
                DeadLetterFailed::matching(jobs, ALL)?
            }
        };
        let (done, _) = heard!(self.ask(page, acts));
        Ok(Ok(format!("moved {} of {}", listed(done.moved.iter().map(|job| job.0)), done.matched)))
    }

    pub(super) fn discard(&mut self, scope: Scope, acts: &mut Acts) -> Said {
        let Some((filter, _)) = self.filter(scope)? else { return Ok(Ok("no job".to_owned())) };
        let mut scan = DiscardFailed::new(filter, ALL)?;
        while let Some(piece) = scan.next() {
            let did = heard!(self.ask(piece, acts));
            scan.take(did)?;
        }
        let discarded = scan.outcome().discarded;
        if !self.planted {
            let jobs: Vec<u64> = discarded.iter().map(|job| job.0 as u64).collect();
            self.owe(|ledger| ledger.discard(&jobs))?;
        }
        Ok(Ok(format!("discarded {}", listed(discarded.iter().map(|job| job.0)))))
    }

    pub(super) fn rotate(&mut self, ring: Ring, acts: &mut Acts) -> Said {
        let outcome = heard!(self.ask(Rotate::ring(ring), acts));
        if let (Ring::Queue, RotateOutcome::Rotated { sealed, .. }) = (ring, &outcome) {
            self.summarize(sealed.slot)?;
        }
        Ok(Ok(match outcome {
            RotateOutcome::Rotated { sealed, opened } => format!("{sealed} sealed, {opened} open"),
            RotateOutcome::AlreadyRotated { current } => format!("{current} is open already"),
            RotateOutcome::RingFull { current } => format!("full: {current} stays open"),
        }))
    }

    /// Summaries must change no answer, so they are made in passing: once a slot is sealed, and before each rollup.
    fn summarize(&mut self, slot: Slot) -> Result<(), Wrong> {
        let done = self.ask(Summarize::new(slot), &mut Acts::all());
        done.map_err(|trouble| Wrong(format!("summarise {slot}: {trouble}")))
    }

    pub(super) fn rollup(&mut self, acts: &mut Acts) -> Said {
        let ring = heard!(self.ask(ObserveRing { ring: Ring::Queue }, &mut Acts::all()));
        for sealed in ring.sealed_oldest_first() {
            self.summarize(sealed.slot)?;
        }
        let slots = match heard!(self.ask(FindRollups, acts)) {
            RollupPlan::Slots(slots) => slots,
            RollupPlan::Deferred { .. } => {
                return Ok(Ok("put off: the horizon is pinned".to_owned()));
            }
        };
        let mut tick = RollupTick::new(slots);
        let mut said = Vec::new();
        while let Some(rollup) = tick.next_rollup() {
            let outcome = heard!(self.ask(rollup, acts));
            tick.take(outcome);
            said.push(match outcome {
                RollupOutcome::Folded { slot, rows: _, sum } => format!("{slot}: sum {sum} folded"),
                RollupOutcome::Deferred { .. } => "the horizon is pinned".to_owned(),
                RollupOutcome::SkippedActive { slot, reason, witness } => {
                    format!("{slot}: {reason}, the first is {witness}")
                }
                RollupOutcome::NotSealed { slot, .. } => format!("{slot} is not sealed"),
                RollupOutcome::Blocked { slot } => format!("{slot} is blocked"),
            });
        }
        Ok(Ok(if said.is_empty() { "nothing to fold".to_owned() } else { said.join("; ") }))
    }

    pub(super) fn rebuild(&mut self, acts: &mut Acts) -> Said {
        let rebuilt = heard!(self.ask(Rebuild, acts));
        let corrected = rebuilt.miscounts.iter().map(|miscount| format!("; corrected: {miscount}"));
        Ok(Ok(format!("{} rows counted{}", rebuilt.rows, corrected.collect::<String>())))
    }

    pub(super) fn distrust(&mut self, acts: &mut Acts) -> Said {
        heard!(self.ask(SetTrust { trusted: false }, acts));
        Ok(Ok("the counters are not trusted".to_owned()))
    }
}
