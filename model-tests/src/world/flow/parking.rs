//! Moves the jobs of limited queues between their lanes and their lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_core::flow::{
    Arrival, Arrivals, Limits, PAGE, PARKED_AT, Placement, Served, ServedJob, Take,
};
use awa_core::limits::{ATTEMPTS_MAX, NAME_BYTES_MAX};
use awa_core::{
    BatchId, Instant, JobId, JobState, LaneId, LaneSeq, QueueName, ReadyRef, Reply, Ring, Span,
    Window, WorkerId,
};

use super::sha256::sha256;
use crate::world::json::member_text;
use crate::world::lane::{claimed_job, taken};
use crate::world::lock::{Key, Rel, SessionId};
use crate::world::rows::{Body, Claim, Deferred, Evidence, Parked, Ready};
use crate::world::table::{Ranges, View};
use crate::world::{Done, Mutation, World};

/// A job's group and ordering key. A long value is replaced by its digest.
pub(in crate::world) fn keys_of(args: &str, limits: &Limits) -> (String, Option<String>) {
    let key = |arg: Option<&str>| {
        let value = member_text(args, arg?)?;
        Some(if value.len() > NAME_BYTES_MAX {
            format!("sha256:{}", sha256(&value))
        } else {
            value
        })
    };
    (key(limits.group_arg()).unwrap_or_default(), key(limits.order_arg()))
}

fn place(queue: &QueueName, due_at: Instant, job: &Placement) -> Option<Arc<Parked>> {
    let Placement { arrival: Arrival { group, order, .. }, priority, number, .. } = job.clone();
    Some(Arc::new(Parked { queue: queue.clone(), group, order, priority, number, due_at }))
}

impl World {
    pub(in crate::world) fn parked<'a>(
        &'a self,
        view: &'a View,
        queue: &'a QueueName,
    ) -> impl Iterator<Item = (&'a Deferred, &'a Parked)> {
        let parked =
            self.tables.deferred.seen(view).filter_map(|d| Some((d, d.parked.as_deref()?)));
        parked.filter(move |(_, at)| at.queue == *queue)
    }

    /// Whether a mutant passes over a job that another session is deleting.
    pub(in crate::world) fn skips(&self, s: SessionId, job: JobId) -> bool {
        self.mutation == Mutation::LockedJobSkipped
            && self.locks.held_by_other(s, &Key::Deferred(job))
    }

    pub(in crate::world) fn find_arrivals(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        window: &Window,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let (lanes, settings) = (self.lane_ids(&view, queue), self.settings(&view, queue));
        let keys = settings.and_then(|settings| Some((settings.epoch, settings.limits?)));
        let (mut jobs, mut unreadable) = (Vec::new(), None);
        if let Some((_, limits)) = &keys {
            let mut rows: Vec<_> =
                lanes.iter().flat_map(|lane| self.unclaimed(&view, *lane, window)).collect();
            if self.mutation != Mutation::LanesNotMerged {
                rows.sort_by_key(|row| row.seq);
            }
            rows.truncate(PAGE as usize);
            unreadable =
                rows.iter().filter(|row| row.attempt.0 == ATTEMPTS_MAX).map(|row| row.lane).min();
            for row in rows {
                let (at, (group, order)) = (
                    ReadyRef { slot: row.at.slot, lane: row.lane, lane_seq: row.seq },
                    keys_of(&row.body.args, limits),
                );
                jobs.push(Arrival::new(row.job, row.lane, Some(at), group, order));
            }
        }
        let (epoch, bounded) = (keys.map(|(epoch, _)| epoch), jobs.len() as i64 == PAGE);
        Ok(Reply::ArrivalsFound(Arrivals::new(
            view.snapshot,
            lanes.len() as i64,
            epoch,
            bounded,
            unreadable,
            jobs,
        )))
    }

    pub(in crate::world) fn find_parked(
        &self,
        s: SessionId,
        queue: &QueueName,
        keys: &Limits,
        after: JobId,
    ) -> Reply {
        let view = self.view(s);
        let jobs =
            self.parked(&view, queue).filter(|(d, _)| d.job > after).take(PAGE as usize).map(
                |(d, _)| {
                    let (group, order) = keys_of(&d.body.args, keys);
                    Arrival::new(d.job, d.lane, None, group, order)
                },
            );
        Reply::ParkedFound(jobs.collect())
    }

    pub(in crate::world) fn park_jobs(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        jobs: &[Placement],
        spent_to: LaneSeq,
    ) -> Done<Reply> {
        let view = self.view(s);
        let asked: BTreeMap<_, _> = jobs
            .iter()
            .filter_map(|job| Some(((job.arrival.lane, job.arrival.position?.lane_seq), job)))
            .collect();
        let rows: Vec<Ready> = self
            .tables
            .ready
            .seen(&view)
            .filter(|row| asked.contains_key(&(row.lane, row.seq)))
            .cloned()
            .collect();
        for row in &rows {
            self.write(s, &[Rel::Tombstones, Rel::Evidence], row.at.slot)?;
        }
        self.spend_to(s, &rows, spent_to);
        for Ready { lane, seq, job, attempt, run_lease, body, .. } in rows.iter().cloned() {
            let (by, parked) = (self.xid(s), place(queue, body.run_at, asked[&(lane, seq)]));
            let (run_at, state, attempted_at) = (PARKED_AT, JobState::Scheduled, None);
            let row = Deferred {
                run_at,
                job,
                lane,
                state,
                attempt,
                run_lease,
                attempted_at,
                body,
                parked,
            };
            self.tables.deferred.insert(by, row);
        }
        Ok(Reply::JobsParked { jobs: rows.len() as i64 })
    }

    /// Deletes those of the jobs that are parked, and returns them by arrival. It waits before it deletes any.
    fn unpark(&mut self, s: SessionId, mut jobs: Vec<JobId>) -> Done<Vec<(Deferred, Arc<Parked>)>> {
        let view = self.view(s);
        jobs.sort_unstable();
        let is_asked = |d: &Deferred| d.parked.is_some() && jobs.binary_search(&d.job).is_ok();
        let found: Vec<_> =
            self.tables.deferred.seen(&view).filter(|d| is_asked(d)).map(|d| d.job).collect();
        found.iter().try_for_each(|job| self.lock(s, Key::Deferred(*job)))?;
        if found.is_empty() {
            return Ok(Vec::new());
        }
        let by = self.xid(s);
        let rows = self.tables.deferred.take(&view, by, is_asked).into_iter();
        let mut rows: Vec<_> = rows.filter_map(|d| d.parked.clone().map(|at| (d, at))).collect();
        rows.sort_by_key(|(_, at)| at.number);
        Ok(rows)
    }

    pub(in crate::world) fn repark_jobs(
        &mut self,
        s: SessionId,
        jobs: &[Placement],
    ) -> Done<Reply> {
        let asked: BTreeMap<_, _> = jobs.iter().map(|job| (job.arrival.job, job)).collect();
        let rows = self.unpark(s, asked.keys().copied().collect())?;
        let jobs = rows.len() as i64;
        for (d, at) in rows {
            let (by, parked) = (self.xid(s), place(&at.queue, at.due_at, asked[&d.job]));
            self.tables.deferred.insert(by, Deferred { parked, ..d });
        }
        Ok(Reply::JobsParked { jobs })
    }

    /// Appends a job that was parked to a lane, and returns its row.
    fn append_unparked(&mut self, s: SessionId, d: &Deferred, lane: LaneId) -> Ready {
        let (by, at, seq) =
            (self.xid(s), self.open(&self.view(s), Ring::Queue), self.draw_position());
        let body = Arc::new(Body { run_at: d.due_at(), ..(*d.body).clone() });
        self.append(by, at, (lane, seq), (d.attempt, d.run_lease), d.job, Arc::clone(&body));
        Ready { lane, seq, at, job: d.job, attempt: d.attempt, run_lease: d.run_lease, body }
    }

    pub(in crate::world) fn move_parked(
        &mut self,
        s: SessionId,
        jobs: &[(JobId, LaneId)],
    ) -> Done<Reply> {
        let view = self.view(s);
        self.write(s, &[Rel::Ready], self.open(&view, Ring::Queue).slot)?;
        let stays = |(job, lane): &(JobId, LaneId)| {
            self.tables
                .deferred
                .seen(&view)
                .any(|d| (d.job, d.lane) == (*job, *lane) && d.parked.is_some())
        };
        let (mut moved, others): (Vec<_>, Vec<_>) = jobs.iter().copied().partition(stays);
        let others = BTreeMap::from_iter(others);
        for (d, at) in self.unpark(s, others.keys().copied().collect())? {
            let (by, lane) = (self.xid(s), others[&d.job]);
            moved.push((d.job, lane));
            if at.priority.is_none() && self.lane_ids(&view, &at.queue).contains(&lane) {
                self.tables.deferred.insert(by, Deferred { lane, ..d });
            } else {
                self.append_unparked(s, &d, lane);
            }
        }
        moved.sort();
        Ok(Reply::Moved(moved))
    }

    pub(in crate::world) fn serve_jobs(
        &mut self,
        s: SessionId,
        (queue, takes, spent_to): (&QueueName, &[Take], LaneSeq),
        (claimed_at, deadline, worker): (Instant, Option<Span>, Option<WorkerId>),
    ) -> Done<Reply> {
        let view = self.view(s);
        let (at, slot) = (self.open(&view, Ring::Queue), self.open(&view, Ring::Claim).slot);
        self.write(s, &[Rel::Ready, Rel::Evidence], at.slot)?;
        self.write(s, &[Rel::Claims], slot)?;
        let (mut found, mut lines) = (Vec::new(), BTreeMap::new());
        for (index, take) in takes.iter().enumerate() {
            let line = self.parked(&view, queue).filter(|(d, at)| {
                at.group == take.group
                    && at.priority == Some(take.priority)
                    && at.number > take.after
                    && !self.skips(s, d.job)
            });
            let line = BTreeMap::from_iter(line.map(|(d, at)| (at.number, d.job)));
            found.push(take.jobs.min(line.len() as i64));
            lines.extend(line.into_values().take(take.jobs as usize).map(|job| (job, index)));
        }
        let mut lanes: BTreeMap<LaneId, Vec<_>> = BTreeMap::new();
        for (d, place) in self.unpark(s, lines.keys().copied().collect())? {
            lanes.entry(d.lane).or_default().push((d, place));
        }
        let mut served = Vec::new();
        for (lane, of_lane) in lanes {
            let rows: Vec<Ready> =
                of_lane.iter().map(|(d, _)| self.append_unparked(s, d, lane)).collect();
            self.last_batch += 4096;
            let (by, batch, n) = (self.xid(s), BatchId(self.last_batch), rows.len() as i32);
            let ranges = Ranges::of(rows.iter().map(|row| (row.seq.0, row.seq.0 + 1)));
            self.tables
                .evidence
                .insert(by, Evidence { at, lane, n, batch: Some(batch), ranges, spent_to });
            let (jobs, deadline_at) =
                (rows.iter().map(taken).collect(), deadline.map(|span| claimed_at.after(span)));
            let claim = Claim {
                slot,
                batch,
                ready: at,
                lane,
                claimed_at,
                deadline_at,
                jobs,
                worker,
                is_older: false,
                carried: None,
            };
            for (index, (row, (_, place))) in rows.iter().zip(&of_lane).enumerate() {
                let job = claimed_job(row, claim.receipt(index));
                served.push(ServedJob::new(
                    lines[&row.job],
                    place.number,
                    place.order.clone(),
                    job,
                ));
            }
            self.tables.claims.insert(by, claim);
        }
        served.sort_by_key(|job| job.number);
        Ok(Reply::JobsServed(Served::new(found, served)))
    }
}
