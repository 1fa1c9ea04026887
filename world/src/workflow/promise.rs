//! Promises: registrations, signals, steps and their outcomes.
//!
//! A registration's row lock has two keys. `FOR KEY SHARE` shares [`Key::Registration`], updates take [`Key::Promise`],
//! `FOR SHARE` shares that, and the sweep's `FOR UPDATE` takes both.

use awa_core::limits::{PROMISE_CHECKED_AFTER, PROMISES_KEPT_FOR, RUN_AT_MAX};
use awa_core::promise::{
    BatchProgress, Entry, Handle, Promise, PromiseKind, PromiseOutcome, Settlement, Tracked,
    TrackedJob, Tracking, Watch,
};
use awa_core::{
    Asked, AttemptId, Instant, JobId, JobState, KeyedNewJob, NewJob, Receipt, Reply, RunLease,
    Span, UniqueEnqueue, UserError, doubt,
};

use crate::attempt::CLAIMS;
use crate::json::{self, with_member};
use crate::lane::stored;
use crate::lock::{Key, Mode, SessionId};
use crate::rows::{Done as DoneRow, Inbox, Link, PromiseRow};
use crate::table::View;
use crate::{Done, Mutation, Stop, World};

/// A tracked job that is being retried is reported with its earlier outcome.
fn reported(row: &PromiseRow) -> Promise {
    let mut promise = row.promise.clone();
    promise.outcome = promise.outcome.or(row.earlier.filter(|_| promise.handle.is_some()));
    promise
}

impl World {
    pub(crate) fn promise(&self, view: &View, job: JobId, name: &str) -> Option<PromiseRow> {
        self.tables.promises.one(view, |row| row.promise.job == job && row.promise.name == name)
    }

    pub(super) fn named_by(&self, view: &View, handle: Handle) -> Option<PromiseRow> {
        self.tables.promises.one(view, |row| row.promise.handle == Some(handle))
    }

    /// Inserts a row, or replaces the one with its key.
    pub(crate) fn put_promise(&mut self, s: SessionId, row: PromiseRow) {
        let (by, view, new) = (self.xid(s), self.view(s), &row.promise);
        self.tables
            .promises
            .take(&view, by, |r| (r.promise.job, &r.promise.name) == (new.job, &new.name));
        self.tables.promises.insert(by, row);
    }

    pub(crate) fn link(&mut self, s: SessionId, link: Link) {
        let by = self.xid(s);
        self.tables.links.insert(by, link);
    }

    /// An unsettled promise. The World has no randomness: secrets differ by time, and between the promises of a job.
    pub(crate) fn new_promise(
        &self,
        s: SessionId,
        (job, name): (JobId, &str),
        kind: PromiseKind,
        has_secret: bool,
    ) -> PromiseRow {
        let view = self.view(s);
        let earlier = self.tables.promises.seen(&view).filter(|row| row.promise.job == job).count();
        let secret = has_secret.then(|| ((self.now.unix_us() as u128) << 32) | earlier as u128);
        let check_at = name.is_empty().then(|| self.now.after(PROMISE_CHECKED_AFTER));
        let promise = Promise::new(job, name.to_owned(), kind, secret);
        let (settled_at, earlier, awaited, body, address) = Default::default();
        let (run_lease, is_strict) = (RunLease(0), false);
        PromiseRow {
            promise,
            run_lease,
            settled_at,
            check_at,
            earlier,
            awaited,
            is_strict,
            body,
            address,
            kept_body: None,
            sent_at: None,
            is_in_doubt: false,
            is_deliberate: false,
            has_run_hook: None,
            inbox: Inbox::default(),
            terms: None,
        }
    }

    pub(crate) fn register(&mut self, s: SessionId, job: JobId, kind: PromiseKind) -> Handle {
        let row = self.new_promise(s, (job, ""), kind, true);
        let handle = row.promise.handle.unwrap_or_else(|| unreachable!("it has a secret"));
        self.put_promise(s, row);
        handle
    }

    /// The registration of a job or batch, locked against the sweep.
    fn pin(&mut self, s: SessionId, handle: Handle) -> Done<Option<PromiseRow>> {
        if self.mutation != Mutation::ParentNotPinned {
            self.locks.take(s, Key::Registration(handle.id()), Mode::Share).map_err(Stop::Waits)?;
        }
        Ok(self.named_by(&self.view(s), handle).filter(|row| row.promise.name.is_empty()))
    }

    pub(crate) fn track_jobs(
        &mut self,
        s: SessionId,
        tracking: &Tracking,
    ) -> Done<Result<Tracked, UserError>> {
        let Tracking { jobs, parents, opens_batch, follow_up, joins, .. } = tracking;
        for handle in parents.iter().chain(joins).copied() {
            let Some(row) = self.pin(s, handle)? else {
                return Ok(Err(UserError::UnknownHandle { handle }));
            };
            if !parents.is_empty() && row.promise.kind == PromiseKind::Batch && !row.is_strict {
                return Ok(Err(UserError::TolerantBatch { batch: handle.id() }));
            }
        }
        if let Some(batch) = joins {
            if self.mutation != Mutation::BatchNotLocked {
                let key = Key::Promise(batch.id(), String::new());
                self.locks.take(s, key, Mode::Share).map_err(Stop::Waits)?;
            }
            let row = self.named_by(&self.view(s), *batch);
            if row.is_none_or(|row| row.promise.outcome.is_some())
                || self.is_orphaned(&self.view(s), batch.id())
            {
                return Ok(Err(UserError::BatchFinished));
            }
        }
        let is_strict = tracking.is_strict || follow_up.is_none();
        let batch = joins.or_else(|| opens_batch.then(|| self.open_batch(s, is_strict)));
        let needs: Vec<_> = parents.iter().map(|parent| parent.id()).collect();
        let mut handle = batch;
        // Jobs that are due get their ids first.
        let (due, later): (Vec<_>, Vec<_>) = jobs.iter().partition(|job| job.run_at.is_none());
        for job in due.into_iter().chain(later) {
            let new = match self.track_one(s, job, &needs, tracking)? {
                Ok(new) => new,
                Err(holder) => {
                    let handle = self.holder(&self.view(s), holder, &needs);
                    return Ok(handle.map(|handle| Tracked::new(handle, None, None)));
                }
            };
            match batch {
                Some(batch) => self.link(
                    s,
                    Link::Need { job: batch.id(), on: new.id(), gates: true, child: None },
                ),
                None => handle = Some(new),
            }
        }
        let handle = handle.unwrap_or_else(|| panic!("nothing to track"));
        let follow_up =
            follow_up.as_ref().map(|job| self.track_one(s, job, &[handle.id()], tracking));
        Ok(Ok(Tracked::new(handle, follow_up.transpose()?.and_then(Result::ok), self.own(s))))
    }

    /// The handle of a key's holder, if that can stand in for a job with these parents.
    fn holder(&self, view: &View, job: JobId, parents: &[JobId]) -> Result<Handle, UserError> {
        let own = |job| self.promise(view, job, "").map(|row| row.promise);
        let handle = own(job).and_then(|p| p.handle).ok_or(UserError::UntrackedHolder { job })?;
        let awaited = self.parents(view, job);
        let is_covered = |parent: &JobId| {
            awaited.iter().any(|p| p.job == *parent)
                || own(*parent).is_some_and(|p| p.outcome == Some(PromiseOutcome::Completed))
        };
        parents.iter().all(is_covered).then_some(handle).ok_or(UserError::HolderLacksParent { job })
    }

    /// The time at which a step, wait or signal is settled. A real clock advances between two of them.
    pub(super) fn settling_time(&self, s: SessionId, job: JobId) -> Instant {
        let view = self.view(s);
        let entries = self.tables.promises.seen(&view);
        let entries = entries.filter(|row| row.promise.job == job && !row.promise.name.is_empty());
        let times = entries
            .flat_map(|row| [row.settled_at, row.inbox.messages.last().map(|last| last.sent_at)]);
        times.flatten().map(|at| at.after(Span::from_us(1))).fold(self.now, Instant::max)
    }

    pub(crate) fn revise_entry(
        &mut self,
        s: SessionId,
        job: JobId,
        name: &str,
        value: &str,
    ) -> Done<Reply> {
        self.lock(s, Key::Promise(job, name.to_owned()))?;
        let mut row = self.promise(&self.view(s), job, name).unwrap_or_else(|| {
            let mut marker = self.new_promise(s, (job, name), PromiseKind::Sleep, false);
            marker.promise.outcome = Some(PromiseOutcome::TimedOut);
            marker.settled_at = Some(self.settling_time(s, job));
            marker
        });
        row.promise.value = Some(stored(value)?);
        self.put_promise(s, row);
        Ok(Reply::Executed)
    }

    pub(crate) fn forget_steps(
        &mut self,
        s: SessionId,
        job: JobId,
        from: &[String],
    ) -> Done<Reply> {
        let view = self.view(s);
        let entries = self.tables.promises.seen(&view);
        let entries = entries.filter(|row| row.promise.job == job && !row.promise.name.is_empty());
        let mut entries: Vec<_> = entries.cloned().collect();
        for mailbox in entries.iter().filter(|row| row.inbox.last_read.is_some()) {
            self.lock(s, Key::Promise(job, mailbox.promise.name.clone()))?;
        }
        let named = entries.iter().filter(|row| from.contains(&row.promise.name));
        let start = named.filter_map(|row| row.settled_at).min();
        entries
            .retain(|row| row.settled_at.is_none_or(|at| start.is_some_and(|start| at >= start)));
        entries.retain(|row| doubt::cause(&row.promise.name).is_none());
        for row in &entries {
            self.lock(s, Key::Promise(job, row.promise.name.clone()))?;
        }
        for mut row in entries {
            let (by, view) = (self.xid(s), self.view(s));
            self.tables.promises.take(&view, by, |stored| *stored == row);
            if let (PromiseKind::Step, Some(child)) = (row.promise.kind, row.awaited) {
                self.detach(s, job, child);
            }
            if row.promise.kind == PromiseKind::Signal {
                (row.promise.outcome, row.promise.value, row.promise.deadline) = (None, None, None);
                self.put_promise(s, PromiseRow { settled_at: None, sent_at: None, ..row });
            }
        }
        Ok(Reply::Executed)
    }

    fn open_batch(&mut self, s: SessionId, is_strict: bool) -> Handle {
        let id = JobId(self.draw_position().0);
        self.watch_itself(s, id);
        let row = self.new_promise(s, (id, ""), PromiseKind::Batch, true);
        let handle = row.promise.handle.unwrap_or_else(|| unreachable!("it has a secret"));
        self.put_promise(s, PromiseRow { is_strict, ..row });
        handle
    }

    /// A batch's watch on itself is always due.
    pub(super) fn watch_itself(&mut self, s: SessionId, batch: JobId) {
        self.link(s, Link::Watch(Watch::new(batch, None, batch, "")));
        self.link(s, Link::WakeUp(self.number_wake_up(s), vec![batch]));
    }

    /// `Err`: the holder of the job's key.
    fn track_one(
        &mut self,
        s: SessionId,
        tracked: &TrackedJob,
        needs: &[JobId],
        Tracking { key, .. }: &Tracking,
    ) -> Done<Result<Handle, JobId>> {
        let (mark, run_at) = if needs.is_empty() {
            ("true", tracked.run_at)
        } else {
            (r#""after""#, Some(RUN_AT_MAX))
        };
        let payload = Some(with_member(tracked.job.payload.as_deref(), "tracked", mark));
        let job = NewJob { payload, ..tracked.job.clone() };
        let terms = (job.lane, self.body(&job, self.now, None)?);
        let job = match (key, run_at) {
            (Some((key, until, wait_ms)), _) => {
                let keyed = KeyedNewJob { job, run_at, key: Some((*key, *until)) };
                let UniqueEnqueue::Done { jobs, .. } =
                    self.enqueue_unique(s, &[keyed], None, *wait_ms, true)?
                else {
                    panic!("a unique key needs a read committed transaction");
                };
                match jobs[0] {
                    (job, true) => job,
                    (holder, false) => return Ok(Err(holder)),
                }
            }
            (None, Some(at)) => self.defer(s, [(&job, at, None)].into_iter())?[0],
            (None, None) => self.enqueue(s, None, [(&job, None)].into_iter())?[0],
        };
        if let Some((hook, on_cancel)) = &tracked.hook {
            let body = self.body(hook, self.now, None)?;
            self.link(s, Link::Hook { job, on_cancel: *on_cancel, lane: hook.lane, body });
        }
        for on in needs.iter().copied().collect::<std::collections::BTreeSet<_>>() {
            self.link(s, Link::Need { job, on, gates: true, child: None });
        }
        if let Some(first) = needs.iter().min() {
            self.link(s, Link::Watch(Watch::new(job, Some(RunLease(0)), *first, "")));
            self.append_wake_up(s, &[*first]);
        }
        let handle = self.register(s, job, PromiseKind::Job);
        self.put_terms(s, job, terms);
        Ok(Ok(handle))
    }

    pub(crate) fn hold_attempt(&mut self, s: SessionId, receipt: &Receipt) -> Done<Reply> {
        if self.mutation != Mutation::StepUnfenced {
            self.locks.take(s, Key::Fence(receipt.batch), Mode::Share).map_err(Stop::Waits)?;
            self.lock(s, Key::Attempt(receipt.id()))?;
        }
        Ok(Reply::Locked)
    }

    pub(crate) fn write_promise(
        &mut self,
        s: SessionId,
        attempt: &AttemptId,
        entry: &Entry,
    ) -> Done<Result<bool, UserError>> {
        self.read(s, CLAIMS)?;
        let (view, job) = (self.view(s), attempt.receipt.job);
        let open = self.proved(s, &view, &self.closed(&view), &attempt.receipt);
        if open.is_none_or(|(claim, _)| claim.claimed_at != attempt.claimed_at) {
            return Ok(Err(UserError::AttemptEnded));
        }
        let mut awaited = None;
        if let Some(handle) = entry.awaits {
            let Some(row) = self.pin(s, handle)? else {
                return Ok(Err(UserError::UnknownHandle { handle }));
            };
            awaited = Some(row.promise);
        }
        if entry.kind == PromiseKind::Job {
            self.forget_retried_waits(s, job);
        } else if entry.name.ends_with("\thandled") {
            self.hold_failures(s, job)?;
            if self.forget_retried_waits(s, job) {
                return Ok(Err(UserError::FailureRetried));
            }
        }
        let before = self.promise(&self.view(s), job, &entry.name);
        if entry.timeout.is_some() && before.as_ref().is_some_and(|it| it.inbox.last_read.is_some())
        {
            return Ok(Err(UserError::IsMailbox));
        }
        let is_signal = entry.kind == PromiseKind::Signal;
        let mut row = before
            .clone()
            .unwrap_or_else(|| self.new_promise(s, (job, &entry.name), entry.kind, is_signal));
        let promise = &mut row.promise;
        if promise.outcome.is_none() && promise.kind == entry.kind {
            if entry.kind == PromiseKind::Step {
                let verdict = self.verdict(&self.view(s), job, &entry.name);
                (promise.outcome, promise.value) = (
                    Some(PromiseOutcome::Completed),
                    verdict.as_deref().or(entry.value.as_deref()).map(stored).transpose()?,
                );
            } else if let Some(timeout) = entry.timeout {
                let is_over = *promise.deadline.get_or_insert(self.now.after(timeout)) <= self.now;
                let settled = awaited.clone().filter(|p| p.outcome.is_some());
                let (outcome, value) = settled.map_or((None, None), |p| (p.outcome, p.value));
                (promise.outcome, promise.value) =
                    (outcome.or(is_over.then_some(PromiseOutcome::TimedOut)), value);
            }
            row.settled_at = promise.outcome.map(|_| self.settling_time(s, job));
            if before.as_ref() != Some(&row) {
                row.awaited = awaited.as_ref().map(|p| p.job);
            }
        }
        if before.as_ref() != Some(&row) {
            let locked = self.lock(s, Key::Promise(job, entry.name.clone()));
            self.bounded(s, locked)?;
            self.put_promise(s, row);
        }
        if entry.kind == PromiseKind::Job {
            self.store_terms_of(s, &attempt.receipt);
        }
        let is_needed = |on| {
            self.tables
                .links
                .seen(&view)
                .any(|l| matches!(l, Link::Need { job: j, on: o, .. } if (*j, *o) == (job, on)))
        };
        if let Some(on) = awaited.map(|p| p.job).filter(|on| !is_needed(*on)) {
            self.link(s, Link::Need { job, on, gates: false, child: None });
        }
        Ok(Ok(before.is_none()))
    }

    pub(crate) fn write_steps(
        &mut self,
        s: SessionId,
        steps: &[(AttemptId, Entry)],
    ) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        let mut stored = Vec::new();
        for (attempt, entry) in steps {
            let (view, receipt) = (self.view(s), &attempt.receipt);
            let is_carried = !self
                .tables
                .claims
                .seen(&view)
                .any(|c| c.batch == receipt.batch && c.carried.is_none());
            if !is_carried
                && self.hold_attempt(s, receipt).is_ok()
                && self.promise(&view, receipt.job, &entry.name).is_none()
                && self.write_promise(s, attempt, entry)?.is_ok()
            {
                stored.extend(
                    self.promise(&self.view(s), receipt.job, &entry.name).map(|row| row.promise),
                );
            }
        }
        stored.sort();
        Ok(self.promises_read(stored))
    }

    fn is_replaced(&self, row: &PromiseRow, by: RunLease) -> bool {
        let is_later = row.run_lease < by || self.mutation == Mutation::CarriedFailureSettles;
        row.promise.outcome.is_none_or(|outcome| outcome != PromiseOutcome::Completed && is_later)
    }

    pub(crate) fn settle_jobs(&mut self, s: SessionId, settlements: &[Settlement]) -> Done<()> {
        for settlement in settlements {
            self.lock(s, Key::Promise(settlement.job, String::new()))?;
        }
        let mut settlements = Vec::from_iter(settlements);
        settlements.sort_by_key(|settlement| settlement.job);
        let mut tracked = Vec::new();
        let mut cancelled = Vec::new();
        for Settlement { job, run_lease, outcome, value, .. } in settlements {
            let check_at = Some(self.now.after(PROMISES_KEPT_FOR));
            let new = || PromiseRow {
                check_at,
                ..self.new_promise(s, (*job, ""), PromiseKind::Job, false)
            };
            let mut row = self.promise(&self.view(s), *job, "").unwrap_or_else(new);
            if !self.is_replaced(&row, *run_lease) {
                continue;
            }
            (row.promise.outcome, row.promise.value) =
                (Some(*outcome), value.as_deref().map(stored).transpose()?);
            if row.is_strict && *outcome == PromiseOutcome::Completed {
                self.judge_batch(s, &mut row);
            }
            tracked.extend(row.promise.handle.map(Handle::id));
            cancelled.extend((*outcome == PromiseOutcome::Cancelled).then_some(*job));
            let (run_lease, settled_at) = (*run_lease, Some(self.now));
            let has_fired = self.fire_hook(s, *job, *outcome, value.as_deref())?;
            let has_run_hook = (*outcome != PromiseOutcome::Completed).then_some(has_fired);
            self.put_promise(
                s,
                PromiseRow { run_lease, settled_at, earlier: None, has_run_hook, ..row },
            );
        }
        self.lock_child_batches(s, &cancelled)?;
        self.cancel_children(s, &cancelled);
        if !tracked.is_empty() {
            self.link(s, Link::WakeUp(self.number_wake_up(s), tracked));
        }
        Ok(())
    }

    /// Returns whether the outcome has enqueued a hook.
    fn fire_hook(
        &mut self,
        s: SessionId,
        parent: JobId,
        outcome: PromiseOutcome,
        error: Option<&str>,
    ) -> Done<bool> {
        let is_due = |link: &Link| {
            matches!(link, Link::Hook { job, on_cancel, .. } if *job == parent
                && (outcome == PromiseOutcome::Failed || *on_cancel && outcome == PromiseOutcome::Cancelled))
        };
        let (by, view) = (self.xid(s), self.view(s));
        let due = if self.mutation == Mutation::HookKept {
            Vec::from_iter(self.tables.links.one(&view, is_due))
        } else {
            self.tables.links.take(&view, by, is_due)
        };
        let has_fired = !due.is_empty();
        for link in due {
            let Link::Hook { lane, body, .. } = link else { continue };
            let of = format!(
                r#"{{"job":{parent},"state":"{outcome}","error":{}}}"#,
                error.unwrap_or("null")
            );
            let payload = Some(with_member(body.payload.as_deref(), "hook_of", &of));
            let kind =
                awa_core::Kind::existing(&body.kind).unwrap_or_else(|error| panic!("{error}"));
            let hook = NewJob {
                lane,
                kind,
                args: body.args.clone(),
                max_attempts: body.max_attempts,
                payload,
            };
            let id = self.defer(s, [(&hook, self.now, None)].into_iter())?[0];
            self.link(s, Link::Watch(Watch::new(id, Some(RunLease(0)), parent, "")));
        }
        Ok(has_fired)
    }

    pub(crate) fn find_hooked(&self, s: SessionId, jobs: &[JobId]) -> Reply {
        let view = self.view(s);
        let rows = self.tables.promises.seen(&view).filter(
            |PromiseRow { promise, has_run_hook, .. }| {
                jobs.contains(&promise.job)
                    && promise.kind == PromiseKind::Job
                    && super::repair::is_failure(promise.outcome)
                    && *has_run_hook != Some(false)
            },
        );
        let mut jobs = Vec::from_iter(rows.map(|row| row.promise.job));
        jobs.sort();
        Reply::JobsFound(jobs)
    }

    /// The trigger on `done_entries`.
    pub(crate) fn settle_ended(&mut self, s: SessionId, done: &DoneRow) -> Done<()> {
        let outcome = match done.state {
            JobState::Failed => PromiseOutcome::Failed,
            JobState::Cancelled => PromiseOutcome::Cancelled,
            _ => return Ok(()),
        };
        let row = self.promise(&self.view(s), done.job, "");
        let may_have_children = outcome == PromiseOutcome::Cancelled && done.run_lease.0 > 0;
        if row.is_none_or(|row| {
            row.promise.handle.is_none() && !may_have_children
                || !self.is_replaced(&row, done.run_lease)
        }) {
            return Ok(());
        }
        let payload = done.body.as_ref().map_or(&done.payload, |body| &body.payload);
        let error = payload.as_deref().and_then(json::last_error).map(|error| json::quoted(&error));
        let mut settlement = Settlement::completed(done.job, done.run_lease, error);
        settlement.outcome = outcome;
        self.settle_jobs(s, &[settlement])?;
        self.keep_doubt(s, done.job, payload.as_deref());
        self.store_terms_of_ended(s, done);
        self.keep_body(s, done);
        Ok(())
    }

    pub(crate) fn cancel_batch(&mut self, s: SessionId, batch: Handle, grace: Span) -> Done<Reply> {
        let mut settlement = Settlement::completed(batch.id(), RunLease(1), None);
        settlement.outcome = PromiseOutcome::Cancelled;
        self.settle_jobs(s, &[settlement])?;
        let outcome =
            self.promise(&self.view(s), batch.id(), "").and_then(|row| row.promise.outcome);
        if outcome == Some(PromiseOutcome::Completed) {
            return Ok(Reply::BatchCancelled { members: 0 });
        }
        let members = self.parents(&self.view(s), batch.id());
        let open = members.iter().filter(|p| p.outcome != Some(PromiseOutcome::Completed));
        self.pass_on(s, &Vec::from_iter(open.map(|member| (member.job, Asked::Cancel { grace }))));
        Ok(Reply::BatchCancelled {
            members: members.iter().filter(|p| p.outcome.is_none()).count() as i64,
        })
    }

    /// The registrations at the other end of the gating needs that `end` selects, by id.
    pub(super) fn related(
        &self,
        view: &View,
        end: impl Fn(JobId, JobId) -> Option<JobId>,
    ) -> Vec<PromiseRow> {
        let ends = self.tables.links.seen(view).filter_map(|link| match link {
            Link::Need { job, on, gates: true, .. } => end(*job, *on),
            _ => None,
        });
        ends.filter_map(|job| self.promise(view, job, "")).collect()
    }

    pub(crate) fn parents(&self, view: &View, of: JobId) -> Vec<Promise> {
        let parents = self.related(view, |job, on| (job == of).then_some(on));
        parents.into_iter().map(|row| row.promise).collect()
    }

    /// A member that is being retried is pending, unless the batch has finished.
    fn members(&self, view: &View, batch: JobId) -> Vec<Promise> {
        let is_over =
            self.promise(view, batch, "").is_some_and(|row| row.promise.outcome.is_some());
        let members = self.related(view, |job, on| (job == batch).then_some(on));
        members.into_iter().map(|row| if is_over { reported(&row) } else { row.promise }).collect()
    }

    pub(super) fn promises_read(&self, promises: impl IntoIterator<Item = Promise>) -> Reply {
        let promises: Vec<_> = promises.into_iter().collect();
        let now: Option<Instant> = (!promises.is_empty()).then_some(self.now);
        Reply::PromisesRead { now, promises }
    }

    pub(crate) fn read_handles(&self, s: SessionId, handles: &[Handle]) -> Reply {
        let view = self.view(s);
        let is_named = |row: &&PromiseRow| row.promise.handle.is_some_and(|h| handles.contains(&h));
        self.promises_read(self.tables.promises.seen(&view).filter(is_named).map(reported))
    }

    pub(crate) fn read_members(
        &self,
        s: SessionId,
        batch: Handle,
        after: JobId,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let members = self.named_by(&view, batch).map(|_| self.members(&view, batch.id()));
        self.promises_read(
            members.into_iter().flatten().filter(|p| p.job > after).take(limit as usize),
        )
    }

    pub(crate) fn count_members(&self, s: SessionId, batch: Handle) -> Reply {
        let members = self.members(&self.view(s), batch.id());
        let count = |outcome| members.iter().filter(|p| p.outcome == outcome).count() as i64;
        let mut progress = BatchProgress::default();
        (progress.pending, progress.completed) =
            (count(None), count(Some(PromiseOutcome::Completed)));
        progress.failed = count(Some(PromiseOutcome::Failed));
        progress.cancelled = count(Some(PromiseOutcome::Cancelled));
        Reply::MembersCounted(progress)
    }

    pub(crate) fn read_journal(&self, s: SessionId, job: JobId, name: Option<&str>) -> Reply {
        let view = self.view(s);
        let all = self.tables.promises.seen(&view).filter(|row| row.promise.job == job);
        match name {
            Some(name) => {
                self.promises_read(all.map(|row| &row.promise).filter(|p| p.name == name).cloned())
            }
            None => self.promises_read(all.map(|row| {
                let mut promise = reported(row);
                promise.settled_at = row.settled_at;
                promise
            })),
        }
    }

    pub(crate) fn read_waits(&self, s: SessionId, job: JobId) -> Reply {
        let view = self.view(s);
        let kinds = [PromiseKind::Signal, PromiseKind::Sleep, PromiseKind::Wait];
        let waits =
            self.entries(&view, job).into_iter().filter(|row| kinds.contains(&row.promise.kind));
        self.promises_read(waits.map(|row| {
            let mut wait = row.promise;
            let finished_at = row.awaited.and_then(|job| self.promise(&view, job, "")?.settled_at);
            let event = [finished_at, row.sent_at, row.settled_at].into_iter().flatten().min();
            wait.settled_at = if wait.outcome == Some(PromiseOutcome::TimedOut) {
                wait.deadline
            } else {
                event.or(wait.deadline.filter(|at| *at <= self.now))
            };
            (wait.job, wait.handle, wait.value) = (row.awaited.unwrap_or(job), None, None);
            wait
        }))
    }

    pub(crate) fn read_related(&self, s: SessionId, of: JobId, parents: bool, limit: i64) -> Reply {
        let view = self.view(s);
        let mut all = if parents {
            self.parents(&view, of)
        } else {
            let dependants = self.related(&view, |job, on| (on == of).then_some(job));
            dependants.into_iter().map(|row| row.promise).collect()
        };
        all.truncate(limit as usize);
        all.iter_mut().for_each(|promise| promise.value = None);
        self.promises_read(all)
    }

    pub(crate) fn read_awaited(&self, s: SessionId, job: JobId) -> Reply {
        let view = self.view(s);
        let watch = self
            .tables
            .deferred
            .one(&view, |d| d.job == job)
            .and_then(|d| self.suspension(&view, &d));
        self.promises_read(
            watch.and_then(|w| self.promise(&view, w.on_job, &w.on_name)).map(|row| row.promise),
        )
    }
}
