//! Steps of operators: locate, cancel, retry, discard, hide, load, list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::limits::ATTEMPTS_MAX;
use awa_core::{
    Attempt, ContentFilter, Instant, JobFilter, JobId, JobRow, JobState, LaneId, LaneSeq,
    ListFilter, ReadyRef, Reply, Ring, Segment, Slot, TerminalFilter, TerminalRef, Unreadable,
    UnreadableJob, Window,
};

use crate::job::{Found, PLACES, hydrate};
use crate::json::{
    last_detail, last_error, printed, with_error, with_progress, with_retry, without_expiry,
};
use crate::lock::{Key, Mode, Rel, SessionId};
use crate::rows::{Body, Done as DoneRow, Evidence, Ready, Saved, Tombstone};
use crate::table::{Ranges, View};
use crate::{Done, Mutation, World};

/// Whether a job fits the conditions, but for that on its queue.
pub(super) fn fits(jobs: &JobFilter, kind: &str, at: Instant, payload: Option<&str>) -> bool {
    let texts = || [last_error, last_detail].into_iter().filter_map(|read| read(payload?));
    let JobFilter { queue: _, kind: wanted, error, since, until } = jobs;
    wanted.as_ref().is_none_or(|wanted| wanted.as_str() == kind)
        && error.as_ref().is_none_or(|text| texts().any(|error| error.contains(text)))
        && since.is_none_or(|since| at >= since)
        && until.is_none_or(|until| at <= until)
}

impl World {
    pub(super) fn found(
        &mut self,
        s: SessionId,
        fits: impl Fn(&Found) -> bool,
    ) -> Done<Vec<Found>> {
        self.read(s, PLACES)?;
        Ok(self.places(&self.view(s)).into_iter().filter(fits).collect())
    }

    fn found_job(&mut self, s: SessionId, job: JobId) -> Done<Vec<Found>> {
        self.read(s, PLACES)?;
        Ok(self.places_of(&self.view(s), &|other| other == job))
    }

    pub(crate) fn locate(&mut self, s: SessionId, job: JobId) -> Done<Reply> {
        let found = self.found_job(s, job)?;
        Ok(Reply::Located(found.first().map(|f| f.at)))
    }

    pub(crate) fn locate_ready(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let waits = |r: &&Ready| jobs.contains(&r.job) && !self.spent(&view, r.lane).has(r.seq.0);
        let place = |r: &Ready| ReadyRef { slot: r.at.slot, lane: r.lane, lane_seq: r.seq };
        let mut places: Vec<_> = self.tables.ready.seen(&view).filter(waits).map(place).collect();
        places.sort_by_key(|at| (at.lane, at.lane_seq));
        Ok(Reply::ReadyLocated(places))
    }

    pub(crate) fn load(&mut self, s: SessionId, job: JobId) -> Done<Reply> {
        let found = self.found_job(s, job)?;
        let Some(first) = found.into_iter().next() else { return Ok(Reply::JobLoaded(None)) };
        Ok(match first.row {
            Some(mut row) => {
                if row.state == JobState::Running {
                    let view = self.view(s);
                    let of = |p: &Saved| (p.job, p.run_lease) == (job, row.run_lease);
                    if let Some(progress) = self.tables.saved.one(&view, of) {
                        row.payload = Some(with_progress(row.payload.as_deref(), &progress.value));
                    }
                }
                Reply::JobLoaded(Some(row))
            }
            None => Reply::BodyMissing { job },
        })
    }

    pub(crate) fn list(&mut self, s: SessionId, filter: &ListFilter) -> Done<Reply> {
        let head = |(row, _)| JobRow { args: None, payload: None, ..row };
        let page = self.page(s, filter, &[], &ContentFilter::default(), filter.limit.into())?;
        Ok(Reply::JobsListed(page.into_iter().map(|listed| listed.map(head)).collect()))
    }

    /// Up to `limit` whole jobs, and whether each carries a unique key.
    pub(crate) fn page(
        &mut self,
        s: SessionId,
        filter: &ListFilter,
        also: &[JobState],
        content: &ContentFilter,
        limit: usize,
    ) -> Done<Vec<Result<(JobRow, bool), UnreadableJob>>> {
        let (low, high) = filter.bounds();
        let between = |f: &Found| low < f.job && f.job < high;
        let newest = filter.key.map_or_else(Vec::new, |key| self.newest_of_key(&self.view(s), key));
        let has_key =
            |f: &Found| filter.key.is_none() || f.key == filter.key || newest.contains(&f.job);
        let in_states = |f: &Found| f.state == filter.state || also.contains(&f.state);
        let mut found = self.found(s, |f| in_states(f) && between(f) && has_key(f))?;
        found.sort_by_key(|f| f.job);
        if !filter.oldest_first {
            found.reverse();
        }
        let (mut page, view) = (Vec::new(), self.view(s));
        for f in found {
            if page.len() == limit {
                break;
            }
            // Rows without a body are planted by tests, which list them regardless of queue and kind.
            let Some(mut row) = f.row else {
                page.push(Err(UnreadableJob { job: f.job, why: Unreadable::BodyMissing }));
                continue;
            };
            let queue = filter.jobs.queue.as_ref().is_none_or(|q| q.as_str() == row.queue);
            let at = row.finalized_at.unwrap_or(row.created_at);
            if queue
                && fits(&filter.jobs, &row.kind, at, row.payload.as_deref())
                && self.fits_content(&view, (&filter.jobs, content), &row, f.key)
            {
                row.last_error = row.payload.as_deref().and_then(last_detail).or(row.last_error);
                page.push(Ok((row, f.key.is_some())));
            }
        }
        Ok(page)
    }

    pub(crate) fn tombstone(
        &mut self,
        s: SessionId,
        slot: Slot,
        lane: LaneId,
        positions: &[LaneSeq],
    ) -> Done<Reply> {
        self.hold(s, &[Rel::Ready, Rel::Evidence], slot, Mode::AccessShare)?;
        let view = self.view(s);
        let spent = self.spent(&view, lane);
        let is_named =
            |r: &&Ready| (r.at.slot, r.lane) == (slot, lane) && positions.contains(&r.seq);
        let named = self.tables.ready.seen(&view).filter(is_named);
        let rows: Vec<Ready> = named.filter(|r| !spent.has(r.seq.0)).cloned().collect();
        let mut ended = Vec::new();
        for row in &rows {
            ended.push(self.end_unclaimed(s, row.clone(), JobState::Cancelled)?);
        }
        self.spend(s, &rows);
        ended.sort();
        Ok(Reply::Moved(ended))
    }

    /// Spends the positions of rows without an attempt: a tombstone for each, and a row of evidence for each segment and lane.
    pub(crate) fn spend(&mut self, s: SessionId, rows: &[Ready]) {
        self.spend_to(s, rows, LaneSeq(0));
    }

    /// Also records that their lanes are spent up to `spent_to`.
    pub(crate) fn spend_to(&mut self, s: SessionId, rows: &[Ready], spent_to: LaneSeq) {
        let mut spent = BTreeMap::<(Segment, LaneId), Vec<(i64, i64)>>::new();
        for &Ready { at, lane, seq, job, .. } in rows {
            let by = self.xid(s);
            self.tables.tombstones.insert(by, Tombstone { at, lane, seq, job });
            spent.entry((at, lane)).or_default().push((seq.0, seq.0 + 1));
        }
        for ((at, lane), positions) in spent {
            let (by, ranges) = (self.xid(s), Ranges::of(positions));
            self.tables
                .evidence
                .insert(by, Evidence { at, lane, n: 0, batch: None, ranges, spent_to });
        }
    }

    /// Fails those of the lane's next jobs whose attempts can't be counted any more.
    pub(crate) fn fail_unclaimable(
        &mut self,
        s: SessionId,
        lane: LaneId,
        limit: u16,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let next = self.unclaimed(&view, lane, &Window::default()).into_iter();
        let next = next.take(limit.into()).filter(|r| r.attempt.0 == ATTEMPTS_MAX);
        let unclaimable: Vec<Ready> = next.cloned().collect();
        for row in &unclaimable {
            self.halt_key_of_unclaimed(s, row);
        }
        let mut ended = Vec::new();
        for row in unclaimable {
            let why = "the job can't be claimed: smallint out of range";
            let payload =
                with_error(row.body.payload.as_deref(), row.attempt, (None, self.now), why, None);
            let body = Arc::new(Body { payload: Some(payload), ..(*row.body).clone() });
            ended.push(self.end_unclaimed(s, Ready { body, ..row.clone() }, JobState::Failed)?);
            self.spend(s, &[row]);
        }
        Ok(Reply::Moved(ended))
    }

    /// Writes the wide row of history of a job that ends without an attempt, and takes the locks that [`World::spend`] needs.
    fn end_unclaimed(
        &mut self,
        s: SessionId,
        row: Ready,
        state: JobState,
    ) -> Done<(JobId, LaneId)> {
        let (at, lane, seq, job) = (row.at, row.lane, row.seq, row.job);
        let history = self.history_of(&self.view(s), (at, lane), state == JobState::Failed);
        self.write(s, &[Rel::Tombstones, Rel::Evidence], at.slot)?;
        self.write(s, &[Rel::Done, Rel::Deltas], history.slot)?;
        self.lock(s, Key::Terminal(lane, seq))?;
        self.put_done(
            s,
            DoneRow {
                attempt: row.attempt,
                run_lease: row.run_lease,
                kind: row.body.kind.clone(),
                body: Some(row.body),
                ..DoneRow::new((history, lane, seq), (state, self.now), job)
            },
        )?;
        Ok((job, lane))
    }

    /// A `dependant` comes with its error and its position, and counts as due now.
    pub(crate) fn cancel_deferred(
        &mut self,
        s: SessionId,
        job: JobId,
        dependant: Option<(&str, LaneSeq)>,
    ) -> Done<Reply> {
        self.lock(s, Key::Deferred(job))?;
        let view = self.view(s);
        let at = self.open(&self.view(s), Ring::Queue);
        if !self.tables.deferred.seen(&view).any(|d| d.job == job) {
            return Ok(Reply::Moved(Vec::new()));
        }
        self.write(s, &[Rel::Done, Rel::Deltas], at.slot)?;
        let by = self.xid(s);
        let mut moved = Vec::new();
        for d in self.tables.deferred.take(&view, by, |d| d.job == job) {
            let seq = dependant.map_or_else(|| self.draw_position(), |(_, seq)| seq);
            let mut body = Body { run_at: d.due_at(), ..(*d.body).clone() };
            if let Some((error, _)) = dependant {
                let payload =
                    with_error(body.payload.as_deref(), d.attempt, (None, self.now), error, None);
                (body.payload, body.run_at) = (Some(payload), self.now);
            }
            self.put_done(
                s,
                DoneRow {
                    attempt: d.attempt,
                    run_lease: d.run_lease,
                    attempted_at: d.attempted_at,
                    kind: body.kind.clone(),
                    body: Some(Arc::new(body)),
                    ..DoneRow::new((at, d.lane, seq), (JobState::Cancelled, self.now), job)
                },
            )?;
            moved.push((job, d.lane));
        }
        Ok(Reply::Moved(moved))
    }

    pub(crate) fn match_terminal(
        &mut self,
        s: SessionId,
        filter: &TerminalFilter,
        after: Option<JobId>,
        limit: i64,
    ) -> Done<Reply> {
        self.match_rows(s, filter, limit, |d| after.is_none_or(|after| d.job > after))
    }

    pub(crate) fn match_ended(
        &mut self,
        s: SessionId,
        jobs: &[JobId],
        until: Option<Instant>,
    ) -> Done<Reply> {
        let named = TerminalFilter::Jobs(jobs.to_vec());
        self.match_rows(s, &named, i64::MAX, |d| until.is_none_or(|until| d.finalized_at <= until))
    }

    pub(crate) fn match_rows(
        &mut self,
        s: SessionId,
        filter: &TerminalFilter,
        limit: i64,
        is_wanted: impl Fn(&DoneRow) -> bool,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Done])?;
        let view = self.view(s);
        let all = JobFilter::default();
        let (state, jobs) = match filter {
            TerminalFilter::Jobs(_) => (None, &all),
            TerminalFilter::Failed(jobs) => (Some(JobState::Failed), jobs),
            TerminalFilter::Cancelled(jobs) => (Some(JobState::Cancelled), jobs),
        };
        let of_queue =
            |d: &DoneRow, queue| self.lanes_of(&view, queue).iter().any(|l| l.lane == d.lane);
        let fits = |d: &DoneRow| {
            let stored =
                d.payload.as_deref().or(d.body.as_ref().and_then(|body| body.payload.as_deref()));
            state.map_or(d.state != JobState::Completed, |state| d.state == state)
                && filter.names().is_none_or(|names| names.contains(&d.job))
                && jobs.queue.as_ref().is_none_or(|queue| of_queue(d, queue))
                && fits(jobs, &d.kind, d.finalized_at, stored)
        };
        let rows = self.tables.done.seen(&view).filter(|d| fits(d) && is_wanted(d));
        let named = |d: &DoneRow| TerminalRef { job: d.job, lane: d.lane, lane_seq: d.seq };
        let mut matched: Vec<TerminalRef> = rows.map(named).collect();
        matched.sort();
        matched.truncate(limit.max(0) as usize);
        Ok(Reply::Matched(matched))
    }

    /// Removes those of these rows that `fits` accepts from retryable history, even if they were
    /// moved, and writes their negative deltas. By job, ascending.
    pub(crate) fn take_terminal(
        &mut self,
        s: SessionId,
        rows: &[TerminalRef],
        fits: impl Fn(&World, &View, &DoneRow) -> bool,
    ) -> Done<Vec<DoneRow>> {
        self.read(s, &[Rel::Done, Rel::Ready])?;
        let mut named: Vec<TerminalRef> = rows.to_vec();
        named.sort();
        named.dedup();
        for row in &named {
            self.lock(s, Key::Terminal(row.lane, row.lane_seq))?;
        }
        let view = self.view(s);
        let key = |d: &DoneRow| TerminalRef { job: d.job, lane: d.lane, lane_seq: d.seq };
        let done = self.tables.done.seen(&view).filter(|d| named.binary_search(&key(d)).is_ok());
        let mut found: Vec<DoneRow> = done.filter(|d| fits(self, &view, d)).cloned().collect();
        found.sort_by_key(key);
        for d in &found {
            self.write(s, &[Rel::Done, Rel::Deltas], d.at.slot)?;
        }
        Ok(found)
    }

    pub(crate) fn forget(&mut self, s: SessionId, d: &DoneRow) {
        self.remove_done(s, d);
        self.forget_body(s, d.job);
    }

    pub(crate) fn remove_done(&mut self, s: SessionId, d: &DoneRow) {
        let (by, view) = (self.xid(s), self.view(s));
        self.tables.done.take(&view, by, |row| row == d);
        self.delta(by, d, -1);
        if self.mutation == Mutation::RemovalReopensReceipt {
            self.tables.closures.take(&view, by, |c| c.ready == d.at);
        }
    }

    /// Retries jobs. Their errors stay: they are part of a job's history, and bounded (H20).
    /// `keyed` selects those with or those without unique keys; `None` selects both.
    pub(crate) fn retry_terminal(
        &mut self,
        s: SessionId,
        rows: &[TerminalRef],
        args: Option<&str>,
        keyed: Option<bool>,
    ) -> Done<Reply> {
        let at = self.open(&self.view(s), Ring::Queue);
        let fits = |w: &World, v: &View, d: &DoneRow| {
            hydrate(&w.bodies(v), d)
                .is_some_and(|body| keyed.is_none_or(|keyed| body.key.is_some() == keyed))
        };
        let found = self.take_terminal(s, rows, fits)?;
        if !found.is_empty() {
            self.write(s, &[Rel::Ready], at.slot)?;
        }
        let mut moved = Vec::new();
        for d in found {
            let Some(body) = hydrate(&self.bodies(&self.view(s)), &d) else { continue };
            if self.mutation != Mutation::RetryKeepsFailure {
                self.forget(s, &d);
            }
            let (by, seq) = (self.xid(s), self.draw_position());
            if self.mutation == Mutation::RetryDeletesReady {
                let view = self.view(s);
                self.tables.ready.take(&view, by, |r| (r.lane, r.seq) == (d.lane, d.seq));
            }
            let has_new_args = args.is_some();
            let args = args.map_or_else(|| body.args.clone(), printed);
            let payload = if d.state == JobState::Failed {
                body.payload.clone()
            } else {
                Some(with_retry(body.payload.as_deref(), self.now))
            };
            let payload = payload.as_deref().map(without_expiry);
            let body = Arc::new(Body { run_at: self.now, args, payload, ..(*body).clone() });
            if has_new_args {
                self.put_terms(s, d.job, (d.lane, Arc::clone(&body)));
            }
            let key = body.key;
            let (lane, job, attempt, run_lease) = (d.lane, d.job, Attempt(0), d.run_lease);
            self.append_row(
                by,
                Ready { lane, seq, at, job, attempt, run_lease, rejoins: true, body },
            );
            if let Some(key) = key {
                self.hold_again(s, key, (d.job, d.lane));
            }
            moved.push((d.job, d.lane));
        }
        self.reopen_jobs(s, moved.iter().map(|(job, _)| *job))?;
        Ok(Reply::Moved(moved))
    }

    pub(crate) fn discard_terminal(&mut self, s: SessionId, rows: &[TerminalRef]) -> Done<Reply> {
        let found = self.take_terminal(s, rows, |_, _, _| true)?;
        for done in &found {
            self.forget(s, done);
        }
        let has_failed = |d: &&DoneRow| d.run_lease.0 > i64::from(d.state == JobState::Completed);
        let failed_kinds = found.iter().filter(has_failed).map(|d| d.kind.clone()).collect();
        self.scrub_deleted(s, found.iter().map(|d| d.job).collect(), failed_kinds)?;
        self.txn(s).deleted += found.len() as i64;
        Ok(Reply::Moved(found.iter().map(|d| (d.job, d.lane)).collect()))
    }

    pub(crate) fn hide(
        &mut self,
        s: SessionId,
        slot: Slot,
        positions: &[(LaneId, LaneSeq)],
    ) -> Done<Reply> {
        self.hold(s, &[Rel::Compact], slot, Mode::AccessShare)?;
        self.write(s, &[Rel::Hidden], slot)?;
        let positions = BTreeSet::from_iter(positions.iter().copied());
        positions.iter().try_for_each(|&(lane, seq)| self.lock(s, Key::Terminal(lane, seq)))?;
        let view = self.view(s);
        let mut tombstones = Vec::new();
        for batch in self.tables.compact.seen(&view).filter(|batch| batch.at.slot == slot) {
            let asked =
                batch.jobs.iter().filter(|(it, _)| positions.contains(&(batch.lane, it.seq)));
            tombstones.extend(asked.map(|(it, _)| Tombstone {
                at: batch.at,
                lane: batch.lane,
                seq: it.seq,
                job: it.job,
            }));
        }
        tombstones.retain(|new| !self.tables.hidden.seen(&view).any(|old| old == new));
        let mut hidden = Vec::from_iter(tombstones.iter().map(|it| (it.job, it.lane)));
        hidden.sort();
        for tombstone in tombstones {
            let by = self.xid(s);
            self.tables.hidden.insert(by, tombstone);
        }
        self.scrub_deleted(s, hidden.iter().map(|(job, _)| *job).collect(), BTreeSet::new())?;
        self.txn(s).deleted += hidden.len() as i64;
        Ok(Reply::Moved(hidden))
    }
}
