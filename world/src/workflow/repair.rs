//! What failures stop and manual retries reopen: dependants, waits and strict batches.

use std::collections::BTreeSet;
use std::sync::Arc;

use awa_core::limits::PROMISES_KEPT_FOR;
use awa_core::promise::{Handle, PromiseKind, PromiseOutcome};
use awa_core::{Asked, Attempt, Instant, JobId, JobState, LaneId, LaneSeq, Reply, Ring, RunLease};

use crate::job::hydrate;
use crate::json;
use crate::lock::{Key, Mode, Rel, SessionId};
use crate::rows::{Body, Deferred, Done as DoneRow, Link, PromiseRow, Restored};
use crate::table::{SETTLED, View};
use crate::{Done, Mutation, Stop, World};

pub(crate) fn is_failure(outcome: Option<PromiseOutcome>) -> bool {
    matches!(outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled))
}

fn is_stopped(row: &PromiseRow) -> bool {
    row.body.is_some() || row.is_strict && row.promise.outcome == Some(PromiseOutcome::Failed)
}

fn is_restorable(row: &PromiseRow) -> bool {
    is_stopped(row) || row.kept_body.is_some()
}

/// The state of a job or batch that did not succeed.
fn ended_state(row: &PromiseRow) -> JobState {
    let has_failed = row.promise.outcome == Some(PromiseOutcome::Failed);
    if has_failed { JobState::Failed } else { JobState::Cancelled }
}

impl World {
    pub(crate) fn find_failed_needs(&self, s: SessionId, jobs: &[JobId]) -> Reply {
        let view = self.view(s);
        let first = |job: &JobId| {
            let failed = self.parents(&view, *job).into_iter().filter(|p| is_failure(p.outcome));
            Some((*job, failed.map(|p| p.job).min()?))
        };
        Reply::NeedsFound(Vec::from_iter(jobs.iter().filter_map(first).collect::<BTreeSet<_>>()))
    }

    /// Skips a row that another session holds, as [`World::resume_jobs`] does.
    pub(crate) fn cancel_dependants(
        &mut self,
        s: SessionId,
        jobs: &[(JobId, RunLease, JobId)],
    ) -> Done<Reply> {
        let (mut stopped, mut moved) = (Vec::new(), Vec::new());
        for &(job, lease, parent) in jobs {
            if self.locks.held_by_other(s, &Key::Deferred(job))
                || !self.is_deferred_with(&self.view(s), job, Some(lease))
            {
                continue;
            }
            let key = Key::Promise(parent, String::new());
            self.locks.take(s, key, Mode::Share).map_err(Stop::Waits)?;
            let Some(row) = self.promise(&self.view(s), parent, "") else { continue };
            let Some(outcome) = row.promise.outcome.filter(|it| is_failure(Some(*it))) else {
                continue;
            };
            let error = format!("it depends on {} {parent}, which is {outcome}", row.promise.kind);
            stopped.push((job, error, self.draw_position()));
        }
        // The trigger runs after the statement, so the ids of hooks follow all these positions.
        for (job, error, seq) in stopped {
            if let Reply::Moved(cancelled) = self.cancel_deferred(s, job, Some((&error, seq)))? {
                moved.extend(cancelled);
            }
        }
        Ok(Reply::Moved(moved))
    }

    /// Keeps the body of a cancelled job, if its parents stopped it or another job needs it.
    pub(super) fn keep_body(&mut self, s: SessionId, done: &DoneRow) {
        let view = self.view(s);
        let parents = self.parents(&view, done.job);
        let error = done.payload.as_deref().and_then(json::last_error);
        let was_denied =
            done.body.is_none() && error.is_some_and(|it| it.starts_with("it depends on "));
        let is_blocked = parents.iter().all(|p| p.outcome.is_some())
            && parents.iter().any(|p| is_failure(p.outcome));
        let is_stopped =
            done.state == JobState::Cancelled && (is_blocked || was_denied && !parents.is_empty());
        let may_keep =
            done.state == JobState::Cancelled || self.mutation == Mutation::DroppedBodyKept;
        if (is_stopped || may_keep && self.has_open_owner(&view, done.job))
            && let Some(body) = hydrate(&self.bodies(&view), done)
            && let Some(row) = self.promise(&view, done.job, "")
        {
            let kept = Some((done.lane, body));
            let (body, kept_body) = if is_stopped { (kept, None) } else { (None, kept) };
            self.put_promise(s, PromiseRow { body, kept_body, ..row });
        }
    }

    /// Whether a repair of another job or batch could retry this job too.
    fn has_open_owner(&self, view: &View, job: JobId) -> bool {
        self.owners(view, job).iter().any(|owner| {
            let is_open_batch =
                owner.is_strict && owner.promise.outcome != Some(PromiseOutcome::Cancelled);
            owner.promise.outcome != Some(PromiseOutcome::Completed)
                && (owner.promise.kind == PromiseKind::Job || is_open_batch)
        })
    }

    /// Gives the needed failures in the history their kept bodies, as before v064, or deletes those, as that migration does.
    #[doc(hidden)]
    pub fn keep_bodies_of_failures(&mut self, are_kept: bool) {
        let view = self.committed();
        let bodies = self.bodies(&view);
        let failures = self.tables.done.seen(&view).filter(|d| d.state == JobState::Failed);
        let kept_body = |d: &DoneRow| {
            let body =
                hydrate(&bodies, d).filter(|_| are_kept && self.has_open_owner(&view, d.job));
            (d.job, body.map(|body| (d.lane, body)))
        };
        for (job, kept_body) in Vec::from_iter(failures.map(kept_body)) {
            let is_own = |row: &PromiseRow| row.promise.job == job && row.promise.name.is_empty();
            for row in self.tables.promises.take(&view, SETTLED, is_own) {
                self.tables
                    .promises
                    .insert(SETTLED, PromiseRow { kept_body: kept_body.clone(), ..row });
            }
        }
    }

    /// The registrations of the jobs and batches that need this one.
    pub(super) fn owners(&self, view: &View, target: JobId) -> Vec<PromiseRow> {
        let owners = self.tables.links.seen(view).filter_map(|link| match link {
            Link::Need { job, on, .. } if *on == target => self.promise(view, *job, ""),
            _ => None,
        });
        owners.collect()
    }

    /// The trigger on deletions from `done_entries`.
    pub(crate) fn forget_body(&mut self, s: SessionId, job: JobId) {
        let has_body = |row: &PromiseRow| row.body.is_some() || row.kept_body.is_some();
        if let Some(row) = self.promise(&self.view(s), job, "").filter(has_body) {
            self.put_promise(s, PromiseRow { body: None, kept_body: None, ..row });
        }
    }

    fn is_retryable(&self, view: &View, job: JobId) -> bool {
        self.tables.done.seen(view).any(|d| d.job == job && d.state != JobState::Completed)
    }

    /// The state, lane and kept body of a pruned job that can be restored.
    pub(crate) fn restorable(
        &self,
        view: &View,
        job: JobId,
    ) -> Option<(JobState, LaneId, Arc<Body>)> {
        let row = self.promise(view, job, "")?;
        let (lane, body) = row.body.clone().or(row.kept_body.clone())?;
        if self.is_retryable(view, job) || row.body.is_some() && self.parents(view, job).is_empty()
        {
            return None;
        }
        Some((ended_state(&row), lane, body))
    }

    pub(crate) fn restore_dependants(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        let at = self.open(&self.view(s), Ring::Queue);
        self.read(s, &[Rel::Done])?;
        let mut moved = Vec::new();
        for job in BTreeSet::from_iter(jobs.iter().copied()) {
            let view = self.view(s);
            let Some(row) = self.promise(&view, job, "") else { continue };
            let Some((state, lane, body)) = self.restorable(&view, job) else { continue };
            self.lock(s, Key::Promise(job, String::new()))?;
            self.write(s, &[Rel::Done, Rel::Deltas], at.slot)?;
            let run_lease = row.run_lease;
            let seq = self.draw_position();
            let kept_body = row.kept_body.clone().filter(|_| state != JobState::Failed);
            self.put_promise(s, PromiseRow { settled_at: Some(self.now), kept_body, ..row });
            let done = DoneRow::new((at, lane, seq), (state, self.now), job);
            let (kind, body) = (body.kind.clone(), Body { run_at: self.now, ..(*body).clone() });
            self.put_done(s, DoneRow { run_lease, kind, body: Some(Arc::new(body)), ..done })?;
            self.count_restored(s, lane, seq, state)?;
            moved.push((job, lane));
        }
        Ok(Reply::Moved(moved))
    }

    /// Adds to the lane's newest row that no other session holds, or to a new row.
    fn count_restored(
        &mut self,
        s: SessionId,
        lane: LaneId,
        last_seq: LaneSeq,
        state: JobState,
    ) -> Done<()> {
        let by = self.xid(s);
        let view = self.view(s);
        let mut failed = i64::from(state == JobState::Failed);
        let mut cancelled = i64::from(state == JobState::Cancelled);
        let rows = self.tables.restored.seen(&view).filter(|row| row.lane == lane);
        let is_free = |seq: &LaneSeq| !self.locks.held_by_other(s, &Key::Restored(*seq));
        if let Some(newest) = rows.map(|row| row.last_seq).filter(is_free).max() {
            self.lock(s, Key::Restored(newest))?;
            for row in self
                .tables
                .restored
                .take(&view, by, |row| row.lane == lane && row.last_seq == newest)
            {
                failed += row.failed;
                cancelled += row.cancelled;
            }
        }
        self.tables.restored.insert(by, Restored { lane, last_seq, failed, cancelled });
        Ok(())
    }

    /// How often a pruned job was restored from its kept body, as committed. Such a job also stays counted as pruned.
    #[must_use]
    pub fn restored(&self) -> i64 {
        self.tables.restored.seen(&self.committed()).map(|row| row.failed + row.cancelled).sum()
    }

    fn reopen(&mut self, s: SessionId, mut row: PromiseRow) {
        let earlier = row.promise.outcome.take();
        self.put_promise(
            s,
            PromiseRow {
                earlier,
                settled_at: None,
                is_deliberate: false,
                has_run_hook: None,
                ..row
            },
        );
    }

    pub(crate) fn reopen_jobs(
        &mut self,
        s: SessionId,
        jobs: impl Iterator<Item = JobId>,
    ) -> Done<()> {
        let mut reopened = Vec::new();
        let jobs = Vec::from_iter(jobs);
        for job in BTreeSet::from_iter(jobs.iter().copied()) {
            let Some(row) = self.promise(&self.view(s), job, "") else { continue };
            let has_failed = is_failure(row.promise.outcome);
            if has_failed || self.mutation != Mutation::RetrySkipsPendingRegistration {
                self.lock(s, Key::Promise(job, String::new()))?;
            }
            if has_failed {
                self.reopen(s, row);
                reopened.push(job);
            }
        }
        self.list_timers(s, &jobs, &reopened)?;
        self.reopen_batches(s, &reopened)
    }

    /// Reopens the failed strict batches of these members.
    fn reopen_batches(&mut self, s: SessionId, members: &[JobId]) -> Done<()> {
        let locks_open = self.mutation != Mutation::RetrySkipsOpenBatch;
        let owners =
            self.related(&self.view(s), |owner, on| members.contains(&on).then_some(owner));
        let batches = owners.iter().filter(|row| row.is_strict && (locks_open || is_stopped(row)));
        for batch in BTreeSet::from_iter(batches.map(|row| row.promise.job)) {
            self.lock(s, Key::Promise(batch, String::new()))?;
            if let Some(row) = self.promise(&self.view(s), batch, "").filter(is_stopped) {
                self.reopen(s, row);
                self.list_timers(s, &[], &[batch])?;
                self.watch_itself(s, batch);
            }
        }
        Ok(())
    }

    pub(crate) fn poll_handles(&self, s: SessionId, handles: &[Handle]) -> Reply {
        let view = self.view(s);
        let is_requested = |job| {
            self.tables.requests.seen(&view).any(|it| it.job == job && it.asked == Asked::Retry)
        };
        let is_named = |row: &&PromiseRow| row.promise.handle.is_some_and(|h| handles.contains(&h));
        self.promises_read(self.tables.promises.seen(&view).filter(is_named).map(|row| {
            let mut promise = row.promise.clone();
            let will_reopen = is_failure(promise.outcome) && is_requested(promise.job)
                || row.is_strict
                    && is_stopped(row)
                    && self
                        .parents(&view, promise.job)
                        .iter()
                        .any(|member| is_requested(member.job));
            if will_reopen || promise.outcome.is_none() {
                promise.outcome = None;
                promise.value = None;
            }
            promise
        }))
    }

    /// Fails a strict batch that has finished, or else has its stopped dependants retried.
    pub(super) fn judge_batch(&mut self, s: SessionId, batch: &mut PromiseRow) {
        let (view, id) = (self.view(s), batch.promise.job);
        let members = self.parents(&view, id);
        let failed =
            members.iter().filter(|p| p.outcome != Some(PromiseOutcome::Completed)).count();
        if failed > 0 {
            let error = format!("{failed} of its {} members did not succeed", members.len());
            (batch.promise.outcome, batch.promise.value) =
                (Some(PromiseOutcome::Failed), Some(json::quoted(&error)));
            return;
        }
        let dependants = self.related(&view, |job, on| (on == id).then_some(job));
        let stopped = dependants
            .iter()
            .filter(|row| row.body.is_some() && row.has_run_hook != Some(true))
            .map(|row| row.promise.job);
        let revived = stopped.filter(|job| !self.is_deliberate(&view, *job));
        let retries = Vec::from_iter(revived.map(|job| (job, Asked::Retry)));
        self.pass_on(s, &retries);
    }

    pub(crate) fn entries(&self, view: &View, job: JobId) -> Vec<PromiseRow> {
        self.tables.promises.seen(view).filter(|row| row.promise.job == job).cloned().collect()
    }

    /// Forgets the failures that a job's waits have copied from jobs that were retried since, unless a step followed.
    pub(super) fn forget_retried_waits(&mut self, s: SessionId, job: JobId) -> bool {
        let view = self.view(s);
        let mut entries = self.entries(&view, job);
        let last_step = last_step(&entries);
        entries.retain(|PromiseRow { promise: wait, awaited, settled_at, .. }| {
            let target = awaited.and_then(|target| self.promise(&view, target, ""));
            let is_current = target.is_some_and(|PromiseRow { promise: p, .. }| {
                (p.outcome, &p.value) == (wait.outcome, &wait.value)
            });
            wait.kind == PromiseKind::Wait
                && is_failure(wait.outcome)
                && !is_current
                && last_step <= *settled_at
        });
        if !entries.is_empty() {
            let by = self.xid(s);
            self.tables.promises.take(&view, by, |row| entries.contains(row));
        }
        !entries.is_empty()
    }

    /// Keeps the jobs whose failures a job has seen from being retried.
    pub(super) fn hold_failures(&mut self, s: SessionId, job: JobId) -> Done<()> {
        let entries = self.entries(&self.view(s), job);
        let failed = entries
            .iter()
            .filter(|row| row.promise.kind == PromiseKind::Wait && is_failure(row.promise.outcome));
        for awaited in BTreeSet::from_iter(failed.filter_map(|row| row.awaited)) {
            let key = Key::Promise(awaited, String::new());
            self.locks.take(s, key, Mode::Share).map_err(crate::Stop::Waits)?;
        }
        Ok(())
    }

    /// The state that keeps a stopped job or batch from expiring, while a retry can still reach it.
    pub(super) fn state_while_repairable(&self, view: &View, row: &PromiseRow) -> Option<JobState> {
        let (mut stopped, mut seen) =
            (Vec::from_iter(is_stopped(row).then_some(row.promise.job)), BTreeSet::new());
        while let Some(job) = stopped.pop() {
            for above in self.related(view, |owner, on| (owner == job).then_some(on)) {
                let id = above.promise.job;
                if above.settled_at.is_none_or(|at| at.after(PROMISES_KEPT_FOR) > self.now)
                    || is_failure(above.promise.outcome)
                        && !is_stopped(&above)
                        && self.is_retryable(view, id)
                {
                    return Some(ended_state(row));
                }
                stopped.extend((is_stopped(&above) && seen.insert(id)).then_some(id));
            }
        }
        self.is_needed(view, row).then(|| ended_state(row))
    }

    /// Whether the repair of a job that is pending or can be retried would restore this one.
    fn is_needed(&self, view: &View, row: &PromiseRow) -> bool {
        let (mut targets, mut seen) =
            (Vec::from_iter(is_restorable(row).then_some(row.promise.job)), BTreeSet::new());
        while let Some(target) = targets.pop() {
            for owner in self.owners(view, target) {
                let id = owner.promise.job;
                if owner.promise.outcome.is_none() || self.is_retryable(view, id) {
                    return true;
                }
                targets.extend((is_restorable(&owner) && seen.insert(id)).then_some(id));
            }
        }
        false
    }

    pub(crate) fn read_failures(&self, s: SessionId, jobs: &[JobId]) -> Reply {
        let view = self.view(s);
        let failures = BTreeSet::from_iter(jobs).into_iter().flat_map(|job| {
            let entries = self.entries(&view, *job);
            let last_step = last_step(&entries);
            entries.into_iter().filter(move |PromiseRow { promise, settled_at, .. }| {
                promise.failed_step().is_some()
                    || promise.kind == PromiseKind::Wait
                        && is_failure(promise.outcome)
                        && *settled_at < last_step
            })
        });
        self.promises_read(failures.map(|row| row.promise))
    }

    pub(crate) fn forget_entries(
        &mut self,
        s: SessionId,
        job: JobId,
        names: &[String],
    ) -> Done<Reply> {
        for name in names {
            self.lock(s, Key::Promise(job, name.clone()))?;
        }
        let (by, view) = (self.xid(s), self.view(s));
        let is_named =
            |row: &PromiseRow| row.promise.job == job && names.contains(&row.promise.name);
        let forgotten = self.tables.promises.take(&view, by, is_named);
        let awaited = BTreeSet::from_iter(forgotten.iter().filter_map(|row| row.awaited));
        Ok(Reply::JobsFound(Vec::from_iter(awaited)))
    }

    pub(crate) fn move_sleeps(
        &mut self,
        s: SessionId,
        jobs: &[JobId],
        to: Option<Instant>,
    ) -> Done<Reply> {
        let view = self.view(s);
        for job in jobs {
            let deferred = self
                .tables
                .deferred
                .one(&view, |d| d.job == *job && d.state == JobState::Scheduled);
            let Some(Deferred { run_at, .. }) = deferred else { continue };
            for mut row in self.entries(&view, *job) {
                let sleep = &mut row.promise;
                if sleep.kind == PromiseKind::Sleep
                    && sleep.outcome.is_none()
                    && sleep.deadline.is_some_and(|at| at <= run_at)
                {
                    self.lock(s, Key::Promise(*job, sleep.name.clone()))?;
                    sleep.deadline = Some(to.unwrap_or(self.now));
                    self.put_promise(s, row);
                }
            }
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn set_attempts(&mut self, s: SessionId, jobs: &[(JobId, Attempt)]) -> Reply {
        for &(job, attempt) in jobs {
            let (by, view) = (self.xid(s), self.view(s));
            for row in self.tables.deferred.take(&view, by, |d| d.job == job) {
                self.tables.deferred.insert(by, Deferred { attempt, ..row });
            }
        }
        Reply::Executed
    }
}

/// When the last of a job's steps was stored.
pub(super) fn last_step(entries: &[PromiseRow]) -> Option<Instant> {
    let steps = entries.iter().filter(|row| row.promise.kind == PromiseKind::Step);
    steps.filter_map(|row| row.settled_at).max()
}
